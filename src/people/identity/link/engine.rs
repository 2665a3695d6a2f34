//! The linking engine: one record after the other finds its person, or becomes a new one.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    back::Moved,
    blocks::{Blocks, Near, Ranking},
    keys,
    model::Weights,
    people::{People, Person, PersonNo},
    record::Record,
    rules::Rules,
    score::{Belief, Judge, Score},
    value::Kind,
};

/// Persons with another strong number are compared when they share so many keys: who has two numbers may have two birthdays by them,
/// and then name, home and telephone are left.
pub const NEAR_ENOUGH: u32 = 3;

/// Why a human is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Reason {
    /// Evidence between the thresholds, or from the household only.
    Uncertain,
    /// Two persons fit and cannot both be it.
    Ambiguous,
    /// Two different valid numbers with much else in common.
    TwoValidNumbers,
    /// A number that somebody with another name holds.
    NumberHeldByOtherName,
}

impl Reason {
    /// The word in lists and files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Uncertain => "uncertain-match",
            Self::Ambiguous => "ambiguous",
            Self::TwoValidNumbers => "two-valid-numbers",
            Self::NumberHeldByOtherName => "number-held-by-other-name",
        }
    }
}

/// A question for a human: whether two persons are one.
#[derive(Debug, Clone)]
pub struct Question {
    pub reason: Reason,
    /// About persons who were known before, and not about the last record.
    pub is_second_thought: bool,
    pub person: PersonNo,
    pub other: PersonNo,
    pub score: Score,
}

/// How a record found its person.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// By a strong number and a compatible name.
    Number,
    /// By the weight of evidence.
    Evidence,
    /// Nobody fits.
    New,
}

/// The answer for one record.
#[derive(Debug, Clone, Copy)]
pub struct Linked {
    pub person: PersonNo,
    pub way: Way,
    /// The evidence, when it was weighed.
    pub score: Option<Score>,
}

/// What the engine did.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    pub records: u64,
    pub comparisons: u64,
    pub by_number: u64,
    pub by_evidence: u64,
    pub merges: u64,
}

/// The index in memory, and the rules by which it grows.
#[derive(Debug)]
pub struct Engine {
    pub judge: Judge,
    pub(super) people: People,
    pub(super) blocks: Blocks,
    /// Who holds a strong number.
    pub(super) holders: FxHashMap<u64, PersonNo>,
    /// How many records of a person give a number that somebody with another name holds.
    pub(super) claims: FxHashMap<(u64, PersonNo), u32>,
    /// Pairs that a human has told apart.
    pub(super) cannot: FxHashSet<(PersonNo, PersonNo)>,
    /// Pairs with two valid numbers about whom a human is asked already.
    pub(super) doubted: FxHashSet<(PersonNo, PersonNo)>,
    /// Records that stay with their persons, whatever comes.
    pub pinned: FxHashSet<u64>,
    pub questions: Vec<Question>,
    /// Records that went to another person since somebody looked.
    pub moves: Vec<Moved>,
    pub counts: Counts,
    /// Whether terms are counted as records come, and not before.
    pub counts_terms: bool,
    /// Whether it settles by itself whose a number is that two names give; else its caller brings each dispute.
    pub settles_disputes: bool,
    /// Persons of the whole index, when only a part of it is here.
    pub population: usize,
    keys: Vec<u64>,
    pub(super) near: Ranking,
}

impl Engine {
    pub fn new(rules: Rules, weights: Weights) -> Self {
        Self {
            blocks: Blocks::new(rules.decide.block),
            people: People::new(rules.of_kind(Kind::Number)),
            judge: Judge::new(rules, weights),
            holders: FxHashMap::default(),
            claims: FxHashMap::default(),
            cannot: FxHashSet::default(),
            doubted: FxHashSet::default(),
            pinned: FxHashSet::default(),
            questions: Vec::new(),
            moves: Vec::new(),
            counts: Counts::default(),
            counts_terms: true,
            settles_disputes: true,
            population: 0,
            keys: Vec::new(),
            near: Ranking::default(),
        }
    }

    /// The person that counts today for a place that was given out at any time.
    pub fn root(&self, person: PersonNo) -> PersonNo {
        self.people.root(person)
    }

    /// A person.
    pub fn person(&self, person: PersonNo) -> &Person {
        self.people.get(person)
    }

    /// Persons ever made; those merged since are among them.
    pub fn len(&self) -> usize {
        self.people.len()
    }

    pub fn is_empty(&self) -> bool {
        self.people.is_empty()
    }

    /// Bits that link at the present size of the index.
    pub fn threshold(&self) -> f32 {
        let decide = &self.judge.rules.decide;
        #[allow(clippy::cast_precision_loss, reason = "a logarithm of a count")]
        let growth = (self.people.len().max(self.population) as f32 / decide.population as f32).max(1.0).log2();
        decide.link + growth
    }

    /// Finds or makes the person of a record.
    pub fn link(&mut self, record: &Record) -> Linked {
        self.counts.records += 1;
        if self.counts_terms {
            self.judge.terms.count(&self.judge.rules, record);
        }
        let mut linked = self.find(record);
        if linked.way != Way::Number {
            let before = self.moves.len();
            self.reconsider(linked.person, record.id);
            let moved = self.moves[before..].iter().find(|moved| moved.record == record.id);
            linked.person = self.root(moved.map_or(linked.person, |moved| moved.to));
        }
        linked
    }

    fn find(&mut self, record: &Record) -> Linked {
        let strong = record.strong(self.judge.number);
        let holder = strong.and_then(|number| self.holders.get(&number).copied()).map(|holder| self.root(holder));
        if let Some(holder) = holder {
            return match self.judge.belief(record, self.people.profile(holder)) {
                Belief::Sure => self.by_number(record, holder),
                Belief::Slip if !self.fits_another(record, &[holder], Verdict::Link) => self.by_number(record, holder),
                // Whoever was born with the holder may be meant as well.
                Belief::Unread if !self.fits_another(record, &[holder], Verdict::Ask) => self.by_number(record, holder),
                Belief::Unread => self.by_evidence(record, None),
                Belief::Slip | Belief::Clash => self.by_clashing_number(record, holder, strong),
            };
        }
        self.by_evidence(record, strong)
    }

    /// The fast path.
    fn by_number(&mut self, record: &Record, holder: PersonNo) -> Linked {
        self.counts.by_number += 1;
        if self.people.profile(holder).covers(record) {
            self.people.change(holder, |profile| profile.absorb(record));
        } else {
            self.candidates(record);
            self.absorb(record, holder);
            self.join_neighbours(holder);
            self.reconsider(holder, record.id);
        }
        let holder = self.root(holder);
        self.people.get_mut(holder).records += 1;
        Linked { person: holder, way: Way::Number, score: None }
    }

    /// Whether somebody else fits so well without the number: then the number is a brother's, and the name no slip.
    fn fits_another(&mut self, record: &Record, than: &[PersonNo], least: Verdict) -> bool {
        self.candidates(record);
        let most = self.judge.rules.decide.compare;
        (0..self.near.ranked.len().min(most)).any(|place| {
            let person = self.near.ranked[place].person;
            self.counts.comparisons += 1;
            // A brother has a number of his own as a rule.
            let score = Score { two_numbers: false, ..self.judge.score(record, self.people.profile(person), false) };
            !than.contains(&person) && self.verdict(&score) >= least
        })
    }

    /// A number under another name is no evidence, and from now on nobody's by this record.
    fn by_clashing_number(&mut self, whole: &Record, holder: PersonNo, number: Option<u64>) -> Linked {
        let record = whole.without_number(self.judge.number);
        let asked = self.questions.len();
        let mut linked = self.by_evidence(&record, None);
        // The record may have shown that the two names are one person's.
        let holder = self.root(holder);
        if let Some(number) = number.filter(|_| linked.person != holder)
            && self.is_outvoted(number, holder, linked.person)
            && !self.fits_another(whole, &[holder, linked.person], Verdict::Link)
        {
            self.questions.truncate(asked);
            linked.person = self.merge(holder, linked.person);
        }
        if linked.person != self.root(holder) {
            // The better question about the same two.
            let at = self.questions.iter().skip(asked).position(|question| question.other == holder);
            if let Some(at) = at {
                self.questions.remove(asked + at);
            }
            let score = self.compare(&record, holder);
            self.ask(Reason::NumberHeldByOtherName, linked.person, holder, score);
            self.give_back(whole, holder, linked.person);
        }
        linked
    }

    pub(super) fn by_evidence(&mut self, record: &Record, strong: Option<u64>) -> Linked {
        self.candidates(record);
        let (best, doubt) = self.choose(record);
        let (person, way, score) = match best {
            Choice::Same(person, score) => (person, Way::Evidence, Some(score)),
            Choice::New => (self.create(), Way::New, None),
            Choice::Ask(reason, other, score) => {
                let person = self.create();
                self.ask(reason, person, other, score);
                (person, Way::New, Some(score))
            }
        };
        if let Some((other, score)) = doubt {
            self.doubted.insert((person.min(other), person.max(other)));
            self.ask(Reason::TwoValidNumbers, person, other, score);
        }
        if let Some(number) = strong {
            self.holders.insert(number, person);
        }
        if self.is_said_again(record, person) {
            return Linked { person, way, score };
        }
        self.absorb(record, person);
        self.people.get_mut(person).records += 1;
        if way == Way::Evidence {
            self.counts.by_evidence += 1;
            self.join_neighbours(person);
        }
        Linked { person: self.root(person), way, score }
    }

    pub(super) fn create(&mut self) -> PersonNo {
        self.people.add(Person::default())
    }

    pub(super) fn absorb(&mut self, record: &Record, person: PersonNo) {
        self.people.change(person, |profile| profile.absorb(record));
        self.keep_loose(record, person);
        for key in &self.keys {
            self.blocks.put(*key, person);
        }
    }

    /// Ranks the persons that share most, and rarest, keys with the record.
    pub(super) fn candidates(&mut self, record: &Record) {
        keys::keys(&self.judge.rules.keys, record, &mut self.keys);
        self.blocks.rank(&self.keys, |person| self.people.root(person), &mut self.near);
        let compared = self.near.ranked.iter().take(self.judge.rules.decide.compare);
        self.people.warm(compared.map(|near| near.person));
    }

    fn compare(&mut self, record: &Record, person: PersonNo) -> Score {
        self.counts.comparisons += 1;
        self.judge.score(record, self.people.profile(person), true)
    }

    /// The best of the candidates, if any is good enough; and who would be it but for another valid number: a slip that passed the check,
    /// or two numbers of one person.
    pub(super) fn choose(&mut self, record: &Record) -> (Choice, Option<(PersonNo, Score)>) {
        let most = self.judge.rules.decide.compare;
        let mut best: Option<(PersonNo, Score)> = None;
        let mut second: Option<(PersonNo, Score)> = None;
        let mut barred: Option<(PersonNo, Score)> = None;
        for place in 0..self.near.ranked.len().min(most) {
            let Near { shared, person, .. } = self.near.ranked[place];
            if shared < NEAR_ENOUGH && self.people.has_another_number(record, person) {
                continue;
            }
            let score = self.compare(record, person);
            if score.two_numbers {
                if barred.is_none_or(|(_, most)| score.bits > most.bits) {
                    barred = Some((person, score));
                }
            } else if best.is_none_or(|(_, most)| score.bits > most.bits) {
                second = best.replace((person, score));
            } else if second.is_none_or(|(_, most)| score.bits > most.bits) {
                second = Some((person, score));
            }
        }
        let choice = self.decide(best, second);
        let is_asked = matches!(choice, Choice::Ask(..));
        (choice, barred.filter(|(_, score)| !is_asked && self.is_doubtful(score)))
    }

    fn decide(&self, best: Option<(PersonNo, Score)>, second: Option<(PersonNo, Score)>) -> Choice {
        if let Some((person, score)) = best {
            let verdict = self.verdict(&score);
            if let (Verdict::Link, Some((other, there))) = (verdict, second)
                && self.is_as_likely([&score, &there], [person, other])
            {
                return Choice::Ask(Reason::Ambiguous, person, score);
            }
            match verdict {
                Verdict::Link => return Choice::Same(person, score),
                Verdict::Ask => return Choice::Ask(Reason::Uncertain, person, score),
                Verdict::Apart => {}
            }
        }
        Choice::New
    }

    /// Whether a rival fits as well as the chosen person, by their scores, and the two cannot both be it.
    pub(super) fn is_as_likely(&self, [best, other]: [&Score; 2], [chosen, rival]: [PersonNo; 2]) -> bool {
        (self.judge.is_rival(best, other) && self.are_two(chosen, rival))
            || self.may_be_either_twin([best, other], [chosen, rival])
    }

    /// Whether everything but the two valid numbers says that it is one person. With another home it is mostly a namesake, with
    /// another name and birthday a relative.
    pub(super) fn is_doubtful(&self, score: &Score) -> bool {
        let number = self.judge.number.map_or(0.0, |place| score.by_field[place].min(0.0));
        let is_other_day = self.judge.rules.of_kind(Kind::Date).is_some_and(|place| score.by_field[place] < 0.0);
        let is_other_name = self.judge.rules.of_kind(Kind::Name).is_some_and(|place| score.levels[place] != Some(0));
        let is_relative = score.other_veto || (is_other_day && is_other_name);
        !is_relative && !score.alone && score.bits - number >= self.threshold()
    }

    /// Whether a human has told two persons apart, or they have numbers that contradict and nothing else makes them one who has two.
    pub(super) fn are_two(&self, one: PersonNo, other: PersonNo) -> bool {
        let score = self.judge.score(self.people.profile(one), self.people.profile(other), true);
        self.are_told_apart(one, other) || (score.two_numbers || score.conflict) && !(score.at_home && self.is_doubtful(&score))
    }

    /// What a score comes to.
    pub(super) fn verdict(&self, score: &Score) -> Verdict {
        let decide = &self.judge.rules.decide;
        let link = self.threshold();
        if score.bits < decide.review + (link - decide.link) || score.two_numbers || score.nameless {
            return Verdict::Apart;
        }
        let sure = score.bits >= link && score.person >= decide.person && !(score.alone && score.bits < decide.alone);
        match sure && !score.vetoed && !score.lacks_need {
            true => Verdict::Link,
            // That two live together is no question, and neither is a birthday that two names or sexes have in common.
            false if score.person < decide.person / 2.0 || score.idle => Verdict::Apart,
            false => Verdict::Ask,
        }
    }

    fn ask(&mut self, reason: Reason, person: PersonNo, other: PersonNo, score: Score) {
        self.questions.push(Question { reason, is_second_thought: false, person, other, score });
    }

    /// How often a person was left out because a key was full.
    pub fn overflow(&self) -> u64 {
        self.blocks.overflow
    }

    /// Bytes of the index, about: profiles, keys, lists.
    pub fn bytes(&self) -> usize {
        let loose = |person: &Person| person.loose.iter().map(|record| size_of::<Record>() + record.bytes()).sum::<usize>();
        let profiles: usize = self.people.iter().map(|person| size_of::<Person>() + person.profile.bytes() + loose(person)).sum();
        profiles + self.blocks.bytes() + self.holders.len() * 13 * 3 / 2
    }
}

/// What a score comes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Apart,
    Ask,
    Link,
}

pub(super) enum Choice {
    Same(PersonNo, Score),
    Ask(Reason, PersonNo, Score),
    New,
}
