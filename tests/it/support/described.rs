//! Holds what partners send and hear against the description of the API, so that the description is true.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock, Mutex, PoisonError},
};

use api::v1::openapi;
use jsonschema::Validator;
use serde_json::{Value, json};

static DOCUMENT: LazyLock<Value> = LazyLock::new(openapi::document);

/// The same, but an answer may have no field that nobody described.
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

fn fits(component: &str, closed: bool, value: &Value, what: &str) {
    let faults: Vec<String> =
        validator(component, closed).iter_errors(value).map(|fault| format!("{}: {fault}", fault.instance_path())).collect();
    assert!(faults.is_empty(), "{what} is not as {component} says: {}\n{value}", faults.join("\n"));
}

/// The operation of a path, if the description has one.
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

/// What the hub answered, whether it did what was asked or not.
pub fn answer(method: &str, path: &str, status: u16, answer: &Value) {
    let path = path.split('?').next().unwrap();
    let what = format!("{status} to {method} {path}");
    let Some(operation) = operation(method, path) else {
        std::assert_matches!(status, 404 | 405, "{what}: nobody described it");
        return fits("#/components/schemas/Problem", true, answer, &what);
    };
    let response = operation["responses"].get(status.to_string()).unwrap_or_else(|| panic!("{what} is not described: {answer}"));
    match component(&response["content"]) {
        Some(component) => fits(component, true, answer, &what),
        None => assert!(answer.is_string(), "{what} has a body that nobody described: {answer}"),
    }
}

/// One call: what it was answered, and what was asked if the hub took it.
pub fn check(method: &str, path: &str, asked: &[u8], status: u16, answer: &Value) {
    self::answer(method, path, status, answer);
    let request = operation(method, path.split('?').next().unwrap()).map(|operation| &operation["requestBody"]);
    let body = request.filter(|request| request["required"] == true || !asked.is_empty()).map(|request| &request["content"]);
    // A till hears of each sale that cannot be used; the others are taken.
    let partly = answer["results"].as_array().is_some_and(|all| all.iter().any(|one| one["error"].is_object()));
    if let Some(body) = body.filter(|body| (200..300).contains(&status) && !partly && body["application/json"].is_object()) {
        let asked: Value = serde_json::from_slice(asked).unwrap();
        fits(component(body).unwrap(), false, &asked, &format!("the body of {method} {path}"));
    }
}

#[test]
fn every_example_is_what_its_shape_says() {
    for (name, shape) in DOCUMENT["components"]["schemas"].as_object().unwrap() {
        fits(&format!("#/components/schemas/{name}"), true, &shape["example"], "the example");
    }
}
