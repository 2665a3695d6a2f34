//! Field-by-field comparison of a source record with each receiver's copy.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::super::{
    super::{
        Console,
        i18n::Lang,
        masked,
        record_fields::{field_name, leaves},
        view::{Cell, Page},
    },
    payload::{Payload, PayloadSide},
};
use model::schema::DatasetSchema;

/// Controls what the comparison table shows.
#[derive(Clone, Copy)]
pub(super) struct ComparisonOptions {
    /// Whether to unmask the values.
    pub plain: bool,
    /// Whether the record was delivered. This selects the text shown if no payload is stored.
    pub sent: bool,
}

/// Adds the table that compares, field by field, a record's source values with the values that each partner got or would get.
pub(super) fn compare(
    console: &Console,
    lang: Lang,
    page: Page,
    schema: Option<&DatasetSchema>,
    declared: &[String],
    payloads: &[Payload],
    options: ComparisonOptions,
) -> Page {
    let ComparisonOptions { plain, sent } = options;
    let caption = lang.t("字段对照", "Before and after, field by field");
    let mut columns: Vec<(String, BTreeMap<String, Vec<Value>>)> = Vec::new();
    for payload in payloads {
        let name = match &payload.side {
            PayloadSide::Before => lang.t("来源", "the source").to_owned(),
            PayloadSide::After(receiver) => format!("→ {}", console.receiver(lang, receiver)),
        };
        if columns.iter().all(|(existing, _)| *existing != name) {
            columns.push((name, fields(&payload.record())));
        }
    }
    let none = match sent {
        true => lang.t(
            "平台不为已推送的数据保留副本：内容在来源系统、大数据平台和对接单位。",
            "The hub keeps no copy of delivered data. The source, the lake and the receivers have it.",
        ),
        false => lang.t(
            "没有可显示的字段，也未推送给任何单位：内容在来源系统。",
            "There are no fields to show, and nothing was delivered. The source has the data.",
        ),
    };
    columns.sort_by_key(|(name, _)| name.starts_with('→'));
    let all: BTreeSet<&String> = columns.iter().flat_map(|(_, fields)| fields.keys()).collect();
    let before = columns.first().filter(|(name, _)| !name.starts_with('→')).map(|(_, fields)| fields);
    let is_partial = payloads.first().is_some_and(|payload| payload.side == PayloadSide::Before && !payload.is_complete);
    let row = |pointer: &&String| {
        let source_values = before.and_then(|fields| fields.get(*pointer));
        let cell = |(index, (_, fields)): (usize, &(String, BTreeMap<String, Vec<Value>>))| {
            let Some(values) = fields.get(*pointer) else {
                return Cell::from(if index == 0 && is_partial { lang.t("未保留", "not kept") } else { "–" }).with_style("none");
            };
            if index > 0 && source_values == Some(values) {
                return lang.t("同来源", "the same").into();
            }
            let shown = values.iter().map(|value| match value {
                Value::String(text) if plain => masked::plain(lang, schema, pointer, text),
                value if plain => value.to_string(),
                value => masked::value(lang, schema, pointer, value),
            });
            shown.collect::<Vec<_>>().join("; ").into()
        };
        let label = if plain || masked::is_safe_pointer(schema, declared, pointer) {
            field_name(lang, schema, pointer)
        } else {
            "***".to_owned()
        };
        std::iter::once(Cell::from(label)).chain(columns.iter().enumerate().map(cell)).collect()
    };
    let rows = all.iter().map(row).collect();
    let heads: Vec<&str> =
        std::iter::once(lang.t("字段", "field")).chain(columns.iter().map(|(name, _)| name.as_str())).collect();
    page.table_or(caption, &heads, rows, none)
}

/// Groups a record's values by JSON pointer. The items of a list share one pointer.
fn fields(record: &Value) -> BTreeMap<String, Vec<Value>> {
    let mut fields: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    leaves(record, "", &mut |pointer, value| fields.entry(pointer.to_owned()).or_default().push(value.clone()));
    fields
}
