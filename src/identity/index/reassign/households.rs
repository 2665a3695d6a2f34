//! Reassigns household memberships along with the events that reported them.

use std::collections::{BTreeMap, BTreeSet};

use super::{PersonPair, Reassignments};
use crate::index::{IdentityKeys, decision_lock, match_context::uuid, write};
use db::{Arg, Error, Row, Tx};
use model::clock;

const SELECT_MEMBERSHIPS: &str = "SELECT m.person_key, s.event_id, m.source_id, m.relation, s.household_key FROM {rows} \
     CROSS JOIN household_member m CROSS JOIN household_source s WHERE m.person_key = value ->> 0 AND s.source_id = m.source_id";
const JOIN: &str = "INSERT INTO household_member (source_id, person_key, relation) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING";
const LEAVE: &str = "DELETE FROM household_member WHERE source_id = $1 AND person_key = $2";
/// Selects each source description of a household, its members and the household head. The latest undeleted description comes
/// first, and a head's relation code sorts before those of relatives.
const MEMBERS: &str = "SELECT s.source_id, COALESCE(r.new_key, m.person_key), COALESCE(q.new_key, h.head_key) FROM household h \
     JOIN household_source s ON s.household_key = h.household_key JOIN household_member m ON m.source_id = s.source_id \
     LEFT JOIN person_redirect r ON r.old_key = m.person_key LEFT JOIN person_redirect q ON q.old_key = h.head_key \
     WHERE h.household_key = $1 ORDER BY s.deleted, s.at DESC, m.relation, 2";
const HEAD: &str = "UPDATE household SET head_key = $2 WHERE household_key = $1";
const INSERT_HOUSEHOLD: &str = "INSERT INTO household (household_key, division, head_key, changed_at) \
     SELECT $2, division, $3, $4 FROM household WHERE household_key = $1";
const MOVE: &str = "UPDATE household_source SET household_key = $2 FROM {rows} WHERE source_id = value ->> 0";
const LOG_NEW_HOUSEHOLDS: &str = "INSERT INTO identity_moved (change, kind, id) SELECT $2, 'household', value ->> 0 FROM {rows}";
const SELECT_NEW_HOUSEHOLDS: &str = "SELECT id FROM identity_moved WHERE change = $1 AND kind = 'household'";
/// Merges household `$1` into `$2`. The head and division come from the latest description, then all descriptions move.
const REJOIN: [&str; 2] = [
    "UPDATE household SET head_key = n.head_key, division = n.division FROM household n \
     WHERE n.household_key = $1 AND household.household_key = $2 \
     AND (SELECT MAX(at) FROM household_source WHERE household_key = $1) > (SELECT MAX(at) FROM household_source WHERE household_key = $2)",
    "UPDATE household_source SET household_key = $2 WHERE household_key = $1",
];

/// Moves household memberships to the persons that their events now refer to. Returns the households created as a result,
/// each as `"<new key> <original key>"`.
pub(super) async fn reassign_memberships(
    tx: &mut Tx,
    keys: &IdentityKeys,
    pair: &PersonPair<'_>,
    reassignments: &Reassignments<'_>,
) -> Result<Vec<String>, Error> {
    decision_lock::lock_households(tx).await?;
    let memberships = tx.read(SELECT_MEMBERSHIPS, &pair.keys()).await?;
    let mut changed: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for membership in &memberships {
        let Some(reassignment) = reassignments.get(&(membership.text(1), pair.side(membership.str(0)))) else { continue };
        tx.execute(JOIN, &[membership.str(2), reassignment.to, membership.str(3)].map(Arg::from)).await?;
        if reassignment.has_left {
            tx.execute(LEAVE, &[membership.str(2), membership.str(0)].map(Arg::from)).await?;
            changed.entry(membership.str(4)).or_default().insert(membership.str(2));
        }
    }
    let mut created = Vec::new();
    for (household, sources) in changed {
        created.extend(split_household(tx, keys, household, &sources).await?.map(|new| format!("{new} {household}")));
    }
    Ok(created)
}

/// Records which households [`reassign_memberships`] created for a split, so that an undo can merge them back.
pub(in crate::index) async fn record_new_households(tx: &mut Tx, split: &str, created: &[String]) -> Result<(), Error> {
    write::execute_rows(tx, LOG_NEW_HOUSEHOLDS, created.iter().collect(), &[split.into()]).await
}

/// Merges back the households that a split created. A description keeps its household permanently, so no later record would
/// do this.
pub(in crate::index) async fn rejoin(tx: &mut Tx, split: &str) -> Result<(), Error> {
    for row in tx.read(SELECT_NEW_HOUSEHOLDS, &[split.into()]).await? {
        let Some((new, old)) = row.str(0).split_once(' ') else { continue };
        decision_lock::lock_households(tx).await?;
        // The source system may have corrected the members of its description since the split.
        let (moved, stayed) = (tx.read(MEMBERS, &[new.into()]).await?, tx.read(MEMBERS, &[old.into()]).await?);
        if !moved.iter().any(|one| stayed.iter().any(|other| one.str(1) == other.str(1))) {
            continue;
        }
        for sql in REJOIN {
            tx.execute(sql, &[new, old].map(Arg::from)).await?;
        }
    }
    Ok(())
}

/// Moves the changed descriptions to a new household if they share no member with the remaining ones. Returns the new
/// household key.
///
/// Two persons who each live alone shared one household for as long as they were wrongly merged.
async fn split_household(
    tx: &mut Tx,
    keys: &IdentityKeys,
    household: &str,
    sources: &BTreeSet<&str>,
) -> Result<Option<String>, Error> {
    let members = tx.read(MEMBERS, &[household.into()]).await?;
    let (changed, mut staying): (Vec<&Row>, Vec<&Row>) = members.iter().partition(|member| sources.contains(member.str(0)));
    let created = if staying.is_empty() || staying.iter().any(|one| changed.iter().any(|other| one.str(1) == other.str(1))) {
        staying = members.iter().collect();
        None
    } else {
        let now = clock::millis();
        let key = uuid(keys.hash(b"household", &[household, head(&changed), &now.to_string()]));
        tx.execute(INSERT_HOUSEHOLD, &[household.into(), key.as_str().into(), head(&changed).into(), now.into()]).await?;
        write::execute_rows(tx, MOVE, sources.iter().collect(), &[key.as_str().into()]).await?;
        Some(key)
    };
    tx.execute(HEAD, &[household, head(&staying)].map(Arg::from)).await.map(|_| created)
}

fn head<'r>(members: &[&'r Row]) -> &'r str {
    members.iter().find(|member| member.str(1) == member.str(2)).or_else(|| members.first()).map_or("", |member| member.str(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A description that now lists somebody else must not be merged into a stranger's household.
    #[tokio::test]
    async fn households_without_a_common_member_are_not_rejoined() {
        let folder = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(folder.path()).await.unwrap();
        let mut tx = store.begin().await.unwrap();
        for sql in [
            "INSERT INTO household (household_key, division, head_key, changed_at) VALUES ('old', '', 'A', 0), ('new', '', 'B', 0)",
            "INSERT INTO household_source (source_id, household_key, system, event_id, at) \
             VALUES ('a', 'old', 'a', '', 0), ('b', 'new', 'b', '', 0)",
            "INSERT INTO household_member (source_id, person_key, relation) VALUES ('a', 'A', ''), ('b', 'B', '')",
            "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('B', 'A', 'hand', '', 1)",
        ] {
            tx.execute(sql, &[]).await.unwrap();
        }
        record_new_households(&mut tx, "split", &["new old".to_owned()]).await.unwrap();
        for (member, expected) in [("C", "new"), ("B", "old")] {
            tx.execute("UPDATE household_member SET person_key = $1 WHERE source_id = 'b'", &[member.into()]).await.unwrap();
            rejoin(&mut tx, "split").await.unwrap();
            let home = tx.read("SELECT household_key FROM household_source WHERE source_id = 'b'", &[]).await.unwrap();
            assert_eq!(home[0].str(0), expected, "{member}");
        }
    }

    /// When a widow gets her key back, a deleted description must not make her late husband the head again.
    #[tokio::test]
    async fn head_stays_the_head_when_their_key_changes() {
        let folder = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(folder.path()).await.unwrap();
        let mut tx = store.begin().await.unwrap();
        for sql in [
            "INSERT INTO household (household_key, division, head_key, changed_at) VALUES ('h', '', 'namesake', 0)",
            "INSERT INTO household_source (source_id, household_key, system, event_id, at, deleted) \
             VALUES ('gone', 'h', 'a', '', 1, 1), ('old', 'h', 'b', '', 2, 0), ('new', 'h', 'a', '', 3, 0)",
            "INSERT INTO household_member (source_id, person_key, relation) VALUES ('gone', 'he', '01'), ('gone', 'she', '12'), \
             ('old', 'he', '02'), ('old', 'she', '12'), ('new', 'she', '02')",
        ] {
            tx.execute(sql, &[]).await.unwrap();
        }
        let (keys, sources) = (IdentityKeys::new([1; 32], [2; 32]), BTreeSet::from(["gone", "old", "new"]));
        assert_eq!(split_household(&mut tx, &keys, "h", &sources).await.unwrap(), None);
        let home = tx.read("SELECT head_key FROM household", &[]).await.unwrap();
        assert_eq!(home[0].str(0), "she");
    }
}
