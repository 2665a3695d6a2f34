//! All SQL of this crate. It owns the tables `dead` and `dead_tally`.
//!
//! An adapter may give a whole county one key, so the queries by key read only the oldest or newest dead letter, for one key and
//! state at a time in the order of the index `dead_key`. That plan is the cheapest whatever the table statistics say.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashSet;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use db::{Arg, Error, Row, Store, Tx};
use errors::Fault;
use model::clock;

/// Formats ids as the JSON parameter for a `{rows}` placeholder.
pub fn json_ids<'a>(ids: impl Iterator<Item = &'a str>) -> String {
    Value::Array(ids.map(|id| json!([id])).collect()).to_string()
}

/// A dead letter as shown in lists, without its body or personal data.
#[derive(Debug, Clone, Serialize)]
pub struct Summary {
    pub id: String,
    pub state: String,
    pub stage: String,
    pub subscription: String,
    pub event_id: String,
    pub system: String,
    pub date: String,
    pub dataset: String,
    pub code: String,
    pub faults: Value,
    /// When it was dead-lettered, in Unix milliseconds.
    #[serde(skip)]
    pub at: i64,
}

/// The criteria for selecting dead letters.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Filter {
    pub id: Option<String>,
    pub state: Option<String>,
    pub system: Option<String>,
    pub subscription: Option<String>,
    pub code: Option<String>,
    pub stage: Option<String>,
    pub dataset: Option<String>,
    /// A prefix of the division code.
    pub division: Option<String>,
    pub limit: i64,
}

impl Filter {
    /// Returns this filter as a SQL condition on dead letters. Its parameters `$1` to `$8` are the ID, state, source system,
    /// receiver, error code, stage, dataset and division prefix. An empty parameter matches everything.
    pub fn condition(&self) -> String {
        // Under an `OR`, a generic query plan cannot use the primary key, and all SQLite plans are generic.
        let id = if self.id.as_deref().is_none_or(str::is_empty) { "$1 = ''" } else { "id = $1" };
        format!(
            "{id} AND ($2 = '' OR state = $2) AND ($3 = '' OR system = $3) AND ($4 = '' OR subscription = $4) \
             AND ($5 = '' OR code = $5) AND ($6 = '' OR stage = $6) AND ($7 = '' OR dataset = $7) \
             AND ($8 = '' OR substr(division, 1, length($8)) = $8)"
        )
    }

    fn args(&self) -> Vec<Arg> {
        [&self.id, &self.state, &self.system, &self.subscription, &self.code, &self.stage, &self.dataset, &self.division]
            .iter()
            .map(|part| part.as_deref().unwrap_or("").into())
            .collect()
    }
}

/// Lists the matching dead letters, oldest first.
pub async fn list(store: &Store, filter: &Filter) -> Result<Vec<Summary>, Error> {
    let sql = format!(
        "SELECT id, state, stage, subscription, event_id, system, bookdate, dataset, code, faults, at FROM dead WHERE {} ORDER BY at, id LIMIT $9",
        filter.condition()
    );
    let mut args = filter.args();
    args.push(filter.limit.into());
    Ok(store.read(&sql, &args).await?.iter().map(summary).collect())
}

/// A group of dead letters with the same state, origin and error code.
#[derive(Debug, Clone, Serialize)]
pub struct Group {
    pub state: String,
    pub system: String,
    pub stage: String,
    pub subscription: String,
    pub dataset: String,
    pub code: String,
    pub letters: i64,
    /// When the first was dead-lettered, in Unix milliseconds. `last` is the same for the newest.
    pub first: i64,
    pub last: i64,
}

/// Counts the unresolved dead letters by state, origin and error code, and returns the `limit` largest groups. `division` is a
/// prefix of the administrative division code, or empty for all. Uses an index-only scan.
pub async fn groups(store: &Store, division: &str, limit: i64) -> Result<Vec<Group>, Error> {
    let sql = "SELECT state, system, stage, subscription, dataset, code, COUNT(*), CAST(MIN(at) AS BIGINT), CAST(MAX(at) AS BIGINT) FROM dead \
               WHERE state IN ('parked', 'rejected', 'replaying', 'underway') AND ($1 = '' OR substr(division, 1, length($1)) = $1) \
               GROUP BY state, system, stage, subscription, dataset, code \
               ORDER BY 7 DESC, system, code, state, stage, subscription, dataset LIMIT $2";
    let group = |row: &Row| Group {
        state: row.text(0),
        system: row.text(1),
        stage: row.text(2),
        subscription: row.text(3),
        dataset: row.text(4),
        code: row.text(5),
        letters: row.int(6),
        first: row.int(7),
        last: row.int(8),
    };
    Ok(store.read(sql, &[division.into(), limit.into()]).await?.iter().map(group).collect())
}

fn summary(row: &Row) -> Summary {
    Summary {
        id: row.text(0),
        state: row.text(1),
        stage: row.text(2),
        subscription: row.text(3),
        event_id: row.text(4),
        system: row.text(5),
        date: row.text(6),
        dataset: row.text(7),
        code: row.text(8),
        faults: serde_json::from_str(&row.text(9)).unwrap_or(Value::Null),
        at: row.int(10),
    }
}

/// SQL condition for dead letters that await a decision.
const OPEN: &str = "state IN ('parked', 'rejected')";

/// SQL condition for replayable dead letters: those from the router or a lane. Rows that could not be decoded or mapped must be
/// reread from the source instead. Messages that are not events are excluded, because they carry the names of a
/// [placeholder](model::event::cloud_event::placeholder_event) and the router would not recognise them again.
const REPLAYABLE: &str =
    "state IN ('parked', 'rejected') AND stage IN ('route', 'deliver') AND (system <> 'unknown' OR dataset <> 'unknown')";

/// SQL condition for discards that can be undone: router dead letters whose body is still stored. Reconciliation counts them
/// as rejected, and the version check compares them with later versions.
///
/// Deliveries are excluded, because nothing would stop one from overwriting a later delivery. Discards in format 1
/// are excluded too. They have neither `settled_at` nor ordering, so they could overwrite a correction with the
/// same sequence.
const RECALLABLE: &str = "state = 'discarded' AND stage = 'route' AND body <> '' AND settled_at > 0 \
                        AND (system <> 'unknown' OR dataset <> 'unknown')";

/// SQL condition for the dead letters of the current chunk.
const IN_CHUNK: &str = "id IN (SELECT value ->> 0 FROM {rows})";

/// The SQL clause that returns the dead letter columns needed to record a decision.
const RETURNING: &str = "RETURNING event_id, system, bookdate, dataset, occurrence, stage, subscription, partition_key";

/// SQL expression for a dead letter's state before it was marked for replay. The `arrival` table still shows whether its
/// record was rejected.
const PREVIOUS_STATE: &str = "CASE WHEN stage = 'route' AND EXISTS \
                    (SELECT 1 FROM arrival WHERE arrival.occurrence = dead.occurrence AND arrival.state = 'rejected') \
                    THEN 'rejected' ELSE 'parked' END";

/// A class of dead letters on which an operator can act.
#[derive(Debug, Clone, Copy)]
pub enum Selection {
    All,
    /// Parked or rejected, and so awaiting a decision.
    Open,
    /// Open, and possible to replay.
    Replayable,
    /// Discarded, and still possible to replay.
    Recallable,
    /// Marked for replay, but not yet published.
    Replaying,
}

impl Selection {
    fn condition(self) -> &'static str {
        match self {
            Self::All => "state IN ('parked', 'rejected', 'replaying', 'underway', 'replayed', 'discarded')",
            Self::Open => OPEN,
            Self::Replayable => REPLAYABLE,
            Self::Recallable => RECALLABLE,
            Self::Replaying => "state = 'replaying'",
        }
    }
}

/// Returns the partners whose dead-lettered delivery of this event an operator discarded.
pub async fn discarded_subscriptions(store: &Store, event_id: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT subscription FROM dead WHERE event_id = $1 AND COALESCE(stage = 'deliver' AND state = 'discarded', FALSE)";
    Ok(store.read(sql, &[event_id.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the dead letter IDs among `ids` whose stored errors include `code`.
pub async fn with_error_code(store: &Store, ids: &[&str], code: errors::Code) -> Result<FxHashSet<String>, Error> {
    let sql = "SELECT id, faults FROM dead WHERE id IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[json_ids(ids.iter().copied()).into()]).await?;
    let code = code.to_string();
    Ok(rows.iter().filter(|row| row.str(1).contains(&code)).map(|row| row.text(0)).collect())
}

/// Counts the dead letters that match `filter` and belong to the class `selection`, such as open or replayable. The filter's
/// limit is ignored.
pub async fn count(store: &Store, filter: &Filter, selection: Selection) -> Result<i64, Error> {
    let sql = format!("SELECT COUNT(*) FROM dead WHERE {} AND {}", filter.condition(), selection.condition());
    Ok(store.read(&sql, &filter.args()).await?.first().map_or(0, |row| row.int(0)))
}

/// Returns the ids of the dead letters that match `filter` and belong to the class `selection`, such as open or replayable,
/// oldest first. The filter's limit is ignored.
pub(crate) async fn matching_ids(store: &Store, filter: &Filter, selection: Selection) -> Result<Vec<String>, Error> {
    oldest_first(store, &format!("{} AND {}", filter.condition(), selection.condition()), &filter.args()).await
}

/// Returns the ids of all dead letters that are marked for replay, oldest first.
pub(crate) async fn replaying_ids(store: &Store) -> Result<Vec<String>, Error> {
    oldest_first(store, Selection::Replaying.condition(), &[]).await
}

/// Returns the ids of the dead letters that match the SQL `condition`, oldest first. Callers work from this fixed list, so a
/// dead letter that is parked again meanwhile is not processed twice.
async fn oldest_first(store: &Store, condition: &str, args: &[Arg]) -> Result<Vec<String>, Error> {
    let rows = store.read(&format!("SELECT id FROM dead WHERE {condition} ORDER BY place, id"), args).await?;
    Ok(rows.into_iter().map(|row| row.text(0)).collect())
}

/// Returns whether any dead letters are marked for replay but not yet published.
pub async fn any_replaying(store: &Store) -> Result<bool, Error> {
    Ok(!store.read("SELECT id FROM dead WHERE state = 'replaying' LIMIT 1", &[]).await?.is_empty())
}

/// The encrypted body of a dead letter, with the columns that say whether it is an event.
pub struct StoredBody {
    pub body: String,
    pub code: String,
    pub stage: String,
}

/// Returns a dead letter's encrypted body with its error code and stage, or `None` if no dead letter has this id.
pub async fn body(store: &Store, id: &str) -> Result<Option<StoredBody>, Error> {
    let rows = store.read("SELECT body, code, stage FROM dead WHERE id = $1", &[id.into()]).await?;
    Ok(rows.first().map(|row| StoredBody { body: row.text(0), code: row.text(1), stage: row.text(2) }))
}

/// The lifecycle state of a dead letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Parked,
    Rejected,
    /// An operator requested a replay, which a running hub will publish.
    Replaying,
    /// The replay is on the bus, but the router or lane has not processed it yet.
    Underway,
    Replayed,
    Discarded,
}

impl State {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Parked => "parked",
            Self::Rejected => "rejected",
            Self::Replaying => "replaying",
            Self::Underway => "underway",
            Self::Replayed => "replayed",
            Self::Discarded => "discarded",
        }
    }
}

/// A rejected or parked message, with its origin, errors and body.
#[derive(Debug, Clone)]
pub struct DeadLetter {
    pub id: String,
    pub state: State,
    /// decode, map, route or deliver
    pub stage: String,
    /// Empty before dispatch.
    pub subscription: String,
    pub partition_key: String,
    pub event_id: String,
    pub occurrence: String,
    pub system: String,
    pub bookdate: String,
    pub dataset: String,
    /// The twelve-digit division code, or empty for a row that produced no event.
    pub division: String,
    pub faults: Vec<Fault>,
    /// The original message. Encrypted in the database.
    pub body: Vec<u8>,
    /// The ordinal among its key's dead letters, if inherited from an earlier dead letter of the same message.
    pub ordinal: Option<i64>,
}

/// Matches a rejected row that was valid when it was read again. If it is rejected once more, it counts as new.
const FIXED_ROW: &str = "(dead.state = 'replayed' AND dead.stage IN ('decode', 'map'))";

/// Counts how many of `ids` are already stored as dead letters. A rejected source row that was later read again successfully
/// does not count, so a new rejection of it counts as new.
pub(crate) async fn count_existing(tx: &mut Tx, ids: &FxHashSet<&str>) -> Result<usize, Error> {
    let sql = format!("SELECT id FROM dead WHERE id IN (SELECT value ->> 0 FROM {{rows}}) AND COALESCE(NOT {FIXED_ROW}, FALSE)");
    Ok(tx.read(&sql, &[json_ids(ids.iter().copied()).into()]).await?.len())
}

/// A dead letter with the derived values that are stored for it.
pub(crate) struct NewDeadLetter<'a> {
    pub dead_letter: &'a DeadLetter,
    pub code: String,
    /// The redacted errors, as JSON.
    pub faults: String,
    pub encrypted_body: String,
    pub ordinal: i64,
}

/// Inserts dead letters, whose ids must be distinct. One that already exists is reopened, unless it is still parked or
/// rejected. Returns the ids that were inserted or reopened.
pub(crate) async fn upsert(tx: &mut Tx, dead_letters: Vec<NewDeadLetter<'_>>) -> Result<FxHashSet<String>, Error> {
    let row = |NewDeadLetter { dead_letter, code, faults, encrypted_body, ordinal }| {
        json!([
            dead_letter.id,
            dead_letter.state.as_str(),
            dead_letter.stage,
            dead_letter.subscription,
            dead_letter.partition_key,
            dead_letter.event_id,
            dead_letter.occurrence,
            dead_letter.system,
            dead_letter.bookdate,
            dead_letter.dataset,
            code,
            faults,
            encrypted_body,
            ordinal,
            dead_letter.division
        ])
    };
    let rows: Value = dead_letters.into_iter().map(row).collect();
    let sql = format!(
        "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, faults, body, at, note, place, division) \
         SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, value ->> 6, value ->> 7, value ->> 8, value ->> 9, \
         value ->> 10, value ->> 11, value ->> 12, $2, '', CAST(value ->> 13 AS BIGINT), value ->> 14 FROM {{rows}} WHERE true \
         ON CONFLICT (id) DO UPDATE SET state = excluded.state, code = excluded.code, faults = excluded.faults, at = excluded.at, \
         body = CASE WHEN dead.body = '' THEN excluded.body ELSE dead.body END, \
         bookdate = CASE WHEN {FIXED_ROW} THEN excluded.bookdate ELSE dead.bookdate END \
         WHERE dead.state NOT IN ('parked', 'rejected') RETURNING id"
    );
    Ok(tx.read(&sql, &[(&rows).into(), clock::millis().into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// The codes of dead letters that are parked only because they are behind another: `router::BEHIND`, `deliver::BEHIND` and
/// `deliver::webhook::KEY_HELD` (a test compares them). They are replayed automatically once the key is unblocked.
pub const FOLLOWERS: [&str; 3] = ["CH-5304", "CH-6502", "CH-6010"];

const STATES: [&str; 6] = ["parked", "rejected", "replaying", "underway", "replayed", "discarded"];

/// Selects the dead letters of a batch's events, and for each key and blocking state the oldest other dead letter.
const OF_BATCH: &str = "SELECT partition_key, id, event_id, occurrence, state, place FROM dead \
     WHERE id IN (SELECT id FROM dead WHERE event_id IN (SELECT value ->> 1 FROM {rows}) \
     AND COALESCE(stage = $2 AND subscription = $3, FALSE) \
     UNION ALL SELECT (SELECT id FROM dead WHERE partition_key = k.name AND stage = $2 AND subscription = $3 AND state = s.name \
     AND event_id NOT IN (SELECT value ->> 1 FROM {rows}) ORDER BY place LIMIT 1) \
     FROM (SELECT DISTINCT value ->> 0 AS name FROM {rows}) AS k \
     CROSS JOIN (SELECT 'parked' AS name UNION ALL SELECT 'replaying' UNION ALL SELECT 'underway') AS s) ORDER BY place";

/// Selects the keys that are blocked by a dead letter outside the batch.
const HELD: &str = "SELECT k.name FROM (SELECT DISTINCT value ->> 0 AS name FROM {rows}) AS k \
     CROSS JOIN (SELECT 'parked' AS name UNION ALL SELECT 'replaying' UNION ALL SELECT 'underway') AS s \
     WHERE (SELECT place FROM dead WHERE partition_key = k.name AND stage = $2 AND subscription = $3 AND state = s.name \
     AND id NOT IN (SELECT value ->> 1 FROM {rows}) ORDER BY place LIMIT 1) IS NOT NULL";

/// Selects the keys whose oldest parked dead letter is only a follower. Deliveries of one record share an ordinal.
const FIRST_PARKED: &str = "SELECT k.name FROM (SELECT DISTINCT value ->> 0 AS name FROM {rows}) AS k \
     WHERE (SELECT code FROM dead WHERE partition_key = k.name AND stage = $2 AND subscription = $3 AND state = 'parked' \
     ORDER BY place, CASE WHEN code IN ($4, $5, $6) THEN 0 ELSE 1 END LIMIT 1) IN ($4, $5, $6)";

const NEWEST: &str = "SELECT MAX((SELECT place FROM dead WHERE partition_key = value ->> 0 AND stage = value ->> 1 \
     AND subscription = value ->> 2 AND state = value ->> 3 ORDER BY place DESC LIMIT 1)) FROM {rows}";

/// The identity, state and order of one dead letter of a partition key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyedDeadLetter {
    pub id: String,
    pub event_id: String,
    pub occurrence: String,
    pub state: String,
    /// The ordinal among the dead letters of its key.
    pub ordinal: i64,
}

/// For a batch of `(partition key, event id)`, returns the events' own dead letters and the oldest others that block those
/// partition keys, each with its key, oldest first. Only those of `stage` and the receiver `subscription` (empty for the
/// router) count.
pub(crate) async fn of_batch(
    store: &Store,
    stage: &str,
    subscription: &str,
    batch: &[(&str, &str)],
) -> Result<Vec<(String, KeyedDeadLetter)>, Error> {
    let rows = store.read(OF_BATCH, &[Arg::rows(batch.iter().copied()), stage.into(), subscription.into()]).await?;
    let keyed = |row: &Row| KeyedDeadLetter {
        id: row.text(1),
        event_id: row.text(2),
        occurrence: row.text(3),
        state: row.text(4),
        ordinal: row.int(5),
    };
    Ok(rows.iter().map(|row| (row.text(0), keyed(row))).collect())
}

/// Returns the partition keys of `dead_letters` that are also blocked by some other dead letter, parked or being replayed, of
/// the same `stage` and receiver `subscription`.
pub(crate) async fn held_by_others(
    tx: &mut Tx,
    stage: &str,
    subscription: &str,
    dead_letters: &[&DeadLetter],
) -> Result<BTreeSet<String>, Error> {
    let keys = Arg::rows(dead_letters.iter().map(|dead_letter| (&dead_letter.partition_key, &dead_letter.id)));
    let rows = tx.read(HELD, &[keys, stage.into(), subscription.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Returns the partition keys among `keys` whose oldest parked dead letter at this stage and receiver was parked only to keep
/// its order, and so may now be replayed.
pub(crate) async fn with_followers(tx: &mut Tx, stage: &str, subscription: &str, keys: &[&str]) -> Result<Vec<String>, Error> {
    let args: Vec<Arg> =
        [Arg::rows(keys)].into_iter().chain([stage, subscription].into_iter().chain(FOLLOWERS).map(Arg::from)).collect();
    Ok(tx.read(FIRST_PARKED, &args).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the highest ordinal (sort position) among the routing-stage dead letters with these partition keys, in any state, or
/// 0 if there are none.
pub async fn newest_routed(store: &Store, keys: &FxHashSet<String>) -> Result<i64, Error> {
    let keys = in_each_state(keys.iter().map(|key| (key.as_str(), "route", "")));
    let rows = store.read(NEWEST, &[keys]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}

/// Returns the highest ordinal (sort position) among the dead letters with any of these `(partition key, stage, receiver)`, in
/// any state, or 0 if there are none.
pub(crate) async fn newest(tx: &mut Tx, keys: &[(&str, &str, &str)]) -> Result<i64, Error> {
    Ok(tx.read(NEWEST, &[in_each_state(keys.iter().copied())]).await?.first().map_or(0, |row| row.int(0)))
}

fn in_each_state<'a>(keys: impl Iterator<Item = (&'a str, &'a str, &'a str)>) -> Arg {
    let keys: BTreeSet<_> = keys.collect();
    Arg::rows(keys.into_iter().flat_map(|(key, stage, subscription)| STATES.map(|state| (key, stage, subscription, state))))
}

/// A dead letter whose state was just changed.
pub(crate) struct ChangedDeadLetter {
    pub event_id: String,
    pub system: String,
    pub bookdate: String,
    pub dataset: String,
    pub occurrence: String,
    pub stage: String,
    pub subscription: String,
    pub partition_key: String,
}

impl ChangedDeadLetter {
    /// Builds the description of a changed dead letter from a result row with the columns of [`RETURNING`].
    fn of(row: &Row) -> Self {
        Self {
            event_id: row.text(0),
            system: row.text(1),
            bookdate: row.text(2),
            dataset: row.text(3),
            occurrence: row.text(4),
            stage: row.text(5),
            subscription: row.text(6),
            partition_key: row.text(7),
        }
    }

    /// Returns whether this dead letter is a failed delivery to a partner, as opposed to a record that failed at an earlier
    /// stage.
    pub fn is_delivery(&self) -> bool {
        self.stage == "deliver"
    }
}

/// Sets the dead letters with these `ids` to `state`, with the operator's `reason`, if they still belong to the class `from`.
/// Returns the changed dead letters.
pub(crate) async fn decide(
    tx: &mut Tx,
    ids: &[String],
    from: Selection,
    state: State,
    reason: &str,
) -> Result<Vec<ChangedDeadLetter>, Error> {
    let from = from.condition();
    let sql = format!("UPDATE dead SET state = $2, note = $3, settled_at = $4 WHERE {IN_CHUNK} AND {from} {RETURNING}");
    let rows = tx.read(&sql, &[Arg::rows(ids), state.as_str().into(), reason.into(), clock::millis().into()]).await?;
    Ok(rows.iter().map(ChangedDeadLetter::of).collect())
}

/// Sets the parked or rejected dead letters among `ids` back to `underway` (republished for replay), and returns them. Used
/// when an operator stopped a replay too late, so that its message was processed anyway.
pub(crate) async fn resume_stopped(tx: &mut Tx, ids: &[&str]) -> Result<Vec<ChangedDeadLetter>, Error> {
    let sql = format!(
        "UPDATE dead SET state = 'underway' WHERE id IN (SELECT value ->> 0 FROM {{rows}}) \
         AND COALESCE(state IN ('parked', 'rejected'), FALSE) {RETURNING}"
    );
    Ok(tx.read(&sql, &[json_ids(ids.iter().copied()).into()]).await?.iter().map(ChangedDeadLetter::of).collect())
}

/// Marks for replay the dead letters with these partition `keys` that were parked only to keep their order, up to each key's
/// first dead letter with an error of its own. Stores `note` as the reason and returns the marked dead letters.
pub(crate) async fn mark_followers(
    tx: &mut Tx,
    stage: &str,
    subscription: &str,
    keys: &[String],
    note: &str,
) -> Result<Vec<ChangedDeadLetter>, Error> {
    let codes = FOLLOWERS.map(|code| format!("'{code}'")).join(", ");
    let sql = format!(
        "UPDATE dead SET state = 'replaying', note = $4 WHERE state = 'parked' AND code IN ({codes}) AND id IN (SELECT id FROM \
         (SELECT id, place, MIN(CASE WHEN code NOT IN ({codes}) THEN place END) OVER (PARTITION BY partition_key) AS held_from FROM dead \
          WHERE partition_key IN (SELECT value ->> 0 FROM {{rows}}) AND stage = $2 AND subscription = $3 \
          AND state IN ('parked', 'replaying', 'underway')) AS waiting WHERE held_from IS NULL OR place <= held_from) {RETURNING}"
    );
    let rows = tx.read(&sql, &[Arg::rows(keys), stage.into(), subscription.into(), note.into()]).await?;
    Ok(rows.iter().map(ChangedDeadLetter::of).collect())
}

/// A dead letter that is marked for replay.
pub(crate) struct MarkedDeadLetter {
    pub id: String,
    pub stage: String,
    pub subscription: String,
    pub encrypted_body: String,
    /// When it was dead-lettered. A different time shows that it was processed and dead-lettered again.
    at: i64,
}

/// Finds a dead letter that is marked for replay.
pub(crate) const ANY_MARKED: db::WorkQueries = &["SELECT id FROM dead WHERE state = 'replaying' ORDER BY place, id LIMIT 1"];

/// Returns the oldest dead letters that are marked for replay.
pub(crate) async fn oldest_marked(store: &Store, limit: i64) -> Result<Vec<MarkedDeadLetter>, Error> {
    let sql = "SELECT id, stage, subscription, body, at FROM dead WHERE state = 'replaying' ORDER BY place, id LIMIT $1";
    let marked = |row: Row| MarkedDeadLetter {
        id: row.text(0),
        stage: row.text(1),
        subscription: row.text(2),
        encrypted_body: row.text(3),
        at: row.int(4),
    };
    Ok(store.read(sql, &[limit.into()]).await?.into_iter().map(marked).collect())
}

/// Matches the dead letters of [`unchanged_rows`] that are as they were read.
const UNCHANGED: &str = "FROM {rows} WHERE dead.id = value ->> 0 AND dead.at = CAST(value ->> 1 AS BIGINT) \
              AND COALESCE(state = 'replaying', FALSE)";

fn unchanged_rows(dead_letters: &[&MarkedDeadLetter]) -> Arg {
    (&dead_letters.iter().map(|marked| json!([marked.id, marked.at])).collect::<Value>()).into()
}

/// Sets dead letters to `underway`, unless they changed since they were read. Returns the ids of those that were updated.
pub(crate) async fn mark_underway(tx: &mut Tx, dead_letters: &[&MarkedDeadLetter]) -> Result<BTreeSet<String>, Error> {
    let sql = format!("UPDATE dead SET state = 'underway' {UNCHANGED} RETURNING dead.id");
    Ok(tx.read(&sql, &[unchanged_rows(dead_letters)]).await?.iter().map(|row| row.text(0)).collect())
}

/// The marked dead letters whose replay is cancelled.
#[derive(Clone, Copy)]
pub(crate) enum Unmark<'a> {
    /// Those with these ids.
    Ids(&'a [String]),
    /// Those of these that have not changed since they were read.
    Unchanged(&'a [&'a MarkedDeadLetter]),
}

/// Cancels the replay of the dead letters that `which` selects, if they are not yet published. Returns each with the state it
/// went back to, parked or rejected.
pub(crate) async fn unmark(tx: &mut Tx, which: Unmark<'_>) -> Result<Vec<(ChangedDeadLetter, State)>, Error> {
    let (condition, rows) = match which {
        Unmark::Ids(ids) => (format!("WHERE {IN_CHUNK} AND state = 'replaying'"), Arg::rows(ids)),
        Unmark::Unchanged(dead_letters) => (UNCHANGED.to_owned(), unchanged_rows(dead_letters)),
    };
    let rows = tx.read(&format!("UPDATE dead SET state = {PREVIOUS_STATE} {condition} {RETURNING}, state"), &[rows]).await?;
    let state = |row: &Row| if row.str(8) == "rejected" { State::Rejected } else { State::Parked };
    Ok(rows.iter().map(|row| (ChangedDeadLetter::of(row), state(row))).collect())
}

/// The dead letter of a row that its mapping script rejected.
pub struct UnmappedRow {
    pub id: String,
    pub ordinal: i64,
    /// The encrypted row.
    pub body: String,
    /// The errors, as JSON.
    pub faults: String,
    /// When the dead letter was created, in Unix milliseconds.
    pub at: i64,
}

/// Selects a page of the rejected dead letters that the mapping script of one source object (a table or file pattern of an
/// adapter) has caused.
pub struct UnmappedRowFilter<'a> {
    pub system: &'a str,
    pub object: &'a str,
    /// Only dead letters created at or after this time, in Unix milliseconds.
    pub since: i64,
    /// The ordinal and id of the last dead letter of the previous page.
    pub after: (i64, &'a str),
    pub limit: i64,
}

/// Returns one page of the rejected dead letters of rows that a mapping script could not map, for the system and source object
/// (table or file pattern) in `filter`, oldest first.
pub async fn unmapped_rows(store: &Store, filter: &UnmappedRowFilter<'_>) -> Result<Vec<UnmappedRow>, Error> {
    let sql = "SELECT id, place, body, faults, at FROM dead WHERE system = $1 AND dataset = $2 AND stage = 'map' AND state = 'rejected' AND at >= $3 \
               AND (place, id) > ($4, $5) ORDER BY place, id LIMIT $6";
    let (ordinal, id) = filter.after;
    let args = [filter.system.into(), filter.object.into(), filter.since.into(), ordinal.into(), id.into(), filter.limit.into()];
    let unmapped =
        |row: &Row| UnmappedRow { id: row.text(0), ordinal: row.int(1), body: row.text(2), faults: row.text(3), at: row.int(4) };
    Ok(store.read(sql, &args).await?.iter().map(unmapped).collect())
}

/// The open dead letter of a row that could not be decoded or mapped.
pub struct RejectedSourceRow {
    pub id: String,
    pub bookdate: String,
    pub ordinal: i64,
}

/// Returns the dead letters among `ids` that are source rows which could not be decoded or mapped, and that are still rejected.
pub async fn rejected_source_rows(store: &Store, ids: &[&str]) -> Result<Vec<RejectedSourceRow>, Error> {
    let sql = "SELECT id, bookdate, place FROM dead WHERE id IN (SELECT value ->> 0 FROM {rows}) \
               AND COALESCE(state = 'rejected' AND stage IN ('decode', 'map'), FALSE)";
    let rows = store.read(sql, &[json_ids(ids.iter().copied()).into()]).await?;
    Ok(rows.iter().map(|row| RejectedSourceRow { id: row.text(0), bookdate: row.text(1), ordinal: row.int(2) }).collect())
}

/// One attempt to route an event that ended as a dead letter.
pub struct RoutingAttempt {
    pub event_id: String,
    pub occurrence: String,
    /// Whether the dead letter is in the state `replayed` or `rejected`.
    pub is_replayed_or_rejected: bool,
}

/// Returns the routing-stage dead letters of these events, in any state. Each stands for one failed attempt to route the event.
pub async fn routing_attempts(store: &Store, event_ids: &[&str]) -> Result<Vec<RoutingAttempt>, Error> {
    let sql = "SELECT event_id, occurrence, state FROM dead WHERE event_id IN (SELECT value ->> 0 FROM {rows}) \
               AND COALESCE(stage = 'route', FALSE)";
    let rows = store.read(sql, &[json_ids(event_ids.iter().copied()).into()]).await?;
    let attempt = |row: &Row| RoutingAttempt {
        event_id: row.text(0),
        occurrence: row.text(1),
        is_replayed_or_rejected: matches!(row.str(2), "replayed" | "rejected"),
    };
    Ok(rows.iter().map(attempt).collect())
}

/// The open dead letter of a record that the router rejected.
pub struct RouterRejection<'a> {
    pub id: &'a str,
    pub bookdate: &'a str,
    /// The encrypted event.
    pub body: &'a str,
}

/// Calls `visit`, oldest first, for each still rejected routing-stage dead letter whose partition key is in `partitions`. It
/// reads `page_size` rows at a time, and stops at the first error.
pub async fn visit_router_rejections(
    store: &Store,
    partitions: &[&str],
    page_size: i64,
    mut visit: impl FnMut(RouterRejection<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let sql = "SELECT id, bookdate, body, place FROM dead WHERE partition_key IN (SELECT value ->> 0 FROM {rows}) \
               AND stage = 'route' AND state = 'rejected' AND (place, id) > ($2, $3) ORDER BY place, id LIMIT $4";
    let args = [Arg::from(json_ids(partitions.iter().copied()))];
    let mut pages = db::Pages::new(store, sql, &args, vec![(3, Arg::Int(i64::MIN)), (0, Arg::from(""))], page_size);
    while let Some(rows) = pages.read().await? {
        for row in rows {
            visit(RouterRejection { id: row.str(0), bookdate: row.str(1), body: row.str(2) })?;
        }
    }
    Ok(())
}

/// Closes dead letters. Looks them up by id, however many others are open.
const CLOSE: &str = "UPDATE dead SET state = 'replayed', note = COALESCE(NULLIF($2, ''), note), settled_at = $3 \
     WHERE id IN (SELECT value ->> 0 FROM {rows}) AND COALESCE(CASE WHEN $4 = 'through' THEN state IN ('replaying', 'underway') \
     WHEN $4 = 'fixed' THEN state = 'rejected' AND stage IN ('decode', 'map') ELSE state = 'rejected' AND stage = 'route' END, FALSE) \
     RETURNING id, event_id, occurrence, system, bookdate, dataset, stage";

/// The reason for closing dead letters. It determines which states qualify and which note is stored.
#[derive(Debug, Clone, Copy)]
pub enum CloseReason<'a> {
    /// A replay succeeded. The note about who requested it is kept.
    Replayed,
    /// Rows that an adapter rejected are now valid.
    Fixed(&'a str),
    /// Records that the router rejected were replaced by others.
    Replaced(&'a str),
}

/// A dead letter that has just been closed.
#[derive(Debug)]
pub struct ClosedDeadLetter {
    pub id: String,
    pub event_id: String,
    pub occurrence: String,
    pub system: String,
    pub bookdate: String,
    pub dataset: String,
    pub stage: String,
}

impl ClosedDeadLetter {
    fn of(row: &Row) -> Self {
        let [id, event_id, occurrence, system, bookdate, dataset, stage] = [0, 1, 2, 3, 4, 5, 6].map(|column| row.text(column));
        Self { id, event_id, occurrence, system, bookdate, dataset, stage }
    }
}

/// Sets the dead letters with these `ids` to `replayed` if their state and stage fit `reason`, and returns the closed ones. The
/// caller updates the reconciliation counts and the audit ledger.
///
/// # Errors
/// The database failed.
pub async fn close(tx: &mut Tx, ids: &[&str], reason: CloseReason<'_>) -> Result<Vec<ClosedDeadLetter>, Error> {
    let (mode, note) = match reason {
        CloseReason::Replayed => ("through", ""),
        CloseReason::Fixed(note) => ("fixed", note),
        CloseReason::Replaced(note) => ("replaced", note),
    };
    let ids = json_ids(ids.iter().copied());
    let rows = tx.read(CLOSE, &[ids.into(), note.into(), clock::millis().into(), mode.into()]).await?;
    Ok(rows.iter().map(ClosedDeadLetter::of).collect())
}

/// Deletes up to 1,000 dead letters that were replayed or discarded before `before` (Unix milliseconds), and returns their
/// number. Discarded source rows and discarded deliveries are kept. So are the routing-stage dead letters of a record that an
/// earlier release replayed under a new occurrence, and that then failed routing again.
pub async fn delete_settled(store: &Store, before: i64) -> Result<u64, Error> {
    let sql = "DELETE FROM dead WHERE id IN (SELECT id FROM dead WHERE at < $1 AND settled_at < $1 \
               AND (state = 'replayed' OR state = 'discarded' AND stage NOT IN ('decode', 'map', 'deliver')) \
               AND NOT EXISTS (SELECT 1 FROM dead o WHERE o.event_id = dead.event_id AND COALESCE(dead.stage = 'route' \
               AND o.stage = 'route' AND (o.state = 'replayed') <> (dead.state = 'replayed'), FALSE)) LIMIT 1000)";
    store.write(sql, &[before.into()]).await
}

/// Erases the bodies of up to 1,000 dead letters that were replayed or discarded before `before` (Unix milliseconds), keeping
/// their rows. Returns their number.
pub async fn clear_settled_bodies(store: &Store, before: i64) -> Result<u64, Error> {
    let sql = "UPDATE dead SET body = '' WHERE id IN (SELECT id FROM dead WHERE at < $1 AND settled_at < $1 \
               AND state IN ('discarded', 'replayed') AND body <> '' LIMIT 1000)";
    store.write(sql, &[before.into()]).await
}

/// Returns, for each source system, the creation time (Unix milliseconds) of its oldest unresolved dead letter for data that
/// could not be decoded.
pub async fn oldest_undecoded_by_system(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT system, MIN(at) FROM dead WHERE state IN ('rejected', 'replaying') AND stage = 'decode' GROUP BY system";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// The number of open dead letters with one system, receiver and division.
pub struct OpenCount {
    pub system: String,
    /// Empty unless a delivery failed.
    pub subscription: String,
    pub division: String,
    pub count: i64,
}

/// Counts the parked and rejected dead letters by system, receiver and division.
pub async fn open_counts_by_origin(store: &Store) -> Result<Vec<OpenCount>, Error> {
    let sql = "SELECT system, subscription, division, COUNT(*) FROM dead WHERE state IN ('parked', 'rejected') \
               GROUP BY system, subscription, division";
    let rows = store.read(sql, &[]).await?;
    Ok(rows
        .iter()
        .map(|row| OpenCount { system: row.text(0), subscription: row.text(1), division: row.text(2), count: row.int(3) })
        .collect())
}

/// The number of parked or rejected dead letters of one stage.
pub struct StageCount {
    pub stage: String,
    /// Whether they are parked. Otherwise they are rejected.
    pub is_parked: bool,
    pub count: i64,
}

/// Returns the numbers of parked and of rejected dead letters for each pipeline stage, from the summary table `dead_tally`.
pub async fn open_counts_by_stage(store: &Store) -> Result<Vec<StageCount>, Error> {
    let sql = "SELECT stage, state, CAST(SUM(records) AS BIGINT) FROM dead_tally WHERE state IN ('parked', 'rejected') \
               GROUP BY stage, state HAVING SUM(records) <> 0";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| StageCount { stage: row.text(0), is_parked: row.str(1) == "parked", count: row.int(2) }).collect())
}

/// Counts, by dataset, the parked dead letters with this error `code` whose records may change a person's benefits: assistance
/// cases, households, welfare entitlements and funeral records. The query omits the stage so that an index alone can answer it.
pub async fn parked_entitlement_counts(store: &Store, code: &str) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT dataset, COUNT(*) FROM dead WHERE state = 'parked' AND code = $1 \
               AND dataset IN ('assistance-case', 'household', 'welfare-entitlement', 'funeral-record') GROUP BY dataset ORDER BY dataset";
    let rows = store.read(sql, &[code.into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// The number of dead letters with one code, stage and state.
pub struct StateTotal {
    pub code: String,
    pub stage: String,
    pub state: String,
    pub records: i64,
}

/// Counts all dead letters by code, stage and state, largest group first.
pub async fn totals_by_state(store: &Store) -> Result<Vec<StateTotal>, Error> {
    let sql = "SELECT code, stage, state, CAST(SUM(records) AS BIGINT) FROM dead_tally GROUP BY code, stage, state \
               HAVING SUM(records) <> 0 ORDER BY 4 DESC, code, stage, state";
    let total = |row: &Row| StateTotal { code: row.text(0), stage: row.text(1), state: row.text(2), records: row.int(3) };
    Ok(store.read(sql, &[]).await?.iter().map(total).collect())
}

/// A delivery to a partner that was dead-lettered.
pub struct FailedDelivery {
    pub id: String,
    pub occurrence: String,
    pub at: i64,
    pub code: String,
    pub dataset: String,
    pub is_parked: bool,
}

fn failed_delivery(row: &Row) -> FailedDelivery {
    FailedDelivery {
        id: row.text(0),
        occurrence: row.text(1),
        at: row.int(2),
        code: row.text(3),
        dataset: row.text(4),
        is_parked: row.str(5) == "parked",
    }
}

const SELECT_DEAD_LETTERS: &str =
    "SELECT id, occurrence, at, code, dataset, state FROM dead WHERE stage = 'deliver' AND subscription = $1";

/// Selects one page of a partner's unresolved dead letters.
pub struct FailedDeliveryPage<'a> {
    pub partner: &'a str,
    pub code: &'a str,
    /// Whether to select the dead letters with `code`, or all others.
    pub has_code: bool,
    /// The time and ID of the last entry of the previous page.
    pub after_at: i64,
    pub after_id: &'a str,
    pub from: i64,
    pub to: i64,
    pub limit: i64,
}

/// Lists a page of a partner's unresolved dead letters, oldest first.
pub async fn failed_deliveries(store: &Store, page: &FailedDeliveryPage<'_>) -> Result<Vec<FailedDelivery>, Error> {
    let operator = if page.has_code { "=" } else { "<>" };
    let sql = format!(
        "{SELECT_DEAD_LETTERS} AND state IN ('parked', 'replaying', 'underway') AND code {operator} $2 AND (at > $3 OR at = $3 AND id > $4) \
         AND at >= $5 AND at < $6 ORDER BY at, id LIMIT $7"
    );
    let args = [
        page.partner.into(),
        page.code.into(),
        page.after_at.into(),
        page.after_id.into(),
        page.from.into(),
        page.to.into(),
        page.limit.into(),
    ];
    Ok(store.read(&sql, &args).await?.iter().map(failed_delivery).collect())
}

/// Lists up to `limit` of a partner's dead-lettered deliveries that are in `state`, ordered by ID and starting after the ID
/// `after`.
pub async fn failed_deliveries_in_state(
    store: &Store,
    partner: &str,
    state: State,
    after: &str,
    limit: i64,
) -> Result<Vec<FailedDelivery>, Error> {
    let state = state.as_str();
    let sql = format!("{SELECT_DEAD_LETTERS} AND state = '{state}' AND id > $2 ORDER BY id LIMIT $3");
    Ok(store.read(&sql, &[partner.into(), after.into(), limit.into()]).await?.iter().map(failed_delivery).collect())
}

/// Returns the encrypted bodies of the dead letters, by ID.
///
/// # Errors
/// The database failed.
pub async fn encrypted_bodies(store: &Store, ids: &[&str]) -> Result<BTreeMap<String, String>, Error> {
    let sql = "SELECT id, body FROM dead WHERE id IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[json_ids(ids.iter().copied()).into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// The content of a dead letter and the stage at which it failed.
pub struct DeadLetterBody {
    pub id: String,
    pub stage: String,
    pub subscription: String,
    pub code: String,
    /// The encrypted content.
    pub body: String,
}

/// Loads the first `limit` dead letters of an event with their bodies.
///
/// # Errors
/// The database failed.
pub async fn bodies_of_event(store: &Store, event_id: &str, limit: i64) -> Result<Vec<DeadLetterBody>, Error> {
    let sql = "SELECT id, stage, subscription, code, body FROM dead WHERE event_id = $1 ORDER BY place LIMIT $2";
    let rows = store.read(sql, &[event_id.into(), limit.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| DeadLetterBody {
            id: row.text(0),
            stage: row.text(1),
            subscription: row.text(2),
            code: row.text(3),
            body: row.text(4),
        })
        .collect())
}
