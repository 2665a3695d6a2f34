//! Places in households go with the events that told of them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Turns, Two};
use crate::identity::{IdentityKeys, lore::uuid, turn, write};
use base::clock;
use store::{Arg, Error, Row, Tx};

const PLACES: &str = "SELECT m.person_key, s.event_id, m.source_id, m.relation, s.household_key FROM {rows} \
     CROSS JOIN household_member m CROSS JOIN household_source s WHERE m.person_key = value ->> 0 AND s.source_id = m.source_id";
const JOIN: &str = "INSERT INTO household_member (source_id, person_key, relation) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING";
const LEAVE: &str = "DELETE FROM household_member WHERE source_id = $1 AND person_key = $2";
/// Each description, its members, and the head of the household. The codes of a head come before those of relatives.
const MEMBERS: &str = "SELECT s.source_id, COALESCE(r.new_key, m.person_key), COALESCE(q.new_key, h.head_key) FROM household h \
     JOIN household_source s ON s.household_key = h.household_key JOIN household_member m ON m.source_id = s.source_id \
     LEFT JOIN person_redirect r ON r.old_key = m.person_key LEFT JOIN person_redirect q ON q.old_key = h.head_key \
     WHERE h.household_key = $1 ORDER BY m.relation, 2";
const HEAD: &str = "UPDATE household SET head_key = $2 WHERE household_key = $1";
const FOUND: &str = "INSERT INTO household (household_key, division, head_key, changed_at) \
     SELECT $2, division, $3, $4 FROM household WHERE household_key = $1";
const MOVE: &str = "UPDATE household_source SET household_key = $2 FROM {rows} WHERE source_id = value ->> 0";

pub(super) async fn follow(tx: &mut Tx, keys: &IdentityKeys, two: &Two<'_>, turns: &Turns<'_>) -> Result<(), Error> {
    turn::hold_households(tx).await?;
    let places = tx.read(PLACES, &two.keys()).await?;
    let mut changed: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for place in &places {
        let Some(turn) = turns.get(&(place.text(1), two.side(place.str(0)))) else { continue };
        tx.execute(JOIN, &[place.str(2), turn.to, place.str(3)].map(Arg::from)).await?;
        if turn.has_left {
            tx.execute(LEAVE, &[place.str(2), place.str(0)].map(Arg::from)).await?;
            changed.entry(place.str(4)).or_default().insert(place.str(2));
        }
    }
    for (household, sources) in changed {
        part(tx, keys, household, &sources).await?;
    }
    Ok(())
}

/// Two who live alone had one household as long as they were one person: descriptions that share nobody with the others leave.
async fn part(tx: &mut Tx, keys: &IdentityKeys, household: &str, sources: &BTreeSet<&str>) -> Result<(), Error> {
    let members = tx.read(MEMBERS, &[household.into()]).await?;
    let (changed, mut staying): (Vec<&Row>, Vec<&Row>) = members.iter().partition(|member| sources.contains(member.str(0)));
    if staying.is_empty() || staying.iter().any(|one| changed.iter().any(|other| one.str(1) == other.str(1))) {
        staying = members.iter().collect();
    } else {
        let now = clock::millis();
        let key = uuid(keys.hash(b"household", &[household, head(&changed), &now.to_string()]));
        tx.execute(FOUND, &[household.into(), key.as_str().into(), head(&changed).into(), now.into()]).await?;
        write::over(tx, MOVE, sources.iter().collect(), &[key.into()]).await?;
    }
    tx.execute(HEAD, &[household, head(&staying)].map(Arg::from)).await.map(|_| ())
}

fn head<'r>(members: &[&'r Row]) -> &'r str {
    members.iter().find(|member| member.str(1) == member.str(2)).or_else(|| members.first()).map_or("", |member| member.str(1))
}
