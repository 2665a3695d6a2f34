//! Dead letters for source rows: their ids and bodies, and closing them once the row is read successfully.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use db::{Error, Tx};
use dead_letters::replayed::{self, CloseReason, ClosedDeadLetter};
use ledger::{Entry, Kind, source_counts};
use mapping::Row;
use model::event::{Occurrence, System};

/// The origin prefix of a row replayed from its dead letter. The dead letter's id follows.
pub const DEAD_LETTER_ORIGIN_PREFIX: &str = "letter/";

/// The member of a dead letter's body that holds the mapping context (header and clock).
const CONTEXT_MEMBER: &str = "civilhub.beside";

/// Serializes a row as a dead letter body that can be replayed. It includes the header values that the mapping script reads
/// and, if the script reads the clock, the time in Unix milliseconds.
pub(crate) fn dead_letter_body(row: &Row, header: Map<String, Value>, clock: Option<i64>) -> Vec<u8> {
    let mut context = Map::new();
    if !header.is_empty() {
        context.insert("header".to_owned(), Value::Object(header));
    }
    context.extend(clock.map(|clock| ("clock".to_owned(), Value::from(clock))));
    let mut body = Value::clone(&row.data);
    if let Some(members) = body.as_object_mut().filter(|_| !context.is_empty()) {
        members.insert(CONTEXT_MEMBER.to_owned(), Value::Object(context));
    }
    body.to_string().into_bytes()
}

/// Removes the mapping context from a dead letter body, leaving the row. Returns the header and the clock.
pub(crate) fn take_mapping_context(body: &mut Value) -> (Option<Value>, Option<i64>) {
    let context = body.as_object_mut().and_then(|members| members.remove(CONTEXT_MEMBER)).unwrap_or_default();
    (context.get("header").cloned(), context.get("clock").and_then(Value::as_i64))
}

/// Returns the dead letter id for a row of the source object `object`. It is derived from the row's origin (its location in the
/// source), so reading the row again creates no duplicate.
pub fn dead_letter_id(system: &System, object: &str, origin: &str) -> String {
    match origin.strip_prefix(DEAD_LETTER_ORIGIN_PREFIX) {
        Some(id) => id.to_owned(),
        None => Occurrence::derive(&system.as_str().into(), &format!("{object}/{origin}")).as_str().to_owned(),
    }
}

/// Returns the part of a row's origin (its location in the source) before `#`, which identifies the file or archive member.
pub fn file_origin(origin: &str) -> &str {
    origin.split('#').next().unwrap_or_default()
}

/// Returns the origins (source locations) that whole-file dead letters covering the row at `origin` would have: one for the
/// file and, in an archive, one for the member.
pub fn file_level_origins(origin: &str) -> Vec<String> {
    let part = file_origin(origin);
    let file = part.split('/').next().unwrap_or_default();
    let mut origins = vec![format!("{file}#0")];
    if part != file {
        origins.push(format!("{part}#0"));
    }
    origins
}

/// Returns the origins (source locations) that the row at `origin` had in earlier deliveries of the same file content, which
/// the file source numbers with `~N`. Empty for a first delivery.
pub fn earlier_origins(origin: &str) -> Vec<String> {
    let Some((digest, rest)) = origin.split_once('~') else { return Vec::new() };
    let (repeat, suffix) = rest.split_at(rest.find(['#', '/']).unwrap_or(rest.len()));
    let repeats = 0..repeat.parse::<u32>().unwrap_or_default();
    repeats.map(|repeat| if repeat == 0 { format!("{digest}{suffix}") } else { format!("{digest}~{repeat}{suffix}") }).collect()
}

/// Closes the dead letters of rows that are now valid, and subtracts them from the count of rejected rows. Returns the ledger
/// entries to append.
pub async fn close(tx: &mut Tx, system: &System, ids: impl Iterator<Item = &str>, reason: &str) -> Result<Vec<Entry>, Error> {
    let ids: Vec<&str> = ids.collect();
    let closed = replayed::close(tx, &ids, CloseReason::Fixed(reason)).await?;
    let mut days: BTreeMap<String, i64> = BTreeMap::new();
    for dead_letter in &closed {
        *days.entry(dead_letter.bookdate.clone()).or_default() += 1;
    }
    for (day, rows) in days {
        source_counts::add(tx, system.as_str(), &day, 0, -rows).await?;
    }
    let entry = |dead_letter: ClosedDeadLetter| Entry {
        kind: Kind::Replayed,
        body: json!({ "occurrence": dead_letter.id, "stage": dead_letter.stage, "reason": reason }),
        event_id: dead_letter.id,
        system: system.as_str().to_owned(),
        bookdate: dead_letter.bookdate,
        dataset: dead_letter.dataset,
    };
    Ok(closed.into_iter().map(entry).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_letter_id_is_derived_from_the_row_origin() {
        let system = System::from("funeral");
        let id = dead_letter_id(&system, "HH", "0123#7");
        assert_eq!(id, dead_letter_id(&system, "HH", "0123#7"));
        assert_ne!(id, dead_letter_id(&system, "HH", "0123#8"));
        assert_eq!(dead_letter_id(&system, "HH", &format!("{DEAD_LETTER_ORIGIN_PREFIX}{id}")), id);
        assert_eq!(file_level_origins("0123#7"), ["0123#0"]);
        assert_eq!(file_level_origins("0123/2#7"), ["0123#0", "0123/2#0"]);
        assert_eq!(earlier_origins("0123~2/4#7"), ["0123/4#7", "0123~1/4#7"]);
        assert!(earlier_origins("0123#7").is_empty());
    }
}
