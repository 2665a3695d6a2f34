//! The HTTP transport for verification queries to a bank, and the interpretation of its response statuses.

use std::{
    sync::atomic::{AtomicI64, Ordering},
    time::Duration,
};

use async_trait::async_trait;
use axum::http::{HeaderMap, HeaderValue, header};
use serde_json::{Value, json};

use crate::query_xml;
use dispatcher::{
    egress::{self, Client, Limits, PartnerResponse},
    signing::Signer,
    webhook::content_type,
};
use errors::Fault;
use files::{json, text_file};
use model::{clock, event::Event};
use verification::{Provider, Reply, UNAVAILABLE, answer::refusal::Refusal};

/// Minimum milliseconds between two warnings about one provider, since all its queries fail the same way.
const WARN_INTERVAL_MS: i64 = 60_000;

/// The message format of a bank's HTTP API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WireFormat {
    Json,
    Xml,
    Soap,
}

/// A bank that is queried with JSON or XML over HTTPS. Requests are signed with a key specific to this bank.
pub(super) struct HttpProvider {
    client: Client,
    signer: Signer,
    format: WireFormat,
    content_type: HeaderValue,
    partner: String,
    /// The time, in Unix milliseconds, before which no further failure is logged.
    quiet_until: AtomicI64,
}

#[async_trait]
impl Provider for HttpProvider {
    async fn ask(&self, query: &Event) -> Reply {
        let record = &query.data.record;
        let number = record["query_no"].as_str().unwrap_or_default();
        let body = if self.format == WireFormat::Json { record.to_string() } else { query_xml::query(record) };
        let reply = match self.call(number, body).await {
            Ok(response) => self.format.reply(&response, number),
            Err(error) => unavailable(&error.to_string()),
        };
        self.warn(&reply);
        reply
    }

    async fn refuse(&self, refusal: &Refusal) -> Reply {
        let reason = json!({ "code": refusal.code, "pointer": refusal.pointer, "expected": refusal.expected });
        let body = match self.format {
            WireFormat::Json => json!({ "query_no": refusal.query_no, "refused": reason }).to_string(),
            _ => query_xml::refusal(refusal),
        };
        let Ok(response) = self.call(&format!("{}-refused", refusal.query_no), body).await else {
            return unavailable("the provider cannot be reached");
        };
        match response.status.as_u16() {
            200 => self.format.read(&response, &refusal.query_no).map_or(Reply::Acknowledged, Reply::Answer),
            408 | 429 | 500..=599 => unavailable("the provider is temporarily unavailable"),
            // A bank that does not understand rejection notices still counts as notified.
            _ => Reply::Acknowledged,
        }
    }
}

fn unavailable(text: &str) -> Reply {
    Reply::Unavailable(Fault::new(UNAVAILABLE, text))
}

impl HttpProvider {
    pub(super) fn new(client: Client, signer: Signer, format: WireFormat, partner: &str) -> Self {
        let content_type = format.content_type();
        Self { client, signer, format, content_type, partner: partner.to_owned(), quiet_until: AtomicI64::new(0) }
    }

    /// Signs `body` under the message id `id` and posts it to the bank, wrapping it as an XML or SOAP document if needed.
    async fn call(&self, id: &str, body: String) -> Result<PartnerResponse, egress::Error> {
        let body = match self.format {
            WireFormat::Json => body,
            WireFormat::Xml => query_xml::wrap_document(&body, false),
            WireFormat::Soap => query_xml::wrap_document(&body, true),
        };
        let mut headers: HeaderMap = self.signer.headers(id, clock::now().unix_timestamp(), body.as_bytes());
        headers.insert(header::CONTENT_TYPE, self.content_type.clone());
        if self.format == WireFormat::Soap {
            headers.insert("soapaction", HeaderValue::from_static("\"\""));
        }
        self.client.post(headers, body.into()).await
    }

    /// Logs why a query failed, rate-limited. The query stores only the error code, so the log is where to find what the bank
    /// must fix.
    fn warn(&self, reply: &Reply) {
        let reason = match reply {
            Reply::Unavailable(fault) => fault.message.as_str(),
            Reply::Refused(status) => status.as_str(),
            _ => return,
        };
        let now = clock::millis();
        if self.quiet_until.load(Ordering::Relaxed) <= now
            && self.quiet_until.swap(now + WARN_INTERVAL_MS, Ordering::Relaxed) <= now
        {
            tracing::warn!(code = %UNAVAILABLE, partner = self.partner.as_str(), reason, "a provider did not accept a query");
        }
    }
}

impl WireFormat {
    fn content_type(self) -> HeaderValue {
        match self {
            Self::Json => content_type("application/json"),
            Self::Xml => content_type("application/xml"),
            Self::Soap => content_type("text/xml"),
        }
    }

    /// Maps a bank's HTTP response to the asset query `number` to a reply: an answer (200), an acknowledgement (202), a
    /// conflict (409), a rejection (400, 413, 422), or otherwise unavailable.
    fn reply(self, response: &PartnerResponse, number: &str) -> Reply {
        match response.status.as_u16() {
            202 => Reply::Acknowledged,
            200 => self.read(response, number).map_or_else(|| unavailable(unreadable(response)), Reply::Answer),
            409 => Reply::Conflict,
            // 403 and 404 concern the URL and not the query, so they count as unavailable.
            status @ (400 | 413 | 422) => Reply::Refused(format!("status {status}")),
            status @ 200..=299 => {
                unavailable(&format!("status {status}: an answer comes with 200, and an acknowledgement with 202"))
            }
            status @ 300..=399 => unavailable(&format!("status {status}: redirects are not followed")),
            status => unavailable(&format!("status {status}")),
        }
    }

    fn read(self, response: &PartnerResponse, number: &str) -> Option<Value> {
        match self {
            Self::Json => {
                let text = text_file::text(&response.body).ok()?;
                let value = json::strict(text.as_bytes(), &json::Limits::default()).ok()?;
                // Gateways report their own failures as JSON with status 200, and the bank may never have seen the query. A
                // response that names the query is the bank's, and its errors must be reported back.
                let has_field = ["query_no", "subject", "outcome"].into_iter().any(|name| value.get(name).is_some());
                (has_field || text.contains(number)).then_some(value)
            }
            _ => query_xml::answer(&response.body).ok(),
        }
    }
}

fn unreadable(response: &PartnerResponse) -> &'static str {
    if response.headers.contains_key(header::CONTENT_ENCODING) {
        "the answer is compressed"
    } else if response.body.len() >= Limits::within(Duration::ZERO).max_body {
        "the answer is longer than 64 KiB"
    } else {
        "status 200 without an answer in the agreed format (an acknowledgement must use 202)"
    }
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;

    use super::*;

    /// Without a charset, a Java servlet garbles Chinese names.
    #[test]
    fn every_format_names_its_charset() {
        assert_eq!(WireFormat::Json.content_type(), "application/json; charset=utf-8");
        assert_eq!(WireFormat::Xml.content_type(), "application/xml; charset=utf-8");
        assert_eq!(WireFormat::Soap.content_type(), "text/xml; charset=utf-8");
    }

    #[test]
    fn an_unusable_response_is_reported_with_its_cause() {
        for (status, compressed, length, cause) in [
            (204, false, 0, "status 204: an answer comes with 200"),
            (301, false, 0, "redirects are not followed"),
            (401, false, 0, "status 401"),
            (200, false, 9, "without an answer in the agreed format"),
            (200, true, 9, "compressed"),
            (200, false, 64 * 1024, "longer than 64 KiB"),
        ] {
            let headers =
                compressed.then_some((header::CONTENT_ENCODING, HeaderValue::from_static("gzip"))).into_iter().collect();
            let response =
                PartnerResponse { status: StatusCode::from_u16(status).unwrap(), headers, body: vec![b'<'; length].into() };
            let reply = WireFormat::Json.reply(&response, "Q-1");
            std::assert_matches!(&reply, Reply::Unavailable(fault) if fault.message.contains(cause));
        }
    }

    /// If it were rejected as an invalid answer, the query would count as delivered and never be resent.
    #[test]
    fn a_gateway_error_in_json_is_not_an_answer() {
        for (body, is_answer) in [
            (r#"{"code":503,"msg":"busy"}"#, false),
            ("null", false),
            (r#"{"outcome":"NONE"}"#, true),
            (r#"{"queryNo":"Q-1","result":"NONE"}"#, true),
            (r#"{"code":0,"data":{"query_no":"Q-1","outcome":"NONE"}}"#, true),
        ] {
            let response = PartnerResponse { status: StatusCode::OK, headers: HeaderMap::new(), body: body.into() };
            let reply = WireFormat::Json.reply(&response, "Q-1");
            assert_eq!(matches!(reply, Reply::Answer(_)), is_answer, "{body}");
        }
    }
}
