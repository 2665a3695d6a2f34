//! Records that are rejected or have no agreement become dead letters, which can be replayed or discarded.

use std::{collections::BTreeSet, sync::Arc};

use tokio_util::sync::CancellationToken;

use bus::{Bus, Confirm, Message};
use dead_letters::{Filter, replay};
use ledger::actor::Actor;

use super::{
    TIMEOUT, TestPipeline, eventually,
    mocks::{ToyRow, toy_row},
    outcome::code,
};
use crate::store::{Db, on_both};

on_both! {
    dead_letters_list_every_error
    replay_does_not_undo_a_correction_with_the_same_sequence
    delivery_outside_a_narrowed_agreement_holds_its_key
    without_an_agreement_records_wait_in_order
    duplicate_waits_behind_a_record_without_an_agreement
    redelivery_of_a_replayed_and_discarded_record_is_ignored
    rejected_delivery_holds_its_key_until_it_is_replayed
    replay_is_not_parked_behind_a_record_that_waits_for_it
    discarding_a_rejected_delivery_releases_the_next
    discard_can_be_undone
    stopped_replay_changes_nothing
    stopping_a_replay_releases_the_correction_behind_it
    each_receiver_of_a_record_is_replayed_independently
    decision_on_more_dead_letters_than_one_batch_covers_them_all
}

async fn dead_letters_list_every_error(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let unmapped = ToyRow { op: "no such operation", ..toy_row("P000003", 1, "1.00") };
    pipeline.run(&[toy_row("P000001", 1, "1.00"), toy_row("X", 1, "one"), unmapped, toy_row("P000002", 1, "1.00")]).await;
    assert_eq!(pipeline.receiver("bank").log.lock().unwrap().len(), 2, "the others flow");
    let dead_letters = pipeline.dead_letters("rejected").await;
    let of = |stage: &str| {
        dead_letters.iter().find(|dead_letter| dead_letter.stage == stage).unwrap().faults.as_array().unwrap().clone()
    };
    let pointers: BTreeSet<String> = of("route").iter().map(|fault| fault["pointer"].as_str().unwrap().to_owned()).collect();
    assert_eq!(pointers, BTreeSet::from(["/amount".to_owned(), "/payment_no".to_owned()]));
    assert_eq!(of("map")[0]["row"], 3);
    assert_eq!(pipeline.books().await, "4 received, 2 delivered, 2 rejected");
    // A rejected record does not hold its key, and is rejected again when nothing has changed.
    assert_eq!(pipeline.replay(Filter::default()).await, 1, "a row that could not be mapped is read again from its source");
    pipeline.settle().await;
    assert_eq!(pipeline.books().await, "4 received, 2 delivered, 2 rejected");
    assert_eq!((pipeline.dead_letters("replayed").await.len(), pipeline.dead_letters("rejected").await.len()), (0, 2));
}

async fn replay_does_not_undo_a_correction_with_the_same_sequence(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    // The three keys are corrected in the same batch, in a later batch, and not at all.
    let all = [(1, "one"), (1, "1.00"), (2, "one"), (3, "1.00"), (3, "two"), (3, "three"), (2, "2.00")];
    let all = all.map(|(key, amount)| toy_row(["P000001", "P000002", "P000003"][key - 1], 1, amount));
    pipeline.run(&all[..6]).await;
    pipeline.run(&all).await;
    pipeline.take_any_amount();
    assert_eq!(pipeline.replay(Filter::default()).await, 4);
    pipeline.settle().await;
    let amounts: Vec<_> =
        pipeline.receiver("bank").newest.lock().unwrap().values().map(|record| record["amount"].clone()).collect();
    assert_eq!(amounts, ["1.00", "2.00", "three"]);
}

async fn delivery_outside_a_narrowed_agreement_holds_its_key(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.read(&[toy_row("P000001", 1, "1.00"), ToyRow { division: "220202000000", ..toy_row("P000001", 2, "2.00") }]).await;
    pipeline.route().await;
    pipeline.agree_on(&["bank"], "2202").await;
    pipeline.settle().await;
    assert_eq!(pipeline.codes("parked").await, "CH-5115 CH-6502");
    pipeline.agree(&["bank"]).await;
    assert_eq!(pipeline.replay(code("CH-5115")).await, 1);
    pipeline.settle().await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 P000001/2");
}

async fn without_an_agreement_records_wait_in_order(db: Db) {
    let mut pipeline = TestPipeline::new(db, &[]).await;
    let all = [
        toy_row("P000001", 1, "1.00"),
        toy_row("P000002", 1, "1.00"),
        toy_row("P000001", 2, "2.00"),
        toy_row("P000001", 3, "3.00"),
    ];
    pipeline.run(&all[..2]).await;
    pipeline.run(&all).await;
    assert_eq!(pipeline.codes("parked").await, "CH-5303 CH-5303 CH-5304 CH-5304");
    assert_eq!(pipeline.books().await, "4 received, 4 parked");
    // There is still no agreement, so everything is parked again, once.
    assert_eq!(pipeline.replay(code("CH-5303")).await, 2);
    pipeline.settle().await;
    assert_eq!(pipeline.books().await, "4 received, 4 parked");
    pipeline.agree(&["bank"]).await;
    assert_eq!(pipeline.replay(code("CH-5303")).await, 2);
    pipeline.settle().await;
    let log = pipeline.receiver("bank").log();
    let of_one: Vec<&str> = log.split(' ').filter(|name| name.starts_with("P000001")).collect();
    assert_eq!(of_one, ["P000001/1", "P000001/2", "P000001/3"], "what waited follows by itself, in order");
    assert_eq!(pipeline.books().await, "4 received, 4 delivered");
}

/// It must not count as a duplicate. Over a hash-only version it would become the latest, and the replay would reach nobody.
async fn duplicate_waits_behind_a_record_without_an_agreement(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.agree_on(&["bank"], "220105").await;
    let moved = |sequence| ToyRow { division: "220202000000", ..toy_row("P000001", sequence, "2.00") };
    let all = [toy_row("P000001", 1, "1.00"), moved(2), moved(3)];
    pipeline.run(&all[..1]).await;
    pipeline.store.write("UPDATE fence SET pack = 0, slot = 0", &[]).await.unwrap();
    pipeline.read(&all).await;
    pipeline.settle().await;
    // Dead letters of one batch are listed by ID.
    let codes = pipeline.codes("parked").await;
    assert!(["CH-5303 CH-5304", "CH-5304 CH-5303"].contains(&codes.as_str()), "{codes}");
    pipeline.agree(&["bank"]).await;
    assert_eq!(pipeline.replay(code("CH-5303")).await, 1);
    pipeline.settle().await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 P000001/2");
    assert_eq!(pipeline.books().await, "3 received, 2 delivered, 1 duplicate");
}

/// The replay must not make the hub forget the occurrence.
async fn redelivery_of_a_replayed_and_discarded_record_is_ignored(db: Db) {
    let mut pipeline = TestPipeline::new(db, &[]).await;
    pipeline.run(&[toy_row("P000001", 1, "1.00")]).await;
    let dead_letter = pipeline.store.read("SELECT body FROM dead", &[]).await.unwrap().remove(0);
    let first = serde_json::from_slice(&db::sealed::open(&pipeline.keys, dead_letter.str(0)).unwrap()).unwrap();
    assert_eq!(pipeline.replay(code("CH-5303")).await, 1);
    pipeline.settle().await;
    assert_eq!(pipeline.discard(code("CH-5303")).await, 1);
    pipeline.agree(&["bank"]).await;
    assert_eq!(pipeline.bus.publish(vec![Message::record(&first)]).await, [Confirm::Stored]);
    pipeline.settle().await;
    assert_eq!((pipeline.receiver("bank").log().as_str(), pipeline.books().await.as_str()), ("", "1 received, 1 rejected"));
}

async fn rejected_delivery_holds_its_key_until_it_is_replayed(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let bank = pipeline.receiver("bank");
    bank.refuse(&["P000001/1"]);
    let all = [
        toy_row("P000001", 1, "1.00"),
        toy_row("P000002", 1, "1.00"),
        toy_row("P000001", 2, "2.00"),
        toy_row("P000001", 3, "3.00"),
        toy_row("P000002", 2, "2.00"),
    ];
    pipeline.run(&all[..2]).await;
    pipeline.run(&all[..3]).await;
    pipeline.run(&all).await;
    assert_eq!(bank.log(), "P000002/1 P000002/2", "others flow");
    assert_eq!(pipeline.codes("parked").await, "CH-9902 CH-6502 CH-6502");
    assert_eq!(pipeline.books().await, "5 received, 2 delivered, 3 parked");
    // Replayed too early, it is rejected again, and nothing overtakes it.
    assert_eq!(pipeline.replay(Filter::default()).await, 3);
    pipeline.settle().await;
    assert_eq!(
        (bank.log().as_str(), pipeline.books().await.as_str()),
        ("P000002/1 P000002/2", "5 received, 2 delivered, 3 parked")
    );
    // That holds even if only a later one is replayed.
    let youngest = pipeline.dead_letters("parked").await.last().unwrap().id.clone();
    assert_eq!(pipeline.replay(Filter { id: Some(youngest), ..Filter::default() }).await, 1);
    pipeline.settle().await;
    assert_eq!(bank.log(), "P000002/1 P000002/2");
    bank.refuse(&[]);
    assert_eq!(pipeline.replay(code("CH-9902")).await, 1);
    pipeline.settle().await;
    assert_eq!(bank.log(), "P000002/1 P000002/2 P000001/1 P000001/2 P000001/3");
    assert_eq!(pipeline.books().await, "5 received, 5 delivered");
    assert_eq!(pipeline.dead_letters("replayed").await.len(), 3);
}

/// A new record precedes the replay in one batch. They must not be parked behind each other.
async fn replay_is_not_parked_behind_a_record_that_waits_for_it(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let bank = pipeline.receiver("bank");
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000001", 2, "2.00")];
    bank.refuse(&["P000001/1"]);
    pipeline.run(&all[..1]).await;
    bank.refuse(&[]);
    pipeline.read(&all).await;
    pipeline.route().await;
    // The replay reaches the queue while no lane runs.
    assert_eq!(pipeline.replay(code("CH-9902")).await, 1);
    let cancel = CancellationToken::new();
    let task = tokio::spawn(replay::run(pipeline.outbox(), pipeline.store.clone(), pipeline.keys.clone(), cancel.clone()));
    eventually(TIMEOUT, "the bus has the replay", async || !replay::pending(&pipeline.store).await.unwrap()).await;
    cancel.cancel();
    task.await.unwrap();
    pipeline.settle().await;
    assert_eq!(bank.log(), "P000001/1 P000001/2");
    assert_eq!(pipeline.books().await, "2 received, 2 delivered");
}

async fn discarding_a_rejected_delivery_releases_the_next(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.receiver("bank").refuse(&["P000001/1"]);
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000001", 2, "2.00"), toy_row("P000001", 3, "3.00")];
    pipeline.run(&all[..1]).await;
    pipeline.run(&all[..2]).await;
    assert_eq!(pipeline.discard(code("CH-9902")).await, 1);
    // The next version arrives before the released one has been sent.
    pipeline.run(&all).await;
    pipeline.settle().await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/2 P000001/3");
    assert_eq!(pipeline.books().await, "3 received, 2 delivered, 1 rejected");
    assert!(replay::recallable(&pipeline.store, &Filter::default()).await.unwrap().is_empty(), "it would undo the later ones");
}

/// A reread cannot recover it, because it counts as arrived.
async fn discard_can_be_undone(db: Db) {
    let mut pipeline = TestPipeline::new(db, &[]).await;
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000002", 1, "1.00"), toy_row("P000002", 2, "2.00")];
    pipeline.run(&all[..2]).await;
    let counted = replay::replayable(&pipeline.store, &Filter::default()).await.unwrap();
    assert_eq!(pipeline.discard(Filter::default()).await, 2);
    pipeline.agree(&["bank"]).await;
    pipeline.run(&all).await;
    assert_eq!(pipeline.books().await, "3 received, 1 delivered, 2 rejected");
    let key = || Arc::clone(&pipeline.keys.ledger);
    assert_eq!(
        replay::request(&pipeline.store, key(), &counted, "too late").await.unwrap(),
        0,
        "no other replay undoes a discard"
    );
    let dead_letters = replay::recallable(&pipeline.store, &Filter::default()).await.unwrap();
    // The released version stored no `settled_at`, which deduplication needs to detect a correction with the same sequence.
    pipeline.store.write("UPDATE dead SET settled_at = 0", &[]).await.unwrap();
    assert!(replay::recallable(&pipeline.store, &Filter::default()).await.unwrap().is_empty());
    pipeline.store.write("UPDATE dead SET settled_at = at", &[]).await.unwrap();
    for expected in [2, 0] {
        assert_eq!(replay::undo_discard(&pipeline.store, key(), &dead_letters, "a mistake").await.unwrap(), expected);
        pipeline.settle().await;
        assert_eq!(pipeline.receiver("bank").log(), "P000002/2 P000001/1", "nothing twice, and no old version");
        assert_eq!(pipeline.books().await, "3 received, 2 delivered, 1 superseded");
    }
}

async fn stopped_replay_changes_nothing(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.receiver("bank").refuse(&["P000001/1"]);
    pipeline.run(&[toy_row("P000001", 1, "1.00"), toy_row("X", 1, "1.00")]).await;
    let before = (pipeline.books().await, pipeline.codes("parked").await, pipeline.codes("rejected").await);
    assert_eq!(before.0, "2 received, 1 rejected, 1 parked");
    assert_eq!(pipeline.replay(Filter::default()).await, 2);
    assert_eq!(replay::stop(&pipeline.store, Actor::new("li", &pipeline.keys)).await.unwrap(), 2);
    assert_eq!(before, (pipeline.books().await, pipeline.codes("parked").await, pipeline.codes("rejected").await));
    assert_eq!(replay::stop(&pipeline.store, Actor::new("li", &pipeline.keys)).await.unwrap(), 0);
    let noted = pipeline.store.read("SELECT body FROM ledger WHERE body LIKE '%replay-stop%'", &[]).await.unwrap();
    assert!(noted.len() == 1 && noted[0].str(0).contains(r#""who":"li""#), "the ledger says who stopped it");
    pipeline.settle().await;
    assert_eq!(pipeline.receiver("bank").log(), "");
}

async fn stopping_a_replay_releases_the_correction_behind_it(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = [toy_row("P000001", 1, "one"), toy_row("P000001", 2, "2.00")];
    pipeline.run(&all[..1]).await;
    assert_eq!(pipeline.replay(Filter::default()).await, 1);
    // Simulate a long replay queue: the dead letter holds its key but is not sent yet.
    pipeline.store.write("UPDATE dead SET state = 'underway'", &[]).await.unwrap();
    pipeline.read(&all).await;
    pipeline.route().await;
    pipeline.store.write("UPDATE dead SET state = 'replaying' WHERE state = 'underway'", &[]).await.unwrap();
    assert_eq!(pipeline.codes("parked").await, "CH-5304");
    assert_eq!(replay::stop(&pipeline.store, Actor::new("li", &pipeline.keys)).await.unwrap(), 1);
    pipeline.settle().await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/2");
    assert_eq!(pipeline.books().await, "2 received, 1 delivered, 1 rejected");
}

async fn each_receiver_of_a_record_is_replayed_independently(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank", "hall"]).await;
    for name in ["bank", "hall"] {
        pipeline.receiver(name).refuse(&["P000001/1"]);
    }
    pipeline.run(&[toy_row("P000001", 1, "1.00"), toy_row("P000002", 1, "1.00")]).await;
    assert_eq!(pipeline.books().await, "2 received, 1 delivered, 1 parked");
    assert_eq!(pipeline.dead_letters("parked").await.len(), 2);
    pipeline.receiver("bank").refuse(&[]);
    // Replay both at once. The hall still rejects its copy.
    assert_eq!(pipeline.replay(Filter::default()).await, 2);
    pipeline.settle().await;
    assert_eq!(pipeline.books().await, "2 received, 1 delivered, 1 parked");
    pipeline.receiver("hall").refuse(&[]);
    assert_eq!(pipeline.replay(Filter::default()).await, 1);
    pipeline.settle().await;
    assert_eq!(pipeline.books().await, "2 received, 2 delivered");
    assert_eq!(
        (pipeline.receiver("bank").log(), pipeline.receiver("hall").log()),
        ("P000002/1 P000001/1".to_owned(), "P000002/1 P000001/1".to_owned())
    );
}

/// If they were discarded oldest first, the later ones would be released to their receiver.
async fn decision_on_more_dead_letters_than_one_batch_covers_them_all(db: Db) {
    let mut pipeline = TestPipeline::new(db, &[]).await;
    pipeline
        .run(
            &(1..=2_060)
                .map(|sequence| toy_row("P000001", sequence, if sequence % 2 == 0 { "1.00" } else { "2.00" }))
                .collect::<Vec<_>>(),
        )
        .await;
    pipeline.agree(&["bank"]).await;
    assert_eq!(pipeline.replay(Filter::default()).await, 2_060);
    assert_eq!(replay::stop(&pipeline.store, Actor::new("li", &pipeline.keys)).await.unwrap(), 2_060);
    assert_eq!(pipeline.books().await, "2060 received, 2060 parked");
    assert_eq!(pipeline.discard(Filter::default()).await, 2_060);
    pipeline.settle().await;
    assert_eq!((pipeline.receiver("bank").log().as_str(), pipeline.books().await.as_str()), ("", "2060 received, 2060 rejected"));
}
