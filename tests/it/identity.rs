//! The person index on a real database: always SQLite, and PostgreSQL if `CIVILHUB_TEST_PG` names a server where tests may create
//! databases.

#![allow(clippy::unwrap_used, reason = "helpers outside `#[test]` functions are tests too")]

use std::{collections::HashSet, sync::Arc};

use ::model::event::PersonKey;
use db::{Arg, Store};
use identity::index::{Evidence, IdentityKeys, PersonIndex, PersonQuery, Resolution, StoreIndex};

use crate::support::{postgres::Postgres, tables};

/// A temporary database for one test.
struct Database {
    url: String,
    _dir: Option<tempfile::TempDir>,
}

impl Database {
    fn sqlite() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { url: tables::sqlite(&dir.path().join("hub.db")), _dir: Some(dir) }
    }

    async fn postgres(server: &str) -> Self {
        Self { url: tables::postgres(server).await, _dir: None }
    }

    /// A database without tables.
    async fn bare() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let url = match std::env::var("CIVILHUB_TEST_PG") {
            Ok(server) => Postgres::made_with(&server, "").await,
            Err(_) => format!("sqlite://{}", dir.path().join("hub.db").display()),
        };
        Self { url, _dir: Some(dir) }
    }

    async fn open(&self) -> Store {
        let store = Store::open(&self.url).await.unwrap();
        store.migrate().await.unwrap();
        store
    }

    async fn index(&self) -> StoreIndex {
        StoreIndex::new(self.open().await, keys(1)).unwrap()
    }
}

fn keys(seed: u8) -> IdentityKeys {
    IdentityKeys::new([seed; 32], [seed.wrapping_add(100); 32])
}

mod cases;
mod changing_records;
mod commands;
mod corrected;
mod crowd;
mod decisions;
mod files;
mod kills;
mod linking;
mod lists;
mod model;
mod properties;
mod random_updates;
mod replicas;
mod scale;
mod shifted;
mod zeros;

/// Runs each test on every available database backend.
macro_rules! on_every_store {
    ($module:ident: $($name:ident)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            $module::$name(&Database::sqlite()).await;
            if let Ok(server) = std::env::var("CIVILHUB_TEST_PG") {
                $module::$name(&Database::postgres(&server).await).await;
            }
        }
    )*};
}

on_every_store! {
    linking:
    evidence_decides_between_link_review_and_new_person
    twins_stay_distinct
    two_routers_create_a_person_without_a_number_once
    accepted_review_merges_the_persons
    rejected_pair_merges_only_with_an_override
    golden_records_follow_their_records
    receivers_of_an_old_key_are_notified
    routers_pick_up_manual_decisions
    undoing_a_merge_restores_both_persons
    undoing_a_decision_reopens_its_review
    undoing_a_split_rejoins_the_records
    receivers_are_notified_of_a_merge_and_its_undo
    families_that_share_half_their_members_are_one_household
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kills_during_linking_do_not_change_the_result() {
    // The first kills may hit the migrations.
    kills::killed_while_linking(&Database::bare().await, &Database::bare().await).await;
}

on_every_store! {
    decisions:
    accepted_review_survives_later_records
    manual_split_survives_later_records
    rejected_review_survives_later_records
    review_decision_keeps_a_newer_record_version
    person_who_moves_keeps_records_with_the_old_address
    person_who_moves_keeps_the_first_record_with_the_new_address
    person_who_moves_keeps_two_formerly_identical_records
    two_conflicting_numbers_open_one_review
    records_of_a_namesake_are_split_off_together
    review_closes_when_the_twin_gets_her_own_number
    doubt_resolved_within_a_batch_opens_no_review
    record_that_matches_both_twins_waits_for_review
    a_record_that_gains_its_own_number_leaves_the_namesake
    decisions_from_before_the_migration_still_hold
    record_that_matches_both_sides_of_a_split_waits_for_review
    review_closes_when_records_prove_a_name_change
}

on_every_store! {
    corrected:
    unnamed_payees_of_one_account_stay_distinct
    record_that_changes_to_a_babys_birthday_opens_a_review
    masked_number_stays_with_its_owner
    majority_wins_a_number_after_a_reviewer_separates_the_two
    majority_of_systems_wins_a_number_from_a_stranger
    majority_cannot_win_a_number_that_contradicts_the_person
    a_number_that_is_filled_in_later_is_claimed_too
    child_without_a_birthday_does_not_take_a_parents_number
    review_follows_its_record_in_a_split
    correction_returns_the_number_to_its_owner
    corrected_number_goes_to_an_owner_who_arrives_later
}

on_every_store! {
    zeros:
    number_ending_in_zeros_finds_its_only_possible_holder
    startup_indexes_stored_numbers_that_end_in_zeros
}

on_every_store! {
    cases:
    streaming_matching_agrees_with_the_case_table
}

on_every_store! {
    scale:
    candidates_with_a_different_valid_number_are_not_loaded
    namesake_with_a_numberless_record_is_loaded
    brother_is_loaded_when_his_name_comes_with_the_holders_number
    startup_reads_each_distinct_statement_once
    new_record_does_not_load_the_persons_of_known_records
    standby_router_keeps_its_index_current
    routers_drop_persons_lost_in_a_failover
    known_records_are_recalled_without_the_hot_index
}

on_every_store! {
    replicas:
    several_routers_and_a_restart_give_the_same_persons_as_one_router
    only_decisions_wait_for_the_lock
    routers_that_loaded_before_the_lock_see_each_others_decisions
    router_catches_up_without_reading_statements
    snapshot_is_followed_by_manual_and_automatic_decisions
    unusable_snapshot_is_ignored
    snapshot_survives_a_key_rotation
    router_notices_that_a_restored_database_reused_its_revision
}

on_every_store! {
    checks:
    payees_who_share_an_account_stay_distinct
    one_number_is_one_person
    links_15_digit_and_18_digit_numbers
    same_number_with_another_name_does_not_link
    a_reference_that_gains_a_number_joins_two_persons
    two_valid_numbers_never_become_one_person
    persons_in_one_batch_are_created_once
    concurrent_routers_create_each_person_once
    concurrent_merges_agree_on_the_surviving_key
    keys_survive_a_restart
    rejects_different_hashing_keys
    stores_no_number_or_name_in_plain_text
}

pub(crate) fn query(system: &str, reference: &str, name: &str, number: &str) -> PersonQuery {
    let filled = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    PersonQuery {
        system: system.into(),
        reference: reference.to_owned(),
        name: filled(name),
        number: filled(number),
        birth_date: None,
        sex: None,
        address: None,
        phone: None,
        event: "0123456789abcdef0123456789abcdef".into(),
    }
}

async fn resolve_one(index: &StoreIndex, query: PersonQuery) -> Resolution {
    let mut resolutions = index.resolve(&[query]).await.unwrap();
    assert_eq!(resolutions.len(), 1);
    resolutions.remove(0)
}

/// The ID number of the n-th citizen: the demo division, a running sequence and the GB 11643 check digit.
fn number(n: u32) -> String {
    let day = n / 900 % 28 + 1;
    let body = format!("220171197001{day:02}{:03}", n % 900 + 1);
    format!("{body}{}", simulate::numbers::resident_check(&body))
}

async fn count(store: &Store, what: &str) -> i64 {
    store.read(&format!("SELECT COUNT(*) FROM {what}"), &[]).await.unwrap()[0].int(0)
}

fn rules(resolution: &Resolution) -> Vec<&str> {
    resolution.remarks.iter().map(|remark| remark.rule.as_str()).collect()
}

mod checks {
    use super::*;

    const OTHER: &str = "reference-held-by-other-name";

    pub(super) async fn one_number_is_one_person(database: &Database) {
        let index = database.index().await;
        let first = resolve_one(&index, query("urban-dibao", "m:1", "王喆", &number(1))).await;
        assert!(first.created && first.evidence == Evidence::New);
        // Run twice to check that the first lookup does not change the result.
        for _ in 0..2 {
            let second = resolve_one(&index, query("funeral", "f:9", "王 哲", &number(1))).await;
            assert_eq!((second.key.clone(), second.created), (first.key.clone(), false));
            assert_eq!(second.evidence, Evidence::Number);
        }
        let third = resolve_one(&index, query("funeral", "f:9", "", "")).await;
        assert_eq!((third.key, third.evidence), (first.key.clone(), Evidence::Reference));
        let wild = resolve_one(&index, query("tekun", "t:1", "王?", &number(1))).await;
        assert_eq!(wild.key, first.key);
        let other = resolve_one(&index, query("funeral", "f:10", "王喆", &number(2))).await;
        assert_ne!(other.key, first.key);
    }

    /// Three payees share one account, as with a guardian, a village or a care home.
    pub(super) async fn payees_who_share_an_account_stay_distinct(database: &Database) {
        let index = database.index().await;
        let names = ["王喆", "李秀英", "赵小梅"];
        let batch = names.map(|name| query("fund-payment", "account:1", name, ""));
        let first = index.resolve(&batch).await.unwrap();
        let keys: HashSet<&PersonKey> = first.iter().map(|answer| &answer.key).collect();
        assert_eq!(keys.len(), 3);
        assert_eq!(first.iter().map(rules).collect::<Vec<_>>(), [vec![], vec![OTHER], vec![OTHER]]);
        // Next month's records come in another order, to the same router and to a newly started one.
        for index in [&index, &database.index().await] {
            for _ in 0..2 {
                let again = index.resolve(&[batch[2].clone(), batch[0].clone(), batch[1].clone()]).await.unwrap();
                assert_eq!([&again[1].key, &again[2].key, &again[0].key], [&first[0].key, &first[1].key, &first[2].key]);
                assert!(again.iter().all(|answer| !answer.created));
            }
        }
        let store = database.open().await;
        assert_eq!(count(&store, "person").await, 3);
        assert_eq!(count(&store, &format!("review_item WHERE reason = '{OTHER}'")).await, 1, "one review task for the account");
        // A typo, or text that the bank cuts off or adds, does not create another payee.
        for name in ["王哲", "王 喆", "王喆（户主）"] {
            assert_eq!(
                resolve_one(&database.index().await, query("fund-payment", "account:1", name, "")).await.key,
                first[0].key,
                "{name}"
            );
        }
        // Brothers may share an account too. The ID number tells them apart.
        let brothers = [query("a", "family:1", "张国强", &number(1)), query("a", "family:1", "张国伟", "")];
        let brothers = index_of(&database.index().await, &brothers).await;
        assert_ne!(brothers[0], brothers[1]);
        let renamed = resolve_one(&database.index().await, query("a", "family:1", "张小宝", &number(1))).await;
        assert_eq!(
            (&renamed.key, rules(&renamed)),
            (&brothers[0], vec![OTHER]),
            "a review task is opened because the name may have changed"
        );
    }

    async fn index_of(index: &StoreIndex, batch: &[PersonQuery]) -> Vec<PersonKey> {
        index.resolve(batch).await.unwrap().into_iter().map(|answer| answer.key).collect()
    }

    pub(super) async fn links_15_digit_and_18_digit_numbers(database: &Database) {
        let index = database.index().await;
        let old = resolve_one(&index, query("tekun", "t:1", "张建国", "220105800315004")).await;
        let new = resolve_one(&index, query("urban-dibao", "m:1", "张建国", "２２０１０５１９８００３１５００４２")).await;
        assert_eq!(old.key, new.key);
        let bad = resolve_one(&index, query("urban-dibao", "m:2", "张建国", "220105198003150041")).await;
        assert_eq!(bad.key, new.key, "a wrong check digit still links with the same name and birthday");
        assert_eq!(rules(&bad), ["number-bad"]);
        let stranger = resolve_one(&index, query("urban-dibao", "m:3", "李秀英", "220105198003150041")).await;
        assert_ne!(stranger.key, new.key);
    }

    pub(super) async fn same_number_with_another_name_does_not_link(database: &Database) {
        let index = database.index().await;
        let holder = resolve_one(&index, query("urban-dibao", "m:1", "王喆", &number(1))).await;
        let mut seen = HashSet::new();
        for _ in 0..3 {
            let clash = resolve_one(&index, query("rural-dibao", "r:1", "李秀英", &number(1))).await;
            assert_ne!(clash.key, holder.key);
            assert_eq!(rules(&clash), ["number-held-by-other-name"]);
            seen.insert(clash.key);
        }
        assert_eq!(seen.len(), 1, "the reference finds the second person again");
        let store = database.open().await;
        assert_eq!(count(&store, "review_item WHERE reason = 'number-held-by-other-name' AND state = 'open'").await, 1);
        let again = resolve_one(&index, query("funeral", "f:1", "王喆", &number(1))).await;
        assert_eq!(again.key, holder.key, "the number stays with its first holder");
    }

    pub(super) async fn a_reference_that_gains_a_number_joins_two_persons(database: &Database) {
        let (here, elsewhere) = (database.index().await, database.index().await);
        let older = resolve_one(&here, query("shelter", "s:1", "赵六", "")).await;
        assert_eq!(resolve_one(&elsewhere, query("shelter", "s:1", "赵六", "")).await.key, older.key);
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
        let younger = resolve_one(&here, query("urban-dibao", "m:1", "赵六", &number(1))).await;
        assert_ne!(older.key, younger.key);
        assert_eq!(resolve_one(&elsewhere, query("urban-dibao", "m:1", "赵六", &number(1))).await.key, younger.key);

        let joined = resolve_one(&here, query("shelter", "s:1", "赵六", &number(1))).await;
        assert_eq!(joined.key, older.key, "the older key survives");
        // The other router has already returned the retired key once.
        let seen = resolve_one(&elsewhere, query("urban-dibao", "m:1", "赵六", &number(1))).await;
        assert_eq!(seen.key, older.key);
        assert_eq!(here.current(&younger.key).await.unwrap(), older.key);

        let events = identity::repository::changes::unpublished_events(&database.open().await, 10).await.unwrap();
        assert_eq!(events.len(), 1);
        assert_eq!((events[0].kind.as_str(), &events[0].person_key), ("person.merged", &older.key));
        assert_eq!(events[0].other_key, younger.key);
    }

    pub(super) async fn two_valid_numbers_never_become_one_person(database: &Database) {
        let index = database.index().await;
        let one_key = resolve_one(&index, query("urban-dibao", "m:1", "孙八", &number(1))).await.key;
        let two_key = resolve_one(&index, query("rural-dibao", "r:1", "孙八", &number(2))).await.key;
        assert_ne!(one_key, two_key);
        // The number of the first appears under the reference of the second.
        let crossed = resolve_one(&index, query("rural-dibao", "r:1", "孙八", &number(1))).await;
        assert_eq!(crossed.key, one_key);
        assert_eq!(rules(&crossed), ["two-valid-numbers"]);
        // A number nobody holds appears under the reference of the first.
        let changed = resolve_one(&index, query("urban-dibao", "m:1", "孙八", &number(3))).await;
        assert_eq!((changed.key.clone(), rules(&changed)), (one_key.clone(), vec!["two-valid-numbers"]));
        assert_eq!(resolve_one(&index, query("rural-dibao", "r:1", "孙八", &number(2))).await.key, two_key);
        let store = database.open().await;
        assert_eq!(count(&store, "person WHERE state = 'merged'").await, 0);
        // One review task for the pair, and one for each of the two contradictions.
        assert_eq!(count(&store, "review_item WHERE reason = 'two-valid-numbers'").await, 3);
    }

    pub(super) async fn persons_in_one_batch_are_created_once(database: &Database) {
        let index = database.index().await;
        let batch = [
            query("shelter", "s:1", "周九", ""),
            query("urban-dibao", "m:1", "周九", &number(1)),
            query("fund-payment", "p:1", "周九", &number(1)),
            query("shelter", "s:1", "周九", &number(1)),
            query("shelter", "", "无名", ""),
            PersonQuery { event: "another".into(), ..query("shelter", "", "无名", "") },
        ];
        let answers = index.resolve(&batch).await.unwrap();
        let first: HashSet<&PersonKey> = answers[..4].iter().map(|answer| &answer.key).collect();
        assert_eq!(first.len(), 1, "the merge inside the batch reaches its earlier answers");
        assert_ne!(answers[4].key, answers[5].key, "without any evidence nobody is the same");
        let store = database.open().await;
        assert_eq!(count(&store, "person").await, 3);
        assert_eq!(count(&store, "identity_event").await, 0, "no merge event, because the retired key was never returned");
        assert!(index.resolve(&[]).await.unwrap().is_empty());

        // Simulate redelivery after a crash before the ack. No person is created twice.
        let after = database.index().await.resolve(&batch).await.unwrap();
        assert!(answers.iter().zip(&after).all(|(before, after)| before.key == after.key && !after.created));
        let clash = PersonQuery { event: "third".into(), ..query("shelter", "", "李秀英", &number(1)) };
        let first = resolve_one(&index, clash.clone()).await;
        assert_eq!(resolve_one(&database.index().await, clash).await.key, first.key);
        assert_eq!(count(&store, "person").await, 4);
    }

    pub(super) async fn concurrent_routers_create_each_person_once(database: &Database) {
        let indexes = [Arc::new(database.index().await), Arc::new(database.index().await)];
        let tasks = (0..8_u32).map(|task| {
            let index = Arc::clone(&indexes[task as usize % 2]);
            tokio::spawn(async move {
                let mut keys = vec![PersonKey::from(""); 200];
                // Every task meets the citizens in another order.
                let order: Vec<u32> = (0..200).map(|n| (n * 7 + task * 31) % 200).collect();
                for chunk in order.chunks(25) {
                    let batch: Vec<_> =
                        chunk.iter().map(|n| query(&format!("s{task}"), &format!("m:{n}"), "吴十", &number(*n))).collect();
                    for (n, answer) in chunk.iter().zip(index.resolve(&batch).await.unwrap()) {
                        keys[*n as usize] = answer.key;
                    }
                }
                keys
            })
        });
        let tasks: Vec<_> = tasks.collect();
        let mut answers = Vec::new();
        for task in tasks {
            answers.push(task.await.unwrap());
        }
        assert!(answers.iter().all(|keys| *keys == answers[0]));
        let store = database.open().await;
        assert_eq!(count(&store, "person").await, 200);
        assert_eq!(count(&store, "person_identifier").await, 200);
        assert_eq!(count(&store, "source_record").await, 1_600);
    }

    /// Persons known only by reference get their ID numbers in two routers at once.
    pub(super) async fn concurrent_merges_agree_on_the_surviving_key(database: &Database) {
        let indexes = [Arc::new(database.index().await), Arc::new(database.index().await)];
        let seed: Vec<_> = (0..40).map(|n| query("shelter", &format!("s:{n}"), "郑一", "")).collect();
        let known = indexes[0].resolve(&seed).await.unwrap();
        let tasks = (0..4_u32).map(|task| {
            let index = Arc::clone(&indexes[task as usize % 2]);
            tokio::spawn(async move {
                let system = if task < 2 { "shelter".to_owned() } else { format!("other{task}") };
                let order = (0..40_u32).map(|n| (n * 3 + task * 11) % 40);
                let batch: Vec<_> = order.map(|n| query(&system, &format!("s:{n}"), "郑一", &number(n))).collect();
                index.resolve(&batch).await.unwrap();
            })
        });
        let tasks: Vec<_> = tasks.collect();
        for task in tasks {
            task.await.unwrap();
        }
        let store = database.open().await;
        assert_eq!(count(&store, "person WHERE state = 'active'").await, 40);
        assert_eq!(count(&store, "source_record s JOIN person p ON p.person_key = s.person_key AND p.state = 'merged'").await, 0);
        for (n, known) in known.iter().enumerate() {
            for index in &indexes {
                let now = resolve_one(index, query("funeral", "", "郑一", &number(u32::try_from(n).unwrap()))).await;
                assert_eq!(now.key, known.key, "the first key of citizen {n} survives");
            }
        }
    }

    pub(super) async fn keys_survive_a_restart(database: &Database) {
        let batch: Vec<_> = (0..50).map(|n| query("urban-dibao", &format!("m:{n}"), "冯二", &number(n))).collect();
        let before = database.index().await.resolve(&batch).await.unwrap();
        let after = database.index().await.resolve(&batch).await.unwrap();
        for (before, after) in before.iter().zip(&after) {
            assert_eq!(before.key, after.key);
            assert!(before.created && !after.created);
            assert_eq!(before.key.as_str().len(), 36);
        }
    }

    pub(super) async fn rejects_different_hashing_keys(database: &Database) {
        let first = resolve_one(&database.index().await, query("urban-dibao", "m:1", "陈三", &number(1))).await;
        let wrong = StoreIndex::new(database.open().await, keys(2)).unwrap();
        let error = wrong.resolve(&[query("urban-dibao", "m:1", "陈三", &number(1))]).await.unwrap_err();
        assert!(error.to_string().contains("CH-5002"), "{error}");
        let store = database.open().await;
        assert_eq!(count(&store, "person").await, 1);
        assert_eq!(resolve_one(&database.index().await, query("urban-dibao", "m:1", "陈三", &number(1))).await.key, first.key);
    }

    pub(super) async fn stores_no_number_or_name_in_plain_text(database: &Database) {
        let index = database.index().await;
        let mut person = query("urban-dibao", &format!("id:{}", number(1)), "褚四", &number(1));
        person.phone = Some("13800000000".to_owned());
        resolve_one(&index, person).await;
        resolve_one(&index, query("rural-dibao", "r:1", "卫五", &number(1))).await;
        resolve_one(&index, query("shelter", "s:1", "褚四", "")).await;
        resolve_one(&index, query("shelter", "s:1", "褚四", &number(1))).await;
        let store = database.open().await;
        let tables = "person person_redirect source_record person_identifier review_item identity_event statement said";
        for table in tables.split(' ') {
            let columns = columns(&store, table).await;
            let sql = format!(
                "SELECT {} FROM {table}",
                columns.iter().map(|name| format!("CAST({name} AS TEXT)")).collect::<Vec<_>>().join(" || '|' || ")
            );
            let rows = store.read(&sql, &[]).await.unwrap();
            assert!(!rows.is_empty(), "{table} is empty, so the test checks nothing");
            for row in rows {
                let text = row.text(0);
                assert!(text.len() > 20, "{table}");
                for secret in [number(1).as_str(), &number(1)[6..], "褚四", "卫五", "13800000000"] {
                    assert!(!text.contains(secret), "{table} contains plain text");
                }
            }
        }
    }

    async fn columns(store: &Store, table: &str) -> Vec<String> {
        let sql = match store.backend() {
            db::Backend::Sqlite => "SELECT name FROM pragma_table_info($1)",
            db::Backend::Postgres => "SELECT CAST(column_name AS TEXT) FROM information_schema.columns WHERE table_name = $1",
        };
        store.read(sql, &[Arg::from(table)]).await.unwrap().iter().map(|row| row.text(0)).collect()
    }
}
