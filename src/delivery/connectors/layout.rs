//! [`Layout`]: the columns of a dataset as one partner receives it. Tables, spreadsheets and flat messages share them.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::Value;

use model::{
    agreements::{
        agreement::{Agreement, DisclosureMode},
        masking::Form,
        partner::Partner,
    },
    schema::{DatasetSchema, Field, Kind, SchemaRegistry},
};

/// The dataset name under which merges and splits of persons are written.
pub const PERSON_KEY_CHANGES: &str = "person-key";

/// The columns of one dataset.
#[derive(Debug, Default)]
pub struct Layout {
    pub dataset: String,
    /// The dataset's Chinese name.
    pub title: String,
    pub columns: Vec<Column>,
}

/// A field of the record. A list is one column that holds JSON.
#[derive(Debug)]
pub struct Column {
    /// The field's path, joined with `_`.
    pub name: String,
    /// The field's JSON pointer.
    pub(crate) pointer: String,
    /// The field's Chinese name.
    pub label: String,
    pub kind: Kind,
    /// Whether the column contains plain person keys, which change when persons are merged or split.
    pub(crate) has_person_keys: bool,
}

impl Column {
    /// Returns the column's value in `record`, or `None` if it is missing or null.
    pub(crate) fn of<'r>(&self, record: &'r Value) -> Option<&'r Value> {
        // `Value::pointer` allocates for each segment, which only an escaped name needs.
        let value = if self.pointer.contains('~') {
            record.pointer(&self.pointer)
        } else {
            self.pointer.split('/').skip(1).try_fold(record, |value, name| value.get(name))
        };
        value.filter(|value| !value.is_null())
    }

    pub(crate) fn is_json(&self) -> bool {
        matches!(self.kind, Kind::Array | Kind::Object)
    }
}

/// The layout of each dataset that a partner's agreements deliver, by dataset name.
#[derive(Default)]
pub struct Layouts(pub BTreeMap<String, Arc<Layout>>);

impl Layouts {
    pub fn of(partner: &Partner, registry: &SchemaRegistry) -> Self {
        let pushed: Vec<&Agreement> = partner.agreements.iter().filter(|one| one.when == DisclosureMode::Recorded).collect();
        let layouts = registry.newest().filter_map(|schema| {
            let agreements: Vec<&Agreement> =
                pushed.iter().copied().filter(|one| one.dataset == schema.dataset.as_str()).collect();
            (!agreements.is_empty()).then(|| Layout::new(schema, &agreements))
        });
        Self(layouts.chain([Layout::person_key_changes()]).map(|layout| (layout.dataset.clone(), Arc::new(layout))).collect())
    }

    /// Returns the layout of `dataset`. It has no columns if the partner has no agreement on it any more.
    pub(crate) fn get(&self, dataset: &str) -> Arc<Layout> {
        let empty = || Arc::new(Layout { dataset: dataset.to_owned(), title: dataset.to_owned(), ..Layout::default() });
        self.0.get(dataset).map_or_else(empty, Arc::clone)
    }
}

impl Layout {
    fn new(schema: &DatasetSchema, agreements: &[&Agreement]) -> Self {
        let mut columns: Vec<Column> = Vec::new();
        for field in &schema.fields {
            let path = field.pointer.split('/').filter(|name| !matches!(*name, "" | "*")).collect::<Vec<_>>().join(".");
            let forms: Vec<Form> = agreements.iter().filter_map(|agreement| agreement.fields.get(&path)).copied().collect();
            if forms.is_empty() {
                continue;
            }
            let is_plain = forms.iter().all(|form| *form == Form::Plain);
            let has_person_keys = forms.contains(&Form::Plain) && is_person_key(schema, field);
            let (pointer, kind) = match field.pointer.split_once("/*") {
                Some((list, _)) => (list, Kind::Array),
                None if is_plain || field.kind == Kind::Array => (field.pointer.as_str(), field.kind.clone()),
                None => (field.pointer.as_str(), Kind::String),
            };
            match columns.iter_mut().find(|column| column.pointer == pointer) {
                Some(list) => list.has_person_keys |= has_person_keys,
                None => {
                    let name = pointer.trim_start_matches('/').replace('/', "_");
                    columns.push(Column {
                        label: label(schema, pointer),
                        name,
                        pointer: pointer.to_owned(),
                        kind,
                        has_person_keys,
                    });
                }
            }
        }
        Self { dataset: schema.dataset.as_str().to_owned(), title: schema.title.clone(), columns }
    }

    fn person_key_changes() -> Self {
        let column = |(name, label, kind): (&str, &str, Kind)| Column {
            name: name.to_owned(),
            pointer: format!("/{name}"),
            label: label.to_owned(),
            kind,
            has_person_keys: false,
        };
        let columns = [
            ("person_key", "人员主键", Kind::String),
            ("retired_key", "并入的主键", Kind::String),
            ("split_key", "拆出的主键", Kind::String),
            ("events", "改属拆出主键的事件", Kind::Array),
        ];
        Self {
            dataset: PERSON_KEY_CHANGES.to_owned(), title: "人员主键变更".to_owned(), columns: columns.map(column).into()
        }
    }
}

fn is_person_key(schema: &DatasetSchema, field: &Field) -> bool {
    schema.persons.iter().any(|slot| field.pointer == format!("{}/{}", slot.object, slot.fields.key))
}

/// Returns the Chinese names of the field at `pointer` and of its parents, such as `认定依据/等级`.
fn label(schema: &DatasetSchema, pointer: &str) -> String {
    let is_on_path =
        |field: &&Field| pointer.strip_prefix(&field.pointer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    let names =
        schema.fields.iter().filter(is_on_path).map(|field| if field.name_zh.is_empty() { field.name() } else { &field.name_zh });
    names.collect::<Vec<_>>().join("/")
}
