//! Tests of a withdrawal between becoming due and being counted.

use super::*;

#[tokio::test]
async fn a_newer_record_replaces_a_withdrawal_that_was_never_attempted() {
    for attempted in [false, true] {
        let world = Fixture::new().await;
        world.route_version("e1", 1, &["p", "m"], &[("p", "张伟"), ("m", "张*")]).await;
        let id = world.open("p").await;
        world.route_version("e2", 2, &["p"], &[("p", "张玮")]).await;
        let outcome = ruling::answer(&world.disputes, &world.agreements, &id, ruling::Answer::Upheld, "desk", "").await.unwrap();
        assert_eq!(outcome, ruling::AnswerOutcome::Answered);
        if attempted {
            let timing_out = Broker(AtomicUsize::new(0), Confirm::TimedOut);
            assert!(worker::step(&timing_out, &world.disputes, &world.agreements).await.is_err());
        }
        world.route_version("e3", 3, &["p", "m"], &[("m", "张*")]).await;
        let broker = Broker(AtomicUsize::new(0), Confirm::Stored);
        let closed = worker::step(&broker, &world.disputes, &world.agreements).await.unwrap();
        let kinds = list::receivers(&world.disputes.store, &id).await.unwrap();
        let kinds: Vec<_> = kinds.iter().map(|one| (one.subscription.as_str(), one.kind.as_str(), one.state.as_str())).collect();
        let published = broker.0.load(Ordering::SeqCst);
        if attempted {
            assert_eq!((kinds[0], closed, published), (("m", "withdrawal", "sent"), 0, 1));
        } else {
            assert_eq!((kinds[0], closed, published), (("m", "version", "received"), 1, 0));
        }
        // A repeated answer is rejected, and nothing is done twice.
        let repeated = ruling::answer(&world.disputes, &world.agreements, &id, ruling::Answer::Upheld, "desk", "").await;
        assert_eq!(repeated.unwrap_err().code, ANSWERED);
        assert_eq!(worker::step(&broker, &world.disputes, &world.agreements).await.unwrap(), 0);
        assert_eq!(broker.0.load(Ordering::SeqCst), published);
    }
}

/// A withdrawal that is published but never counted would stay in flight in reconciliation forever.
#[tokio::test]
async fn a_concurrently_waived_withdrawal_is_either_unsent_or_counted() {
    for (when, then, expected) in [("BEFORE", "SELECT RAISE(IGNORE);", 0), ("AFTER", "", 1)] {
        let world = Fixture::new().await;
        world.route_version("e1", 1, &["p", "m"], &[("p", "张伟"), ("m", "张*")]).await;
        let id = world.open("p").await;
        world.route_version("e2", 2, &["p"], &[("p", "张玮")]).await;
        ruling::answer(&world.disputes, &world.agreements, &id, ruling::Answer::Upheld, "desk", "").await.unwrap();
        let waives = format!(
            "CREATE TRIGGER waives {when} UPDATE OF delivery_id ON dispute_receiver WHEN new.state = 'due' \
             BEGIN UPDATE dispute_receiver SET state = 'waived' WHERE subscription = new.subscription; {then} END"
        );
        world.disputes.store.write(&waives, &[]).await.unwrap();
        let broker = Broker(AtomicUsize::new(0), Confirm::Stored);
        worker::step(&broker, &world.disputes, &world.agreements).await.unwrap();
        let sql = "SELECT seq FROM ledger WHERE kind = 'received' AND body LIKE '%withdraws%'";
        let counted = world.disputes.store.read(sql, &[]).await.unwrap().len();
        assert_eq!((broker.0.load(Ordering::SeqCst), counted), (expected, expected), "{when}");
    }
}

/// After its copies expire, a record that still has the wrong value must not close the dispute as corrected.
#[tokio::test]
async fn a_record_found_unchanged_stays_unchanged_after_its_copies_expire() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
    let id = world.open("p").await;
    world.route_version("e2", 2, &["p"], &[("p", "张伟")]).await;
    worker::step(&Broker(AtomicUsize::new(0), Confirm::Stored), &world.disputes, &world.agreements).await.unwrap();
    world.disputes.store.write("DELETE FROM partner_sent", &[]).await.unwrap();
    let uphold = || ruling::answer(&world.disputes, &world.agreements, &id, ruling::Answer::Upheld, "desk", "");
    assert_eq!(uphold().await.unwrap(), ruling::AnswerOutcome::Unchanged);
    for (repetition, sequence) in [("e2b", 3), ("e2c", 4)] {
        world.route_version(repetition, sequence, &[], &[]).await;
        worker::step(&Broker(AtomicUsize::new(0), Confirm::Stored), &world.disputes, &world.agreements).await.unwrap();
        assert_eq!(uphold().await.unwrap(), ruling::AnswerOutcome::Unchanged, "{repetition}");
    }
    world.route_version("e3", 5, &["p"], &[("p", "张玮")]).await;
    world.disputes.store.write("DELETE FROM partner_sent", &[]).await.unwrap();
    assert_eq!(uphold().await.unwrap(), ruling::AnswerOutcome::Answered);
}
