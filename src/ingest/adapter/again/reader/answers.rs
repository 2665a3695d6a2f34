//! Answers of banks that are dated before their lines. The router takes them all the same (`routing/router/fence/answer.rs`).

use rustc_hash::FxHashSet;

use crate::again::{heard::Heard, parts::Item};
use db::{Arg, Error, Store};

/// Gives those that are the last word the sequence that the router gave them, and answers the objects whose only word is their line.
pub(super) async fn awaited(store: &Store, items: &mut [Item], heard: &Heard) -> Result<FxHashSet<String>, Error> {
    let mut behind = Vec::new();
    for Item { event, object, .. } in items.iter_mut().filter(|item| item.event.is_bank_answer()) {
        match heard.last(object).filter(|last| last.sequence > event.sequence) {
            Some(last) if last.is_repeated_by(event) => event.sequence = last.sequence,
            Some(_) => behind.push(object.as_str()),
            None => {}
        }
    }
    if behind.is_empty() {
        return Ok(FxHashSet::default());
    }
    let sql = "SELECT f.object_id FROM {rows} CROSS JOIN fence f WHERE f.object_id = value ->> 0 AND f.state LIKE 'SENT %' \
               AND NOT EXISTS (SELECT 1 FROM object_past p WHERE p.object_id = f.object_id AND p.sequence < f.sequence)";
    Ok(store.read(sql, &[Arg::rows(behind)]).await?.iter().map(|row| row.text(0)).collect())
}
