//! What is refused or finds no agreement is set aside, and replayed, given up or left as it was.

use std::{collections::BTreeSet, sync::Arc};

use tokio_util::sync::CancellationToken;

use bus::{Bus, Confirm, Message};
use dead_letters::{Filter, replay};
use ledger::actor::Actor;

use super::{
    PATIENCE, Road,
    ends::{Said, said},
    eventually,
    outcome::code,
};
use crate::store::{Db, on_both};

on_both! {
    refused_rows_and_records_tell_every_fault
    a_replay_does_not_undo_a_correction_of_the_same_moment
    what_an_agreement_covers_no_more_holds_its_key
    without_an_agreement_records_wait_in_order
    a_repeat_waits_behind_the_record_that_has_no_agreement
    a_repeat_of_what_was_replayed_and_given_up_goes_nowhere
    a_refused_delivery_holds_its_key_until_it_is_replayed
    a_replay_does_not_wait_behind_what_waits_for_it
    a_refused_delivery_that_is_given_up_lets_the_next_pass
    a_record_that_was_given_up_by_mistake_goes_its_way_after_all
    a_replay_that_is_stopped_leaves_everything_as_it_was
    a_correction_does_not_wait_behind_a_replay_that_is_stopped
    two_receivers_of_one_record
    more_letters_than_one_step_are_decided_about_as_one
}

async fn refused_rows_and_records_tell_every_fault(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let unmapped = Said { op: "no such operation", ..said("P000003", 1, "1.00") };
    road.run(&[said("P000001", 1, "1.00"), said("X", 1, "one"), unmapped, said("P000002", 1, "1.00")]).await;
    assert_eq!(road.receiver("bank").log.lock().unwrap().len(), 2, "the others flow");
    let letters = road.letters("rejected").await;
    let of = |stage: &str| letters.iter().find(|letter| letter.stage == stage).unwrap().faults.as_array().unwrap().clone();
    let pointers: BTreeSet<String> = of("route").iter().map(|fault| fault["pointer"].as_str().unwrap().to_owned()).collect();
    assert_eq!(pointers, BTreeSet::from(["/amount".to_owned(), "/payment_no".to_owned()]));
    assert_eq!(of("map")[0]["row"], 3);
    assert_eq!(road.books().await, "4 received, 2 delivered, 2 rejected");
    // A rejected record does not hold its key, and is rejected again when nothing has changed.
    assert_eq!(road.replay(Filter::default()).await, 1, "a row that could not be mapped is read again from its source");
    road.settle().await;
    assert_eq!(road.books().await, "4 received, 2 delivered, 2 rejected");
    assert_eq!((road.letters("replayed").await.len(), road.letters("rejected").await.len()), (1, 2));
}

async fn a_replay_does_not_undo_a_correction_of_the_same_moment(db: Db) {
    let mut road = Road::new(db, &["bank"]).await;
    // Corrected in its batch, in a later one, and itself the last of three.
    let all = [(1, "one"), (1, "1.00"), (2, "one"), (3, "1.00"), (3, "two"), (3, "three"), (2, "2.00")];
    let all = all.map(|(key, amount)| said(["P000001", "P000002", "P000003"][key - 1], 1, amount));
    road.run(&all[..6]).await;
    road.run(&all).await;
    road.take_any_amount();
    assert_eq!(road.replay(Filter::default()).await, 4);
    road.settle().await;
    let amounts: Vec<_> = road.receiver("bank").newest.lock().unwrap().values().map(|record| record["amount"].clone()).collect();
    assert_eq!(amounts, ["1.00", "2.00", "three"]);
}

async fn what_an_agreement_covers_no_more_holds_its_key(db: Db) {
    let mut road = Road::new(db, &["bank"]).await;
    road.read(&[said("P000001", 1, "1.00"), Said { division: "220202000000", ..said("P000001", 2, "2.00") }]).await;
    road.route().await;
    road.agree_on(&["bank"], "2202").await;
    road.settle().await;
    assert_eq!(road.codes("parked").await, "CH-5115 CH-6502");
    road.agree(&["bank"]).await;
    assert_eq!(road.replay(code("CH-5115")).await, 1);
    road.settle().await;
    assert_eq!(road.receiver("bank").log(), "P000001/1 P000001/2");
}

async fn without_an_agreement_records_wait_in_order(db: Db) {
    let mut road = Road::new(db, &[]).await;
    let all = [said("P000001", 1, "1.00"), said("P000002", 1, "1.00"), said("P000001", 2, "2.00"), said("P000001", 3, "3.00")];
    road.run(&all[..2]).await;
    road.run(&all).await;
    assert_eq!(road.codes("parked").await, "CH-5303 CH-5303 CH-5304 CH-5304");
    assert_eq!(road.books().await, "4 received, 4 parked");
    // Still none: everything is set aside again, once.
    assert_eq!(road.replay(code("CH-5303")).await, 2);
    road.settle().await;
    assert_eq!(road.books().await, "4 received, 4 parked");
    road.agree(&["bank"]).await;
    assert_eq!(road.replay(code("CH-5303")).await, 2);
    road.settle().await;
    let log = road.receiver("bank").log();
    let of_one: Vec<&str> = log.split(' ').filter(|name| name.starts_with("P000001")).collect();
    assert_eq!(of_one, ["P000001/1", "P000001/2", "P000001/3"], "what waited follows by itself, in order");
    assert_eq!(road.books().await, "4 received, 4 delivered");
}

/// It was counted as a duplicate. Over a word of which the hub had a hash only it became the last word, and the replay went to nobody.
async fn a_repeat_waits_behind_the_record_that_has_no_agreement(db: Db) {
    let mut road = Road::new(db, &["bank"]).await;
    road.agree_on(&["bank"], "220105").await;
    let moved = |sequence| Said { division: "220202000000", ..said("P000001", sequence, "2.00") };
    let all = [said("P000001", 1, "1.00"), moved(2), moved(3)];
    road.run(&all[..1]).await;
    road.store.write("UPDATE fence SET pack = 0, slot = 0", &[]).await.unwrap();
    road.read(&all).await;
    road.settle().await;
    // Those of one batch are listed by their ids.
    let codes = road.codes("parked").await;
    assert!(["CH-5303 CH-5304", "CH-5304 CH-5303"].contains(&codes.as_str()), "{codes}");
    road.agree(&["bank"]).await;
    assert_eq!(road.replay(code("CH-5303")).await, 1);
    road.settle().await;
    assert_eq!(road.receiver("bank").log(), "P000001/1 P000001/2");
    assert_eq!(road.books().await, "3 received, 2 delivered, 1 duplicate");
}

/// The replay had taken its occurrence out of the count: it was delivered after all, and counted twice.
async fn a_repeat_of_what_was_replayed_and_given_up_goes_nowhere(db: Db) {
    let mut road = Road::new(db, &[]).await;
    road.run(&[said("P000001", 1, "1.00")]).await;
    let letter = road.store.read("SELECT body FROM dead", &[]).await.unwrap().remove(0);
    let first = serde_json::from_slice(&db::sealed::open(&road.keys, letter.str(0)).unwrap()).unwrap();
    assert_eq!(road.replay(code("CH-5303")).await, 1);
    road.settle().await;
    assert_eq!(road.discard(code("CH-5303")).await, 1);
    road.agree(&["bank"]).await;
    assert_eq!(road.bus.publish(vec![Message::record(&first)]).await, [Confirm::Stored]);
    road.settle().await;
    assert_eq!((road.receiver("bank").log().as_str(), road.books().await.as_str()), ("", "1 received, 1 rejected"));
}

async fn a_refused_delivery_holds_its_key_until_it_is_replayed(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let bank = road.receiver("bank");
    bank.refuse(&["P000001/1"]);
    let all = [
        said("P000001", 1, "1.00"),
        said("P000002", 1, "1.00"),
        said("P000001", 2, "2.00"),
        said("P000001", 3, "3.00"),
        said("P000002", 2, "2.00"),
    ];
    road.run(&all[..2]).await;
    road.run(&all[..3]).await;
    road.run(&all).await;
    assert_eq!(bank.log(), "P000002/1 P000002/2", "others flow");
    assert_eq!(road.codes("parked").await, "CH-9902 CH-6502 CH-6502");
    assert_eq!(road.books().await, "5 received, 2 delivered, 3 parked");
    // Replayed too early: refused again, and nothing overtakes it.
    assert_eq!(road.replay(Filter::default()).await, 3);
    road.settle().await;
    assert_eq!((bank.log().as_str(), road.books().await.as_str()), ("P000002/1 P000002/2", "5 received, 2 delivered, 3 parked"));
    // Even when only a younger one is asked for.
    let youngest = road.letters("parked").await.last().unwrap().id.clone();
    assert_eq!(road.replay(Filter { id: Some(youngest), ..Filter::default() }).await, 1);
    road.settle().await;
    assert_eq!(bank.log(), "P000002/1 P000002/2");
    bank.refuse(&[]);
    assert_eq!(road.replay(code("CH-9902")).await, 1);
    road.settle().await;
    assert_eq!(bank.log(), "P000002/1 P000002/2 P000001/1 P000001/2 P000001/3");
    assert_eq!(road.books().await, "5 received, 5 delivered");
    assert_eq!(road.letters("replayed").await.len(), 3);
}

/// A new record stood before the replay in one batch. Each was set aside behind the other, and so was all that came of their key.
async fn a_replay_does_not_wait_behind_what_waits_for_it(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let bank = road.receiver("bank");
    let all = [said("P000001", 1, "1.00"), said("P000001", 2, "2.00")];
    bank.refuse(&["P000001/1"]);
    road.run(&all[..1]).await;
    bank.refuse(&[]);
    road.read(&all).await;
    road.route().await;
    // The replay reaches the queue while no lane runs.
    assert_eq!(road.replay(code("CH-9902")).await, 1);
    let cancel = CancellationToken::new();
    let task = tokio::spawn(replay::run(road.bus.clone(), road.store.clone(), road.keys.clone(), cancel.clone()));
    eventually(PATIENCE, "the bus has the replay", async || !replay::pending(&road.store).await.unwrap()).await;
    cancel.cancel();
    task.await.unwrap();
    road.settle().await;
    assert_eq!(bank.log(), "P000001/1 P000001/2");
    assert_eq!(road.books().await, "2 received, 2 delivered");
}

async fn a_refused_delivery_that_is_given_up_lets_the_next_pass(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    road.receiver("bank").refuse(&["P000001/1"]);
    let all = [said("P000001", 1, "1.00"), said("P000001", 2, "2.00"), said("P000001", 3, "3.00")];
    road.run(&all[..1]).await;
    road.run(&all[..2]).await;
    assert_eq!(road.discard(code("CH-9902")).await, 1);
    // It has not gone yet when the next one comes.
    road.run(&all).await;
    road.settle().await;
    assert_eq!(road.receiver("bank").log(), "P000001/2 P000001/3");
    assert_eq!(road.books().await, "3 received, 2 delivered, 1 rejected");
    assert!(replay::recallable(&road.store, &Filter::default()).await.unwrap().is_empty(), "it would undo the later ones");
}

/// It had no way back: a reading of its source took it for one that had arrived.
async fn a_record_that_was_given_up_by_mistake_goes_its_way_after_all(db: Db) {
    let mut road = Road::new(db, &[]).await;
    let all = [said("P000001", 1, "1.00"), said("P000002", 1, "1.00"), said("P000002", 2, "2.00")];
    road.run(&all[..2]).await;
    let counted = replay::replayable(&road.store, &Filter::default()).await.unwrap();
    assert_eq!(road.discard(Filter::default()).await, 2);
    road.agree(&["bank"]).await;
    road.run(&all).await;
    assert_eq!(road.books().await, "3 received, 1 delivered, 2 rejected");
    let key = || Arc::clone(&road.keys.ledger);
    assert_eq!(replay::request(&road.store, key(), &counted, "too late").await.unwrap(), 0, "no other replay undoes a discard");
    let letters = replay::recallable(&road.store, &Filter::default()).await.unwrap();
    // As the released version left them: it noted no turns, by which the fence knows a correction of the same moment.
    road.store.write("UPDATE dead SET settled_at = 0", &[]).await.unwrap();
    assert!(replay::recallable(&road.store, &Filter::default()).await.unwrap().is_empty());
    road.store.write("UPDATE dead SET settled_at = at", &[]).await.unwrap();
    for expected in [2, 0] {
        assert_eq!(replay::undo_discard(&road.store, key(), &letters, "a mistake").await.unwrap(), expected);
        road.settle().await;
        assert_eq!(road.receiver("bank").log(), "P000002/2 P000001/1", "nothing twice, and no old version");
        assert_eq!(road.books().await, "3 received, 2 delivered, 1 superseded");
    }
}

async fn a_replay_that_is_stopped_leaves_everything_as_it_was(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    road.receiver("bank").refuse(&["P000001/1"]);
    road.run(&[said("P000001", 1, "1.00"), said("X", 1, "1.00")]).await;
    let before = (road.books().await, road.codes("parked").await, road.codes("rejected").await);
    assert_eq!(before.0, "2 received, 1 rejected, 1 parked");
    assert_eq!(road.replay(Filter::default()).await, 2);
    assert_eq!(replay::stop(&road.store, Actor::new("li", &road.keys)).await.unwrap(), 2);
    assert_eq!(before, (road.books().await, road.codes("parked").await, road.codes("rejected").await));
    assert_eq!(replay::stop(&road.store, Actor::new("li", &road.keys)).await.unwrap(), 0);
    let noted = road.store.read("SELECT body FROM ledger WHERE body LIKE '%replay-stop%'", &[]).await.unwrap();
    assert!(noted.len() == 1 && noted[0].str(0).contains(r#""who":"li""#), "the ledger says who stopped it");
    road.settle().await;
    assert_eq!(road.receiver("bank").log(), "");
}

/// It stayed parked behind a letter that held nothing any more, and so did all later versions.
async fn a_correction_does_not_wait_behind_a_replay_that_is_stopped(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let all = [said("P000001", 1, "one"), said("P000001", 2, "2.00")];
    road.run(&all[..1]).await;
    assert_eq!(road.replay(Filter::default()).await, 1);
    // As behind thousands of others: it holds its key, and is not sent yet.
    road.store.write("UPDATE dead SET state = 'underway'", &[]).await.unwrap();
    road.read(&all).await;
    road.route().await;
    road.store.write("UPDATE dead SET state = 'replaying' WHERE state = 'underway'", &[]).await.unwrap();
    assert_eq!(road.codes("parked").await, "CH-5304");
    assert_eq!(replay::stop(&road.store, Actor::new("li", &road.keys)).await.unwrap(), 1);
    road.settle().await;
    assert_eq!(road.receiver("bank").log(), "P000001/2");
    assert_eq!(road.books().await, "2 received, 1 delivered, 1 rejected");
}

async fn two_receivers_of_one_record(db: Db) {
    let road = Road::new(db, &["bank", "hall"]).await;
    for name in ["bank", "hall"] {
        road.receiver(name).refuse(&["P000001/1"]);
    }
    road.run(&[said("P000001", 1, "1.00"), said("P000002", 1, "1.00")]).await;
    assert_eq!(road.books().await, "2 received, 1 delivered, 1 parked");
    assert_eq!(road.letters("parked").await.len(), 2);
    road.receiver("bank").refuse(&[]);
    // Both in one decision; the hall still refuses.
    assert_eq!(road.replay(Filter::default()).await, 2);
    road.settle().await;
    assert_eq!(road.books().await, "2 received, 1 delivered, 1 parked");
    road.receiver("hall").refuse(&[]);
    assert_eq!(road.replay(Filter::default()).await, 1);
    road.settle().await;
    assert_eq!(road.books().await, "2 received, 2 delivered");
    assert_eq!(
        (road.receiver("bank").log(), road.receiver("hall").log()),
        ("P000002/1 P000001/1".to_owned(), "P000002/1 P000001/1".to_owned())
    );
}

/// Given up from the oldest on, the last ones would follow the first to their receiver.
async fn more_letters_than_one_step_are_decided_about_as_one(db: Db) {
    let mut road = Road::new(db, &[]).await;
    road.run(
        &(1..=2_060)
            .map(|sequence| said("P000001", sequence, if sequence % 2 == 0 { "1.00" } else { "2.00" }))
            .collect::<Vec<_>>(),
    )
    .await;
    road.agree(&["bank"]).await;
    assert_eq!(road.replay(Filter::default()).await, 2_060);
    assert_eq!(replay::stop(&road.store, Actor::new("li", &road.keys)).await.unwrap(), 2_060);
    assert_eq!(road.books().await, "2060 received, 2060 parked");
    assert_eq!(road.discard(Filter::default()).await, 2_060);
    road.settle().await;
    assert_eq!((road.receiver("bank").log().as_str(), road.books().await.as_str()), ("", "2060 received, 2060 rejected"));
}
