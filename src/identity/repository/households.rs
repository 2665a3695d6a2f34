//! Households, the family descriptions that source systems give of them, and their members.

use super::access::{all, execute_rows, first};
use db::{Arg, Error, Row, Rows, Store, Tx};
use model::event::PersonKey;

result_rows! {
    /// A family description and its household.
    pub(crate) struct FiledFamily {
        source_id: String,
        household_key: String,
    }

    /// A member of a household, as one undeleted description lists them.
    pub(crate) struct ListedMember {
        household_key: String,
        division: String,
        head: String,
        person_key: String,
        relation: String,
        system: String,
        /// The description's ID if a deleted description was written after it. Otherwise empty.
        overwritten_source: String,
    }

    /// A person's entry in a family description.
    pub(crate) struct Membership {
        person_key: String,
        event_id: String,
        source_id: String,
        relation: String,
        household_key: String,
    }

    /// A member of one description of a household, and the household's head, under their current keys.
    pub(crate) struct DescribedMember {
        source_id: String,
        person_key: String,
        head: String,
    }
}

input_rows! {
    /// A household to insert or update.
    pub(crate) struct NewHousehold<'a> {
        key: &'a str,
        division: &'a str,
        head: &'a PersonKey,
    }

    /// A family description to insert or update.
    pub(crate) struct NewFamily<'a> {
        source_id: &'a str,
        household_key: &'a str,
        system: &'a str,
        event: &'a str,
    }

    /// A member of a family description.
    pub(crate) struct NewMember<'a> {
        source_id: &'a str,
        person: &'a PersonKey,
        relation: &'a str,
    }
}

/// The result of [`household_candidates`].
pub(crate) struct HouseholdCandidates(Vec<Row>);

/// One row of [`HouseholdCandidates`].
pub(crate) enum HouseholdCandidate<'a> {
    /// A requested family description that is already stored.
    Known { source_id: &'a str, household: &'a str },
    /// A member of a household that has one of the requested persons.
    Member { source_id: &'a str, household: &'a str, system: &'a str, person: &'a str, is_deleted: bool, division: &'a str },
}

impl HouseholdCandidates {
    pub(crate) fn iter(&self) -> impl Iterator<Item = HouseholdCandidate<'_>> {
        self.0.iter().map(|row| {
            let (source_id, household) = (row.str(1), row.str(2));
            match row.str(0) {
                "s" => HouseholdCandidate::Known { source_id, household },
                _ => HouseholdCandidate::Member {
                    source_id,
                    household,
                    system: row.str(3),
                    person: row.str(4),
                    is_deleted: row.int(5) != 0,
                    division: row.str(6),
                },
            }
        })
    }
}

/// Loads the data needed to assign family records from source systems to households. Returns the stored family records whose
/// IDs are in `sources`, and all members of every household that contains one of `members`.
///
/// `CROSS JOIN` keeps SQLite from starting with the members of all households.
pub(crate) async fn household_candidates(
    tx: &mut Tx,
    sources: &[&str],
    members: &[&PersonKey],
) -> Result<HouseholdCandidates, Error> {
    let sql = "WITH asked AS (SELECT value ->> 0 AS s, value ->> 1 AS m FROM {rows}), \
         keys AS (SELECT m AS k FROM asked UNION SELECT r.old_key FROM asked a CROSS JOIN person_redirect r WHERE r.new_key = a.m), \
         near AS (SELECT DISTINCT f.household_key FROM keys CROSS JOIN household_member h CROSS JOIN household_source f \
            WHERE h.person_key = keys.k AND f.source_id = h.source_id) \
         SELECT 's' AS what, f.source_id AS a, f.household_key AS b, f.system AS c, '' AS d, f.deleted AS e, '' AS g \
            FROM asked a JOIN household_source f ON f.source_id = a.s \
         UNION ALL SELECT DISTINCT 'm', f.source_id, f.household_key, f.system, COALESCE(r.new_key, h.person_key), f.deleted, \
            (SELECT o.division FROM household o WHERE o.household_key = f.household_key) FROM near \
            CROSS JOIN household_source f CROSS JOIN household_member h LEFT JOIN person_redirect r ON r.old_key = h.person_key \
            WHERE f.household_key = near.household_key AND h.source_id = f.source_id";
    let rows =
        Arg::rows(sources.iter().map(|source| (Some(source), None)).chain(members.iter().map(|member| (None, Some(member)))));
    tx.read(sql, &[rows]).await.map(HouseholdCandidates)
}

/// Returns the household key of each of these source family records. Unknown IDs are omitted.
pub(crate) async fn filed_families(store: &Store, source_ids: &[String]) -> Result<Vec<FiledFamily>, Error> {
    let sql = "SELECT f.source_id, f.household_key FROM {rows} CROSS JOIN household_source f WHERE f.source_id = value ->> 0";
    store.read(sql, &[Arg::rows(source_ids)]).await.map(all)
}

/// Returns the keys of the households that list a person, under any of the person's keys.
pub(crate) async fn household_keys_of(store: &Store, person: &PersonKey) -> Result<Vec<String>, Error> {
    let sql = "SELECT DISTINCT f.household_key FROM household_member h JOIN household_source f ON f.source_id = h.source_id \
         WHERE h.person_key IN (SELECT CAST($1 AS TEXT) UNION SELECT old_key FROM person_redirect WHERE new_key = $1) \
         AND f.deleted = 0 ORDER BY 1";
    store.read(sql, &[person.as_str().into()]).await.map(all)
}

/// Returns the members of a household as listed by its undeleted source family records, newest record first.
pub(crate) async fn listed_members(store: &Store, household: &str) -> Result<Vec<ListedMember>, Error> {
    let sql = "SELECT k.household_key, k.division, COALESCE(q.new_key, k.head_key), COALESCE(r.new_key, h.person_key), h.relation, f.system, \
         CASE WHEN f.at <= (SELECT MAX(d.at) FROM household_source d WHERE d.household_key = $1 AND d.deleted = 1) \
            THEN f.source_id ELSE '' END \
         FROM household k JOIN household_source f ON f.household_key = k.household_key JOIN household_member h ON h.source_id = f.source_id \
         LEFT JOIN person_redirect r ON r.old_key = h.person_key LEFT JOIN person_redirect q ON q.old_key = k.head_key \
         WHERE k.household_key = $1 AND f.deleted = 0 ORDER BY f.at DESC, h.relation, h.person_key";
    store.read(sql, &[household.into()]).await.map(all)
}

/// Returns the administrative division code of the source family record `source_id`, or `None` if it is not found. The code is
/// stored only in `fact`, the fraud detection data of the record's event. The query finds that row through the members' current
/// or former person keys.
pub(crate) async fn family_division(store: &Store, source_id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT f.division FROM (SELECT person_key AS k FROM household_member WHERE source_id = $1 \
            UNION SELECT r.new_key FROM household_member h JOIN person_redirect r ON r.old_key = h.person_key WHERE h.source_id = $1) g \
         CROSS JOIN fact_link l CROSS JOIN fact f WHERE l.kind = 'person' AND l.value = g.k AND f.object_id = l.object_id \
         AND f.event_id = (SELECT event_id FROM household_source WHERE source_id = $1) LIMIT 1";
    store.read(sql, &[source_id.into()]).await.map(first)
}

/// Returns the memberships of these person keys in all source family records, each with its relation and household.
pub(crate) async fn memberships(tx: &mut Tx, keys: Rows) -> Result<Vec<Membership>, Error> {
    let sql = "SELECT m.person_key, s.event_id, m.source_id, m.relation, s.household_key FROM {rows} \
         CROSS JOIN household_member m CROSS JOIN household_source s WHERE m.person_key = value ->> 0 AND s.source_id = m.source_id";
    tx.read(sql, &[keys.into()]).await.map(all)
}

/// Returns the members of each source family record of a household, with the household head. The newest undeleted record comes
/// first, and a head's relation code sorts before those of relatives.
pub(crate) async fn described_members(tx: &mut Tx, household: &str) -> Result<Vec<DescribedMember>, Error> {
    let sql = "SELECT s.source_id, COALESCE(r.new_key, m.person_key), COALESCE(q.new_key, h.head_key) FROM household h \
         JOIN household_source s ON s.household_key = h.household_key JOIN household_member m ON m.source_id = s.source_id \
         LEFT JOIN person_redirect r ON r.old_key = m.person_key LEFT JOIN person_redirect q ON q.old_key = h.head_key \
         WHERE h.household_key = $1 ORDER BY s.deleted, s.at DESC, m.relation, 2";
    tx.read(sql, &[household.into()]).await.map(all)
}

/// Inserts or updates households.
pub(crate) async fn upsert_households(tx: &mut Tx, households: &[NewHousehold<'_>], now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO household (household_key, division, head_key, changed_at) \
         SELECT value ->> 0, value ->> 1, value ->> 2, $2 FROM {rows} WHERE 1 = 1 \
         ON CONFLICT (household_key) DO UPDATE SET division = excluded.division, head_key = excluded.head_key, changed_at = excluded.changed_at";
    execute_rows(tx, sql, households.iter().collect(), &[now.into()]).await
}

/// Inserts or updates source family records, each with the household it belongs to, and marks them as not deleted.
pub(crate) async fn upsert_families(tx: &mut Tx, families: &[NewFamily<'_>], now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO household_source (source_id, household_key, system, event_id, at) \
         SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, $2 FROM {rows} WHERE 1 = 1 \
         ON CONFLICT (source_id) DO UPDATE SET household_key = excluded.household_key, event_id = excluded.event_id, at = excluded.at, \
         deleted = 0";
    execute_rows(tx, sql, families.iter().collect(), &[now.into()]).await
}

/// Marks the source family records with these IDs as deleted.
pub(crate) async fn mark_families_deleted(tx: &mut Tx, source_ids: Rows) -> Result<(), Error> {
    let sql = "UPDATE household_source SET deleted = 1 FROM {rows} WHERE source_id = value ->> 0";
    execute_rows(tx, sql, source_ids, &[]).await
}

/// Moves the source family records with these IDs to `household`.
pub(crate) async fn move_families(tx: &mut Tx, source_ids: Rows, household: &str) -> Result<(), Error> {
    let sql = "UPDATE household_source SET household_key = $2 FROM {rows} WHERE source_id = value ->> 0";
    execute_rows(tx, sql, source_ids, &[household.into()]).await
}

/// Inserts the persons that source family records list as members.
pub(crate) async fn insert_members(tx: &mut Tx, members: &[NewMember<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO household_member (source_id, person_key, relation) \
         SELECT value ->> 0, value ->> 1, value ->> 2 FROM {rows}";
    execute_rows(tx, sql, members.iter().collect(), &[]).await
}

/// Deletes the member lists of the source family records with these IDs.
pub(crate) async fn clear_members(tx: &mut Tx, source_ids: Rows) -> Result<(), Error> {
    let sql = "DELETE FROM household_member WHERE source_id IN (SELECT value ->> 0 FROM {rows})";
    execute_rows(tx, sql, source_ids, &[]).await
}

/// Adds a person as a member of the source family record `source_id`. Idempotent.
pub(crate) async fn add_member(tx: &mut Tx, source_id: &str, person: &str, relation: &str) -> Result<(), Error> {
    let sql = "INSERT INTO household_member (source_id, person_key, relation) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING";
    tx.execute(sql, &[source_id.into(), person.into(), relation.into()]).await.map(drop)
}

/// Removes a person from the members of the source family record `source_id`.
pub(crate) async fn remove_member(tx: &mut Tx, source_id: &str, person: &str) -> Result<(), Error> {
    let sql = "DELETE FROM household_member WHERE source_id = $1 AND person_key = $2";
    tx.execute(sql, &[source_id.into(), person.into()]).await.map(drop)
}

/// Sets the head of a household.
pub(crate) async fn set_household_head(tx: &mut Tx, household: &str, head: &str) -> Result<(), Error> {
    let sql = "UPDATE household SET head_key = $2 WHERE household_key = $1";
    tx.execute(sql, &[household.into(), head.into()]).await.map(drop)
}

/// Inserts the household `new` in the division of the household `original`.
pub(crate) async fn insert_split_household(tx: &mut Tx, original: &str, new: &str, head: &str, now: i64) -> Result<(), Error> {
    let sql = "INSERT INTO household (household_key, division, head_key, changed_at) \
         SELECT $2, division, $3, $4 FROM household WHERE household_key = $1";
    tx.execute(sql, &[original.into(), new.into(), head.into(), now.into()]).await.map(drop)
}

/// Merges the household `from` into `into` by moving all its source family records. The head and administrative division come
/// from whichever household has the newest family record.
pub(crate) async fn merge_households(tx: &mut Tx, from: &str, into: &str) -> Result<(), Error> {
    let statements = [
        "UPDATE household SET head_key = n.head_key, division = n.division FROM household n \
         WHERE n.household_key = $1 AND household.household_key = $2 \
         AND (SELECT MAX(at) FROM household_source WHERE household_key = $1) > (SELECT MAX(at) FROM household_source WHERE household_key = $2)",
        "UPDATE household_source SET household_key = $2 WHERE household_key = $1",
    ];
    for sql in statements {
        tx.execute(sql, &[from, into].map(Arg::from)).await?;
    }
    Ok(())
}
