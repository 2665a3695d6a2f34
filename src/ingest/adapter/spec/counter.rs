//! The `[counter]` table of an adapter: declares that a number in the file names increases within a day, so that a late file
//! cannot overwrite a newer one.
//!
//! A record's timestamp becomes the start of its day plus the file number in milliseconds. Loads, rereads and receivers treat
//! it like any other timestamp, and it depends only on the file name.

use super::{AdapterSpec, SourceKind};
use errors::{Code, Fault};
use mapping::{Mapped, Row};
use model::{clock, toml_reader::Section};

/// The `[counter]` table is invalid.
const COUNTER_INVALID: Code = Code::new(3025);
/// A row cannot be ordered by `[counter]`.
const NOT_COUNTED: Code = Code::new(3026);

const DAY: &str = "{day}";
const NUMBER: &str = "{number}";

/// The parsed `[counter]` table: how a system numbers its files within a day.
#[derive(Debug, Clone)]
pub(super) struct FileCounter {
    /// The start of the counter, in Unix milliseconds. Earlier records are left unchanged. They are stored without file
    /// numbers, so rereading any file of such a day with its number would overwrite the later files.
    from: i64,
    names: Vec<NamePattern>,
}

/// A cache of the day and number parsed from the previous row's file name, so that each name is parsed once.
#[derive(Debug, Default)]
pub struct FileNameCache {
    file: String,
    day_and_number: Option<(i64, i64)>,
}

/// A file name pattern, stored as the lowercase literals around `{day}` and `{number}`.
#[derive(Debug, Clone)]
struct NamePattern {
    prefix: String,
    after_day: String,
    /// The literal after the number, or `None` if the pattern has no number.
    after_number: Option<String>,
}

impl NamePattern {
    /// Parses a file name pattern with `{day}` and, optionally, `{number}` after it. Returns `None` if it is malformed or has
    /// wildcards, which could match a second sender whose numbers are unrelated.
    fn parse(text: &str) -> Option<Self> {
        let text = text.to_ascii_lowercase();
        let (prefix, rest) = text.split_once(DAY)?;
        let (after_day, after_number) = rest.split_once(NUMBER).map_or((rest, None), |(day, number)| (day, Some(number)));
        let is_plain = |part: &&str| !part.contains(['{', '}', '*', '?', '/', '\\']);
        [prefix, after_day, after_number.unwrap_or_default()].iter().all(is_plain).then(|| Self {
            prefix: prefix.to_owned(),
            after_day: after_day.to_owned(),
            after_number: after_number.map(str::to_owned),
        })
    }

    /// Returns the start of the file's day in Unix milliseconds and the file's number, if the name matches this pattern.
    fn day_and_number(&self, file: &str) -> Option<(i64, i64)> {
        let (day, rest) = file.strip_prefix(self.prefix.as_str())?.split_at_checked(8)?;
        let day = clock::beginning_of(&format!("{}-{}-{}", day.get(..4)?, day.get(4..6)?, day.get(6..)?))?;
        let rest = rest.strip_prefix(self.after_day.as_str())?;
        let Some(end) = &self.after_number else { return rest.is_empty().then_some((day, 0)) };
        let number = i64::from(rest.strip_suffix(end.as_str())?.parse::<u32>().ok()?);
        (number < clock::DAY_MS).then_some((day, number))
    }
}

impl FileCounter {
    /// Parses a file name into the start of its day, in Unix milliseconds, and its number within that day. Returns `None` if
    /// the name matches no pattern.
    fn day_and_number(&self, file: &str) -> Option<(i64, i64)> {
        // An archive member takes the number of its archive.
        let file = file.split('/').next().unwrap_or_default().to_ascii_lowercase();
        self.names.iter().find_map(|name| name.day_and_number(&file))
    }

    fn apply_timestamps(
        &self,
        day_and_number: Option<(i64, i64)>,
        row: &Row,
        mut outputs: Vec<Mapped>,
    ) -> Result<Vec<Mapped>, Vec<Fault>> {
        let reject = |message: &str, expected: &str, hint: &str| {
            vec![Fault::new(NOT_COUNTED, message).in_file(row.file.as_str()).at_row(row.number).expected(expected).hint(hint)]
        };
        // Also check outputs with an earlier time or their own small `sequence`, because nothing else warns about a late file
        // on such a day.
        let is_due = day_and_number.is_some_and(|(day, _)| day >= self.from);
        for output in outputs.iter_mut().filter(|output| is_due || output.sequence >= self.from) {
            let Some((day, number)) = day_and_number else {
                let hint = "if the same sender numbered this file, add its name pattern and reread the file";
                return Err(reject("the file name matches no counter pattern", "one of the `names` of `[counter]`", hint));
            };
            if output.sequence != day || !output.is_ordered_by_time() {
                let expected = "`occurred_at` set to the start of the day in the file name, and no `sequence`";
                let hint = "take the day from `%file` and reread the file";
                return Err(reject("the record's date does not match the day in its file name", expected, hint));
            }
            output.sequence = day + number;
            output.occurred_at = clock::rfc3339(clock::second_of(day) + time::Duration::milliseconds(number));
        }
        Ok(outputs)
    }
}

/// Parses the optional `[counter]` table of `adapter.toml`, which declares how files are numbered within a day. Reports errors
/// through `root`, and returns `None` if the table is absent or unusable.
pub(super) fn read(root: &Section<'_>, kind: Option<SourceKind>) -> Option<FileCounter> {
    let table = root.section("counter", &["names", "from"])?;
    let (texts, day) = (table.required_texts("names"), table.text("from"));
    let report = |key: &str, message: &str, expected: &str| {
        table.report_error(COUNTER_INVALID, key, message, expected);
    };
    if kind.is_some_and(|kind| kind != SourceKind::File) {
        report("names", "`[counter]` is only supported for file sources", "no `[counter]`, or a source of kind `file`");
    }
    let from = day.as_deref().and_then(clock::beginning_of);
    if day.is_some() && from.is_none() {
        report("from", "`from` is not a valid date", "`yyyy-mm-dd`, a day for which no hub has read a file yet");
    }
    let names: Option<Vec<NamePattern>> = texts?.iter().map(String::as_str).map(NamePattern::parse).collect();
    let names = names.filter(|names| names.iter().any(|name| name.after_number.is_some()));
    if names.is_none() {
        let expected = "complete file names without `*` or `?`, each with `{day}`, and at least one with `{number}` after it";
        report("names", "`names` does not give the positions of the day and the number", expected);
    }
    Some(FileCounter { from: from?, names: names? })
}

impl AdapterSpec {
    /// Sets the time and sequence of a row's mapped records to the start of the day in the file name plus the file's number in
    /// milliseconds. Changes nothing if the adapter has no `[counter]` table.
    ///
    /// # Errors
    /// The file name matches no pattern, or an output is not dated on the day in the name. Without a number the record would
    /// count as older than every numbered file of that day, and would never be delivered.
    pub fn apply_counter(&self, last: &mut FileNameCache, row: &Row, outputs: Vec<Mapped>) -> Result<Vec<Mapped>, Vec<Fault>> {
        let Some(counter) = &self.counter else { return Ok(outputs) };
        if last.file != row.file {
            *last = FileNameCache { file: row.file.clone(), day_and_number: counter.day_and_number(&row.file) };
        }
        counter.apply_timestamps(last.day_and_number, row, outputs)
    }

    /// Dates a golden sample's mapped records by their file number, like [`Self::apply_counter`]. The sample's name must be the
    /// source object's name, a dot and a numbered file name. Records of other samples are left unchanged.
    pub(crate) fn apply_counter_to_sample(&self, row: &Row, outputs: Vec<Mapped>) -> Result<Vec<Mapped>, Vec<Fault>> {
        let Some(counter) = &self.counter else { return Ok(outputs) };
        let Some(day_and_number) = row.file.split_once('.').and_then(|(_, name)| counter.day_and_number(name)) else {
            return Ok(outputs);
        };
        counter.apply_timestamps(Some(day_and_number), row, outputs)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use model::event::Op;

    const TOML: &str = r#"system = { slug = "sample", name = "样例", owner = "nobody" }
source = { kind = "file" }
object = [{ name = "D", files = "*", format = "csv", key = ["id"], datasets = ["person"] }]

[counter]
names = ["D_{day}_{number}.csv", "d_{day}{number}.zip", "full_{day}.csv"]
from = "2017-07-03"
"#;

    fn load(toml: &str) -> Result<AdapterSpec, Code> {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("sample");
        std::fs::create_dir(&dir).unwrap();
        std::fs::write(dir.join("adapter.toml"), toml).unwrap();
        std::fs::write(dir.join("d.vrl"), ". = []\n").unwrap();
        AdapterSpec::load(&dir).map_err(|faults| faults[0].code)
    }

    /// Returns the milliseconds that the counter adds to a record of `day` in `file`.
    fn counter_offset(spec: &AdapterSpec, last: &mut FileNameCache, file: &str, day: &str) -> Result<i64, Code> {
        let (data, meta) = (json!({}).into(), json!({}).into());
        let row = Row { object: "D".to_owned(), origin: "a#1".to_owned(), file: file.to_owned(), number: 1, data, meta };
        let sequence = clock::beginning_of(day).unwrap();
        let output = Mapped {
            dataset: "person".into(),
            version: 1,
            op: Op::Upsert,
            key: "1".to_owned(),
            division: "220171000000".to_owned(),
            occurred_at: clock::rfc3339_of(sequence),
            sequence,
            partition: None,
            purpose: None,
            authorization: None,
            record: json!({}),
            quality: Vec::new(),
            index: 0,
        };
        let outputs = spec.apply_counter(last, &row, vec![output]).map_err(|faults| faults[0].code)?;
        assert!(outputs[0].is_ordered_by_time() && outputs[0].occurred_at.starts_with(day), "{file}");
        Ok(outputs[0].sequence - sequence)
    }

    /// Otherwise `_1` and `_2` would have the same sequence, and the file that was read last would win.
    #[test]
    fn orders_records_by_file_number() {
        let (spec, mut last) = (load(TOML).unwrap(), FileNameCache::default());
        for (file, day, expected) in [
            ("d_20170703_001.csv", "2017-07-03", Ok(1)),
            ("d_20170703_001.csv", "2017-07-03", Ok(1)),
            ("D_20170703_10.CSV", "2017-07-03", Ok(10)),
            ("d_2017070402.zip/a/d.csv", "2017-07-04", Ok(2)),
            ("full_20170703.csv", "2017-07-03", Ok(0)),
            // Before the counter's `from` date.
            ("d_20170702_2.csv", "2017-07-02", Ok(0)),
            ("any.csv", "2017-07-02", Ok(0)),
            // Another sender, copies, and a number that would overflow into the next day.
            ("d_220102_20170703_1.csv", "2017-07-03", Err(NOT_COUNTED)),
            ("d_20170703_1 (1).csv", "2017-07-03", Err(NOT_COUNTED)),
            ("full_20170703.csv.csv", "2017-07-03", Err(NOT_COUNTED)),
            ("d_20170703_86400000.csv", "2017-07-03", Err(NOT_COUNTED)),
            ("d_二〇一七.csv", "2017-07-03", Err(NOT_COUNTED)),
            // The number would be compared with the numbers of another day.
            ("d_20170704_1.csv", "2017-07-03", Err(NOT_COUNTED)),
            ("d_20170703_1.csv", "2017-07-02", Err(NOT_COUNTED)),
        ] {
            assert_eq!(counter_offset(&spec, &mut last, file, day), expected, "{file}");
        }
        let without = load(TOML.split("[counter]").next().unwrap()).unwrap();
        assert_eq!(counter_offset(&without, &mut last, "d_20170703_2.csv", "2017-07-03"), Ok(0));
    }

    #[test]
    fn rejects_an_invalid_counter() {
        for (right, wrong) in
            [("\"file\"", "\"sql\""), ("2017-07-03", "tomorrow"), ("D_", "D_*_"), ("full_{day}", "full"), (NUMBER, "")]
        {
            assert_eq!(load(&TOML.replace(right, wrong)).err(), Some(COUNTER_INVALID), "{right}");
        }
    }
}
