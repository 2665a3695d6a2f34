//! A daughter's first record has her father's number. When it was corrected the number stayed hers, and nothing could give it back.

use people::{
    desk::Desk,
    identity::{Evidence, PersonIndex, PersonQuery, review::Answer},
};

use super::{
    Database,
    linking::{HOME, NUMBERS, invariants, said, with_two_strong_numbers},
    one, rules,
};

fn daughter(number: &str) -> PersonQuery {
    said("a", "1", ["王芳", number, "", "", HOME, ""])
}

fn father(reference: &str) -> PersonQuery {
    said("a", reference, ["王大山", NUMBERS[0], "", "", HOME, ""])
}

/// A record raises one question, and a human answers it.
async fn settle(desk: &Desk, record: PersonQuery, answer: Answer) {
    one(&desk.index, record).await;
    let asked = desk.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(asked.len(), 1);
    desk.answer(&asked[0].id, answer, "seen the cards").await.unwrap();
}

async fn the_number_is_his(desk: &Desk) {
    let (known, new) = (one(&desk.index, father("2")).await, one(&desk.index, father("3")).await);
    assert_eq!((&new.key, &new.evidence, rules(&new), rules(&known)), (&known.key, &Evidence::Number, vec![], vec![]));
    assert_eq!(with_two_strong_numbers(&desk.store).await, 0);
    invariants(&desk.store).await;
}

pub(super) async fn a_number_goes_back_with_the_correction(database: &Database) {
    let desk = database.desk().await;
    one(&desk.index, daughter(NUMBERS[0])).await;
    settle(&desk, father("2"), Answer::Reject).await;
    assert_eq!(rules(&one(&desk.index, father("2")).await), ["number-held-by-other-name"], "her record still gives it");
    settle(&desk, daughter(NUMBERS[1]), Answer::Accept).await;
    the_number_is_his(&desk).await;
}

pub(super) async fn a_number_goes_back_when_its_owner_comes_later(database: &Database) {
    let desk = database.desk().await;
    one(&desk.index, daughter(NUMBERS[0])).await;
    settle(&desk, daughter(NUMBERS[1]), Answer::Accept).await;
    settle(&desk, father("2"), Answer::Reject).await;
    the_number_is_his(&desk).await;
}

/// His system masks it now: that is no word against it.
pub(super) async fn a_number_that_is_only_masked_stays(database: &Database) {
    let desk = database.desk().await;
    let masked = PersonQuery { number: Some("220171********0053".to_owned()), ..father("2") };
    desk.index.resolve(&[father("2"), masked]).await.unwrap();
    settle(&desk, daughter(NUMBERS[0]), Answer::Reject).await;
    the_number_is_his(&desk).await;
}
