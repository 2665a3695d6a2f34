//! Reassigns household memberships along with the events that reported them.

use std::collections::{BTreeMap, BTreeSet};

use super::{PersonPair, Reassignments};
use crate::index::{IdentityKeys, match_context::uuid};
use crate::repository;
use db::{Error, Tx};
use model::clock;

/// Moves household memberships to the persons that their events now refer to. Returns the households created as a result,
/// each as `"<new key> <original key>"`.
pub(super) async fn reassign_memberships(
    tx: &mut Tx,
    keys: &IdentityKeys,
    pair: &PersonPair<'_>,
    reassignments: &Reassignments<'_>,
) -> Result<Vec<String>, Error> {
    repository::lock_households(tx).await?;
    let memberships = repository::memberships(tx, pair.keys()).await?;
    let mut changed: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for membership in &memberships {
        let Some(reassignment) = reassignments.get(&(membership.event_id.clone(), pair.side(membership.person_key.as_str())))
        else {
            continue;
        };
        repository::add_member(tx, &membership.source_id, reassignment.to, &membership.relation).await?;
        if reassignment.has_left {
            repository::remove_member(tx, &membership.source_id, &membership.person_key).await?;
            changed.entry(membership.household_key.as_str()).or_default().insert(membership.source_id.as_str());
        }
    }
    let mut created = Vec::new();
    for (household, sources) in changed {
        created.extend(split_household(tx, keys, household, &sources).await?.map(|new| format!("{new} {household}")));
    }
    Ok(created)
}

/// Merges the households that the person split with ID `split` created back into their original households, if they still share
/// a member. A source's family record keeps its household permanently, so no later update would do this.
pub(in crate::index) async fn rejoin(tx: &mut Tx, split: &str) -> Result<(), Error> {
    for entry in repository::split_households(tx, split).await? {
        let Some((new, old)) = entry.split_once(' ') else { continue };
        repository::lock_households(tx).await?;
        // The source system may have corrected the members of its description since the split.
        let (moved, stayed) = (repository::described_members(tx, new).await?, repository::described_members(tx, old).await?);
        if !moved.iter().any(|one| stayed.iter().any(|other| one.person_key == other.person_key)) {
            continue;
        }
        repository::merge_households(tx, new, old).await?;
    }
    Ok(())
}

/// Moves the source family records `sources` out of `household` into a new household, if they share no member with its
/// remaining family records. Returns the new household's key, or `None` if nothing moved.
///
/// Two persons who each live alone shared one household for as long as they were wrongly merged.
async fn split_household(
    tx: &mut Tx,
    keys: &IdentityKeys,
    household: &str,
    sources: &BTreeSet<&str>,
) -> Result<Option<String>, Error> {
    let members = repository::described_members(tx, household).await?;
    let (changed, mut staying): (Vec<_>, Vec<_>) = members.iter().partition(|member| sources.contains(member.source_id.as_str()));
    let created =
        if staying.is_empty() || staying.iter().any(|one| changed.iter().any(|other| one.person_key == other.person_key)) {
            staying = members.iter().collect();
            None
        } else {
            let now = clock::millis();
            let key = uuid(keys.hash(b"household", &[household, head(&changed), &now.to_string()]));
            repository::insert_split_household(tx, household, &key, head(&changed), now).await?;
            repository::move_families(tx, sources.iter().collect(), &key).await?;
            Some(key)
        };
    repository::set_household_head(tx, household, head(&staying)).await.map(|()| created)
}

fn head<'r>(members: &[&'r repository::DescribedMember]) -> &'r str {
    members
        .iter()
        .find(|member| member.person_key.as_str() == member.head.as_str())
        .or_else(|| members.first())
        .map_or("", |member| member.person_key.as_str())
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
        repository::log_split_households(&mut tx, &["new old".to_owned()], "split").await.unwrap();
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
