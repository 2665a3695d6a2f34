//! Residents: the persons whom a rule with `of = "resident"` evaluates, once each and whatever benefits they get.

use model::china::division;
use serde_json::{Value, json};
use time::Date;

use super::unit::{LoadedFact, Resident};

/// The value of a rule's `of` that selects residents instead of the records of a dataset.
pub(super) const RESIDENT: &str = "resident";
/// The fields of a resident that conditions can read.
pub(super) const FIELDS: [&str; 7] = ["id", "system", "division", "age", "alive", "parents", "dead_parents"];
/// The datasets whose records show that a person lives in their division, most reliable first.
const RESIDENCE_DATASETS: [&str; 5] = ["person", "household", "assistance-case", "welfare-entitlement", "medical-settlement"];
/// The length of a township's code.
const TOWNSHIP_DIGITS: usize = 9;
pub(super) const AGE_OF_MAJORITY: i32 = 18;

impl Resident {
    /// Describes a person by the facts that name them, each with its index in the batch. Returns `None` if no record shows
    /// that the person lives in the province.
    pub fn of<'a>(own: impl Iterator<Item = (usize, &'a LoadedFact)> + Clone) -> Option<Self> {
        let current = own.filter(|(_, fact)| !fact.deleted);
        let lives_elsewhere = |fact: &LoadedFact| {
            fact.body["residence_division"].as_str().is_some_and(|code| code.get(..2) != fact.division.get(..2))
        };
        if current.clone().any(|(_, fact)| lives_elsewhere(fact)) {
            return None;
        }
        let candidates = current.clone().filter_map(|(index, fact)| {
            let rank = RESIDENCE_DATASETS.iter().position(|dataset| *dataset == fact.dataset)?;
            Some((TOWNSHIP_DIGITS.saturating_sub(division::stem(&fact.division).len()), rank, &fact.object_id, index))
        });
        let (.., home) = candidates.min()?;
        Some(Self { home, is_alive: !current.clone().any(|(_, fact)| states_death(fact)), ..Self::default() })
    }

    /// Builds the JSON that conditions see as `.fact`. `home` is the record at the index `self.home`.
    pub fn view(&self, home: &LoadedFact) -> Value {
        json!({
            "id": home.object_id, "system": home.system, "division": home.division,
            "age": self.age, "alive": self.is_alive, "parents": self.parents, "dead_parents": self.dead_parents,
        })
    }
}

/// Returns whether a record says that the person whom it names has died.
pub(super) fn states_death(fact: &LoadedFact) -> bool {
    !fact.deleted && (fact.dataset == "funeral-record" || fact.body["alive"] == false || fact.body["status_reason"] == "deceased")
}

/// Returns a person's age in whole years on `day`.
pub(super) fn age(birth: Date, day: Date) -> i32 {
    day.year() - birth.year() - i32::from((day.month(), day.day()) < (birth.month(), birth.day()))
}

/// Returns whether two members of one household are parent and child, given their GB/T 4761 relations to its head.
pub(super) fn is_parent(parent: &str, child: &str) -> bool {
    let is_head = |relation: &str| matches!(relation, "01" | "02");
    // 28 and 38 are a son-in-law and a daughter-in-law.
    let is_heads_child = child.starts_with(['2', '3']) && !matches!(child, "28" | "38");
    (is_heads_child && (is_head(parent) || parent.starts_with('1'))) || (is_head(child) && matches!(parent, "50" | "51" | "52"))
}
