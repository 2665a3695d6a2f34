//! Generates the first mapping script, with a comment on each field that says how confident the guess is.

use std::{collections::BTreeMap, fmt::Write};

use super::{
    SampleTable,
    expression::{describe_column, expression, has_date, optional_mobile, path, time_expression},
    propose::{self, ColumnMatch, person, top},
};
use crate::{
    flow::{ANY, FieldPath},
    sniff::columns::{ACCOUNT, BIRTH, CHANGED, CREATED, Column, ColumnType, DELETED, HUKOU, UPDATED},
};
use model::{
    china::resident_id::has_identity_number,
    event::cloud_event::PROVINCE,
    schema::{DatasetSchema, Field},
};

/// The statement that flags a row with an unknown division.
const UNKNOWN: &str = r#"warn("division-unknown", "division")"#;

/// The inputs for generating a mapping script.
pub(super) struct ScriptDraft<'a> {
    pub(super) slug: &'a str,
    pub(super) schema: &'a DatasetSchema,
    pub(super) columns: &'a [Column],
    pub(super) pairs: BTreeMap<String, ColumnMatch>,
    pub(super) key: Vec<usize>,
    /// Whether deleted rows stay in the file with a deletion mark.
    has_marks: bool,
    /// Whether the file is CSV. If pandas writes it, an integer column gains decimals when one of its cells is empty.
    is_csv: bool,
}

impl<'a> ScriptDraft<'a> {
    pub(super) fn new(slug: &'a str, part: &'a SampleTable<'_>) -> Self {
        let (schema, columns) = (part.schema, &part.columns[..]);
        let (has_marks, is_csv) = (part.form.format == "dbf", part.form.format == "csv");
        Self { slug, schema, columns, pairs: propose::pairs(schema, columns), key: part.key.clone(), has_marks, is_csv }
    }

    /// Returns the sample columns that the draft mapping script never refers to, either for an output field or for the record
    /// key.
    pub(super) fn unused(&self) -> Vec<&Column> {
        let text = self.text();
        self.columns.iter().filter(|column| !mentions(&text, &path(column))).collect()
    }

    /// Returns the paths of the columns that the draft script does not use and that need a human decision. Line number columns
    /// are omitted.
    pub(super) fn unmapped(&self) -> Vec<&FieldPath> {
        self.unused().into_iter().filter(|column| !column.surely_counts_lines()).map(|column| &column.path).collect()
    }

    /// Returns the dataset's required top-level fields for which the draft script has neither a column nor a derived value.
    pub(super) fn missing(&self) -> Vec<&Field> {
        top(self.schema).filter(|field| field.required && self.line(field).is_none()).collect()
    }

    pub(super) fn text(&self) -> String {
        let mut text =
            format!("# A first draft of `{}` ({}), made from a sample: read every line.\n", self.schema.id(), self.schema.title);
        if self.key.len() > 1 {
            let blank: Vec<String> = self.key.iter().map(|index| format!("blank({})", path(&self.columns[*index]))).collect();
            let _ = writeln!(text, "if {} {{ abort \"a part of the key is missing\" }}", blank.join(" || "));
        }
        let _ = writeln!(text, "key = {}", self.key_expression());
        let _ = writeln!(text, "{}", self.division());
        let _ = writeln!(text, "{}\n\nrecord = {{}}", self.occurred_at());
        for field in top(self.schema) {
            match self.line(field) {
                Some(line) => text.push_str(&line),
                None if field.required => {
                    let _ = writeln!(text, "# TODO: `{}` ({}) is demanded and no column fits.", field.name(), field.name_zh);
                }
                None => {}
            }
        }
        let dataset = &self.schema.dataset;
        let op = if self.has_marks { "op" } else { "\"upsert\"" };
        if self.has_marks {
            let _ = write!(text, "\nop = \"upsert\"\nif .{DELETED} == true {{ op = \"delete\" }}\n");
        }
        let _ = write!(
            text,
            "\n. = [{{\n  \"dataset\": \"{dataset}\", \"op\": {op}, \"key\": key, \"division\": division, \"occurred_at\": occurred_at,\n  \"record\": record\n}}]\n"
        );
        text
    }

    fn key_expression(&self) -> String {
        let part = |index: &usize| {
            let column = &self.columns[*index];
            let text = format!("strip_whitespace(to_string!({}))", path(column));
            // Every receiver and the ledger get the key, so hash personal values. Free text may be an address, and a passbook
            // number is only recognizable by its heading.
            let is_personal = matches!(column.kind, ColumnType::Name | ColumnType::Mobile | ColumnType::BankCard)
                || column.hints(ACCOUNT)
                || column.kind == ColumnType::Text && column.values.iter().any(|value| !value.is_ascii());
            match column.kind {
                // Normalize the ID number so that a person has one key, however it is written.
                ColumnType::Identity => format!("resident_id!({})", path(column)),
                _ if is_personal => format!("slice!(hmac({text}), 0, 16)"),
                _ if self.is_csv && are_whole(column) => format!(r#"replace({text}, r'\.0$', "")"#),
                _ => text,
            }
        };
        // Pick a separator that no value contains. With a hyphen, `A-1` and `2` would collide with `A` and `1-2`.
        let is_free =
            |mark: &char| self.key.iter().all(|index| self.columns[*index].values.iter().all(|value| !value.contains(*mark)));
        let mark = ['-', '_', '.', ':'].into_iter().find(is_free).unwrap_or('~');
        self.key.iter().map(part).collect::<Vec<_>>().join(&format!(" + \"{mark}\" + "))
    }

    fn division(&self) -> String {
        let all = || self.columns.iter().filter(|column| column.kind == ColumnType::Division && is_outside_arrays(column));
        // Avoid the hukou division if possible, because people registered elsewhere get help here.
        match all().find(|column| !column.hints(HUKOU)).or_else(|| all().next()) {
            Some(column) if self.is_full(column) => {
                format!("division = division!({})  # {}", path(column), describe_column(column))
            }
            Some(column) => format!(
                "# {}; where it is missing the province stands for it.\ndivision = \"{PROVINCE}\"\nif blank({at}) {{\n  {UNKNOWN}\n}} else {{\n  division = division!({at})\n}}",
                describe_column(column),
                at = path(column)
            ),
            None => format!("# No column has a division: the province stands for it.\ndivision = \"{PROVINCE}\"\n{UNKNOWN}"),
        }
    }

    /// Returns whether `column` is filled in at least as many sample rows as any other column. Columns inside arrays are not
    /// compared.
    fn is_full(&self, column: &Column) -> bool {
        is_full(self.columns, column)
    }

    fn occurred_at(&self) -> String {
        let always = change_time_column(self.columns);
        // The update time may be empty for rows that never changed. Using only the other time would give all versions of a
        // row the same age.
        if let Some(created) = always.filter(|column| !column.hints(UPDATED) && column.zeros == 0)
            && let Some(column) = self.columns.iter().find(|column| is_update(column))
        {
            let (primary, fallback) = (time_expression(column), time_expression(created));
            return format!(
                "occurred_at = if {} {{ {primary} }} else {{ {fallback} }}  # {}, or nothing",
                has_date(column),
                describe_column(column)
            );
        }
        match always {
            // A zero date marks a row that never changed.
            Some(column) if column.zeros > 0 => {
                let is_made = |fallback: &&Column| fallback.kind == ColumnType::Time && fallback.hints(CREATED) && fallback.zeros == 0;
                let created = self.columns.iter().filter(is_made).find(|fallback| is_outside_arrays(fallback) && self.is_full(fallback));
                let (primary, fallback) = (time_expression(column), created.map_or_else(|| "cn_time!(%read_at)".to_owned(), time_expression));
                format!("occurred_at = if {} {{ {primary} }} else {{ {fallback} }}  # {}, or a zero date", has_date(column), describe_column(column))
            }
            Some(column) => format!("occurred_at = cn_time!({})  # {}: is it the time of the last change?", path(column), describe_column(column)),
            None => "# No column has a time. The time of reading changes when a file is read again: look for a better one.\noccurred_at = cn_time!(%read_at)".to_owned(),
        }
    }

    /// Returns the VRL code that writes `field` of the output record, with a comment on how confident the guess is. Returns
    /// `None` if no column or derived value can fill it.
    fn line(&self, field: &Field) -> Option<String> {
        let name = field.name();
        let zh = if field.name_zh.is_empty() { String::new() } else { format!(" {}", field.name_zh) };
        let Some(pair) = self.pairs.get(&field.pointer) else {
            return self.derived(field).map(|line| format!("{line}  #{zh}: derived\n"));
        };
        let column = &self.columns[pair.column];
        let value = expression(field, column)?;
        let confidence = match pair.rival {
            Some(rival) => format!("a guess: `{}` fits as well", self.columns[rival].path).replace(char::is_control, " "),
            None => pair.confidence(column.share).to_owned(),
        };
        let comment = format!("#{zh}: {}, {confidence}", describe_column(column));
        if column.kind == ColumnType::Mobile && !field.required {
            return Some(optional_mobile(name, &path(column), &comment));
        }
        let write = format!("record.{name} = {value}");
        if column.zeros > 0 {
            let otherwise = self.derived(field);
            if otherwise.is_some() || !field.required {
                let otherwise = otherwise.map(|line| format!(" else {{ {line} }}")).unwrap_or_default();
                return Some(format!("if {} {{ {write} }}{otherwise}  {comment}\n", has_date(column)));
            }
        }
        // Offices often leave out values that the ID number already encodes.
        if field.required
            && matches!(column.kind, ColumnType::Code("sex") | ColumnType::Date | ColumnType::Time)
            && let Some(otherwise) = self.derived(field)
        {
            return Some(format!("if !blank({}) {{ {write} }} else {{ {otherwise} }}  {comment}\n", path(column)));
        }
        Some(if field.required {
            format!("{write}  {comment}\n")
        } else {
            format!("if !blank({}) {{ {write} }}  {comment}\n", path(column))
        })
    }

    /// Returns the VRL line that fills `field` without a column of its own: the person reference from the key, the birth date
    /// or sex from the resident ID number, or the ID type. Returns `None` for other fields.
    fn derived(&self, field: &Field) -> Option<String> {
        let name = field.name();
        let slot = person(self.schema)?;
        let number = slot.fields.number.as_ref().and_then(|number| self.pairs.get(&format!("/{number}")));
        let of = number.map(|pair| path(&self.columns[pair.column]));
        let is = |of: &Option<String>| of.as_deref() == Some(name);
        if is(&slot.fields.reference) {
            // A reference prefix may contain only letters.
            let prefix: String = self.slug.chars().filter(char::is_ascii_lowercase).collect();
            // A reference must never contain a person's number or name in plain text. A certificate number may contain the ID
            // number.
            let personal = self.key.iter().map(|index| &self.columns[*index]).any(|column| {
                matches!(column.kind, ColumnType::Identity | ColumnType::Name | ColumnType::Mobile | ColumnType::BankCard)
                    || column.values.iter().any(|value| has_identity_number(value))
            });
            let key = if personal { "slice!(hmac(key), 0, 16)" } else { "key" };
            return Some(format!("record.{name} = \"{prefix}:\" + {key}"));
        }
        let of = of?;
        match name {
            _ if is(&slot.fields.birth_date) => Some(format!("record.{name} = resident_id_birth!({of})")),
            _ if is(&slot.fields.sex) => Some(format!("record.{name} = resident_id_sex!({of})")),
            "id_type" => Some(format!("record.{name} = \"01\"")),
            _ => None,
        }
    }
}

fn are_whole(column: &Column) -> bool {
    column.values.iter().all(|value| value.strip_suffix(".0").unwrap_or(value).bytes().all(|byte| byte.is_ascii_digit()))
}

/// Returns whether `column` is filled in at least as many sample rows as any of `columns`. Columns inside arrays are not
/// compared.
fn is_full(columns: &[Column], column: &Column) -> bool {
    let filled = |column: &Column| column.values.len() + column.zeros;
    columns.iter().filter(|other| is_outside_arrays(other)).all(|other| filled(other) <= filled(column))
}

/// Returns the column that most likely has a row's last change time or, failing that, any date or time except a birth date.
/// Returns `None` if there is no such column.
pub(super) fn change_time_column(columns: &[Column]) -> Option<&Column> {
    let times = |column: &&Column| matches!(column.kind, ColumnType::Time | ColumnType::Date) && !column.hints(BIRTH);
    let mut all: Vec<&Column> = columns.iter().filter(|column| is_outside_arrays(column)).filter(times).collect();
    // Prefer columns that are always filled, because a row without this time is rejected.
    if all.iter().any(|column| is_full(columns, column)) {
        all.retain(|column| is_full(columns, column));
    }
    let first = |fits: &dyn Fn(&Column) -> bool| all.iter().find(|column| fits(column)).copied();
    first(&|column| column.hints(UPDATED) && column.is_last_change())
        .or_else(|| first(&|column| column.hints(UPDATED)))
        .or_else(|| first(&|column| column.hints(CHANGED) && !column.hints(CREATED)))
        .or_else(|| first(&|column| column.kind == ColumnType::Time))
        .or_else(|| all.first().copied())
}

/// Returns the number of columns that are named like an update time.
pub(super) fn times_of_change(columns: &[Column]) -> usize {
    columns.iter().filter(|column| is_update(column)).count()
}

fn is_update(column: &Column) -> bool {
    matches!(column.kind, ColumnType::Time | ColumnType::Date) && column.hints(UPDATED) && is_outside_arrays(column)
}

/// Returns whether the script `text` refers to the field `path`. The path must follow a space or `(`, and must not be the start
/// of a longer name, so `.ID` does not match `.ID_TYPE`.
fn mentions(text: &str, path: &str) -> bool {
    let ends = |rest: &str| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_');
    text.match_indices(path).any(|(at, _)| text[..at].ends_with(['(', ' ']) && text.get(at + path.len()..).is_some_and(ends))
}

/// Returns whether a column is not inside an array.
pub(super) fn is_outside_arrays(column: &Column) -> bool {
    !column.path.parts.iter().any(|part| part == ANY)
}
