//! The position of the SQL source: the paging cursor and the deduplication window of recently emitted rows.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{query::Cursor, rescan_ranges::RescanRanges};
use crate::{
    Position,
    watermark::WatermarkFormat,
    window::{CAPACITY, DedupWindow},
};
use model::clock;

/// The assumed maximum lag of a source's clock, in milliseconds. No rows older than this are still being committed.
const MAX_CLOCK_LAG_MS: i64 = clock::DAY_MS;
/// The assumed maximum time in milliseconds until a change with a counter watermark is committed.
const COMMIT_DELAY_MS: i64 = 300_000;

/// The serialized form of the position. `window` and `touched` are handled separately, because they are large and serde would
/// copy them for each page.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredPollState {
    watermark: Option<String>,
    /// The key of the cursor. If absent, rows with exactly this watermark are included.
    key: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    alike: Option<usize>,
    /// The last row read, from which an exact cursor can be made.
    last: Option<(String, Vec<String>)>,
    high: Option<i64>,
    floor: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    forgotten: Option<i64>,
    checked: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    bound: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rest: Option<Vec<String>>,
    #[serde(skip_serializing_if = "RescanRanges::is_empty")]
    unseen: RescanRanges,
    #[serde(skip_serializing_if = "Option::is_none")]
    by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<(WatermarkFormat, String)>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_sought: bool,
}

/// The polling state of one table: cursor, high-water mark and deduplication window.
#[derive(Default)]
pub struct PollState {
    pub cursor: Cursor,
    /// The number of rows up to the cursor that share its watermark.
    ties: usize,
    /// The watermark and key of the row with the highest watermark read.
    last: Option<(String, Vec<String>)>,
    high: Option<i64>,
    /// The lowest watermark that the window still covers. Polls do not go back further.
    floor: Option<i64>,
    /// The watermark below which the window has dropped rows. A poll returns there only after the hub's clock was set back.
    forgotten: Option<i64>,
    /// The last report of unreadable rows: its date, `/`, and their count or `?`. Format 1 has only the date.
    pub checked: String,
    /// The highest watermark that the current poll reads, if the table has the `upper` option.
    pub bound: Option<String>,
    /// For a full listing whose pages have ended: the last key fetched of the rows that no page returned.
    pub remaining_after: Option<Vec<String>>,
    /// The separate position for polling changed children.
    pub touched: Value,
    rescan: RescanRanges,
    window: DedupWindow,
    /// The table and column of the watermark. Missing in format 1.
    watermark_column: Option<String>,
    /// The watermark format and the key columns. Missing in format 1.
    format: Option<(WatermarkFormat, String)>,
    /// Whether the watermark settings have changed, so that this poll only seeks the end of the table without emitting rows.
    pub is_seeking_end: bool,
}

impl PollState {
    pub fn from_position(position: &Position) -> Self {
        Self::from_json(&position.0)
    }

    pub fn from_json(json: &Value) -> Self {
        // `high` without a row comes from an earlier HTTP source of this object. It would exceed every counter and prevent
        // any overlap, so discard it.
        let is_sql_position =
            |stored: &StoredPollState| stored.high.is_none() || stored.last.is_some() || stored.watermark.is_some();
        let Some(stored) = StoredPollState::deserialize(json).ok().filter(is_sql_position) else { return Self::default() };
        let cursor = match (stored.watermark, stored.key) {
            (None, _) => Cursor::Start,
            (Some(mark), None) => Cursor::From(mark),
            (Some(mark), Some(key)) => Cursor::After(mark, key),
        };
        Self {
            cursor,
            ties: stored.alike.unwrap_or_default(),
            high: stored.high.filter(|_| stored.last.is_some()),
            last: stored.last,
            floor: stored.floor,
            forgotten: stored.forgotten,
            checked: stored.checked,
            bound: stored.bound,
            remaining_after: stored.rest,
            touched: json["touched"].clone(),
            rescan: stored.unseen,
            window: DedupWindow::from_json(&json["window"]),
            watermark_column: stored.by,
            format: stored.format,
            is_seeking_end: stored.is_sought,
        }
    }

    /// Stores the table and watermark column in the polling state. Resets the state if it was saved for a different table or
    /// column. Differences in case or in an optional schema prefix are ignored.
    pub fn for_column(self, table: &str, watermark: &str) -> Self {
        let name = format!("{table}.{watermark}").to_lowercase();
        let is_same = |stored: &str| stored.rsplit('.').zip(name.rsplit('.')).all(|(was, is)| was == is);
        let state = if self.watermark_column.as_deref().is_none_or(is_same) {
            self
        } else {
            Self { is_seeking_end: true, ..Self::default() }
        };
        Self { watermark_column: Some(name), ..state }
    }

    /// Stores the watermark format and key columns in the polling state, and resets the state if they have changed.
    ///
    /// The database would reject a value of another format, or sort it after all rows. A changed key matters only while the
    /// cursor contains a key.
    pub fn for_format(self, kind: WatermarkFormat, key: &[String]) -> Self {
        let (key, has_key) = (key.join(",").to_lowercase(), matches!(self.cursor, Cursor::After(..)));
        let is_same = self.format.as_ref().is_none_or(|stored| stored.0 == kind && (stored.1 == key || !has_key));
        let state = if is_same {
            self
        } else {
            Self { watermark_column: self.watermark_column, is_seeking_end: true, ..Self::default() }
        };
        Self { format: Some((kind, key)), ..state }
    }

    /// Returns a polling position as if everything before the time or counter value `since` had been read, or `None` if `since`
    /// is invalid. `poll_position` only supplies an example of the source's watermark format.
    pub fn since(kind: WatermarkFormat, since: &str, poll_position: &Position) -> Option<Position> {
        let like = Self::from_position(poll_position).last.map(|(mark, _)| mark).unwrap_or_default();
        // A source learns only at its first read that its integers are row versions.
        let is_version = |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let has_letters = [since, like.as_str()].iter().any(|text| text.parse::<u64>().is_err());
        let are_versions =
            kind == WatermarkFormat::Integer && has_letters && is_version(since) && is_version(like.trim_start_matches("0x"));
        let kind = if are_versions { WatermarkFormat::RowVersion } else { kind };
        Some(Self::starting_at(Some(to_source_format(kind, since, &like)?)).position())
    }

    /// Creates a polling state that starts at the watermark `mark`, written in the source's format, or at the first row for
    /// `None`.
    pub fn starting_at(mark: Option<String>) -> Self {
        Self { cursor: mark.map_or(Cursor::Start, Cursor::From), ..Self::default() }
    }

    /// Returns the watermark, in milliseconds or counter units, below which polling will not read again, or `None` at the start
    /// of the table. In the middle of a poll, `overlap` is subtracted, because the next poll goes back that far.
    pub fn reached(&self, kind: WatermarkFormat, overlap: i64) -> Option<i64> {
        match &self.cursor {
            Cursor::Start => None,
            Cursor::From(mark) => kind.parse_units(mark),
            Cursor::After(mark, _) => Some(kind.parse_units(mark)?.saturating_sub(overlap)),
        }
    }

    /// Returns where the next page starts.
    pub fn page_start(&self) -> super::query::PageStart<'_> {
        super::query::PageStart { cursor: &self.cursor, has_many_ties: self.has_many_ties() }
    }

    /// Returns whether more rows have the cursor's watermark (change time or counter value) than fit in the deduplication
    /// window, the set of recently emitted rows.
    pub fn has_many_ties(&self) -> bool {
        self.ties > CAPACITY
    }

    pub fn position(self) -> Position {
        let (watermark, key) = match self.cursor {
            Cursor::Start => (None, None),
            Cursor::From(mark) => (Some(mark), None),
            Cursor::After(mark, key) => (Some(mark), Some(key)),
        };
        let (window, alike) = (self.window.to_json(), Some(self.ties).filter(|alike| *alike > 0 && key.is_some()));
        let Self {
            last,
            high,
            floor,
            forgotten,
            checked,
            bound,
            remaining_after: rest,
            touched,
            rescan: unseen,
            watermark_column: by,
            format,
            is_seeking_end: is_sought,
            ..
        } = self;
        let stored = StoredPollState {
            watermark,
            key,
            alike,
            last,
            high,
            floor,
            forgotten,
            checked,
            bound,
            rest,
            unseen,
            by,
            format,
            is_sought,
        };
        let mut json = serde_json::to_value(stored).unwrap_or_default();
        json["window"] = window;
        if !touched.is_null() {
            json["touched"] = touched;
        }
        Position(json)
    }

    /// Advances the cursor past the row with the watermark `mark` and `key`. Returns `true` if the row has not been emitted
    /// with this content `fingerprint` before.
    pub fn advance(&mut self, kind: WatermarkFormat, mark: &str, key: &[String], fingerprint: u64) -> bool {
        self.ties = if matches!(&self.cursor, Cursor::After(known, _) if known == mark) { self.ties + 1 } else { 1 };
        match &mut self.cursor {
            Cursor::After(cursor_mark, cursor_values) => overwrite(cursor_mark, cursor_values, mark, key),
            cursor => *cursor = Cursor::After(mark.to_owned(), key.to_vec()),
        }
        if kind == WatermarkFormat::Text {
            self.set_last_row(mark, key);
            return true;
        }
        // An unparsable watermark is recorded under the highest parsable one.
        let units = kind.parse_units(mark).or(self.high).unwrap_or_default();
        if self.high.is_none_or(|high| units >= high) {
            self.high = Some(units);
            self.set_last_row(mark, key);
        }
        self.window.insert(units, fingerprint)
    }

    /// Returns whether a row with the watermark `mark` may have been emitted although the window does not have it.
    pub fn may_have_forgotten(&self, kind: WatermarkFormat, mark: &str) -> bool {
        self.forgotten.is_some_and(|forgotten| kind.parse_units(mark).is_some_and(|units| units < forgotten))
    }

    /// Adds a row's content fingerprint to the deduplication window without moving the cursor. Returns `true` if the row has
    /// not been emitted with this content before.
    pub fn insert_if_new(&mut self, kind: WatermarkFormat, mark: &str, fingerprint: u64) -> bool {
        self.window.insert(kind.parse_units(mark).or(self.high).unwrap_or_default(), fingerprint)
    }

    fn set_last_row(&mut self, mark: &str, key: &[String]) {
        let (last_mark, last_key) = self.last.get_or_insert_default();
        overwrite(last_mark, last_key, mark, key);
    }

    /// Returns the highest watermark read so far, in Unix milliseconds or counter units, or `None` if there is none. A time is
    /// capped at now, because rows from a fast clock must not hide later rows with correct timestamps.
    fn newest(&self, kind: WatermarkFormat) -> Option<i64> {
        let high = self.high?;
        Some(if kind.is_counter() { high } else { high.min(clock::now().unix_timestamp() * 1000) })
    }

    /// Upgrades a polling state saved in format 1, so that the next poll goes back no further than the old `configured`
    /// overlap, although the new `overlap` is wider. Other states are unchanged.
    ///
    /// Format 1 remembered emitted rows only for that range, even in the middle of a poll. Earlier rows would be published and
    /// counted twice, which would show as a gap in reconciliation.
    pub fn migrate_overlap(&mut self, kind: WatermarkFormat, configured: i64, overlap: i64) {
        let (Some(reached), Some(newest)) = (self.reached(kind, configured), self.newest(kind)) else { return };
        let (covered_from, is_format_1) = (reached.min(newest.saturating_sub(configured)), !self.checked.contains('/'));
        if is_format_1 && covered_from > newest.saturating_sub(overlap) {
            self.floor = self.floor.max(Some(covered_from));
        }
    }

    /// Repairs a polling state saved in format 1, which stored a fractional Unix time as the last whole value or as 0. Moves
    /// the cursor to just after the last row read, so that rows are not read again.
    ///
    /// Does nothing if that row's time is in the future, because it would hide correctly timestamped rows.
    pub fn migrate_fractional_times(&mut self, kind: WatermarkFormat) {
        let (WatermarkFormat::Unix | WatermarkFormat::UnixMillis, Some(stored_high), Some((mark, key))) =
            (kind, self.high, &self.last)
        else {
            return;
        };
        if let Some(high) = kind.parse_units(mark).filter(|high| *high > stored_high && *high <= clock::millis()) {
            self.cursor = Cursor::After(mark.clone(), key.clone());
            (self.high, self.floor) = (Some(high), Some(next_watermark(kind, high)));
        }
    }

    /// Drops the entries of the deduplication window that are more than `overlap` behind the cursor or exceed the window's
    /// capacity.
    pub fn trim(&mut self, kind: WatermarkFormat, overlap: i64) {
        let (Some(high), Some(newest)) = (self.high, self.newest(kind)) else {
            // Text watermarks have no age, so only the capacity applies.
            self.window.shrink();
            return;
        };
        // Keep the entries of rows that this run has not reread yet.
        let read = if let Cursor::After(mark, _) = &self.cursor { kind.parse_units(mark) } else { None };
        let before = newest.min(read.unwrap_or(newest)).saturating_sub(overlap);
        if self.window.oldest().is_some_and(|oldest| oldest < before) {
            self.forgotten = self.forgotten.max(Some(before));
        }
        self.window.forget_before(before);
        if self.window.shrink() {
            self.floor = Some(self.window.oldest().unwrap_or_else(|| next_watermark(kind, high)));
        }
    }

    /// Ends a poll by moving the cursor back, so that the next poll catches late commits. It starts `overlap` before the newest
    /// row, or at the start of the deduplication window if that is later.
    pub fn rewind(&mut self, kind: WatermarkFormat, overlap: i64) {
        self.trim(kind, overlap);
        self.bound = None;
        let (Some(high), Some(newest), Some((mark, key))) = (self.high, self.newest(kind), &self.last) else { return };
        let (wanted, now) = (newest.saturating_sub(overlap), clock::millis());
        let from = wanted.max(self.floor.unwrap_or(i64::MIN));
        if kind.is_counter() || from >= now - overlap - MAX_CLOCK_LAG_MS {
            self.rescan.add_range(wanted..from, now);
        }
        let start = if from <= high { kind.format_units(from, mark) } else { None };
        self.cursor = match start {
            Some(text) => Cursor::From(text),
            None => Cursor::After(mark.clone(), key.clone()),
        };
    }

    /// Takes the next watermark range that is due for a reread, and returns its start for [`Self::since`], or `None` if none is
    /// due. A range is queued when the overlap could not cover it. It is due once enough time has passed for all its rows to be
    /// committed.
    pub fn due_reread(&mut self, kind: WatermarkFormat, overlap: i64) -> Option<String> {
        let from = self.rescan.take_due(if kind.is_counter() { COMMIT_DELAY_MS } else { overlap }, clock::millis())?;
        format_since(kind, from)
    }

    /// Moves the cursor back to the time or counter value `since`, so that the next poll again emits the rows that have left
    /// the deduplication window.
    pub fn go_back(&mut self, kind: WatermarkFormat, since: &str) {
        let like = self.last.as_ref().map_or("", |(mark, _)| mark);
        if let Some(mark) = to_source_format(kind, since, like) {
            self.cursor = Cursor::From(mark);
        }
    }
}

/// Returns the watermark just after `units` (Unix milliseconds or a counter value), normally `units + 1`. A time on a whole
/// second advances by a full second. A column that stores only seconds would round one extra millisecond away, and its rows
/// would be read again.
fn next_watermark(kind: WatermarkFormat, units: i64) -> i64 {
    units.saturating_add(if !kind.is_counter() && units % 1000 == 0 { 1000 } else { 1 })
}

/// Formats a watermark given in Unix milliseconds or counter units as the string that [`PollState::since`] takes.
pub fn format_since(kind: WatermarkFormat, units: i64) -> Option<String> {
    if kind.is_counter() { kind } else { WatermarkFormat::Timestamp }.format_units(units, "")
}

/// Converts the time or counter value `since` into the source's watermark format, imitating the example watermark `like`.
/// Returns `None` if it cannot be converted.
fn to_source_format(kind: WatermarkFormat, since: &str, like: &str) -> Option<String> {
    match kind {
        WatermarkFormat::Text => Some(since.to_owned()),
        counter if counter.is_counter() => counter.format_units(counter.parse_units(since)?, like),
        time => time.format_units(WatermarkFormat::Timestamp.parse_units(since)?, like),
    }
}

/// Overwrites a watermark and key in place, to avoid allocating for each row.
fn overwrite(target_mark: &mut String, target_key: &mut Vec<String>, mark: &str, key: &[String]) {
    mark.clone_into(target_mark);
    key.clone_into(target_key);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_is_converted_to_the_source_format() {
        let position_at = |mark: &str| {
            let mut state = PollState::default();
            state.advance(WatermarkFormat::Text, mark, &["1".to_owned()], 1);
            state.position()
        };
        for (kind, since, like, expected) in [
            (WatermarkFormat::Digits, "2017-07-03", "20170701090000", "20170703000000"),
            (WatermarkFormat::Timestamp, "2017-07-03T09:00:00+08:00", "2017-07-01 09:00:00", "2017-07-03 09:00:00"),
            (WatermarkFormat::Timestamp, "2017-07-03 09:00:00", "2017-07-01T09:00:00", "2017-07-03T09:00:00"),
            (WatermarkFormat::Unix, "2017-07-03 09:00:00", "1499000000", "1499043600"),
            (WatermarkFormat::Integer, "4711", "9999", "4711"),
            (WatermarkFormat::Integer, "00000000000007d1", "0000000000000900", "00000000000007d1"),
            (WatermarkFormat::Integer, "0000000000000100", "00000000000007d1", "0000000000000100"),
            (WatermarkFormat::RowVersion, "0x7d1", "0x0000000000000001", "0x00000000000007D1"),
        ] {
            let Cursor::From(mark) = PollState::from_position(&PollState::since(kind, since, &position_at(like)).unwrap()).cursor
            else {
                panic!("{since}")
            };
            assert_eq!(mark, expected, "{kind:?}");
        }
        assert_eq!(PollState::since(WatermarkFormat::Integer, "yesterday", &Position::default()), None);
        assert_eq!(PollState::since(WatermarkFormat::Timestamp, "4711", &Position::default()), None);
    }

    #[test]
    fn stored_position_round_trips() {
        let plain = serde_json::json!({"watermark": "7", "key": ["1"], "last": ["7", ["1"]], "high": 7, "floor": null,
            "checked": "2017-07-03", "window": {"7": "0123456789abcdef"}});
        let mut full = plain.clone();
        (full["touched"], full["bound"]) = (plain.clone(), "9".into());
        for json in [plain, full] {
            assert_eq!(PollState::from_json(&json).position().0, json);
        }
    }

    #[test]
    fn position_survives_a_change_of_case_or_schema_prefix() {
        for (was, is, keeps) in [
            ("pay", "PAY", true),
            ("pay", "dbo.pay", true),
            ("dbo.pay", "pay", true),
            ("old.pay", "new.pay", false),
            ("pay", "repay", false),
        ] {
            let stored = PollState::starting_at(Some("7".to_owned())).for_column(was, "T").position();
            let state = PollState::from_position(&stored).for_column(is, "t");
            assert_eq!((state.cursor != Cursor::Start, state.is_seeking_end), (keeps, !keeps), "{was} {is}");
        }
    }

    #[test]
    fn mass_update_is_reread_unless_it_is_old() {
        let after = |rows: usize, seconds: i64| {
            let mut state = PollState::default();
            (0..rows as u64)
                .for_each(|row| _ = state.advance(WatermarkFormat::Unix, &seconds.to_string(), &[row.to_string()], row));
            state.rewind(WatermarkFormat::Unix, 0);
            PollState::from_position(&state.position())
                .due_reread(WatermarkFormat::Unix, 0)
                .and_then(|since| to_source_format(WatermarkFormat::Unix, &since, ""))
        };
        let (now, many) = (clock::now().unix_timestamp() - 1, CAPACITY + 1);
        assert_eq!([after(many, now), after(many - 1, now), after(many, now - 90_000)], [Some(now.to_string()), None, None]);
    }

    #[test]
    fn tie_count_is_stored_in_the_position_until_passed() {
        for kind in [WatermarkFormat::Integer, WatermarkFormat::Text] {
            let mut state = PollState::default();
            let mut read = |mark: &str, rows: std::ops::Range<u64>| {
                rows.for_each(|row| _ = state.advance(kind, mark, &[row.to_string()], row));
                state.trim(kind, 1000);
                state = PollState::from_position(&std::mem::take(&mut state).position());
                state.has_many_ties()
            };
            let many = CAPACITY as u64 + 1;
            let results = [read("7", 0..2), read("7", 2..many), read("7", many..many + 2), read("8", 0..2)];
            assert_eq!(results, [false, true, true, false], "{kind:?}");
        }
    }

    /// Otherwise every parent found through `touch` would stay in the position, which every batch writes.
    #[test]
    fn window_capacity_applies_to_text_watermarks() {
        let mut state = PollState::default();
        (0..=CAPACITY as u64).for_each(|row| _ = state.insert_if_new(WatermarkFormat::Text, "a", row));
        state.rewind(WatermarkFormat::Text, 0);
        assert_eq!(state.window.oldest(), None);
    }

    /// An audit during a run of pages must not report rows that the next poll will find.
    #[test]
    fn reached_allows_for_the_overlap_during_a_run() {
        let mut state = PollState::default();
        state.advance(WatermarkFormat::Integer, "5000", &["1".to_owned()], 1);
        assert_eq!(state.reached(WatermarkFormat::Integer, 1000), Some(4000));
        state.rewind(WatermarkFormat::Integer, 1000);
        assert_eq!(state.reached(WatermarkFormat::Integer, 1000), Some(4000));
    }

    #[test]
    fn wider_overlap_re_emits_forgotten_rows_only_if_configured() {
        let (kind, key, minutes, days) = (WatermarkFormat::Timestamp, ["1".to_owned()], 300_000, 2 * clock::DAY_MS);
        let from = |old_overlap: i64, configured: i64, newest: &str| {
            let mut state = PollState::default();
            state.advance(kind, "2017-07-03 09:00:00", &key, 1);
            state.rewind(kind, old_overlap);
            state.migrate_overlap(kind, configured, days);
            let mut state = PollState::from_position(&state.position());
            state.advance(kind, newest, &key, 1);
            state.rewind(kind, days);
            let Cursor::From(mark) = state.cursor else { panic!("the cursor did not rewind") };
            mark
        };
        assert_eq!(from(minutes, minutes, "2017-07-03 09:00:00"), "2017-07-03 08:55:00");
        assert_eq!(from(minutes, minutes, "2017-07-06 09:00:00"), "2017-07-04 09:00:00");
        assert_eq!(from(minutes, days, "2017-07-03 09:00:00"), "2017-07-01 09:00:00");
        assert_eq!(from(days, minutes, "2017-07-03 09:00:00"), "2017-07-01 09:00:00");
    }

    /// If a position of format 1 lies between two pages, ending that run must not emit two days of rows again.
    #[test]
    fn run_from_the_previous_release_rewinds_only_within_its_window() {
        for (checked, expected) in [("2017-07-03", "2017-07-03 08:55:00"), ("2017-07-03/0", "2017-07-01 09:00:00")] {
            let mut state = PollState { checked: checked.to_owned(), ..PollState::default() };
            state.advance(WatermarkFormat::Timestamp, "2017-07-03 09:00:00", &["1".to_owned()], 1);
            state.migrate_overlap(WatermarkFormat::Timestamp, 300_000, 2 * clock::DAY_MS);
            state.rewind(WatermarkFormat::Timestamp, 2 * clock::DAY_MS);
            assert_eq!(state.cursor, Cursor::From(expected.to_owned()));
        }
    }

    #[test]
    fn future_dated_row_does_not_hide_todays_rows() {
        let (now, mut state) = (clock::now().unix_timestamp(), PollState::default());
        let (ahead, key) = ((now + 50_000).to_string(), ["1".to_owned()]);
        assert!(state.advance(WatermarkFormat::Unix, &ahead, &key, 1));
        state.rewind(WatermarkFormat::Unix, 300_000);
        let Cursor::From(mark) = &state.cursor else { panic!("the cursor did not rewind") };
        assert!((now - 300..now - 200).contains(&mark.parse::<i64>().unwrap()), "{mark}");
        assert!(!state.advance(WatermarkFormat::Unix, &ahead, &key, 1), "it is still in the window");
    }

    #[test]
    fn only_past_fractional_times_resume_after_the_last_row() {
        let ahead = format!("{}.5", clock::now().unix_timestamp() + 50_000);
        for (kind, mark, high, resumes) in [
            (WatermarkFormat::Unix, "1499043660.5", 0_i64, true),
            (WatermarkFormat::Unix, "1499043660.5", 1_499_000_000_000, true),
            (WatermarkFormat::Unix, "1499043660.5", 1_499_043_660_000, false),
            (WatermarkFormat::Unix, ahead.as_str(), 0, false),
            (WatermarkFormat::RowVersion, "00000000000007d1", 0, false),
        ] {
            let mut state = PollState::from_json(&serde_json::json!({"watermark": "0", "last": [mark, ["2"]], "high": high}));
            state.migrate_fractional_times(kind);
            assert_eq!(matches!(state.cursor, Cursor::After(..)), resumes, "{mark} {high}");
        }
    }

    /// Without a rewind, late commits would be missed forever. Restarting from the beginning would count rows twice.
    #[test]
    fn position_left_by_an_http_source_still_rewinds() {
        let former = serde_json::json!({"newest": "2017-07-03 09:00:00", "high": 1_499_043_600_000_i64});
        let polled = serde_json::json!({"watermark": "4999", "key": ["1"], "last": null, "high": 1_499_043_600_000_i64});
        for (stored, cursor) in [(former, Cursor::Start), (polled, Cursor::After("4999".to_owned(), vec!["1".to_owned()]))] {
            let mut state = PollState::from_json(&stored);
            assert_eq!(state.cursor, cursor);
            state.advance(WatermarkFormat::Integer, "5000", &["1".to_owned()], 1);
            state.rewind(WatermarkFormat::Integer, 1000);
            assert_eq!(state.cursor, Cursor::From("4000".to_owned()));
        }
    }

    /// Going back to the second of a mass update would emit all its forgotten rows again.
    #[test]
    fn poll_never_rewinds_into_a_second_dropped_from_the_window() {
        let mut state = PollState::default();
        (0..=CAPACITY as u64).for_each(|row| _ = state.advance(WatermarkFormat::Unix, "1499043600", &[row.to_string()], row));
        state.rewind(WatermarkFormat::Unix, 300_000);
        state.advance(WatermarkFormat::Unix, "1499043605", &["1".to_owned()], 1);
        state.rewind(WatermarkFormat::Unix, 300_000);
        assert_eq!(state.cursor, Cursor::From("1499043601".to_owned()));
    }
}
