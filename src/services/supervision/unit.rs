//! [`PersonFacts`]: the facts of one person, and how each fact relates to that person.

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use model::china::residence::{self, HouseholdRecord};

/// A person who lives in the province.
#[derive(Debug, Default)]
pub(super) struct Resident {
    /// The index in the batch of the record that shows where the person lives. Alerts are filed on that record.
    pub home: usize,
    pub age: Option<i32>,
    pub is_alive: bool,
    /// The number of a minor's parents that households list, and of those who have died.
    pub parents: usize,
    pub dead_parents: usize,
}

/// Maximum number of facts evaluated for one person.
pub(super) const MAX_FACTS_PER_PERSON: usize = 20_000;

/// A supervision fact (the decrypted current values of one record that the rules read), with the metadata that an alert needs.
#[derive(Debug, Clone)]
pub(super) struct LoadedFact {
    pub object_id: String,
    pub dataset: String,
    pub system: String,
    pub subject: String,
    pub division: String,
    pub event_id: String,
    pub deleted: bool,
    /// When its latest version was stored, in Unix milliseconds.
    pub at: i64,
    /// True if the rules have not evaluated this version yet.
    pub is_new: bool,
    /// True if its body cannot be decrypted.
    pub is_undecryptable: bool,
    pub body: Value,
    /// For a case, the earlier cases that ended under the same key.
    pub earlier: Vec<Value>,
    /// For an allowance, its former accounts, each with the last month in which it was used.
    pub former_accounts: Vec<[String; 2]>,
}

/// How a fact relates to a person.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FactRelation {
    /// The fact names the person.
    pub own: bool,
    /// The fact names the person, or belongs to a household in which the person lives.
    pub member: bool,
}

/// The unit of rule evaluation: one person, or one record that names nobody, with all related records.
#[derive(Debug, Default)]
pub(super) struct PersonFacts {
    /// The person's key in the person index, or empty for a record that names nobody.
    pub person: String,
    /// Each fact's index in the batch, and its relation to the person.
    pub facts: Vec<(usize, FactRelation)>,
    /// Households in which the person lives without being covered by their benefits.
    pub uncovered: FxHashSet<String>,
    /// Number of facts dropped because they exceed the per-person limit.
    pub left_over: usize,
    /// Set if the person lives in the province and a rule evaluates residents.
    pub resident: Option<Resident>,
}

/// A value that records share: its kind (such as household or account) and the value itself.
pub(super) type Link = (String, String);

/// The sorted IDs of the records that share each loaded link. Empty for a link that joins too many persons.
pub(super) type LinkedObjects = FxHashMap<Link, Vec<String>>;

/// The IDs of the records that name a person, and the person keys that they use.
#[derive(Debug, Default)]
pub(super) struct PersonObjects {
    pub keys: FxHashSet<String>,
    pub objects: Vec<String>,
}

/// Selects from `facts` the records that the supervision rules see for one person, up to `MAX_FACTS_PER_PERSON`. Records that
/// name the person come first, then those that share a household, case, account or certificate with them.
pub(super) fn unit(
    person: String,
    own: &PersonObjects,
    facts: &[Arc<LoadedFact>],
    indexes: &FxHashMap<&str, usize>,
    links: &FxHashMap<String, Vec<Link>>,
    linked: &LinkedObjects,
) -> PersonFacts {
    // Visit each link once. One account may have 100,000 payments to the same person.
    let (mut visited, mut taken) = (FxHashSet::default(), FxHashSet::default());
    let holding = own.objects.iter().filter_map(|id| links.get(id)).flatten().filter(|link| visited.insert(*link));
    let related = holding.filter_map(|link| linked.get(link)).flatten();
    let all = own.objects.iter().map(|id| (id, true)).chain(related.map(|id| (id, false)));
    let indexed = all.filter_map(|(id, own)| Some((*indexes.get(id.as_str())?, own)));
    let mut order: Vec<(usize, bool)> = indexed.filter(|(index, _)| taken.insert(*index)).collect();
    let left_over = order.len().saturating_sub(MAX_FACTS_PER_PERSON);
    order.truncate(MAX_FACTS_PER_PERSON);
    let household = |index: usize| facts[index].body["household"].as_str();
    let household_record = |&(index, own): &(usize, bool)| {
        Some(HouseholdRecord { household: household(index)?, dataset: &facts[index].dataset, own })
    };
    let homes =
        residence::households_of_person(order.iter().filter(|(index, _)| !facts[*index].deleted).filter_map(household_record));
    let relation = |&(index, own): &(usize, bool)| {
        (index, FactRelation { own, member: own || household(index).is_some_and(|one| homes.contains(one)) })
    };
    let left_out = |fact: &&LoadedFact| {
        let is_household = fact.dataset == "household" && !fact.deleted;
        is_household
            && fact.body["members"]
                .as_array()
                .into_iter()
                .flatten()
                .any(|key| key.as_str().is_some_and(|key| own.keys.contains(key)))
    };
    let uncovered = order.iter().map(|(index, _)| &*facts[*index]).filter(left_out);
    let uncovered = uncovered.filter_map(|fact| fact.body["household"].as_str().map(str::to_owned)).collect();
    PersonFacts { person, facts: order.iter().map(relation).collect(), uncovered, left_over, resident: None }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn many_payments_to_one_account_take_linear_time() {
        let ids: Vec<String> = (0..30_000).map(|number| format!("payment {number}")).collect();
        let indexes = ids.iter().enumerate().map(|(index, id)| (id.as_str(), index)).collect();
        let account: Link = ("account".to_owned(), "one".to_owned());
        let links = ids.iter().map(|id| (id.clone(), vec![account.clone()])).collect();
        let linked = FxHashMap::from_iter([(account, ids.clone())]);
        let fact = |id: &String| LoadedFact {
            object_id: id.clone(),
            dataset: "assistance-payment".to_owned(),
            system: String::new(),
            subject: String::new(),
            division: String::new(),
            event_id: String::new(),
            deleted: false,
            at: 0,
            is_new: false,
            is_undecryptable: false,
            body: Value::Null,
            earlier: Vec::new(),
            former_accounts: Vec::new(),
        };
        let (facts, own) = (
            ids.iter().map(fact).map(Arc::new).collect::<Vec<_>>(),
            PersonObjects { keys: FxHashSet::default(), objects: ids.clone() },
        );
        let started = Instant::now();
        let unit = unit("p".to_owned(), &own, &facts, &indexes, &links, &linked);
        assert_eq!((unit.facts.len(), unit.left_over), (MAX_FACTS_PER_PERSON, ids.len() - MAX_FACTS_PER_PERSON));
        // A quadratic algorithm would take minutes.
        assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
    }
}
