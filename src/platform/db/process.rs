//! The process registry: each hub process's role, last heartbeat, unacknowledged messages and loaded configuration.

use model::{china::keyed_hash::KeyedHash, clock};
use settings::{BusKind, keys::Keys};

use crate::repository::process::REDELIVERY_AFTER_MS;
pub use crate::repository::process::{
    Process, SILENT_MS, delete_expired, list, list_from_url, list_in, rejecting_queues, report_rejecting_queues, write_heartbeat,
};

/// The key in [`Process::plans`] for the digest of the encryption and signing keys.
pub const KEYS: &str = "keys";

/// The key in [`Process::plans`] for the time at which partner files were reloaded.
pub const RENEWED: &str = "partners.since";

/// Filters `processes` to those that may still be routing records: they have the router role, have not stopped, and sent a
/// heartbeat in the last minute. An embedded bus has one process at a time, so only the router with the latest heartbeat counts
/// there.
pub fn routers(mut processes: Vec<Process>, bus: BusKind) -> Vec<Process> {
    processes.retain(|process| process.covers("router"));
    if bus == BusKind::Embedded {
        processes.sort_by_key(|process| process.silent_ms);
        processes.truncate(1);
    }
    processes.retain(Process::may_route);
    processes
}

/// Returns a fingerprint of `keys`, derived from the ledger's public signing key. Each process reports it in its heartbeat
/// under [`KEYS`], so that processes with different keys can be detected.
pub fn digest_of(keys: &Keys) -> String {
    digest(&hash_of_plans(keys), &format!("{:?}", keys.ledger.verifying_key()))
}

/// Returns the hasher for configuration digests. It is keyed, so the digests reveal nothing to readers of the database.
pub fn hash_of_plans(keys: &Keys) -> KeyedHash {
    KeyedHash::new(&keys.derive("digests of plans"))
}

/// Returns the first 16 hex digits of the keyed hash of `text`, as a configuration digest for a process's heartbeat
/// ([`Process::plans`]). `hash` comes from [`hash_of_plans`].
pub fn digest(hash: &KeyedHash, text: &str) -> String {
    let mut digest = hash.hex(text);
    digest.truncate(16);
    digest
}

/// Returns whether a value that cannot be decrypted is damaged, and not just encrypted with newer keys.
///
/// That holds if `digest` is the only key fingerprint that the last day's `processes` report, and the value is over a minute
/// old. Its writer has then sent a heartbeat since `sealed_at`, the encryption time in Unix milliseconds.
pub fn is_damaged(processes: &[Process], digest: &str, sealed_at: i64) -> bool {
    let digests: Vec<&String> = processes.iter().filter_map(|process| process.plans.get(KEYS)).collect();
    !digests.is_empty() && digests.iter().all(|digests| *digests == digest) && sealed_at < clock::millis() - REDELIVERY_AFTER_MS
}

/// Returns whether a key rotation is in progress: some running process has different keys from the most recently started one. A
/// process counts as running if it has not stopped and sent a heartbeat in the last minute.
pub fn keys_differ(processes: &[Process]) -> bool {
    let with_keys = processes.iter().filter_map(|process| Some((process, process.plans.get(KEYS)?)));
    let last = with_keys.clone().max_by_key(|(process, _)| process.started_at).map(|(_, keys)| keys);
    with_keys.filter(|(process, _)| process.may_hold_messages()).any(|(_, keys)| Some(keys) != last)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn silent_process_may_hold_unreported_records_for_a_while() {
        let held = BTreeMap::from([("records.0".to_owned(), 40), ("deliver.bank".to_owned(), 7)]);
        let process = |silent_ms, ended| Process { held: held.clone(), prefetch: 100, silent_ms, ended, ..Process::default() };
        assert_eq!(process(1_000, false).unreported_records(), 0);
        assert_eq!(process(5_000, false).unreported_records(), 60);
        assert_eq!(process(5_000, true).unreported_records(), 0);
        assert_eq!(process(70_000, false).unreported_records(), 0, "the broker has redelivered its messages");
        assert!(process(5_000, false).is_alive() && !process(15_000, false).is_alive());
    }

    /// After a kill, backfills and replays must not wait for the previous owner of the embedded bus.
    #[test]
    fn embedded_bus_has_only_the_latest_router() {
        let process = |role: &str, silent_ms| Process { role: role.to_owned(), silent_ms, ..Process::default() };
        let all = vec![process("all", 6_000), process("api", 0), process("all", 500)];
        let heartbeat_ages = |bus| routers(all.clone(), bus).iter().map(|process| process.silent_ms).collect::<Vec<_>>();
        assert_eq!([heartbeat_ages(BusKind::Embedded), heartbeat_ages(BusKind::Rabbitmq)], [vec![500], vec![6_000, 500]]);
    }

    /// A replay must wait for such a router, which would park the records again under its old agreements.
    #[test]
    fn router_with_a_late_heartbeat_may_still_route() {
        let may =
            |role: &str, silent_ms, ended| Process { role: role.to_owned(), silent_ms, ended, ..Process::default() }.may_route();
        assert!(may("router", 15_000, false) && may("all", 15_000, false));
        assert!(!may("router", 70_000, false) && !may("router", 0, true) && !may("api", 0, false));
    }
}
