//! Generates the golden cases of a new adapter from synthetic rows that contain no values of the real sample.

use serde_json::Value;

use super::{
    LEAK,
    program::ScriptDraft,
    synthetic::{self, SyntheticPerson},
};
use crate::{
    flow::FieldPath,
    sniff::{FileFormat, columns},
};
use errors::Fault;

/// The number of rows in the golden case of typical rows.
const TYPICAL: usize = 5;

pub(super) fn extension(form: &FileFormat) -> &str {
    match form.format.as_str() {
        _ if form.member.is_some() => "zip",
        "fixed" => "txt",
        format => format,
    }
}

/// Generates the synthetic rows of three named golden test cases, modelled on the real `rows`: typical rows, a row without
/// optional values, and rows that must be rejected.
pub(super) fn cases(rows: &[Value], draft: &ScriptDraft<'_>) -> [(&'static str, Vec<Value>); 3] {
    let others = others(draft);
    let synthetic_row = |index: usize| {
        let row = synthetic::row(&rows[index % rows.len()], draft.columns, &SyntheticPerson::new(index));
        synthetic::row(&row, &others, &SyntheticPerson::new(index + TYPICAL))
    };
    let first: Vec<Value> = (0..rows.len().min(TYPICAL)).map(synthetic_row).collect();
    let needed = |path: &FieldPath| {
        draft.key.iter().any(|key| draft.columns[*key].path == *path)
            || draft.pairs.values().any(|pair| draft.columns[pair.column].path == *path && is_needed(draft, &pair.pointer))
    };
    let mut bare = synthetic_row(0);
    for column in draft.columns.iter().filter(|column| {
        !needed(&column.path)
            && !matches!(column.kind, columns::ColumnType::Division | columns::ColumnType::Time | columns::ColumnType::Date)
    }) {
        synthetic::replace(&mut bare, &column.path.parts, &mut |value| *value = Value::String(String::new()));
    }
    let (mut keyless, mut wrong) = (synthetic_row(0), synthetic_row(1));
    for key in &draft.key {
        synthetic::replace(&mut keyless, &draft.columns[*key].path.parts, &mut |value| *value = Value::String(String::new()));
    }
    for column in draft.columns.iter().filter(|column| column.kind == columns::ColumnType::Identity) {
        synthetic::replace(&mut wrong, &column.path.parts, &mut |value| {
            let text = value.as_str().unwrap_or_default();
            let last = if text.ends_with('0') { '1' } else { '0' };
            *value = Value::String(format!("{}{last}", text.get(..17).unwrap_or_default()));
        });
    }
    [("first", first), ("blanks", vec![bare]), ("faults", vec![keyless, wrong])]
}

/// Returns the ID number, name, phone and amount columns that the draft script does not map. Synthetic rows fill them with a
/// second person's values. If they equalled the mapped columns, the expected output would not show which column the script
/// read.
fn others(draft: &ScriptDraft<'_>) -> Vec<columns::Column> {
    use columns::ColumnType;
    let is_taken = |index: usize| draft.key.contains(&index) || draft.pairs.values().any(|pair| pair.column == index);
    let free = draft.columns.iter().enumerate().filter(|(index, _)| !is_taken(*index)).map(|(_, column)| column);
    free.filter(|column| matches!(column.kind, ColumnType::Identity | ColumnType::Name | ColumnType::Mobile | ColumnType::Money))
        .cloned()
        .collect()
}

fn is_needed(draft: &ScriptDraft<'_>, pointer: &str) -> bool {
    draft.schema.fields.iter().any(|field| field.pointer == pointer && field.required) || pointer.ends_with("number")
}

/// Checks that a sample about to be written contains no name, ID number, bank card or phone number from the real file.
pub(super) fn check_no_leaks(rendered: &[u8], columns: &[columns::Column]) -> Result<(), Fault> {
    use columns::ColumnType;
    let text = match std::str::from_utf8(rendered) {
        Ok(text) => text.to_owned(),
        Err(_) => encoding_rs::GB18030.decode_without_bom_handling(rendered).0.into_owned(),
    };
    let personal = columns.iter().filter(|column| {
        matches!(column.kind, ColumnType::Identity | ColumnType::Mobile | ColumnType::BankCard | ColumnType::Name)
    });
    // A value in the real file that already looks synthetic may be generated again.
    let real = |value: &&String| value.len() > 5 && !synthetic::is_synthetic(value);
    let leaked = personal
        .filter(|column| column.values.iter().filter(real).any(|value| text.contains(value.as_str())))
        .collect::<Vec<_>>();
    match leaked.first() {
        None => Ok(()),
        Some(column) => Err(Fault::new(LEAK, format!("a real value of the column `{}` would end up in the sample", column.path))
            .hint("please report this bug. No sample was written")),
    }
}
