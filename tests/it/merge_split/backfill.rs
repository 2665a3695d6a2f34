//! Records that are read again for a backfill or a lookup, after the source has corrected their person.

use bus::{Bus, Message, Queue};
use identity::index::review::Answer;
use model::event::{Event, Occurrence};
use serde_json::json;

use super::{
    HOMES, NUMBERS, Town, dibao, payment, person,
    town::{RECEIVER, TIMEOUT},
    with_fields,
};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    payment_with_a_since_corrected_number_stays_with_its_payee
    backfill_does_not_restore_a_corrected_typo
    reread_record_with_a_doubtful_number_keeps_its_remark
    illegal_step_remark_is_stored_with_the_record
}

/// Sends an event through the router once more, as a back-fill does.
async fn back_fill(town: &Town, event: &str) {
    let event = town.published.lock().await[event].clone();
    let (occurrence, backfill) = (Occurrence::derive(&event.id, "backfill/b"), Some(format!("b/{RECEIVER}/")));
    let counted = || town.texts("SELECT occurrence FROM arrival WHERE state = 'dispatched'", &[]);
    let before = counted().await.len();
    town.bus.publish(vec![Message::record(&Event { occurrence, backfill, ..event })]).await;
    eventually(TIMEOUT, "the router is done", async || town.waiting(&Queue::Records(0)).await == 0).await;
    assert_eq!(counted().await.len(), before + 1);
}

/// The payment must not move to the namesake who now holds the old number, or open a new review.
async fn payment_with_a_since_corrected_number_stays_with_its_payee(db: Db) {
    let town = Town::new(db).await;
    let paid = with_fields(payment("b", "m:1"), &json!({"payee_id_number": NUMBERS[0]}));
    let event = town.route(vec![person("b", "m:1", [NUMBERS[0], HOMES[1], ""]), paid]).await.remove(1);
    town.route(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    let open = async || town.stewardship.index.reviews(Some("open"), None, 99).await.unwrap();
    Box::pin(town.stewardship.answer(&open().await[0].id, Answer::Correct, "saw the card")).await.unwrap();
    town.route(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], ""])]).await;
    let (open_reviews, stored) = (open().await.len(), town.published.lock().await[&event].clone());
    let about = town.router.with_persons(vec![stored]).await.unwrap().remove(0).1;
    assert_eq!(about, [town.owner("b/m:1").await.as_str()]);
    back_fill(&town, &event).await;
    town.assert_assigned(&[(&event, "b/m:1")]).await;
    assert_eq!(open().await.len(), open_reviews);
    // The same holds for its next version.
    let paid = with_fields(payment("b", "m:1"), &json!({"payee_id_number": NUMBERS[0], "amount": "2.00"}));
    let next = town.route(vec![paid]).await.remove(0);
    town.assert_assigned(&[(&next, "b/m:1")]).await;
}

async fn backfill_does_not_restore_a_corrected_typo(db: Db) {
    let town = Town::new(db).await;
    let hers = person("b", "m:1", [NUMBERS[0], HOMES[1], ""]);
    let paid = with_fields(payment("b", "m:1"), &json!({"payee_name": "王方", "payee_id_number": NUMBERS[0]}));
    let event = town.route(vec![with_fields(hers.clone(), &json!({"name": "王方"})), paid]).await.remove(1);
    town.route(vec![hers]).await;
    let statements = || town.texts("SELECT said_id FROM source_record", &[]);
    let corrected = statements().await;
    back_fill(&town, &event).await;
    assert_eq!(statements().await, corrected);
}

async fn reread_record_with_a_doubtful_number_keeps_its_remark(db: Db) {
    let town = Town::new(db).await;
    town.route(vec![person("b", "m:1", [NUMBERS[0], HOMES[1], ""])]).await;
    let event = town.route(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await.remove(0);
    let stored = town.published.lock().await[&event].clone();
    let remarks = town.router.with_persons(vec![stored]).await.unwrap().remove(0).0.data.quality;
    assert!(remarks.iter().any(|remark| remark.rule == "two-valid-numbers"), "{remarks:?}");
}

/// A backfilled copy replaces the receiver's, so it must carry the remark too.
async fn illegal_step_remark_is_stored_with_the_record(db: Db) {
    let town = Town::new(db).await;
    let case = |status| with_fields(dibao(), &json!({"_of": "c", "status": status}));
    let event = town.route(vec![case("TERMINATED"), case("IN_BENEFIT")]).await.remove(1);
    let object = town.published.lock().await[&event].object_id();
    let stored = versions::latest::of(&town.stewardship.store, &town.stewardship.keys, &[object]).await.unwrap().remove(0);
    assert!(stored.data.quality.iter().any(|remark| remark.rule == "illegal-step"), "{:?}", stored.data.quality);
    assert_eq!(stored.data.record["applicant_key"], json!(null), "person keys are resolved when the record is read");
}
