//! Splits a person by moving some of their source records to another key.

use std::collections::BTreeSet;

use super::{
    DecisionContext, NO_RECORD, NOTHING_LEFT,
    merged_numbers::{moved_with_keys, restore_numbers},
    records::{SplitRecord, records_of},
    retired::{RetiredKey, key_to_revive, redirects, retired_of},
};
use crate::index::{
    StoreIndex,
    golden::{self, GoldenRecord},
    reassign::{announce, reassign},
};
use crate::repository;
use db::{Error, Tx};
use errors::Fault;
use model::{clock, event::PersonKey};

/// The result of a split.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct SplitResult {
    /// The person who keeps the original key.
    pub person_key: PersonKey,
    pub split_key: PersonKey,
    /// Whether `split_key` is a key that an earlier merge had retired.
    pub revived: bool,
    /// Number of records moved to `split_key`.
    pub records: usize,
    /// The change ID, used to undo the split.
    pub change: String,
}

/// The plan of a split: the records that move and stay, and the key of each side.
pub(super) struct SplitPlan<'a> {
    pub key: &'a PersonKey,
    pub new: &'a PersonKey,
    pub moved: &'a [SplitRecord],
    pub stay: &'a [SplitRecord],
    /// The retired keys that redirect to the person, oldest first.
    pub redirects: &'a [RetiredKey],
}

impl StoreIndex {
    /// Splits person `key` in two, separating `records` from the other source records, and marks the two persons as different.
    ///
    /// If one side came from an earlier merge, it gets its old person key back. Otherwise the larger side keeps `key` and the
    /// other gets a new key.
    ///
    /// Each item of `records` is a record ID, a prefix of at least eight digits, or `system/reference`. With `takes_nameless`,
    /// related records without a name move too, but do not affect which side gets which key.
    ///
    /// # Errors
    /// The person or a record is unknown, one side would be empty, or the database failed.
    pub async fn split(
        &self,
        tx: &mut Tx,
        key: &PersonKey,
        records: &[String],
        takes_nameless: bool,
        decision: &DecisionContext,
    ) -> Result<SplitResult, Fault> {
        let (key, _) = self.lock_person(tx, key).await?;
        let failed = |error: Error| error.fault();
        let record = records_of(tx, &key).await.map_err(failed)?;
        let redirects = redirects(tx, &key).await.map_err(failed)?;
        let (mut named, rest) = partition_records(record, records)?;
        let along = if takes_nameless {
            Box::pin(self.nameless_records_to_move(tx, &key, records, &redirects)).await?
        } else {
            Vec::new()
        };
        let (following, rest): (Vec<SplitRecord>, Vec<SplitRecord>) =
            rest.into_iter().partition(|record| along.contains(&record.id));
        let retired = key_to_revive(&named, &rest, &redirects);
        // Count without the nameless records, so that a stranger's settlements cannot win the key.
        let is_larger = named.len() > rest.len();
        named.extend(following);
        let (moved, stay, revived) = match retired {
            (Some(old), _) => (named, rest, Some(old)),
            (None, Some(old)) => (rest, named, Some(old)),
            _ if is_larger => (rest, named, None),
            _ => (named, rest, None),
        };
        // Read before the split, while all retired keys still redirect to the person.
        let mut keys = retired_of(&moved, &stay, &redirects);
        keys.extend(revived.clone());
        let numbers = moved_with_keys(tx, &keys, &key).await.map_err(failed)?;
        let new = match &revived {
            Some(old) => self.revive(tx, old).await.map_err(failed)?,
            None => self.add(tx, &key, &moved).await.map_err(failed)?,
        };
        let plan = SplitPlan { key: &key, new: &new, moved: &moved, stay: &stay, redirects: &redirects };
        let change = self.apply_split(tx, &plan, decision).await.map_err(failed)?;
        let merge = repository::last_merge(tx, new.as_str()).await.map_err(failed)?;
        Box::pin(self.restore_rejections(tx, &merge.id, &key, &new)).await?;
        repository::restore_review_sides(tx, &merge.id, key.as_str(), new.as_str()).await.map_err(failed)?;
        repository::move_tasks_with_records(tx, key.as_str(), new.as_str()).await.map_err(failed)?;
        self.mark_different(tx, &key, &new, "split").await?;
        // Do this before the rebuild, which gives the kept key every number that its records give.
        restore_numbers(tx, &numbers, &new).await.map_err(failed)?;
        Box::pin(self.rebuild_parts(tx, &key, &new)).await?;
        Ok(SplitResult { person_key: key, split_key: new, revived: revived.is_some(), records: moved.len(), change })
    }

    /// Moves the planned source records and their dependent data to the new person key, and adds a split event to the outbox.
    /// Returns the change ID of the split.
    pub(super) async fn apply_split(
        &self,
        tx: &mut Tx,
        plan: &SplitPlan<'_>,
        decision: &DecisionContext,
    ) -> Result<String, Error> {
        let records: Vec<&str> = plan.moved.iter().map(|record| record.id.as_str()).collect();
        repository::move_records(tx, &records, plan.new).await?;
        redirect_retired_keys(tx, plan).await?;
        let (kept, new) = (plan.key.as_str(), plan.new.as_str());
        let [reassigned, _] = reassign(tx, &self.context.keys, kept, new).await?;
        repository::touch_retired_keys(tx, kept, new).await?;
        let change = announce(tx, "split", kept, new, &decision.event, &reassigned.all).await?;
        repository::log_split_households(tx, &reassigned.new_households, &change).await?;
        Ok(change)
    }

    pub(super) async fn revive(&self, tx: &mut Tx, old: &str) -> Result<PersonKey, Error> {
        repository::revive_key(tx, old).await?;
        Ok(PersonKey::from(old.to_owned()))
    }

    async fn add(&self, tx: &mut Tx, from: &PersonKey, moved: &[SplitRecord]) -> Result<PersonKey, Error> {
        let now = clock::millis();
        let first = moved.first().map_or("", |record| &record.id);
        let key = self.context.person_key(&[first, "split", from.as_str(), &now.to_string()]);
        let profile = golden::seal(&self.context.keys, &GoldenRecord::default())?;
        repository::insert_split_person(tx, &key, profile, now).await?;
        Ok(key)
    }
}

/// During a split, repoints each key retired by an earlier merge to the new person, if all source records that came with that
/// key moved there.
async fn redirect_retired_keys(tx: &mut Tx, plan: &SplitPlan<'_>) -> Result<(), Error> {
    let moving = retired_of(plan.moved, plan.stay, plan.redirects);
    let moving: Vec<&str> = moving.iter().map(String::as_str).filter(|old| *old != plan.new.as_str()).collect();
    repository::repoint_redirects(tx, &moving, plan.new).await
}

/// Partitions a person's source records into (selected, rest). Each item of `records` selects one by `system/reference` or by
/// an ID prefix of at least eight characters. Fails if an item matches none or several, or if a side would be empty.
pub(super) fn partition_records(
    candidates: Vec<SplitRecord>,
    records: &[String],
) -> Result<(Vec<SplitRecord>, Vec<SplitRecord>), Fault> {
    let hint = "`civilhub citizen KEY` shows the ids of its records";
    let mut wanted = BTreeSet::new();
    for text in records.iter().map(|text| text.trim()).filter(|text| !text.is_empty()) {
        let fits = |candidates: &&SplitRecord| candidates.name == text || (text.len() >= 8 && candidates.id.starts_with(text));
        let found: Vec<&SplitRecord> = candidates.iter().filter(fits).collect();
        match found.as_slice() {
            [one] => drop(wanted.insert(one.id.clone())),
            [] => return Err(Fault::new(NO_RECORD, "the person has no record with this id or name").hint(hint)),
            _ => return Err(Fault::new(NO_RECORD, "several records of the person match this prefix").hint(hint)),
        }
    }
    let (named, rest): (Vec<SplitRecord>, Vec<SplitRecord>) =
        candidates.into_iter().partition(|candidates| wanted.contains(&candidates.id));
    if named.is_empty() || rest.is_empty() {
        let fault = Fault::new(NOTHING_LEFT, "a split must leave records on both sides").expected("some, but not all records");
        return Err(fault.hint(hint));
    }
    Ok((named, rest))
}
