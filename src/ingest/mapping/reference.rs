//! Detects unresolved `$ref` objects in JSON rows.
//!
//! fastjson and Json.NET write a repeated object only once, and `{"$ref": …}` for later occurrences. A script would see its
//! fields as missing. References that the script does not read, such as those to a parent, are harmless.

use serde_json::Value as Json;
use vrl::path::{OwnedSegment, OwnedTargetPath, PathPrefix};

use crate::REFERENCE;
use errors::Fault;

const REF_MEMBER: &str = "$ref";

/// Returns an error if a path that the script reads (`queries`) leads to a `{"$ref": …}` object in the row instead of real
/// data. Returns `None` otherwise, or if the script reads `$ref` itself.
pub(super) fn unresolved_ref_error(row: &Json, queries: &[OwnedTargetPath]) -> Option<Fault> {
    let paths = || queries.iter().filter(|query| query.prefix == PathPrefix::Event).map(|query| query.path.segments.as_slice());
    let is_mark = |segment: &OwnedSegment| matches!(segment, OwnedSegment::Field(name) if name.as_str() == REF_MEMBER);
    if !has_any(row) || paths().flatten().any(is_mark) {
        return None;
    }
    let path = paths().find(|path| reaches_reference(row, path))?;
    let fault = Fault::new(REFERENCE, "the program reads a field that is only a `$ref`")
        .expected("the object itself")
        .hint("have the sender write every object in full");
    Some(match path.first() {
        Some(OwnedSegment::Field(name)) => fault.at_column(name.as_str()),
        _ => fault,
    })
}

/// Returns whether the value is an object with only a `$ref` member. With other members it is a real value, such as a MongoDB
/// link with its `$id`.
fn is_reference(value: &Json) -> bool {
    value.as_object().is_some_and(|fields| fields.len() == 1 && fields.contains_key(REF_MEMBER))
}

fn has_any(value: &Json) -> bool {
    match value {
        Json::Array(items) => items.iter().any(has_any),
        Json::Object(fields) => is_reference(value) || fields.values().any(has_any),
        _ => false,
    }
}

/// Returns whether following `path` into `value` meets a `{"$ref": …}` object: along the path, at its end, or in a list at its
/// end.
fn reaches_reference(value: &Json, path: &[OwnedSegment]) -> bool {
    match (value, path) {
        _ if is_reference(value) => true,
        (Json::Array(items), []) => items.iter().any(|item| reaches_reference(item, path)),
        (Json::Array(items), [OwnedSegment::Index(index), rest @ ..]) => {
            let position = if *index < 0 { items.len().checked_add_signed(*index) } else { Some(index.unsigned_abs()) };
            position.and_then(|position| items.get(position)).is_some_and(|item| reaches_reference(item, rest))
        }
        (_, [OwnedSegment::Field(name), rest @ ..]) => {
            value.get(name.as_str()).is_some_and(|field| reaches_reference(field, rest))
        }
        _ => false,
    }
}
