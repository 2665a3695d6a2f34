//! Handles rows of a full load whose key may be damaged.
//!
//! Such a row may be any of the records that seem to have vanished, so it holds the deletions of its load. It does not if its key
//! matches a known key, or if an earlier load with the same row has made its deletions. A row that is rejected every month
//! therefore needs only one release.

use std::collections::{BTreeMap, BTreeSet};

use crate::repository::loads::{self, KeySet};
use db::{Error, Tx};

/// A row whose key may be damaged.
pub(super) struct Suspect {
    /// The hash of its key.
    pub id: String,
    /// The hashes of all known keys that it could be.
    pub candidates: Vec<String>,
    /// The [`shape`] of its key, if the row was rejected only for other columns.
    pub shape: Option<String>,
}

/// Returns the pattern of a key: its `parts` joined by newlines, with every digit replaced by `0`, so that `AB123` gives
/// `AB000`. A truncated, padded or garbled key has a different pattern from the valid keys.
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

/// Counts the `suspects` whose key may be a damaged form of a stored key. They hold back the deletions of the full load with
/// the id `full`. A suspect is cleared if it matches a stored row, or if its digit pattern is in `valid_shapes`, those of the
/// batch's valid keys. Call it before storing the batch's keys.
pub(super) async fn count_damaged(
    tx: &mut Tx,
    keys: KeySet<'_>,
    suspects: &[Suspect],
    valid_shapes: &BTreeSet<String>,
    full: &str,
) -> Result<usize, Error> {
    // A row that is rejected for another column, and whose key looks like those of valid rows, is a new row.
    let looks_valid = |suspect: &&Suspect| suspect.shape.as_ref().is_some_and(|shape| valid_shapes.contains(shape));
    let suspects: Vec<&Suspect> = suspects.iter().filter(|suspect| !looks_valid(suspect)).collect();
    if suspects.is_empty() {
        return Ok(0);
    }
    let candidates: Vec<&str> = suspects.iter().flat_map(|suspect| &suspect.candidates).map(String::as_str).collect();
    let known = if candidates.is_empty() { BTreeSet::new() } else { loads::known_rows(tx, keys, &candidates).await? };
    let mut unmatched = BTreeMap::<&str, i64>::new();
    for suspect in suspects.iter().filter(|suspect| !suspect.candidates.iter().any(|id| known.contains(id))) {
        *unmatched.entry(&suspect.id).or_default() += 1;
    }
    if unmatched.is_empty() {
        return Ok(0);
    }
    let counts = loads::add_unmatched(tx, keys, unmatched, full).await?;
    Ok(counts.iter().filter(|count| count.found > count.accepted).count())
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
