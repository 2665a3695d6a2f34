//! [`Unit`]: the facts of one person, and how each is that person's.

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use crate::home::{self, Word};

/// Facts of one person that are looked at, at most.
pub(super) const MOST: usize = 20_000;

/// A fact as rules see it, with what the alert needs.
#[derive(Debug, Clone)]
pub(super) struct Seen {
    pub object_id: String,
    pub dataset: String,
    pub system: String,
    pub subject: String,
    pub division: String,
    pub event_id: String,
    pub deleted: bool,
    /// When its last record was stored, in milliseconds.
    pub at: i64,
    /// The rules have not looked at that record yet.
    pub is_new: bool,
    /// Its body cannot be opened.
    pub is_shut: bool,
    pub body: Value,
    /// Of a case: those that ended under its key.
    pub earlier: Vec<Value>,
    /// Of an allowance: each with its last month.
    pub former_accounts: Vec<[String; 2]>,
}

/// How a fact is the person's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tie {
    /// It names the person.
    pub own: bool,
    /// It names the person, or is of a household in which the person lives.
    pub member: bool,
}

/// One person, or one object that names nobody, with all that is known.
#[derive(Debug, Default)]
pub(super) struct Unit {
    /// Empty for an object that names nobody.
    pub person: String,
    /// Place in the facts of the batch, and how it is the person's.
    pub facts: Vec<(usize, Tie)>,
    /// Households in which the person lives without being covered.
    pub uncovered: FxHashSet<String>,
    /// Facts beyond the most that are looked at.
    pub left_over: usize,
}

/// What holds objects together: kind and value.
pub(super) type Link = (String, String);

/// The objects that each link holds together, as far as they were asked for; none of a link that holds too many persons.
pub(super) type Near = FxHashMap<Link, Vec<String>>;

/// What names a person, and the keys under which it does.
#[derive(Debug, Default)]
pub(super) struct Own {
    pub keys: FxHashSet<String>,
    pub objects: Vec<String>,
}

/// One person's facts: first those that name the person, then those beside them.
pub(super) fn unit(
    person: String,
    own: &Own,
    facts: &[Seen],
    places: &FxHashMap<&str, usize>,
    links: &FxHashMap<String, Vec<Link>>,
    near: &Near,
) -> Unit {
    // An account to which a hundred thousand payments of one person went is looked at once, not as often.
    let (mut looked, mut taken) = (FxHashSet::default(), FxHashSet::default());
    let holding = own.objects.iter().filter_map(|id| links.get(id)).flatten().filter(|link| looked.insert(*link));
    let beside = holding.filter_map(|link| near.get(link)).flatten();
    let all = own.objects.iter().map(|id| (id, true)).chain(beside.map(|id| (id, false)));
    let placed = all.filter_map(|(id, own)| Some((*places.get(id.as_str())?, own)));
    let mut order: Vec<(usize, bool)> = placed.filter(|(place, _)| taken.insert(*place)).collect();
    let left_over = order.len().saturating_sub(MOST);
    order.truncate(MOST);
    let household = |place: usize| facts[place].body["household"].as_str();
    let word = |&(place, own): &(usize, bool)| Some(Word { household: household(place)?, dataset: &facts[place].dataset, own });
    let homes = home::lived_in(order.iter().filter(|(place, _)| !facts[*place].deleted).filter_map(word));
    let tie = |&(place, own): &(usize, bool)| {
        (place, Tie { own, member: own || household(place).is_some_and(|one| homes.contains(one)) })
    };
    let left_out = |fact: &&Seen| {
        let away = fact.dataset == "household" && !fact.deleted;
        away && fact.body["members"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|key| key.as_str().is_some_and(|key| own.keys.contains(key)))
    };
    let uncovered = order.iter().map(|(place, _)| &facts[*place]).filter(left_out);
    let uncovered = uncovered.filter_map(|fact| fact.body["household"].as_str().map(str::to_owned)).collect();
    Unit { person, facts: order.iter().map(tie).collect(), uncovered, left_over }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn many_payments_to_one_account_cost_as_much_as_so_many_to_others() {
        let ids: Vec<String> = (0..30_000).map(|number| format!("payment {number}")).collect();
        let places = ids.iter().enumerate().map(|(place, id)| (id.as_str(), place)).collect();
        let account: Link = ("account".to_owned(), "one".to_owned());
        let links = ids.iter().map(|id| (id.clone(), vec![account.clone()])).collect();
        let near = FxHashMap::from_iter([(account, ids.clone())]);
        let fact = |id: &String| Seen {
            object_id: id.clone(),
            dataset: "assistance-payment".to_owned(),
            system: String::new(),
            subject: String::new(),
            division: String::new(),
            event_id: String::new(),
            deleted: false,
            at: 0,
            is_new: false,
            is_shut: false,
            body: Value::Null,
            earlier: Vec::new(),
            former_accounts: Vec::new(),
        };
        let (facts, own) = (ids.iter().map(fact).collect::<Vec<_>>(), Own { keys: FxHashSet::default(), objects: ids.clone() });
        let began = Instant::now();
        let unit = unit("p".to_owned(), &own, &facts, &places, &links, &near);
        assert_eq!((unit.facts.len(), unit.left_over), (MOST, ids.len() - MOST));
        // Each with each it takes minutes.
        assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    }
}
