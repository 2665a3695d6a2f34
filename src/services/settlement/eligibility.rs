//! Determines who is entitled to medical aid on the admission date, from the hub's records of the person and the household.
//!
//! Results are cached for at most [`CACHE_TTL`] and report their age. A status change is noticed after that. Rule R5 later
//! detects settlements made after a death, or after a tekun (extreme poverty support) or dibao (minimum living allowance)
//! case ended.
//!
//! A result's version is a digest of the records that it is based on.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use moka::sync::Cache;
use rustc_hash::FxHashMap;
use serde_json::Value;
use time::Date;

use super::{
    error::{BAD_REQUEST, Error},
    repository::records::{self, EligibilityRecord, Resident},
    snapshot::{PersonRecords, Snapshot},
    status::{EligibilityFact, ends_by_deletion},
};
use db::Store;
use errors::Fault;
use identity::index::{IdentityKeys, number::is_dummy, zero_numbers};
use identity::repository::persons;
use model::{
    china::{
        residence::{self, HouseholdRecord},
        resident_id::{NO_SUCH_DIVISION, ResidentId},
        text::mask,
    },
    clock,
};
use settings::keys::Keys;
use versions::facts::past;
use versions::repository::facts;

pub use super::snapshot::EligibilityResponse;

/// How long a cached result is reused before the records are read again.
pub const CACHE_TTL: Duration = Duration::from_secs(60);
/// Maximum number of cached results, at about 200 bytes each.
const CACHE_CAPACITY: u64 = 200_000;
/// Cases per query when listing residents. All cases of a large county at once would approach the statement timeout.
const CASES_PER_QUERY: usize = 1_000;
/// The error message for an 18-digit number that starts with 9, which is a foreigner's permanent residence card.
const FOREIGNER: &str =
    "holders of a foreigner's permanent residence card cannot settle at the institution and must apply to the county";

/// Looks up and caches persons' eligibility for medical aid.
#[derive(Clone)]
pub struct EligibilityRegister {
    store: Store,
    keys: Keys,
    pub(super) identity: IdentityKeys,
    cache: Cache<(String, Date), Arc<Snapshot>>,
}

impl EligibilityRegister {
    pub fn new(store: Store, keys: Keys) -> Self {
        let identity = IdentityKeys::of(&keys);
        Self { store, keys, identity, cache: Cache::builder().max_capacity(CACHE_CAPACITY).time_to_live(CACHE_TTL).build() }
    }

    /// Returns the resident ID number in its 18-character form, and the person's eligibility for medical aid on `day`. The
    /// result may come from the cache.
    ///
    /// # Errors
    /// The ID number is invalid, or the database failed.
    pub(super) async fn look_up(&self, number: &str, day: Date) -> Result<(String, Arc<Snapshot>), Error> {
        let number = normalize_id_number(number)?;
        let found = self.look_up_all(&[(number.clone(), day)]).await?.into_iter().next();
        // `look_up_all` returns one result per input, so this cannot fail.
        let found = found.ok_or_else(|| db::Error::Failed("the eligibility lookup returned no result".to_owned()))?;
        Ok((number, found))
    }

    /// Returns the eligibility for medical aid for each pair of normalized resident ID number and date, in order. Uses the
    /// cache, and at most three database queries for any number of pairs.
    pub(super) async fn look_up_all(&self, queries: &[(String, Date)]) -> Result<Vec<Arc<Snapshot>>, db::Error> {
        // Placeholder numbers map to the empty hash, which matches nobody.
        let hash_of = |number: &str| if is_dummy(number) { String::new() } else { self.identity.number_hash(number) };
        let keys: Vec<(String, Date)> = queries.iter().map(|(number, day)| (hash_of(number), *day)).collect();
        let mut found: Vec<Option<Arc<Snapshot>>> = keys.iter().map(|key| self.cache.get(key)).collect();
        let missing: Vec<&str> =
            keys.iter().zip(&found).filter(|(_, known)| known.is_none()).map(|((hash, _), _)| hash.as_str()).collect();
        if !missing.is_empty() {
            let numbers: Vec<&str> =
                queries.iter().zip(&found).filter(|(_, known)| known.is_none()).map(|((number, _), _)| number.as_str()).collect();
            let known = self.read(&missing, &numbers).await?;
            for (key, slot) in keys.into_iter().zip(&mut found).filter(|(_, slot)| slot.is_none()) {
                let snapshot = Arc::new(Snapshot::of(known.get(&key.0), key.1));
                self.cache.insert(key, Arc::clone(&snapshot));
                *slot = Some(snapshot);
            }
        }
        Ok(found.into_iter().flatten().collect())
    }

    /// Lists the resident ID numbers of everyone who may be entitled to medical aid through the assistance records of a county,
    /// given all of that county's division codes.
    pub(super) async fn residents(&self, codes: &[String]) -> Result<Vec<String>, db::Error> {
        let mut cases: Vec<String> = Vec::new();
        for county in codes {
            cases.extend(facts::assistance_records_of_county(&self.store, county).await?);
        }
        let number = |resident: &Resident| {
            self.identity.number(&resident.number).or_else(|| zero_numbers::of_profile(&self.identity, &resident.profile))
        };
        let mut numbers = BTreeSet::new();
        for chunk in cases.chunks(CASES_PER_QUERY) {
            numbers.extend(records::residents(&self.store, chunk).await?.iter().filter_map(number));
        }
        Ok(numbers.into_iter().collect())
    }

    async fn read(&self, hashes: &[&str], numbers: &[&str]) -> Result<FxHashMap<String, PersonRecords>, db::Error> {
        let mut persons_by_hash: FxHashMap<String, PersonRecords> = FxHashMap::default();
        for holder in persons::holders_with_profiles(&self.store, hashes).await? {
            let name = self.identity.name(&holder.profile).unwrap_or_default();
            persons_by_hash.insert(
                holder.number_hash,
                PersonRecords { person: holder.person_key, name: mask(&name), ..PersonRecords::default() },
            );
        }
        for bearer in zero_numbers::resolve_claimants(&self.store, &self.identity, numbers).await? {
            persons_by_hash.entry(bearer.hash).or_insert_with(|| PersonRecords {
                person: bearer.key,
                name: mask(&bearer.name),
                ..PersonRecords::default()
            });
        }
        if persons_by_hash.is_empty() {
            return Ok(persons_by_hash);
        }
        let persons: Vec<&str> = persons_by_hash.values().map(|one| one.person.as_str()).collect();
        let mut by_person: FxHashMap<String, Vec<EligibilityRecord>> = FxHashMap::default();
        for record in records::of_persons(&self.store, &persons).await? {
            by_person.entry(record.person().to_owned()).or_default().push(record);
        }
        // Two ID numbers may belong to one person.
        for one in persons_by_hash.values_mut() {
            self.open(one, by_person.get(&one.person).map_or(&[], Vec::as_slice))?;
        }
        Ok(persons_by_hash)
    }

    /// Decrypts the assistance records that apply to a person and adds them to `person`.
    ///
    /// A household's cases do not apply to a person who has left it or whom it does not cover. Extreme poverty support (tekun)
    /// is individual, so it applies regardless.
    fn open(&self, person: &mut PersonRecords, records: &[EligibilityRecord]) -> Result<(), db::Error> {
        let body = |row: &EligibilityRecord| db::sealed::json::<Value>(&self.keys, row.encrypted_body());
        let (households, others): (Vec<_>, Vec<_>) = records.iter().partition(|row| row.dataset() == "household");
        let mut uncovered = Vec::new();
        for row in households.into_iter().filter(|row| !row.household().is_empty()) {
            if body(row)?["members"].as_array().is_some_and(|keys| keys.iter().any(|key| key == row.named_as())) {
                uncovered.push(row.household());
            }
        }
        let is_own = |row: &EligibilityRecord| !row.named_as().is_empty();
        let live = records.iter().filter(|row| row.deleted_on().is_empty());
        let homes = residence::households_of_person(live.map(|row| HouseholdRecord {
            household: row.household(),
            dataset: row.dataset(),
            own: is_own(row),
        }));
        for row in others.into_iter().filter(|row| is_own(row) || homes.contains(row.household())) {
            let deleted_on = Some(row.deleted_on().to_owned()).filter(|on| !on.is_empty());
            let mut body = match (deleted_on.as_deref(), body(row)) {
                (None, opened) => opened?,
                // A future deletion date must not let a deleted case grant aid today.
                (Some(on), Ok(case)) if ends_by_deletion(&case) && on <= clock::iso_date(clock::today()).as_str() => case,
                // A damaged deleted case must not fail the lookup, because no later version would replace it.
                (Some(_), _) => continue,
            };
            let version_tag = format!("{} {};", row.object_id(), row.sequence());
            let earlier = past::earlier_cases(&mut body);
            let facts = std::iter::once(body).chain(earlier).map(|body| EligibilityFact {
                dataset: row.dataset().to_owned(),
                own: is_own(row),
                division: body["division"].as_str().unwrap_or_else(|| row.division()).to_owned(),
                body,
                mark: version_tag.clone(),
                deleted_on: deleted_on.clone(),
            });
            let is_covered = !uncovered.contains(&row.household());
            person
                .facts
                .extend(facts.filter(|fact| is_covered || fact.dataset != "assistance-case" || fact.body["category"] == "TK"));
        }
        Ok(())
    }
}

/// Validates a resident ID number and returns its 18-character form.
pub(super) fn normalize_id_number(number: &str) -> Result<String, Fault> {
    let read = ResidentId::parse(number).map_err(|rejection| {
        // Cases and settlements only support resident ID numbers. Say so, or the clerk would look for a typo in a valid
        // foreigner's card.
        let is_card = rejection.message == NO_SUCH_DIVISION && number.trim().len() == 18 && number.trim().starts_with('9');
        let message = if is_card { FOREIGNER.into() } else { rejection.message };
        Fault::new(BAD_REQUEST, message).at_pointer("/id_number").expected(rejection.expected)
    })?;
    Ok(read.as_str().to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use time::macros::date;

    use super::*;
    use model::{china::keyed_hash::KeyedHash, event::Event};
    use versions::facts;

    const NUMBER: &str = "220171197001010053";

    /// Creates a database in which [`NUMBER`] belongs to the person `p`.
    async fn with_person(folder: &std::path::Path) -> Store {
        let store = Box::pin(Store::scratch(folder)).await.unwrap();
        let sql = "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
                   VALUES ($1, 'p', '', 'strong', 1, 'e', 0)";
        store.write(sql, &[IdentityKeys::of(&Keys::dry_run()).number_hash(NUMBER).into()]).await.unwrap();
        store
    }

    async fn add_case(store: &Store, object: &str, category: &str, links: &[(&str, &str)]) {
        let case = json!({ "category": category, "status": "IN_BENEFIT", "apply_date": "2016-01-05" });
        let sql = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
                   VALUES ($1, 'assistance-case', 's', $1, '220105000000', 'e', 1, $2, 1, 0, 0)";
        store.write(sql, &[object.into(), Keys::dry_run().seal(case.to_string().as_bytes()).into()]).await.unwrap();
        for (kind, value) in links {
            let sql = "INSERT INTO fact_link (object_id, kind, value) VALUES ($1, $2, $3)";
            store.write(sql, &[object.into(), (*kind).into(), (*value).into()]).await.unwrap();
        }
    }

    async fn delete(store: &Store, object: &str, on: &str) {
        let sql = "UPDATE fact SET deleted = 1, deleted_on = $2 WHERE object_id = $1";
        store.write(sql, &[object.into(), on.into()]).await.unwrap();
    }

    /// Returns the category and snapshot version, bypassing the cache.
    async fn category_on(store: &Store, day: Date) -> (Option<&'static str>, String) {
        let register = EligibilityRegister::new(store.clone(), Keys::dry_run());
        let found = Box::pin(register.look_up_all(&[(NUMBER.to_owned(), day)])).await.unwrap();
        (found[0].category, found[0].version.clone())
    }

    /// A household may apply again under its old row. The earlier case must still count for its own period.
    #[tokio::test]
    async fn an_earlier_case_under_the_same_key_counts_for_its_period() {
        let dir = tempfile::tempdir().unwrap();
        let store = with_person(dir.path()).await;
        let (keys, hash) = (Keys::dry_run(), KeyedHash::new(b"key"));
        for (status, applied, changed) in [("TERMINATED", "2016-01-05", "2017-03-01"), ("IN_BENEFIT", "2017-08-01", "2017-08-20")]
        {
            let step = |step: &str, day: &str| json!({ "step": step, "at": format!("{day}T09:00:00+08:00") });
            let history = [step("SUBMITTED", applied), step(status, changed)];
            let case = json!({ "category": "RD", "status": status, "apply_date": applied, "history": history });
            let fact = facts::Fact::of(&Event::new("toy", "e".into(), "assistance-case", case), "o", &["p".to_owned()], &hash);
            let mut tx = store.draft();
            facts::store(&mut tx, &keys, fact.as_slice()).await.unwrap();
            tx.commit().await.unwrap();
        }
        for (day, category) in
            [(date!(2017 - 02 - 28), Some("DB")), (date!(2017 - 03 - 01), None), (date!(2017 - 08 - 01), Some("DB"))]
        {
            assert_eq!(category_on(&store, day).await.0, category, "{day}");
        }
    }

    /// A patient who died in hospital may be registered after the case was deleted.
    #[tokio::test]
    async fn deleted_tekun_counts_for_the_days_before_its_deletion() {
        let dir = tempfile::tempdir().unwrap();
        let store = with_person(dir.path()).await;
        let (before, first, today) = (date!(2017 - 08 - 31), date!(2017 - 09 - 01), clock::today());
        add_case(&store, "low", "LI", &[("person", "p")]).await;
        let without = category_on(&store, before).await;
        add_case(&store, "tekun", "TK", &[("person", "p")]).await;
        let with = category_on(&store, before).await;
        assert_eq!((without.0, with.0), (Some("LI"), Some("TK")));
        assert_ne!(without.1, with.1);

        delete(&store, "tekun", "2017-09-01").await;
        assert_eq!(category_on(&store, before).await, with);
        assert_eq!(category_on(&store, first).await, without);
        assert_eq!(category_on(&store, today).await, without);
        assert_eq!(category_on(&store, date!(2016 - 01 - 04)).await.0, None, "the case had not started");
        for unknown in ["", "9999-01-01"] {
            delete(&store, "tekun", unknown).await;
            assert_eq!(category_on(&store, before).await, without, "{unknown}");
            assert_eq!(category_on(&store, today).await, without, "{unknown}");
        }
        // A restored case keeps the deletion date in its row.
        store.write("UPDATE fact SET deleted = 0, deleted_on = '2017-09-01'", &[]).await.unwrap();
        assert_eq!(category_on(&store, today).await, with);
        delete(&store, "tekun", "2017-09-01").await;
        store.write("UPDATE fact SET body = 'damaged' WHERE object_id = 'tekun'", &[]).await.unwrap();
        assert_eq!(category_on(&store, today).await, without);
    }

    #[tokio::test]
    async fn other_deleted_cases_grant_nothing_and_link_no_household() {
        let dir = tempfile::tempdir().unwrap();
        let store = with_person(dir.path()).await;
        let day = date!(2017 - 08 - 31);
        add_case(&store, "own", "RD", &[("person", "p"), ("household", "h")]).await;
        add_case(&store, "beside", "LI", &[("person", "q"), ("household", "h")]).await;
        assert_eq!(category_on(&store, day).await.0, Some("DB"));
        delete(&store, "own", "2017-09-01").await;
        assert_eq!(category_on(&store, day).await.0, None);
    }

    /// The error must not claim that the number's division does not exist.
    #[test]
    fn names_a_foreigners_card_in_the_error() {
        let message = |number: &str| normalize_id_number(number).unwrap_err().message;
        assert_eq!(message("922410196106270130"), FOREIGNER);
        assert_ne!(message("920171197001010053"), FOREIGNER, "a typo in the first digit");
    }
}
