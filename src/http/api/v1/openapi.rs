//! The API description. One table of operations drives the OpenAPI 3.1 document (`/v1/openapi.json`), the HTML reference
//! (`/v1/docs`, with no scripts or external resources) and the HTTP method check. A test compares the table with the routes.
//!
//! The request and response schemas that the table refers to are in `shapes/`, one file per resource.

mod html;
mod shapes;
mod table;

use axum::{
    Json,
    extract::RawQuery,
    http::header,
    response::{IntoResponse, Response},
};
use serde_json::{Map, Value, json};

pub use table::{OPERATIONS, Operation, operations, supports_method};

use super::{
    page,
    problem::{KINDS, Problem},
};

const JSON: &str = "application/json";

/// Response schemas that have their own JSON media type.
const KINDS_OF_JSON: [(&str, &str); 2] = [("DatasetSchema", "application/schema+json"), ("Feed", "application/feed+json")];

/// Handles `GET /v1/openapi.json`: returns the OpenAPI document.
pub async fn json(RawQuery(query): RawQuery) -> Result<Response, Problem> {
    page::no_parameters(query.as_deref())?;
    Ok(Json(document()).into_response())
}

/// Builds the complete OpenAPI document.
pub fn document() -> Value {
    let mut paths: Map<String, Value> = Map::new();
    for operation in OPERATIONS {
        let path = paths.entry(operation.path).or_insert_with(|| json!({}));
        path[operation.method.to_ascii_lowercase()] = described(operation);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "civilhub partner API",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Requests are signed after RFC 9421 (Ed25519, ECDSA P-256 with SHA-256, or SM2 with SM3) over @method, @target-uri and content-digest, with created, nonce and keyid. Every POST carries an Idempotency-Key. Errors are application/problem+json. Later versions may add fields to answers, and values to their enums.",
        },
        "servers": [{ "url": "/" }],
        "paths": paths,
        "webhooks": { "event": { "post": webhook() } },
        "components": {
            "securitySchemes": {
                "signature": { "type": "apiKey", "in": "header", "name": "signature", "description": "RFC 9421, beside signature-input" }
            },
            "schemas": shapes::components(),
            "headers": { "trace-id": { "schema": { "type": "string" }, "description": "Give it when you ask about this request" } },
        },
    })
}

fn reference(component: &str) -> Value {
    json!({ "schema": { "$ref": format!("#/components/schemas/{component}") } })
}

/// Describes the webhook request that the hub sends to a partner's URL.
fn webhook() -> Value {
    let header = |name: &str, text: &str| json!({ "name": name, "in": "header", "required": true, "schema": { "type": "string" }, "description": text });
    json!({
        "operationId": "receive_event",
        "summary": "An event, sent to your address and signed after Standard Webhooks",
        "description": "推送事件，按 Standard Webhooks 签名",
        "tags": ["webhooks"],
        "security": [],
        "parameters": [
            header("webhook-id", "The delivery id, or for a batch a hash of its delivery ids. A retry has the same id and the same events"),
            header("webhook-timestamp", "Seconds since 1970 of this try; refuse what is more than five minutes off"),
            header("webhook-signature", "One or more, with a space between: v1 (HMAC-SHA256), or v1a and v2a (Ed25519). One that fits is enough"),
        ],
        "requestBody": { "required": true, "content": {
            "application/cloudevents+json": reference("Event"),
            "application/cloudevents-batch+json": reference("EventBatch"),
        } },
        "responses": {
            "2XX": { "description": "The event is safe with you, unless a JSON body reports a failure" },
            "4XX": { "description": "400, 409, 412, 413, 422, 423 and 424 refuse this event: it is set aside. Any other pauses all" },
            "5XX": { "description": "It is sent again later, as Retry-After says with 503" },
        },
    })
}

/// The schema of the only optional request body. It is needed only if a key acts for several institutions.
const OPTIONAL_BODY: &str = "OwnInstitution";

fn described(operation: &Operation) -> Value {
    let mut parameters: Vec<Value> = path_parameters(operation.path);
    parameters.extend(operation.query.iter().map(|name| parameter(name)));
    if operation.method == "POST" {
        parameters.push(json!({
            "name": "Idempotency-Key", "in": "header", "required": true, "schema": { "type": "string", "minLength": 1, "maxLength": 128, "pattern": "^[!-~]+$" }
        }));
    }
    let mut described = json!({
        "operationId": operation.id,
        "summary": operation.en,
        "description": operation.zh,
        "tags": [operation.path.split('/').nth(2).unwrap_or_default()],
        "parameters": parameters,
        "responses": responses(operation),
        "security": if operation.signed { json!([{ "signature": [] }]) } else { json!([]) },
    });
    if !operation.body.is_empty() {
        // Client generators do not support NDJSON, so the file is declared as bytes and the schema describes its content.
        let media = if operation.method == "PUT" { "application/octet-stream" } else { JSON };
        let required = operation.body != OPTIONAL_BODY;
        described["requestBody"] = json!({ "required": required, "content": { media: reference(operation.body) } });
    }
    described
}

fn path_parameters(path: &str) -> Vec<Value> {
    let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let schema = |name: &str| match name {
        "date" => json!({ "type": "string", "format": "date" }),
        "serial" => json!({ "type": "integer", "minimum": 1 }),
        _ => json!({ "type": "string", "minLength": 1, "maxLength": 300 }),
    };
    names.map(|name| json!({ "name": name, "in": "path", "required": true, "schema": schema(name) })).collect()
}

fn parameter(name: &str) -> Value {
    let (name, schema) = match name {
        "number" => ("after", json!({ "type": "integer", "format": "int64", "minimum": 0 })),
        "limit" => ("limit", json!({ "type": "integer", "minimum": 1, "maximum": 500 })),
        "after" => ("after", json!({ "type": "string", "description": "`next` of the page before" })),
        "state" => ("state", json!({ "enum": ["refused", "parked", "waiting"] })),
        "open" => ("open", json!({ "type": "boolean", "description": "also what was refused, is parked or waits" })),
        "version" => {
            let description = "of the report; the newest if it is not given";
            ("version", json!({ "type": "integer", "format": "int64", "minimum": 1, "description": description }))
        }
        "reported_from" => {
            let description = "only requests that are not CLOSED and got their newest report at this moment or later";
            ("reported_from", json!({ "type": "string", "format": "date-time", "description": description }))
        }
        "place" => ("after", json!({ "type": "string", "description": "as `next_url` has it" })),
        "institution" => ("institution", json!({ "type": "string", "description": "needed where a key speaks for several" })),
        "division" => ("division", json!({ "type": "string", "pattern": "^[0-9]{2,12}$" })),
        other => (other, json!({ "type": "string", "format": "date-time" })),
    };
    json!({ "name": name, "in": "query", "required": false, "schema": schema })
}

/// Operations that return 200 instead of 201 if the same thing was already done under another `Idempotency-Key`.
const REPEATABLE: [&str; 4] = ["open_dispute", "register_visit", "settle", "reverse_settlement"];

fn responses(operation: &Operation) -> Value {
    let trace = json!({ "trace-id": { "$ref": "#/components/headers/trace-id" } });
    let mut responses = Map::new();
    let content = match operation.answer {
        "" => json!({}),
        media if media.contains('/') => json!({ media: { "schema": { "type": "string" } } }),
        component => {
            let own = KINDS_OF_JSON.iter().find(|(name, _)| *name == component);
            json!({ own.map_or(JSON, |(_, media)| media): reference(component) })
        }
    };
    if REPEATABLE.contains(&operation.id) {
        let before = json!({ "description": "It was done before: what came of it", "headers": trace, "content": content });
        responses.insert("200".to_owned(), before);
    }
    responses.insert(operation.status.to_string(), json!({ "description": operation.en, "headers": trace, "content": content }));
    if operation.method == "GET" {
        responses.insert("304".to_owned(), json!({ "description": "Not changed since the ETag of If-None-Match" }));
    }
    let mut statuses: Vec<u16> = KINDS.iter().map(|kind| kind.status.as_u16()).collect();
    statuses.sort_unstable();
    statuses.dedup();
    let possible = |status: &u16| operation.signed || matches!(status, 400 | 404 | 405 | 503);
    for status in statuses.iter().filter(|status| possible(status)) {
        let codes: Vec<String> = KINDS
            .iter()
            .filter(|kind| kind.status.as_u16() == *status)
            .map(|kind| format!("{}: {}", kind.code, kind.en))
            .collect();
        responses.insert(
            status.to_string(),
            json!({
                "description": codes.join("; "),
                "headers": trace,
                "content": { "application/problem+json": reference("Problem") },
            }),
        );
    }
    Value::Object(responses)
}

/// Handles `GET /v1/docs`: returns the HTML API reference.
pub async fn page(RawQuery(query): RawQuery) -> Result<Response, Problem> {
    super::page::no_parameters(query.as_deref())?;
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'; style-src 'unsafe-inline'"),
    ];
    Ok((headers, html::page()).into_response())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_route_is_described_and_the_page_needs_nothing_from_elsewhere() {
        let routes = concat!(include_str!("mod.rs"), include_str!("aid.rs"));
        for operation in OPERATIONS {
            assert!(routes.contains(&format!("\"{}\"", operation.path)), "{}", operation.path);
        }
        let described: BTreeSet<&str> = OPERATIONS.iter().map(|operation| operation.path).collect();
        assert_eq!(routes.matches(".route(\"/v1/").count(), described.len());
        let page = html::page();
        assert!(!["href=\"http", "src=", "url(", "<script"].iter().any(|word| page.contains(word)), "offline");
        assert_eq!(document()["openapi"], "3.1.0");
        let repeatable = OPERATIONS.iter().filter(|operation| REPEATABLE.contains(&operation.id) && operation.status == 201);
        assert_eq!(repeatable.count(), REPEATABLE.len());
    }

    /// A generated client of a partner with several institutions could neither cancel nor confirm.
    #[test]
    fn every_call_of_settlement_can_name_its_institution() {
        let document = document();
        for operation in OPERATIONS.iter().filter(|operation| operation.path.starts_with("/v1/aid/")) {
            let in_body = document["components"]["schemas"][operation.body]["properties"]["institution"].is_object();
            let can = if operation.method == "GET" { operation.query.contains(&"institution") } else { in_body };
            assert!(can, "{}", operation.id);
        }
        // Earlier clients send no body with the first two.
        let paths = ["/v1/aid/visits/{id}/cancel", "/v1/aid/statements/{id}/confirm", "/v1/aid/visits"];
        let required = paths.map(|path| document["paths"][path]["post"]["requestBody"]["required"].as_bool());
        assert_eq!(required, [Some(false), Some(false), Some(true)]);
    }

    /// Each row is what a generated client or a linter failed at.
    #[test]
    fn generators_get_what_they_need() {
        let document = document();
        for (place, wanted) in [
            // Java has 32 bits unless it is told.
            ("/components/schemas/EventPage/properties/next/format", Some(json!("int64"))),
            ("/components/schemas/Sale/properties/seq/format", Some(json!("int64"))),
            ("/components/schemas/RequestLine/properties/report_version/format", Some(json!("int64"))),
            ("/components/schemas/Report/properties/version/format", Some(json!("int64"))),
            // It sends a list that nobody has set as an empty one, unless it may be null.
            ("/components/schemas/VerificationRequest/properties/kinds/type", Some(json!(["array", "null"]))),
            // An error with a later code could not be read at all.
            ("/components/schemas/Problem/properties/code/enum", None),
            // Without a name of its own it took that of `Event`.
            ("/components/schemas/Dispute/properties/event/properties", None),
            ("/webhooks/event/post/security", Some(json!([]))),
        ] {
            assert_eq!(document.pointer(place), wanted.as_ref(), "{place}");
        }
    }
}
