//! Valid ID numbers that end in 000 may be genuine or truncated by a spreadsheet.

use identity::index::PersonQuery;

use super::{
    Database, count,
    linking::{HOME, invariants, person_query},
    resolve_one, rules,
};

const ZEROS: &str = "220171195006013000";
/// Cut to fifteen digits it is [`ZEROS`].
const TRUE: &str = "220171195006013027";

fn woman(reference: &str, name: &str, number: &str) -> PersonQuery {
    person_query("a", reference, [name, number, "1950-06-01", "2", HOME, ""])
}

fn nameless(reference: &str, number: &str) -> PersonQuery {
    person_query("b", reference, ["", number, "", "", "", ""])
}

pub(super) async fn number_ending_in_zeros_finds_its_only_possible_holder(database: &Database) {
    let index = database.index().await;
    let found = async |number| index.by_number(number).await.unwrap();
    let hers = resolve_one(&index, woman("1", "王金花", ZEROS)).await;
    assert!(rules(&hers).is_empty());
    assert_eq!(resolve_one(&index, nameless("1", ZEROS)).await.key, hers.key);
    assert_eq!(index.holder("王金花", ZEROS).await.unwrap().as_ref(), Some(&hers.key));
    assert_eq!(index.person(&hers.key).await.unwrap().unwrap().numbers[0].0, ZEROS);

    // Another router, which knows her only from the database.
    let twin = resolve_one(&database.index().await, woman("2", "王银花", ZEROS)).await;
    assert_ne!(twin.key, hers.key);
    assert_eq!(found(ZEROS).await, None);
    assert_eq!(index.records(&hers.key).await.unwrap().len(), 1, "the record without a name may be the twin's");

    assert_eq!(resolve_one(&index, woman("2", "王银花", TRUE)).await.key, twin.key);
    assert_eq!([found(ZEROS).await, found(TRUE).await], [Some(hers.key), Some(twin.key)]);
    invariants(&database.open().await).await;
}

pub(super) async fn startup_indexes_stored_numbers_that_end_in_zeros(database: &Database) {
    let (before, store) = (database.index().await, database.open().await);
    let hers = resolve_one(&before, woman("1", "王金花", ZEROS)).await.key;
    for (reference, number) in [("kept", ZEROS), ("x", "220171198001010001"), ("y", "220171199102020002")] {
        resolve_one(&before, nameless(reference, number)).await;
    }
    let parted = resolve_one(&before, nameless("z", "220171198903030003")).await.key;
    let mut tx = store.begin().await.unwrap();
    before.mark_different(&mut tx, &hers, &parted, "split").await.unwrap();
    tx.commit().await.unwrap();
    // Recreate the state of format 1: one person per nameless record, and no hash.
    let update =
        "UPDATE source_record SET said_id = (SELECT said_id FROM source_record WHERE reference = 'kept') WHERE system = 'b'";
    for sql in [update, "DELETE FROM person_uncut"] {
        store.write(sql, &[]).await.unwrap();
    }
    assert_eq!((before.by_number(ZEROS).await.unwrap(), count(&store, "person WHERE state = 'active'").await), (None, 4));

    let mut revisions = Vec::new();
    for _ in 0..2 {
        let index = database.index().await;
        identity::index::upgrade::index_zero_numbers(&index).await.unwrap();
        assert_eq!(index.by_number(ZEROS).await.unwrap().as_ref(), Some(&hers));
        assert_eq!(index.records(&hers).await.unwrap().len(), 4);
        assert_eq!(count(&store, "identity_event WHERE kind = 'person.merged'").await, 2);
        assert_eq!(index.current(&parted).await.unwrap(), parted, "it was manually marked as different");
        revisions.push(store.read("SELECT turn FROM identity_turn WHERE name = 'index'", &[]).await.unwrap()[0].int(0));
    }
    assert_eq!(revisions[0], revisions[1], "the second run has nothing to do");
    invariants(&store).await;
}
