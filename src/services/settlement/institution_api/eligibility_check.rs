//! Eligibility checks by institutions, and the ledger entries that record each disclosure.

use std::{collections::BTreeSet, sync::Arc};

use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use time::Date;

use super::{Caller, InstitutionApi, contract::Contract, day_or_today, to_json};
use crate::{
    TOO_MANY,
    processing::{Error, request::text},
    snapshot::Snapshot,
};
use control::query_quota::{self, QuotaStatus};
use db::Tx;
use errors::Fault;
use ledger::arrival;
use ledger::{Entry, Kind, chain};
use model::{clock, event::unlike_numbers};

impl InstitutionApi {
    pub(super) async fn check(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let on = day_or_today(params, day_field(params))?;
        let contract = self.contract(caller, clock::today().min(on)).await?;
        let (number, snapshot) = self.look_up(&contract, params, on).await?;
        self.enforce_lookup_limit(caller, &number).await?;
        let mut response = self.settlements.with_remaining_caps(&number, &snapshot, on).await?;
        if contract.pharmacy {
            (response.category, response.reason) = (None, None);
            response.name.clear();
            // The snapshot version would reveal the reason: whether the hub knows the person, and has records of aid or of a
            // death.
            if !response.eligible {
                "none".clone_into(&mut response.snapshot);
            }
            response.cap_left.retain(|service, _| service == "pharmacy");
        }
        self.log_disclosure(caller, &snapshot).await?;
        Ok(to_json(&response))
    }

    /// Returns the normalized resident ID number from `params` and that patient's eligibility for medical aid on a date. For a
    /// pharmacy, a category without pharmacy aid is treated as no category, because any other response would reveal that the
    /// buyer receives aid.
    pub(super) async fn look_up(
        &self,
        contract: &Contract,
        params: &Map<String, Value>,
        on: Date,
    ) -> Result<(String, Arc<Snapshot>), Error> {
        let policy = self.settlements.policy()?;
        let (number, mut snapshot) = self.settlements.register.look_up(&text(params, "id_number")?, on).await?;
        let gets_nothing = |category| policy.rule(category, "pharmacy", Some(&snapshot.home), on).is_err();
        if contract.pharmacy && snapshot.category.is_some_and(gets_nothing) {
            Arc::make_mut(&mut snapshot).category = None;
        }
        Ok((number, snapshot))
    }

    /// Counts a resident ID number, known or not, towards the institution's daily limit of person lookups, and fails if that is
    /// exceeded. The limit exists because nothing proves that the patient is present.
    pub(super) async fn enforce_lookup_limit(&self, caller: &Caller, number: &str) -> Result<(), Error> {
        let Some(limit) = caller.persons_per_day else { return Ok(()) };
        let requester = format!("{}:{}", caller.partner, caller.institution);
        let id = self.settlements.hash.hex(&format!("asked/{requester}/{number}"));
        match Box::pin(query_quota::count(&self.settlements.store, &requester, "settlement", &id, limit.get())).await? {
            QuotaStatus::Within => {}
            QuotaStatus::Last => {
                tracing::warn!(code = %TOO_MANY, partner = %requester, "an institution has reached its daily limit of person lookups");
            }
            QuotaStatus::Exceeded => {
                let fault = Fault::new(TOO_MANY, "you have reached today's limit of person lookups");
                return Err(fault.hint("patients who are entitled can still be registered and settled").into());
            }
        }
        Ok(())
    }

    /// Logs in the ledger that an institution looked up a person's eligibility, unless the person is unknown. Call it before
    /// responding, because even a rejection discloses information.
    pub(super) async fn log_disclosure(&self, caller: &Caller, snapshot: &Snapshot) -> Result<(), Error> {
        if snapshot.person.is_empty() {
            return Ok(());
        }
        let mut tx = self.settlements.store.begin().await?;
        if Box::pin(self.log_disclosures_in(&mut tx, caller, "settlement", &[snapshot])).await? {
            tx.commit().await?;
        }
        Ok(())
    }

    /// Logs in the ledger chain `name` that an institution learned these persons' eligibility, once per person and day. Returns
    /// whether any entry was new. Call it last in the transaction, because it blocks other writers of that chain until commit.
    pub(super) async fn log_disclosures_in(
        &self,
        tx: &mut Tx,
        caller: &Caller,
        name: &str,
        snapshots: &[&Snapshot],
    ) -> Result<bool, Error> {
        let today = clock::iso_date(clock::today());
        // One entry per person, institution and day is enough to show who has the data.
        let row = |person: &str| {
            let digest = self.settlements.hash.hex(&format!("{}/{person}/{today}", caller.institution));
            (person.to_owned(), format!("told-{}", unlike_numbers(&Sha256::digest(digest)[..12])))
        };
        let rows: BTreeSet<_> = snapshots.iter().filter(|one| !one.person.is_empty()).map(|one| row(&one.person)).collect();
        if rows.is_empty() {
            return Ok(false);
        }
        let inserted = arrival::link_new_person_events(tx, &rows).await?;
        let entry = |event: String| Entry {
            kind: Kind::Delivered,
            body: json!({ "subscription": caller.partner, "purpose": "medical-assistance", "delivery": event, "institution": caller.institution }),
            event_id: event,
            system: "settlement".to_owned(),
            bookdate: today.clone(),
            dataset: "medical-settlement".to_owned(),
        };
        let entries: Vec<Entry> = inserted.into_iter().map(entry).collect();
        chain::append_shared(&self.settlements.keys.ledger, tx, name, &entries).await?;
        Ok(!entries.is_empty())
    }
}

/// Returns the name of the field that holds the date of an eligibility check. This is `admit_date`, as in all other calls, if
/// `date` is absent or null and `admit_date` is no placeholder. Otherwise it is `date`. Placeholders for "not yet admitted" are
/// blanks, zeros, `null` and years such as 0001 or 9999.
fn day_field(params: &Map<String, Value>) -> &'static str {
    let is_end = |text: &str| ["0001", "1753", "1899", "1900", "1970", "9999"].iter().any(|year| text.starts_with(year));
    let is_day = |text: &str| !is_end(text) && text.contains(|c: char| c.is_numeric() && c != '0');
    let admitted = params.get("admit_date").is_some_and(|day| day.as_str().map_or_else(|| is_day(&day.to_string()), is_day));
    if admitted && params.get("date").is_none_or(Value::is_null) { "admit_date" } else { "date" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_a_placeholder_admission_date() {
        let field = |day: Value| day_field(&Map::from_iter([("admit_date".to_owned(), day)]));
        for day in [json!("0001-01-01T00:00:00"), json!("9999-12-31"), json!("null"), json!(" "), json!(0), json!(null)] {
            assert_eq!(field(day.clone()), "date", "{day}");
        }
        assert_eq!(field(json!("2017-01-04")), "admit_date");
    }
}
