//! Backfill: sends the latest version of each record once to a partner that joined late or whose agreement was widened.
//!
//! Each record is republished to the router on its key's partition, addressed to that partner only. It therefore stays
//! ordered with new changes to the same object, and the router drops it if a newer version has arrived.

pub mod rekey;
pub mod repository;
mod sender;
mod throttle;

pub use repository::{BackfillJob, BackfillRequest, MAX_LISTED, list, pending};
pub use sender::BackfillSender;

use serde_json::{Value, json};
use time::Date;

use db::{Error, Store, Tx};
use ledger::{
    Kind,
    actor::{Actor, operator_entry},
    chain::append_shared,
};
use model::{
    agreements::{Agreements, Outgoing, agreement::DisclosureMode},
    clock,
    event::{Event, Occurrence},
};
use settings::keys::Keys;
use versions::latest;

impl BackfillJob {
    /// Returns whether this job is a rekey, which switches its partner from the source systems' record keys to opaque keys
    /// (pseudonyms).
    fn is_rekey(&self) -> bool {
        self.agreement == rekey::MARKER
    }

    /// Returns the day on which the job was requested, under which reconciliation counts its records.
    fn day(&self) -> String {
        clock::day_of(self.asked_at)
    }

    /// Returns why this backfill job must be aborted, or `None` if it can continue. The reasons are a missing partner file and
    /// an agreement that has expired or is not in force. Waiting would not help, because records that change in the meantime
    /// would reach the partner neither normally nor through this job.
    fn abort_reason(&self, agreements: &Agreements, today: Date) -> Option<&'static str> {
        let Some(partner) = agreements.partner(&self.partner) else { return Some("this process has no partner file for it") };
        if self.is_rekey() {
            // If a single dataset loses its agreement, that is detected when one of its records fails to move.
            return (!partner.is_in_force(today)).then_some("the partner has no agreement in force");
        }
        let recorded = partner.agreements.iter().filter(|one| one.when == DisclosureMode::Recorded);
        let mut selected = recorded.filter(|one| self.agreement.is_empty() || one.id == self.agreement);
        if selected.clone().any(|one| one.valid_to < today && clock::iso_date(one.valid_to) >= self.day()) {
            return Some("an agreement has expired since the backfill was requested");
        }
        (!selected.any(|one| one.is_valid(today))).then_some("the partner has no agreement in force")
    }
}

/// Creates a backfill job for a running hub to execute, and logs the operator `who` in the audit log. Returns the job's id, or
/// `None` if an identical job is already open.
///
/// # Errors
/// The database failed.
pub async fn create_job(store: &Store, keys: &Keys, request: &BackfillRequest, who: &str) -> Result<Option<String>, Error> {
    let mut tx = store.begin().await?;
    tx.lock_named(&format!("back-fills of {}", request.partner)).await?;
    let id = insert(&mut tx, keys, request, json!({ "who": who })).await?;
    tx.commit().await?;
    Ok(id)
}

/// Inserts a backfill job and writes an audit log entry for it that includes the fields of `body`. Returns the job's id, or
/// `None` if an identical job is already open. The caller must hold the partner's backfill lock.
async fn insert(tx: &mut Tx, keys: &Keys, request: &BackfillRequest, mut body: Value) -> Result<Option<String>, Error> {
    let BackfillRequest { partner, agreement, since } = request;
    let now = clock::millis();
    let id =
        Occurrence::derive(&partner.as_str().into(), &format!("backfill/{now}/{agreement}/{since}")).as_str()[..12].to_owned();
    if !repository::insert(tx, &id, request, now).await? {
        return Ok(None);
    }
    for (name, value) in [("backfill", &id), ("partner", partner), ("agreement", agreement), ("since", since)] {
        body[name] = value.as_str().into();
    }
    append_shared(&keys.ledger, tx, "operator", &[operator_entry(Kind::Replayed, "", body)]).await?;
    Ok(Some(id))
}

/// Stops a partner's open backfill jobs and returns their number. Records already sent are not withdrawn.
///
/// # Errors
/// The database failed.
pub async fn stop(store: &Store, partner: &str, by: Actor<'_>) -> Result<u64, Error> {
    let mut tx = store.begin().await?;
    let stopped = repository::stop_jobs_of(&mut tx, partner).await?;
    if stopped > 0 {
        by.record_decision(&mut tx, "", json!({ "decision": "backfill-stop", "partner": partner })).await?;
    }
    tx.commit().await.map(|()| stopped)
}

/// Counts the records that a backfill would send, by dataset and agreement. The `i64` is the number of records in the hub that
/// cannot be backfilled, because only their hash is stored.
///
/// # Errors
/// The database failed.
pub async fn preview(
    store: &Store,
    keys: &Keys,
    agreements: &Agreements,
    request: &BackfillRequest,
) -> Result<(Counts, i64), Error> {
    let (mut counts, mut after, last) = (Counts::new(), 0, latest::last(store).await?);
    while let Some((pack, events)) = latest::next(store, keys, after, last).await? {
        for event in events.into_iter().flatten().filter_map(|(_, event)| backfill_event(event, "preview", "", request)) {
            for outgoing in copies(agreements, &event) {
                *counts.entry((event.dataset().as_str().to_owned(), outgoing.agreement)).or_default() += 1;
            }
        }
        after = pack;
    }
    Ok((counts, latest::count_hash_only(store).await?))
}

/// Record counts by dataset and agreement.
pub type Counts = std::collections::BTreeMap<(String, String), u64>;

/// Turns a stored record into an event of backfill job `id`, addressed only to the requested partner and counted under `day` in
/// reconciliation. Returns `None` if the hub read the record before `request.since`.
fn backfill_event(event: Event, id: &str, day: &str, request: &BackfillRequest) -> Option<Event> {
    (event.bookdate >= request.since).then(|| Event {
        occurrence: Occurrence::derive(&event.id, &format!("backfill/{id}")),
        backfill: Some(format!("{id}/{}/{}", request.partner, request.agreement)),
        bookdate: day.to_owned(),
        traceparent: None,
        ..event
    })
}

/// Returns the deliveries that the router would create today for a record. For a `person` record, it first fills in the fields
/// that the router would add, because an agreement's `where` condition may refer to them.
fn copies(agreements: &Agreements, event: &Event) -> Vec<Outgoing> {
    if event.dataset_name() != "person" {
        return agreements.outgoing(event, clock::today());
    }
    let mut person = event.clone();
    person.complete_person();
    agreements.outgoing(&person, clock::today())
}

#[cfg(test)]
mod tests {
    use model::{agreements::keys::AgreementKeys, event::EventId};

    use super::*;

    /// A partner that receives only living persons must get the stored ones as well as new ones.
    #[test]
    fn stored_person_is_completed_before_the_where_condition() {
        let text = "slug = 'office'\nname = '单位'\n[transport]\nkind = 'mailbox'\n\
                    [[agreement]]\nid = 'living'\ndataset = 'person'\npurpose = 'statistics'\nlegal_basis = '…'\n\
                    valid_from = '2000-01-01'\nvalid_to = '2999-12-31'\ndivisions = ['22']\n\
                    where = { alive = true, 'source_refs.system' = 'tekun' }\nfields = { sex = 'plain' }\n";
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("office.toml"), text).unwrap();
        let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32])).unwrap();
        for (system, record, expected) in
            [("tekun", json!({}), 1), ("tekun", json!({ "alive": false }), 0), ("funeral", json!({}), 0)]
        {
            let person = Event::new(system, EventId::new("e1"), "person", record);
            assert_eq!(copies(&agreements, &person).len(), expected, "{system}");
        }
    }
}
