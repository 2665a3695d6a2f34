//! The stored form of disputes, and queries that list and show them.

use serde::Serialize;
use serde_json::{Value, json};
use time::Date;

use super::{
    DisputeStore, NO_DISPUTE,
    compare::DisputedValue,
    storage::{entry, failed},
};
use db::{Arg, Error, Row, Store, Tx};
use errors::Fault;
use ledger::Kind;
use model::{china::workday, clock};
use telemetry::log::redact_numbers;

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
    /// Result of comparing the latest newer record with the disputed value: `unchanged`, `unknown` or empty.
    pub newer_record: String,
    pub fix_event: String,
    #[serde(skip)]
    pub(super) fix_sequence: i64,
    pub answered_at: i64,
    pub answered_by: String,
    pub closed_at: i64,
}

pub(super) const COLUMNS: &str = "SELECT id, opened_by, system, dataset, dataschema, subject, object_id, event_id, pointer, state, outcome, said, body, reason, \
     opened_at, due_on, promised_at, checked, fix_event, fix_sequence, answered_at, answered_by, closed_at FROM dispute";

impl Dispute {
    pub(super) fn of(row: &Row) -> Self {
        Self {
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
        }
    }

    /// Returns the event ID, system and dataset under which the dispute's ledger entries are filed.
    pub(super) fn about(&self) -> (&str, &str, &str) {
        (&self.event_id, &self.system, &self.dataset)
    }

    /// The id of the disputed event as the partner that opened the dispute knows it.
    pub fn delivered_id(&self) -> &str {
        self.said.delivered_id.as_deref().unwrap_or(&self.event_id)
    }

    /// Returns whether the dispute is unanswered and past the owner's deadline.
    pub fn is_overdue(&self) -> bool {
        matches!(self.state.as_str(), "opened" | "sent") && self.due_on < clock::iso_date(clock::today())
    }

    /// Returns the working days until the deadline, excluding today. The result is negative after the deadline.
    pub fn workdays_left(&self) -> i64 {
        workdays_left(std::slice::from_ref(self)).first().copied().unwrap_or_default()
    }
}

/// Returns [`Dispute::workdays_left`] for each dispute. Walks the calendar only once, because a deadline may be years in the
/// past.
pub fn workdays_left(disputes: &[Dispute]) -> Vec<i64> {
    let today = clock::today();
    let dues: Vec<Date> = disputes.iter().map(|one| clock::parse_day(&one.due_on).unwrap_or(today)).collect();
    workdays_until(&dues, today)
}

fn workdays_until(dues: &[Date], today: Date) -> Vec<i64> {
    let (first, last) = dues.iter().fold((today, today), |(first, last), due| (first.min(*due), last.max(*due)));
    let days = std::iter::successors(Some(first), |day| day.next_day()).take_while(|day| *day <= last);
    let worked: Vec<Date> = days.filter(|day| workday::is_workday(*day)).collect();
    let up_to = |day: Date| i64::try_from(worked.partition_point(|one| *one <= day)).unwrap_or_default();
    let left = |due: &Date| {
        let days = up_to(*due) - up_to(today);
        // A non-working day after the deadline already counts as one working day late.
        if *due >= today { days } else { days.min(-1) }
    };
    dues.iter().map(left).collect()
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

/// Loads a dispute by ID.
///
/// # Errors
/// The dispute does not exist, or the database failed.
pub async fn find(store: &Store, id: &str) -> Result<Dispute, Fault> {
    let rows = store.read(&format!("{COLUMNS} WHERE id = $1"), &[id.into()]).await.map_err(failed)?;
    rows.first()
        .map(Dispute::of)
        .ok_or_else(|| Fault::new(NO_DISPUTE, "dispute not found").hint("`civilhub dispute list` shows the disputes"))
}

/// Lists the partners that received the wrong value, sorted by name. The list is empty until the dispute is answered.
///
/// # Errors
/// The database failed.
pub async fn receivers(store: &Store, id: &str) -> Result<Vec<Receiver>, Error> {
    Ok(store.read(RECEIVERS, &[id.into()]).await?.iter().map(receiver).collect())
}

/// Like [`receivers`], inside a transaction.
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
    Ok(store.read(&sql, &args).await?.iter().map(Dispute::of).collect())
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

/// Counts the unanswered disputes in a division whose deadline is on or before the date `by`.
///
/// # Errors
/// The database failed.
pub async fn count_due(store: &Store, division: &str, by: &str) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM dispute WHERE state IN ('opened', 'sent') AND due_on <= $2 AND substr(division, 1, length($1)) = $1";
    Ok(store.read(sql, &[division.into(), by.into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// Returns one page of the disputes that a partner opened in a time range, oldest first, starting after the cursor `after`.
///
/// # Errors
/// The database failed.
pub async fn of_partner(
    store: &Store,
    partner: &str,
    after: (i64, &str),
    (from, to): (i64, i64),
    limit: i64,
) -> Result<Vec<Dispute>, Error> {
    let sql = format!(
        "{COLUMNS} WHERE opened_by = $1 AND (opened_at > $2 OR opened_at = $2 AND id > $3) AND opened_at >= $4 AND opened_at < $5 \
         ORDER BY opened_at, id LIMIT $6"
    );
    let args = [partner.into(), after.0.into(), after.1.into(), from.into(), to.into(), limit.into()];
    Ok(store.read(&sql, &args).await?.iter().map(Dispute::of).collect())
}

/// Returns the reason for rejecting the dispute, or an empty string if it was not rejected.
///
/// # Errors
/// The text cannot be decrypted.
pub fn reason(disputes: &DisputeStore, dispute: &Dispute) -> Result<String, Error> {
    Ok(disputes.open(&dispute.reason)?["reason"].as_str().unwrap_or_default().to_owned())
}

/// Decrypts the dispute's `problem`, `proposed` and `rejected_because`. A caller that displays them must first log the access
/// in the ledger.
///
/// # Errors
/// The text cannot be decrypted.
pub fn claim(disputes: &DisputeStore, dispute: &Dispute) -> Result<Value, Error> {
    let mut claim = disputes.open(&dispute.body)?;
    claim["rejected_because"] = json!(reason(disputes, dispute)?);
    Ok(claim)
}

/// Decrypts the dispute's problem, proposed value and reasons, and logs in the ledger who viewed them and why.
///
/// # Errors
/// The dispute does not exist, no reason for viewing is given, or the database failed.
pub async fn reveal_claim(disputes: &DisputeStore, id: &str, by: &str, reason: &str) -> Result<Value, Fault> {
    super::open::validate_text(reason, "--reason")?;
    let dispute = find(&disputes.store, id).await?;
    let mut revealed = claim(disputes, &dispute).map_err(failed)?;
    let sql = "SELECT subscription, reason FROM dispute_receiver WHERE dispute_id = $1 AND reason <> ''";
    for row in disputes.store.read(sql, &[id.into()]).await.map_err(failed)? {
        revealed["waived_because"][row.str(0)] = disputes.open(row.str(1)).map_err(failed)?["reason"].take();
    }
    let mut tx = disputes.store.begin().await.map_err(failed)?;
    let body = json!({ "dispute": id, "what": "claim", "by": by, "role": "command", "reason": redact_numbers(reason) });
    let access = entry(Kind::Seen, dispute.about(), body);
    disputes.append_to_ledger(&mut tx, &[access]).await.map_err(failed)?;
    tx.commit().await.map_err(failed)?;
    Ok(revealed)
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
                   0, 0, '', 0, '220105' FROM {rows}";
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

    /// A dispute that was due on Friday must not be "overdue by 0" on Saturday.
    #[test]
    fn an_overdue_dispute_is_negative_on_a_non_working_day() {
        let day = |day: u8| Date::from_calendar_date(2017, time::Month::July, day).unwrap();
        assert_eq!([6, 7, 8, 9, 10, 11].map(|today| workdays_until(&[day(7)], day(today))[0]), [1, 0, -1, -1, -1, -2]);
    }

    #[test]
    fn computes_workdays_for_several_deadlines_at_once() {
        let day = |day: u8| Date::from_calendar_date(2017, time::Month::July, day).unwrap();
        // The 12th is a Wednesday.
        assert_eq!(workdays_until(&[17, 3, 12, 15, 9, 3].map(day), day(12)), [3, -7, 0, 2, -3, -7]);
        assert_eq!(workdays_left(&[Dispute::default()]), [0], "a dispute without a deadline");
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
