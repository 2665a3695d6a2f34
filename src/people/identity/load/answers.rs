//! What humans have said of the persons of a batch. It is read for these alone: a province answers tens of thousands of questions.

use std::{collections::BTreeMap, sync::Arc};

use crate::identity::{
    batch::Batch,
    link::{Engine, PersonNo},
    lore::{Lore, Statement},
    standard::Standard,
};
use store::{Arg, Error, Tx};

/// From whom persons are told apart under any of their keys, both by the keys of today. A pair is found by its first.
const APART: &str = "SELECT n.p, COALESCE((SELECT d.new_key FROM person_redirect d WHERE d.old_key = l.other_key), l.other_key) \
     FROM (SELECT value ->> 0 AS p, value ->> 0 AS k FROM {rows} \
        UNION SELECT r.new_key, r.old_key FROM {rows} CROSS JOIN person_redirect r WHERE r.new_key = value ->> 0) n \
     CROSS JOIN cannot_link l WHERE l.one_key = n.k AND COALESCE(l.lifted_at = 0, FALSE)";
const REJECTED: &str = "SELECT r.id FROM {rows} CROSS JOIN review_item r WHERE r.id = value ->> 0 AND r.decision = 'rejected'";
/// What records said in the rejected questions about their new numbers: the released version gave those other ids. A row has today's
/// id, the hash of the number, the person and the record.
const REJECTED_WORDS: &str = "SELECT value ->> 0, value ->> 1, s.said_id, s.sealed FROM {rows} CROSS JOIN review_item r \
     CROSS JOIN statement s WHERE r.other_key = value ->> 2 AND s.said_id = r.said_id AND COALESCE(r.reference_id = value ->> 3 \
     AND r.reason = 'two-valid-numbers' AND r.fields = '[]' AND r.decision = 'rejected', FALSE)";
/// What records said before a human corrected their number, from the same rows.
const CORRECTED_WORDS: &str = "SELECT value ->> 0, value ->> 1, s.said_id, s.sealed FROM {rows} CROSS JOIN said h CROSS JOIN statement s \
     WHERE h.reference_id = value ->> 3 AND s.said_id = h.said_id AND (EXISTS (SELECT 1 FROM review_item r WHERE r.person_key = value ->> 2 \
        AND COALESCE(r.decision = 'corrected', FALSE)) OR EXISTS (SELECT 1 FROM review_item r WHERE r.other_key = value ->> 2 \
        AND COALESCE(r.decision = 'corrected', FALSE)))";

/// Tells an engine which of its persons, given by their keys, are never to be joined.
pub(in crate::identity) async fn apart(tx: &mut Tx, engine: &mut Engine, places: &BTreeMap<&str, PersonNo>) -> Result<(), Error> {
    if places.len() < 2 {
        return Ok(());
    }
    for row in tx.read(APART, &[Arg::rows(places.keys())]).await? {
        if let (Some(one), Some(other)) = (places.get(row.str(0)), places.get(row.str(1))) {
            engine.tell_apart(*one, *other);
        }
    }
    Ok(())
}

/// Which of the new numbers of records on file a human has rejected, or has corrected away before.
pub(super) async fn rejected(
    tx: &mut Tx,
    lore: &Lore,
    batch: &mut Batch<'_>,
    asked: &[(&Standard, Arc<Statement>)],
) -> Result<(), Error> {
    let mut news = BTreeMap::new();
    for (asked, _) in asked {
        let Some(number) = asked.evidence() else { continue };
        for record in asked.ids() {
            if let Some((id, known)) = batch.renumbering(asked, record).zip(batch.by_reference.get(record)) {
                news.insert(id, (number.hash.as_str(), batch.person(known.person).key.clone(), record));
            }
        }
    }
    if news.is_empty() {
        return Ok(());
    }
    let ids = Arg::rows(news.keys());
    let words = Arg::rows(news.iter().map(|(id, (number, person, record))| (id.as_str(), *number, person.as_str(), *record)));
    batch.rejected = tx.read(REJECTED, &[ids]).await?.iter().map(|row| row.text(0)).collect();
    for row in tx.read(&format!("{REJECTED_WORDS} UNION {CORRECTED_WORDS}"), &[words]).await? {
        if lore.open(row.str(2), row.str(3))?.gives(row.str(1)) {
            batch.rejected.insert(row.text(0));
        }
    }
    Ok(())
}
