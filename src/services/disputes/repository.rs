//! Data access of disputes (`dispute`) and of the partners that must get each correction (`dispute_receiver`).

use std::{collections::BTreeMap, ops::Range};

use serde::Serialize;
use serde_json::{Value, json};

use crate::compare::DisputedValue;
use db::{Arg, Error, Pages, Row, Store, Tx};
use model::{clock, event::Occurrence};

/// Page size for reading disputes.
const PAGE: i64 = 500;
/// Page size for reading arrivals. One ID prefix can have many more, because all versions of a record share it, as do all
/// keys without digits.
pub(super) const ARRIVALS_PAGE: i64 = 1_000;

/// A dispute about one field of a record. User-entered text is stored encrypted.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(Default))]
pub struct Dispute {
    pub id: String,
    pub opened_by: String,
    pub system: String,
    pub dataset: String,
    #[serde(skip)]
    pub dataschema: String,
    pub subject: String,
    #[serde(skip)]
    pub object_id: String,
    pub event_id: String,
    pub pointer: String,
    pub state: String,
    pub outcome: String,
    #[serde(skip)]
    pub(super) said: DisputedValue,
    #[serde(skip)]
    pub(super) body: String,
    #[serde(skip)]
    pub(super) reason: String,
    pub opened_at: i64,
    pub due_on: String,
    pub promised_at: i64,
    /// Result of comparing the latest newer record with the disputed value: `unchanged`, `unknown`, `not-as-proposed` or
    /// empty.
    pub newer_record: String,
    pub fix_event: String,
    #[serde(skip)]
    pub(super) fix_sequence: i64,
    pub answered_at: i64,
    pub answered_by: String,
    pub closed_at: i64,
    /// The console account or CLI user who opened the dispute, or empty if a partner did.
    #[serde(skip)]
    pub officer: String,
}

const COLUMNS: &str = "SELECT id, opened_by, system, dataset, dataschema, subject, object_id, event_id, pointer, state, outcome, said, body, reason, \
     opened_at, due_on, promised_at, checked, fix_event, fix_sequence, answered_at, answered_by, closed_at, officer FROM dispute";

fn dispute(row: &Row) -> Dispute {
    Dispute {
        id: row.text(0),
        opened_by: row.text(1),
        system: row.text(2),
        dataset: row.text(3),
        dataschema: row.text(4),
        subject: row.text(5),
        object_id: row.text(6),
        event_id: row.text(7),
        pointer: row.text(8),
        state: row.text(9),
        outcome: row.text(10),
        said: serde_json::from_str(&row.text(11)).unwrap_or_default(),
        body: row.text(12),
        reason: row.text(13),
        opened_at: row.int(14),
        due_on: row.text(15),
        promised_at: row.int(16),
        newer_record: row.text(17),
        fix_event: row.text(18),
        fix_sequence: row.int(19),
        answered_at: row.int(20),
        answered_by: row.text(21),
        closed_at: row.int(22),
        officer: row.text(23),
    }
}

/// Loads a dispute by ID.
pub(super) async fn find(store: &Store, id: &str) -> Result<Option<Dispute>, Error> {
    Ok(store.read(&format!("{COLUMNS} WHERE id = $1"), &[id.into()]).await?.first().map(dispute))
}

/// A partner that received the wrong value, with the progress of its correction.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(Default))]
pub struct Receiver {
    pub subscription: String,
    pub agreement: String,
    pub purpose: String,
    /// `version` if the partner gets the corrected record. `withdrawal` if it may not get it and must delete the wrong record
    /// instead.
    pub kind: String,
    /// One of `due`, `sent`, `received` or `waived`.
    pub state: String,
    pub delivery_id: String,
    pub receipt: String,
    pub at: i64,
    #[serde(skip)]
    pub(super) wrong_event: String,
    #[serde(skip)]
    pub(super) wrong_delivery: String,
}

/// Lists the partners that received the wrong value, sorted by name. The list is empty until the dispute is answered.
///
/// # Errors
/// The database failed.
pub async fn receivers(store: &Store, id: &str) -> Result<Vec<Receiver>, Error> {
    Ok(store.read(RECEIVERS, &[id.into()]).await?.iter().map(receiver).collect())
}

/// Lists the partners that received the disputed value, like [`receivers`] but inside a transaction.
pub(super) async fn receivers_in(tx: &mut Tx, id: &str) -> Result<Vec<Receiver>, Error> {
    Ok(tx.read(RECEIVERS, &[id.into()]).await?.iter().map(receiver).collect())
}

const RECEIVERS: &str = "SELECT subscription, agreement, purpose, kind, state, delivery_id, receipt, at, wrong_event, wrong_delivery \
                         FROM dispute_receiver WHERE dispute_id = $1 ORDER BY subscription";

fn receiver(row: &Row) -> Receiver {
    Receiver {
        subscription: row.text(0),
        agreement: row.text(1),
        purpose: row.text(2),
        kind: row.text(3),
        state: row.text(4),
        delivery_id: row.text(5),
        receipt: row.text(6),
        at: row.int(7),
        wrong_event: row.text(8),
        wrong_delivery: row.text(9),
    }
}

/// Filter for listing disputes.
#[derive(Debug, Clone, Default)]
pub struct Filter {
    /// Only disputes about records of this source system.
    pub system: Option<String>,
    /// Only disputes in this state. `open` matches every state except closed.
    pub state: Option<String>,
    /// Only unanswered disputes that are past their deadline.
    pub overdue: bool,
    /// Only disputes about records whose division code has this prefix.
    pub division: String,
    pub limit: i64,
}

/// Lists open disputes, most urgent first, followed by closed disputes, newest first.
///
/// # Errors
/// The database failed.
pub async fn list(store: &Store, filter: &Filter) -> Result<Vec<Dispute>, Error> {
    let sql = list_sql(filter);
    let text = |value: &Option<String>| Arg::from(value.as_deref().unwrap_or_default());
    let overdue = if filter.overdue { clock::iso_date(clock::today()) } else { String::new() };
    let args = [text(&filter.system), text(&filter.state), overdue.into(), filter.limit.into(), filter.division.as_str().into()];
    Ok(store.read(&sql, &args).await?.iter().map(dispute).collect())
}

/// Builds the SQL for [`list`].
fn list_sql(filter: &Filter) -> String {
    // Name the states explicitly, so that the state index can skip closed disputes.
    let is_open = filter.overdue || filter.state.as_deref() == Some("open");
    let open = if is_open { "state IN ('opened', 'sent', 'answered') AND" } else { "" };
    format!(
        "{COLUMNS} WHERE {open} ($1 = '' OR system = $1) AND ($2 = '' OR state = $2 OR $2 = 'open') \
         AND ($3 = '' OR due_on < $3 AND state IN ('opened', 'sent')) AND substr(division, 1, length($5)) = $5 \
         ORDER BY state = 'closed', CASE WHEN state = 'closed' THEN -opened_at ELSE 0 END, due_on, opened_at, id LIMIT $4"
    )
}

/// Counts the unanswered disputes under a division code prefix whose deadline is on or before the ISO date `by`.
///
/// # Errors
/// The database failed.
pub async fn count_due(store: &Store, division: &str, by: &str) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM dispute WHERE state IN ('opened', 'sent') AND due_on <= $2 AND substr(division, 1, length($1)) = $1";
    Ok(store.read(sql, &[division.into(), by.into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// Returns up to `limit` disputes that a partner opened in the range `opened` (Unix milliseconds), oldest first. `after` is the
/// opening time and id of the previous page's last dispute.
///
/// # Errors
/// The database failed.
pub async fn of_partner(
    store: &Store,
    partner: &str,
    after: (i64, &str),
    opened: Range<i64>,
    limit: i64,
) -> Result<Vec<Dispute>, Error> {
    let sql = format!(
        "{COLUMNS} WHERE opened_by = $1 AND (opened_at > $2 OR opened_at = $2 AND id > $3) AND opened_at >= $4 AND opened_at < $5 \
         ORDER BY opened_at, id LIMIT $6"
    );
    let args = [partner.into(), after.0.into(), after.1.into(), opened.start.into(), opened.end.into(), limit.into()];
    Ok(store.read(&sql, &args).await?.iter().map(dispute).collect())
}

/// Finds a dispute that is not closed yet.
pub(super) const OPEN_DISPUTES: db::WorkQueries =
    &["SELECT state FROM dispute WHERE state IN ('answered', 'opened', 'sent') ORDER BY state LIMIT 1"];

/// The next step that an open dispute is ready for.
#[derive(Clone, Copy)]
pub(super) enum Stage {
    /// The dispute is not yet in the queue of the office that owns the disputed record.
    Opened,
    /// The dispute is unanswered, and its record has a new version since the last check.
    HasNewVersion,
    /// The dispute is answered, and a receipt is outstanding.
    AwaitsReceipts,
    ReadyToClose,
}

/// SQL condition that matches disputes with an outstanding receipt.
const AWAITS_RECEIPT: &str =
    "EXISTS (SELECT 1 FROM dispute_receiver r WHERE r.dispute_id = dispute.id AND r.state IN ('due', 'sent'))";

/// Loads all open disputes that are ready for the processing step `stage`, ordered by ID.
pub(super) async fn at_stage(store: &Store, stage: Stage) -> Result<Vec<Dispute>, Error> {
    let condition = match stage {
        Stage::Opened => "state = 'opened'".to_owned(),
        Stage::HasNewVersion => "state = 'sent' AND EXISTS (SELECT 1 FROM fence f WHERE f.object_id = dispute.object_id \
                                 AND f.event_id <> dispute.event_id AND f.event_id <> dispute.checked_event)"
            .to_owned(),
        Stage::AwaitsReceipts => format!("state = 'answered' AND {AWAITS_RECEIPT}"),
        Stage::ReadyToClose => format!("state = 'answered' AND NOT {AWAITS_RECEIPT}"),
    };
    let sql = format!("{COLUMNS} WHERE {condition} AND id > $1 ORDER BY id LIMIT $2");
    let mut found: Vec<Dispute> = Vec::new();
    loop {
        let after = found.last().map(|last| last.id.clone()).unwrap_or_default();
        let page = store.read(&sql, &[after.into(), PAGE.into()]).await?;
        found.extend(page.iter().map(dispute));
        if (page.len() as i64) < PAGE {
            return Ok(found);
        }
    }
}

/// A dispute to store.
pub(super) struct NewDispute<'a> {
    pub id: &'a str,
    pub opened_by: &'a str,
    pub officer: &'a str,
    pub system: &'a str,
    pub dataset: &'a str,
    pub dataschema: &'a str,
    pub subject: &'a str,
    pub object_id: &'a str,
    pub event_id: &'a str,
    pub pointer: &'a str,
    pub value: &'a DisputedValue,
    pub encrypted_claim: String,
    pub opened_at: i64,
    pub due_on: &'a str,
}

/// Stores a dispute. Returns false if it already exists.
pub(super) async fn insert(tx: &mut Tx, new: NewDispute<'_>) -> Result<bool, Error> {
    let sql = "INSERT INTO dispute (id, opened_by, system, dataset, dataschema, subject, object_id, event_id, pointer, state, outcome, said, body, \
               reason, opened_at, due_on, promised_at, checked_event, checked, fix_event, fix_said, fix_sequence, answered_at, answered_by, closed_at, officer) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, 'opened', '', $10, $11, '', $12, $13, 0, '', '', '', '', 0, 0, '', 0, $14) \
               ON CONFLICT DO NOTHING";
    let args = [
        new.id.into(),
        new.opened_by.into(),
        new.system.into(),
        new.dataset.into(),
        new.dataschema.into(),
        new.subject.into(),
        new.object_id.into(),
        new.event_id.into(),
        new.pointer.into(),
        serde_json::to_string(new.value).unwrap_or_default().into(),
        new.encrypted_claim.into(),
        new.opened_at.into(),
        new.due_on.into(),
        new.officer.into(),
    ];
    Ok(tx.execute(sql, &args).await? != 0)
}

/// Moves a new dispute into the queue of the office that owns the disputed record (state `sent`). Returns `false` if it is no
/// longer new.
pub(super) async fn mark_queued(tx: &mut Tx, id: &str) -> Result<bool, Error> {
    let sql = "UPDATE dispute SET state = 'sent' WHERE id = $1 AND COALESCE(state = 'opened', FALSE)";
    Ok(tx.execute(sql, &[id.into()]).await? != 0)
}

/// Rejects a dispute. Returns false if it was answered or upheld since it was loaded.
pub(super) async fn mark_rejected(tx: &mut Tx, dispute: &Dispute, encrypted_reason: String, by: &str) -> Result<bool, Error> {
    let sql = "UPDATE dispute SET state = 'answered', outcome = 'rejected', reason = $2, answered_at = $3, answered_by = $4 \
               WHERE id = $1 AND state IN ('opened', 'sent') AND promised_at = $5";
    let args =
        [dispute.id.as_str().into(), encrypted_reason.into(), clock::millis().into(), by.into(), dispute.promised_at.into()];
    Ok(tx.execute(sql, &args).await? != 0)
}

/// Stores that the office which owns the disputed record has accepted the dispute and promised a correction. Returns `false` if
/// the dispute is already upheld or answered.
pub(super) async fn mark_upheld(tx: &mut Tx, id: &str) -> Result<bool, Error> {
    let sql = "UPDATE dispute SET promised_at = $2 WHERE id = $1 AND promised_at = 0 AND state IN ('opened', 'sent')";
    Ok(tx.execute(sql, &[id.into(), clock::millis().into()]).await? > 0)
}

/// Returns whether a dispute is still unanswered.
pub(super) async fn is_unanswered(tx: &mut Tx, id: &str) -> Result<bool, Error> {
    let sql = "SELECT id FROM dispute WHERE id = $1 AND state IN ('opened', 'sent')";
    Ok(!tx.read(sql, &[id.into()]).await?.is_empty())
}

/// The result of comparing a newer version that did not correct a dispute.
#[derive(Clone, Copy)]
pub(super) enum Comparison {
    Unchanged,
    Unknown,
    /// The value has changed, but not to the proposed one.
    NotAsProposed,
    /// The version repeats the same content, so the previous result stays.
    Repeat,
}

impl Comparison {
    fn as_str(self) -> &'static str {
        match self {
            Self::Unchanged => "unchanged",
            Self::Unknown => "unknown",
            Self::NotAsProposed => "not-as-proposed",
            Self::Repeat => "",
        }
    }
}

/// Stores on the unanswered dispute `id` that the record's newer version `event_id` did not correct it, with the comparison
/// result, so that this version is compared only once.
pub(super) async fn record_comparison(store: &Store, id: &str, event_id: &str, result: Comparison) -> Result<(), Error> {
    let sql = "UPDATE dispute SET checked_event = $2, checked = CASE WHEN $3 = '' THEN checked ELSE $3 END \
               WHERE id = $1 AND COALESCE(state = 'sent', FALSE)";
    store.write(sql, &[id.into(), event_id.into(), result.as_str().into()]).await.map(drop)
}

/// Returns whether an earlier check found the disputed value unchanged, either in the record version `event_id` or in a version
/// with a number above `sequence`, such as a later duplicate of it.
pub(super) async fn was_unchanged(store: &Store, dispute: &Dispute, event_id: &str, sequence: i64) -> Result<bool, Error> {
    let sql = "SELECT id FROM dispute WHERE id = $1 AND checked = 'unchanged' AND (checked_event = $3 OR checked_event IN ( \
               SELECT event_id FROM fence WHERE object_id = $2 AND sequence > $4 \
               UNION ALL SELECT event_id FROM object_past WHERE object_id = $2 AND sequence > $4))";
    let args = [dispute.id.as_str().into(), dispute.object_id.as_str().into(), event_id.into(), sequence.into()];
    Ok(!store.read(sql, &args).await?.is_empty())
}

/// The version that corrects a dispute.
pub(super) struct Correction<'a> {
    pub event_id: &'a str,
    pub sequence: i64,
    /// The keyed hash of the new value, if known.
    pub value: &'a str,
    pub by: &'a str,
}

/// Marks a dispute as corrected by the record version `fix`, and stores the partners (`receivers`) that must get the
/// correction. Returns `false` if it was already answered.
pub(super) async fn mark_corrected(tx: &mut Tx, id: &str, fix: Correction<'_>, receivers: &[Receiver]) -> Result<bool, Error> {
    let sql = "UPDATE dispute SET state = 'answered', outcome = 'corrected', fix_event = $2, fix_said = $3, fix_sequence = $4, answered_at = $5, \
               answered_by = $6 WHERE id = $1 AND state IN ('opened', 'sent')";
    let now = clock::millis();
    let args = [id.into(), fix.event_id.into(), fix.value.into(), fix.sequence.into(), now.into(), fix.by.into()];
    if tx.execute(sql, &args).await? == 0 {
        return Ok(false);
    }
    let sql = "INSERT INTO dispute_receiver (dispute_id, subscription, agreement, purpose, wrong_event, wrong_delivery, kind, state, delivery_id, receipt, at) \
               SELECT $2, value ->> 's', value ->> 'a', value ->> 'p', value ->> 'e', value ->> 'w', value ->> 'k', value ->> 't', value ->> 'd', '', $3 \
               FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    let row = |to: &Receiver| {
        json!({ "s": to.subscription, "a": to.agreement, "p": to.purpose, "e": to.wrong_event, "w": to.wrong_delivery,
            "k": to.kind, "t": to.state, "d": to.delivery_id })
    };
    let rows: Value = receivers.iter().map(row).collect();
    tx.execute(sql, &[Arg::from(&rows), id.into(), now.into()]).await?;
    Ok(true)
}

/// Closes an answered dispute. Returns `false` if a partner has not yet confirmed the correction, or the dispute is already
/// closed.
pub(super) async fn close(tx: &mut Tx, id: &str) -> Result<bool, Error> {
    let sql = "UPDATE dispute SET state = 'closed', closed_at = $2 WHERE id = $1 AND COALESCE(state = 'answered', FALSE) AND NOT EXISTS \
               (SELECT 1 FROM dispute_receiver r WHERE r.dispute_id = $1 AND r.state IN ('due', 'sent'))";
    Ok(tx.execute(sql, &[id.into(), clock::millis().into()]).await? != 0)
}

/// Makes a dispute stop waiting for the partner `subscription` to confirm the correction, and stores the reason. Returns
/// `false` if the dispute is not waiting for that partner.
pub(super) async fn waive(tx: &mut Tx, id: &str, subscription: &str, encrypted_reason: String) -> Result<bool, Error> {
    let sql = "UPDATE dispute_receiver SET state = 'waived', at = $3, reason = $4 \
               WHERE dispute_id = $1 AND subscription = $2 AND state IN ('due', 'sent')";
    Ok(tx.execute(sql, &[id.into(), subscription.into(), clock::millis().into(), encrypted_reason.into()]).await? != 0)
}

/// The reason why a receiver was waived.
pub(super) struct Waiver {
    pub subscription: String,
    pub encrypted_reason: String,
}

/// Returns the partners whose confirmation of the correction this dispute no longer waits for, each with the encrypted reason.
pub(super) async fn waivers(store: &Store, id: &str) -> Result<Vec<Waiver>, Error> {
    let sql = "SELECT subscription, reason FROM dispute_receiver WHERE dispute_id = $1 AND reason <> ''";
    let waiver = |row: &Row| Waiver { subscription: row.text(0), encrypted_reason: row.text(1) };
    Ok(store.read(sql, &[id.into()]).await?.iter().map(waiver).collect())
}

/// Stores that the message telling the partner `to` to delete the wrong record is sent as `delivery`. Returns `false` if it is no
/// longer due.
pub(super) async fn mark_withdrawal_sent(tx: &mut Tx, id: &str, to: &Receiver, delivery: &str) -> Result<bool, Error> {
    let sql = "UPDATE dispute_receiver SET state = 'sent', delivery_id = $3 WHERE dispute_id = $1 AND subscription = $2 AND state = 'due'";
    Ok(tx.execute(sql, &[id.into(), to.subscription.as_str().into(), delivery.into()]).await? != 0)
}

/// Makes a dispute wait for the receipt of `delivery`, a newer version of the record that was sent to the partner `to`, instead
/// of for a deletion of the wrong record.
pub(super) async fn await_newer_delivery(store: &Store, id: &str, to: &Receiver, delivery: &str) -> Result<(), Error> {
    let sql = "UPDATE dispute_receiver SET kind = 'version', state = 'sent', delivery_id = $3 \
               WHERE dispute_id = $1 AND subscription = $2 AND state = $4 AND state IN ('due', 'sent') AND delivery_id = $5";
    store.write(sql, &[id, &to.subscription, delivery, &to.state, &to.delivery_id].map(Arg::from)).await.map(drop)
}

/// The proof that a receiver got a correction or a withdrawal.
pub(super) struct ReceivedCorrection<'a> {
    pub subscription: &'a str,
    pub delivery: &'a str,
    pub receipt: &'a str,
    pub at: i64,
}

/// Stores the delivery receipts which prove that partners received a dispute's correction or deletion, and marks those partners
/// as `received`.
pub(super) async fn mark_received(store: &Store, id: &str, receipts: &[ReceivedCorrection<'_>]) -> Result<(), Error> {
    let sql = "UPDATE dispute_receiver SET state = 'received', delivery_id = value ->> 'd', receipt = value ->> 'r', at = CAST(value ->> 'at' AS BIGINT) \
               FROM {rows} WHERE dispute_id = $2 AND subscription = value ->> 's' AND state = 'sent'";
    let rows: Value = receipts
        .iter()
        .map(|one| json!({ "s": one.subscription, "d": one.delivery, "r": one.receipt, "at": one.at.to_string() }))
        .collect();
    store.write(sql, &[Arg::from(&rows), id.into()]).await.map(drop)
}

/// Returns whether any unfinished publication of an event has an occurrence id that starts with `prefix` and satisfies
/// `matches`. A publication is unfinished while it has open deliveries. Publications with a dead letter for `partner` are
/// skipped.
pub(super) async fn any_open_occurrence(
    store: &Store,
    partner: &str,
    prefix: &str,
    matches: impl Fn(&Occurrence) -> bool,
) -> Result<bool, Error> {
    let sql = "SELECT occurrence FROM arrival WHERE occurrence > $3 AND occurrence < $1 AND open > 0 \
               AND NOT EXISTS (SELECT 1 FROM dead WHERE dead.occurrence = arrival.occurrence AND dead.subscription = $2) \
               ORDER BY occurrence LIMIT $4";
    let args = [Arg::from(format!("{prefix}z")), Arg::from(partner)];
    let mut pages = Pages::new(store, sql, &args, vec![(0, Arg::from(prefix))], ARRIVALS_PAGE);
    while let Some(rows) = pages.read().await? {
        if rows.iter().any(|row| matches(&Occurrence::from(row.str(0)))) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A dispute whose division is not known yet.
pub struct UnassignedDispute {
    pub id: String,
    pub event_id: String,
}

/// Returns the next `limit` disputes after the ID `after` that have no division yet.
///
/// # Errors
/// The database failed.
pub async fn disputes_without_division(store: &Store, after: &str, limit: i64) -> Result<Vec<UnassignedDispute>, Error> {
    let sql = "SELECT id, event_id FROM dispute WHERE division = '?' AND id > $1 ORDER BY id LIMIT $2";
    let rows = store.read(sql, &[after.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| UnassignedDispute { id: row.text(0), event_id: row.text(1) }).collect())
}

/// Sets the administrative division of each dispute in `items` to that of its disputed event. `divisions` maps event IDs to
/// division codes. Disputes whose event is missing from it are unchanged.
///
/// # Errors
/// The database failed.
pub async fn assign_dispute_divisions(
    store: &Store,
    items: &[UnassignedDispute],
    divisions: &BTreeMap<String, String>,
) -> Result<(), Error> {
    let rows = items.iter().filter_map(|item| Some((item.id.as_str(), item.event_id.as_str(), divisions.get(&item.event_id)?)));
    let sql = "UPDATE dispute SET division = value ->> 2 FROM {rows} WHERE dispute.id = value ->> 0";
    store.write(sql, &[Arg::rows(rows)]).await.map(drop)
}

/// Counts the unanswered disputes by administrative division.
///
/// # Errors
/// The database failed.
pub async fn open_disputes_by_division(store: &Store) -> Result<BTreeMap<String, i64>, Error> {
    let sql = "SELECT division, COUNT(*) FROM dispute WHERE state IN ('opened', 'sent') GROUP BY division";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns a dispute's division, if the dispute exists.
///
/// # Errors
/// The database failed.
pub async fn division_of_dispute(store: &Store, id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT division FROM dispute WHERE id = $1";
    let rows = store.read(sql, &[id.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The count must not be limited to one page.
    #[tokio::test]
    async fn counts_all_due_disputes() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO dispute SELECT value ->> 0, '', '', '', '', '', '', '', '', $2, '', '', '', '', 0, $3, 0, '', '', '', '', \
                   0, 0, '', 0, '220105', '' FROM {rows}";
        for (state, day, count) in [("sent", "2017-07-17", 1001), ("opened", "2017-07-18", 1), ("answered", "2017-07-03", 1)] {
            store
                .write(sql, &[Arg::rows((0..count).map(|one| format!("{state}-{one}"))), state.into(), day.into()])
                .await
                .unwrap();
        }
        for (division, by, late) in [("2201", "2017-07-17", 1001), ("", "2017-07-18", 1002), ("2202", "2017-07-18", 0)] {
            assert_eq!(count_due(&store, division, by).await.unwrap(), late, "{division} {by}");
        }
    }

    #[tokio::test]
    async fn listing_open_disputes_uses_the_state_index() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let open = Filter { state: Some("open".to_owned()), ..Filter::default() };
        for filter in [open, Filter { overdue: true, ..Filter::default() }] {
            let plan = store.read(&format!("EXPLAIN QUERY PLAN {}", list_sql(&filter)), &[]).await.unwrap();
            assert!(plan.iter().any(|step| step.str(3).ends_with("dispute_state (state=?)")), "{filter:?}");
        }
    }
}
