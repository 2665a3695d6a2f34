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
            // Version 0.2 stored the delivery id before it published the withdrawal.
            world.disputes.store.write("UPDATE dispute_receiver SET delivery_id = 'd1' WHERE state = 'due'", &[]).await.unwrap();
        }
        world.route_version("e3", 3, &["p", "m"], &[("m", "张*")]).await;
        let closed = world.step().await;
        let kinds = list::receivers(&world.disputes.store, &id).await.unwrap();
        let kinds: Vec<_> = kinds.iter().map(|one| (one.subscription.as_str(), one.kind.as_str(), one.state.as_str())).collect();
        let published = world.published().await;
        if attempted {
            assert_eq!((kinds[0], closed, published), (("m", "withdrawal", "sent"), 0, 1));
        } else {
            assert_eq!((kinds[0], closed, published), (("m", "version", "received"), 1, 0));
        }
        // A repeated answer is rejected, and nothing is done twice.
        let repeated = ruling::answer(&world.disputes, &world.agreements, &id, ruling::Answer::Upheld, "desk", "").await;
        assert_eq!(repeated.unwrap_err().code, ANSWERED);
        assert_eq!(world.step().await, 0);
        assert_eq!(world.published().await, published);
    }
}

/// A withdrawal that is sent but not counted would stay in flight in reconciliation forever.
#[tokio::test]
async fn a_withdrawal_is_sent_only_together_with_its_ledger_entry() {
    let world = Fixture::new().await;
    let store = &world.disputes.store;
    world.route_version("e1", 1, &["p", "m"], &[("p", "张伟"), ("m", "张*")]).await;
    let id = world.open("p").await;
    world.route_version("e2", 2, &["p"], &[("p", "张玮")]).await;
    ruling::answer(&world.disputes, &world.agreements, &id, ruling::Answer::Upheld, "desk", "").await.unwrap();
    let fails =
        "CREATE TRIGGER fails BEFORE INSERT ON ledger WHEN new.body LIKE '%withdraws%' BEGIN SELECT RAISE(ABORT, 'no'); END";
    store.write(fails, &[]).await.unwrap();
    let outbox = Outbox::new(store.clone(), world.disputes.keys.clone(), 1);
    assert!(worker::step(&outbox, &world.disputes, &world.agreements).await.is_err());
    assert_eq!(world.published().await, 0);
    store.write("DROP TRIGGER fails", &[]).await.unwrap();
    world.step().await;
    let sql = "SELECT seq FROM ledger WHERE kind = 'received' AND body LIKE '%withdraws%'";
    assert_eq!((world.published().await, store.read(sql, &[]).await.unwrap().len()), (1, 1));
}

/// After its copies expire, a record that still has the wrong value must not close the dispute as corrected.
#[tokio::test]
async fn a_record_found_unchanged_stays_unchanged_after_its_copies_expire() {
    let world = Fixture::new().await;
    world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
    let id = world.open("p").await;
    world.route_version("e2", 2, &["p"], &[("p", "张伟")]).await;
    world.step().await;
    world.disputes.store.write("DELETE FROM partner_sent", &[]).await.unwrap();
    let uphold = || ruling::answer(&world.disputes, &world.agreements, &id, ruling::Answer::Upheld, "desk", "");
    assert_eq!(uphold().await.unwrap(), ruling::AnswerOutcome::Unchanged);
    for (repetition, sequence) in [("e2b", 3), ("e2c", 4)] {
        world.route_version(repetition, sequence, &[], &[]).await;
        world.step().await;
        assert_eq!(uphold().await.unwrap(), ruling::AnswerOutcome::Unchanged, "{repetition}");
    }
    world.route_version("e3", 5, &["p"], &[("p", "张玮")]).await;
    world.disputes.store.write("DELETE FROM partner_sent", &[]).await.unwrap();
    assert_eq!(uphold().await.unwrap(), ruling::AnswerOutcome::Answered);
}
