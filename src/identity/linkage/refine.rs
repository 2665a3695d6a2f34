//! Refinement passes over a whole index. They merge persons that stayed separate only because of the order of their records.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{
    engine::{Engine, Question, Reason, Verdict},
    keys,
    people::{PREFETCH_COUNT, PersonNo},
    profile::HasFields,
    record::Record,
    score::Score,
    value::{Kind, Phone, Value},
};

/// Maximum number of passes. Each merges the persons that the previous pass made similar.
const PASSES: usize = 6;
/// Blocking keys with more persons than this are too common to generate candidate pairs.
const MAX_BLOCK_SIZE: usize = 48;

/// Scores of the pairs of persons who may be the same, or would be but for their different ID numbers.
pub(super) type PairScores = FxHashMap<(PersonNo, PersonNo), Score>;
/// The candidates of each person, with their scores.
type Neighbours<'a> = FxHashMap<PersonNo, Vec<(PersonNo, &'a Score)>>;

impl Engine {
    /// Merges all pairs of persons that the match scores and vetoes allow, best first, in passes until nothing changes or the
    /// pass limit is reached. Returns the scores of the pairs that remain undecided.
    pub(super) fn refine(&mut self) -> PairScores {
        let mut scores = PairScores::default();
        let mut touched: Option<FxHashSet<PersonNo>> = None;
        for _ in 0..PASSES {
            for pairs in self.neighbours(touched.as_ref()).chunks(PREFETCH_COUNT / 2) {
                self.people.prefetch(pairs.iter().flat_map(|&(one, other)| [one, other]));
                for &(one, other) in pairs {
                    self.counts.comparisons += 1;
                    match self.open_score(one, other) {
                        Some(score) => scores.insert((one, other), score),
                        None => scores.remove(&(one, other)),
                    };
                }
            }
            scores.retain(|(one, other), score| {
                self.root(*one) == *one
                    && self.root(*other) == *other
                    && (score.two_numbers || self.verdict(score) != Verdict::Apart)
            });
            let merged = self.merge_best_first(&scores);
            if merged.is_empty() {
                break;
            }
            touched = Some(merged);
        }
        scores
    }

    /// Returns the match score of two persons, or `None` if they are clearly different and no later step needs the score. That
    /// is so for most pairs that share a blocking key.
    fn open_score(&self, one: PersonNo, other: PersonNo) -> Option<Score> {
        let score = self.scorer.score(self.people.profile(one), self.people.profile(other), true);
        let is_in_doubt = || score.zero_number.is_some() || self.is_doubtful(&score) || self.may_be_near_match(&score);
        (self.verdict(&score) != Verdict::Apart || (score.two_numbers && is_in_doubt())).then_some(score)
    }

    /// Returns the pairs of persons that share a blocking key. With `touched`, only pairs that include one of those persons.
    fn neighbours(&self, touched: Option<&FxHashSet<PersonNo>>) -> Vec<(PersonNo, PersonNo)> {
        let mut pairs = Vec::new();
        let mut list = Vec::new();
        for persons in self.blocks.lists().filter(|list| list.len() <= MAX_BLOCK_SIZE) {
            list.clear();
            list.extend(persons.iter().map(|person| self.root(*person)));
            list.sort_unstable();
            list.dedup();
            for (index, one) in list.iter().enumerate() {
                for other in &list[index + 1..] {
                    if touched.is_none_or(|touched| touched.contains(one) || touched.contains(other)) {
                        pairs.push((*one, *other));
                    }
                }
            }
        }
        pairs.sort_unstable();
        pairs.dedup();
        pairs
    }

    /// Merges the pairs of persons in `scores` that match unambiguously, highest score first, and returns the surviving
    /// persons.
    fn merge_best_first(&mut self, scores: &PairScores) -> FxHashSet<PersonNo> {
        let mut neighbours = Neighbours::default();
        let mut order: Vec<(PersonNo, PersonNo, &Score)> = Vec::new();
        for ((one, other), score) in scores.iter().filter(|(_, score)| self.verdict(score) != Verdict::Apart) {
            neighbours.entry(*one).or_default().push((*other, score));
            neighbours.entry(*other).or_default().push((*one, score));
            if self.verdict(score) == Verdict::Link {
                order.push((*one, *other, score));
            }
        }
        order.sort_unstable_by(|one, other| other.2.bits.total_cmp(&one.2.bits).then((one.0, one.1).cmp(&(other.0, other.1))));
        let mut survivors = FxHashSet::default();
        for (one, other, score) in order {
            let (left, right) = (self.root(one), self.root(other));
            if left == right
                || self.has_ambiguous_rival(one, right, score, &neighbours)
                || self.has_ambiguous_rival(other, left, score, &neighbours)
            {
                continue;
            }
            let score = self.scorer.score(&*self.person(left).profile, &*self.person(right).profile, true);
            let is_sure = self.verdict(&score) == Verdict::Link && !self.are_marked_different(left, right);
            if is_sure && !self.has_crossed_row_rival([left, right], &score) {
                survivors.insert(self.merge(left, right));
            }
        }
        survivors
    }

    /// Returns whether `one` and `other` share a phone number that no person outside `persons` has.
    pub(super) fn share_a_phone_alone(&self, one: &impl HasFields, other: &impl HasFields, persons: [PersonNo; 2]) -> bool {
        let Some(phone) = self.scorer.rules.of_kind(Kind::Phone) else { return false };
        let read = |value: &Value| if let Value::Phone(phone) = value { Some(*phone) } else { None };
        let theirs: Vec<Phone> = other.each(phone).filter_map(read).collect();
        let pairs = one.each(phone).filter_map(read).flat_map(|left| theirs.iter().flat_map(move |right| left.pairs(*right)));
        let shared: Vec<u64> = pairs.filter_map(|(left, right)| (left == right).then_some(left)).collect();
        shared.into_iter().any(|number| {
            let mut record = Record { id: 0, derived: 0, values: vec![None; self.scorer.rules.fields.len()] };
            record.values[phone] = Some(Value::Phone(Phone::of(number)));
            let mut found = Vec::new();
            keys::keys(&self.scorer.rules.keys, &record, &mut found);
            let mut persons_with_phone = found.iter().flat_map(|key| self.blocks.get(*key));
            !found.is_empty() && persons_with_phone.all(|person| persons.contains(&self.root(*person)))
        })
    }

    /// Returns whether merging `person` with `chosen` would be ambiguous. That is so if another candidate in `neighbours`
    /// matches `person` nearly as well, and cannot be the same person as `chosen`. `score` is the match score of `person` and
    /// `chosen`.
    fn has_ambiguous_rival(&self, person: PersonNo, chosen: PersonNo, score: &Score, neighbours: &Neighbours<'_>) -> bool {
        neighbours.get(&person).into_iter().flatten().any(|&(rival, other)| {
            let rival = self.root(rival);
            rival != chosen && rival != self.root(person) && self.is_ambiguous([score, other], [chosen, rival])
        })
    }

    /// Rescores a review question with all current data and returns whether it is still open. Later records may have shown
    /// that the two persons differ.
    fn is_still_open(&self, question: &mut Question) -> bool {
        if question.reason == Reason::NumberHeldByOtherName {
            return !self.people.have_two_numbers(self.root(question.person), self.root(question.other));
        }
        let [one, other] = [question.person, question.other].map(|person| &*self.person(self.root(person)).profile);
        question.score = self.scorer.score(one, other, true);
        match question.reason {
            Reason::TwoValidNumbers => self.is_doubtful(&question.score),
            _ => self.verdict(&question.score) != Verdict::Apart,
        }
    }

    /// Rebuilds the list of person pairs that need a review, highest score first, from the earlier entries that are still open
    /// and the undecided pairs in `scores`.
    pub(super) fn rebuild_questions(&mut self, scores: &PairScores) {
        let mut seen: FxHashSet<(PersonNo, PersonNo)> = FxHashSet::default();
        let mut questions = std::mem::take(&mut self.questions);
        questions.retain_mut(|question| self.is_still_open(question));
        for ((one, other), score) in scores {
            let reason = match (score.two_numbers, self.verdict(score)) {
                (true, _) if self.is_doubtful(score) => Reason::TwoValidNumbers,
                (false, Verdict::Link) => Reason::Ambiguous,
                (false, Verdict::Ask) => Reason::Uncertain,
                _ => continue,
            };
            questions.push(Question { reason, from_reconsideration: false, person: *one, other: *other, score: *score });
        }
        for question in &mut questions {
            let (one, other) = (self.root(question.person), self.root(question.other));
            (question.person, question.other) = (one.min(other), one.max(other));
        }
        // Keep the first question for each pair. Those raised during linking come first and have a more specific reason.
        questions.retain(|question| question.person != question.other && seen.insert((question.person, question.other)));
        questions.sort_unstable_by(|one, other| {
            let sort_key = |question: &Question| (question.reason, question.person, question.other);
            other.score.bits.total_cmp(&one.score.bits).then(sort_key(one).cmp(&sort_key(other)))
        });
        self.questions = questions;
    }
}
