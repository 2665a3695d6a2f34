//! fastjson and Json.NET write an object that occurs twice only once, and `{"$ref": …}` in its second place. To a program its
//! fields would be missing there. References that the program does not read, such as those back to a parent, do no harm.

use serde_json::Value as Json;
use vrl::path::{OwnedSegment, OwnedTargetPath, PathPrefix};

use crate::REFERENCE;
use base::error::Fault;

const MARK: &str = "$ref";

/// The fault of a row in which one of the program's `queries` meets a reference, unless the program looks for references itself.
pub(super) fn fault(row: &Json, queries: &[OwnedTargetPath]) -> Option<Fault> {
    let paths = || queries.iter().filter(|query| query.prefix == PathPrefix::Event).map(|query| query.path.segments.as_slice());
    let is_mark = |segment: &OwnedSegment| matches!(segment, OwnedSegment::Field(name) if name.as_str() == MARK);
    if !has_any(row) || paths().flatten().any(is_mark) {
        return None;
    }
    let path = paths().find(|path| meets(row, path))?;
    let fault = Fault::new(REFERENCE, "the program reads a field that is only a `$ref`")
        .expected("the object itself")
        .hint("have the sender write every object in full");
    Some(match path.first() {
        Some(OwnedSegment::Field(name)) => fault.at_column(name.as_str()),
        _ => fault,
    })
}

/// With other fields it is a value of its own, such as a link of MongoDB with its `$id`.
fn is_reference(value: &Json) -> bool {
    value.as_object().is_some_and(|fields| fields.len() == 1 && fields.contains_key(MARK))
}

fn has_any(value: &Json) -> bool {
    match value {
        Json::Array(items) => items.iter().any(has_any),
        Json::Object(fields) => is_reference(value) || fields.values().any(has_any),
        _ => false,
    }
}

/// On the way, at its end, or as an item of a list there.
fn meets(value: &Json, path: &[OwnedSegment]) -> bool {
    match (value, path) {
        _ if is_reference(value) => true,
        (Json::Array(items), []) => items.iter().any(|item| meets(item, path)),
        (Json::Array(items), [OwnedSegment::Index(index), rest @ ..]) => {
            let place = if *index < 0 { items.len().checked_add_signed(*index) } else { Some(index.unsigned_abs()) };
            place.and_then(|place| items.get(place)).is_some_and(|item| meets(item, rest))
        }
        (_, [OwnedSegment::Field(name), rest @ ..]) => value.get(name.as_str()).is_some_and(|field| meets(field, rest)),
        _ => false,
    }
}
