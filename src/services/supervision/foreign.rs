//! Statements on the tables of other crates.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use db::{Arg, Backend, Error, Row, Rows, Store, Tx};
use model::clock;

// identity

const NEXT_RULES_REVISION: &str = "INSERT INTO identity_turn (name, turn) VALUES ('rules', 1) \
     ON CONFLICT (name) DO UPDATE SET turn = identity_turn.turn + 1";

/// Returns the counter of saved supervision results, which rule engines use for optimistic locking.
///
/// # Errors
/// The database failed.
pub async fn rules_revision(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT turn FROM identity_turn WHERE name = 'rules'";
    Ok(store.read(sql, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Increments the counter of saved supervision results, and so locks it until commit.
///
/// # Errors
/// The database failed.
pub async fn increment_rules_revision(tx: &mut Tx) -> Result<(), Error> {
    tx.put(NEXT_RULES_REVISION, Vec::new()).await
}

/// Increments the counter of saved supervision results if it is still `expected`, and returns whether it was.
///
/// # Errors
/// The database failed.
pub async fn increment_rules_revision_from(tx: &mut Tx, expected: i64) -> Result<bool, Error> {
    Ok(tx.execute(&format!("{NEXT_RULES_REVISION} WHERE identity_turn.turn = $1"), &[expected.into()]).await? > 0)
}

/// A merge that supervision has not processed yet.
pub struct UnsupervisedMerge {
    pub old_key: String,
    pub new_key: String,
}

/// Lists up to `limit` merges that supervision has not processed yet.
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

/// Marks merges as processed by supervision.
///
/// # Errors
/// The database failed.
pub async fn mark_merges_supervised(tx: &mut Tx, merges: &[UnsupervisedMerge]) -> Result<(), Error> {
    let sql = "UPDATE person_redirect SET looked = 1 WHERE old_key IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(merges.iter().map(|merge| &merge.old_key))]).await?;
    Ok(())
}

/// A split that supervision has not processed yet.
pub struct UnsupervisedSplit {
    pub id: String,
    pub person_key: String,
    pub other_key: String,
}

/// Lists up to `limit` splits that supervision has not processed yet.
///
/// # Errors
/// The database failed.
pub async fn unsupervised_splits(store: &Store, limit: i64) -> Result<Vec<UnsupervisedSplit>, Error> {
    let sql = "SELECT id, person_key, other_key FROM identity_event WHERE looked = 0 AND kind = 'person.split' LIMIT $1";
    let rows = store.read(sql, &[limit.into()]).await?;
    Ok(rows.iter().map(|row| UnsupervisedSplit { id: row.text(0), person_key: row.text(1), other_key: row.text(2) }).collect())
}

/// Marks splits as processed by supervision. On PostgreSQL, skips splits that are being published, because the publisher locks
/// the same rows in a different order. They are processed again later.
///
/// # Errors
/// The database failed.
pub async fn mark_splits_supervised(tx: &mut Tx, splits: &[UnsupervisedSplit]) -> Result<(), Error> {
    const SKIP_LOCKED: &str =
        " AND EXISTS (SELECT 1 FROM identity_event e WHERE e.id = value ->> 0 FOR NO KEY UPDATE SKIP LOCKED)";
    let sql = "UPDATE identity_event SET looked = 1 FROM {rows} WHERE identity_event.id = value ->> 0";
    let skip_locked = if tx.backend() == Backend::Postgres { SKIP_LOCKED } else { "" };
    tx.execute(&format!("{sql}{skip_locked}"), &[Arg::rows(splits.iter().map(|split| &split.id))]).await?;
    Ok(())
}

// versions facts

/// Returns the time since which the longest-waiting fact has been due for supervision.
///
/// # Errors
/// The database failed.
pub async fn oldest_due(store: &Store) -> Result<Option<i64>, Error> {
    Ok(store.read("SELECT due FROM fact WHERE due > 0 ORDER BY due LIMIT 1", &[]).await?.first().map(|row| row.int(0)))
}

fn object_and_due(row: &Row) -> (String, i64) {
    (row.text(0), row.int(1))
}

/// Returns the object IDs and due times of the `limit` facts that have been due longest.
///
/// # Errors
/// The database failed.
pub async fn longest_due(store: &Store, limit: i64) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT object_id, due FROM fact WHERE due > 0 ORDER BY due, object_id LIMIT $1";
    Ok(store.read(sql, &[limit.into()]).await?.iter().map(object_and_due).collect())
}

/// Returns the object IDs and due times of up to `limit` due facts that name the same persons as `objects`.
///
/// # Errors
/// The database failed.
pub async fn due_of_same_persons(store: &Store, objects: Rows, limit: i64) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT f.object_id, f.due FROM (SELECT DISTINCT l.value FROM (SELECT value ->> 0 AS id FROM {rows}) g \
               CROSS JOIN fact_link l WHERE l.object_id = g.id AND l.kind = 'person' AND l.gone = 0) p \
               CROSS JOIN fact_link o CROSS JOIN fact f \
               WHERE o.kind = 'person' AND o.value = p.value AND f.object_id = o.object_id AND COALESCE(f.due > 0, FALSE) LIMIT $2";
    Ok(store.read(sql, &[objects.into(), limit.into()]).await?.iter().map(object_and_due).collect())
}

/// Returns the object IDs and due times of the due facts among `objects`.
///
/// # Errors
/// The database failed.
pub async fn due_among(store: &Store, objects: Rows) -> Result<Vec<(String, i64)>, Error> {
    let sql =
        "SELECT f.object_id, f.due FROM {rows} CROSS JOIN fact f WHERE f.object_id = value ->> 0 AND COALESCE(f.due > 0, FALSE)";
    Ok(store.read(sql, &[objects.into()]).await?.iter().map(object_and_due).collect())
}

/// Makes the facts of these objects due now. The caller must have locked them.
///
/// # Errors
/// The database failed.
pub async fn make_objects_due(tx: &mut Tx, objects: &[String]) -> Result<(), Error> {
    let sql = "UPDATE fact SET due = $2 FROM {rows} WHERE fact.object_id = value ->> 0";
    tx.execute(sql, &[Arg::rows(objects), clock::millis().into()]).await?;
    Ok(())
}

/// A fact that the supervision rules have evaluated.
pub struct EvaluatedFact {
    pub object_id: String,
    /// The due time that was read before the evaluation.
    pub was_due: i64,
    /// The new due time, or 0 if the fact is done.
    pub due: i64,
}

/// Marks facts as evaluated and returns their number. A fact that changed in the meantime has a different due time and stays
/// due.
///
/// On PostgreSQL, also skips facts that a router is changing. The router locks facts in a different order and alerts after
/// them, so waiting would deadlock.
///
/// # Errors
/// The database failed.
pub async fn mark_evaluated(tx: &mut Tx, facts: &[EvaluatedFact]) -> Result<u64, Error> {
    const SKIP_LOCKED: &str = " AND EXISTS (SELECT 1 FROM fact f WHERE f.object_id = value ->> 0 FOR NO KEY UPDATE SKIP LOCKED)";
    let sql = "UPDATE fact SET due = CAST(value ->> 2 AS BIGINT) FROM {rows} \
               WHERE fact.object_id = value ->> 0 AND fact.due = CAST(value ->> 1 AS BIGINT)";
    let skip_locked = if tx.backend() == Backend::Postgres { SKIP_LOCKED } else { "" };
    let rows = Arg::rows(facts.iter().map(|fact| (&fact.object_id, fact.was_due, fact.due)));
    tx.execute(&format!("{sql}{skip_locked}"), &[rows]).await
}

/// Returns the objects among `objects` that name no person.
///
/// # Errors
/// The database failed.
pub async fn objects_without_persons(store: &Store, objects: &[String]) -> Result<Vec<String>, Error> {
    let sql = "SELECT f.object_id FROM fact f WHERE f.object_id IN (SELECT value ->> 0 FROM {rows}) \
               AND NOT EXISTS (SELECT 1 FROM fact_link l WHERE l.object_id = f.object_id AND l.kind = 'person' AND l.gone = 0)";
    Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns up to `limit` objects that name no person, in order, starting after the object ID `after`.
///
/// # Errors
/// The database failed.
pub async fn objects_without_persons_after(store: &Store, after: &str, limit: i64) -> Result<Vec<String>, Error> {
    // The subquery repeats the cursor, or PostgreSQL would scan the links from the start for every page.
    let sql = "SELECT f.object_id, f.object_id FROM fact f WHERE f.object_id > $1 AND NOT EXISTS (SELECT 1 FROM fact_link l \
               WHERE l.object_id = f.object_id AND l.object_id > $1 AND l.kind = 'person' AND l.gone = 0) ORDER BY f.object_id LIMIT $2";
    Ok(store.read(sql, &[after.into(), limit.into()]).await?.iter().map(|row| row.text(1)).collect())
}

/// A fact as the supervision rules need it.
pub struct SupervisedFact {
    pub object_id: String,
    pub dataset: String,
    pub system: String,
    pub subject: String,
    pub division: String,
    pub event_id: String,
    /// `None` if the body cannot be decrypted.
    pub body: Option<Value>,
    pub deleted: bool,
    /// When the fact was stored.
    pub at: i64,
    pub due: i64,
    /// The deletion date, or empty. A restored fact may still have it.
    pub deleted_on: String,
}

/// Loads and decrypts the facts of these objects, ordered by object ID.
///
/// # Errors
/// The database failed.
pub async fn facts_to_supervise(
    store: &Store,
    keys: &settings::keys::Keys,
    objects: &BTreeSet<&String>,
) -> Result<Vec<SupervisedFact>, Error> {
    let sql = "SELECT object_id, dataset, system, subject, division, event_id, body, deleted, at, due, deleted_on FROM fact \
               WHERE object_id IN (SELECT value ->> 0 FROM {rows}) ORDER BY object_id";
    let fact = |row: &Row| SupervisedFact {
        object_id: row.text(0),
        dataset: row.text(1),
        system: row.text(2),
        subject: row.text(3),
        division: row.text(4),
        event_id: row.text(5),
        body: db::sealed::json(keys, row.str(6)).ok(),
        deleted: row.int(7) != 0,
        at: row.int(8),
        due: row.int(9),
        deleted_on: row.text(10),
    };
    Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(fact).collect())
}

/// An object's link to a household, case, account or certificate. Links sort by their fields, in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectLink {
    pub object_id: String,
    pub kind: String,
    pub value: String,
    /// True if the object no longer states the link.
    pub is_former: bool,
}

/// Loads the links of these objects, except links to persons. An account has its bare number. An allowance's former accounts
/// are always included, and other former links only with `with_former`.
///
/// # Errors
/// The database failed.
pub async fn links_of_objects(store: &Store, objects: Rows, with_former: bool) -> Result<Vec<ObjectLink>, Error> {
    let sql = "SELECT l.object_id, l.kind, COALESCE(a.bare, l.value), l.gone FROM (SELECT value ->> 0 AS id FROM {rows}) g \
               CROSS JOIN fact_link l LEFT JOIN fact_account a ON a.written = l.value WHERE l.object_id = g.id AND l.kind <> 'person' \
               AND (l.gone <= $2 OR l.kind = 'account' AND (SELECT dataset FROM fact f WHERE f.object_id = l.object_id) = 'welfare-entitlement')";
    let link =
        |row: &Row| ObjectLink { object_id: row.text(0), kind: row.text(1), value: row.text(2), is_former: row.int(3) != 0 };
    Ok(store.read(sql, &[objects.into(), i64::from(with_former).into()]).await?.iter().map(link).collect())
}

/// An object that has a requested link.
pub struct LinkedObject {
    pub kind: String,
    pub value: String,
    pub object_id: String,
}

/// Loads the objects that have these links, each a kind and a value. An allowance is also found by its former accounts.
///
/// # Errors
/// The database failed.
pub async fn objects_with_links(store: &Store, links: &BTreeSet<(String, String)>) -> Result<Vec<LinkedObject>, Error> {
    let sql = "SELECT l.kind, l.value, l.object_id FROM (SELECT value ->> 0 AS kind, value ->> 1 AS link FROM {rows}) n \
               CROSS JOIN fact_link l WHERE l.kind = n.kind AND l.value = n.link \
               AND (l.gone = 0 OR l.kind = 'account' AND (SELECT dataset FROM fact f WHERE f.object_id = l.object_id) = 'welfare-entitlement')";
    let rows = store.read(sql, &[Arg::rows(links)]).await?;
    Ok(rows.iter().map(|row| LinkedObject { kind: row.text(0), value: row.text(1), object_id: row.text(2) }).collect())
}

/// The hashes of a hyphenated account number and of its bare form.
pub struct AccountSpelling {
    pub written: String,
    pub bare: String,
}

/// Loads the hyphenated spellings of these bare account hashes.
///
/// # Errors
/// The database failed.
pub async fn account_spellings(store: &Store, accounts: &[&String]) -> Result<Vec<AccountSpelling>, Error> {
    let sql = "SELECT written, bare FROM fact_account WHERE bare IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[Arg::rows(accounts)]).await?;
    Ok(rows.iter().map(|row| AccountSpelling { written: row.text(0), bare: row.text(1) }).collect())
}

// versions alerts

/// An alert's state with its evidence.
pub struct AlertEvidence {
    pub id: String,
    pub state: String,
    /// The evidence as JSON.
    pub evidence: String,
    pub changed_at: i64,
}

/// Loads the state and evidence of the alerts with these IDs.
///
/// # Errors
/// The database failed.
pub async fn evidence_of_alerts(store: &Store, ids: Rows) -> Result<Vec<AlertEvidence>, Error> {
    let sql = "SELECT id, state, evidence, changed_at FROM alert WHERE id IN (SELECT value ->> 0 FROM {rows})";
    let alert = |row: &Row| AlertEvidence { id: row.text(0), state: row.text(1), evidence: row.text(2), changed_at: row.int(3) };
    Ok(store.read(sql, &[ids.into()]).await?.iter().map(alert).collect())
}

/// Returns an alert's evidence as JSON, or `None` if the alert does not exist.
///
/// # Errors
/// The database failed.
pub async fn evidence_of_alert(tx: &mut Tx, id: &str) -> Result<Option<String>, Error> {
    Ok(tx.read("SELECT evidence FROM alert WHERE id = $1", &[id.into()]).await?.first().map(|row| row.text(0)))
}

/// An open or closed alert on an object.
pub struct ObjectAlert {
    pub id: String,
    pub rule: String,
    pub object_id: String,
    pub is_open: bool,
}

/// Loads the open and closed alerts on these objects.
///
/// # Errors
/// The database failed.
pub async fn open_or_closed_alerts(store: &Store, objects: Rows) -> Result<Vec<ObjectAlert>, Error> {
    let sql = "SELECT id, rule, object_id, state FROM alert WHERE object_id IN (SELECT value ->> 0 FROM {rows}) \
               AND COALESCE(state IN ('open', 'closed'), FALSE)";
    let alert =
        |row: &Row| ObjectAlert { id: row.text(0), rule: row.text(1), object_id: row.text(2), is_open: row.str(3) == "open" };
    Ok(store.read(sql, &[objects.into()]).await?.iter().map(alert).collect())
}

/// Counts the open alerts of each rule, ordered by rule.
///
/// # Errors
/// The database failed.
pub async fn open_alerts_by_rule(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT rule, COUNT(*) FROM alert WHERE state = 'open' GROUP BY rule ORDER BY rule";
    Ok(store.read(sql, &[]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Marks up to 1,000 open alerts of a rule as `gone` and returns their IDs. The limit keeps routers from waiting for long.
///
/// # Errors
/// The database failed.
pub async fn end_alerts_of_rule(tx: &mut Tx, rule: &str) -> Result<Vec<String>, Error> {
    let sql = "UPDATE alert SET state = 'gone', changed_at = $2 WHERE COALESCE(state = 'open', FALSE) \
               AND id IN (SELECT a.id FROM alert a WHERE a.state = 'open' AND a.rule = $1 LIMIT 1000) RETURNING id";
    Ok(tx.read(sql, &[rule.into(), clock::millis().into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Suppresses an open alert, and returns whether it was open.
///
/// # Errors
/// The database failed.
pub async fn suppress_alert(store: &Store, id: &str, reason: &str) -> Result<bool, Error> {
    let sql =
        "UPDATE alert SET state = 'suppressed', reason = $2, changed_at = $3 WHERE id = $1 AND COALESCE(state = 'open', FALSE)";
    Ok(store.write(sql, &[id.into(), reason.into(), clock::millis().into()]).await? > 0)
}

/// A change of an alert's state that an officer can make.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlertTransition {
    /// An open alert stays open.
    Reassign,
    Close,
    Suppress,
    /// A closed or suppressed alert becomes open.
    Reopen,
}

/// The officer who has claimed an alert, and the township to which it was delegated. Either may be empty.
#[derive(Clone, Copy)]
pub struct Assignee<'a> {
    pub officer: &'a str,
    pub delegated_to: &'a str,
}

/// An officer's change of an alert.
pub struct AlertChange<'a> {
    pub id: &'a str,
    pub transition: AlertTransition,
    /// The assignee that the officer saw.
    pub expected: Assignee<'a>,
    pub assignee: Assignee<'a>,
    pub reason: &'a str,
    pub at: i64,
}

/// Applies an officer's change. Returns false if the alert's state does not allow it, or its assignee is not the expected one.
///
/// # Errors
/// The database failed.
pub async fn change_alert(tx: &mut Tx, change: &AlertChange<'_>) -> Result<bool, Error> {
    let (from, to) = match change.transition {
        AlertTransition::Reassign => ("('open')", "open"),
        AlertTransition::Close => ("('open')", "closed"),
        AlertTransition::Suppress => ("('open')", "suppressed"),
        AlertTransition::Reopen => ("('closed', 'suppressed')", "open"),
    };
    let sql = format!(
        "UPDATE alert SET state = $2, officer = $3, handed = $4, changed_at = $5, reason = $6 \
         WHERE id = $1 AND state IN {from} AND officer = $7 AND handed = $8"
    );
    let args = [
        change.id.into(),
        to.into(),
        change.assignee.officer.into(),
        change.assignee.delegated_to.into(),
        change.at.into(),
        change.reason.into(),
        change.expected.officer.into(),
        change.expected.delegated_to.into(),
    ];
    Ok(tx.execute(&sql, &args).await? > 0)
}

/// An action in an alert's history.
pub struct AlertAct {
    pub at: i64,
    pub officer: String,
    pub act: String,
    pub encrypted_note: String,
}

/// Lists the actions taken on an alert, oldest first.
///
/// # Errors
/// The database failed.
pub async fn alert_acts(store: &Store, id: &str) -> Result<Vec<AlertAct>, Error> {
    let sql = "SELECT at, officer, act, note FROM alert_act WHERE alert_id = $1 ORDER BY seq";
    let act = |row: &Row| AlertAct { at: row.int(0), officer: row.text(1), act: row.text(2), encrypted_note: row.text(3) };
    Ok(store.read(sql, &[id.into()]).await?.iter().map(act).collect())
}

/// Appends an action to an alert's history.
///
/// # Errors
/// The database failed.
pub async fn append_alert_act(tx: &mut Tx, id: &str, act: AlertAct) -> Result<(), Error> {
    let sql = "INSERT INTO alert_act (alert_id, seq, at, officer, act, note) \
               SELECT $1, COALESCE(MAX(seq), 0) + 1, CAST($2 AS BIGINT), $3, $4, $5 FROM alert_act WHERE alert_id = $1";
    tx.execute(sql, &[id.into(), act.at.into(), act.officer.into(), act.act.into(), act.encrypted_note.into()]).await?;
    Ok(())
}

/// Appends the same action to the history of several alerts, at the time of each alert's last change.
///
/// # Errors
/// The database failed.
pub async fn append_act_to_alerts(
    tx: &mut Tx,
    ids: &[String],
    officer: &str,
    act: &str,
    encrypted_note: String,
) -> Result<(), Error> {
    let sql = "INSERT INTO alert_act (alert_id, seq, at, officer, act, note) \
               SELECT id, (SELECT COALESCE(MAX(seq), 0) + 1 FROM alert_act WHERE alert_id = alert.id), changed_at, $2, $3, $4 \
               FROM alert WHERE id IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(ids), officer.into(), act.into(), encrypted_note.into()]).await?;
    Ok(())
}

/// An alert of format 1 that has no due date.
pub struct UndatedAlert {
    pub id: String,
    pub severity: String,
    /// When the alert was raised.
    pub at: i64,
}

/// Lists up to `limit` alerts that have no due date.
///
/// # Errors
/// The database failed.
pub async fn undated_alerts(store: &Store, limit: i64) -> Result<Vec<UndatedAlert>, Error> {
    let sql =
        "SELECT id, severity, at FROM alert WHERE state IN ('open', 'closed', 'suppressed', 'gone') AND due_on = '' LIMIT $1";
    Ok(store
        .read(sql, &[limit.into()])
        .await?
        .iter()
        .map(|row| UndatedAlert { id: row.text(0), severity: row.text(1), at: row.int(2) })
        .collect())
}

/// Sets the due dates of alerts that have none. Each element of `dates` is an alert ID and its date.
///
/// # Errors
/// The database failed.
pub async fn set_due_dates(store: &Store, dates: &[(&str, String)]) -> Result<(), Error> {
    let sql = "UPDATE alert SET due_on = value ->> 1 FROM {rows} WHERE alert.id = value ->> 0 AND alert.due_on = ''";
    store.write(sql, &[json!(dates).to_string().into()]).await?;
    Ok(())
}
