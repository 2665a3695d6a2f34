//! The push settings of one object: its body format (JSON or XML) and its vendor's signature scheme.

use std::sync::atomic::{AtomicBool, Ordering};

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{ObjectTable, Options, Problem, ROW_LIMIT, TOO_MANY_ROWS, rejection_log::RejectionLog, signature::Signature};
use crate::{BadRow, Batch};
use axum::http::StatusCode;
use errors::Fault;
use files::json::{self, Limits};
use formats::{
    bom, jsonfile, options,
    xml::{self, XmlRules},
};
use mapping::{
    Row,
    data::{RowMetadata, empty_metadata},
};
use model::event::System;

/// The object options that configure the XML decoder.
const XML_OPTIONS: [&str; 4] = ["rows", "encoding", "declared", "lists"];
/// The largest configurable clock skew, in milliseconds. [`SKEW`] is the default.
const LONGEST_SKEW: i64 = 3_600_000;
const SKEW: i64 = 300_000;

/// The push endpoint of one object: how its requests are authenticated and parsed.
pub struct PushEndpoint {
    pub object: String,
    pub signature: Signature,
    pub id_header: String,
    pub(super) rejections: RejectionLog,
    /// Whether the adapter configures an id header and the warning about a missing id has not been logged yet.
    warn_missing_id: AtomicBool,
    body_format: BodyFormat,
    key: Vec<String>,
}

/// The format of request bodies.
enum BodyFormat {
    /// JSON, with the pointer to the rows.
    Json(String),
    /// XML, with the rules for the rows and for their parent element, if there is one.
    Xml(XmlRules, Option<Box<XmlRules>>),
}

impl PushEndpoint {
    /// Builds the push endpoint of the source object named `object`. Returns the last segment of its URL and the endpoint.
    /// Options missing from `table` default to those of the adapter's `[source]` table.
    ///
    /// # Errors
    /// Returns an error for each invalid option.
    pub(super) fn new(system: &System, object: &str, table: ObjectTable, source: &Options) -> Result<(String, Self), Vec<Fault>> {
        let mut faults = Vec::new();
        let path = table.path.clone().unwrap_or_else(|| object.to_owned());
        let last = path.strip_prefix(&format!("/in/{system}/")).unwrap_or(&path).to_owned();
        if last.is_empty() || last.contains('/') {
            faults.push(
                options::invalid_option("path", "is not a URL path of this system").expected(format!("`/in/{system}/<name>`")),
            );
        }
        let form = form(&table).map_err(|more| faults.extend(more));
        let header = |of_object: &Option<String>, of_source: &Option<String>, default: &str| {
            of_object.as_ref().or(of_source.as_ref()).map_or_else(|| default.to_owned(), Clone::clone)
        };
        let skew = table.skew.as_ref().or(source.skew.as_ref());
        let signature = Signature {
            secrets: secrets(&table, source).map_err(|fault| faults.push(fault)).unwrap_or_default(),
            header: header(&table.signature_header, &source.signature_header, "x-signature"),
            timestamp_header: header(&table.timestamp_header, &source.timestamp_header, "x-timestamp"),
            skew: skew_millis(skew).map_err(|fault| faults.push(fault)).unwrap_or(SKEW),
        };
        let id_header = header(&table.id_header, &source.id_header, "x-delivery-id");
        let warn_missing_id = AtomicBool::new(table.id_header.is_some() || source.id_header.is_some());
        match form {
            Ok(form) if faults.is_empty() => Ok((
                last,
                Self {
                    object: object.to_owned(),
                    signature,
                    id_header,
                    rejections: RejectionLog::default(),
                    warn_missing_id,
                    body_format: form,
                    key: table.key,
                },
            )),
            _ => Err(faults),
        }
    }

    /// Returns whether to warn about a request without a delivery id. This is true only on the first call, and only if the
    /// adapter configures an id header.
    pub(super) fn should_warn_missing_id(&self) -> bool {
        self.warn_missing_id.swap(false, Ordering::Relaxed)
    }

    /// Parses a pushed request body into a batch of rows. Each row's origin is `push/<delivery>#<number>`, where `delivery` is
    /// the hashed delivery id. An XML body that has no rows, but has the key fields in another element, gives one bad row. An
    /// invalid body gives the HTTP error response.
    pub(super) fn parse_batch(&self, delivery: &str, body: &[u8], limits: &Limits) -> Result<Batch, Problem> {
        let rows = self.body_format.rows(body, limits)?;
        if rows.is_empty() {
            return Ok(Batch { bad: self.renamed_rows_dead_letter(body).into_iter().collect(), ..Batch::default() });
        }
        let row = |(at, (data, meta)): (usize, (Value, RowMetadata))| Row {
            object: self.object.clone(),
            origin: format!("push/{delivery}#{}", at + 1),
            file: format!("/in/{}", self.object),
            number: 0,
            data: data.into(),
            meta,
        };
        Ok(Batch { rows: rows.into_iter().enumerate().map(row).collect(), ..Batch::default() })
    }

    /// Builds a dead letter for an XML body that has no rows, but has the key fields in some other element, as when the sender
    /// has renamed the row element. Returns `None` for JSON, or if there is no such element.
    ///
    /// The request is not rejected, because it may be a heartbeat with a serial number. The dead letter keeps the whole body,
    /// because the sender will not resend it.
    fn renamed_rows_dead_letter(&self, body: &[u8]) -> Option<BadRow> {
        let BodyFormat::Xml(rules, parent_rules) = &self.body_format else { return None };
        let (candidate, hint) = if xml::document(body, &rules.clone().with_key_fields(&self.key)).ok()?.seems_renamed {
            (
                "an element with a different name",
                "if the sender has renamed its rows, correct `rows` and ask it to resend the delivery",
            )
        } else if xml::document(body, parent_rules.as_ref()?)
            .ok()?
            .rows
            .into_iter()
            .flatten()
            .any(|element| self.contains_row(&element.data.into_json()))
        {
            ("their parent element, or its text,", "ask the sender to resend the rows as elements at `rows`, or correct `rows`")
        } else {
            return None;
        };
        let fault = Fault::new(xml::PATH, format!("the body has no rows, but {candidate} has the fields of `key`"));
        let faults = vec![fault.in_file(format!("/in/{}", self.object)).hint(hint)];
        let origin = format!("push/{}#0", hex::encode(&Sha256::digest(body)[..16]));
        Some(BadRow { object: self.object.clone(), origin, faults, raw: STANDARD.encode(body) })
    }

    /// Returns whether `list`, the XML element that should be the rows' parent, seems to hold a row's data itself. Every key
    /// field must be named in its embedded XML or JSON text, or be its child. An element with only the key fields does not
    /// count: it is more likely an empty request with a serial number.
    fn contains_row(&self, list: &Value) -> bool {
        let text = list["#text"].as_str().filter(|text| text.trim_start().starts_with(['<', '{', '[']));
        let is_named = |name: &str| text.is_some_and(|text| text.contains(name.rsplit(['.', '@']).next().unwrap_or(name)));
        // An element with only the key fields is more likely an empty request with a serial number.
        let elements = list.as_object().map_or(0, |members| members.keys().filter(|name| !name.starts_with('@')).count());
        let is_child = |name: &str| elements > self.key.len() && jsonfile::field(list, name).is_some();
        !self.key.is_empty() && self.key.iter().all(|name| is_child(name) || is_named(name))
    }
}

impl BodyFormat {
    fn rows(&self, body: &[u8], limits: &Limits) -> Result<Vec<(Value, RowMetadata)>, Problem> {
        match self {
            Self::Json(items) => Ok(json_rows(items, body, limits)?.into_iter().map(|row| (row, empty_metadata())).collect()),
            Self::Xml(rules, _) => xml_rows(rules, body),
        }
    }
}

/// Parses the rows of a pushed request body using only the source object's options in `table`, without checking a signature.
pub(super) fn rows(table: &ObjectTable, body: &[u8]) -> Result<Vec<Value>, Vec<Fault>> {
    let rows = form(table)?.rows(body, &Limits::default()).map_err(|problem| problem.1)?;
    Ok(rows.into_iter().map(|(data, _)| data).collect())
}

/// Returns the HMAC secrets that a push endpoint accepts: `secret` and, during rotation, `secret_next`. A source object with
/// its own `secret` does not accept those of `[source]`. Fails if none is set or a secret is shorter than 16 bytes.
fn secrets(table: &ObjectTable, source: &Options) -> Result<Vec<String>, Fault> {
    let has_own = table.secret.is_some();
    let (current, next) = if has_own { (&table.secret, &table.secret_next) } else { (&source.secret, &source.secret_next) };
    if !has_own && table.secret_next.is_some() {
        return Err(options::invalid_option("secret_next", "requires `secret` in the same table"));
    }
    let secrets: Vec<String> = [current, next].into_iter().flatten().filter(|secret| !secret.is_empty()).cloned().collect();
    if current.is_none() || secrets.is_empty() {
        return Err(options::invalid_option("secret", "must be set for the source or for this object"));
    }
    if secrets.iter().any(|secret| secret.len() < 16) {
        return Err(options::invalid_option("secret", "is too short").expected("at least 16 bytes"));
    }
    Ok(secrets)
}

fn skew_millis(skew: Option<&toml::Value>) -> Result<i64, Fault> {
    let given = match skew {
        None => Some(SKEW),
        Some(toml::Value::Integer(seconds)) => seconds.checked_mul(1000),
        Some(value) => value.as_str().and_then(options::parse_duration_millis),
    };
    let good = given.filter(|skew| (1..=LONGEST_SKEW).contains(skew));
    good.ok_or_else(|| options::invalid_option("skew", "must be a duration of at most one hour"))
}

fn form(table: &ObjectTable) -> Result<BodyFormat, Vec<Fault>> {
    let of_xml = [table.rows.is_some(), table.encoding.is_some(), table.declared.is_some(), !table.lists.is_empty()];
    match table.format.as_deref() {
        None | Some("json") => match of_xml.iter().position(|given| *given) {
            Some(at) => Err(vec![options::invalid_option(XML_OPTIONS[at], "applies only to `format = \"xml\"`")]),
            None => Ok(BodyFormat::Json(table.items.clone().unwrap_or_default())),
        },
        Some("xml") => {
            if table.items.is_some() {
                return Err(vec![options::invalid_option("items", "applies only to JSON (use `rows` for XML)")]);
            }
            let mut rules = toml::Table::new();
            let texts = [("rows", &table.rows), ("encoding", &table.encoding), ("declared", &table.declared)];
            rules.extend(texts.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text.clone()?.into()))));
            rules.insert("lists".to_owned(), table.lists.clone().into());
            let parent_rules = table.rows.as_deref().and_then(|rows| rows.rsplit_once('/')).and_then(|(list, _)| {
                let mut rules = rules.clone();
                rules.insert("rows".to_owned(), list.into());
                XmlRules::new(&rules).ok().map(Box::new)
            });
            if let Some(siblings) = &table.siblings {
                rules.insert(xml::SIBLINGS.to_owned(), siblings.clone().into());
            }
            Ok(BodyFormat::Xml(XmlRules::new(&rules)?, parent_rules))
        }
        Some(other) => Err(vec![options::unknown_name(options::BAD_OPTION, "push format", other, &["json", "xml"])]),
    }
}

/// Returns only the XML decoder options from the options of a push source object, for decoding its sample files.
pub fn xml_options(options: &toml::Table) -> toml::Table {
    options
        .iter()
        .filter(|(name, _)| XML_OPTIONS.contains(&name.as_str()))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

fn json_rows(items: &str, body: &[u8], limits: &Limits) -> Result<Vec<Value>, Problem> {
    let document = json::strict(bom::strip_utf8_bom(body), limits).map_err(|faults| Problem(StatusCode::BAD_REQUEST, faults))?;
    let rows = jsonfile::items(document, items).map_err(|fault| Problem::one(StatusCode::BAD_REQUEST, fault))?;
    check_row_limit(rows.len())?;
    let wrong = rows.iter().enumerate().filter(|(_, row)| !row.is_object());
    let shape = |at: usize| Fault::new(jsonfile::SHAPE, "the row is not an object").at_pointer(format!("{items}/{at}"));
    let faults: Vec<Fault> = wrong.take(20).map(|(at, _)| shape(at)).collect();
    if faults.is_empty() { Ok(rows) } else { Err(Problem(StatusCode::BAD_REQUEST, faults)) }
}

/// Parses the rows of an XML body. As with JSON, the request is accepted whole or not at all, and the sender gets the errors
/// to fix.
fn xml_rows(rules: &XmlRules, body: &[u8]) -> Result<Vec<(Value, RowMetadata)>, Problem> {
    let document = xml::document(body, rules).map_err(|fault| Problem::one(StatusCode::BAD_REQUEST, fault))?;
    check_row_limit(document.rows.len())?;
    let (mut rows, mut faults) = (Vec::new(), Vec::new());
    for row in document.rows {
        match row {
            Ok(row) => rows.push((row.data.into_json(), row.meta)),
            Err(bad) => faults.extend(bad.faults),
        }
    }
    faults.truncate(20);
    // Replace the decoder's hint, which assumes a file that is kept and whose other rows are read.
    for fault in faults.iter_mut().filter(|fault| fault.code == xml::PATH) {
        fault.hint = Some(
            "nothing was accepted: resend the rows in the expected form, or ask for the hub's adapter to be corrected".to_owned(),
        );
    }
    if faults.is_empty() { Ok(rows) } else { Err(Problem(StatusCode::BAD_REQUEST, faults)) }
}

fn check_row_limit(rows: usize) -> Result<(), Problem> {
    if rows <= ROW_LIMIT {
        return Ok(());
    }
    let fault = Fault::new(TOO_MANY_ROWS, format!("the delivery has {rows} rows")).expected(format!("at most {ROW_LIMIT}"));
    Err(Problem::one(StatusCode::PAYLOAD_TOO_LARGE, fault))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `new StreamWriter(stream, Encoding.UTF8)` writes one.
    #[test]
    fn a_body_may_begin_with_a_byte_order_mark() {
        let rows = json_rows("", "\u{feff}[{}]".as_bytes(), &Limits::default());
        assert_eq!(rows.ok().map(|rows| rows.len()), Some(1));
    }

    /// Pushed rows get `%header`, as samples do.
    #[test]
    fn pushed_xml_rows_have_header_values() {
        let source: Options = toml::from_str("secret = 'sixteen bytes or more'").unwrap();
        let table = toml::from_str("format = 'xml'\nrows = 'msg/row'").unwrap();
        let (_, endpoint) = PushEndpoint::new(&System::from("hotline"), "call", table, &source).unwrap();
        let batch = endpoint.parse_batch("1", b"<msg><op>delete</op><row><no>1</no></row></msg>", &Limits::default()).unwrap();
        assert_eq!(batch.rows[0].meta["header"]["op"], "delete");
    }

    /// The hint must not suggest `adapter reread`, because the hub keeps nothing of a rejected delivery.
    #[test]
    fn renamed_list_must_be_resent_unless_another_object_reads_it() {
        let rows = |siblings: &[&str]| {
            let mut table: ObjectTable = toml::from_str("format = 'xml'\nrows = 'msg/row'").unwrap();
            table.siblings = Some(siblings.iter().map(|rows| (*rows).to_owned()).collect());
            super::rows(&table, b"<msg><device no='1'/><device no='2'/></msg>")
        };
        assert!(rows(&["msg/row"]).unwrap_err()[0].hint.as_deref().unwrap().starts_with("nothing was accepted"));
        assert!(rows(&["msg/row", "msg/device"]).unwrap().is_empty());
    }

    /// A proxy may drop the header, and the hub then deduplicates by body instead.
    #[test]
    fn missing_id_header_is_warned_about_once() {
        let missed = |source: &str, object: &str| {
            let source: Options = toml::from_str(&format!("secret = 'sixteen bytes or more'\n{source}")).unwrap();
            let system = System::from("hotline");
            let (_, endpoint) = PushEndpoint::new(&system, "call", toml::from_str(object).unwrap(), &source).unwrap();
            [endpoint.should_warn_missing_id(), endpoint.should_warn_missing_id()]
        };
        let named = "id_header = 'msg_id'";
        assert_eq!([missed(named, ""), missed("", named), missed("", "")], [[true, false], [true, false], [false, false]]);
    }

    /// It must not pass for a heartbeat, which reconciliation would never see.
    #[test]
    fn single_renamed_row_is_dead_lettered() {
        let source: Options = toml::from_str("secret = 'sixteen bytes or more'").unwrap();
        let mut table: ObjectTable = toml::from_str("format = 'xml'\nrows = 'msg/row'").unwrap();
        (table.siblings, table.key) = (Some(vec!["msg/row".to_owned()]), vec!["no".to_owned()]);
        let (_, endpoint) = PushEndpoint::new(&System::from("hotline"), "call", table, &source).unwrap();
        let bad = |body: &str| endpoint.parse_batch("1", body.as_bytes(), &Limits::default()).unwrap().bad;
        let body = "<msg><call><no>1</no></call></msg>";
        let dead_letter = bad(body).remove(0);
        assert_eq!((dead_letter.faults[0].code, dead_letter.raw), (xml::PATH, STANDARD.encode(body)));
        assert_ne!(dead_letter.origin, bad(&body.replace('1', "2"))[0].origin);
        for inner in ["<no>1</no><text>x</text>", "&lt;row>&lt;no>1&lt;/no>&lt;/row>", r#"<![CDATA[[{"no":1}]]]>"#] {
            assert_eq!(bad(&format!("<msg>{inner}</msg>")).len(), 1, "{inner}");
        }
        for heartbeat in [
            "<msg/>",
            "<msg>no news</msg>",
            "<msg at='2'><no>1</no></msg>",
            "<msg><state><at>1</at></state></msg>",
            "<msg><heartbeat><no>1</no></heartbeat></msg>",
        ] {
            assert!(bad(heartbeat).is_empty(), "{heartbeat}");
        }
    }
}
