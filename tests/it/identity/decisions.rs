//! Manual and automatic linking decisions must hold when later records arrive.

use identity::index::{PersonIndex, PersonQuery, review::Answer};

use super::{
    Database, count,
    linking::{HOME, NUMBERS, OTHER_HOME, invariants, person_query},
    resolve_one,
};

const PHONES: [&str; 3] = ["14005802577", "14009299299", "14007316408"];

/// A record of 王芳 with this ID number, address and phone.
fn wang(reference: &str, number: &str, home: &str, phone: &str) -> PersonQuery {
    person_query("a", reference, ["王芳", number, "2010-01-01", "2", home, phone])
}

/// The concatenated references of each person, sorted.
async fn persons(database: &Database) -> Vec<String> {
    let store = database.open().await;
    invariants(&store).await;
    let rows = store.read("SELECT person_key, reference FROM source_record ORDER BY 1, 2", &[]).await.unwrap();
    let each = rows.chunk_by(|one, other| one.str(0) == other.str(0));
    let mut persons: Vec<String> = each.map(|records| records.iter().map(|row| row.str(1)).collect()).collect();
    persons.sort();
    persons
}

pub(super) async fn accepted_review_survives_later_records(database: &Database) {
    let (service, router) = (database.stewardship().await, database.index().await);
    router.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", OTHER_HOME, PHONES[1])]).await.unwrap();
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    service.answer(&reviews[0].id, Answer::Accept, "seen both papers").await.unwrap();
    resolve_one(&router, wang("3", NUMBERS[1], HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["123"]);
    router.resolve(&[wang("2", "", OTHER_HOME, "14001112222"), wang("4", "", HOME, "")]).await.unwrap();
    assert_eq!(persons(database).await, ["1234"], "the merge also survives an update of the merged record");
}

pub(super) async fn manual_split_survives_later_records(database: &Database) {
    let (service, router) = (database.stewardship().await, database.index().await);
    let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", HOME, PHONES[0]), wang("3", "", HOME, PHONES[1])];
    let key = router.resolve(&all).await.unwrap().remove(0).key;
    service.split(&key, &["a/2".to_owned(), "a/3".to_owned()], "a cousin").await.unwrap();
    resolve_one(&router, wang("4", NUMBERS[1], HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["14", "23"]);
}

pub(super) async fn rejected_review_survives_later_records(database: &Database) {
    let (service, router) = (database.stewardship().await, database.index().await);
    let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", OTHER_HOME, PHONES[1]), wang("3", "", OTHER_HOME, "")];
    router.resolve(&all).await.unwrap();
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    service.answer(&reviews[0].id, Answer::Reject, "two cards were shown").await.unwrap();
    resolve_one(&router, wang("4", NUMBERS[1], OTHER_HOME, PHONES[1])).await;
    assert_eq!(persons(database).await, ["14", "23"]);
}

/// A decision must not restore the record's content from the time when the review was opened.
pub(super) async fn review_decision_keeps_a_newer_record_version(database: &Database) {
    let service = database.stewardship().await;
    let first =
        service.index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", OTHER_HOME, PHONES[1])]).await.unwrap();
    resolve_one(&service.index, wang("2", "", OTHER_HOME, PHONES[2])).await;
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    service.answer(&reviews[0].id, Answer::Accept, "seen both papers").await.unwrap();
    let records = service.index.records(&first[0].key).await.unwrap();
    let mut phones: Vec<_> = records.iter().filter_map(|filed| filed.attributes.phone.as_deref()).collect();
    phones.sort_unstable();
    assert_eq!(phones, [PHONES[0], PHONES[2]]);
}

/// A system that still has the old address must not look like a namesake's.
pub(super) async fn person_who_moves_keeps_records_with_the_old_address(database: &Database) {
    let index = database.index().await;
    index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", HOME, PHONES[0])]).await.unwrap();
    resolve_one(&index, wang("1", NUMBERS[1], OTHER_HOME, PHONES[1])).await;
    resolve_one(&index, wang("3", NUMBERS[1], OTHER_HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["123"]);
}

/// The first system with the new address stays linked too. A record that never shared an address with her is split off.
pub(super) async fn person_who_moves_keeps_the_first_record_with_the_new_address(database: &Database) {
    let index = database.index().await;
    let known = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", HOME, PHONES[0]), wang("3", "", "", "14001112222")];
    index.resolve(&known).await.unwrap();
    assert_eq!(persons(database).await, ["123"]);
    index
        .resolve(&[wang("2", "", OTHER_HOME, PHONES[1]), wang("3", "", "四平市铁西区英雄大路9号", "14003334444")])
        .await
        .unwrap();
    resolve_one(&index, wang("4", NUMBERS[1], HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["124", "3"]);
}

pub(super) async fn person_who_moves_keeps_two_formerly_identical_records(database: &Database) {
    let index = database.index().await;
    let other = PersonQuery { system: "b".into(), ..wang("2", "", HOME, PHONES[0]) };
    index.resolve(&[wang("1", "", HOME, PHONES[0]), other]).await.unwrap();
    resolve_one(&index, wang("1", "", OTHER_HOME, PHONES[1])).await;
    resolve_one(&index, wang("3", "", OTHER_HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["123"]);
}

/// The namesake's first record brought a phone number, through which the others linked.
pub(super) async fn records_of_a_namesake_are_split_off_together(database: &Database) {
    let index = database.index().await;
    let first = index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", "", PHONES[1])]).await.unwrap();
    assert_eq!(persons(database).await, ["12"], "no other person exists yet");
    assert_ne!(resolve_one(&index, wang("3", "", OTHER_HOME, PHONES[1])).await.key, first[0].key);
    assert_eq!(persons(database).await, ["1", "23"]);
    let store = database.open().await;
    assert_eq!(count(&store, "identity_event WHERE kind = 'person.split'").await, 1);
    assert_eq!(count(&store, "review_item WHERE state = 'open'").await, 1, "she may have moved");
}

fn twin(reference: &str, name: &str, number: &str) -> PersonQuery {
    person_query("a", reference, [name, number, "2010-01-01", "2", HOME, PHONES[0]])
}

pub(super) async fn review_closes_when_the_twin_gets_her_own_number(database: &Database) {
    let index = database.index().await;
    let decisions =
        async || index.reviews(None, None, 10).await.unwrap().into_iter().map(|item| item.decision).collect::<Vec<_>>();
    index.resolve(&[twin("1", "刘梓敏", NUMBERS[1]), twin("2", "刘欣敏", "")]).await.unwrap();
    resolve_one(&index, twin("3", "刘梓敏", "")).await;
    assert_eq!(decisions().await, [""], "it may still be a typo");
    resolve_one(&index, twin("4", "刘欣敏", NUMBERS[2])).await;
    assert_eq!(decisions().await, ["parted"]);
}

pub(super) async fn doubt_resolved_within_a_batch_opens_no_review(database: &Database) {
    let moved = [
        wang("1", NUMBERS[1], HOME, PHONES[0]),
        wang("2", "", OTHER_HOME, PHONES[1]),
        wang("3", NUMBERS[1], OTHER_HOME, PHONES[1]),
    ];
    database.index().await.resolve(&moved).await.unwrap();
    assert_eq!(persons(database).await, ["123"]);
    assert_eq!(count(&database.open().await, "review_item").await, 0);
}

pub(super) async fn two_conflicting_numbers_open_one_review(database: &Database) {
    let index = database.index().await;
    index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", NUMBERS[2], HOME, PHONES[0])]).await.unwrap();
    resolve_one(&index, wang("3", NUMBERS[2], HOME, PHONES[1])).await;
    assert_eq!(count(&database.open().await, "review_item").await, 1);
}

/// The record must not be linked to whichever twin gets a record next.
pub(super) async fn record_that_matches_both_twins_waits_for_review(database: &Database) {
    let index = database.index().await;
    index.resolve(&[twin("1", "刘梓敏", NUMBERS[1]), twin("2", "刘欣敏", NUMBERS[2]), twin("3", "刘*敏", "")]).await.unwrap();
    resolve_one(&index, PersonQuery { phone: Some(PHONES[1].to_owned()), ..twin("4", "刘梓敏", NUMBERS[1]) }).await;
    assert_eq!(persons(database).await, ["14", "2", "3"]);
    let store = database.open().await;
    assert_eq!((count(&store, "identity_event").await, count(&store, "review_item WHERE state = 'open'").await), (0, 1));
}

pub(super) async fn a_record_that_gains_its_own_number_leaves_the_namesake(database: &Database) {
    let index = database.index().await;
    let first = index.resolve(&[wang("1", "", "", ""), wang("2", NUMBERS[1], HOME, PHONES[0])]).await.unwrap();
    assert_eq!(persons(database).await, ["12"]);
    let new_key = resolve_one(&index, wang("1", NUMBERS[2], "", "")).await.key;
    assert_ne!(new_key, first[1].key);
    assert_eq!(resolve_one(&index, wang("3", NUMBERS[2], OTHER_HOME, PHONES[1])).await.key, new_key);
    assert_eq!(persons(database).await, ["13", "2"]);
    assert_eq!(count(&database.open().await, "identity_event WHERE kind = 'person.split'").await, 1);
}

/// Covers decisions made before the migration that added `pinned`.
pub(super) async fn decisions_from_before_the_migration_still_hold(database: &Database) {
    let service = database.stewardship().await;
    let known =
        service.index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", OTHER_HOME, PHONES[1])]).await.unwrap();
    service.merge(&known[0].key, &known[1].key, "seen both papers", false).await.unwrap();
    for sql in ["ALTER TABLE source_record DROP COLUMN pinned", "DELETE FROM _sqlx_migrations WHERE version = 370"] {
        service.store.write(sql, &[]).await.unwrap();
    }
    resolve_one(&database.index().await, wang("3", NUMBERS[1], HOME, PHONES[2])).await;
    assert_eq!(persons(database).await, ["123"]);
}

/// The record must not go to whichever of the two scores slightly higher.
pub(super) async fn record_that_matches_both_sides_of_a_split_waits_for_review(database: &Database) {
    let service = database.stewardship().await;
    let key =
        service.index.resolve(&[wang("1", "", HOME, PHONES[0]), wang("2", "", HOME, PHONES[1])]).await.unwrap().remove(0).key;
    service.split(&key, &["a/2".to_owned()], "a cousin").await.unwrap();
    assert_eq!(super::rules(&resolve_one(&service.index, wang("3", "", HOME, "")).await), ["ambiguous"]);
    assert_eq!(persons(database).await, ["1", "2", "3"]);
}

/// The review closes, and the person's events lose their remark.
pub(super) async fn review_closes_when_records_prove_a_name_change(database: &Database) {
    let index = database.index().await;
    let renamed = || person_query("a", "2", ["王雪梅", NUMBERS[1], "2010-01-01", "2", HOME, PHONES[0]]);
    index.resolve(&[wang("1", NUMBERS[1], HOME, PHONES[0]), renamed()]).await.unwrap();
    assert_eq!(super::rules(&resolve_one(&index, renamed()).await), ["number-held-by-other-name"]);
    resolve_one(&index, wang("3", NUMBERS[1], HOME, PHONES[1])).await;
    assert_eq!(persons(database).await, ["123"]);
    assert!(index.reviews(Some("open"), None, 10).await.unwrap().is_empty());
    assert!(resolve_one(&index, renamed()).await.remarks.is_empty());
}

/// The review is rejected while one side is wrongly merged with a stranger. The rejection must follow that side when the merge is
/// reversed.
#[tokio::test]
async fn rejection_follows_its_person_when_a_merge_is_reversed() {
    for is_undone in [true, false] {
        let database = Database::sqlite();
        let (service, router) = (database.stewardship().await, database.index().await);
        let stranger = person_query("a", "9", ["李秀英", "", "1971-05-06", "2", "四平市铁西区英雄大路9号", PHONES[2]]);
        let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), stranger, wang("2", "", OTHER_HOME, PHONES[1])];
        let known = router.resolve(&all).await.unwrap();
        let merged = Box::pin(service.merge(&known[1].key, &known[2].key, "by mistake", false)).await.unwrap();
        let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
        Box::pin(service.answer(&reviews[0].id, Answer::Reject, "two cards were shown")).await.unwrap();
        if is_undone {
            Box::pin(service.undo(&merged.change, "strangers")).await.unwrap();
        } else {
            Box::pin(service.split(&merged.person_key, &["a/2".to_owned()], "strangers")).await.unwrap();
        }
        resolve_one(&router, wang("4", NUMBERS[1], OTHER_HOME, PHONES[1])).await;
        assert_eq!(persons(&database).await, ["14", "2", "9"], "{is_undone}");
    }
}

/// Her record gains the number of a cousin from whom she was split. Her events must stay with her.
#[tokio::test]
async fn record_stays_split_off_despite_gaining_the_others_number() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    let both = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", HOME, PHONES[0])];
    let key = service.index.resolve(&both).await.unwrap().remove(0).key;
    let hers = Box::pin(service.split(&key, &["a/2".to_owned()], "a cousin")).await.unwrap().split_key;
    assert_eq!(resolve_one(&service.index, wang("2", NUMBERS[1], HOME, PHONES[0])).await.key, hers);
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!((&reviews[0].person_key, &reviews[0].other_key), (&key, &hers));
    Box::pin(service.answer(&reviews[0].id, Answer::Reject, "two cards were shown")).await.unwrap();
    assert_eq!(resolve_one(&service.index, wang("2", NUMBERS[1], HOME, PHONES[1])).await.key, hers);
}

/// A decision must not include a stranger whom a colleague merged in while the page was open.
#[tokio::test]
async fn stale_review_page_cannot_decide_about_changed_persons() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    let stranger = person_query("a", "9", ["李秀英", "", "1971-05-06", "2", "四平市铁西区英雄大路9号", PHONES[2]]);
    let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), stranger, wang("2", "", OTHER_HOME, PHONES[1])];
    let known = service.index.resolve(&all).await.unwrap();
    let id = service.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
    let shown = Box::pin(service.index.review(&id)).await.unwrap().stamp;
    let merged = Box::pin(service.merge(&known[1].key, &known[2].key, "by mistake", false)).await.unwrap();
    for answer in [Answer::Accept, Answer::Reject] {
        assert_eq!(service.answer_if_unchanged(&id, answer, "one card", &shown).await.unwrap_err().code, db::WRITE_CONFLICT);
    }
    Box::pin(service.undo(&merged.change, "strangers")).await.unwrap();
    service.answer_if_unchanged(&id, Answer::Accept, "one card", &shown).await.unwrap();
    // A page loaded before an undo must not merge the two again.
    let changes = service.index.changes(&known[0].key).await.unwrap();
    let accepted = changes.iter().find(|change| change.is_merge() && change.undone.is_empty()).unwrap();
    Box::pin(service.undo(&accepted.id, "two cards")).await.unwrap();
    assert_eq!(service.answer_if_unchanged(&id, Answer::Accept, "one card", &shown).await.unwrap_err().code, db::WRITE_CONFLICT);
    let shown = Box::pin(service.index.review(&id)).await.unwrap().stamp;
    service.answer_if_unchanged(&id, Answer::Accept, "one card", &shown).await.unwrap();
    assert_eq!(persons(&database).await, ["12", "9"]);
}

/// The split-off person has since merged with a third. Undoing the split would join two persons who were marked as different.
#[tokio::test]
async fn undoing_a_split_does_not_override_another_decision() {
    for reason in ["review", "undone"] {
        let database = Database::sqlite();
        let service = database.stewardship().await;
        let all = [
            wang("1", NUMBERS[1], HOME, PHONES[0]),
            wang("2", "", HOME, PHONES[0]),
            wang("3", NUMBERS[2], OTHER_HOME, PHONES[1]),
        ];
        let known = service.index.resolve(&all).await.unwrap();
        let mut tx = service.store.begin().await.unwrap();
        service.index.mark_different(&mut tx, &known[0].key, &known[2].key, reason).await.unwrap();
        tx.commit().await.unwrap();
        let parted = Box::pin(service.split(&known[0].key, &["a/2".to_owned()], "a cousin")).await.unwrap();
        resolve_one(&service.index, wang("2", NUMBERS[2], HOME, PHONES[0])).await;
        assert_eq!(persons(&database).await, ["1", "23"]);
        assert_eq!(Box::pin(service.undo(&parted.change, "no cousin")).await.unwrap_err().code.to_string(), "CH-5005");
    }
}

#[tokio::test]
async fn undo_reopens_reviews_that_the_decision_closed() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    let elsewhere = "通化市东昌区新华大街77号";
    let all = [wang("1", NUMBERS[1], HOME, PHONES[0]), wang("2", "", OTHER_HOME, PHONES[1]), wang("3", "", elsewhere, PHONES[2])];
    let mut keys = Vec::new();
    for record in all {
        keys.push(resolve_one(&service.index, record).await.key);
    }
    let open = async || service.index.reviews(Some("open"), None, 10).await.unwrap();
    Box::pin(service.merge(&keys[1], &keys[2], "one woman", false)).await.unwrap();
    let reviews = open().await;
    assert_eq!(reviews.len(), 2);
    let accepted = service.answer(&reviews[0].id, Answer::Accept, "one card").await.unwrap();
    assert!(open().await.is_empty());
    Box::pin(service.undo(&accepted.change, "a slip")).await.unwrap();
    assert_eq!(open().await.len(), 2);
}

/// A stale prompt must not reverse a colleague's decision.
#[tokio::test]
async fn replacing_a_decision_requires_the_current_stamp() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    resolve_one(&service.index, wang("1", NUMBERS[1], HOME, PHONES[0])).await;
    resolve_one(&service.index, person_query("b", "1", ["李秀英", NUMBERS[1], "2010-01-01", "2", OTHER_HOME, PHONES[1]])).await;
    let id = service.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
    let stamp = async || Box::pin(service.index.review(&id)).await.unwrap().stamp;
    let shown = stamp().await;
    service.answer_if_unchanged(&id, Answer::Correct, "saw the card", &shown).await.unwrap();
    assert_eq!(
        service.answer_if_unchanged(&id, Answer::Reject, "two women", &shown).await.unwrap_err().code.to_string(),
        "CH-5009"
    );
    service.answer_if_unchanged(&id, Answer::Reject, "it was forged", &stamp().await).await.unwrap();
}
