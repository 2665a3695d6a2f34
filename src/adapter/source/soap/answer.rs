//! The envelope that comes back: a document, or a SOAP fault.

use serde_json::Value;

use super::{
    DOCUMENT_LIMIT, SHAPE, SOAP_FAULT,
    elements::{Elements, is_row},
};
use crate::decode::xml::{self, Document, Rules};
use base::error::Fault;

/// What an envelope holds.
pub enum Answer {
    Document(Document),
    /// Nothing at `payload`, or a null for the list: the end of the pages, or else this fault.
    Blank(Fault),
    /// `lasting` when the service blames the request: no retry mends it.
    Fault {
        lasting: bool,
        fault: Fault,
    },
}

/// Reads the answers of one operation.
pub struct Reader {
    /// The body as one row.
    envelope: Rules,
    content: Content,
}

/// Where the rows are. The adapter says it, not the answer: a failure in the other form must not pass for a page.
enum Content {
    /// In a document that is the text at a path below the body.
    Text(Vec<String>, Rules),
    Elements(Elements),
}

impl Reader {
    /// `payload` is a path of local names below the body, `<operation>Response/return` without it; `rows` is the path
    /// from the root of the document in that text. With an empty `payload` there is no such text: `rows` begins below the body,
    /// and the names `code` and `total` help to know a page without rows.
    ///
    /// # Errors
    /// Paths that are none.
    pub fn new(
        operation: &str,
        payload: Option<&str>,
        rows: &str,
        lists: &[String],
        code: Option<&str>,
        total: Option<&str>,
    ) -> Result<Self, Vec<Fault>> {
        let payload = payload.map_or_else(|| format!("{operation}Response/return"), str::to_owned);
        let table = |rows: &str, lists: &[String]| {
            let lists = lists.iter().cloned().map(toml::Value::from).collect::<Vec<_>>();
            toml::Table::from_iter([("rows".to_owned(), rows.into()), ("lists".to_owned(), lists.into())])
        };
        let mut envelope = table("Envelope/Body", &[]);
        envelope.insert("row_limit".to_owned(), xml::LARGEST_ROW.into());
        let content = if payload.is_empty() {
            let rules = Rules::new(&table(&format!("Envelope/Body/{rows}"), lists))?.at_most(DOCUMENT_LIMIT);
            Content::Elements(Elements::new(rules, rows, code, total))
        } else {
            let rules = Rules::new(&table(rows, lists))?.inside().at_most(DOCUMENT_LIMIT);
            Content::Text(payload.split('/').map(str::to_owned).collect(), rules)
        };
        Ok(Self { envelope: Rules::new(&envelope)?.around().at_most(DOCUMENT_LIMIT), content })
    }

    /// # Errors
    /// The fault for which the answer cannot be read at all.
    pub fn read(&self, bytes: &[u8]) -> Result<Answer, Fault> {
        match &self.content {
            Content::Text(payload, rules) => self.text(bytes, payload, rules),
            Content::Elements(elements) => self.elements(bytes, elements),
        }
    }

    fn body(&self, bytes: &[u8]) -> Result<Value, Fault> {
        match xml::document(bytes, &self.envelope)?.rows.into_iter().next() {
            Some(Ok(body)) => Ok(body.data.into_json()),
            Some(Err(bad)) => Err(bad.faults.into_iter().next().unwrap_or_else(shape)),
            None => Err(shape()),
        }
    }

    fn text(&self, bytes: &[u8], payload: &[String], rules: &Rules) -> Result<Answer, Fault> {
        let body = self.body(bytes)?;
        if let Some(fault) = body.get("Fault") {
            return Ok(soap_fault(fault));
        }
        let text = match payload.iter().try_fold(&body, |value, name| value.get(name)).map(text_of) {
            Some(Value::String(text)) => text.trim_start(),
            Some(Value::Null) => return Ok(Answer::Blank(shape())),
            _ => return Err(shape()),
        };
        match xml::document(text.as_bytes(), rules) {
            Err(fault) if text.is_empty() => Ok(Answer::Blank(fault)),
            document => document.map(Answer::Document),
        }
    }

    /// The body is read as one row only where it has none: a page is beyond the limits of a row, and one bad row would cost it.
    fn elements(&self, bytes: &[u8], elements: &Elements) -> Result<Answer, Fault> {
        let document = match elements.document(bytes) {
            Ok(document) if document.rows.iter().any(is_row) => return Ok(Answer::Document(document)),
            other => other,
        };
        let body = self.body(bytes).unwrap_or_default();
        match body.get("Fault") {
            Some(fault) => Ok(soap_fault(fault)),
            None => elements.without_rows(document?, &body),
        }
    }
}

/// The text of an element, also of one with attributes.
fn text_of(value: &Value) -> &Value {
    value.get("#text").unwrap_or(value)
}

fn shape() -> Fault {
    let fault = Fault::new(SHAPE, "the answer has no content where the adapter expects it");
    let fault = fault.expected("an envelope with a text at `payload`");
    fault.hint("compare `payload` with an answer of the service; if the rows are elements of it, set `payload = \"\"`")
}

/// A fault by its code; its text may hold anything and stays here.
fn soap_fault(fault: &Value) -> Answer {
    let code = fault.get("faultcode").or_else(|| fault.get("Code")?.get("Value")).map(text_of).and_then(Value::as_str);
    let code = code.unwrap_or_default().trim();
    let local = code.rsplit(':').next().unwrap_or_default().split('.').next().unwrap_or_default();
    let known =
        ["Client", "Sender", "VersionMismatch", "MustUnderstand", "Server", "Receiver"].into_iter().find(|name| *name == local);
    let lasting = matches!(known, Some("Client" | "Sender" | "VersionMismatch" | "MustUnderstand"));
    let shown = known.map_or_else(|| "of no known code".to_owned(), |known| format!("`{known}`"));
    let fault = Fault::new(SOAP_FAULT, format!("the service answered with a SOAP fault {shown}"));
    let hint = if lasting { "check operation, namespace and parameters" } else { "the service itself failed: ask its operator" };
    Answer::Fault { lasting, fault: fault.hint(hint) }
}
