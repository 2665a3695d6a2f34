//! Checks partners' requests and the hub's responses against the OpenAPI document, to keep the document accurate.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock, Mutex, PoisonError},
};

use api::v1::openapi;
use jsonschema::Validator;
use serde_json::{Value, json};

static DOCUMENT: LazyLock<Value> = LazyLock::new(openapi::document);

/// The document's components, changed to reject undocumented fields.
static CLOSED: LazyLock<Value> = LazyLock::new(|| {
    let mut components = DOCUMENT["components"].clone();
    close(&mut components);
    components
});

fn close(schema: &mut Value) {
    match schema {
        Value::Object(members) => {
            if members.get("properties").is_some_and(Value::is_object) {
                members.entry("additionalProperties").or_insert(json!(false));
            }
            members.iter_mut().filter(|(name, _)| *name != "example").for_each(|(_, member)| close(member));
        }
        Value::Array(members) => members.iter_mut().for_each(close),
        _ => {}
    }
}

/// Compiled once for all tests of the process.
fn validator(component: &str, closed: bool) -> Arc<Validator> {
    static READY: Mutex<BTreeMap<(String, bool), Arc<Validator>>> = Mutex::new(BTreeMap::new());
    let mut ready = READY.lock().unwrap_or_else(PoisonError::into_inner);
    let make = || {
        let components = if closed { &*CLOSED } else { &DOCUMENT["components"] };
        let schema = json!({ "$ref": component, "components": components });
        Arc::new(jsonschema::draft202012::options().should_validate_formats(true).build(&schema).unwrap())
    };
    Arc::clone(ready.entry((component.to_owned(), closed)).or_insert_with(make))
}

fn assert_matches_schema(component: &str, closed: bool, value: &Value, what: &str) {
    let errors: Vec<String> =
        validator(component, closed).iter_errors(value).map(|error| format!("{}: {error}", error.instance_path())).collect();
    assert!(errors.is_empty(), "{what} does not match {component}: {}\n{value}", errors.join("\n"));
}

/// Finds the operation for a path in the document.
fn operation(method: &str, path: &str) -> Option<&'static Value> {
    let fits = |pattern: &str| {
        let (parts, given) = (pattern.split('/'), path.split('/'));
        pattern.matches('/').count() == path.matches('/').count()
            && parts.zip(given).all(|(part, given)| part.starts_with('{') || part == given)
    };
    let paths = DOCUMENT["paths"].as_object().unwrap();
    let found = paths.iter().filter(|(pattern, _)| fits(pattern));
    found.filter_map(|(_, methods)| methods.get(method.to_ascii_lowercase())).next()
}

fn component(content: &Value) -> Option<&str> {
    let media = content.as_object().and_then(|content| content.values().next());
    media.and_then(|media| media["schema"]["$ref"].as_str())
}

/// Checks a response, whether it is a success or an error.
pub fn check_response(method: &str, path: &str, status: u16, body: &Value) {
    let path = path.split('?').next().unwrap();
    let what = format!("{status} to {method} {path}");
    let Some(operation) = operation(method, path) else {
        std::assert_matches!(status, 404 | 405, "{what}: the operation is not documented");
        return assert_matches_schema("#/components/schemas/Problem", true, body, &what);
    };
    let response = operation["responses"].get(status.to_string()).unwrap_or_else(|| panic!("{what} is not described: {body}"));
    match component(&response["content"]) {
        Some(component) => assert_matches_schema(component, true, body, &what),
        None => assert!(body.is_string(), "{what} has an undocumented body: {body}"),
    }
}

/// Checks the response of a call, and also its request if the hub accepted it.
pub fn check(method: &str, path: &str, request_body: &[u8], status: u16, response: &Value) {
    self::check_response(method, path, status, response);
    let request = operation(method, path.split('?').next().unwrap()).map(|operation| &operation["requestBody"]);
    let body =
        request.filter(|request| request["required"] == true || !request_body.is_empty()).map(|request| &request["content"]);
    // A batch of point-of-sale records may succeed although some of its items are invalid.
    let partly = response["results"].as_array().is_some_and(|all| all.iter().any(|one| one["error"].is_object()));
    if let Some(body) = body.filter(|body| (200..300).contains(&status) && !partly && body["application/json"].is_object()) {
        let request_body: Value = serde_json::from_slice(request_body).unwrap();
        assert_matches_schema(component(body).unwrap(), false, &request_body, &format!("the body of {method} {path}"));
    }
}

#[test]
fn every_example_matches_its_schema() {
    for (name, schema) in DOCUMENT["components"]["schemas"].as_object().unwrap() {
        assert_matches_schema(&format!("#/components/schemas/{name}"), true, &schema["example"], "the example");
    }
}
