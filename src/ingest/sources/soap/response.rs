//! Parses a SOAP response envelope into a document with rows, or a SOAP fault.

use serde_json::Value;

use super::{
    DOCUMENT_LIMIT, Operation, RETURN_CODE, SHAPE, SOAP_FAULT,
    content::SoapResponse,
    elements::{ElementRowParser, is_row},
    encoded::to_literal_xml,
};
use crate::web::{client::DENIED, status::StatusCheck};
use errors::Fault;
use files::json::status::Status;
use formats::{
    ENCODING,
    jsonfile::text_of,
    options,
    xml::{self, Document, XmlRules},
};

/// Parses the responses of one SOAP operation.
pub struct ResponseParser {
    /// XML rules that read the whole SOAP body as one row.
    envelope: XmlRules,
    content: RowLocation,
    operation: Operation,
    /// Detects failures in the response if the operation has no `code`.
    status: StatusCheck,
}

/// The location of the rows in a response. It is configured and not detected, so that a failure in the other form is not
/// mistaken for a page.
enum RowLocation {
    /// In an XML document embedded as a string at this path below the body.
    Text(Vec<String>, XmlRules),
    Elements(ElementRowParser),
}

impl ResponseParser {
    /// Creates the response parser for a SOAP operation from its options.
    ///
    /// The option `payload` is the path of local names from the SOAP body to an XML document embedded as text, by default
    /// `<operation>Response/return`. `rows` is the path to the rows in that document. With an empty `payload`, `rows` starts
    /// below the body, and `code` and `total` help to recognize an empty page.
    ///
    /// # Errors
    /// A path is invalid, or `empty` is set without `code` or overlaps `busy`.
    pub(super) fn new(operation: &Operation) -> Result<Self, Vec<Fault>> {
        let Operation { rows, lists, code, total, empty, busy, .. } = operation;
        // A busy response would otherwise be taken for the end of the pages.
        if empty.iter().any(|candidate| code.is_none() || busy.contains(candidate)) {
            return Err(vec![options::invalid_option("empty", "requires `code`, and must not share return codes with `busy`")]);
        }
        let payload = operation.payload.clone().unwrap_or_else(|| format!("{}Response/return", operation.operation));
        let table = |rows: &str, lists: &[String]| {
            let lists = lists.iter().cloned().map(toml::Value::from).collect::<Vec<_>>();
            toml::Table::from_iter([("rows".to_owned(), rows.into()), ("lists".to_owned(), lists.into())])
        };
        let mut envelope = table("Envelope/Body", &[]);
        envelope.insert("row_limit".to_owned(), xml::LARGEST_ROW.into());
        let content = if payload.is_empty() {
            let rules = XmlRules::new(&table(&format!("Envelope/Body/{rows}"), lists))?.with_size_limit(DOCUMENT_LIMIT);
            RowLocation::Elements(ElementRowParser::new(rules, rows, code.as_deref(), total.as_deref()))
        } else {
            let mut inner = table(rows, lists);
            inner.extend(operation.siblings.clone().map(|all| (xml::SIBLINGS.to_owned(), toml::Value::from(all))));
            // A code list on an empty page may have the key fields, but has no change time.
            let fields: Vec<String> = operation.key.iter().chain([&operation.updated]).cloned().collect();
            let rules = XmlRules::new(&inner)?.already_decoded().with_key_fields(&fields).with_size_limit(DOCUMENT_LIMIT);
            RowLocation::Text(payload.split('/').map(str::to_owned).collect(), rules)
        };
        let envelope = XmlRules::new(&envelope)?.for_envelope().with_size_limit(DOCUMENT_LIMIT);
        Ok(Self { envelope, content, operation: operation.clone(), status: StatusCheck::default() })
    }

    /// Parses a SOAP response into its rows, a failure reported by the service, or `Blank` if it has no list of rows. Fails if
    /// the response is malformed or in an unsupported charset.
    ///
    /// # Errors
    /// The response cannot be read at all.
    pub fn read(&self, bytes: &[u8]) -> Result<SoapResponse, Fault> {
        // Replace the decoder's hint, which assumes a file with a charset option.
        let hint = "the service must respond in UTF-8, or in GBK declared in `Content-Type` or the XML declaration";
        self.parse(bytes).map_err(|fault| if [ENCODING, xml::DECLARED].contains(&fault.code) { fault.hint(hint) } else { fault })
    }

    fn parse(&self, bytes: &[u8]) -> Result<SoapResponse, Fault> {
        match &self.content {
            // Resolve references only if the payload is not found in place.
            RowLocation::Text(payload, rules) => match self.text(bytes, payload, rules) {
                Err(fault) if fault.code == SHAPE => self.text(to_literal_xml(bytes)?.ok_or(fault)?.as_bytes(), payload, rules),
                response => response,
            },
            RowLocation::Elements(elements) => {
                self.elements(to_literal_xml(bytes)?.as_deref().map_or(bytes, str::as_bytes), elements)
            }
        }
    }

    fn body(&self, bytes: &[u8]) -> Result<Value, Fault> {
        match xml::document(bytes, &self.envelope)?.rows.into_iter().next() {
            Some(Ok(body)) => Ok(body.data.into_json()),
            Some(Err(bad)) => Err(bad.faults.into_iter().next().unwrap_or_else(missing_payload_error)),
            None => Err(missing_payload_error()),
        }
    }

    fn text(&self, bytes: &[u8], payload: &[String], rules: &XmlRules) -> Result<SoapResponse, Fault> {
        let body = self.body(bytes)?;
        if let Some(fault) = body.get("Fault") {
            return Ok(soap_fault(&self.operation, fault));
        }
        let text = match value_at_path(&body, payload).map(text_of) {
            Some(Value::String(text)) => text.trim_start(),
            Some(Value::Null) => return blank(&body, payload, missing_payload_error()),
            _ => return Err(missing_payload_error()),
        };
        match xml::document(text.as_bytes(), rules) {
            Err(fault) if text.is_empty() => blank(&body, payload, fault),
            Err(fault) if fault.code == xml::PATH => {
                let document = xml::document(text.as_bytes(), &rules.clone().for_response());
                let Ok(document) = document else { return Err(fault) };
                if self.has_empty_code(&document, text) {
                    Ok(SoapResponse::Document(document))
                } else {
                    self.busy_or_denied(&document).ok_or(fault)
                }
            }
            document => self.checked(document?),
        }
    }

    /// Wraps the document as a successful response, unless its conventional status fields report a failure.
    fn checked(&self, document: Document) -> Result<SoapResponse, Fault> {
        self.check_status(Status::of_fields(&document.header), !document.rows.is_empty())?;
        Ok(SoapResponse::Document(document))
    }

    /// Fails if the response's conventional status fields report a failure. Does nothing if the adapter sets the `code` option,
    /// because [`check_return_code`] then decides.
    fn check_status(&self, status: Status, has_rows: bool) -> Result<(), Fault> {
        if self.operation.code.is_some() { Ok(()) } else { self.status.check(status, has_rows) }
    }

    /// Parses a response whose rows are elements of the envelope. The whole body is parsed only if there are no rows, because
    /// a full page exceeds the limits of one row and a single bad row would fail it.
    fn elements(&self, bytes: &[u8], elements: &ElementRowParser) -> Result<SoapResponse, Fault> {
        let document = match elements.document(bytes) {
            Ok(document) if document.rows.iter().any(is_row) => return self.checked(document),
            other => other,
        };
        let body = self.body(bytes).unwrap_or_default();
        if let Some(fault) = body.get("Fault") {
            return Ok(soap_fault(&self.operation, fault));
        }
        let document = document?;
        if let Some(response) = self.busy_or_denied(&document) {
            return Ok(response);
        }
        let status = Status::of_fields(&document.header);
        let response = elements.classify_empty(document, &body)?;
        self.check_status(status, false)?;
        Ok(response)
    }

    /// Returns whether a document that lacks its list of rows has one of the "no data" return codes in the `empty` option. A
    /// code element that occurs twice in `text` may be a column of renamed rows, and does not count.
    fn has_empty_code(&self, document: &Document, text: &str) -> bool {
        let Some(name) = &self.operation.code else { return false };
        let code = document.header.get(name).and_then(Value::as_str).map(str::trim);
        let ends = text.split("</").skip(1).filter_map(|rest| rest.split('>').next()?.trim_end().rsplit(':').next());
        self.operation.empty.iter().any(|empty| Some(empty.as_str()) == code)
            && ends.filter(|end| *end == name.as_str()).count() < 2
    }

    /// Returns a failure response if the document's return code is listed in the `busy` or `denied` option, and `None`
    /// otherwise. It is for documents of any structure.
    ///
    /// Other codes are ignored here. In an unknown structure they may be a column of renamed rows, and a rejection may be
    /// mistaken for the end of the pages.
    fn busy_or_denied(&self, document: &Document) -> Option<SoapResponse> {
        let (permanent, fault) = check_return_code(&self.operation, document)?;
        (!permanent || fault.code == DENIED).then_some(SoapResponse::Fault { permanent, fault })
    }
}

/// Checks the document's return code. Returns `None` if it means success or no data, or if the adapter sets no `code` option.
/// Otherwise returns the error, with `true` if it is permanent and `false` if the service is only busy.
pub(super) fn check_return_code(operation: &Operation, document: &Document) -> Option<(bool, Fault)> {
    let name = operation.code.as_ref()?;
    let Some(code) = document.header.get(name).and_then(|code| code.as_str()).map(str::trim).filter(|code| !code.is_empty())
    else {
        return Some((
            true,
            Fault::new(SHAPE, "the response has no return code").at_column(name).hint("compare `code` with the response"),
        ));
    };
    if operation.good.iter().chain(&operation.empty).any(|good| good == code) {
        return None;
    }
    if operation.denied.iter().flatten().any(|one| one == code) {
        return Some((true, login_rejected_error()));
    }
    // Quote the code only if it is short and plain. Anything else may contain sensitive data.
    let plain = code.len() <= 12 && code.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-' || c == b'_');
    let shown = if plain { format!("`{code}`") } else { "(not shown, unexpected format)".to_owned() };
    let fault = Fault::new(RETURN_CODE, format!("the service responded with the return code {shown}")).at_column(name);
    let fault = fault.expected(format!("`{}`", operation.good.join("`, `")));
    let hint = "look it up in the service's list of codes. A code that means no data belongs in `empty`";
    Some((!operation.busy.iter().any(|busy| busy == code), fault.hint(hint)))
}

/// Returns [`SoapResponse::Blank`] with `fault` for a response that has nothing at the `payload` path. Fails if the elements
/// beside that path report a failure.
fn blank(body: &Value, payload: &[String], fault: Fault) -> Result<SoapResponse, Fault> {
    let parent = payload.split_last().and_then(|(_, path)| value_at_path(body, path));
    StatusCheck::default().check(parent.map(Status::of).unwrap_or_default(), false)?;
    Ok(SoapResponse::Blank(fault))
}

/// Returns the value at `path` below the SOAP body, or `None` if there is none. If an element on the way is null or blank,
/// returns that element instead, because Java services omit null children.
fn value_at_path<'a>(body: &'a Value, path: &[String]) -> Option<&'a Value> {
    let is_empty = |value: &Value| value.is_null() || value.as_str().is_some_and(|text| text.trim().is_empty());
    let (first, rest) = path.split_first()?;
    rest.iter().try_fold(body.get(first)?, |value, name| if is_empty(value) { Some(value) } else { value.get(name) })
}

fn missing_payload_error() -> Fault {
    let fault = Fault::new(SHAPE, "the response has no content where the adapter expects it");
    let fault = fault.expected("an envelope with a string at `payload`");
    fault.hint(
        "compare `payload` with a response from the service. If the rows are elements of the envelope, set `payload = \"\"`",
    )
}

fn login_rejected_error() -> Fault {
    Fault::new(DENIED, "the service rejected the login").hint("check user and password, and that the account is not locked")
}

/// Converts a SOAP `Fault` element into a failure response. It is permanent if the code blames the request, such as `Client`,
/// or if the fault matches the `denied` option. Otherwise it is retryable. The fault text may contain sensitive data and is
/// never passed on.
fn soap_fault(operation: &Operation, fault: &Value) -> SoapResponse {
    let code = fault.get("faultcode").or_else(|| fault.get("Code")?.get("Value")).map(text_of).and_then(Value::as_str);
    let code = code.unwrap_or_default().trim();
    let code = code.rsplit(':').next().unwrap_or_default();
    let text = fault.get("faultstring").or_else(|| fault.get("Reason")?.get("Text")).map(text_of).and_then(Value::as_str);
    // Do not search the text for numeric codes such as `1`, which occur in too many messages.
    let is_in_text = |denied: &str| denied.chars().any(char::is_alphabetic) && text.is_some_and(|text| text.contains(denied));
    // SOAP 1.2 has five fixed codes. The service's own code is in the subcode.
    let subcode = fault.pointer("/Code/Subcode/Value").map(text_of).and_then(Value::as_str).unwrap_or_default();
    let subcode = subcode.trim().rsplit(':').next().unwrap_or_default();
    let is_code = |denied: &str| !denied.is_empty() && (denied == code || denied == subcode);
    if operation.denied.iter().flatten().any(|denied| is_code(denied.as_str()) || is_in_text(denied.as_str())) {
        return SoapResponse::Fault { permanent: true, fault: login_rejected_error() };
    }
    let local = code.split('.').next().unwrap_or_default();
    let known =
        ["Client", "Sender", "VersionMismatch", "MustUnderstand", "Server", "Receiver"].into_iter().find(|name| *name == local);
    let permanent = matches!(known, Some("Client" | "Sender" | "VersionMismatch" | "MustUnderstand"));
    let shown = known.map_or_else(|| "with an unknown code".to_owned(), |known| format!("`{known}`"));
    let fault = Fault::new(SOAP_FAULT, format!("the service responded with a SOAP fault {shown}"));
    let hint =
        if permanent { "check operation, namespace and parameters" } else { "the service itself failed: ask its operator" };
    SoapResponse::Fault { permanent, fault: fault.hint(hint) }
}
