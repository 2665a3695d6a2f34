//! Finds leftovers of source systems that are no longer read: records that still grant assistance, and deletions that will
//! never be carried out.

use std::{collections::BTreeMap, sync::Arc};

use super::{Category::Sources, Check, Finding, history::query_database, repository};
use adapter::{repository::polling, spec::AdapterSpec};
use db::{Error, Store};
use errors::Code;
use model::clock;
use settings::Config;
use sources::repository::loads::{self, SourceObjectName};

/// Error code: a disconnected system still has assistance records, or a full load with pending deletions.
pub const RETIRED: Code = Code::new(8279);

pub(super) fn check(config: &Config, adapters: &[Arc<AdapterSpec>]) -> Check {
    let objects = |spec: &AdapterSpec| -> Vec<String> { spec.objects.iter().map(|object| object.name.clone()).collect() };
    let read: BTreeMap<String, Vec<String>> =
        adapters.iter().map(|spec| (spec.slug.as_str().to_owned(), objects(spec))).collect();
    let url = config.store_url();
    Check::with_database(Sources, "systems that are not read", async move {
        query_database(&url, move |store| inspect(store, read)).await
    })
}

/// Warns about assistance records and pending deletions that belong to sources which are no longer read. `read` maps each
/// connected source system to its objects (tables, endpoints or file patterns).
async fn inspect(store: Store, read: BTreeMap<String, Vec<String>>) -> Result<Vec<Finding>, Error> {
    // A process with different settings may still be reading a system.
    let polled = polling::systems_polled_after(&store, clock::millis() - clock::DAY_MS).await?;
    let is_retired = |system: &str| !read.contains_key(system) && !polled.iter().any(|polled| polled == system);
    let mut findings = Vec::new();
    let mut retired = repository::systems_ever_read(&store).await?;
    retired.retain(|system| is_retired(system));
    // Counting scans a whole index, so skip it unless a system is disconnected.
    let aid =
        if retired.is_empty() { Vec::new() } else { versions::repository::facts::assistance_counts_by_system(&store).await? };
    for (system, records) in aid {
        if retired.contains(&system) {
            let message = format!(
                "source `{system}` is not connected, but settlement and supervision still use {records} of its assistance \
                 records"
            );
            let hint = "connect it again. To retire it, delete its records first (manual: install, \"Retire a system\")";
            findings.push(Finding::warn(Sources, RETIRED, message, hint));
        }
    }
    for SourceObjectName { system, object } in loads::objects_with_pending_deletions(&store).await? {
        if is_retired(&system) || read.get(&system).is_some_and(|objects| !objects.contains(&object)) {
            let message = format!(
                "a full load of source `{system}`, object `{object}`, has pending deletions, but that object is no \
                     longer read"
            );
            let hint = "connect the system with that object until `civilhub adapter load list` shows the load as `done`";
            findings.push(Finding::warn(Sources, RETIRED, message, hint));
        }
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hospitals still settle by a retired system's entitlements, and its released load stays in `deleting`.
    #[tokio::test]
    async fn reports_unread_systems_with_assistance_or_pending_deletions() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let load = "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, \
                    deleted, at, note) VALUES ($1, 'A', 'x', 'A', '', $2, 0, '', 0, 0, 0, 0, 0, 0, '')";
        let fact = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
                    VALUES ($1, 'welfare-entitlement', $1, '', '', '', 0, '', 0, 0, $2)";
        for (system, state, deleted) in [
            ("read", "deleting", 0_i64),
            ("elsewhere", "deleting", 0),
            ("renamed", "deleting", 0),
            ("retired", "deleting", 0),
            ("emptied", "done", 1),
        ] {
            store.write(load, &[system.into(), state.into()]).await.unwrap();
            store.write(fact, &[system.into(), deleted.into()]).await.unwrap();
        }
        let polls = "INSERT INTO source_turn (system, at, since, reason) VALUES ('elsewhere', $1, 0, ''), ('retired', 1, 0, '')";
        store.write(polls, &[clock::millis().into()]).await.unwrap();
        let read = [("read", "A"), ("renamed", "B")].map(|(system, object)| (system.to_owned(), vec![object.to_owned()]));
        let findings = inspect(store, BTreeMap::from(read)).await.unwrap();
        let reported: Vec<&str> = findings.iter().filter_map(|finding| finding.message.split(',').next()).collect();
        assert_eq!(
            reported,
            ["source `retired` is not connected", "a full load of source `renamed`", "a full load of source `retired`"]
        );
    }
}
