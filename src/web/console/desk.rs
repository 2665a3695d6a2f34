//! What the pages look up and write: what may be seen and searched for, and the row of the ledger that says who saw personal values.

use std::{collections::BTreeMap, sync::Weak, time::Duration};

use serde_json::{Value, json};

use super::{
    Console, NOT_THERE, PERSONAL_WORD,
    form::{TENS, typed},
    session::Viewer,
};
use affairs::supervise::work;
use base::{
    clock,
    domain::{resident_id::ResidentId, text},
    envelope::in_groups,
    error::Fault,
    telemetry::log::blank_numbers,
};
use store::{
    Store,
    ledger::{
        Entry, Kind, chain,
        line::{self, Line},
    },
};

/// Name of the console's chain.
pub(super) const CHAIN: &str = "console";
/// Pauses between two looks for persons that have changed.
const NAMES_EVERY: Duration = Duration::from_secs(10);
const BRIEFLY: Duration = Duration::from_millis(20);
/// How long the pages of a masked file count as one look.
const ONE_LOOK_MILLIS: i64 = 10 * 60 * 1000;

/// What somebody is about to see.
#[derive(Clone, Copy)]
pub(super) struct Sight<'a> {
    /// `record`, `claim`, `review` or `citizen`; `masked` for the file of a person without a reason.
    pub what: &'a str,
    /// Id of the event, or key of the person.
    pub about: &'a str,
    pub system: &'a str,
    pub dataset: &'a str,
}

/// Nothing of that name that this viewer may see; whether there is one elsewhere is not told.
pub(super) fn not_there() -> Fault {
    Fault::new(NOT_THERE, "there is nothing of that name in your divisions")
}

/// The source's own key as it may be shown: events hide one with an identity number in it, and this is the second guard.
pub(super) fn shown_key(key: &str) -> String {
    in_groups(base::domain::key::shown(key))
}

/// Whether a search word is a value of a person: an identity number, or a mobile number.
pub(super) fn is_personal(word: &str) -> bool {
    let word = text::compact_upper(&typed(word), word.len()).replace(TENS, "X");
    let bytes = word.as_bytes();
    let valid =
        |length: usize| bytes.windows(length).any(|run| std::str::from_utf8(run).is_ok_and(|run| ResidentId::parse(run).is_ok()));
    let mobile = matches!(bytes, [b'1', b'3'..=b'9', ..]) && word.len() == 11 && bytes.iter().all(u8::is_ascii_digit);
    mobile || valid(18) || word.len() == 15 && valid(15)
}

/// Refuses a search by a value of a person: the answer would tell who is in the hub.
pub(super) fn refuse_personal(word: &str) -> Result<(), Fault> {
    if is_personal(word) {
        return Err(refusal());
    }
    Ok(())
}

pub(super) fn refusal() -> Fault {
    Fault::new(PERSONAL_WORD, "nothing is searched by personal values").hint("use the number of the case")
}

impl Console {
    /// Writes down who is about to see what, and why: a row each, for each person may ask who saw the data. Nothing is shown
    /// unless all of it has been stored.
    pub(super) async fn saw(&self, viewer: &Viewer, sights: &[Sight<'_>], reason: &str) -> Result<(), Fault> {
        let reason = blank_numbers(reason);
        let entry = |sight: &Sight<'_>| Entry {
            kind: Kind::Seen,
            event_id: sight.about.to_owned(),
            system: sight.system.to_owned(),
            bookdate: clock::iso_date(clock::today()),
            dataset: sight.dataset.to_owned(),
            body: json!({ "what": sight.what, "by": viewer.name, "role": viewer.role.as_str(), "reason": reason }),
        };
        let entries: Vec<Entry> = sights.iter().map(entry).collect();
        let _turn = self.writing.lock().await;
        self.append(&entries).await.map_err(|error| error.fault())
    }

    async fn append(&self, entries: &[Entry]) -> Result<(), store::Error> {
        let mut tx = self.hub.store.begin().await?;
        chain::note(&self.hub.keys.ledger, &mut tx, CHAIN, entries).await?;
        tx.commit().await
    }
}

/// Keeps persons filed by name, and alerts of earlier versions by their last day, until the console is dropped.
pub(super) async fn file_names(console: Weak<Console>) {
    loop {
        let Some(console) = console.upgrade() else { return };
        let more = match console.desk() {
            Ok(desk) => desk.index.file_names().await.unwrap_or_else(|error| {
                tracing::debug!(%error, "persons could not be filed by name");
                false
            }),
            Err(_) => return,
        };
        let undated = work::date(&console.hub.store).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "alerts could not be dated");
            false
        });
        drop(console);
        tokio::time::sleep(if more || undated { BRIEFLY } else { NAMES_EVERY }).await;
    }
}

/// Whether the ledger has a look of this officer at a person from the last minutes: each sorting and each export asks for the page again.
pub(super) async fn has_looked(store: &Store, name: &str, key: &str) -> Result<bool, store::Error> {
    let sql = "SELECT body FROM ledger WHERE event_id = $1 AND kind = 'seen' AND at > $2";
    let rows = store.read(sql, &[key.into(), (clock::millis() - ONE_LOOK_MILLIS).into()]).await?;
    Ok(rows.iter().any(|row| serde_json::from_str::<Value>(row.str(0)).is_ok_and(|body| body["by"] == name)))
}

/// The division of each event, as the router counted it.
pub(super) async fn divisions(store: &Store, events: &[&str]) -> Result<BTreeMap<String, String>, store::Error> {
    let division = |line: Line| Some((line.said()["division"].as_str()?.to_owned(), line.event_id));
    let divisions = line::received(store, events).await?.into_iter().filter_map(division);
    Ok(divisions.map(|(division, event)| (event, division)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn personal_values_are_no_search_words() {
        for word in ["220171197001010053", "x220171197001010053x", "２２０１７１１９７００１０１００５３", "13800001111"]
        {
            assert!(is_personal(word), "{word}");
        }
        assert!(is_personal("220171 19700101\u{200b}0053"), "as it was pasted");
        assert!(is_personal("\u{202d}13904310007\u{202c}"), "as a telephone gives it");
        assert!(is_personal("22017119350412058×"), "the sign of multiplication for the X");
        for word in ["HD2017062000000001", "5500027", "SQ22017100000001", "11000012345", "123456789012345678", "张伟", ""] {
            assert!(!is_personal(word), "{word}");
        }
    }

    /// Shifted columns made a name the key, and every viewer read it.
    #[test]
    fn a_key_that_is_personal_is_shown_by_no_page() {
        assert_eq!(["王芳", "13800001111", "R1"].map(shown_key), ["***", "***", "R1"]);
        let body = store::dead::masked(json!({ "subject": "王芳", "data": { "record": {} } }).to_string().as_bytes(), true, &[]);
        assert_eq!(body["subject"], "***");
    }

    /// Guesses of name and identity number could be tried against it.
    #[test]
    fn a_masked_event_has_no_hash_of_its_record() {
        let event = json!({ "contenthash": "ab".repeat(32), "data": { "record": { "name": "王芳" } } });
        assert_eq!(store::dead::masked(event.to_string().as_bytes(), true, &[])["contenthash"], "***");
    }
}
