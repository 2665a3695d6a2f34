//! Newer words that look like a correction and are none, and those that go to nobody.

use serde_json::Value;

use super::*;
use crate::{compare::said, newer_version::mark_corrected};

/// What the second of two words proves of the field, when their receivers got these records.
async fn verdict(pointer: &str, words: [&[(&str, Value)]; 2]) -> Verdict {
    let world = World::new().await;
    for (sequence, copies) in (1..).zip(words) {
        let event = format!("e{sequence}");
        world.word(&event, sequence, &copies.iter().map(|(slug, _)| *slug).collect::<Vec<_>>(), &[]).await;
        for (slug, record) in copies {
            world.deliver(&event, slug, &Event::new("tekun", event.as_str().into(), "person", record.clone())).await;
        }
    }
    let words =
        versions::load_delivered(&world.books.store, &object_of("", "/systems/tekun", "person/v1", "k1"), None).await.unwrap();
    let field = Field { dispute: "d", pointer };
    let said = said(&world.books, &world.agreements, &field, &words[0]).await.unwrap();
    compare_version(&world.books, &world.agreements, &field, &said, &words[1]).await.unwrap()
}

/// The dispute was closed as corrected, and who had the wrong value was not looked after.
#[tokio::test]
async fn members_that_have_changed_places_correct_nothing() {
    let got = |names: [&str; 3]| [("p", json!({ "name": names }))];
    let before = got(["张伟", "李娜", "张伟"]);
    assert_eq!(verdict("/name/0", [&before, &got(["李娜", "张伟", "张伟"])]).await, Verdict::Unknown);
    std::assert_matches!(verdict("/name/0", [&before, &got(["张玮", "李娜", "张伟"])]).await, Verdict::Changed(_));
}

/// Its copy was made before its agreement had the field, and passed for one in which the value was gone.
#[tokio::test]
async fn a_copy_that_lacks_what_another_has_corrects_nothing() {
    let (plain, masked) = (("p", json!({ "name": "张伟" })), ("m", json!({ "name": "张*" })));
    assert_eq!(verdict("/name", [std::slice::from_ref(&plain), &[("p", json!({})), masked]]).await, Verdict::Unknown);
    std::assert_matches!(verdict("/name", [&[plain], &[("p", json!({}))]]).await, Verdict::Changed(_));
}

/// The dispute awaited its record for ever, or the receiver was told a second time.
#[tokio::test]
async fn a_word_that_only_withdraws_can_answer_and_is_not_told_again() {
    for is_followed in [false, true] {
        let world = World::new().await;
        world.word("e1", 1, &["p"], &[("p", "张伟")]).await;
        let id = world.open("p").await;
        world.word("e2", 2, &[], &[]).await;
        let body = json!({ "occurrence": "o-e2", "to": [], "withdrawn": { "p": "gone" } }).to_string();
        world.books.store.write("UPDATE ledger SET body = $1 WHERE event_id = 'e2'", &[body.into()]).await.unwrap();
        if is_followed {
            world.word("e3", 3, &["m"], &[]).await;
        }
        let dispute = list::find(&world.books.store, &id).await.unwrap();
        let NewerVersionCheck::Unknown(news) = check_for_correction(&world.books, &world.agreements, &dispute).await.unwrap()
        else {
            panic!("{is_followed}")
        };
        assert!(mark_corrected(&world.books, &world.agreements, &dispute, &news, "office", "").await.unwrap());
        let told = list::receivers(&world.books.store, &id).await.unwrap().remove(0);
        assert_eq!((told.state.as_str(), told.delivery_id.as_str()), ("sent", "gone"), "{is_followed}");
    }
}

/// Their ids decided which was the later, and a dispute was closed as corrected by what had been there before it.
#[tokio::test]
async fn words_of_one_batch_and_sequence_are_in_the_order_of_the_ledger() {
    let world = World::new().await;
    for (sequence, event) in (1..).zip(["z", "a", "last"]) {
        world.word(event, sequence, &["p"], &[]).await;
    }
    for sql in ["UPDATE ledger SET at = 1", "UPDATE object_past SET sequence = 1"] {
        world.books.store.write(sql, &[]).await.unwrap();
    }
    let words =
        versions::load_delivered(&world.books.store, &object_of("", "/systems/tekun", "person/v1", "k1"), None).await.unwrap();
    assert_eq!(words.iter().map(|word| word.event_id.as_str()).collect::<Vec<_>>(), ["z", "a", "last"]);
}
