//! Data access helpers for console pages: which values may be shown or searched for, and the audit log entries that record
//! who viewed personal data.

use std::{collections::BTreeMap, sync::Weak, time::Duration};

use serde_json::{Value, json};

use super::{
    Console, NOT_FOUND, PERSONAL_SEARCH,
    typed_input::{X_LOOKALIKES, normalize_input},
    viewer::Viewer,
};
use db::Store;
use errors::Fault;
use ledger::{
    Entry, Kind, chain,
    line::{self, LedgerRow},
};
use model::{
    china::{resident_id::ResidentId, text},
    clock,
    event::in_groups,
};
use telemetry::log::redact_numbers;

/// Name of the console's hash chain in the ledger.
pub(super) const CHAIN: &str = "console";
/// Pause between name indexing runs when idle. `BUSY_PAUSE` is the pause while more work is pending.
const IDLE_PAUSE: Duration = Duration::from_secs(10);
const BUSY_PAUSE: Duration = Duration::from_millis(20);
/// Time, in milliseconds, within which repeated views of a person's masked file count as one access.
const ACCESS_DEDUP_MILLIS: i64 = 10 * 60 * 1000;

/// An access to personal data, to be written to the audit log before the data is shown.
#[derive(Clone, Copy)]
pub(super) struct DataAccess<'a> {
    /// The kind of data: `record`, `claim`, `review` or `citizen`. It is `masked` for a person's file viewed without a
    /// reason.
    pub what: &'a str,
    /// The event ID or the person key.
    pub about: &'a str,
    pub system: &'a str,
    pub dataset: &'a str,
}

/// Returns the not-found error. It does not reveal whether the item exists outside the viewer's divisions.
pub(super) fn not_found() -> Fault {
    Fault::new(NOT_FOUND, "no such item exists in your divisions")
}

/// Formats a record's key in its source system for display, hiding any resident ID number in it. Events already hide such keys,
/// so this is a second safeguard.
pub(super) fn shown_key(key: &str) -> String {
    in_groups(model::china::key::for_display(key))
}

/// Returns whether a search term is personal data: an ID number or a mobile number.
pub(super) fn is_personal(term: &str) -> bool {
    let term = text::compact_upper(&normalize_input(term), term.len()).replace(X_LOOKALIKES, "X");
    let bytes = term.as_bytes();
    let valid =
        |length: usize| bytes.windows(length).any(|run| std::str::from_utf8(run).is_ok_and(|run| ResidentId::parse(run).is_ok()));
    let mobile = matches!(bytes, [b'1', b'3'..=b'9', ..]) && term.len() == 11 && bytes.iter().all(u8::is_ascii_digit);
    mobile || valid(18) || term.len() == 15 && valid(15)
}

/// Rejects a search term that is a resident ID number or a mobile number, because the result would reveal who is in the hub.
pub(super) fn refuse_personal(term: &str) -> Result<(), Fault> {
    if is_personal(term) {
        return Err(personal_search_error());
    }
    Ok(())
}

pub(super) fn personal_search_error() -> Fault {
    Fault::new(PERSONAL_SEARCH, "searching by personal data is not allowed").hint("use the case number")
}

impl Console {
    /// Writes one audit log entry per item in `accesses`, saying that `viewer` is about to see that personal data and why.
    /// Entries are separate because a person may ask who saw their data. Callers must show nothing unless this succeeds.
    pub(super) async fn audit_access(&self, viewer: &Viewer, accesses: &[DataAccess<'_>], reason: &str) -> Result<(), Fault> {
        let reason = redact_numbers(reason);
        let entry = |access: &DataAccess<'_>| Entry {
            kind: Kind::Seen,
            event_id: access.about.to_owned(),
            system: access.system.to_owned(),
            bookdate: clock::iso_date(clock::today()),
            dataset: access.dataset.to_owned(),
            body: json!({ "what": access.what, "by": viewer.name, "role": viewer.role.as_str(), "reason": reason }),
        };
        let entries: Vec<Entry> = accesses.iter().map(entry).collect();
        let _guard = self.ledger_lock.lock().await;
        self.append(&entries).await.map_err(|error| error.fault())
    }

    async fn append(&self, entries: &[Entry]) -> Result<(), db::Error> {
        let mut tx = self.hub.store.begin().await?;
        chain::append_shared(&self.hub.keys.ledger, &mut tx, CHAIN, entries).await?;
        tx.commit().await
    }
}

/// Background loop that keeps the name index of persons up to date. It ends when the console is dropped.
pub(super) async fn run_name_indexing(console: Weak<Console>) {
    loop {
        let Some(console) = console.upgrade() else { return };
        let more = match console.stewardship() {
            Ok(service) => service.index.index_names().await.unwrap_or_else(|error| {
                tracing::debug!(%error, "cannot index persons by name");
                false
            }),
            Err(_) => return,
        };
        drop(console);
        tokio::time::sleep(if more { BUSY_PAUSE } else { IDLE_PAUSE }).await;
    }
}

/// Returns whether the audit log shows that the account `name` accessed the person with the person index key `key` in the last
/// ten minutes. This avoids duplicate entries, since every sort and export reloads the page.
pub(super) async fn has_recent_access(store: &Store, name: &str, key: &str) -> Result<bool, db::Error> {
    let bodies = ledger::repository::chains::access_bodies_since(store, key, clock::millis() - ACCESS_DEDUP_MILLIS).await?;
    Ok(bodies.iter().any(|body| serde_json::from_str::<Value>(body).is_ok_and(|body| body["by"] == name)))
}

/// Returns the administrative division code of each event, keyed by event ID, as the router wrote it to the audit log. Events
/// without such an entry are omitted.
pub(super) async fn divisions(store: &Store, events: &[&str]) -> Result<BTreeMap<String, String>, db::Error> {
    let division = |line: LedgerRow| Some((line.body_json()["division"].as_str()?.to_owned(), line.event_id));
    let divisions = line::received(store, events).await?.into_iter().filter_map(division);
    Ok(divisions.map(|(division, event)| (event, division)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_personal_data_in_search_terms() {
        for term in ["220171197001010053", "x220171197001010053x", "２２０１７１１９７００１０１００５３", "13800001111"]
        {
            assert!(is_personal(term), "{term}");
        }
        assert!(is_personal("220171 19700101\u{200b}0053"), "as it was pasted");
        assert!(is_personal("\u{202d}13904310007\u{202c}"), "as copied from a phone");
        assert!(is_personal("22017119350412058×"), "a multiplication sign instead of X");
        for term in ["HD2017062000000001", "5500027", "SQ22017100000001", "11000012345", "123456789012345678", "张伟", ""] {
            assert!(!is_personal(term), "{term}");
        }
    }

    /// Shifted columns can put a name into the key.
    #[test]
    fn personal_key_is_masked_on_every_page() {
        assert_eq!(["王芳", "13800001111", "R1"].map(shown_key), ["***", "***", "R1"]);
        let body = dead_letters::masked(json!({ "subject": "王芳", "data": { "record": {} } }).to_string().as_bytes(), true, &[]);
        assert_eq!(body["subject"], "***");
    }

    /// The hash would confirm guesses of a name and ID number.
    #[test]
    fn masked_event_hides_its_content_hash() {
        let event = json!({ "contenthash": "ab".repeat(32), "data": { "record": { "name": "王芳" } } });
        assert_eq!(dead_letters::masked(event.to_string().as_bytes(), true, &[])["contenthash"], "***");
    }
}
