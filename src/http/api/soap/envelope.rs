//! Parses SOAP request envelopes, and builds response and fault envelopes.

use axum::{
    body::Body,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use encoding_rs::GBK;
use quick_xml::escape::escape;
use serde_json::Value;

use super::{INVALID_MESSAGE, MAX_MESSAGE_BYTES, NAMESPACE, status};
use crate::v1::guard::GZIP;
use errors::Fault;
use formats::xml::{self, XmlRules};
use settlement::institution_api::InstitutionCall;

/// Envelope namespaces of SOAP 1.1 and 1.2.
const SOAP_11: &str = "http://schemas.xmlsoap.org/soap/envelope/";
const SOAP_12: &str = "http://www.w3.org/2003/05/soap-envelope";
/// Number of leading bytes that are searched for the XML declaration and the envelope namespace.
const HEAD: usize = 4096;

/// The SOAP version and charset of a request. The response uses the same ones.
#[derive(Debug, Clone, Copy)]
pub(super) struct SoapDialect {
    gbk: bool,
    /// True for SOAP 1.2, false for 1.1.
    is_soap_12: bool,
    /// True if the envelope has the namespace of neither SOAP version.
    is_unknown_version: bool,
}

/// A parsed SOAP request: the operation name, the authentication fields and the inner XML document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SoapRequest {
    pub operation: String,
    pub institution: String,
    pub timestamp: String,
    pub mac: String,
    pub payload: String,
}

/// The SOAP fault code, which says which side has to fix the error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SoapFaultCode {
    Sender,
    Receiver,
    Version,
    Header,
}

impl SoapFaultCode {
    /// Returns the name of this fault code in SOAP 1.1 and in SOAP 1.2.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Sender => ("Client", "Sender"),
            Self::Receiver => ("Server", "Receiver"),
            Self::Version => ("VersionMismatch", "VersionMismatch"),
            Self::Header => ("MustUnderstand", "MustUnderstand"),
        }
    }
}

impl SoapDialect {
    /// Detects the SOAP version and the charset of a request. The charset comes from `Content-Type`, or else from the XML
    /// declaration.
    pub(super) fn detect(headers: &HeaderMap, bytes: &[u8]) -> Self {
        let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default().to_ascii_lowercase();
        // Lossy decoding is enough: the strings searched for are ASCII in both charsets.
        let head = String::from_utf8_lossy(&bytes[..bytes.len().min(HEAD)]).into_owned();
        let declared = head.split("?>").next().filter(|start| start.trim_start().starts_with("<?xml")).unwrap_or_default();
        let named = if kind.contains("charset=") { kind.clone() } else { declared.to_ascii_lowercase() };
        let is_soap_12 = head.contains(SOAP_12);
        Self {
            gbk: ["gbk", "gb2312", "gb18030"].iter().any(|name| named.contains(name)),
            is_soap_12,
            is_unknown_version: !is_soap_12 && !head.contains(SOAP_11),
        }
    }

    /// Parses a SOAP message into the operation and its parameters.
    ///
    /// # Errors
    /// The message is invalid. Returns the SOAP fault code and the error.
    pub(super) fn read(self, bytes: &[u8]) -> Result<SoapRequest, (SoapFaultCode, Fault)> {
        let sender = |fault: Fault| (SoapFaultCode::Sender, fault);
        if bytes.starts_with(GZIP) {
            return Err(sender(Fault::new(INVALID_MESSAGE, "the message is compressed").hint("send it without gzip")));
        }
        let charset = if self.gbk { "GB18030" } else { "UTF-8" };
        let options = [("rows", "Envelope/Body"), ("encoding", charset), ("declared", "ignore")];
        let table = toml::Table::from_iter(options.map(|(name, value)| (name.to_owned(), value.into())));
        let rules = XmlRules::new(&table).map_err(|_| sender(malformed_request()))?.with_size_limit(MAX_MESSAGE_BYTES as u64);
        let document = xml::document(bytes, &rules).map_err(sender)?;
        if self.is_unknown_version {
            let fault = Fault::new(INVALID_MESSAGE, "the envelope has an unknown SOAP version").expected("SOAP 1.1 or 1.2");
            return Err((SoapFaultCode::Version, fault));
        }
        let must_understand =
            |(name, value): (&String, &Value)| name.ends_with("@mustUnderstand") && matches!(value.as_str(), Some("1" | "true"));
        if document.header.iter().any(must_understand) {
            return Err((
                SoapFaultCode::Header,
                Fault::new(INVALID_MESSAGE, "a header marked `mustUnderstand` is not supported"),
            ));
        }
        let body = match document.rows.into_iter().next() {
            Some(Ok(body)) => body.data,
            Some(Err(bad)) => return Err(sender(bad.faults.into_iter().next().unwrap_or_else(malformed_request))),
            None => return Err(sender(malformed_request())),
        };
        let operation = InstitutionCall::NAMES.iter().find_map(|(name, _)| Some((*name, body.get(*name)?)));
        let (operation, parameters) = operation.ok_or_else(|| sender(malformed_request()))?;
        let text = |name: &str| {
            let value = parameters.get(name).unwrap_or(&Value::Null);
            let text = value.get("#text").unwrap_or(value).as_str();
            text.map(str::to_owned).ok_or_else(|| sender(malformed_request().at_column(name)))
        };
        Ok(SoapRequest {
            operation: operation.to_owned(),
            institution: text("hospitalId")?.trim().to_owned(),
            timestamp: text("timestamp")?.trim().to_owned(),
            mac: text("sign")?.trim().to_owned(),
            payload: text("request")?,
        })
    }

    /// Builds the response of an operation, with `document` in a CDATA section.
    pub(super) fn response(self, operation: &str, document: &str) -> Response {
        // The document escapes every `>`, so it cannot close the CDATA section early.
        let inner = format!(
            "<m:{operation}Response xmlns:m=\"{NAMESPACE}\"><return><![CDATA[{}{document}]]></return></m:{operation}Response>",
            self.declaration()
        );
        self.message(StatusCode::OK, &inner)
    }

    pub(super) fn fault(self, fault_code: SoapFaultCode, fault: &Fault) -> Response {
        let (soap_11, soap_12) = fault_code.names();
        let (text, code) = (escape(super::detail(fault)), fault.code);
        let detail = format!("<m:code xmlns:m=\"{NAMESPACE}\">{code}</m:code>");
        let inner = if self.is_soap_12 {
            format!(
                "<s:Fault><s:Code><s:Value>s:{soap_12}</s:Value></s:Code><s:Reason><s:Text xml:lang=\"en\">{code}: {text}</s:Text></s:Reason>\
                 <s:Detail>{detail}</s:Detail></s:Fault>"
            )
        } else {
            format!(
                "<s:Fault><faultcode>s:{soap_11}</faultcode><faultstring>{code}: {text}</faultstring><detail>{detail}</detail></s:Fault>"
            )
        };
        self.message(status(fault_code, self.is_soap_12), &inner)
    }

    fn declaration(self) -> String {
        format!("<?xml version=\"1.0\" encoding=\"{}\"?>", if self.gbk { "GBK" } else { "UTF-8" })
    }

    fn message(self, status: StatusCode, inner: &str) -> Response {
        let namespace = if self.is_soap_12 { SOAP_12 } else { SOAP_11 };
        let text = format!("{}<s:Envelope xmlns:s=\"{namespace}\"><s:Body>{inner}</s:Body></s:Envelope>", self.declaration());
        let bytes = if self.gbk { GBK.encode(&text).0.into_owned() } else { text.into_bytes() };
        let kind = match (self.is_soap_12, self.gbk) {
            (true, true) => "application/soap+xml; charset=GBK",
            (true, false) => "application/soap+xml; charset=utf-8",
            (false, true) => "text/xml; charset=GBK",
            (false, false) => "text/xml; charset=utf-8",
        };
        let mut response = (status, Body::from(bytes)).into_response();
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
        response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    }
}

fn malformed_request() -> Fault {
    let fault = Fault::new(INVALID_MESSAGE, "the message is not a valid request to this service");
    fault
        .expected("an operation with the string parameters `hospitalId`, `timestamp`, `sign` and `request`")
        .hint("GET /soap/medaid?wsdl describes them")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{super::payload::given, *};
    use settlement::institution_api::InstitutionCall;

    /// A request as an Axis client writes it, with typed strings and an escaped document.
    const AXIS_REQUEST: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?><soapenv:Envelope xmlns:soapenv=\"http://schemas.xmlsoap.org/soap/envelope/\" \
        xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\"><soapenv:Body><ns1:settle xmlns:ns1=\"urn:civilhub:medaid\">\
        <hospitalId xsi:type=\"soapenc:string\">H1</hospitalId><timestamp xsi:type=\"xsd:string\">1</timestamp><sign>00</sign>\
        <request xsi:type=\"xsd:string\">&lt;request&gt;&lt;visitNo&gt;Z1&lt;/visitNo&gt;&lt;/request&gt;</request></ns1:settle></soapenv:Body></soapenv:Envelope>";

    fn read(bytes: &[u8]) -> Result<SoapRequest, (SoapFaultCode, Fault)> {
        SoapDialect::detect(&HeaderMap::new(), bytes).read(bytes)
    }

    #[test]
    fn parses_typed_string_parameters() {
        let request = read(AXIS_REQUEST.as_bytes()).unwrap();
        assert_eq!((request.operation.as_str(), request.institution.as_str(), request.mac.as_str()), ("settle", "H1", "00"));
        assert_eq!(given(InstitutionCall::Settle, &request.payload).unwrap()["visit_no"], "Z1");
    }

    #[test]
    fn reports_a_compressed_message() {
        assert_eq!(read(b"\x1f\x8b\x08\x00").unwrap_err().1.message, "the message is compressed");
    }

    proptest! {
        #[test]
        fn rejects_junk_and_one_wrong_byte_changes_at_most_one_field(junk in prop::collection::vec(any::<u8>(), 0..300), place in 0..AXIS_REQUEST.len(), byte in any::<u8>()) {
            prop_assert!(read(&junk).is_err());
            let mut message = AXIS_REQUEST.as_bytes().to_vec();
            message[place] = byte;
            if let Ok(asked) = read(&message) {
                let texts = |one: SoapRequest| [one.operation, one.institution, one.timestamp, one.mac, one.payload];
                let (whole, fields) = (texts(read(AXIS_REQUEST.as_bytes()).unwrap()), given(InstitutionCall::Settle, &asked.payload));
                let changed: Vec<bool> = texts(asked).iter().zip(&whole).map(|(now, before)| now != before).collect();
                prop_assert!(changed.iter().filter(|is| **is).count() <= 1, "{changed:?}");
                prop_assert!(changed[4] || fields.unwrap()["visit_no"] == "Z1");
            }
        }
    }
}
