//! Reads NDJSON input for offline record linkage, and maps its field names to those of the rules.

use std::{
    collections::BTreeSet,
    io::{BufRead, Read},
};

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    record::RawRecord,
    rules::Rules,
    value::{Kind, hash},
};
use errors::{Code, Fault};

mod line;

/// Error code: an input line is not a valid record.
pub const BAD_LINE: Code = Code::new(5402);
/// Error code: a field name mapping is invalid.
pub const BAD_NAMES: Code = Code::new(5403);
/// Error code: two records have the same ID.
pub const DUPLICATE_ID: Code = Code::new(5404);

/// Maximum number of bad lines that are reported in detail. The rest are only counted.
const MAX_REPORTED_ERRORS: usize = 20;
/// Maximum length of a line, in bytes.
const MAX_LINE_BYTES: u64 = 1 << 20;
/// Number of lines sampled to choose the built-in rules for an input.
const SAMPLE: usize = 50;
/// Aliases of the field `record_id`.
const IDS: [&str; 5] = ["id", "rec_id", "recid", "unique_id", "编号"];

/// Maps the field names of an input file to the fields of the matching rules.
#[derive(Debug, Clone)]
pub struct FieldMapping {
    /// The target and rank of each input name. If two names map to one field, the lower rank wins.
    slots: FxHashMap<String, (Slot, u8)>,
    /// The kind of each field of the rules.
    kinds: Vec<Kind>,
    /// The `field=name` pairs that the user gave, each with its target.
    given: Vec<(String, Slot)>,
}

/// The target of an input field name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Slot {
    Id,
    System,
    Field(usize),
}

impl FieldMapping {
    /// Builds the mapping from input field names to matching fields, using the names and aliases in `rules`. `mapping`
    /// overrides them with comma-separated `field=name` pairs.
    ///
    /// # Errors
    /// A pair has no `=`, or names an unknown field.
    pub fn new(rules: &Rules, mapping: Option<&str>) -> Result<Self, Fault> {
        let kinds = rules.fields.iter().map(|field| field.kind).collect();
        let mut names = Self { slots: FxHashMap::default(), kinds, given: Vec::new() };
        names.add(Slot::System, ["system"].into_iter());
        for (index, field) in rules.fields.iter().enumerate() {
            names.add(Slot::Field(index), std::iter::once(&field.name).chain(&field.aliases).map(String::as_str));
        }
        names.add(Slot::Id, std::iter::once("record_id").chain(IDS));
        for pair in mapping.unwrap_or_default().split(',').filter(|pair| !pair.trim().is_empty()) {
            let field_names = rules.names();
            let (field, name) = pair.split_once('=').ok_or_else(|| bad_names(pair, &field_names))?;
            let slot = match field.trim() {
                "record_id" => Slot::Id,
                "system" => Slot::System,
                field => Slot::Field(
                    field_names
                        .iter()
                        .position(|field_names| field_names == field)
                        .ok_or_else(|| bad_names(pair, &field_names))?,
                ),
            };
            names.slots.retain(|_, (field_names, _)| *field_names != slot);
            names.slots.insert(name.trim().to_owned(), (slot, 0));
            names.given.push((pair.trim().to_owned(), slot));
        }
        Ok(names)
    }

    /// Returns a warning for each user-supplied `field=name` mapping for which no record has a value. A misspelled name leaves
    /// its field empty, and the records are linked without it.
    pub fn unused_mapping_warnings(&self, raws: &[RawRecord]) -> Vec<Fault> {
        let has = |raw: &RawRecord, slot: Slot| match slot {
            Slot::Id => !raw.id.starts_with(line::NO_ID),
            Slot::System => !raw.system.is_empty(),
            Slot::Field(index) => raw.texts[index].is_some(),
        };
        let empty = self.given.iter().filter(|(_, slot)| !raws.is_empty() && !raws.iter().any(|raw| has(raw, *slot)));
        let fault =
            |pair: &str| Fault::new(BAD_NAMES, format!("no line has a value for `{pair}`; the records are linked without it"));
        empty.map(|(pair, _)| fault(pair).hint("spell the name after `=` exactly as in the file")).collect()
    }

    fn add<'a>(&mut self, slot: Slot, aliases: impl Iterator<Item = &'a str>) {
        for (rank, name) in (0..).zip(aliases) {
            self.slots.entry(name.to_owned()).or_insert((slot, rank));
        }
    }

    /// Returns the matching field that an input field name maps to, ignoring case, and the name's rank among that field's
    /// aliases (lower wins). `None` if the name is unknown.
    fn slot(&self, name: &str) -> Option<(Slot, u8)> {
        let exact = self.slots.get(name).copied();
        exact.or_else(|| self.slots.get(&name.to_lowercase()).copied())
    }

    /// Reads person records from NDJSON, one per line. Invalid lines are skipped and reported in the result.
    ///
    /// # Errors
    /// The input cannot be read, or none of its lines is a valid record.
    pub fn read(&self, mut reader: impl BufRead) -> Result<Input, Fault> {
        let (mut input, mut line) = (Input::default(), Vec::new());
        for number in 1.. {
            line.clear();
            let length = reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line).map_err(|error| unreadable(&error))?;
            if length == 0 {
                break;
            }
            let is_truncated = length as u64 == MAX_LINE_BYTES && line.last() != Some(&b'\n');
            if is_truncated {
                reader.skip_until(b'\n').map_err(|error| unreadable(&error))?;
            }
            let text = line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&line).trim_ascii();
            if text.is_empty() {
                continue;
            }
            input.add(number, if is_truncated { Err(too_long(number)) } else { self.parse(text, number) });
        }
        input.finish()
    }
}

/// The records read from a file, with the errors of the skipped lines.
#[derive(Debug, Default)]
pub struct Input {
    pub raws: Vec<RawRecord>,
    /// The errors of the first skipped lines.
    pub faults: Vec<Fault>,
    /// Total number of skipped lines.
    pub skipped: u64,
    /// Hashes of the record IDs seen so far.
    seen: FxHashSet<u64>,
}

impl Input {
    /// Adds the record of line `number`, or skips the line if it is invalid or repeats an ID.
    pub fn add(&mut self, number: u64, raw: Result<RawRecord, Fault>) {
        match raw {
            Ok(raw) if self.seen.insert(hash(raw.id.as_str())) => self.raws.push(raw),
            Ok(_) => self.skip(duplicate_id(number)),
            Err(fault) => self.skip(fault),
        }
    }

    /// Returns the records that were read, after checking that not every line was skipped as invalid.
    ///
    /// # Errors
    /// None of its lines is a valid record.
    pub fn finish(self) -> Result<Self, Fault> {
        match self.faults.first() {
            Some(fault) if self.raws.is_empty() => Err(fault.clone()),
            _ => Ok(self),
        }
    }

    fn skip(&mut self, fault: Fault) {
        self.skipped += 1;
        if self.faults.len() < MAX_REPORTED_ERRORS {
            self.faults.push(fault);
        }
    }
}

/// Chooses the built-in rules (Chinese or alphabetic names) that fit the first lines of an input.
///
/// # Errors
/// The built-in rules are invalid, which a test rules out.
pub fn detect_rules(start: &[u8]) -> Result<Rules, Fault> {
    let lines = start.split(|byte| *byte == b'\n').take(SAMPLE);
    let records: Vec<serde_json::Map<String, serde_json::Value>> =
        lines.filter_map(|line| serde_json::from_slice(line).ok()).collect();
    let keys: BTreeSet<&String> = records.iter().flat_map(serde_json::Map::keys).collect();
    let known_fields = |rules: &Rules| -> Result<usize, Fault> {
        let names = FieldMapping::new(rules, None)?;
        let fields = keys.iter().filter_map(|key| names.slot(key)).filter(|(slot, _)| matches!(slot, Slot::Field(_)));
        Ok(fields.count())
    };
    let (people, latin) = (Rules::built_in()?, Rules::built_in_latin()?);
    let is_chinese = |text: &str| text.chars().any(|c| matches!(c, '\u{3400}'..='\u{9fff}'));
    // Check the decoded strings too, because many programs escape non-ASCII characters in JSON.
    let mut texts = records.iter().flat_map(serde_json::Map::values).filter_map(serde_json::Value::as_str);
    let has_characters = is_chinese(&String::from_utf8_lossy(start)) || texts.any(is_chinese);
    let is_latin = !has_characters && known_fields(&latin)? >= known_fields(&people)?.max(1);
    Ok(if is_latin { latin } else { people })
}

fn too_long(number: u64) -> Fault {
    Fault::new(BAD_LINE, "the line is not a valid record").at_row(number).expected("at most 1 MiB per line")
}

/// Builds the error for a duplicate record ID on line `number`. IDs must be unique, because they identify the records in the
/// result.
fn duplicate_id(number: u64) -> Fault {
    let fault = Fault::new(DUPLICATE_ID, "duplicate record id").at_row(number);
    fault.hint("ids must be unique in the file; map another field to record_id with --fields record_id=NAME")
}

fn unreadable(error: &std::io::Error) -> Fault {
    Fault::new(BAD_LINE, format!("cannot read the input: {}", error.kind()))
}

fn bad_names(pair: &str, field_names: &[String]) -> Fault {
    let expected = format!("field=name with record_id, system, {}", field_names.join(", "));
    Fault::new(BAD_NAMES, format!("`{pair}` is not a valid field mapping")).expected(expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_lines_with_mapped_field_names() {
        let rules = Rules::built_in().unwrap();
        let names = FieldMapping::new(&rules, Some("record_id=id, name=XM")).unwrap();
        let raw = names.parse(br#"{"id": 7, "XM": "\u738b\u5f3a", "sex": null, "more": [1, {"a": 2}]}"#, 1).unwrap();
        assert_eq!((raw.id.as_str(), raw.texts[0].as_deref()), ("7", Some("王强")));
        assert_eq!(names.parse(b"{}", 3).unwrap().id, "line-3");
        let fault = names.parse(br#"{"XM": ["secret"]}"#, 9).unwrap_err();
        assert!(fault.code == BAD_LINE && fault.place.row == Some(9) && !fault.to_string().contains("secret"));
        assert_eq!(FieldMapping::new(&rules, Some("colour=red")).unwrap_err().code, BAD_NAMES);
    }

    #[test]
    fn warns_about_a_mapping_that_matches_no_line() {
        let warnings = |mapping: &str| {
            let names = FieldMapping::new(&Rules::built_in().unwrap(), Some(mapping)).unwrap();
            let input = names.read("{}\n{\"NO\": 1, \"XM\": \"王强\", \"XT\": \"a\"}".as_bytes()).unwrap();
            names.unused_mapping_warnings(&input.raws)
        };
        assert!(warnings("record_id=NO,name=XM,system=XT").is_empty());
        for pair in ["name=NOSUCH", "record_id=NOSUCH", "system=NOSUCH"] {
            let faults = warnings(pair);
            assert!(faults.len() == 1 && faults[0].to_string().contains(pair), "{pair}");
        }
    }

    #[test]
    fn recognises_field_aliases() {
        let names = FieldMapping::new(&Rules::built_in().unwrap(), None).unwrap();
        let raw =
            names.parse(r#"{"id": 1, "XM": "王强", "mobile": null, "tel": 14000001234, "手机": ""}"#.as_bytes(), 1).unwrap();
        assert_eq!((raw.id.as_str(), raw.texts[0].as_deref(), raw.texts[5].as_deref()), ("1", Some("王强"), Some("14000001234")));
        let stray = names.parse(br#"{"id_number": " ", "phone": "220171197001010053"}"#, 1).unwrap();
        assert_eq!((stray.texts[1].as_deref(), stray.texts[5].as_deref()), (Some("220171197001010053"), None));
        let both = names.parse(r#"{"full_name": "Wang Qiang", "name": "王强"}"#.as_bytes(), 1).unwrap();
        assert_eq!(both.texts[0].as_deref(), Some("王强"));
    }

    #[test]
    fn bad_lines_do_not_stop_the_rest() {
        let names = FieldMapping::new(&Rules::built_in().unwrap(), None).unwrap();
        let input = names.read("\u{feff}{\"id\": 1}\n\n[1]\n{\"id\": 1}\n{\"id\": 2}".as_bytes()).unwrap();
        assert_eq!((input.raws.len(), input.skipped), (2, 2));
        let faults: Vec<_> = input.faults.iter().map(|fault| (fault.code, fault.place.row)).collect();
        assert_eq!(faults, [(BAD_LINE, Some(3)), (DUPLICATE_ID, Some(4))]);
        assert_eq!(names.read(&b"nothing"[..]).unwrap_err().code, BAD_LINE);
        let long = format!("{{\"name\": \"{}\"}}\n{{\"id\": 3}}", "x".repeat(1 << 21));
        assert_eq!(names.read(long.as_bytes()).unwrap().raws.len(), 1);
    }

    #[test]
    fn detects_rules_from_the_field_names() {
        let latin = detect_rules(br#"{"rec_id": 1, "given_name": "ann", "surname": "lee", "dob": "19700203"}"#).unwrap();
        assert_eq!(latin.version, Rules::built_in_latin().unwrap().version);
        let people = detect_rules(r#"{"name": "王强", "phone": "14000001234"}"#.as_bytes()).unwrap();
        assert_eq!(people.version, Rules::built_in().unwrap().version);
        let escaped = detect_rules(br#"{"name": "\u738b\u5f3a", "phone": "14000001234"}"#).unwrap();
        assert_eq!(escaped.version, people.version, "escaped Chinese names must not select the Latin rules");
    }

    #[test]
    fn hints_at_the_format_of_an_invalid_line() {
        let names = FieldMapping::new(&Rules::built_in().unwrap(), None).unwrap();
        let hint = |line: &[u8]| names.parse(line, 1).unwrap_err().hint.unwrap();
        assert!(hint(b"{\"name\": \"\xcd\xf5\"}").contains("UTF-8") && hint(b"PK\x03\x04\xff").contains("workbook"));
        for (line, part) in [("[{}]", "array"), ("{},", "array"), ("姓名,性别", "table"), ("{\"id\"：1}", "full-width")] {
            assert!(hint(line.as_bytes()).contains(part), "{line}");
        }
    }
}
