//! What was decided, and the records that come after it.

use identity::index::{PersonIndex, PersonQuery, review::Answer};

use super::{
    Database, count,
    linking::{AWAY, HOME, NUMBERS, invariants, said},
    one,
};

const PHONES: [&str; 3] = ["14005802577", "14009299299", "14007316408"];

/// A record of 王芳, by her number, home and telephone.
fn wang(reference: &str, number: &str, home: &str, phone: &str) -> PersonQuery {
    said("a", reference, ["王芳", number, "2010-01-01", "2", home, phone])
}

/// The references of each person.
async fn persons(database: &Database) -> Vec<String> {
    let store = database.open().await;
    invariants(&store).await;
    let rows = store.read("SELECT person_key, reference FROM source_record ORDER BY 1, 2", &[]).await.unwrap();
    let each = rows.chunk_by(|one, other| one.str(0) == other.str(0));
    let mut persons: Vec<String> = each.map(|records| records.iter().map(|row| row.str(1)).collect()).collect();
    persons.sort();
    persons
}

/// The next record of the person took away again what the reviewer had joined.
pub(super) async fn what_a_human_joined_stays_joined(database: &Database) {
    let (desk, router) = (database.desk().await, database.index().await);
    router.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", AWAY, PHONES[1])]).await.unwrap();
    let asked = desk.index.reviews(Some("open"), None, 10).await.unwrap();
    desk.answer(&asked[0].id, Answer::Accept, "seen both papers").await.unwrap();
    one(&router, wang("3", NUMBERS[1], HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["123"]);
    router.resolve(&[wang("2", "", AWAY, "14001112222"), wang("4", "", HOME, "")]).await.unwrap();
    assert_eq!(persons(database).await, ["1234"], "and so does what it says later");
}

/// A record went back to the person from whom it was split.
pub(super) async fn what_a_human_parted_stays_parted(database: &Database) {
    let (desk, router) = (database.desk().await, database.index().await);
    let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", HOME, PHONES[0]), wang("3", "", HOME, PHONES[1])];
    let key = router.resolve(&all).await.unwrap().remove(0).key;
    desk.split(&key, &["a/2".to_owned(), "a/3".to_owned()], "a cousin").await.unwrap();
    one(&router, wang("4", NUMBERS[1], HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["14", "23"]);
}

/// The same where a question was answered with no.
pub(super) async fn a_rejected_record_does_not_come_by_itself(database: &Database) {
    let (desk, router) = (database.desk().await, database.index().await);
    let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", AWAY, PHONES[1]), wang("3", "", AWAY, "")];
    router.resolve(&all).await.unwrap();
    let asked = desk.index.reviews(Some("open"), None, 10).await.unwrap();
    desk.answer(&asked[0].id, Answer::Reject, "two cards were shown").await.unwrap();
    one(&router, wang("4", NUMBERS[1], AWAY, PHONES[1])).await;
    assert_eq!(persons(database).await, ["14", "23"]);
}

/// The answer put back what the record had said when the question was asked.
pub(super) async fn an_answer_leaves_a_later_word_alone(database: &Database) {
    let desk = database.desk().await;
    let first = desk.index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", AWAY, PHONES[1])]).await.unwrap();
    one(&desk.index, wang("2", "", AWAY, PHONES[2])).await;
    let asked = desk.index.reviews(Some("open"), None, 10).await.unwrap();
    desk.answer(&asked[0].id, Answer::Accept, "seen both papers").await.unwrap();
    let records = desk.index.records(&first[0].key).await.unwrap();
    let mut phones: Vec<_> = records.iter().filter_map(|filed| filed.said.phone.as_deref()).collect();
    phones.sort_unstable();
    assert_eq!(phones, [PHONES[0], PHONES[2]]);
}

/// The system that had not heard of the move yet seemed to speak of a namesake.
pub(super) async fn who_moves_keeps_the_records_of_the_old_home(database: &Database) {
    let index = database.index().await;
    index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", HOME, PHONES[0])]).await.unwrap();
    one(&index, wang("1", NUMBERS[1], AWAY, PHONES[1])).await;
    one(&index, wang("3", NUMBERS[1], AWAY, PHONES[2])).await;
    assert_eq!(persons(database).await, ["123"]);
}

/// And so did the one that heard of it first. One that never shared a home with her is a namesake's all the same.
pub(super) async fn who_moves_keeps_the_record_that_tells_of_it(database: &Database) {
    let index = database.index().await;
    let known = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", HOME, PHONES[0]), wang("3", "", "", "14001112222")];
    index.resolve(&known).await.unwrap();
    assert_eq!(persons(database).await, ["123"]);
    index.resolve(&[wang("2", "", AWAY, PHONES[1]), wang("3", "", "四平市铁西区英雄大路9号", "14003334444")]).await.unwrap();
    one(&index, wang("4", NUMBERS[1], HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["124", "3"]);
}

pub(super) async fn who_moves_keeps_two_records_that_said_the_same(database: &Database) {
    let index = database.index().await;
    let other = PersonQuery { system: "b".into(), ..wang("2", "", HOME, PHONES[0]) };
    index.resolve(&[wang("1", "", HOME, PHONES[0]), other]).await.unwrap();
    one(&index, wang("1", "", AWAY, PHONES[1])).await;
    one(&index, wang("3", "", AWAY, PHONES[2])).await;
    assert_eq!(persons(database).await, ["123"]);
}

/// The first brought a telephone, and the others came by it.
pub(super) async fn the_records_of_a_namesake_leave_together(database: &Database) {
    let index = database.index().await;
    let first = index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", "", PHONES[1])]).await.unwrap();
    assert_eq!(persons(database).await, ["12"], "nobody else is known");
    assert_ne!(one(&index, wang("3", "", AWAY, PHONES[1])).await.key, first[0].key);
    assert_eq!(persons(database).await, ["1", "23"]);
    let store = database.open().await;
    assert_eq!(count(&store, "identity_event WHERE kind = 'person.split'").await, 1);
    assert_eq!(count(&store, "review_item WHERE state = 'open'").await, 1, "she may have moved");
}

fn twin(reference: &str, name: &str, number: &str) -> PersonQuery {
    said("a", reference, [name, number, "2010-01-01", "2", HOME, PHONES[0]])
}

pub(super) async fn a_question_ends_when_the_twin_shows_her_own_number(database: &Database) {
    let index = database.index().await;
    let decisions =
        async || index.reviews(None, None, 10).await.unwrap().into_iter().map(|item| item.decision).collect::<Vec<_>>();
    index.resolve(&[twin("1", "刘梓敏", NUMBERS[1]), twin("2", "刘欣敏", "")]).await.unwrap();
    one(&index, twin("3", "刘梓敏", "")).await;
    assert_eq!(decisions().await, [""], "it may still be a slip");
    one(&index, twin("4", "刘欣敏", NUMBERS[2])).await;
    assert_eq!(decisions().await, ["parted"]);
}

/// A human was asked whether a person is that very person.
pub(super) async fn what_a_batch_answers_itself_is_not_asked(database: &Database) {
    let moved = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", AWAY, PHONES[1]), wang("3", NUMBERS[1], AWAY, PHONES[1])];
    database.index().await.resolve(&moved).await.unwrap();
    assert_eq!(persons(database).await, ["123"]);
    assert_eq!(count(&database.open().await, "review_item").await, 0);
}

/// Once for the record that brought the second number, and once more with the next.
pub(super) async fn two_numbers_are_asked_about_once(database: &Database) {
    let index = database.index().await;
    index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", NUMBERS[2], HOME, PHONES[0])]).await.unwrap();
    one(&index, wang("3", NUMBERS[2], HOME, PHONES[1])).await;
    assert_eq!(count(&database.open().await, "review_item").await, 1);
}

/// It was joined to whichever twin spoke next, and receivers were told so.
pub(super) async fn a_record_that_fits_both_twins_waits_for_a_human(database: &Database) {
    let index = database.index().await;
    index.resolve(&[twin("1", "刘梓敏", NUMBERS[1]), twin("2", "刘欣敏", NUMBERS[2]), twin("3", "刘*敏", "")]).await.unwrap();
    one(&index, PersonQuery { phone: Some(PHONES[1].to_owned()), ..twin("4", "刘梓敏", NUMBERS[1]) }).await;
    assert_eq!(persons(database).await, ["14", "2", "3"]);
    let store = database.open().await;
    assert_eq!((count(&store, "identity_event").await, count(&store, "review_item WHERE state = 'open'").await), (0, 1));
}

/// It went on under the key of the namesake, with another number than hers.
pub(super) async fn a_record_that_gains_its_own_number_leaves_the_namesake(database: &Database) {
    let index = database.index().await;
    let first = index.resolve(&[wang("1", "", "", ""), wang("2", NUMBERS[1], HOME, PHONES[0])]).await.unwrap();
    assert_eq!(persons(database).await, ["12"]);
    let own = one(&index, wang("1", NUMBERS[2], "", "")).await.key;
    assert_ne!(own, first[1].key);
    assert_eq!(one(&index, wang("3", NUMBERS[2], AWAY, PHONES[1])).await.key, own);
    assert_eq!(persons(database).await, ["13", "2"]);
    assert_eq!(count(&database.open().await, "identity_event WHERE kind = 'person.split'").await, 1);
}

/// Decisions from before the step of the tables.
pub(super) async fn earlier_decisions_last_too(database: &Database) {
    let desk = database.desk().await;
    let known = desk.index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", AWAY, PHONES[1])]).await.unwrap();
    desk.merge(&known[0].key, &known[1].key, "seen both papers", false).await.unwrap();
    for sql in ["ALTER TABLE source_record DROP COLUMN pinned", "DELETE FROM _sqlx_migrations WHERE version = 370"] {
        desk.store.write(sql, &[]).await.unwrap();
    }
    one(&database.index().await, wang("3", NUMBERS[1], HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["123"]);
}

/// It went to whichever of the two had a bit more for it.
pub(super) async fn a_record_that_fits_two_whom_a_human_parted_waits_for_one(database: &Database) {
    let desk = database.desk().await;
    let key = desk.index.resolve(&[wang("1", "", HOME, PHONES[0]), wang("2", "", HOME, PHONES[1])]).await.unwrap().remove(0).key;
    desk.split(&key, &["a/2".to_owned()], "a cousin").await.unwrap();
    assert_eq!(super::rules(&one(&desk.index, wang("3", "", HOME, "")).await), ["ambiguous"]);
    assert_eq!(persons(database).await, ["1", "2", "3"]);
}

/// The question whether a person is that very person stayed, and so did the doubt beside each of its events.
pub(super) async fn a_doubt_ends_when_records_show_that_the_name_changed(database: &Database) {
    let index = database.index().await;
    let renamed = || said("a", "2", ["王雪梅", NUMBERS[1], "2010-01-01", "2", HOME, PHONES[0]]);
    index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), renamed()]).await.unwrap();
    assert_eq!(super::rules(&one(&index, renamed()).await), ["number-held-by-other-name"]);
    one(&index, wang("3", NUMBERS[1], HOME, PHONES[1])).await;
    assert_eq!(persons(database).await, ["123"]);
    assert!(index.reviews(Some("open"), None, 10).await.unwrap().is_empty());
    assert!(one(&index, renamed()).await.remarks.is_empty());
}

/// It was filed under the stranger's key, and the next record joined the two whom the reviewer had told apart.
#[tokio::test]
async fn a_rejection_goes_back_with_the_key_that_was_asked_about() {
    for is_undone in [true, false] {
        let database = Database::sqlite();
        let (desk, router) = (database.desk().await, database.index().await);
        let stranger = said("a", "9", ["李秀英", "", "1971-05-06", "2", "四平市铁西区英雄大路9号", PHONES[2]]);
        let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), stranger, wang("2", "", AWAY, PHONES[1])];
        let known = router.resolve(&all).await.unwrap();
        let merged = Box::pin(desk.merge(&known[1].key, &known[2].key, "by mistake", false)).await.unwrap();
        let asked = desk.index.reviews(Some("open"), None, 10).await.unwrap();
        Box::pin(desk.answer(&asked[0].id, Answer::Reject, "two cards were shown")).await.unwrap();
        if is_undone {
            Box::pin(desk.undo(&merged.change, "strangers")).await.unwrap();
        } else {
            Box::pin(desk.split(&merged.person_key, &["a/2".to_owned()], "strangers")).await.unwrap();
        }
        one(&router, wang("4", NUMBERS[1], AWAY, PHONES[1])).await;
        assert_eq!(persons(&database).await, ["14", "2", "9"], "{is_undone}");
    }
}

/// Her events went to the cousin whose number her record had gained, also after the reviewer had said once more that they are two.
#[tokio::test]
async fn the_number_of_somebody_told_apart_takes_no_events() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    let both = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", HOME, PHONES[0])];
    let key = desk.index.resolve(&both).await.unwrap().remove(0).key;
    let hers = Box::pin(desk.split(&key, &["a/2".to_owned()], "a cousin")).await.unwrap().split_key;
    assert_eq!(one(&desk.index, wang("2", NUMBERS[1], HOME, PHONES[0])).await.key, hers);
    let asked = desk.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!((&asked[0].person_key, &asked[0].other_key), (&key, &hers));
    Box::pin(desk.answer(&asked[0].id, Answer::Reject, "two cards were shown")).await.unwrap();
    assert_eq!(one(&desk.index, wang("2", NUMBERS[1], HOME, PHONES[1])).await.key, hers);
}

/// "One person" also merged the stranger whom a colleague had joined to one side while the page was open.
#[tokio::test]
async fn an_answer_is_about_the_persons_who_were_shown() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    let stranger = said("a", "9", ["李秀英", "", "1971-05-06", "2", "四平市铁西区英雄大路9号", PHONES[2]]);
    let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), stranger, wang("2", "", AWAY, PHONES[1])];
    let known = desk.index.resolve(&all).await.unwrap();
    let id = desk.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
    let shown = Box::pin(desk.index.review(&id)).await.unwrap().stamp;
    let merged = Box::pin(desk.merge(&known[1].key, &known[2].key, "by mistake", false)).await.unwrap();
    for answer in [Answer::Accept, Answer::Reject] {
        assert_eq!(desk.answer_if_unchanged(&id, answer, "one card", &shown).await.unwrap_err().code, db::WRITE_CONFLICT);
    }
    Box::pin(desk.undo(&merged.change, "strangers")).await.unwrap();
    desk.answer_if_unchanged(&id, Answer::Accept, "one card", &shown).await.unwrap();
    // A page from before an undo merged the two again, whom somebody had just parted.
    let changes = desk.index.changes(&known[0].key).await.unwrap();
    let accepted = changes.iter().find(|change| change.is_merge() && change.undone.is_empty()).unwrap();
    Box::pin(desk.undo(&accepted.id, "two cards")).await.unwrap();
    assert_eq!(desk.answer_if_unchanged(&id, Answer::Accept, "one card", &shown).await.unwrap_err().code, db::WRITE_CONFLICT);
    let shown = Box::pin(desk.index.review(&id)).await.unwrap().stamp;
    desk.answer_if_unchanged(&id, Answer::Accept, "one card", &shown).await.unwrap();
    assert_eq!(persons(&database).await, ["12", "9"]);
}

/// The one who was split off had become one with a third by her number. Taking the split back joined two whom a reviewer had told apart.
#[tokio::test]
async fn taking_a_split_back_overrules_no_other_decision() {
    for reason in ["review", "undone"] {
        let database = Database::sqlite();
        let desk = database.desk().await;
        let all =
            [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", HOME, PHONES[0]), wang("3", NUMBERS[2], AWAY, PHONES[1])];
        let known = desk.index.resolve(&all).await.unwrap();
        let mut tx = desk.store.begin().await.unwrap();
        desk.index.mark_different(&mut tx, &known[0].key, &known[2].key, reason).await.unwrap();
        tx.commit().await.unwrap();
        let parted = Box::pin(desk.split(&known[0].key, &["a/2".to_owned()], "a cousin")).await.unwrap();
        one(&desk.index, wang("2", NUMBERS[2], HOME, PHONES[0])).await;
        assert_eq!(persons(&database).await, ["1", "23"]);
        assert_eq!(Box::pin(desk.undo(&parted.change, "no cousin")).await.unwrap_err().code.to_string(), "CH-5005");
    }
}

/// It was closed as rejected, though nobody had answered it, and was never asked again.
#[tokio::test]
async fn a_question_that_was_closed_along_with_an_answer_comes_back_with_it() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    let elsewhere = "通化市东昌区新华大街77号";
    let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", AWAY, PHONES[1]), wang("3", "", elsewhere, PHONES[2])];
    let mut keys = Vec::new();
    for record in all {
        keys.push(one(&desk.index, record).await.key);
    }
    let open = async || desk.index.reviews(Some("open"), None, 10).await.unwrap();
    Box::pin(desk.merge(&keys[1], &keys[2], "one woman", false)).await.unwrap();
    let asked = open().await;
    assert_eq!(asked.len(), 2);
    let accepted = desk.answer(&asked[0].id, Answer::Accept, "one card").await.unwrap();
    assert!(open().await.is_empty());
    Box::pin(desk.undo(&accepted.change, "a slip")).await.unwrap();
    assert_eq!(open().await.len(), 2);
}

/// A prompt that had stayed open gave the number back, which a colleague had just given over.
#[tokio::test]
async fn only_who_has_seen_an_answer_replaces_it() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    one(&desk.index, wang("1", NUMBERS[1], HOME, PHONES[0])).await;
    one(&desk.index, said("b", "1", ["李秀英", NUMBERS[1], "2010-01-01", "2", AWAY, PHONES[1]])).await;
    let id = desk.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
    let stamp = async || Box::pin(desk.index.review(&id)).await.unwrap().stamp;
    let shown = stamp().await;
    desk.answer_if_unchanged(&id, Answer::Correct, "saw the card", &shown).await.unwrap();
    assert_eq!(desk.answer_if_unchanged(&id, Answer::Reject, "two women", &shown).await.unwrap_err().code.to_string(), "CH-5009");
    desk.answer_if_unchanged(&id, Answer::Reject, "it was forged", &stamp().await).await.unwrap();
}
