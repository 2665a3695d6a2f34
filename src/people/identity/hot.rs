//! The hot index: in the memory of each router, under which blocking keys every person is found.
//!
//! It is made from the statements of the store, and holds nothing that the store does not: after a commit it takes over
//! what was decided here, and before a decision what others have decided since ([`Hot::turn`]). What persons say is kept
//! for those who were needed last; the others are cold, and are read again when they are.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use moka::{policy::EvictionPolicy, sync::Cache};
use rustc_hash::FxHashMap;

use super::{
    batch::Batch,
    link::{
        PersonNo, Rules,
        blocks::{Blocks, Near, Ranking},
        zeros::CROWD,
    },
    lore::{Found, Statement},
    number::Class,
    seat::Seat,
    sound::Sound,
};

/// Persons kept ready and their statements, together: about 20 MB when full. They are those who came last, not most often: a
/// person is followed by a family and a case, and then not named for a month.
const STATEMENTS: u64 = 20_000;

/// Persons of the index by their places in the store.
pub(super) struct Hot {
    /// The decision up to which the store is known; none before it was read for the first time.
    pub(super) turn: Option<i64>,
    pub(super) blocks: Blocks,
    /// Who holds a number.
    holders: FxHashMap<[u8; 12], u32>,
    /// Who gives or gave a valid number that ends in 000, by its term.
    uncut: FxHashMap<u64, BTreeSet<u32>>,
    /// By place.
    briefs: Vec<Brief>,
    /// How many records bear a name; under 0 all of them.
    pub(super) names: FxHashMap<i64, u32>,
    /// Who turned out to be whom.
    redirects: FxHashMap<u32, u32>,
    seats: Cache<u32, Arc<Seat>>,
    /// The youngest person.
    pub(super) last: i64,
}

/// What is known of a person who may be cold.
#[derive(Clone, Copy, Default)]
struct Brief {
    /// Holds a strong number of a resident.
    is_numbered: bool,
    /// Has or had a statement that may turn out to be another's.
    is_loose: bool,
    sound: Sound,
}

impl Hot {
    pub(super) fn new(rules: &Rules) -> Self {
        let weight = |_: &u32, seat: &Arc<Seat>| u32::try_from(1 + seat.heard.len()).unwrap_or(u32::MAX);
        Self {
            turn: None,
            blocks: Blocks::new(rules.decide.block),
            holders: FxHashMap::default(),
            uncut: FxHashMap::default(),
            briefs: Vec::new(),
            names: FxHashMap::default(),
            redirects: FxHashMap::default(),
            seats: Cache::builder().max_capacity(STATEMENTS).eviction_policy(EvictionPolicy::lru()).weigher(weight).build(),
            last: 0,
        }
    }

    /// Whom a person turned out to be.
    pub(super) fn root(&self, mut person: u32) -> u32 {
        while let Some(next) = self.redirects.get(&person) {
            person = *next;
        }
        person
    }

    /// The persons who share most keys, best first.
    pub(super) fn near<'r>(&self, keys: &[u64], ranking: &'r mut Ranking) -> &'r [Near] {
        self.blocks.rank(keys, |person| self.root(person), ranking);
        &ranking.ranked
    }

    /// Who holds a number.
    pub(super) fn holder(&self, hash: &str) -> Option<u32> {
        self.holders.get(&shorter(hash)).map(|person| self.root(*person))
    }

    /// Who gives or gave the [uncut](Self::uncut) numbers of these terms.
    pub(super) fn givers(&self, numbers: impl Iterator<Item = u64>) -> BTreeSet<u32> {
        numbers.filter_map(|number| self.uncut.get(&number)).flatten().map(|person| self.root(*person)).collect()
    }

    /// Whether they are a [crowd](CROWD).
    pub(super) fn is_crowded(&self, number: u64) -> bool {
        let mut persons = BTreeSet::new();
        self.uncut.get(&number).into_iter().flatten().any(|giver| persons.insert(self.root(*giver)) && persons.len() == CROWD)
    }

    /// Every such number, beside each of them.
    pub(super) fn all_givers(&self) -> Vec<(u64, u32)> {
        let mut all = Vec::new();
        for (number, persons) in &self.uncut {
            all.extend(persons.iter().map(|person| (*number, self.root(*person))));
        }
        all
    }

    /// Whether a person is known to hold a strong number of a resident, and to be called otherwise.
    pub(super) fn is_stranger(&self, person: u32, called: Sound) -> bool {
        self.briefs.get(person as usize).is_some_and(|brief| brief.is_numbered && brief.sound.differs(called))
    }

    /// Whether a person holds a strong number of a resident, and every statement of it gives a number.
    pub(super) fn is_settled(&self, person: u32) -> bool {
        self.briefs.get(person as usize).is_some_and(|brief| brief.is_numbered && !brief.is_loose)
    }

    fn brief(&mut self, person: u32) -> &mut Brief {
        let place = person as usize;
        if place >= self.briefs.len() {
            self.briefs.resize(place + 1, Brief::default());
        }
        &mut self.briefs[place]
    }

    /// A person, if it is not cold.
    pub(super) fn seat(&self, person: u32) -> Option<Arc<Seat>> {
        self.seats.get(&person)
    }

    pub(super) fn keep(&self, seat: &Arc<Seat>) {
        self.seats.insert(place(seat.seq), Arc::clone(seat));
    }

    /// A person as the store has it, which others have changed.
    pub(super) fn learn(&mut self, seat: &Arc<Seat>) {
        let person = place(seat.seq);
        self.redirects.remove(&person);
        self.file(person, seat.heard.iter().map(|heard| &*heard.statement));
        self.hold_all(seat);
        self.last = self.last.max(seat.seq);
        self.keep(seat);
    }

    /// The numbers of a person who may have lost one.
    fn hold_all(&mut self, seat: &Seat) {
        self.brief(place(seat.seq)).is_numbered = false;
        for number in &seat.numbers {
            self.hold(number, place(seat.seq), seat.gives_strong(number));
        }
    }

    /// Puts a person under the keys of statements.
    pub(super) fn file<'s>(&mut self, person: u32, statements: impl Iterator<Item = &'s Statement>) {
        statements.for_each(|statement| self.put(&statement.found, person));
    }

    pub(super) fn put(&mut self, found: &Found, person: u32) {
        found.keys.iter().for_each(|key| self.blocks.put(*key, person));
        if let Some(number) = found.uncut {
            self.uncut.entry(number).or_default().insert(person);
        }
        let brief = self.brief(person);
        brief.sound = brief.sound.and(found.sound);
        brief.is_loose |= found.is_loose;
    }

    pub(super) fn hold(&mut self, hash: &str, person: u32, is_strong: bool) {
        self.holders.insert(shorter(hash), person);
        self.brief(person).is_numbered |= is_strong;
    }

    pub(super) fn release(&mut self, hash: &str) {
        self.holders.remove(&shorter(hash));
    }

    /// A person who turned out to be another.
    pub(super) fn redirect(&mut self, old: u32, new: u32) {
        self.redirects.insert(old, new);
        self.seats.invalidate(&old);
        self.last = self.last.max(i64::from(old));
    }

    /// A batch was committed as the decision `turn`.
    pub(super) fn follow(&mut self, batch: &Batch<'_>, rules: &Rules, turn: i64) {
        let at = |person: PersonNo| place(batch.person(person).seq);
        for (person, number, _) in &batch.numbers {
            self.hold(&number.hash, at(*person), number.class == Class::Strong);
        }
        batch.handed.iter().flat_map(|(_, two)| two).for_each(|person| self.hold_all(batch.person(*person)));
        // A record that changed its word: what it said before is read from the store again.
        let mut stale: BTreeSet<u32> = batch.links.iter().filter(|link| link.is_known).map(|link| at(link.person)).collect();
        for moved in &batch.moves {
            self.file(at(moved.to), std::iter::once(&*moved.statement));
            stale.extend([at(moved.from), at(moved.to)]);
        }
        // A statement may have come and gone within the batch: the other routers read it among those that moved.
        for moved in batch.moves_on_file() {
            self.file(at(moved.from), std::iter::once(&*moved.statement));
        }
        for link in &batch.links {
            self.file(at(link.person), std::iter::once(&*link.statement));
        }
        let mut survivors = BTreeSet::new();
        for (retired, _) in batch.merges.iter().filter(|(retired, _)| !batch.seats[*retired as usize].is_new) {
            self.redirect(place(batch.seats[*retired as usize].seq), at(*retired));
            if survivors.insert(at(*retired)) {
                self.file(at(*retired), batch.person(*retired).heard.iter().map(|heard| &*heard.statement));
            }
        }
        let touched: BTreeMap<u32, &Seat> = batch.touched.iter().map(|person| (at(*person), batch.person(*person))).collect();
        for (person, seat) in touched {
            if stale.contains(&person) {
                self.seats.invalidate(&person);
            } else {
                let mut seat = Seat { is_new: false, ..seat.clone() };
                seat.settle(rules);
                self.seats.insert(person, Arc::new(seat));
            }
        }
        for (_, name) in batch.links.iter().filter_map(|link| link.statement.name) {
            *self.names.entry(name).or_default() += 1;
            *self.names.entry(0).or_default() += 1;
        }
        self.last = self.last.max(batch.last);
        self.turn = Some(turn);
    }

    /// Bytes of what is kept of every person, about: cold ones take no more.
    pub(super) fn bytes(&self) -> usize {
        // As in `Blocks::bytes`.
        let table = |entries: usize, size: usize| entries * (size + 1) * 3 / 2;
        let tables = table(self.holders.len() + self.names.len(), 16) + table(self.redirects.len(), 8);
        self.blocks.bytes() + size_of_val(self.briefs.as_slice()) + tables
    }
}

/// 96 bits of a hash in hex: no two numbers of a country have the same.
fn shorter(hash: &str) -> [u8; 12] {
    let half = hash.get(..32).and_then(|half| u128::from_str_radix(half, 16).ok()).unwrap_or_default();
    half.to_le_bytes().first_chunk().copied().unwrap_or_default()
}

/// A place of the store; there are not four billion persons.
pub(super) fn place(seq: i64) -> u32 {
    u32::try_from(seq).unwrap_or(u32::MAX)
}
