//! Reads each operation's request and response type from the signature of its handler, and derives their JSON Schemas.

use std::borrow::Cow;

use axum::{
    Extension,
    extract::{Path, RawQuery},
    response::NoContent,
};
use schemars::{JsonSchema, Schema, SchemaGenerator, generate::SchemaSettings, transform::RecursiveTransform};
use serde_json::Value;

use crate::v1::{
    Reply, RequestBody, aid, authorisations, batches, bills, deliveries, disasters, disclosures, disputes, endpoints, events,
    keys, lookups, matters, meta,
    operations::{OPERATIONS, Operation},
    problem::Problem,
    queries, requests, sandbox, schemas, service_requests, wire,
};

/// A wire type in its role as an OpenAPI component.
pub(super) struct Component {
    pub name: Cow<'static, str>,
    /// Adds the type, and all types that it refers to, to a generator.
    register: fn(&mut SchemaGenerator) -> Schema,
}

impl Component {
    pub(super) fn of<T: JsonSchema>() -> Self {
        Self { name: T::schema_name(), register: SchemaGenerator::subschema_for::<T> }
    }
}

/// The content of a successful response.
pub(super) enum Content {
    Empty,
    /// Text with this media type.
    Text(&'static str),
    Json(Component),
}

/// The request and response bodies of an operation.
pub(super) struct Bodies {
    pub request: Option<Component>,
    pub response: Content,
}

/// The last parameter of a handler, which is the only one that can consume the request body.
trait LastParameter {
    fn component() -> Option<Component> {
        None
    }
}

impl LastParameter for RawQuery {}
impl<T> LastParameter for Path<T> {}
impl<T> LastParameter for Extension<T> {}
impl<T: JsonSchema> LastParameter for RequestBody<T> {
    fn component() -> Option<Component> {
        Some(Component::of::<T>())
    }
}

/// A type that a handler returns on success.
trait Success {
    fn content() -> Content;
}

impl Success for NoContent {
    fn content() -> Content {
        Content::Empty
    }
}

impl<T: JsonSchema> Success for Reply<T> {
    fn content() -> Content {
        Content::Json(Component::of::<T>())
    }
}

/// A handler whose signature names its bodies.
trait TypedHandler<Parameters> {
    fn bodies(&self) -> Bodies;
}

macro_rules! typed_handler {
    ($($parameter:ident)*) => {
        impl<H, F, S, $($parameter,)* L> TypedHandler<($($parameter,)* L,)> for H
        where
            H: Fn($($parameter,)* L) -> F,
            F: Future<Output = Result<S, Problem>>,
            S: Success,
            L: LastParameter,
        {
            fn bodies(&self) -> Bodies {
                Bodies { request: L::component(), response: S::content() }
            }
        }
    };
}

typed_handler!();
typed_handler!(A);
typed_handler!(A B);
typed_handler!(A B C);
typed_handler!(A B C D);

/// Returns the request and response body types of an API operation, taken from its handler's signature. An unlisted operation
/// gets empty bodies, and a test checks that every operation is listed.
pub(super) fn of(operation: &Operation) -> Bodies {
    match operation.id {
        "describe" => super::json.bodies(),
        "read" => Bodies { request: None, response: Content::Text("text/html") },
        "list_errors" => meta::errors.bodies(),
        "list_services" => meta::services.bodies(),
        "list_allowed" => meta::allowed.bodies(),
        "list_keys" => keys::list.bodies(),
        "add_key" => keys::create.bodies(),
        "retire_key" => keys::remove.bodies(),
        "list_events" => events::list.bodies(),
        "acknowledge_events" => events::acknowledge.bodies(),
        "list_deliveries" => deliveries::list.bodies(),
        "show_delivery" => deliveries::show.bodies(),
        "resend_delivery" => deliveries::resend.bodies(),
        "list_endpoints" => endpoints::list.bodies(),
        "add_endpoint" => endpoints::create.bodies(),
        "remove_endpoint" => endpoints::remove.bodies(),
        "rotate_endpoint" => endpoints::rotate.bodies(),
        "replay_endpoint" => endpoints::replay.bodies(),
        "add_authorisation" => authorisations::create.bodies(),
        "revoke_authorisation" => authorisations::revoke.bodies(),
        "list_requests" => requests::list.bodies(),
        "add_request" => requests::create.bodies(),
        "show_request" => requests::show.bodies(),
        "appeal_request" => requests::appeal.bodies(),
        "answer_query" => requests::answer.bodies(),
        "list_open_queries" => queries::open.bodies(),
        "ask_about" => lookups::ask.bodies(),
        "list_batches" => batches::list.bodies(),
        "add_batch" => batches::create.bodies(),
        "show_batch" => batches::show.bodies(),
        "upload_batch" => batches::upload.bodies(),
        "show_bill" => bills::show.bodies(),
        "fetch_file" => Bodies { request: None, response: Content::Text("text/csv") },
        "show_schema" => schemas::show.bodies(),
        "show_partner_schema" => schemas::show_for_partner.bodies(),
        "list_disclosures" => disclosures::list.bodies(),
        "list_disasters" => disasters::list.bodies(),
        "show_disaster" => disasters::show.bodies(),
        "trigger" => sandbox::trigger.bodies(),
        "list_disputes" => disputes::list.bodies(),
        "open_dispute" => disputes::create.bodies(),
        "show_dispute" => disputes::show.bodies(),
        "check_eligibility" => aid::check_eligibility.bodies(),
        "register_visit" => aid::register_visit.bodies(),
        "cancel_visit" => aid::cancel_visit.bodies(),
        "presettle" => aid::presettle.bodies(),
        "settle" => aid::settle.bodies(),
        "show_settlement" => aid::show_settlement.bodies(),
        "reverse_settlement" => aid::reverse_settlement.bodies(),
        "upload_lines" => aid::upload_lines.bodies(),
        "show_day" => aid::show_day.bodies(),
        "check_day" => aid::check_day.bodies(),
        "dispute_difference" => aid::dispute_difference.bodies(),
        "list_statements" => aid::list_statements.bodies(),
        "confirm_statement" => aid::confirm_statement.bodies(),
        "show_till_list" => aid::show_till_list.bodies(),
        "take_till_sales" => aid::take_till_sales.bodies(),
        "list_matters" => matters::list.bodies(),
        "show_matter" => matters::show.bodies(),
        "step_matter" => matters::step.bodies(),
        "add_service_request" => service_requests::create.bodies(),
        "show_service_request" => service_requests::show.bodies(),
        "evaluate_service_request" => service_requests::evaluate.bodies(),
        _ => Bodies { request: None, response: Content::Empty },
    }
}

/// Returns the JSON Schemas of all request and response bodies of the partner API as one object, keyed by OpenAPI component
/// name.
pub(super) fn components() -> Value {
    let settings = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into())
        .with_transform(RecursiveTransform(remove_rust_details));
    // The direction decides which fields are required.
    let (mut requests, mut responses) =
        (settings.clone().for_deserialize().into_generator(), settings.for_serialize().into_generator());
    // No handler returns webhook bodies or errors as a success.
    responses.subschema_for::<wire::EventBatch>();
    responses.subschema_for::<wire::Problem>();
    for Bodies { request, response } in OPERATIONS.iter().map(of) {
        if let Some(component) = request {
            (component.register)(&mut requests);
        }
        if let Content::Json(component) = response {
            (component.register)(&mut responses);
        }
    }
    let mut all = requests.take_definitions(true);
    all.extend(responses.take_definitions(true));
    Value::Object(all)
}

/// Removes what a schema would reveal of the Rust source: default values, line breaks in doc comments, and integer widths.
/// Client generators choose their types by `format`, so it is set only for integers that are marked `x-int64`.
fn remove_rust_details(schema: &mut Schema) {
    let Some(keywords) = schema.as_object_mut() else { return };
    keywords.remove("default");
    if let Some(Value::String(description)) = keywords.get_mut("description") {
        *description = description.replace('\n', " ");
    }
    let is_width = keywords.get("format").and_then(Value::as_str).is_some_and(|format| format.contains("int"));
    if keywords.remove("x-int64").is_none() && is_width {
        keywords.remove("format");
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::v1::openapi::document;

    #[test]
    fn every_operation_has_a_response_body_unless_its_status_is_204() {
        for operation in OPERATIONS {
            assert_eq!(matches!(of(operation).response, Content::Empty), operation.status == 204, "{}", operation.id);
        }
    }

    #[test]
    fn every_schema_has_an_example_and_is_used() {
        let mut names = BTreeSet::new();
        for (name, schema) in components().as_object().unwrap() {
            assert!(schema.get("example").is_some(), "{name} has no example");
            names.insert(name.clone());
        }
        let text = document().to_string();
        let used = text.split("\"#/components/schemas/").skip(1).map(|rest| rest.split('"').next().unwrap().to_owned());
        assert_eq!(names, used.collect());
    }
}
