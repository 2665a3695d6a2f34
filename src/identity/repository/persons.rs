//! Persons, their redirects and ID numbers, the name search index, the decision lock and the key check values.

use serde_json::{Value, json};

use super::access::{Reader, Retirement, all, execute_json_rows, execute_merges, execute_rows, first};
use db::{Arg, Backend, Error, Rows, Store, Tx};
use model::event::PersonKey;

result_rows! {
    /// The database's side of a comparison with an in-memory index.
    #[derive(Default)]
    pub(crate) struct Head {
        revision: i64,
        /// The ID of the stored delta of the revision that the in-memory index has. 0 if there is none.
        delta_id: i64,
    }

    /// A person's key and sequence number.
    pub(crate) struct PersonSeq {
        key: PersonKey,
        seq: i64,
    }

    /// A retired key and the key that it redirects to.
    pub(crate) struct Redirect {
        old_key: String,
        new_key: String,
    }

    /// A retired key and the time of its merge.
    pub(crate) struct FormerKey {
        key: PersonKey,
        at: i64,
    }

    /// A retired key of a person who is being split.
    pub(crate) struct RetiredKeyUse {
        key: String,
        at: i64,
        /// Whether this is the first key of one of the person's records.
        is_first: bool,
    }

    /// A person's encrypted golden record, by the key that was asked for.
    pub(crate) struct Profile {
        key: String,
        sealed: String,
    }

    /// A person as the name search index needs it.
    pub(crate) struct SearchablePerson {
        key: String,
        profile: String,
        state: String,
    }

    /// A person with the decision counter of their last change.
    pub(crate) struct ChangedPerson {
        person: SearchablePerson,
        revision: i64,
    }

    /// The last person that the name search index has processed.
    pub(crate) struct SearchCursor {
        revision: i64,
        key: String,
    }

    /// An encrypted ID number that a person holds.
    pub(crate) struct HeldNumber {
        sealed: String,
        class: String,
        since: i64,
    }

    /// An ID number and the event that first gave it.
    pub(crate) struct NumberOrigin {
        hash: String,
        event_id: String,
        since: i64,
    }

    /// An ID number and its holder.
    pub(crate) struct NumberHolder {
        hash: String,
        key: String,
    }

    /// A person who gives an ID number that ends in 000.
    pub(crate) struct ZeroNumberClaimant {
        hash: String,
        key: String,
        profile: String,
    }

    /// An encrypted key check value.
    pub(crate) struct KeyCheck {
        sealed: String,
        name: String,
    }
}

input_rows! {
    /// A person's new encrypted golden record.
    pub(crate) struct NewProfile<'a> {
        key: &'a PersonKey,
        sealed: String,
        seq: i64,
    }

    /// An ID number that a person gets.
    pub(crate) struct NewNumber<'a> {
        hash: &'a str,
        key: &'a PersonKey,
        sealed: String,
        class: &'a str,
        event: &'a str,
    }

    /// An ID number that moves to another holder.
    pub(crate) struct NumberTransfer<'a> {
        hash: &'a str,
        to: &'a str,
    }

    /// A person's claim to an ID number that ends in 000.
    pub(crate) struct ZeroNumberClaim<'a> {
        key: &'a PersonKey,
        /// Empty if the number cannot be the person's only one.
        hash: String,
    }

    /// A person's entry in the name search index.
    pub(crate) struct NameHash<'a> {
        key: &'a str,
        hash: &'a str,
    }
}

impl SearchablePerson {
    pub(crate) fn is_active(&self) -> bool {
        self.state == "active"
    }
}

const SELECT_REVISION: &str = "SELECT turn FROM identity_turn WHERE name = 'index'";

/// Returns the person index's revision: a counter that every transaction with identity decisions (links, merges or splits)
/// increments.
pub(crate) async fn current_revision(store: &Store) -> Result<i64, Error> {
    Ok(first(store.read(SELECT_REVISION, &[]).await?).unwrap_or(0))
}

/// Takes the lock that serialises identity decisions until the transaction ends, waiting for other routers. Returns the person
/// index's current revision.
pub(crate) async fn lock_decisions(tx: &mut Tx) -> Result<i64, Error> {
    let sql = match tx.backend() {
        Backend::Postgres => "SELECT turn FROM identity_turn WHERE name = 'index' FOR UPDATE",
        // SQLite needs no lock, because the transaction is the only writer.
        Backend::Sqlite => SELECT_REVISION,
    };
    Ok(first(tx.read(sql, &[]).await?).unwrap_or(0))
}

/// Takes the lock that serialises identity decisions and increments the person index's revision. Use it for a transaction that
/// will certainly change something.
pub(crate) async fn lock_and_increment(tx: &mut Tx) -> Result<(), Error> {
    let sql = "UPDATE identity_turn SET turn = turn + 1 WHERE name = 'index'";
    tx.execute(sql, &[]).await.map(drop)
}

/// Returns the person index's revision, and the ID of the delta of the revision `applied`.
pub(crate) async fn head(store: &Store, applied: i64) -> Result<Head, Error> {
    let sql = "SELECT turn, COALESCE((SELECT id FROM identity_delta WHERE revision = $1 AND part = 0), 0) \
         FROM identity_turn WHERE name = 'index'";
    Ok(first(store.read(sql, &[applied.into()]).await?).unwrap_or_default())
}

/// Does the work of [`head`] and [`lock_and_increment`] in one statement. Returns the revision before the increment.
pub(crate) async fn lock_head_and_increment(tx: &mut Tx, applied: i64) -> Result<Head, Error> {
    let sql = "UPDATE identity_turn SET turn = turn + 1 WHERE name = 'index' \
         RETURNING turn - 1, COALESCE((SELECT id FROM identity_delta WHERE revision = $1 AND part = 0), 0)";
    Ok(first(tx.read(sql, &[applied.into()]).await?).unwrap_or_default())
}

/// Takes the lock that serialises changes to households.
pub(crate) async fn lock_households(tx: &mut Tx) -> Result<(), Error> {
    let sql = "UPDATE identity_turn SET turn = turn + 1 WHERE name = 'households'";
    tx.execute(sql, &[]).await.map(drop)
}

const NEXT_RULES_REVISION: &str = "INSERT INTO identity_turn (name, turn) VALUES ('rules', 1) \
     ON CONFLICT (name) DO UPDATE SET turn = identity_turn.turn + 1";

/// Returns how many times the results of the supervision (fraud detection) rules have been saved. Rule engines use this counter
/// for optimistic locking.
///
/// # Errors
/// The database failed.
pub async fn rules_revision(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT turn FROM identity_turn WHERE name = 'rules'";
    Ok(store.read(sql, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Increments the counter of saved results of the supervision (fraud detection) rules, which also locks it until commit.
///
/// # Errors
/// The database failed.
pub async fn increment_rules_revision(tx: &mut Tx) -> Result<(), Error> {
    tx.put(NEXT_RULES_REVISION, Vec::new()).await
}

/// Returns the last day, as a Julian day number, for which supervision has re-evaluated its time-dependent rules.
///
/// # Errors
/// The database failed.
pub async fn rules_day(store: &Store) -> Result<Option<i64>, Error> {
    store.read("SELECT turn FROM identity_turn WHERE name = 'rules-day'", &[]).await.map(first)
}

/// Stores the day that [`rules_day`] returns.
///
/// # Errors
/// The database failed.
pub async fn set_rules_day(store: &Store, day: i64) -> Result<(), Error> {
    let sql =
        "INSERT INTO identity_turn (name, turn) VALUES ('rules-day', $1) ON CONFLICT (name) DO UPDATE SET turn = excluded.turn";
    store.write(sql, &[day.into()]).await.map(drop)
}

/// A merge that supervision has not processed yet.
pub struct UnsupervisedMerge {
    pub old_key: String,
    pub new_key: String,
}

/// Lists up to `limit` person merges that the supervision (fraud detection) rules have not processed yet.
///
/// # Errors
/// The database failed.
pub async fn unsupervised_merges(store: &Store, limit: i64) -> Result<Vec<UnsupervisedMerge>, Error> {
    let sql = "SELECT old_key, new_key FROM person_redirect WHERE looked = 0 ORDER BY old_key LIMIT $1";
    Ok(store
        .read(sql, &[limit.into()])
        .await?
        .iter()
        .map(|row| UnsupervisedMerge { old_key: row.text(0), new_key: row.text(1) })
        .collect())
}

/// Marks person merges as processed by the supervision (fraud detection) rules.
///
/// # Errors
/// The database failed.
pub async fn mark_merges_supervised(tx: &mut Tx, merges: &[UnsupervisedMerge]) -> Result<(), Error> {
    let sql = "UPDATE person_redirect SET looked = 1 WHERE old_key IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(merges.iter().map(|merge| &merge.old_key))]).await?;
    Ok(())
}

/// Returns the encrypted test values that verify the current encryption key and, during a rotation, the next one. Empty if the
/// database is not migrated yet.
pub(crate) async fn encryption_key_checks(store: &Store) -> Result<Vec<KeyCheck>, Error> {
    let sql = "SELECT sealed, name FROM identity_key_check WHERE name IN ('aes', 'aes-next') ORDER BY name";
    store.read_if_exists("identity_key_check", sql, &[]).await.map(all)
}

/// Returns the encrypted test value that verifies the current encryption key, or `None` if none is stored yet.
pub(crate) async fn current_key_check(store: &Store) -> Result<Option<String>, Error> {
    let sql = "SELECT sealed FROM identity_key_check WHERE name = 'aes'";
    store.read(sql, &[]).await.map(first)
}

/// Returns the stored test value that verifies the cryptographic key `name`, such as `hmac` or `aes`. `None` if none is stored
/// yet.
pub(crate) async fn key_check(store: &Store, name: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT sealed FROM identity_key_check WHERE name = $1";
    store.read(sql, &[name.into()]).await.map(first)
}

/// Stores the test value that verifies the cryptographic key `name`, unless one is already stored.
pub(crate) async fn insert_key_check(store: &Store, name: &str, value: String) -> Result<(), Error> {
    let sql = "INSERT INTO identity_key_check (name, sealed) SELECT $1, $2 WHERE 1 = 1 ON CONFLICT DO NOTHING";
    store.write(sql, &[name.into(), value.into()]).await.map(drop)
}

/// Stores the encrypted test value that verifies the new encryption key of a rotation, replacing any earlier one.
pub(crate) async fn set_next_key_check(store: &Store, sealed: String) -> Result<(), Error> {
    let sql = "INSERT INTO identity_key_check (name, sealed) VALUES ('aes-next', $1) \
         ON CONFLICT (name) DO UPDATE SET sealed = excluded.sealed";
    store.write(sql, &[sealed.into()]).await.map(drop)
}

/// Returns the current key and sequence number of the person with `key`, following a merge to the surviving person. `None` if
/// the key is unknown.
pub(crate) async fn active_person(reader: Reader<'_>, key: &PersonKey) -> Result<Option<PersonSeq>, Error> {
    let sql = "SELECT p.person_key, p.seq FROM person p WHERE p.state = 'active' \
         AND p.person_key = COALESCE((SELECT new_key FROM person_redirect WHERE old_key = $1), $1)";
    reader.read(sql, &[key.as_str().into()]).await.map(first)
}

/// Returns a person's sequence number, which is their position in the in-memory person index. `None` if the key is unknown.
pub(crate) async fn person_seq(tx: &mut Tx, key: &PersonKey) -> Result<Option<i64>, Error> {
    let sql = "SELECT seq FROM person WHERE person_key = $1";
    tx.read(sql, &[key.as_str().into()]).await.map(first)
}

/// Returns the sequence number (position in the in-memory person index) for each of these person keys. Unknown keys are
/// omitted.
pub(crate) async fn person_seqs(reader: Reader<'_>, keys: Rows) -> Result<Vec<PersonSeq>, Error> {
    let sql = "SELECT p.person_key, p.seq FROM {rows} JOIN person p ON p.person_key = value ->> 0";
    reader.read(sql, &[keys.into()]).await.map(all)
}

/// Returns a person's encrypted golden record.
pub(crate) async fn profile(store: &Store, key: &PersonKey) -> Result<Option<String>, Error> {
    let sql = "SELECT profile FROM person WHERE person_key = $1";
    store.read(sql, &[key.as_str().into()]).await.map(first)
}

/// Returns the encrypted golden records of up to `limit` active persons with keys above `after`, in key order.
pub(crate) async fn active_profiles_after(store: &Store, after: &str, limit: i64) -> Result<Vec<Profile>, Error> {
    let sql = "SELECT person_key, profile FROM person WHERE person_key > $1 AND state = 'active' ORDER BY person_key LIMIT $2";
    store.read(sql, &[after.into(), limit.into()]).await.map(all)
}

/// Returns the encrypted golden record for each person key, following a merge to the surviving person. Unknown keys are
/// omitted.
pub(crate) async fn profiles(store: &Store, keys: &[&str]) -> Result<Vec<Profile>, Error> {
    let sql = "SELECT value ->> 0, p.profile FROM {rows} LEFT JOIN person_redirect r ON r.old_key = value ->> 0 \
         JOIN person p ON p.person_key = COALESCE(r.new_key, value ->> 0)";
    let rows: Value = keys.iter().map(|key| json!([key])).collect();
    store.read(sql, &[Arg::from(&rows)]).await.map(all)
}

/// Inserts the new persons of a batch.
pub(crate) async fn insert_persons(tx: &mut Tx, persons: &[NewProfile<'_>], now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO person (person_key, state, profile, version, created_at, seq, turn) \
         SELECT value ->> 0, 'active', value ->> 1, 1, $2, CAST(value ->> 2 AS BIGINT), \
         (SELECT turn FROM identity_turn WHERE name = 'index') FROM {rows}";
    execute_rows(tx, sql, persons.iter().collect(), &[now.into()]).await
}

/// Inserts a person that a split creates, with the next sequence number.
pub(crate) async fn insert_split_person(tx: &mut Tx, key: &PersonKey, profile: String, now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO person (person_key, state, profile, version, created_at, seq, turn) \
         VALUES ($1, 'active', $2, 1, $3, (SELECT COALESCE(MAX(seq), 0) + 1 FROM person), \
         (SELECT turn FROM identity_turn WHERE name = 'index'))";
    tx.execute(sql, &[key.as_str().into(), profile.into(), now.into()]).await.map(drop)
}

/// Replaces the encrypted golden records of persons, and stamps the persons with the current index revision so that routers
/// reload them.
pub(crate) async fn update_profiles(tx: &mut Tx, persons: &[NewProfile<'_>]) -> Result<(), Error> {
    let sql = "UPDATE person SET version = version + 1, profile = value ->> 1, \
         turn = (SELECT turn FROM identity_turn WHERE name = 'index') FROM {rows} WHERE person_key = value ->> 0";
    execute_rows(tx, sql, persons.iter().collect(), &[]).await
}

/// Sets the revision of these persons to the current one, so that routers reload them.
pub(crate) async fn touch_persons(tx: &mut Tx, keys: Rows) -> Result<(), Error> {
    let sql = "UPDATE person SET turn = (SELECT turn FROM identity_turn WHERE name = 'index') FROM {rows} WHERE person_key = value ->> 0";
    execute_rows(tx, sql, keys, &[]).await
}

/// After a split into `kept` and `new`, stamps all persons who were merged into either with the current index revision, so that
/// routers reload which of the two they now redirect to.
pub(crate) async fn touch_retired_keys(tx: &mut Tx, kept: &str, new: &str) -> Result<(), Error> {
    let sql = "UPDATE person SET turn = (SELECT turn FROM identity_turn WHERE name = 'index') \
         WHERE person_key IN (SELECT old_key FROM person_redirect WHERE new_key = $1 OR new_key = $2)";
    tx.execute(sql, &[kept.into(), new.into()]).await.map(drop)
}

/// For each merge, marks the old person as merged and redirects their key to the surviving person. Keys that redirected to the
/// old person are repointed too.
pub(crate) async fn retire_keys(tx: &mut Tx, merges: &[Retirement<'_>]) -> Result<(), Error> {
    let statements = [
        "UPDATE person_redirect SET new_key = value ->> 'new' FROM {rows} WHERE new_key = value ->> 'old'",
        "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) \
         SELECT value ->> 'old', value ->> 'new', value ->> 'why', value ->> 'e', CAST(value ->> 'at' AS BIGINT) FROM {rows}",
        "UPDATE person SET state = 'merged', version = version + 1, turn = (SELECT turn FROM identity_turn WHERE name = 'index') \
         FROM {rows} WHERE person_key = value ->> 'old'",
    ];
    for sql in statements {
        execute_merges(tx, sql, merges).await?;
    }
    Ok(())
}

/// Brings back a person key that a merge had retired: deletes its redirect and makes its person active again.
pub(crate) async fn revive_key(tx: &mut Tx, key: &str) -> Result<(), Error> {
    tx.execute("DELETE FROM person_redirect WHERE old_key = $1", &[key.into()]).await?;
    tx.execute("UPDATE person SET state = 'active', version = version + 1 WHERE person_key = $1", &[key.into()]).await.map(drop)
}

/// Makes these person keys, which earlier merges retired, redirect to the person `new`.
pub(crate) async fn repoint_redirects(tx: &mut Tx, retired: &[&str], new: &PersonKey) -> Result<(), Error> {
    let sql = "UPDATE person_redirect SET new_key = value ->> 'new' FROM {rows} WHERE old_key = value ->> 'old'";
    let rows = retired.iter().map(|old| json!({"old": old, "new": new})).collect();
    execute_json_rows(tx, sql, rows, "old", &[]).await
}

/// Returns the key of the person into whom `key` was merged, or `None` if it is not a merged person's key.
pub(crate) async fn redirect_target(store: &Store, key: &PersonKey) -> Result<Option<PersonKey>, Error> {
    let sql = "SELECT new_key FROM person_redirect WHERE old_key = $1";
    store.read(sql, &[key.as_str().into()]).await.map(first)
}

/// Returns an (old key, current key) redirect for everyone who was merged into the person who has or had `key`.
pub(crate) async fn redirects_of_person(store: &Store, key: &str) -> Result<Vec<Redirect>, Error> {
    let sql = "SELECT old_key, new_key FROM person_redirect \
         WHERE new_key = COALESCE((SELECT new_key FROM person_redirect WHERE old_key = $1), $1)";
    store.read(sql, &[key.into()]).await.map(all)
}

/// Returns an (old key, current key) redirect for everyone who was merged into person `one` or `other`.
pub(crate) async fn redirects_to_pair(tx: &mut Tx, one: &str, other: &str) -> Result<Vec<Redirect>, Error> {
    let sql = "SELECT old_key, new_key FROM person_redirect WHERE new_key IN ($1, $2)";
    tx.read(sql, &[one.into(), other.into()]).await.map(all)
}

/// Returns the keys of the persons who were merged into `key`, with the time of each merge, oldest merge first.
pub(crate) async fn former_keys(store: &Store, key: &PersonKey) -> Result<Vec<FormerKey>, Error> {
    let sql = "SELECT old_key, at FROM person_redirect WHERE new_key = $1 ORDER BY at, old_key";
    store.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns the keys of the persons who were merged into `key`, in no particular order.
pub(crate) async fn retired_keys(store: &Store, key: &PersonKey) -> Result<Vec<String>, Error> {
    let sql = "SELECT old_key FROM person_redirect WHERE new_key = $1";
    store.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns the keys of the persons who were merged into `one` or `other`.
pub(crate) async fn retired_keys_of_pair(tx: &mut Tx, one: &PersonKey, other: &PersonKey) -> Result<Vec<String>, Error> {
    let sql = "SELECT old_key FROM person_redirect WHERE new_key = $1 OR new_key = $2";
    tx.read(sql, &[one.as_str().into(), other.as_str().into()]).await.map(all)
}

/// Returns the keys that were merged into a person after the time `at`.
pub(crate) async fn keys_retired_since(tx: &mut Tx, key: &PersonKey, at: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT old_key FROM person_redirect WHERE new_key = $1 AND at > $2";
    tx.read(sql, &[key.as_str().into(), at.into()]).await.map(all)
}

/// Returns the keys of the persons who were merged into `key`, oldest person first, because a split brings back the oldest key
/// that fits.
pub(crate) async fn retired_keys_by_age(tx: &mut Tx, key: &PersonKey) -> Result<Vec<RetiredKeyUse>, Error> {
    let sql = "SELECT r.old_key, r.at, \
         (SELECT COUNT(*) FROM source_record s WHERE s.person_key = $1 AND s.first_key = r.old_key) \
         FROM person_redirect r JOIN person p ON p.person_key = r.old_key WHERE r.new_key = $1 ORDER BY p.seq";
    tx.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns `key` and the keys of everyone who was merged into the person who has or had it.
pub(crate) async fn key_with_retired_keys(tx: &mut Tx, key: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT $1 UNION SELECT old_key FROM person_redirect \
         WHERE new_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = $1), $1)";
    tx.read(sql, &[key.into()]).await.map(all)
}

/// Returns the key of the person who holds the resident ID number with this hash, or `None` if nobody does.
pub(crate) async fn number_holder(store: &Store, hash: &str) -> Result<Option<PersonKey>, Error> {
    let sql = "SELECT person_key FROM person_identifier WHERE number_hash = $1 AND active = 1";
    store.read(sql, &[hash.into()]).await.map(first)
}

/// Returns the holder of the resident ID number with this hash, as a position in the in-memory person index. `None` if nobody
/// holds it.
pub(crate) async fn number_holder_seq(reader: Reader<'_>, hash: &str) -> Result<Option<i64>, Error> {
    let sql = "SELECT p.seq FROM person_identifier i JOIN person p ON p.person_key = i.person_key \
         WHERE i.number_hash = $1 AND i.active = 1";
    reader.read(sql, &[hash.into()]).await.map(first)
}

/// Returns the key of the person who holds each of these ID number hashes. Numbers without a holder are omitted.
pub(crate) async fn number_holders(tx: &mut Tx, hashes: &[&str]) -> Result<Vec<NumberHolder>, Error> {
    let sql = "SELECT i.number_hash, i.person_key FROM {rows} JOIN person_identifier i ON i.number_hash = value ->> 'h' AND i.active = 1";
    let rows: Value = hashes.iter().map(|hash| json!({"h": hash})).collect();
    tx.read(sql, &[Arg::from(&rows)]).await.map(all)
}

/// The person who holds an ID number.
pub struct HolderWithProfile {
    pub number_hash: String,
    /// The current person key, after any merge.
    pub person_key: String,
    /// The encrypted profile, or empty.
    pub profile: String,
}

/// Returns the current person key and encrypted golden record of the holder of each of these ID number hashes. Numbers without
/// a holder are omitted.
///
/// # Errors
/// The database failed.
pub async fn holders_with_profiles(store: &Store, hashes: &[&str]) -> Result<Vec<HolderWithProfile>, Error> {
    let sql = "SELECT i.number_hash, COALESCE(r.new_key, i.person_key), p.profile FROM person_identifier i \
               LEFT JOIN person_redirect r ON r.old_key = i.person_key LEFT JOIN person p ON p.person_key = COALESCE(r.new_key, i.person_key) \
               WHERE i.active = 1 AND i.number_hash IN (SELECT value ->> 0 FROM {rows})";
    let hashes: Vec<[&str; 1]> = hashes.iter().map(|hash| [*hash]).collect();
    let rows = store.read(sql, &[json!(hashes).to_string().into()]).await?;
    Ok(rows
        .iter()
        .map(|row| HolderWithProfile { number_hash: row.text(0), person_key: row.text(1), profile: row.text(2) })
        .collect())
}

/// Finds the person who holds each ID number in `hashes`, and returns that person's other ID numbers as (index in `hashes`,
/// encrypted number). A few holders get an extra entry with an empty string. It means that their records may also have a number
/// ending in 000, which nobody holds exclusively.
///
/// # Errors
/// The database failed.
pub async fn other_numbers_of_holders(store: &Store, hashes: &[String]) -> Result<Vec<(usize, String)>, Error> {
    let sql = "SELECT CAST(value ->> 1 AS BIGINT), b.number FROM {rows} CROSS JOIN person_identifier a CROSS JOIN person_identifier b \
               WHERE a.number_hash = value ->> 0 AND a.active = 1 AND b.person_key = a.person_key AND b.active = 1 \
               AND b.number_hash <> a.number_hash \
               UNION ALL SELECT CAST(value ->> 1 AS BIGINT), '' FROM {rows} CROSS JOIN person_identifier a CROSS JOIN person_uncut u \
               WHERE a.number_hash = value ->> 0 AND a.active = 1 AND u.person_key = a.person_key";
    let rows = store.read(sql, &[Arg::rows(hashes.iter().zip(0_i64..))]).await?;
    Ok(rows.iter().map(|row| (usize::try_from(row.int(0)).unwrap_or_default(), row.text(1))).collect())
}

/// Returns the encrypted ID numbers that a person currently holds. If `person_key` was merged, returns those of the surviving
/// person.
///
/// # Errors
/// The database failed.
pub async fn active_numbers_after_merge(store: &Store, person_key: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT number FROM person_identifier WHERE active = 1 \
               AND person_key = COALESCE((SELECT new_key FROM person_redirect WHERE old_key = $1), $1)";
    Ok(store.read(sql, &[person_key.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the ID number hashes in `hashes` that some person currently holds.
pub(crate) async fn held_hashes(store: &Store, hashes: Rows) -> Result<Vec<String>, Error> {
    let sql =
        "SELECT i.number_hash FROM {rows} CROSS JOIN person_identifier i WHERE i.number_hash = value ->> 0 AND i.active = 1";
    store.read(sql, &[hashes.into()]).await.map(all)
}

/// Returns the encrypted ID numbers that a person currently holds, oldest first.
pub(crate) async fn held_numbers(store: &Store, key: &PersonKey) -> Result<Vec<HeldNumber>, Error> {
    let sql = "SELECT number, class, since FROM person_identifier WHERE person_key = $1 AND active = 1 \
         ORDER BY since, class, number_hash";
    store.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Returns the hash of each ID number that a person holds, with the event that first reported it and the time.
pub(crate) async fn number_origins(tx: &mut Tx, key: &PersonKey) -> Result<Vec<NumberOrigin>, Error> {
    let sql = "SELECT number_hash, event_id, since FROM person_identifier WHERE person_key = $1 AND COALESCE(active = 1, FALSE)";
    tx.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Stores new ID numbers with the persons who hold them, and skips numbers that already have a holder.
pub(crate) async fn insert_numbers(tx: &mut Tx, numbers: &[NewNumber<'_>], now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
         SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, 1, value ->> 4, $2 FROM {rows} \
         WHERE 1 = 1 ON CONFLICT DO NOTHING";
    execute_rows(tx, sql, numbers.iter().collect(), &[now.into()]).await
}

/// Stores new ID numbers with the persons who hold them. The caller must have checked that none already has a holder.
pub(crate) async fn insert_unheld_numbers(tx: &mut Tx, numbers: &[NewNumber<'_>], now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
         SELECT value ->> 'h', value ->> 'k', value ->> 'n', value ->> 'c', 1, value ->> 'e', $2 FROM {rows}";
    let rows =
        numbers.iter().map(|new| json!({"h": new.hash, "k": new.key, "n": new.sealed, "c": new.class, "e": new.event})).collect();
    execute_json_rows(tx, sql, rows, "h", &[now.into()]).await
}

/// Moves ID numbers to other holders. They no longer count as assigned by a reviewer.
pub(crate) async fn transfer_numbers(tx: &mut Tx, transfers: &[NumberTransfer<'_>]) -> Result<(), Error> {
    let sql = "UPDATE person_identifier SET person_key = value ->> 1, awarded = 0 FROM {rows} WHERE number_hash = value ->> 0 AND active = 1";
    execute_rows(tx, sql, transfers.iter().collect(), &[]).await
}

/// For each merge, moves the merged person's ID numbers to the surviving person.
pub(crate) async fn merge_numbers(tx: &mut Tx, merges: &[Retirement<'_>]) -> Result<(), Error> {
    let sql = "UPDATE person_identifier SET person_key = value ->> 'new' FROM {rows} WHERE person_key = value ->> 'old'";
    execute_merges(tx, sql, merges).await
}

/// Moves the ID number with this hash to person `to`, and marks it as assigned by a reviewer.
pub(crate) async fn award_number(tx: &mut Tx, hash: &str, to: &PersonKey) -> Result<(), Error> {
    let sql = "UPDATE person_identifier SET person_key = $2, awarded = 1 WHERE number_hash = $1 AND active = 1";
    tx.execute(sql, &[hash.into(), to.as_str().into()]).await.map(drop)
}

/// Returns the hashes of the ID numbers that a reviewer assigned to a person.
pub(crate) async fn awarded_numbers(tx: &mut Tx, key: &PersonKey) -> Result<Vec<String>, Error> {
    let sql = "SELECT number_hash FROM person_identifier WHERE person_key = $1 AND COALESCE(active = 1 AND awarded = 1, FALSE)";
    tx.read(sql, &[key.as_str().into()]).await.map(all)
}

/// Marks an ID number as assigned by a reviewer, if this person holds it.
pub(crate) async fn keep_awarded(tx: &mut Tx, hash: &str, holder: &PersonKey) -> Result<(), Error> {
    let sql =
        "UPDATE person_identifier SET awarded = 1 WHERE number_hash = $1 AND active = 1 AND COALESCE(person_key = $2, FALSE)";
    tx.execute(sql, &[hash.into(), holder.as_str().into()]).await.map(drop)
}

/// Moves the ID number with this hash back to person `to` when a merge is reversed. `awarded` is 1 if a reviewer had assigned
/// the number, otherwise 0.
pub(crate) async fn restore_number(tx: &mut Tx, hash: &str, to: &PersonKey, awarded: i64) -> Result<(), Error> {
    let sql = "UPDATE person_identifier SET person_key = $2, awarded = $3 WHERE number_hash = $1 AND active = 1";
    tx.execute(sql, &[hash.into(), to.as_str().into(), awarded.into()]).await.map(drop)
}

/// Takes the ID number with this hash away from `holder`, so that nobody holds it. Does nothing if it is not theirs.
pub(crate) async fn release_number(tx: &mut Tx, hash: &str, holder: &PersonKey) -> Result<(), Error> {
    let sql = "UPDATE person_identifier SET active = 0 WHERE number_hash = $1 AND person_key = $2 AND active = 1";
    tx.execute(sql, &[hash.into(), holder.as_str().into()]).await.map(drop)
}

/// Returns the persons whose source records contain one of these ID numbers ending in 000, given as hashes. A person who holds
/// another resident ID number is excluded, even if no record contains it any more.
pub(crate) async fn zero_number_claimants(store: &Store, hashes: Rows) -> Result<Vec<ZeroNumberClaimant>, Error> {
    let sql = "SELECT u.number_hash, p.person_key, p.profile FROM {rows} CROSS JOIN person_uncut u CROSS JOIN person p \
         WHERE u.number_hash = value ->> 0 AND p.person_key = u.person_key AND p.state = 'active' AND NOT EXISTS \
         (SELECT 1 FROM person_identifier i WHERE i.person_key = p.person_key AND i.active = 1 AND i.class <> 'document')";
    store.read(sql, &[hashes.into()]).await.map(all)
}

/// Stores for each person the hash of their ID number ending in 000, for lookups. Nobody holds such a number exclusively,
/// because a spreadsheet may have truncated it.
pub(crate) async fn upsert_zero_number_claims(tx: &mut Tx, claims: &[ZeroNumberClaim<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO person_uncut (person_key, number_hash) SELECT value ->> 0, value ->> 1 FROM {rows} \
         WHERE 1 = 1 ON CONFLICT (person_key) DO UPDATE SET number_hash = excluded.number_hash";
    execute_rows(tx, sql, claims.iter().collect(), &[]).await
}

/// Returns the persons in `seqs` (positions in the in-memory person index) who have no row in `person_uncut`. That table is
/// used to look up persons by an ID number ending in 000.
pub(crate) async fn persons_without_zero_number_claim(store: &Store, seqs: Rows) -> Result<Vec<i64>, Error> {
    let sql = "SELECT p.seq FROM {rows} JOIN person p ON p.seq = CAST(value ->> 0 AS BIGINT) \
         WHERE NOT EXISTS (SELECT 1 FROM person_uncut u WHERE u.person_key = p.person_key)";
    store.read(sql, &[seqs.into()]).await.map(all)
}

/// Returns the position up to which the name search index is current.
pub(crate) async fn search_cursor(store: &Store) -> Result<Option<SearchCursor>, Error> {
    let sql = "SELECT turn, person_key FROM person_find_mark WHERE name = 'last'";
    store.read(sql, &[]).await.map(first)
}

/// Stores how far the name search index is current: `revision` and `key` identify the last changed person that it has
/// processed.
pub(crate) async fn set_search_cursor(tx: &mut Tx, revision: i64, key: &str) -> Result<(), Error> {
    let sql = "UPDATE person_find_mark SET turn = $1, person_key = $2 WHERE name = 'last'";
    tx.execute(sql, &[revision.into(), key.into()]).await.map(drop)
}

/// Returns up to `limit` persons changed after the cursor (`revision`, `key`), in that order, to update the name search index.
/// The cursor is passed as parameters, because with a join PostgreSQL sorts all persons at each step.
pub(crate) async fn persons_changed_after(
    store: &Store,
    revision: i64,
    key: &str,
    limit: i64,
) -> Result<Vec<ChangedPerson>, Error> {
    let sql = "SELECT person_key, profile, state, turn FROM person WHERE (turn, person_key) > ($1, $2) ORDER BY turn, person_key LIMIT $3";
    store.read(sql, &[revision.into(), key.into(), limit.into()]).await.map(all)
}

/// Returns up to `limit` persons who are listed under `hash` in the name search index, with their encrypted golden records.
pub(crate) async fn profiles_by_name_hash(store: &Store, hash: &str, limit: i64) -> Result<Vec<SearchablePerson>, Error> {
    let sql = "SELECT p.person_key, p.profile, p.state FROM person_find f CROSS JOIN person p \
         WHERE f.hash = $1 AND p.person_key = f.person_key LIMIT $2";
    store.read(sql, &[hash.into(), limit.into()]).await.map(all)
}

/// Returns the persons of the source records with these IDs.
pub(crate) async fn keys_by_reference_ids(store: &Store, ids: &[String]) -> Result<Vec<PersonKey>, Error> {
    let sql = "SELECT DISTINCT person_key FROM source_record WHERE reference_id IN (SELECT value ->> 0 FROM {rows})";
    Ok(store.read(sql, &[db::Arg::rows(ids)]).await?.iter().map(|row| row.str(0).into()).collect())
}

/// Returns the keys of up to `limit` persons who are listed under `hash` in the name search index, sorted by key.
pub(crate) async fn keys_by_name_hash(store: &Store, hash: &str, limit: i64) -> Result<Vec<PersonKey>, Error> {
    let sql = "SELECT person_key FROM person_find WHERE hash = $1 ORDER BY person_key LIMIT $2";
    store.read(sql, &[hash.into(), limit.into()]).await.map(all)
}

/// Replaces the entries of `persons` in the name search index with `hashes`.
pub(crate) async fn replace_name_hashes(tx: &mut Tx, persons: Rows, hashes: &[NameHash<'_>]) -> Result<(), Error> {
    execute_rows(tx, "DELETE FROM person_find WHERE person_key IN (SELECT value ->> 0 FROM {rows})", persons, &[]).await?;
    let sql = "INSERT INTO person_find (person_key, hash) SELECT value ->> 0, value ->> 1 FROM {rows}";
    execute_rows(tx, sql, hashes.iter().collect(), &[]).await
}

/// Returns whether the database is bound to an HMAC key. A database that has not been migrated is not.
pub async fn has_hmac_check(store: &Store) -> Result<bool, Error> {
    let sql = "SELECT name FROM identity_key_check WHERE name = 'hmac'";
    Ok(!store.read_if_exists("identity_key_check", sql, &[]).await?.is_empty())
}

/// Returns whether `key` is the public identifier of a stored person, including a person who has since been merged.
///
/// # Errors
/// The database failed.
pub async fn is_person_key(store: &Store, key: &str) -> Result<bool, Error> {
    let sql = "SELECT person_key FROM person WHERE person_key = $1";
    Ok(!store.read(sql, &[key.into()]).await?.is_empty())
}
