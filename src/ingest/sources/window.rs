//! The deduplication window of a polling source: fingerprints of the rows that it emitted recently.
//!
//! A watermark poll overlaps the previous one to catch rows that were committed late. This set identifies the rows already
//! emitted. It is stored in the position, so it must stay small and evicts its oldest entries. At worst that repeats a row,
//! which is idempotent downstream.

use serde::Serialize;
use serde_json::Value;

use crypto::sha;

/// Maximum number of rows remembered. Each takes 16 hex digits in the position.
pub const CAPACITY: usize = 10_000;

/// The fingerprints of recently emitted rows, ordered by watermark.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct DedupWindow {
    /// Sorted, unique (watermark, fingerprint) pairs. A `Vec` is fastest, because it is read and written whole for each page
    /// and most inserts are at the end.
    rows: Vec<(i64, u64)>,
}

impl DedupWindow {
    pub fn from_json(value: &Value) -> Self {
        let mut rows = Vec::new();
        for (units, prints) in value.as_object().into_iter().flatten() {
            let (Ok(units), Some(prints)) = (units.parse::<i64>(), prints.as_str()) else { continue };
            rows.extend(prints.as_bytes().chunks(16).map(|digits| (units, of_hex(digits))));
        }
        // The JSON keys are sorted as strings, in which 1000 comes before 999.
        rows.sort();
        rows.dedup();
        Self { rows }
    }

    pub fn to_json(&self) -> Value {
        let member = |rows: &[(i64, u64)]| {
            let mut digits = Vec::with_capacity(16 * rows.len());
            rows.iter().for_each(|(_, print)| digits.extend_from_slice(&hex_of(*print)));
            (rows[0].0.to_string(), Value::String(String::from_utf8(digits).unwrap_or_default()))
        };
        Value::Object(self.rows.chunk_by(|one, next| one.0 == next.0).map(member).collect())
    }

    /// Adds the row with the watermark `units` and the fingerprint `print`. Returns `false` if it was already in the window.
    pub fn insert(&mut self, units: i64, print: u64) -> bool {
        let Err(at) = self.rows.binary_search(&(units, print)) else { return false };
        self.rows.insert(at, (units, print));
        true
    }

    /// Removes the rows with a watermark below `floor`.
    pub fn forget_before(&mut self, floor: i64) {
        let old = self.rows.partition_point(|(units, _)| *units < floor);
        self.rows.drain(..old);
    }

    /// Shrinks the deduplication window to at most [`CAPACITY`] rows by evicting the oldest. Rows with the same watermark are
    /// evicted together. Returns true if any were evicted, in which case polling from before [`Self::oldest`] would repeat
    /// rows.
    pub fn shrink(&mut self) -> bool {
        let Some(&(last, _)) = self.rows.iter().nth_back(CAPACITY) else { return false };
        let old = self.rows.partition_point(|(units, _)| *units <= last);
        self.rows.drain(..old);
        true
    }

    /// Returns the oldest watermark in the window.
    pub fn oldest(&self) -> Option<i64> {
        self.rows.first().map(|(units, _)| *units)
    }
}

/// Formats a row fingerprint as 16 hex digits, like `{:016x}` but several times faster.
fn hex_of(print: u64) -> [u8; 16] {
    std::array::from_fn(|at| b"0123456789abcdef"[(print >> (60 - 4 * at)) as usize & 15])
}

/// Parses hex digits without branches, which random digits would mispredict (`a` is 0x61). Invalid digits give a fingerprint
/// that matches no row.
fn of_hex(digits: &[u8]) -> u64 {
    digits.iter().fold(0, |print, digit| print << 4 | u64::from((digit & 15) + 9 * (digit >> 6)))
}

/// Returns the first eight bytes of the SHA-256 over a row's key and content.
pub fn fingerprint(key: &str, content: &impl Serialize) -> u64 {
    let mut bytes = sha::framed(b"", [key]);
    // Serializing cannot fail, because all map keys are strings.
    _ = serde_json::to_writer(&mut bytes, content);
    sha::sha256(&bytes)[..8].iter().fold(0, |print, byte| print << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_through_json() {
        let mut window = DedupWindow::default();
        assert!(window.insert(-5, 1) && window.insert(7, u64::MAX) && window.insert(7, 0) && !window.insert(7, 0));
        assert_eq!(DedupWindow::from_json(&window.to_json()), window);
        window.forget_before(7);
        assert!(window.insert(-5, 1));
    }

    #[test]
    fn keeps_the_stored_format_of_the_released_version() {
        let stored = serde_json::json!({"1000": "00000000000000090123456789abcdef", "999": "fedcba9876543210"});
        let window = DedupWindow::from_json(&stored);
        assert_eq!(window.rows, [(999, 0xfedc_ba98_7654_3210), (1000, 9), (1000, 0x0123_4567_89ab_cdef)]);
        assert_eq!(window.to_json(), stored);
    }

    /// Origins, and therefore event IDs, are derived from the fingerprint.
    #[test]
    fn fingerprint_is_stable() {
        assert_eq!(fingerprint("A7", &serde_json::json!({"XM": "张三"})), 0x91ce_c381_28ee_748d);
    }

    #[test]
    fn never_exceeds_its_capacity() {
        let mut window = DedupWindow::default();
        for row in 0..3 * CAPACITY as u64 {
            window.insert(i64::try_from(row).unwrap() / 100, row);
            window.shrink();
        }
        assert_eq!((window.shrink(), window.rows.len(), window.oldest()), (false, CAPACITY, Some(200)));
        // A watermark with more rows than the capacity is evicted completely.
        let mut window = DedupWindow::default();
        for row in 0..=CAPACITY as u64 {
            window.insert(1, row);
        }
        assert_eq!((window.shrink(), window.rows.len(), window.oldest()), (true, 0, None));
    }
}
