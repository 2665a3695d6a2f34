//! Reassigns facts to the person of their latest event, because supervision rules and eligibility checks read facts by
//! person. The published split makes the rules run again.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{PersonPair, Reassignments};
use crate::index::IdentityKeys;
use db::{Error, Tx, process};
use versions::repository::facts;

/// Encryption purpose of facts, which is empty.
const FACT: &str = "";

pub(super) async fn reassign_facts(
    tx: &mut Tx,
    keys: &IdentityKeys,
    pair: &PersonPair<'_>,
    reassignments: &Reassignments<'_>,
) -> Result<(), Error> {
    let facts = facts::facts_of_persons(tx, pair.keys()).await?;
    let (mut left, mut taken, mut alerts, mut bodies) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new(), Vec::new());
    let mut undecryptable = Vec::new();
    for fact in &facts {
        let (key, object, side) = (fact.person_key.as_str(), fact.object_id.as_str(), pair.side(fact.person_key.as_str()));
        let Some(reassignment) = reassignments.get(&(fact.event_id.clone(), side)) else { continue };
        taken.insert(facts::PersonLink { object_id: object, person: reassignment.to });
        if reassignment.has_left {
            left.insert(facts::PersonLink { object_id: object, person: key });
            alerts.extend([key, pair.now[side]].map(|from| facts::AlertMove { object_id: object, from, to: reassignment.to }));
        }
        match rekey_uncovered_members(keys, fact, pair, reassignments) {
            Ok(Some(body)) => bodies.push(facts::NewBody { object_id: object, event_id: &fact.event_id, sealed: body }),
            Ok(None) => {}
            Err(error) => undecryptable.push((fact.at, error)),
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
    facts::replace_fact_bodies(tx, &bodies).await?;
    facts::set_person_links(tx, &Vec::from_iter(left), true).await?;
    facts::set_person_links(tx, &Vec::from_iter(taken), false).await?;
    facts::move_alerts(tx, &Vec::from_iter(alerts)).await
}

/// Rewrites the person keys in the `members` list of a household's stored supervision data, for members whose event moved to
/// the other person. Returns the newly encrypted body, or `None` if nothing changed.
fn rekey_uncovered_members(
    keys: &IdentityKeys,
    fact: &facts::LinkedFact,
    pair: &PersonPair<'_>,
    reassignments: &Reassignments<'_>,
) -> Result<Option<String>, Error> {
    if fact.household_body.is_empty() {
        return Ok(None);
    }
    let before: Value = serde_json::from_str(&keys.open(FACT, fact.household_body.as_str())?).unwrap_or_default();
    let mut body = before.clone();
    for member in body.get_mut("members").and_then(Value::as_array_mut).into_iter().flatten() {
        let reassignment = member.as_str().and_then(|key| reassignments.get(&(fact.event_id.clone(), *pair.sides.get(key)?)));
        if let Some(reassignment) = reassignment.filter(|reassignment| reassignment.has_left) {
            *member = reassignment.to.into();
        }
    }
    (body != before).then(|| keys.seal(FACT, &body.to_string())).transpose()
}
