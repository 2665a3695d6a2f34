//! Lists and shows disputes.

use serde_json::{Value, json};
use time::Date;

use super::{
    DisputeStore, NO_DISPUTE, repository,
    storage::{About, entry, failed},
};
use db::{Error, Store};
use errors::Fault;
use ledger::Kind;
use model::{china::workday, clock};
use telemetry::log::redact_numbers;

pub use super::repository::{Dispute, Filter, Receiver, count_due, list, of_partner, receivers};

impl Dispute {
    /// Returns the event ID, system and dataset under which the dispute's ledger entries are filed.
    pub(super) fn about(&self) -> About<'_> {
        About { id: &self.event_id, system: &self.system, dataset: &self.dataset }
    }

    /// Returns the dispute's source system and dataset for a ledger entry that is filed under `id` instead of the disputed
    /// event's ID.
    pub(super) fn filed_under<'a>(&'a self, id: &'a str) -> About<'a> {
        About { id, ..self.about() }
    }

    /// The id of the disputed event as the partner that opened the dispute knows it.
    pub fn delivered_id(&self) -> &str {
        self.said.delivered_id.as_deref().unwrap_or(&self.event_id)
    }

    /// Returns whether the office that owns the disputed record has not answered by the deadline.
    pub fn is_overdue(&self) -> bool {
        matches!(self.state.as_str(), "opened" | "sent") && self.due_on < clock::iso_date(clock::today())
    }

    /// Returns the working days until the deadline, excluding today. The result is negative after the deadline.
    pub fn workdays_left(&self) -> i64 {
        workdays_left(std::slice::from_ref(self)).first().copied().unwrap_or_default()
    }
}

/// Returns for each dispute the working days left to answer it, excluding today, or a negative number after the deadline. Walks
/// the calendar only once, because a deadline may be years in the past.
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

/// Loads a dispute by ID.
///
/// # Errors
/// The dispute does not exist, or the database failed.
pub async fn find(store: &Store, id: &str) -> Result<Dispute, Fault> {
    repository::find(store, id)
        .await
        .map_err(failed)?
        .ok_or_else(|| Fault::new(NO_DISPUTE, "dispute not found").hint("`civilhub dispute list` shows the disputes"))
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
    for waiver in repository::waivers(&disputes.store, id).await.map_err(failed)? {
        revealed["waived_because"][waiver.subscription] =
            disputes.open(&waiver.encrypted_reason).map_err(failed)?["reason"].take();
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
}
