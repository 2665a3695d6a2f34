//! The API description. One table of operations drives the OpenAPI 3.1 document (`/v1/openapi.json`), the HTML reference
//! (`/v1/docs`, with no scripts or external resources) and the HTTP method check. A test compares the table with the routes.
//!
//! The request and response schemas are derived from the [`wire`] types in the handlers' signatures.

mod bodies;
mod html;

use axum::{
    extract::RawQuery,
    http::header,
    response::{IntoResponse, Response},
};
use serde_json::{Map, Value, json};

pub use super::operations::{OPERATIONS, Operation};
use bodies::{Bodies, Component, Content};

use super::{
    Reply, page,
    problem::{KINDS, Problem},
    wire,
};

const JSON: &str = "application/json";

/// Response schemas that have their own JSON media type.
const KINDS_OF_JSON: [(&str, &str); 2] = [("DatasetSchema", "application/schema+json"), ("Feed", "application/feed+json")];

/// Handles `GET /v1/openapi.json`: returns the OpenAPI document.
pub async fn json(RawQuery(query): RawQuery) -> Result<Reply<wire::Description>, Problem> {
    page::no_parameters(query.as_deref())?;
    Ok(Reply::ok(wire::Description(document())))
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
            "description": "Requests are signed according to RFC 9421 (Ed25519, ECDSA P-256 with SHA-256, or SM2 with SM3) over \
                 @method, @target-uri and content-digest, with created, nonce and keyid. Every POST carries an \
                 Idempotency-Key. Errors are application/problem+json. Later versions may add fields to responses, and \
                 values to their enums.",
        },
        "servers": [{ "url": "/" }],
        "paths": paths,
        "webhooks": { "event": { "post": webhook() } },
        "components": {
            "securitySchemes": {
                "signature": { "type": "apiKey", "in": "header", "name": "signature", "description": "RFC 9421, together with signature-input" }
            },
            "schemas": bodies::components(),
            "headers": { "trace-id": { "schema": { "type": "string" }, "description": "Quote it when you ask about this request" } },
        },
    })
}

fn reference(component: &Component) -> Value {
    json!({ "schema": { "$ref": format!("#/components/schemas/{}", component.name) } })
}

/// Returns the OpenAPI operation object for the webhook request that the hub sends to a partner's URL.
fn webhook() -> Value {
    let header = |name: &str, text: &str| json!({ "name": name, "in": "header", "required": true, "schema": { "type": "string" }, "description": text });
    json!({
        "operationId": "receive_event",
        "summary": "An event, sent to your URL and signed according to Standard Webhooks",
        "description": "推送事件，按 Standard Webhooks 签名",
        "tags": ["webhooks"],
        "security": [],
        "parameters": [
            header("webhook-id", "The delivery id, or for a batch a hash of its delivery ids. A retry has the same id and the same events"),
            header("webhook-timestamp", "Unix time of this attempt, in seconds. Reject it if it is more than five minutes off"),
            header("webhook-signature", "One or more signatures, separated by spaces: v1 (HMAC-SHA256), or v1a and v2a (Ed25519). One valid \
                 signature is enough"),
        ],
        "requestBody": { "required": true, "content": {
            "application/cloudevents+json": reference(&Component::of::<wire::Event>()),
            "application/cloudevents-batch+json": reference(&Component::of::<wire::EventBatch>()),
        } },
        "responses": {
            "2XX": { "description": "You have stored the event, unless a JSON body reports a failure" },
            "4XX": { "description": "400, 409, 412, 413, 422, 423 and 424 reject this event, and it is dead-lettered. Any other status pauses \
                 all deliveries" },
            "5XX": { "description": "The event is retried later. With 503, Retry-After is honoured" },
        },
    })
}

/// The schema of the only optional request body. It is needed only if a key acts for several institutions.
const OPTIONAL_BODY: &str = "OwnInstitution";

fn described(operation: &Operation) -> Value {
    let Bodies { request, response } = bodies::of(operation);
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
        "responses": responses(operation, &response),
        "security": if operation.signed { json!([{ "signature": [] }]) } else { json!([]) },
    });
    if let Some(request) = request {
        // Client generators do not support NDJSON, so the file is declared as bytes and the schema describes its content.
        let media = if operation.method == "PUT" { "application/octet-stream" } else { JSON };
        let required = request.name != OPTIONAL_BODY;
        described["requestBody"] = json!({ "required": required, "content": { media: reference(&request) } });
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
        "after" => ("after", json!({ "type": "string", "description": "the `next` value of the previous page" })),
        "state" => ("state", json!({ "enum": ["refused", "parked", "waiting"] })),
        "open" => ("open", json!({ "type": "boolean", "description": "also list refused, parked and waiting deliveries" })),
        "version" => {
            let description = "version of the report, by default the newest";
            ("version", json!({ "type": "integer", "format": "int64", "minimum": 1, "description": description }))
        }
        "reported_from" => {
            let description = "only requests that are not CLOSED and got their newest report at or after this time";
            ("reported_from", json!({ "type": "string", "format": "date-time", "description": description }))
        }
        "place" => ("after", json!({ "type": "string", "description": "the cursor from `next_url`" })),
        "institution" => {
            ("institution", json!({ "type": "string", "description": "required if the key acts for several institutions" }))
        }
        "division" => ("division", json!({ "type": "string", "pattern": "^[0-9]{2,12}$" })),
        other => (other, json!({ "type": "string", "format": "date-time" })),
    };
    json!({ "name": name, "in": "query", "required": false, "schema": schema })
}

/// Operations that return 200 instead of 201 if the same thing was already done under another `Idempotency-Key`.
const REPEATABLE: [&str; 4] = ["open_dispute", "register_visit", "settle", "reverse_settlement"];

fn responses(operation: &Operation, success: &Content) -> Value {
    let trace = json!({ "trace-id": { "$ref": "#/components/headers/trace-id" } });
    let mut responses = Map::new();
    let content = match success {
        Content::Empty => json!({}),
        Content::Text(media) => json!({ *media: { "schema": { "type": "string" } } }),
        Content::Json(component) => {
            let special = KINDS_OF_JSON.iter().find(|(name, _)| *name == component.name);
            json!({ special.map_or(JSON, |(_, media)| media): reference(component) })
        }
    };
    if REPEATABLE.contains(&operation.id) {
        let repeated = json!({ "description": "Already done by an earlier request, whose result is returned", "headers": trace, "content": content });
        responses.insert("200".to_owned(), repeated);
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
                "content": { "application/problem+json": reference(&Component::of::<wire::Problem>()) },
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
    fn every_route_is_described_and_the_page_is_self_contained() {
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

    /// A generated client of a partner with several institutions must be able to cancel and confirm too.
    #[test]
    fn every_settlement_call_can_name_its_institution() {
        let document = document();
        for operation in OPERATIONS.iter().filter(|operation| operation.path.starts_with("/v1/aid/")) {
            let body = bodies::of(operation).request.map(|body| body.name).unwrap_or_default();
            let in_body = document["components"]["schemas"][&*body]["properties"]["institution"].is_object();
            let can = if operation.method == "GET" { operation.query.contains(&"institution") } else { in_body };
            assert!(can, "{}", operation.id);
        }
        // Existing clients send no body with the first two.
        let paths = ["/v1/aid/visits/{id}/cancel", "/v1/aid/statements/{id}/confirm", "/v1/aid/visits"];
        let required = paths.map(|path| document["paths"][path]["post"]["requestBody"]["required"].as_bool());
        assert_eq!(required, [Some(false), Some(false), Some(true)]);
    }

    /// Each row is something that a client generator or a linter needs.
    #[test]
    fn document_meets_the_needs_of_client_generators() {
        let document = document();
        for (pointer, wanted) in [
            // Java uses 32 bits unless the format is given.
            ("/components/schemas/EventPage/properties/next/format", Some(json!("int64"))),
            ("/components/schemas/Sale/properties/seq/format", Some(json!("int64"))),
            ("/components/schemas/RequestLine/properties/report_version/format", Some(json!("int64"))),
            ("/components/schemas/Report/properties/version/format", Some(json!("int64"))),
            // Java sends an unset list as an empty one, unless it is nullable.
            ("/components/schemas/VerificationRequest/properties/kinds/type", Some(json!(["array", "null"]))),
            // With an enum, a client could not parse an error code that is added later.
            ("/components/schemas/Problem/properties/code/enum", None),
            // An inline schema would be given the name `Event`.
            ("/components/schemas/Dispute/properties/event/properties", None),
            ("/webhooks/event/post/security", Some(json!([]))),
        ] {
            assert_eq!(document.pointer(pointer), wanted.as_ref(), "{pointer}");
        }
    }
}
