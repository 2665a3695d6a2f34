//! Records of a namesake that vouch for one another. The first came by name and birthday alone and brought a telephone; by it came
//! the next, with a home in another county. Each of them fits the rest of its person, and together they do not.

use std::sync::Arc;

use super::{
    back::MOST_LOOSE,
    engine::{Engine, Verdict},
    guard::ELSEWHERE,
    people::{Person, PersonNo},
    profile::Profile,
    record::Record,
    value::Kind,
};

impl Engine {
    /// The records of one household that would not be linked to their person if they came together. Those with a home go first:
    /// the others would find their way back.
    pub(super) fn guests(&self, person: PersonNo) -> Option<Vec<Arc<Record>>> {
        // Each is compared with each, and a person of the store may have thousands.
        let known = Some(self.person(person)).filter(|known| (2..=MOST_LOOSE).contains(&known.loose.len()))?;
        let home = self.judge.rules.of_kind(Kind::Address)?;
        let mut pairs = known.profile.of(home).flat_map(|one| known.profile.of(home).map(move |other| (one, other)));
        if !pairs.any(|(one, other)| self.judge.compare(Kind::Address, one, other) == Some(ELSEWHERE)) {
            return None;
        }
        let strange = self.households(&known.loose).into_iter().filter(|records| self.are_strange(records, known));
        let mut guests = strange.min_by_key(|records| (records.len(), records.iter().map(|record| record.id).min()))?;
        guests.sort_by_key(|record| (record.values[home].is_none(), record.id));
        Some(guests)
    }

    /// Records that homes and telephones hold together.
    fn households(&self, records: &[Arc<Record>]) -> Vec<Vec<Arc<Record>>> {
        let mut households: Vec<Vec<Arc<Record>>> = Vec::new();
        for record in records {
            let is_near = |other: &Arc<Record>| self.judge.score(&**record, &**other, true).at_home;
            let near = households.extract_if(.., |household| household.iter().any(is_near));
            let joined = near.flatten().chain([Arc::clone(record)]).collect();
            households.push(joined);
        }
        households
    }

    fn are_strange(&self, records: &[Arc<Record>], person: &Person) -> bool {
        if !(2..person.records as usize).contains(&records.len()) || records.iter().any(|record| self.pinned.contains(&record.id))
        {
            return false;
        }
        let (mut together, mut rest) = (Profile::default(), Profile::clone(&person.profile));
        for record in records {
            together.absorb(record);
            rest.forget(record);
        }
        let score = self.judge.score(&together, &rest, true);
        score.alone && self.verdict(&score) != Verdict::Link
    }
}
