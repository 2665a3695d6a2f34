//! What happens to a withdrawal between being due and being counted.

use super::*;

#[tokio::test]
async fn a_withdrawal_gives_way_to_a_newer_record_unless_it_may_be_on_its_way() {
    for attempted in [false, true] {
        let world = World::new().await;
        world.word("e1", 1, &["p", "m"], &[("p", "张伟"), ("m", "张*")]).await;
        let id = world.open("p").await;
        world.word("e2", 2, &["p"], &[("p", "张玮")]).await;
        let done = answer::answer(&world.books, &world.agreements, &id, answer::Answer::Upheld, "desk", "").await.unwrap();
        assert_eq!(done, answer::AnswerOutcome::Answered);
        if attempted {
            let mute = Broker(AtomicUsize::new(0), Confirm::TimedOut);
            assert!(worker::step(&mute, &world.books, &world.agreements).await.is_err());
        }
        world.word("e3", 3, &["p", "m"], &[("m", "张*")]).await;
        let broker = Broker(AtomicUsize::new(0), Confirm::Stored);
        let closed = worker::step(&broker, &world.books, &world.agreements).await.unwrap();
        let kinds = list::receivers(&world.books.store, &id).await.unwrap();
        let kinds: Vec<_> = kinds.iter().map(|one| (one.subscription.as_str(), one.kind.as_str(), one.state.as_str())).collect();
        let published = broker.0.load(Ordering::SeqCst);
        if attempted {
            assert_eq!((kinds[0], closed, published), (("m", "withdrawal", "sent"), 0, 1));
        } else {
            assert_eq!((kinds[0], closed, published), (("m", "version", "received"), 1, 0));
        }
        // Said again by a desk, it is refused; and nothing is done twice.
        let again = answer::answer(&world.books, &world.agreements, &id, answer::Answer::Upheld, "desk", "").await;
        assert_eq!(again.unwrap_err().code, ANSWERED);
        assert_eq!(worker::step(&broker, &world.books, &world.agreements).await.unwrap(), 0);
        assert_eq!(broker.0.load(Ordering::SeqCst), published);
    }
}

/// It left all the same and was never counted: the books had it in flight for good.
#[tokio::test]
async fn a_withdrawal_whose_receiver_is_waived_meanwhile_stays_or_is_counted() {
    for (when, then, expected) in [("BEFORE", "SELECT RAISE(IGNORE);", 0), ("AFTER", "", 1)] {
        let world = World::new().await;
        world.word("e1", 1, &["p", "m"], &[("p", "张伟"), ("m", "张*")]).await;
        let id = world.open("p").await;
        world.word("e2", 2, &["p"], &[("p", "张玮")]).await;
        answer::answer(&world.books, &world.agreements, &id, answer::Answer::Upheld, "desk", "").await.unwrap();
        let waives = format!(
            "CREATE TRIGGER waives {when} UPDATE OF delivery_id ON dispute_receiver WHEN new.state = 'due' \
             BEGIN UPDATE dispute_receiver SET state = 'waived' WHERE subscription = new.subscription; {then} END"
        );
        world.books.store.write(&waives, &[]).await.unwrap();
        let broker = Broker(AtomicUsize::new(0), Confirm::Stored);
        worker::step(&broker, &world.books, &world.agreements).await.unwrap();
        let sql = "SELECT seq FROM ledger WHERE kind = 'received' AND body LIKE '%withdraws%'";
        let counted = world.books.store.read(sql, &[]).await.unwrap().len();
        assert_eq!((broker.0.load(Ordering::SeqCst), counted), (expected, expected), "{when}");
    }
}

/// Once its copies were gone, a record that still had the wrong value closed the dispute as corrected.
#[tokio::test]
async fn none_is_due_by_a_record_that_was_found_unchanged() {
    let world = World::new().await;
    world.word("e1", 1, &["p"], &[("p", "张伟")]).await;
    let id = world.open("p").await;
    world.word("e2", 2, &["p"], &[("p", "张伟")]).await;
    worker::step(&Broker(AtomicUsize::new(0), Confirm::Stored), &world.books, &world.agreements).await.unwrap();
    world.books.store.write("DELETE FROM partner_sent", &[]).await.unwrap();
    let uphold = || answer::answer(&world.books, &world.agreements, &id, answer::Answer::Upheld, "desk", "");
    assert_eq!(uphold().await.unwrap(), answer::AnswerOutcome::Unchanged);
    for (repetition, sequence) in [("e2b", 3), ("e2c", 4)] {
        world.word(repetition, sequence, &[], &[]).await;
        worker::step(&Broker(AtomicUsize::new(0), Confirm::Stored), &world.books, &world.agreements).await.unwrap();
        assert_eq!(uphold().await.unwrap(), answer::AnswerOutcome::Unchanged, "{repetition}");
    }
    world.word("e3", 5, &["p"], &[("p", "张玮")]).await;
    world.books.store.write("DELETE FROM partner_sent", &[]).await.unwrap();
    assert_eq!(uphold().await.unwrap(), answer::AnswerOutcome::Answered);
}
