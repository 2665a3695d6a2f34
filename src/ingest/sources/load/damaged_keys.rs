//! Handles rows of a full load whose key may be damaged.
//!
//! Such a row may be any of the records that seem to have vanished, so it holds the deletions of its load. It does not if its key
//! matches a known key, or if an earlier load with the same row has made its deletions. A row that is rejected every month
//! therefore needs only one release.

use std::collections::{BTreeMap, BTreeSet};

use super::{batch_keys::BatchKeys, key_store::KeyStore};
use db::{Arg, Error, Rows, Tx};

/// A row whose key may be damaged.
pub(super) struct Suspect {
    /// The hash of its key.
    pub id: String,
    /// The hashes of all known keys that it could be.
    pub candidates: Vec<String>,
    /// The [`shape`] of its key, if the row was rejected only for other columns.
    pub shape: Option<String>,
}

/// A key with every digit replaced by `0`. A key that was truncated, padded or garbled has another shape than its neighbours.
pub(super) fn shape(parts: &[String]) -> String {
    parts.join("\n").chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect()
}

/// Whether a spreadsheet has rounded a long number, as in `2.20171E+17`. Many different keys become the same text.
pub(super) fn is_rounded(text: &str) -> bool {
    let Some((mantissa, exponent)) = text.trim().split_once(['E', 'e']) else { return false };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let is_number = whole.len() == 1 && whole.chars().chain(fraction.chars()).all(|c| c.is_ascii_digit());
    // `1E45` may be a code.
    let is_notation = is_number && (mantissa.contains('.') || exponent.starts_with('+'));
    is_notation && exponent.parse::<usize>().is_ok_and(|digits| digits > fraction.len())
}

impl KeyStore<'_> {
    /// Counts the suspect keys of a batch that hold the load `full`. Call it before the keys of the batch are stored.
    pub(super) async fn count_damaged(&self, tx: &mut Tx, batch_keys: &BatchKeys, full: &str) -> Result<usize, Error> {
        // A row that is rejected for another column, and whose key looks like those of valid rows, is a new row.
        let looks_valid = |suspect: &&Suspect| suspect.shape.as_ref().is_some_and(|shape| batch_keys.shapes.contains(shape));
        let suspects: Vec<&Suspect> = batch_keys.suspects.iter().filter(|suspect| !looks_valid(suspect)).collect();
        if suspects.is_empty() {
            return Ok(0);
        }
        let (system, keys) = (self.system.as_str(), self.load.keys.as_str());
        let candidates: Rows = suspects.iter().flat_map(|suspect| &suspect.candidates).collect();
        let mut known = BTreeSet::new();
        if !candidates.is_empty() {
            let sql =
                "SELECT row_id FROM load_key WHERE system = $2 AND keys = $3 AND row_id IN (SELECT value ->> 0 FROM {rows})";
            known.extend(tx.read(sql, &[candidates.into(), system.into(), keys.into()]).await?.iter().map(|row| row.text(0)));
        }
        let mut unmatched = BTreeMap::<&str, i64>::new();
        for suspect in suspects.iter().filter(|suspect| !suspect.candidates.iter().any(|id| known.contains(id))) {
            *unmatched.entry(&suspect.id).or_default() += 1;
        }
        if unmatched.is_empty() {
            return Ok(0);
        }
        let sql = "INSERT INTO load_unmatched (system, keys, row_id, load_id, found, accepted) \
             SELECT $2, $3, value ->> 0, $4, CAST(value ->> 1 AS BIGINT), 0 FROM {rows} WHERE true \
             ON CONFLICT (system, keys, row_id) DO UPDATE SET load_id = excluded.load_id, \
             found = excluded.found + CASE WHEN load_unmatched.load_id = excluded.load_id THEN load_unmatched.found ELSE 0 END, \
             accepted = CASE WHEN load_unmatched.load_id IN (SELECT id FROM full_load WHERE system = $2 AND keys = $3 AND state = 'done') \
             THEN load_unmatched.found ELSE load_unmatched.accepted END \
             RETURNING found, accepted";
        let args = [Arg::rows(unmatched), system.into(), keys.into(), full.into()];
        Ok(tx.read(sql, &args).await?.iter().filter(|row| row.int(0) > row.int(1)).count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_scientific_notation_that_lost_digits_is_rounded() {
        for text in ["2.20171E+17", " 2.2e17", "2E+17"] {
            assert!(is_rounded(text), "{text}");
        }
        for text in ["1E45", "E+17", "2.5", "A1.2E3", "1.2E", "1.2340000e+03"] {
            assert!(!is_rounded(text), "{text}");
        }
    }
}
