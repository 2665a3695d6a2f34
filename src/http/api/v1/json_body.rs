//! Parses JSON request bodies, tolerating the habits of partners' JSON libraries. Errors give the location and the cause, but
//! never a value.

use std::marker::PhantomData;

use axum::{
    body::Bytes,
    extract::{FromRequest, Request, rejection::BytesRejection},
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::Segment;

use super::problem::{BODY, Problem};
use errors::Fault;
use files::json;
use formats::bom;

/// Maximum number of field names per body whose nulls are dropped. Each name costs another deserialization, and the sender
/// controls the keys of a map.
const MAX_NULL_FIELDS: usize = 32;

/// An unparsed request body that the OpenAPI document describes as `T`. Parsing is a separate step, so that a handler can
/// check permissions first.
pub struct RequestBody<T>(Bytes, PhantomData<fn() -> T>);

impl<T, S: Send + Sync> FromRequest<S> for RequestBody<T> {
    type Rejection = BytesRejection;

    async fn from_request(request: Request, state: &S) -> Result<Self, BytesRejection> {
        Ok(Self(Bytes::from_request(request, state).await?, PhantomData))
    }
}

impl<T> RequestBody<T> {
    /// Returns the raw body, for requests that a service validates by its own rules.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl<T: DeserializeOwned> RequestBody<T> {
    pub(super) fn parse(&self) -> Result<T, Problem> {
        body(&self.0)
    }
}

/// Deserializes a request body. A known field that is null is treated as absent.
pub(super) fn body<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Problem> {
    let text = text(bytes)?;
    match serde_json::from_str(text) {
        // For a duplicate map key, serde silently keeps the last value. Reject that.
        Ok(parsed) => json::find_duplicate_key(text).map_or(Ok(parsed), |fault| Err(problem(fault))),
        Err(error) if error.is_data() => without_nulls(strict(bytes)?),
        // Report only the position, because the parser's message may quote the body.
        Err(error) => Err(Problem::from(BODY).detail(format!(
            "the body cannot be read at line {}, column {}",
            error.line(),
            error.column()
        ))),
    }
}

/// Parses a request body as strict JSON, which rejects input that parsers disagree on, such as duplicate keys and numbers that
/// would lose digits. Only the first error is reported.
pub(super) fn strict(bytes: &[u8]) -> Result<Value, Problem> {
    json::strict(text(bytes)?.as_bytes(), &json::Limits::default())
        .map_err(|faults| faults.into_iter().next().map_or_else(|| BODY.into(), problem))
}

fn problem(fault: Fault) -> Problem {
    fault.place.pointer.into_iter().fold(Problem::from(BODY).detail(fault.message), Problem::at)
}

/// Decodes the body as UTF-8, and strips the byte order mark that .NET clients add.
fn text(bytes: &[u8]) -> Result<&str, Problem> {
    std::str::from_utf8(bytes.strip_prefix(bom::UTF8).unwrap_or(bytes))
        .map_err(|_| Problem::from(BODY).detail("the body is not UTF-8: send JSON in UTF-8, not in GBK"))
}

/// Deserializes `value`, dropping null fields that the target type does not accept. Jackson and Json.NET write unset fields
/// as null. An unknown field is rejected even if null, so that the sender finds out before it sends a real value.
fn without_nulls<T: DeserializeOwned>(mut value: Value) -> Result<T, Problem> {
    let mut dropped = 0;
    loop {
        let error = match serde_path_to_error::deserialize(&value) {
            Ok(parsed) => return Ok(parsed),
            Err(error) => error,
        };
        let is_null = error.inner().to_string().starts_with("invalid type: null");
        match error.path().iter().next_back() {
            Some(Segment::Map { key }) if is_null && dropped < MAX_NULL_FIELDS => drop_nulls(&mut value, key),
            _ => return Err(type_mismatch(&error)),
        }
        dropped += 1;
    }
}

/// Removes all null fields called `name` at any depth. [`strict`] has already limited the depth.
fn drop_nulls(value: &mut Value, name: &str) {
    match value {
        Value::Object(members) => {
            members.retain(|key, member| key != name || !member.is_null());
            members.values_mut().for_each(|member| drop_nulls(member, name));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| drop_nulls(item, name)),
        _ => {}
    }
}

/// Converts a deserialization error into a problem that names the field and the expected type.
fn type_mismatch(error: &serde_path_to_error::Error<serde_json::Error>) -> Problem {
    let mut pointer = String::new();
    for segment in error.path() {
        pointer.push('/');
        match segment {
            Segment::Seq { index } => pointer.push_str(&index.to_string()),
            Segment::Map { key } if json::is_structural_name(key) => pointer.push_str(key),
            _ => pointer.push('*'),
        }
    }
    let (message, problem) = (error.inner().to_string(), Problem::from(BODY));
    if let Some(name) = message.strip_prefix("missing field `") {
        return problem.at(format!("{pointer}/{}", name.trim_end_matches('`'))).detail("this field is required");
    }
    // The text before ", expected " quotes the body. Only the text after it is safe to show.
    let expected = message.rsplit_once(", expected ").map_or("", |(_, expected)| expected);
    let problem = problem.at(pointer);
    if message.starts_with("unknown field") {
        return problem.detail(format!("unknown field; known: {}", expected.trim_start_matches("one of ")));
    }
    match expected {
        "a string" => problem.detail("expected a string, in quotes"),
        "i32" | "i64" | "u32" | "u64" | "usize" => problem.detail("expected an integer, without quotes"),
        "a boolean" => problem.detail("expected true or false, without quotes"),
        "a sequence" => problem.detail("expected a list"),
        _ if expected == "a map" || expected.starts_with("struct ") => problem.detail("expected an object"),
        _ => problem,
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    /// Keeping only the last value would make a household that declared two deposits seem to understate them.
    #[test]
    fn rejects_a_duplicate_map_key() {
        let read = |text: &str| body::<std::collections::BTreeMap<String, Value>>(text.as_bytes()).is_ok();
        assert!(read(r#"{"declared":{"DEPOSIT":"8.00","WEALTH":"2.00"}}"#));
        assert!(!read(r#"{"declared":{"DEPOSIT":"8.00","DEPOSIT":"2.00"}}"#));
    }

    #[derive(Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Shape {
        cursor: i64,
        #[serde(default)]
        members: Vec<Member>,
    }

    #[derive(Debug, PartialEq, Eq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Member {
        name: String,
        #[serde(default)]
        signed: bool,
    }

    #[test]
    fn ignores_a_byte_order_mark_and_null_fields() {
        let plain = body::<Shape>(br#"{"cursor":1,"members":[{"name":"a"}]}"#).ok();
        assert!(plain.is_some());
        let with_bom = "\u{feff}{\"cursor\":1,\"members\":[{\"name\":\"a\",\"signed\":null}]}";
        assert_eq!(body::<Shape>(with_bom.as_bytes()).ok(), plain);
        assert!(strict(with_bom.as_bytes()).is_ok());
    }

    #[test]
    fn type_mismatch_names_the_field_and_the_cause() {
        for (sent, pointer, detail) in [
            (r#"{"cursor":"1"}"#, "/cursor", "expected an integer, without quotes"),
            (r#"{"cursor":null}"#, "/cursor", "this field is required"),
            (r#"{"cursor":1,"members":null,"note":null}"#, "/note", "unknown field; known: `cursor` or `members`"),
            (r#"{"Cursor":1}"#, "/Cursor", "unknown field; known: `cursor` or `members`"),
            (r#"{"王建国, expected 李明":1}"#, "/*", "unknown field; known: `cursor` or `members`"),
            (r#"{"cursor":1,"members":{}}"#, "/members", "expected a list"),
            (r#"{"cursor":1,"members":["王建国"]}"#, "/members/0", "expected an object"),
            (r#"{"cursor":1,"members":[{}]}"#, "/members/0/name", "this field is required"),
            (r#"{"cursor":1,"members":[{"name":5}]}"#, "/members/0/name", "expected a string, in quotes"),
            (r#"{"cursor":1,"cursor":2}"#, "/cursor", "an object has this member twice"),
        ] {
            let problem = body::<Shape>(sent.as_bytes()).unwrap_err().body("");
            assert_eq!((problem["pointer"].as_str(), problem["detail"].as_str()), (Some(pointer), Some(detail)), "{sent}");
        }
        let gbk = body::<Shape>(b"{\"\xcd\xf5\":1}").unwrap_err().body("");
        assert!(gbk["zh"]["detail"].as_str().unwrap().contains("GBK"), "{gbk}");
    }
}
