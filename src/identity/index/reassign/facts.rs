//! Reassigns facts to the person of their latest event, because supervision rules and eligibility checks read facts by
//! person. The published split makes the rules run again.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{PersonPair, Reassignments};
use crate::index::{IdentityKeys, write};
use db::{Arg, Error, Row, Rows, Tx, process};

const FACTS: &str = "SELECT l.value, f.event_id, f.object_id, CASE WHEN f.dataset = 'household' THEN f.body ELSE '' END, f.at \
     FROM (SELECT value ->> 0 AS k FROM {rows}) g CROSS JOIN fact_link l CROSS JOIN fact f \
     WHERE l.kind = 'person' AND l.value = g.k AND l.gone = 0 AND f.object_id = l.object_id";
const LINK: &str = "INSERT INTO fact_link (object_id, kind, value, gone) SELECT value ->> 0, 'person', value ->> 1, $2 FROM {rows} \
     WHERE true ON CONFLICT (object_id, kind, value) DO UPDATE SET gone = excluded.gone";
const ALERTS: &str =
    "UPDATE alert SET person_key = value ->> 2 FROM {rows} WHERE object_id = value ->> 0 AND person_key = value ->> 1";
const BODIES: &str = "UPDATE fact SET body = value ->> 2 FROM {rows} WHERE object_id = value ->> 0 AND event_id = value ->> 1";
/// Encryption purpose of facts, which is empty.
const FACT: &str = "";

pub(super) async fn reassign_facts(
    tx: &mut Tx,
    keys: &IdentityKeys,
    pair: &PersonPair<'_>,
    reassignments: &Reassignments<'_>,
) -> Result<(), Error> {
    let facts = tx.read(FACTS, &pair.keys()).await?;
    let (mut left, mut taken, mut alerts, mut bodies) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new(), Rows::default());
    let mut undecryptable = Vec::new();
    for fact in &facts {
        let (key, object, side) = (fact.str(0), fact.str(2), pair.side(fact.str(0)));
        let Some(reassignment) = reassignments.get(&(fact.text(1), side)) else { continue };
        taken.insert((object, reassignment.to));
        if reassignment.has_left {
            left.insert((object, key));
            alerts.extend([key, pair.now[side]].map(|key| (object, key, reassignment.to)));
        }
        match rekey_uncovered_members(keys, fact, pair, reassignments) {
            Ok(Some(body)) => bodies.push((object, fact.str(1), body)),
            Ok(None) => {}
            Err(error) => undecryptable.push((fact.int(4), error)),
        }
    }
    // A corrupt body is never used, and the next version replaces it. A body that needs newer keys must fail, or it would
    // keep the wrong members.
    if let Some((at, error)) = undecryptable.into_iter().max_by_key(|(at, _)| *at) {
        if !process::is_damaged(&process::list_in(tx).await?, &keys.digest, at) {
            return Err(error);
        }
        tracing::warn!(code = %db::sealed::UNDECRYPTABLE, "reassigned a corrupt fact to its person without reading it");
    }
    write::execute_rows(tx, BODIES, bodies, &[]).await?;
    write::execute_rows(tx, LINK, left.into_iter().collect(), &[Arg::Int(1)]).await?;
    write::execute_rows(tx, LINK, taken.into_iter().collect(), &[Arg::Int(0)]).await?;
    write::execute_rows(tx, ALERTS, alerts.into_iter().collect(), &[]).await
}

/// Updates the person keys of the uncovered members that a household fact lists. Returns the newly encrypted body, or `None`
/// if nothing changed.
fn rekey_uncovered_members(
    keys: &IdentityKeys,
    fact: &Row,
    pair: &PersonPair<'_>,
    reassignments: &Reassignments<'_>,
) -> Result<Option<String>, Error> {
    if fact.str(3).is_empty() {
        return Ok(None);
    }
    let before: Value = serde_json::from_str(&keys.open(FACT, fact.str(3))?).unwrap_or_default();
    let mut body = before.clone();
    for member in body.get_mut("members").and_then(Value::as_array_mut).into_iter().flatten() {
        let reassignment = member.as_str().and_then(|key| reassignments.get(&(fact.text(1), *pair.sides.get(key)?)));
        if let Some(reassignment) = reassignment.filter(|reassignment| reassignment.has_left) {
            *member = reassignment.to.into();
        }
    }
    (body != before).then(|| keys.seal(FACT, &body.to_string())).transpose()
}
