//! Record search: by source key, by case or service request number, or the most recent records. Each result includes its
//! processing state.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    Console,
    access::{refuse_personal, shown_key},
    pickup_status,
    receivers::{self, ReceiverState},
    typed_input::normalize_input,
    viewer::Viewer,
};
use adapter::spec::AdapterSpec;
use community::partners::PLATFORM;
use db::Store;
use errors::Fault;
use ledger::{
    Kind,
    line::{self, LedgerRow},
};
use model::{
    agreements::partner::Partner,
    china::{keyed_hash::KeyedHash, resident_id::has_identity_number},
    event::without_groups,
};
use versions::repository::{
    facts::{CaseFact, facts_of_case},
    objects::{ObjectEvent, latest_events_of_objects},
};

/// Maximum number of records read for one case, across all divisions.
const MAX_RECORDS_PER_CASE: i64 = 1_000;
/// Maximum number of recent records listed.
const MAX_HITS: usize = 50;
/// Number of ledger rows read per router chain to find the recent records.
const NEWEST: i64 = 200;

/// A record in a search result.
#[derive(Debug, Clone, Default)]
pub(super) struct Hit {
    pub event_id: String,
    pub object_id: String,
    pub system: String,
    pub dataset: String,
    /// The record's key in its source system.
    pub subject: String,
    pub division: String,
    /// The latest processing step, with its time in `at`. Data accesses and identity reviews do not count as steps.
    pub last: String,
    pub at: i64,
    pub receivers: Vec<ReceiverState>,
}

/// The ledger entry kinds that describe a record's processing state.
const STEPS: [Kind; 10] = [
    Kind::Received,
    Kind::Dispatched,
    Kind::Delivered,
    Kind::Rejected,
    Kind::Parked,
    Kind::Flagged,
    Kind::Superseded,
    Kind::Duplicate,
    Kind::Replayed,
    Kind::Discarded,
];
/// Returns the event `subject` values to search for, given a record's `key` in its source system. That is the key itself, or
/// its keyed hash if it contains a resident ID number. A key of 64 hex digits may already be such a hash, so it is also
/// returned unchanged.
fn subjects(key: &str, hash: &KeyedHash) -> Vec<String> {
    if !has_identity_number(key) {
        return vec![key.to_owned()];
    }
    let mut subjects = vec![hash.hex(key)];
    if key.len() == 64 && key.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        subjects.push(key.to_owned());
    }
    subjects
}

/// Returns other spellings of a search term to try as record keys, so that `1234 5678` also finds `12345678`. The first removes
/// only the spaces that the console inserts for display, and the second all spaces between digits. Duplicates and the term
/// itself are omitted.
fn ungrouped(term: &str) -> Vec<String> {
    let is_digit = |c: char| c.is_ascii_digit();
    let mut joined = String::with_capacity(term.len());
    for (index, part) in term.split(' ').enumerate() {
        let continues = joined.ends_with(is_digit) && part.starts_with(is_digit);
        if index > 0 && !continues {
            joined.push(' ');
        }
        joined.push_str(part);
    }
    let mut keys = vec![without_groups(term), joined];
    keys.dedup();
    keys.retain(|key| key != term);
    keys
}

/// Sorts results newest first and keeps each event once, since a source may have sent it again.
fn newest_first(mut hits: Vec<Hit>) -> Vec<Hit> {
    hits.sort_by(|a, b| b.at.cmp(&a.at).then_with(|| a.event_id.cmp(&b.event_id)));
    let mut seen = BTreeSet::new();
    hits.retain(|hit| seen.insert(hit.event_id.clone()));
    hits
}

/// Derives each event's latest processing step and its state at each receiver from the audit log rows `lines`, by event ID.
async fn processing_states(store: &Store, lines: Vec<LedgerRow>) -> Result<BTreeMap<String, Hit>, db::Error> {
    let lines: Vec<_> =
        lines.iter().filter(|line| STEPS.iter().any(|kind| line.is(*kind))).map(|line| (line, line.body_json())).collect();
    let mut events: BTreeMap<&str, (Hit, Vec<receivers::Entry<'_>>)> = BTreeMap::new();
    for (line, body) in &lines {
        let (hit, entries) = events.entry(&line.event_id).or_default();
        (hit.last, hit.at, hit.dataset) = (line.kind.clone(), line.at, line.dataset.clone());
        if line.is(Kind::Received) {
            let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
            (hit.division, hit.subject) = (text("division"), text("subject"));
        }
        entries.push((&line.kind, line.at, body));
    }
    let with_receivers = |(event, (hit, entries)): (&str, (Hit, Vec<_>))| {
        (event.to_owned(), Hit { receivers: receivers::states(&entries), ..hit })
    };
    let mut hits: BTreeMap<String, Hit> = events.into_iter().map(with_receivers).collect();
    let deliveries: Vec<String> =
        hits.values().flat_map(|hit| &hit.receivers).map(|receiver| receiver.delivery.clone()).collect();
    let unfetched = pickup_status::unfetched(store, deliveries.iter().map(String::as_str)).await?;
    hits.values_mut().for_each(|hit| receivers::mark_unfetched(&mut hit.receivers, &unfetched));
    Ok(hits)
}

/// Returns search results for the source records that make up the citizen's service request `id`, which has no console page of
/// its own.
async fn of_matter(store: &Store, id: &str) -> Result<Vec<Hit>, db::Error> {
    let records = community::records_of_matter(store, id, MAX_RECORDS_PER_CASE).await?;
    let hit = |community::MatterRecord { event_id, object_id, system }| Hit { event_id, object_id, system, ..Hit::default() };
    Ok(records.into_iter().map(hit).collect())
}

impl Console {
    /// Finds the records in the viewer's division with exactly this source system key, case number or service request ID, using
    /// indexes. The `bool` is true if the case may have more records than were read.
    ///
    /// # Errors
    /// The search term is personal data. A match would reveal who is in the hub.
    pub(super) async fn find(&self, viewer: &Viewer, key: &str) -> Result<(Vec<Hit>, bool), Fault> {
        // Try the term unchanged first, because a source key may contain full-width characters.
        let (found, normalized) = (self.find_exactly(viewer, key).await?, normalize_input(key));
        if found.0.is_empty() && normalized != key && !normalized.is_empty() {
            self.find_exactly(viewer, &normalized).await
        } else {
            Ok(found)
        }
    }

    async fn find_exactly(&self, viewer: &Viewer, key: &str) -> Result<(Vec<Hit>, bool), Fault> {
        refuse_personal(key)?;
        let mut hits = self.by_subject(key).await.map_err(|error| error.fault())?;
        for other in ungrouped(key) {
            if hits.is_empty() {
                hits = self.by_subject(&other).await.map_err(|error| error.fault())?;
            }
        }
        let case = KeyedHash::new(&self.hub.keys.hmac).hex(key)[..32].to_owned();
        let facts = facts_of_case(&self.hub.store, &case, MAX_RECORDS_PER_CASE).await.map_err(|error| error.fault())?;
        let is_truncated = i64::try_from(facts.len()) == Ok(MAX_RECORDS_PER_CASE);
        for CaseFact { event_id, object_id, system, dataset, subject } in facts {
            if hits.iter().all(|hit| hit.object_id != object_id) {
                hits.push(Hit { event_id, object_id, system, dataset, subject, ..Hit::default() });
            }
        }
        hits.extend(of_matter(&self.hub.store, key).await.map_err(|error| error.fault())?);
        Ok((self.complete(viewer, hits).await.map_err(|error| error.fault())?, is_truncated))
    }

    /// Returns up to `MAX_HITS` of the records that the routers received most recently, newest first, limited to the viewer's
    /// division.
    pub(super) async fn newest(&self, viewer: &Viewer) -> Result<Vec<Hit>, db::Error> {
        let (store, mut hits) = (&self.hub.store, Vec::new());
        for chain in ledger::repository::chains::router_chain_names(store).await? {
            let rows = ledger::page::before(store, &chain, i64::MAX, NEWEST).await?;
            let received = rows.into_iter().filter(|row| row.kind == Kind::Received.as_str());
            hits.extend(received.map(|row| Hit { event_id: row.event_id, system: row.system, at: row.at, ..Hit::default() }));
        }
        let mut hits = self.complete(viewer, newest_first(hits)).await?;
        hits.truncate(MAX_HITS);
        Ok(hits)
    }

    /// Fills in each search result's latest processing step and division from the audit log, hides resident ID numbers in its
    /// key, and removes results outside the viewer's division.
    async fn complete(&self, viewer: &Viewer, mut hits: Vec<Hit>) -> Result<Vec<Hit>, db::Error> {
        let lines = line::of(&self.hub.store, hits.iter().map(|hit| &hit.event_id)).await?;
        let states = processing_states(&self.hub.store, lines).await?;
        for hit in &mut hits {
            let Some(states) = states.get(&hit.event_id) else { continue };
            (hit.last, hit.at, hit.division) = (states.last.clone(), states.at, states.division.clone());
            hit.receivers.clone_from(&states.receivers);
            if hit.subject.is_empty() {
                (hit.dataset, hit.subject) = (states.dataset.clone(), states.subject.clone());
            }
            hit.subject = shown_key(&hit.subject);
        }
        hits.retain(|hit| viewer.sees(&hit.division));
        Ok(hits)
    }

    /// Returns a search result for the latest version of every record, in any source system and dataset, whose key in its
    /// source is `key`.
    async fn by_subject(&self, key: &str) -> Result<Vec<Hit>, db::Error> {
        let subjects = subjects(key, &KeyedHash::new(&self.hub.keys.hmac));
        let mut objects = BTreeMap::new();
        for (system, dataset) in sources(&self.hub.adapters, self.hub.agreements.partners()) {
            for subject in &subjects {
                for id in self.hub.objects(system, dataset, subject) {
                    objects.insert(id, (system.to_owned(), dataset.to_owned(), subject.clone()));
                }
            }
        }
        // The settlement service is a source without an adapter, and does not hash its keys.
        let (settlement, dataset) = ("settlement", "medical-settlement");
        for id in self.hub.objects(settlement, dataset, key) {
            objects.insert(id, (settlement.to_owned(), dataset.to_owned(), key.to_owned()));
        }
        let ids: Vec<&str> = objects.keys().map(String::as_str).collect();
        let found = latest_events_of_objects(&self.hub.store, &ids).await?;
        let hit = |ObjectEvent { object_id, event_id }| {
            let (system, dataset, subject) = objects.get(&object_id).cloned().unwrap_or_default();
            Hit { event_id, object_id, system, dataset, subject, ..Hit::default() }
        };
        Ok(found.into_iter().map(hit).collect())
    }
}

/// Returns every (source system, dataset) pair from which the hub receives records: through adapters, partners' bulk uploads,
/// and external platforms that submit citizens' service requests.
fn sources<'a>(adapters: &'a [Arc<AdapterSpec>], partners: &'a [Partner]) -> BTreeSet<(&'a str, &'a str)> {
    let mut sources = BTreeSet::new();
    for spec in adapters {
        let datasets = spec.objects.iter().flat_map(|object| &object.datasets);
        sources.extend(datasets.map(|dataset| (spec.slug.as_str(), dataset.as_str())));
    }
    for partner in partners {
        sources.extend(partner.sends.keys().map(|dataset| (partner.slug.as_str(), dataset.as_str())));
        let systems = partner.codes.iter().filter(|_| partner.may(PLATFORM)).filter_map(|code| code.split('/').next());
        sources.extend(systems.map(|system| (system, "service-request")));
    }
    sources
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::agreements::{Agreements, keys::AgreementKeys};

    /// A request that a platform submitted must be found by its number.
    #[test]
    fn sources_include_data_that_partners_submit() {
        let keys = AgreementKeys::new([1; 32]).with_lookup(|_| None);
        let mut partners = Agreements::load("../../../config/partners".as_ref(), &keys).unwrap().partners().to_vec();
        partners[0].sends.insert("donation".to_owned(), "donation_no".to_owned());
        let found = sources(&[], &partners);
        for source in
            [("internet-plus", "service-request"), ("smart-community", "service-request"), (&partners[0].slug, "donation")]
        {
            assert!(found.contains(&source), "{source:?}: {found:?}");
        }
        assert!(!found.contains(&("01", "service-request")), "a department code is not a system");
    }

    #[test]
    fn key_matches_with_any_digit_grouping() {
        assert_eq!(ungrouped("JZ220605 20261030 0003"), ["JZ220605202610300003"]);
        assert_eq!(ungrouped("JZ2206 0520 2610 3000 03"), ["JZ220605202610300003"]);
        assert_eq!(ungrouped("07 2224 0100 0000 0096"), ["07 2224010000000096", "072224010000000096"]);
        assert_eq!(ungrouped("12 34 a  5"), ["1234 a  5"]);
        assert!(ungrouped("R 1").is_empty());
    }

    /// About one hashed key in 130 looks like it contains an ID number, and must not only be hashed again.
    #[test]
    fn hashed_key_is_also_searched_unchanged() {
        let (hash, key) = (KeyedHash::new(b"test"), "tk-220171197001010053");
        let hidden = format!("a123456789012345{}", "b".repeat(48));
        assert_eq!(subjects(&hidden, &hash), [hash.hex(&hidden), hidden.clone()]);
        assert_eq!(subjects(key, &hash), [hash.hex(key)]);
        assert_eq!(subjects("R1", &hash), ["R1"]);
    }

    /// Departments and overdue alerts refer to a service request by its `matter` number.
    #[tokio::test]
    async fn matter_number_finds_its_request_records() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO service_request (object_id, system, request_no, origin_no, person, item, division, status, score, first_at, \
                   said_at, accepted_at, completed_at, sequence, event_id, named, record, matter, link, news, noted_at) \
                   VALUES ($1, 'assist-hall', '', '', '', '', '', '', 0, 0, 0, 0, 0, 0, $1, 0, '', $2, '', 0, 0)";
        for (event, matter) in [("a", "sm_1"), ("b", "sm_2"), ("c", "sm_1")] {
            store.write(sql, &[event.into(), matter.into()]).await.unwrap();
        }
        let events: Vec<String> = of_matter(&store, "sm_1").await.unwrap().into_iter().map(|hit| hit.event_id).collect();
        assert_eq!(events, ["a", "c"]);
    }

    /// This holds even if another event came in between.
    #[test]
    fn resent_event_is_listed_once() {
        let hits = [("a", 1), ("b", 2), ("a", 3)].map(|(id, at)| Hit { event_id: id.to_owned(), at, ..Hit::default() });
        let listed: Vec<i64> = newest_first(hits.into()).iter().map(|hit| hit.at).collect();
        assert_eq!(listed, [3, 2]);
    }
}
