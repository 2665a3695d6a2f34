//! Several routers on one database: the decision lock, the deltas through which they follow each other, and snapshots.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use civilhub::bench::people::{self, Entry};
use db::{Store, Tx};
use identity::{
    index::{IdentityKeys, PersonIndex, PersonQuery, StoreIndex, keys::PURPOSES, timings::Phase},
    linkage::Model,
};
use settings::keys::Keys;

use super::{
    Database, count, keys,
    linking::{HOME, OTHER_HOME, invariants, partition, person_query},
    number, query, resolve_one,
    scale::{cold, damage},
};

fn wang(system: &str) -> PersonQuery {
    person_query(system, "1", ["王芳", &number(1), "1970-01-01", "2", HOME, "14005802577"])
}

/// Has no ID number, so that only her blocking keys find her.
fn li(system: &str) -> PersonQuery {
    person_query(system, "2", ["李秀英", "", "1971-05-06", "2", OTHER_HOME, "14009299299"])
}

fn query_of(entry: Entry) -> PersonQuery {
    let Entry { record_id, system, name, id_number: number, birth_date, sex, address, phone, .. } = entry;
    PersonQuery { name, number, birth_date, sex, address, phone, ..query(system, &record_id, "", "") }
}

/// Loads the in-memory index, and returns whether that read the statements instead of a snapshot.
async fn reads_statements(index: &StoreIndex) -> bool {
    let has_progress = AtomicBool::new(false);
    index.prepare(&|_, _| has_progress.store(true, Ordering::Relaxed)).await.unwrap();
    has_progress.into_inner()
}

async fn hold_decision_lock(store: &Store) -> Tx {
    let mut tx = store.begin().await.unwrap();
    tx.execute("UPDATE identity_turn SET turn = turn WHERE name = 'index'", &[]).await.unwrap();
    tx
}

pub(super) async fn several_routers_and_a_restart_give_the_same_persons_as_one_router(database: &Database) {
    let queries: Vec<PersonQuery> = people::draw(2_400, 1).entries.into_iter().map(query_of).collect();
    // The first batch is large enough for a delta of several chunks.
    let (first, rest) = queries.split_at(1_200);
    let reference = Database::sqlite();
    let alone = reference.index().await;
    let mut routers = [cold(database).await, cold(database).await, cold(database).await];
    let store = database.open().await;
    for (at, batch) in [first].into_iter().chain(rest.chunks(100)).enumerate() {
        assert_eq!(routers[at % 3].resolve(batch).await.unwrap(), alone.resolve(batch).await.unwrap(), "batch {at}");
        if at == 2 {
            assert!(count(&store, "identity_delta WHERE part > 0").await > 0);
            assert!(routers[0].save_snapshot().await.unwrap());
        } else if at == 5 {
            routers[0] = database.index().await;
            assert!(!reads_statements(&routers[0]).await);
        }
    }
    assert_eq!(partition(&store).await, partition(&reference.open().await).await);
    assert!(count(&store, "person_redirect").await > 0, "the batches must include merges");
    routers[1].refresh().await.unwrap();
    assert_eq!([routers[0].bytes(), routers[1].bytes()].map(|bytes| bytes.abs_diff(alone.bytes()) < bytes / 100), [true; 2]);
}

pub(super) async fn only_decisions_wait_for_the_lock(database: &Database) {
    let known = resolve_one(&database.index().await, wang("a")).await;
    let (router, store) = (cold(database).await, database.open().await);
    damage(&store, "a").await;
    let _lock = hold_decision_lock(&store).await;
    assert_eq!(resolve_one(&router, wang("a")).await.key, known.key);
    let error = router.resolve(&[wang("b")]).await.unwrap_err();
    assert!(matches!(error, db::Error::Incompatible(_)), "the damaged candidate is read before the lock: {error}");
}

pub(super) async fn routers_that_loaded_before_the_lock_see_each_others_decisions(database: &Database) {
    let store = database.open().await;
    let numbered = |system: &str, n: u32| PersonQuery { number: Some(number(n)), ..li(system) };
    // Both routers create one person. Then both store one record. Then both give that person an ID number of their own.
    let rounds = [([li("a"), li("b")], true), ([li("c"), li("c")], true), ([numbered("d", 1), numbered("e", 3)], false)];
    for (round, (queries, is_one_person)) in rounds.into_iter().enumerate() {
        let routers = [cold(database).await, cold(database).await];
        let lock = hold_decision_lock(&store).await;
        let release = async {
            while routers.iter().any(|router| router.timings.of(Phase::Load).is_zero()) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            lock.commit().await.unwrap();
        };
        let [one, other] = queries.map(|query| PersonQuery { birth_date: Some("1970-01-01".to_owned()), ..query });
        let (one, other, ()) = tokio::join!(resolve_one(&routers[0], one), resolve_one(&routers[1], other), release);
        assert_eq!(one.key == other.key, is_one_person, "round {round}");
    }
    assert_eq!(count(&store, "source_record").await, 5);
    invariants(&store).await;
}

pub(super) async fn router_catches_up_without_reading_statements(database: &Database) {
    let (standing_by, working) = (cold(database).await, database.index().await);
    working.resolve(&[wang("a"), li("a")]).await.unwrap();
    damage(&database.open().await, "a").await;
    standing_by.refresh().await.unwrap();
    assert_eq!(standing_by.bytes(), working.bytes());
}

/// A manual decision has no delta, and the next batch about the same person hides its revision.
pub(super) async fn snapshot_is_followed_by_manual_and_automatic_decisions(database: &Database) {
    let (router, service) = (database.index().await, database.stewardship().await);
    let kept = resolve_one(&router, wang("a")).await.key;
    assert!(router.save_snapshot().await.unwrap());
    let retired = resolve_one(&router, li("a")).await.key;
    assert!(router.save_snapshot().await.unwrap());
    let snapshots = "(SELECT DISTINCT snapshot FROM identity_snapshot_part) AS s";
    assert_eq!((count(&service.store, snapshots).await, count(&service.store, "identity_delta").await), (1, 1));
    service.merge(&kept, &retired, "one person", false).await.unwrap();
    resolve_one(&router, wang("b")).await;
    let restarted = database.index().await;
    assert!(!reads_statements(&restarted).await);
    assert_eq!(resolve_one(&restarted, li("c")).await.key, kept);
}

pub(super) async fn unusable_snapshot_is_ignored(database: &Database) {
    let (router, store) = (database.index().await, database.open().await);
    let key = resolve_one(&router, li("a")).await.key;
    assert!(router.save_snapshot().await.unwrap());
    let model = Model { version: "retrained".to_owned(), ..Model::built_in().unwrap() };
    assert!(reads_statements(&StoreIndex::with_model(store.clone(), keys(1), &model).unwrap()).await);
    assert!(!reads_statements(&database.index().await).await, "a router with another model leaves the snapshot alone");
    let damages = [
        "UPDATE identity_snapshot_part SET sealed = 'damaged' WHERE part = 7",
        "DELETE FROM identity_snapshot_part WHERE part = 7",
        "DELETE FROM identity_snapshot_part WHERE part >= 7",
        "UPDATE identity_delta SET id = 1",
    ];
    for (at, sql) in damages.into_iter().enumerate() {
        store.write(sql, &[]).await.unwrap();
        let restarted = database.index().await;
        assert!(reads_statements(&restarted).await, "{sql}");
        assert_eq!(count(&store, "identity_snapshot").await, 0, "{sql}");
        assert_eq!(resolve_one(&restarted, li(&at.to_string())).await.key, key);
        assert!(restarted.save_snapshot().await.unwrap());
    }
}

pub(super) async fn snapshot_survives_a_key_rotation(database: &Database) {
    let (store, old) = (database.open().await, Keys::dry_run());
    let index = |keys: &Keys| StoreIndex::new(store.clone(), IdentityKeys::of(keys)).unwrap();
    let router = index(&old);
    let key = resolve_one(&router, li("a")).await.key;
    assert!(router.save_snapshot().await.unwrap());
    let both = old.next().unwrap();
    assert!(!reads_statements(&index(&both)).await);
    Box::pin(control::reseal::reseal(&store, &both, &PURPOSES, &|_, _| {})).await.unwrap();
    let rotated = index(&Keys { previous: None, ..both });
    assert!(!reads_statements(&rotated).await);
    assert_eq!(resolve_one(&rotated, li("b")).await.key, key);
}

/// The revision alone does not show the loss once another router has decided again.
pub(super) async fn router_notices_that_a_restored_database_reused_its_revision(database: &Database) {
    let (store, router) = (database.open().await, database.index().await);
    resolve_one(&router, wang("a")).await;
    for table in ["person", "person_identifier", "source_record", "said", "name_count", "identity_delta"] {
        store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
    }
    store.write("UPDATE identity_turn SET turn = turn - 1 WHERE name = 'index'", &[]).await.unwrap();
    let key = resolve_one(&database.index().await, li("a")).await.key;
    assert_eq!(resolve_one(&router, li("b")).await.key, key);
    assert!(resolve_one(&router, wang("b")).await.created);
}
