//! Validates the fields of one mapping output and reports every error with its JSON pointer.

use serde_json::{Map, Value as Json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{
    MapContext, OUTPUT_INVALID, invisible_chars,
    mapped::{Mapped, millis},
    unlisted,
};
use errors::{Fault, nearest};
use model::{
    china::division,
    clock,
    event::{Dataset, Op, Quality, QualityLevel},
};

/// Maximum length in bytes of a key, partition, purpose or authorization.
const MAX_TEXT: usize = 256;
/// Fields an output may have.
const FIELDS: &[&str] = &[
    "dataset",
    "op",
    "key",
    "division",
    "occurred_at",
    "sequence",
    "partition",
    "purpose",
    "authorization",
    "record",
    "quality",
];

pub(super) struct OutputValidator {
    fields: Map<String, Json>,
    index: usize,
    faults: Vec<Fault>,
}

impl OutputValidator {
    pub(super) fn new(output: Json, index: usize) -> Self {
        match output {
            Json::Object(fields) => Self { fields, index, faults: vec![] },
            _ => {
                let fault = Fault::new(OUTPUT_INVALID, "the output is not an object").at_pointer(format!("/{index}"));
                Self { fields: Map::new(), index, faults: vec![fault] }
            }
        }
    }

    pub(super) fn read(mut self, context: &MapContext) -> Result<Mapped, Vec<Fault>> {
        if !self.faults.is_empty() {
            return Err(self.faults);
        }
        self.reject_unknown_fields();
        let dataset = self.dataset(context);
        let op = self.required("op");
        let op = Op::parse(&op).unwrap_or_else(|| {
            self.add_error("op", "the operation is missing or unknown", "`upsert`, `delete` or `event`");
            Op::Event
        });
        let key = self.key();
        let division = self.division();
        let (occurred_at, default_sequence) = self.occurred_at();
        let sequence = self.sequence().unwrap_or(default_sequence);
        let [partition, purpose, authorization] = ["partition", "purpose", "authorization"].map(|name| self.optional(name));
        let record = self.record();
        let mut quality = self.quality();
        invisible_chars::remark(&key, &record, &mut quality);
        unlisted::warn(&division, &record, &mut quality);
        if !self.faults.is_empty() {
            return Err(self.faults);
        }
        Ok(Mapped {
            version: context.versions.get(&dataset).copied().unwrap_or(1),
            dataset,
            op,
            key,
            division,
            occurred_at,
            sequence,
            partition,
            purpose,
            authorization,
            record,
            quality,
            index: self.index,
        })
    }

    fn add_error(&mut self, field: &str, message: &str, expected: &str) {
        self.faults.push(Fault::new(OUTPUT_INVALID, message).at_pointer(format!("/{}/{field}", self.index)).expected(expected));
    }

    fn reject_unknown_fields(&mut self) {
        let unknown: Vec<String> = self.fields.keys().filter(|name| !FIELDS.contains(&name.as_str())).cloned().collect();
        // A script that forgot to assign `.` outputs the raw row. Do not report each of its columns as unknown.
        if unknown.len() > 3 && !self.fields.contains_key("dataset") {
            return;
        }
        for name in unknown {
            let near = nearest(&name, FIELDS).map_or_else(|| format!("one of {}", FIELDS.join(", ")), |near| format!("`{near}`"));
            self.add_error(&name, "the output has an unknown field", &near);
        }
    }

    /// Removes the field `name` from the mapping output and returns its text. Returns an empty string if it is missing, too
    /// long or not a string, which the caller reports.
    fn required(&mut self, name: &str) -> String {
        match self.fields.remove(name) {
            Some(Json::String(text)) if text.len() <= MAX_TEXT => text,
            _ => String::new(),
        }
    }

    fn optional(&mut self, name: &str) -> Option<String> {
        match self.fields.remove(name) {
            None | Some(Json::Null) => None,
            Some(Json::String(text)) if text.len() <= MAX_TEXT => Some(text).filter(|text| !text.is_empty()),
            Some(_) => {
                self.add_error(name, "the field is not a short string", &format!("a string of at most {MAX_TEXT} bytes"));
                None
            }
        }
    }

    fn dataset(&mut self, context: &MapContext) -> Dataset {
        let name = self.required("dataset");
        let is_well_formed = !name.is_empty() && name.bytes().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-');
        if !is_well_formed {
            self.add_error(
                "dataset",
                "the dataset is missing or malformed",
                "the name of a dataset, such as `person` (check that the program ends with `. = [...]`)",
            );
        } else if !context.datasets.is_empty() && !context.datasets.iter().any(|dataset| dataset.as_str() == name) {
            let known: Vec<&str> = context.datasets.iter().map(Dataset::as_str).collect();
            self.add_error("dataset", "the dataset is not declared in adapter.toml", &format!("one of {}", known.join(", ")));
        }
        Dataset::from(name)
    }

    fn key(&mut self) -> String {
        let key = match self.fields.remove("key") {
            Some(Json::String(text)) if !text.trim().is_empty() && text.len() <= MAX_TEXT => Some(text),
            Some(Json::Number(number)) if number.is_i64() => Some(number.to_string()),
            _ => None,
        };
        key.unwrap_or_else(|| {
            self.add_error(
                "key",
                "the key is missing, empty or too long",
                &format!("the source's own key, at most {MAX_TEXT} bytes"),
            );
            String::new()
        })
    }

    fn division(&mut self) -> String {
        let code = self.required("division");
        if code.len() != 12 || division::normalise_anywhere(&code).is_err() {
            self.add_error(
                "division",
                "the division is missing or does not exist",
                "a 12-digit division code (see the function `division`)",
            );
        }
        code
    }

    fn occurred_at(&mut self) -> (String, i64) {
        let text = self.required("occurred_at");
        match OffsetDateTime::parse(&text, &Rfc3339) {
            Ok(moment) => (clock::rfc3339(moment), millis(moment)),
            Err(_) => {
                self.add_error(
                    "occurred_at",
                    "the time is missing or malformed",
                    "RFC 3339, such as `2017-07-03T09:00:00+08:00` (see the function `cn_time`)",
                );
                (String::new(), 0)
            }
        }
    }

    fn sequence(&mut self) -> Option<i64> {
        match self.fields.remove("sequence") {
            None | Some(Json::Null) => None,
            Some(Json::Number(number)) if number.is_i64() => number.as_i64(),
            Some(_) => {
                self.add_error("sequence", "the sequence is not a whole number", "an integer that grows with every change");
                None
            }
        }
    }

    fn record(&mut self) -> Json {
        match self.fields.remove("record") {
            Some(record @ Json::Object(_)) => record,
            _ => {
                self.add_error("record", "the record is missing or is not an object", "the canonical record");
                Json::Null
            }
        }
    }

    fn quality(&mut self) -> Vec<Quality> {
        let items = match self.fields.remove("quality") {
            None | Some(Json::Null) => return vec![],
            Some(Json::Array(items)) => items,
            Some(_) => {
                self.add_error("quality", "the quality remarks are not a list", "a list of {rule, level, field}");
                return vec![];
            }
        };
        let mut remarks = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            match parse_quality_remark(item) {
                Some(remark) => remarks.push(remark),
                None => self.add_error(
                    &format!("quality/{index}"),
                    "the quality remark is malformed",
                    "{rule, level `fix` or `warn`, field}, nothing else",
                ),
            }
        }
        remarks
    }
}

fn parse_quality_remark(item: &Json) -> Option<Quality> {
    let fields = item.as_object().filter(|fields| fields.len() == 3)?;
    let text = |name| fields.get(name).and_then(Json::as_str).filter(|text| text.len() <= MAX_TEXT).map(str::to_owned);
    let level = match fields.get("level")?.as_str()? {
        "fix" => QualityLevel::Fix,
        "warn" => QualityLevel::Warn,
        _ => return None,
    };
    Some(Quality { rule: text("rule")?, level, field: text("field")? })
}
