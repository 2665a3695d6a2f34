//! The optimisations that keep the index cheap with millions of persons. The tests corrupt a person's statements to detect
//! whether they are read.

use std::sync::Mutex;

use db::{Arg, Store};
use identity::index::{Evidence, PersonIndex, PersonQuery, Resolution, StoreIndex};

use super::{
    Database, count,
    linking::{HOME, NUMBERS, person_query},
    number, query, resolve_one, rules,
};

/// An index with all blocking keys loaded but no persons cached.
pub(super) async fn cold(database: &Database) -> StoreIndex {
    let index = database.index().await;
    index.prepare(&|_, _| {}).await.unwrap();
    index
}

pub(super) async fn damage(store: &Store, system: &str) {
    let sql = "UPDATE statement SET sealed = 'damaged' WHERE said_id IN (SELECT said_id FROM source_record WHERE system = $1)";
    assert!(store.write(sql, &[system.into()]).await.unwrap() > 0);
}

/// A patient has one record per bill. Startup must not decrypt each of them.
pub(super) async fn startup_reads_each_distinct_statement_once(database: &Database) {
    let patient = |system: &str, name| person_query(system, "1", [name, "", "1970-01-01", "", HOME, "14005802577"]);
    let names = ["张国强", "王秀英", "赵德福"];
    let known = database.index().await.resolve(&names.map(|name| patient(name, name))).await.unwrap();
    let bills = "INSERT INTO source_record (reference_id, system, reference, person_key, evidence, event_id, linked_at, said_id) \
                 SELECT reference_id || (value ->> 0), system, reference, person_key, evidence, event_id, linked_at, said_id \
                 FROM {rows} CROSS JOIN source_record";
    database.open().await.write(bills, &[Arg::rows(1..6_000_i64)]).await.unwrap();
    let (index, progress) = (database.index().await, Mutex::new(Vec::new()));
    index.prepare(&|done, all| progress.lock().unwrap().push((done, all))).await.unwrap();
    assert_eq!(progress.into_inner().unwrap(), [(6_000, 18_000), (12_000, 18_000), (18_000, 18_000)]);
    for (name, known) in names.into_iter().zip(known) {
        assert_eq!(resolve_one(&index, patient(&format!("new {name}"), name)).await.key, known.key);
    }
}

pub(super) async fn candidates_with_a_different_valid_number_are_not_loaded(database: &Database) {
    // The same county and birth month give them a common blocking key.
    let names = ["王秀英", "李桂兰", "赵德福", "孙玉梅"];
    let strangers: Vec<PersonQuery> =
        names.iter().zip(1..).map(|(name, day)| query("old", name, name, &number(day * 900))).collect();
    database.index().await.resolve(&strangers).await.unwrap();
    let index = cold(database).await;
    damage(&database.open().await, "old").await;
    assert!(resolve_one(&index, query("new", "1", "张国强", &number(9_000))).await.created);
    assert_eq!(resolve_one(&index, query("newer", "1", "张国强", &number(9_000))).await.evidence, Evidence::Number);
    let mistyped = format!("{}{}", &number(9_900)[..17], u8::from(number(9_900).ends_with('0')));
    assert!(index.resolve(&[query("new", "2", "周建军", &mistyped)]).await.is_err(), "without a number it may be any of them");
}

/// A record without a number may be linked to the wrong namesake, which shows only when the other arrives.
pub(super) async fn namesake_with_a_numberless_record_is_loaded(database: &Database) {
    let (index, phone) = (database.index().await, "14005802577");
    let old = [
        person_query("old", "1", ["张国强", &number(900), "", "", HOME, phone]),
        person_query("old", "2", ["张国强", "", "", "", HOME, phone]),
        query("old", "3", "赵德福", &number(1_800)),
    ];
    let old = index.resolve(&old).await.unwrap();
    assert_eq!(old[0].key, old[1].key);
    let index = cold(database).await;
    damage(&database.open().await, "old").await;
    // Born in another year: they share the name and the county.
    assert!(index.resolve(&[query("new", "1", "张国强", NUMBERS[1])]).await.is_err());
    assert!(
        resolve_one(&index, query("new", "2", "赵德福", NUMBERS[1])).await.created,
        "all of this one's records have the number"
    );
}

/// Otherwise the brother's name would pass for a typo in the holder's name.
pub(super) async fn brother_is_loaded_when_his_name_comes_with_the_holders_number(database: &Database) {
    let (holders, brothers) = (number(0), number(2));
    let holder = person_query("a", "1", ["张国强", &holders, "", "1", HOME, "14005802577"]);
    let brother = person_query("a", "2", ["张国伟", &brothers, "", "1", HOME, "14005802577"]);
    let both = database.index().await.resolve(&[holder, brother]).await.unwrap();
    let mixed_up =
        resolve_one(&cold(database).await, person_query("b", "1", ["张国伟", &holders, "", "1", HOME, "14005802577"])).await;
    assert_ne!(mixed_up.key, both[0].key);
    assert!(rules(&mixed_up).contains(&"number-held-by-other-name"), "{mixed_up:?}");
}

pub(super) async fn new_record_does_not_load_the_persons_of_known_records(database: &Database) {
    let known = query("pay", "1", "王秀英", &number(0));
    let more = person_query("register", "1", ["王秀英", &number(0), "", "", HOME, ""]);
    let first = database.index().await.resolve(&[known.clone(), more]).await.unwrap();
    let index = cold(database).await;
    damage(&database.open().await, "register").await;
    let answers = index.resolve(&[known, query("pay", "2", "李桂兰", "")]).await.unwrap();
    assert_eq!((&answers[0].key, answers[1].created), (&first[0].key, true));
}

/// A partner's lookup must neither make an old version the latest nor load the whole index.
pub(super) async fn known_records_are_recalled_without_the_hot_index(database: &Database) {
    let queries = [
        person_query("a", "1", ["张国强", &number(0), "", "", HOME, "14005802577"]),
        person_query("a", "1", ["张国强", &number(0), "", "", HOME, "14009299299"]),
        // Without a reference: only its number finds the person again.
        query("b", "", "张国强", &number(0)),
        query("a", "2", "李桂兰", ""),
        query("a", "2", "李桂兰", &number(900)),
        // The reference is one person's and the number another's.
        query("a", "2", "王秀英", &number(0)),
    ];
    let keys = |answers: Vec<Resolution>| answers.into_iter().map(|answer| answer.key).collect::<Vec<_>>();
    let first = keys(database.index().await.resolve(&queries).await.unwrap());
    let (store, index) = (database.open().await, database.index().await);
    let revision = async || store.read("SELECT turn FROM identity_turn WHERE name = 'index'", &[]).await.unwrap()[0].int(0);
    let before = revision().await;
    for (query, key) in queries.iter().zip(&first) {
        assert_eq!(&keys(index.recall(std::slice::from_ref(query)).await.unwrap())[0], key);
    }
    assert_eq!((revision().await, index.bytes()), (before, 0));
    let persons = count(&store, "person").await;
    assert!(index.recall(&[query("c", "1", "赵德福", &number(1_800))]).await.unwrap()[0].created);
    assert_eq!(count(&store, "person").await, persons + 1, "a returned key must exist in the database");
}

/// Otherwise its first decision would have to load all changes while the other routers wait.
pub(super) async fn standby_router_keeps_its_index_current(database: &Database) {
    let (standing_by, working) = (cold(database).await, database.index().await);
    let citizen = |system: &str, n: u32| query(system, &n.to_string(), "张国强", &number(n * 300));
    let mut keys = Vec::new();
    for n in 0..70 {
        keys.push(resolve_one(&working, citizen("a", n)).await.key);
    }
    let before = standing_by.bytes();
    standing_by.refresh().await.unwrap();
    assert!(standing_by.bytes() > before);
    let again = standing_by.resolve(&(0..70).map(|n| citizen("b", n)).collect::<Vec<_>>()).await.unwrap();
    assert_eq!(again.into_iter().map(|answer| answer.key).collect::<Vec<_>>(), keys);
}

/// After a failover to a lagging standby, a cached key may no longer exist in the database.
pub(super) async fn routers_drop_persons_lost_in_a_failover(database: &Database) {
    let (store, working) = (database.open().await, database.index().await);
    let her = |system: &str| query(system, "1", "王秀英", &number(0));
    resolve_one(&working, her("a")).await;
    let standing_by = cold(database).await;
    for table in ["person", "person_identifier", "source_record", "said", "name_count", "identity_delta"] {
        store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
    }
    store.write("UPDATE identity_turn SET turn = turn - 1 WHERE name = 'index'", &[]).await.unwrap();
    standing_by.refresh().await.unwrap();
    let his = resolve_one(&working, query("b", "1", "张国强", &number(9_000))).await;
    let hers = resolve_one(&standing_by, her("c")).await;
    assert!(hers.created && hers.key != his.key, "{hers:?}");
    assert_eq!(resolve_one(&working, her("d")).await.key, hers.key);
    assert_eq!(count(&store, "person").await, 2);
}
