//! A record on file says something else than before. It stays with its person, unless the link rested on little and the news
//! speaks against it.

use std::sync::Arc;

use super::Batch;
use crate::identity::{
    Evidence,
    intent::{Ask, Decision, Known, Word},
    link::{PersonNo, score::Belief},
    lore::Statement,
    remark::{OTHER_NAME, OTHER_REFERENCE_NAME, TWO_NUMBERS},
    seat::Heard,
    standard::Standard,
    write::review_id,
};

/// Who has more different records is summed up once, at the end of the batch: one word more or less changes nothing beside so many.
const CROWD: usize = 256;

impl<'a> Batch<'a> {
    pub(super) fn by_news(&mut self, asked: Word<'a>, statement: &Arc<Statement>, known: &Known) -> Decision {
        let Some(before) = &known.statement else { return self.stay(asked, statement, known) };
        let (person, statement) = (self.root(known.person), self.lore.followed_by(&before.said, &asked));
        if self.speaks_of_a_child(asked, before, &statement) {
            return self.doubt(asked, &statement, (OTHER_REFERENCE_NAME, person, person));
        }
        let mut tied = if statement.said.covers(&before.said) { Vec::new() } else { self.tied(person, before) };
        let stays = tied.contains(&before.record.id) || self.sayers(person, before).any(|heard| heard.pinned);
        let links = self.links.len();
        let decision =
            match !stays && self.may_leave(&statement, person) && self.engine.leaves(person, &before.record, &statement.record) {
                true => self.by_evidence(asked, &statement, Some((before.record.id, person))),
                false => self.stay(asked, &statement, known),
            };
        // Else its word waits for a human.
        if self.links.len() > links {
            self.note_merges(asked);
            self.outdate(self.root(decision.person), before, asked, known);
            tied.extend(stays.then_some(statement.record.id));
            self.pin(self.root(person), &tied);
        }
        decision
    }

    /// What a record said before is not said of its person any more.
    fn outdate(&mut self, person: PersonNo, before: &Statement, asked: Word<'_>, known: &Known) {
        let seat = &mut self.seats[person as usize];
        seat.unhear(&before.id, asked.system.as_str(), known.remarks.contains(OTHER_NAME));
        // The engine must not have second thoughts about it, and has none among so many that may move.
        let is_fixed = before.record.id == 0 || self.engine.person(person).loose.len() > CROWD;
        if seat.heard.len() <= CROWD || !is_fixed {
            seat.settle(&self.lore.rules);
            self.engine.reseat(person, seat.linked());
        }
    }

    /// Whether a record gives its number again, now beside a birthday a generation away: a ward has put the baby into its mother's file.
    /// Believed, that would bring the baby's other records to her.
    fn speaks_of_a_child(&self, asked: Word<'_>, before: &Statement, now: &Statement) -> bool {
        let is_odd_now = before.number.is_some() && now.number.is_none() && asked.said.number == before.said.number;
        let (judge, before, now) = (&self.engine.judge, &*before.record, &*now.record);
        is_odd_now && judge.are_a_generation_apart(&judge.score(before, now, true), before, now)
    }

    fn stay(&mut self, asked: Word<'a>, statement: &Arc<Statement>, known: &Known) -> Decision {
        // In full a number may prove what it did not with fifteen digits.
        let number = |statement: &Statement| statement.number.as_ref().map(|number| (number.hash.clone(), number.class));
        let is_news = known.statement.as_deref().is_none_or(|before| number(before) != number(statement));
        match known.remarks.contains(OTHER_NAME) && !is_news {
            true => self.accept(asked, statement, (self.root(known.person), &[OTHER_NAME])),
            false => self.by_reference(asked, statement, (self.root(known.person), is_news)),
        }
    }

    /// The records that a home holds together before one of them tells of another: the rest have the old one still, and would look like
    /// a namesake's. Two that said the very same are one to the engine.
    fn tied(&self, person: PersonNo, before: &Statement) -> Vec<u64> {
        let is_shared = before.record.id != 0
            && self.sayers(person, before).map(|heard| heard.records).sum::<i64>() > 1
            && self.engine.judge.score(&*before.record, &*before.record, true).at_home;
        self.engine.at_home(person).chain(is_shared.then_some(before.record.id)).collect()
    }

    fn sayers(&self, person: PersonNo, statement: &Statement) -> impl Iterator<Item = &Heard> {
        self.person(person).heard.iter().filter(move |heard| heard.statement.id == statement.id)
    }

    fn pin(&mut self, person: PersonNo, records: &[u64]) {
        if records.is_empty() {
            return;
        }
        let heard = self.seats[person as usize].heard.iter_mut();
        for heard in heard.filter(|heard| records.contains(&heard.statement.record.id)) {
            heard.pinned = true;
            self.engine.pinned.insert(heard.statement.record.id);
            self.pins.insert((person, heard.statement.id.clone()));
            self.touched.insert(person);
        }
    }

    /// Another name, and a number that may be a slip or somebody else's, are for a human to judge.
    fn may_leave(&self, statement: &Statement, person: PersonNo) -> bool {
        let agrees = |person: PersonNo| self.engine.belief(&statement.record, person) != Belief::Clash;
        let is_own = || self.engine.has_another_number(&statement.record, person) && self.holder(statement).is_none_or(agrees);
        agrees(person) && (statement.number.is_none() || is_own())
    }

    /// The reference is believed before anything else.
    fn by_reference(
        &mut self,
        asked: Word<'a>,
        statement: &Arc<Statement>,
        (person, number_is_news): (PersonNo, bool),
    ) -> Decision {
        let agrees = self.engine.belief(&statement.record, person) != Belief::Clash;
        // Under a name that cannot be read it may have given a number that is another's.
        let has_number =
            !self.seats[person as usize].numbers.is_empty() || self.engine.has_another_number(&statement.record, person);
        let number = statement.number.as_ref().filter(|_| number_is_news);
        let doubt = match (number, self.holder(statement)) {
            (Some(_), Some(holder)) if holder != person => {
                if self.engine.belief(&statement.record, holder) == Belief::Clash {
                    let is_strong = statement.record.strong(self.engine.judge.number).is_some();
                    return match (agrees, has_number) {
                        (true, false) if is_strong => self.claim(asked, statement, [person, holder]),
                        // The holder may have it by the same mistake, as in a shifted column: first, which number is the record's?
                        (true, true) if self.gave_another(asked, statement) => {
                            self.doubt(asked, statement, (TWO_NUMBERS, person, person))
                        }
                        _ => self.doubt(asked, statement, (OTHER_NAME, person, holder)),
                    };
                }
                if has_number {
                    // Nobody is asked twice, and a number that a human has called a mistake gives the namesake nothing.
                    let is_mistake = self.renumbering(asked.standard, asked.id).is_some_and(|id| self.rejected.contains(&id));
                    return self.doubt(asked, statement, (TWO_NUMBERS, if is_mistake { person } else { holder }, person));
                }
                if !agrees || !self.engine.may_be_one(person, holder) {
                    let decision = self.doubt(asked, statement, (OTHER_REFERENCE_NAME, holder, person));
                    // A number overrules no human. Under the holder's name alone it is the holder's record, whoever has the reference.
                    let is_apart = agrees && self.engine.are_told_apart(person, holder);
                    return if is_apart { Decision { person, evidence: Evidence::Reference, ..decision } } else { decision };
                }
                self.engine.merge(holder, person);
                None
            }
            (Some(_), None) if has_number => Some(TWO_NUMBERS),
            (Some(_), None) if !agrees => Some(OTHER_REFERENCE_NAME),
            // The number is this person's, and so is the reference: the name may have changed.
            _ if !agrees && statement.number.is_some() => Some(OTHER_REFERENCE_NAME),
            _ => None,
        };
        match doubt {
            Some(reason) => self.doubt(asked, statement, (reason, person, person)),
            None if agrees => self.accept(asked, statement, (person, &[])),
            // A name may change; whether it did is for the number to say.
            None => Decision { person, evidence: Evidence::Reference, created: false, remarks: Vec::new() },
        }
    }

    /// The id of the question that a record on file raises by a number which its person does not hold.
    pub(in crate::identity) fn renumbering(&self, asked: &Standard, record: &str) -> Option<String> {
        let (number, seat) = (asked.evidence()?, self.person(self.by_reference.get(record)?.person));
        let is_news = !seat.numbers.contains(&number.hash);
        is_news.then(|| review_id(self.lore, &[TWO_NUMBERS, record, seat.key.as_str(), number.hash.as_str()]))
    }

    /// Whether the record is on file with another number than it gives now.
    fn gave_another(&self, asked: Word<'_>, statement: &Statement) -> bool {
        let before = self.by_reference.get(asked.id).and_then(|known| known.statement.as_ref()?.number.as_ref());
        before.is_some_and(|before| !statement.gives(&before.hash))
    }

    /// The record's news is its person's; the doubt that its number is another's may stay.
    fn accept(&mut self, asked: Word<'a>, statement: &Arc<Statement>, (person, doubts): (PersonNo, &[&'static str])) -> Decision {
        let person = self.root(person);
        let person = if doubts.is_empty() {
            let person = self.engine.follow(&statement.record, person);
            self.note_questions(asked, statement);
            self.keep_number(asked, statement, person);
            person
        } else {
            self.engine.follow(&statement.without_number(&self.lore.rules), person)
        };
        let by_number = asked.evidence().is_some() && doubts.is_empty();
        let evidence = if by_number { Evidence::Number } else { Evidence::Reference };
        self.link(asked, statement, person, (evidence.clone(), doubts, true));
        Decision { person, evidence, created: false, remarks: doubts.to_vec() }
    }

    /// Who had no number gives one that another holds, and is heard as a new record would be.
    fn claim(&mut self, asked: Word<'a>, statement: &Arc<Statement>, [person, holder]: [PersonNo; 2]) -> Decision {
        let instead = statement.number.as_ref().filter(|_| self.gave_another(asked, statement));
        let mut decision = self.accept(asked, statement, (person, &[OTHER_NAME]));
        self.reclaimed.extend(instead.map(|number| (decision.person, number.hash.clone())));
        self.note_questions(asked, statement);
        self.ask_about_number(asked, statement, [person, holder]);
        if self.dispute(asked, statement, person) {
            decision.remarks.clear();
        }
        decision
    }

    /// The record keeps its person and its word, and a human is asked. It is resolved to the first of the two.
    fn doubt(
        &mut self,
        asked: Word<'a>,
        statement: &Arc<Statement>,
        (reason, person, other): (&'static str, PersonNo, PersonNo),
    ) -> Decision {
        let statement = Arc::clone(statement);
        self.asks.push(Ask { reason, person, other, asked, statement, score: None, is_second_thought: false });
        let evidence = if reason == OTHER_NAME || person == other { Evidence::Reference } else { Evidence::Number };
        Decision { person, evidence, created: false, remarks: vec![reason] }
    }
}
