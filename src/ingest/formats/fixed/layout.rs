//! The record layouts of a fixed-width file, from the adapter's options.

use serde::Deserialize;

use crate::{charset::Charset, options, required::RequiredColumns};
use errors::Fault;
use mapping::data::ColumnNames;

/// Maximum record length in bytes.
const MAX_RECORD_BYTES: usize = 64 * 1024;
/// Maximum length in bytes of a field that holds a code or one character. Whether such a field is full is no evidence of
/// overflow.
const LONGEST_CODE: usize = 3;
/// Maximum number of trailing blanks after a record.
const MAX_TRAILING_BLANKS: usize = 4096;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FileOptions {
    encoding: Option<String>,
    record_length: Option<usize>,
    record: Vec<toml::Table>,
    #[serde(default)]
    required_columns: RequiredColumns,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordOptions {
    #[serde(default)]
    r#type: String,
    role: Option<Role>,
    fields: Vec<toml::Table>,
    count_field: Option<String>,
    sum_field: Option<String>,
    sum_of: Option<String>,
}

/// The role of a record type in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Header,
    Detail,
    Trailer,
}

/// One field of a record.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Field {
    pub name: String,
    /// The 1-based offset of the first byte.
    offset: usize,
    /// The length in bytes.
    length: usize,
}

impl Field {
    /// Returns the bytes of this field. They are truncated or empty if the record is too short.
    pub fn raw_bytes<'a>(&self, record: &'a [u8]) -> &'a [u8] {
        let start = (self.offset - 1).min(record.len());
        &record[start..(start + self.length).min(record.len())]
    }

    fn end(&self) -> usize {
        self.offset - 1 + self.length
    }
}

/// The layout of one record type: its type prefix, role, fields and control totals.
#[derive(Debug, Clone)]
pub struct RecordLayout {
    kind: Vec<u8>,
    pub role: Role,
    pub fields: Vec<Field>,
    /// The names of the fields.
    pub names: ColumnNames,
    pub count_field: Option<String>,
    pub sum_field: Option<String>,
}

impl RecordLayout {
    /// Iterates over the end offsets of the fields that hold a value followed by padding.
    pub fn padded_field_ends<'a>(&'a self, line: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
        self.fields.iter().filter(|field| matches!(field.raw_bytes(line), [first, .., b' '] if *first != b' ')).map(Field::end)
    }

    /// Iterates over the end offsets of the fields whose value may run on into the next field. Such a field is longer than
    /// `LONGEST_CODE`, and has no blank in its last byte or in the `more` bytes after it.
    pub fn full_field_ends<'a>(&'a self, line: &'a [u8], more: usize) -> impl Iterator<Item = usize> + 'a {
        let is_filled = move |end: &usize| line.get(end - 1..end + more).is_some_and(|bytes| !bytes.contains(&b' '));
        self.fields.iter().filter(|field| field.length > LONGEST_CODE).map(Field::end).filter(is_filled)
    }

    /// Returns the trimmed text of the field `name` in a record's bytes, for ASCII values such as numbers. Returns `None` if
    /// there is no such field or it is not valid UTF-8.
    pub fn ascii<'a>(&self, name: &str, record: &'a [u8]) -> Option<&'a str> {
        let field = self.fields.iter().find(|field| field.name == name)?;
        std::str::from_utf8(field.raw_bytes(record)).ok().map(str::trim)
    }
}

/// The layout of a fixed-width file: its charset, record length and record types.
#[derive(Debug, Clone)]
pub struct Layout {
    pub charset: Charset,
    pub records: Vec<RecordLayout>,
    /// The name of the detail field that control totals sum up.
    pub sum_of: Option<String>,
    pub required: RequiredColumns,
    length: usize,
    end: usize,
}

impl Layout {
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        let given: FileOptions = options::read(table)?;
        let mut faults = Vec::new();
        let charset = Charset::from_name(given.encoding.as_deref().or(Some("GBK"))).unwrap_or_else(|fault| {
            faults.push(fault);
            Charset::Gb18030
        });
        let (mut records, mut sum_of) = (Vec::new(), None);
        for record in &given.record {
            match read_record(record) {
                Ok((record, sum)) => {
                    records.push(record);
                    sum_of = sum_of.or(sum);
                }
                Err(more) => faults.extend(more),
            }
        }
        let end = records.iter().flat_map(|record| &record.fields).map(Field::end).max().unwrap_or(0);
        let length = given.record_length.unwrap_or(end);
        let layout = Self { charset, records, sum_of, required: given.required_columns, length, end };
        layout.check(&mut faults);
        if faults.is_empty() { Ok(layout) } else { Err(faults) }
    }

    fn check(&self, faults: &mut Vec<Fault>) {
        if self.length < self.end || self.length > MAX_RECORD_BYTES {
            let message = format!("must be between {} (the end of the last field) and {MAX_RECORD_BYTES}", self.end);
            faults.push(options::invalid_option("record_length", message));
        }
        if !self.has(Role::Detail) {
            faults.push(options::invalid_option("record", "no record has the role `detail`"));
        }
        if self.records.len() > 1 && self.records.iter().any(|record| record.kind.is_empty()) {
            faults.push(options::invalid_option("type", "each record needs a `type` when there are several record types"));
        }
        if self.sum_of.is_none() && self.records.iter().any(|record| record.sum_field.is_some()) {
            faults.push(options::invalid_option("sum_of", "`sum_field` requires `sum_of`, the detail field that is summed"));
        }
        let details = || self.records.iter().filter(|record| record.role == Role::Detail);
        let summed = |name: &String| details().any(|record| record.fields.iter().any(|field| &field.name == name));
        if let Some(name) = self.sum_of.as_ref().filter(|name| !summed(name)) {
            faults.push(options::invalid_option("sum_of", format!("no detail record has a field `{name}`")));
        }
    }

    /// Returns the record type whose prefix the line starts with.
    pub fn record_of(&self, line: &[u8]) -> Option<&RecordLayout> {
        self.records.iter().find(|record| line.starts_with(&record.kind))
    }

    pub fn has(&self, role: Role) -> bool {
        self.records.iter().any(|record| record.role == role)
    }

    /// Returns the part of a fixed-width line that holds the record. A line of the wrong length is accepted only if it differs
    /// in trailing blanks, which editors strip and transfers add.
    ///
    /// Returns `None` for any other difference, or if a line of the wrong length has a blank count or amount that the control
    /// totals need.
    pub fn record_bytes<'a>(&self, record: &RecordLayout, line: &'a [u8]) -> Option<&'a [u8]> {
        if line.len() == self.length {
            return Some(line);
        }
        // An editor that replaces blanks with tabs shifts all later fields.
        if self.is_short(line) && line.contains(&b'\t') {
            return None;
        }
        let (content, trailing) = line.split_at(line.len().min(self.content_length()));
        let counted = [&record.count_field, &record.sum_field].into_iter().flatten();
        let mut counted = counted.chain(self.sum_of.iter().filter(|_| record.role == Role::Detail));
        let is_present = |name: &String| record.ascii(name, content).is_none_or(|text| !text.is_empty());
        let blank = trailing.iter().all(|byte| matches!(byte, b' ' | b'\t' | 0));
        (blank && counted.all(is_present)).then_some(content)
    }

    /// Returns whether a fixed-width line has the wrong length because one value shifted the later fields, and not because of
    /// trailing blanks.
    ///
    /// That happens if the writer padded by characters or display columns instead of bytes, wrote `?` for a rare character, or
    /// let a value overflow its field.
    pub fn is_shifted(&self, record: &RecordLayout, line: &[u8]) -> bool {
        let content = self.content_length();
        let Ok(text) = self.charset.decode(line) else { return false };
        let columns: usize = text.chars().map(|c| if c.is_ascii() && c != '?' { 1 } else { 2 }).sum();
        // The overflow must equal the line's surplus bytes, because `男` and `汉` in adjacent fields also touch.
        let overflows = |field: &Field| {
            line[field.end() - 1..].iter().take_while(|byte| !byte.is_ascii()).count() == line.len() - content + 1
        };
        text.chars().count() == content || columns == content || (line.len() > content && record.fields.iter().any(overflows))
    }

    /// Returns whether a line is longer than the layout allows.
    pub fn is_long(&self, line: &[u8]) -> bool {
        line.len() > self.content_length() && line.len() != self.length
    }

    /// Returns whether a line is shorter than the layout, as when trailing blanks are missing.
    pub fn is_short(&self, line: &[u8]) -> bool {
        line.len() < self.content_length()
    }

    /// Returns the record length without the line terminator. `record_length` may include the two bytes of CR LF.
    pub fn content_length(&self) -> usize {
        if self.length == self.end + 2 { self.end } else { self.length }
    }

    pub fn max_line_length(&self) -> usize {
        self.length + MAX_TRAILING_BLANKS
    }

    /// Lists the known record types, for error messages.
    pub fn types(&self) -> String {
        let types: Vec<_> = self.records.iter().map(|record| format!("`{}`", String::from_utf8_lossy(&record.kind))).collect();
        types.join(", ")
    }
}

/// Parses one `[[object.record]]` table into the layout of a record type. Also returns its `sum_of` option, the name of the
/// detail field that control totals sum up.
fn read_record(table: &toml::Table) -> Result<(RecordLayout, Option<String>), Vec<Fault>> {
    let given: RecordOptions = options::read(table)?;
    let (mut fields, mut faults) = (Vec::new(), Vec::new());
    for field in &given.fields {
        match options::read::<Field>(field) {
            Ok(field)
                if field.offset == 0
                    || field.length == 0
                    || field.length > MAX_RECORD_BYTES
                    || field.offset > MAX_RECORD_BYTES =>
            {
                faults.push(options::invalid_option(
                    "fields",
                    format!("`{}`: offset and length must be between 1 and 65536", field.name),
                ));
            }
            Ok(field) => fields.push(field),
            Err(more) => faults.extend(more),
        }
    }
    for name in [&given.count_field, &given.sum_field].into_iter().flatten() {
        if !fields.iter().any(|field: &Field| &field.name == name) {
            faults.push(options::invalid_option("count_field / sum_field", format!("the record has no field `{name}`")));
        }
    }
    // Vendors' layouts list the line terminator as a field. Drop it.
    fields.retain(|field| !matches!(field.name.as_str(), "CRLF" | "LF"));
    let role = given.role.unwrap_or(Role::Detail);
    let names = fields.iter().map(|field| field.name.clone()).collect();
    let record = RecordLayout {
        kind: given.r#type.into_bytes(),
        role,
        fields,
        names,
        count_field: given.count_field,
        sum_field: given.sum_field,
    };
    if faults.is_empty() { Ok((record, given.sum_of)) } else { Err(faults) }
}
