//! A person as the index has it ready: what records say, and the same in the form in which it is compared.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use super::{
    golden::Voice,
    link::{Record, Rules, people::Person, profile::Profile},
    lore::Statement,
    number::Class,
    standard::Number,
};
use base::envelope::PersonKey;

/// A person of the batch, in the place of the engine's person.
#[derive(Clone)]
pub(super) struct Seat {
    pub(super) key: PersonKey,
    pub(super) seq: i64,
    pub(super) is_new: bool,
    /// Hashes of the numbers held.
    pub(super) numbers: Vec<String>,
    /// Those of them that a human has given to the person.
    pub(super) awarded: Vec<String>,
    pub(super) heard: Vec<Heard>,
    /// Numbers held that no record gives any more.
    pub(super) kept: Vec<Arc<Statement>>,
    /// All of it in the form in which it is compared, as of the last [`Seat::settle`].
    pub(super) profile: Arc<Profile>,
    /// Statements that may still turn out to be somebody else's, as of then.
    pub(super) loose: Vec<Arc<Record>>,
}

impl Seat {
    /// A person of the store.
    pub(super) fn known(key: PersonKey, seq: i64) -> Self {
        let (numbers, heard, kept, loose) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        Self { key, seq, is_new: false, numbers, awarded: Vec::new(), heard, kept, profile: Arc::default(), loose }
    }

    /// A person who was never seen before.
    pub(super) fn new(key: PersonKey) -> Self {
        Self { is_new: true, ..Self::known(key, 0) }
    }

    /// Brings what was heard into order, and derives the rest from it. The order in which it was heard does not matter: a router
    /// that has it in memory and one that reads it from the store must come to the same.
    pub(super) fn settle(&mut self, rules: &Rules) {
        self.heard.sort_by(|one, other| one.place().cmp(&other.place()));
        self.heard.dedup_by(|later, first| {
            let is_same =
                later.statement.id == first.statement.id && later.system == first.system && later.doubted == first.doubted;
            if is_same {
                (first.records, first.pinned) = (first.records + later.records, first.pinned || later.pinned);
            }
            is_same
        });
        let kept = std::mem::take(&mut self.kept);
        self.kept = kept.into_iter().filter(|kept| kept.number.as_ref().is_some_and(|number| !self.states(number))).collect();
        let mut profile = Profile::default();
        self.loose.clear();
        // Two systems that say the same do not vouch for one another: they move together.
        for same in self.heard.chunk_by(|one, other| one.statement.id == other.statement.id) {
            let heard = &same[0];
            if heard.statement.record.id != 0 {
                self.loose.push(Arc::clone(&heard.statement.record));
            }
            match heard.doubted {
                true => profile.absorb(&heard.statement.without_number(rules)),
                false => profile.absorb(&heard.statement.record),
            };
        }
        self.kept.sort_by(|one, other| one.id.cmp(&other.id));
        for kept in &self.kept {
            profile.absorb(&kept.record);
        }
        self.profile = Arc::new(profile);
    }

    /// One record of a system makes a statement no more. Its number stays the person's.
    pub(super) fn unhear(&mut self, id: &str, system: &str, doubted: bool) {
        let is_it = |heard: &Heard| heard.statement.id == id && *heard.system == *system && heard.doubted == doubted;
        let Some(place) = self.heard.iter().position(is_it) else { return };
        self.heard[place].records -= 1;
        if self.heard[place].records == 0 {
            let gone = self.heard.remove(place);
            let is_last = gone.statement.number.as_ref().is_some_and(|number| !self.states(number));
            self.kept.extend((!doubted && is_last).then_some(gone.statement));
        }
    }

    /// The person as the engine has it, to whom equal statements are one record. As of the last [`Seat::settle`].
    pub(super) fn linked(&self) -> Person {
        let statements = self.heard.chunk_by(|one, other| one.statement.id == other.statement.id).count();
        let records = u32::try_from(statements).unwrap_or(u32::MAX);
        Person { profile: Arc::clone(&self.profile), records, loose: self.loose.clone() }
    }

    /// Whether a record of the person gives the number as the person's own, and proves as much by it.
    fn states(&self, held: &Number) -> bool {
        let is_it = |number: &Number| number.hash == held.hash && (number.class == held.class || held.class == Class::Old);
        self.heard.iter().any(|heard| !heard.doubted && heard.statement.number.as_ref().is_some_and(is_it))
    }

    /// Whether a record of the person, or the index alone, gives this as a strong number of a resident.
    pub(super) fn gives_strong(&self, hash: &str) -> bool {
        let said = self.heard.iter().filter(|heard| !heard.doubted).map(|heard| &heard.statement).chain(&self.kept);
        said.filter_map(|statement| statement.number.as_ref()).any(|number| number.class == Class::Strong && number.hash == hash)
    }

    /// What is heard of the person with this number, believed or not.
    pub(super) fn giving(&self, hash: &str) -> impl Iterator<Item = &Heard> {
        self.heard.iter().filter(move |heard| heard.statement.gives(hash))
    }

    /// Whether no record of the person gives another number than this one.
    pub(super) fn gives_only(&self, hash: &str) -> bool {
        self.heard.iter().all(|heard| heard.statement.number.is_none() || heard.statement.gives(hash))
    }

    /// The one of these statements that says most.
    pub(super) fn word_with(&self, hash: &str) -> Option<&Arc<Statement>> {
        self.giving(hash).map(|heard| &heard.statement).max_by_key(|statement| (statement.record.filled(), &statement.id))
    }

    /// How many systems give the number: a mistake stands in all records of one. Who holds it has it from one at least, and that
    /// another number was corrected to it counts as one more.
    pub(super) fn sources(&self, hash: &str) -> usize {
        let systems: BTreeSet<_> = self.giving(hash).map(|heard| &heard.system).collect();
        systems.len().max(1) + usize::from(self.kept.iter().any(|kept| !kept.gives(hash)))
    }

    /// Whether no record can take the number away: a human has given it, and the person has no other.
    pub(super) fn is_awarded(&self, hash: &str) -> bool {
        self.numbers.len() == 1 && self.awarded.iter().any(|number| number == hash)
    }

    /// The same person, if the number is somebody else's.
    pub(super) fn without(&self, hash: &str, rules: &Rules) -> Self {
        let mut seat = self.clone();
        seat.numbers.retain(|number| number != hash);
        seat.awarded.retain(|number| number != hash);
        seat.kept.retain(|kept| !kept.gives(hash));
        seat.heard.iter_mut().for_each(|heard| heard.doubted |= heard.statement.gives(hash));
        seat.settle(rules);
        seat
    }

    /// Whether a record of the person is believed that gives this very name.
    pub(super) fn is_called(&self, term: u64) -> bool {
        self.heard.iter().any(|heard| !heard.doubted && heard.statement.name.is_some_and(|(name, _)| name == term))
    }

    /// Its records' words, for the golden record.
    pub(super) fn voices<'s>(&'s self) -> Vec<Voice<'s>> {
        let voice = |heard: &'s Heard| {
            let Statement { said, record, .. } = &*heard.statement;
            Voice { said, record, system: &heard.system, at: heard.at, doubted: heard.doubted }
        };
        self.heard.iter().map(voice).collect()
    }
}

/// A statement about a person, and who made it when.
#[derive(Clone)]
pub(super) struct Heard {
    pub(super) statement: Arc<Statement>,
    pub(super) system: Arc<str>,
    pub(super) at: i64,
    /// So many records of the system make it.
    pub(super) records: i64,
    /// Its number is somebody else's.
    pub(super) doubted: bool,
    /// It stays with the person, whatever comes.
    pub(super) pinned: bool,
}

impl Heard {
    /// Where it stands among what was heard of a person: what is believed before the same in doubt, the last time before others.
    fn place(&self) -> (&str, bool, &str, Reverse<i64>) {
        (&self.statement.id, self.doubted, &self.system, Reverse(self.at))
    }
}
