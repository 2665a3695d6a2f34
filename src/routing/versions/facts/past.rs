//! Carries history over from the previous version of a fact.
//!
//! A source has one row per case, allowance or contract and overwrites it, but the hub is asked about earlier dates. A delete
//! discards the history, except for the accounts that an allowance was paid to.

mod carry_over;
#[cfg(test)]
mod tests;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use serde_json::Value;

use super::Fact;
use crate::repository::facts::{current_links, stored_versions};
pub use carry_over::{ContractTerm, earlier_cases, former_accounts, terms, without_history};
use db::{Error, Tx, sealed};
use model::clock;
use settings::keys::Keys;

/// The kinds of links that matter here.
const PERSON: &str = "person";
const ACCOUNT: &str = "account";

/// The latest version of a record's supervision fact (the values that the fraud rules read).
#[derive(Default)]
struct FactVersion<'a> {
    body: Cow<'a, [u8]>,
    division: Cow<'a, str>,
    links: Cow<'a, [(&'static str, String)]>,
    /// The day on which it was stored. `None` for a version in the current batch.
    stored_on: Option<String>,
    /// Whether a delete followed this version.
    is_deleted: bool,
}

/// Returns whether the supervision facts of this dataset keep data from their earlier versions, such as ended cases or former
/// bank accounts.
pub(super) fn is_kept(dataset: &str) -> bool {
    carry_over::of(dataset).is_some()
}

/// Returns, by record id, supervision facts (values that the fraud rules read) extended with history from earlier versions,
/// such as ended cases or former bank accounts. Each is the record's last fact in the batch that is not a deletion. Records
/// without an earlier version, and datasets that keep no history, are omitted.
pub(super) async fn carried(tx: &mut Tx, keys: &Keys, facts: &[&Fact]) -> Result<BTreeMap<String, Fact>, Error> {
    let (mut last, mut carried) = (stored(tx, keys, facts).await?, BTreeMap::new());
    for &fact in facts {
        let Some(carry) = carry_over::of(&fact.dataset) else { continue };
        if fact.deleted {
            last.entry(fact.object_id.clone()).and_modify(|version| version.is_deleted = true);
            continue;
        }
        let mut version = FactVersion::of(fact);
        if let Some(previous) = last.remove(&fact.object_id) {
            let mut fields = version.fields();
            carry(&previous, fact, &mut fields);
            version.body = fields.to_string().into_bytes().into();
            carried.insert(fact.object_id.clone(), Fact { body: version.body.to_vec(), ..fact.clone() });
        }
        last.insert(fact.object_id.clone(), version);
    }
    Ok(carried)
}

/// Loads the stored supervision facts that precede these `facts`, by record id, for datasets that keep history. A body that
/// cannot be decrypted counts as empty, so that it does not block its replacement.
async fn stored<'a>(tx: &mut Tx, keys: &Keys, facts: &[&Fact]) -> Result<BTreeMap<String, FactVersion<'a>>, Error> {
    let objects: BTreeSet<&String> =
        facts.iter().filter(|fact| !fact.is_first && is_kept(&fact.dataset)).map(|fact| &fact.object_id).collect();
    let mut versions = BTreeMap::new();
    if objects.is_empty() {
        return Ok(versions);
    }
    for stored in stored_versions(tx, &objects).await? {
        let body = sealed::open(keys, &stored.body).unwrap_or_default().into();
        let (stored_on, is_deleted) = (Some(clock::day_of(stored.at)), stored.is_deleted);
        let version = FactVersion { body, division: stored.division.into(), stored_on, is_deleted, ..FactVersion::default() };
        versions.insert(stored.object_id, version);
    }
    for link in current_links(tx, &objects).await? {
        let kind = [PERSON, ACCOUNT].into_iter().find(|kind| *kind == link.kind);
        if let Some((version, kind)) = versions.get_mut(&link.object_id).zip(kind) {
            version.links.to_mut().push((kind, link.value));
        }
    }
    Ok(versions)
}

impl<'a> FactVersion<'a> {
    fn of(fact: &'a Fact) -> Self {
        Self { body: (&fact.body).into(), division: (&fact.division).into(), links: (&fact.links).into(), ..Self::default() }
    }

    fn fields(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    fn linked(&self, kind: &'static str) -> impl Iterator<Item = &String> {
        self.links.iter().filter(move |link| link.0 == kind).map(|link| &link.1)
    }

    /// Returns whether this version and the newer `fact` mention at least one common person. If not, the source row was
    /// corrected or reassigned, and the history does not apply.
    fn shares_person(&self, fact: &Fact) -> bool {
        self.linked(PERSON).any(|person| fact.links.iter().any(|link| link.1 == *person))
    }
}
