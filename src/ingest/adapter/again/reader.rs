//! Maps a batch that is read again and gives each of its records a fate, by what the hub has heard.

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};
use time::OffsetDateTime;

use db::{Error, Store};
use mapping::{MapRuntime, Row};
use model::{
    china::keyed_hash::KeyedHash,
    clock,
    event::{Event, EventId, Occurrence, Op},
};
use settings::keys::Keys;
use versions::latest;

use super::{
    heard::{Heard, Question, rivals::Rival},
    judge::{Beside, Fate, judge},
    order,
    parts::{Differs, Item, Missing, Parts},
};
use crate::{
    event::EventMaker,
    lift::{Before, Lifts, Place, Read},
    row_dead_letters::{DEAD_LETTER_ORIGIN_PREFIX, dead_letter_id, earlier_origins, file_level_origins},
    spec::{AdapterSpec, FileNameCache, SourceKind},
};
use sources::{Batch, FirstRead};

mod answers;
mod back;
mod missed;

/// Orders of earlier readings whose words are known as those of their rows.
const READINGS: i64 = 64;

/// The occurrence of what a reading sends on of a row.
fn again(event: &EventId, reading: &str, row: &Row) -> Occurrence {
    Occurrence::derive(event, &format!("again/{reading}/{}", row.origin))
}

fn records((parts, _): &(Parts, Vec<Vec<mapping::Mapped>>)) -> Vec<(Place, &Event)> {
    parts.items.iter().map(|item| ((item.row, item.output), &item.event)).collect()
}

/// Maps rows and judges what comes out, without any effect.
pub struct Reader {
    pub spec: Arc<AdapterSpec>,
    pub store: Store,
    pub keys: Keys,
    /// Id of the reading: what it sends on has occurrences of its own, the same after a crash.
    id: String,
    /// Ids of the readings of the system so far.
    readings: Vec<String>,
    deliver: bool,
    maker: EventMaker,
    hash: KeyedHash,
    runtime: MapRuntime,
}

impl Reader {
    pub fn new(spec: Arc<AdapterSpec>, store: Store, keys: Keys, id: &str, deliver: bool) -> Self {
        let hash = KeyedHash::new(&keys.hmac);
        let (maker, runtime) = (EventMaker::from_keys(spec.slug.clone(), &keys), MapRuntime::new(&hash, clock::now()));
        Self { spec, store, keys, id: id.to_owned(), readings: Vec::new(), deliver, maker, hash, runtime }
    }

    pub async fn read(&mut self, batch: &Batch) -> Result<Parts, Error> {
        let (mut parts, outputs) = self.lifted(batch).await?;
        if batch.first_read.is_some() && self.readings.is_empty() {
            let orders = order::list(&self.store, Some(self.spec.slug.as_str()), READINGS).await?;
            self.readings = orders.into_iter().map(|order| order.id).collect();
            self.readings.dedup();
        }
        let is_overtaken = batch.first_read.is_some_and(|first| first.is_overtaken);
        let letters: Vec<Vec<String>> = batch.rows.iter().map(|row| self.letters_of(row)).collect();
        let questions: Vec<Question<'_>> = parts
            .items
            .iter()
            .map(|item| Question {
                first: item.first.as_str(),
                event: &item.event,
                object: &item.object,
                is_out_of_turn: is_overtaken || batch.rows[item.row].origin.starts_with(DEAD_LETTER_ORIGIN_PREFIX),
            })
            .collect();
        let ids = letters.iter().flatten().map(String::as_str);
        let mut heard = Heard::look_up(&self.store, &self.keys, &self.id, &questions, ids).await?;
        match batch.first_read {
            Some(first) if is_overtaken => heard.yield_to_later(first.at),
            Some(_) => {
                let ties = heard.unheard_ties(&self.store, &questions).await?;
                let rivals = self.rivals(ties, &parts.items, batch);
                heard.date(&self.store, rivals).await?;
            }
            None => {}
        }
        heard.awaited = answers::awaited(&self.store, &mut parts.items, &heard).await?;
        let lists = self.lists(batch, &parts.items, &outputs, &heard).await?;
        for item in &mut parts.items {
            self.bring_back(item, &outputs, &batch.rows[item.row], &heard, &lists);
            let replaced = self.judge(item, batch, &letters[item.row][0], &mut heard, &mut parts.missing);
            parts.replaced.extend(replaced);
            // What a list has deleted, the next one brings back.
            if item.differs == Differs::Back && heard.last(&item.object).is_some_and(|last| lists.missed.has(&item.object, last))
            {
                item.differs = Differs::No;
            }
        }
        let refused: FxHashSet<usize> = parts.refused.iter().map(|(row, _)| *row).collect();
        let good = letters.iter().enumerate().filter(|(row, _)| !refused.contains(row)).flat_map(|(_, ids)| ids);
        parts.over = good.filter(|id| heard.letters.contains_key(*id)).cloned().collect();
        let strange = refused.iter().map(|row| &letters[*row][0]).filter(|id| !heard.letters.contains_key(*id));
        parts.missing.extend(strange.map(|id| Missing { place: id.clone(), object: String::new() }));
        if batch.load.is_some() {
            self.note(batch, &mut parts, &outputs);
        }
        Ok(parts)
    }

    async fn lifted(&mut self, batch: &Batch) -> Result<(Parts, Vec<Vec<mapping::Mapped>>), Error> {
        let now = batch.first_read.map_or_else(clock::now, FirstRead::clock);
        let (spec, hash, store) = (Arc::clone(&self.spec), self.hash.clone(), self.store.clone());
        let read = Read { spec: &spec, hash: &hash, batch, now };
        read.lifted(&store, |lifts| self.map(batch, now, lifts), records).await
    }

    fn map(&mut self, batch: &Batch, now: OffsetDateTime, lifts: &Lifts) -> (Parts, Vec<Vec<mapping::Mapped>>) {
        let today = clock::iso_date(clock::today());
        self.runtime.set_clock(now);
        let (mut parts, mut all) = (Parts::default(), Vec::new());
        let mut name = FileNameCache::default();
        for (number, row) in batch.rows.iter().enumerate() {
            match lifts.map(&self.spec, &self.maker, &mut self.runtime, &mut name, number, row) {
                Ok((outputs, before)) => {
                    all.push(if batch.load.is_some() { outputs.clone() } else { Vec::new() });
                    parts.items.extend(outputs.into_iter().map(|output| self.item(output, row, number, &today, &before)));
                }
                Err(faults) => {
                    all.push(Vec::new());
                    parts.refused.push((number, faults));
                }
            }
        }
        (parts, all)
    }

    fn item(&self, output: mapping::Mapped, row: &Row, number: usize, today: &str, before: &Before) -> Item {
        let (index, mut event) = (output.index, self.maker.make(output, row, today));
        let occurrence = again(before.id(index).unwrap_or(&event.id), &self.id, row);
        let first = std::mem::replace(&mut event.occurrence, occurrence);
        Item {
            object: event.object_id(),
            event,
            fate: Fate::Quiet,
            repeats: false,
            doubted: false,
            differs: Differs::No,
            first,
            turn: None,
            row: number,
            output: index,
        }
    }

    /// The occurrences that the row of a record would have given an event, at its first reading and at the later ones.
    fn occurrences(&self, event: &EventId, row: &Row, output: usize) -> Vec<Occurrence> {
        self.readings
            .iter()
            .map(|reading| again(event, reading, row))
            .chain([self.maker.occurrence(event, row, output)])
            .collect()
    }

    fn rivals(&self, ties: Vec<(usize, EventId)>, items: &[Item], batch: &Batch) -> Vec<Rival> {
        let rival = |(place, event): (usize, EventId)| {
            let item = &items[place];
            let of_row = self.occurrences(&event, &batch.rows[item.row], item.output);
            Rival { object: item.object.clone(), event, of_row }
        };
        ties.into_iter().map(rival).collect()
    }

    /// The letters that a row may have: its own first, then those of its file.
    fn letters_of(&self, row: &Row) -> Vec<String> {
        let mut origins = vec![row.origin.clone()];
        if self.spec.kind == SourceKind::File {
            origins.extend(file_level_origins(&row.origin));
            origins.extend(earlier_origins(&row.origin));
        }
        origins.iter().map(|origin| dead_letter_id(&self.spec.slug, &row.object, origin)).collect()
    }

    /// Decides the fate of a record; the letters of rejected records whose place it takes.
    fn judge(&self, item: &mut Item, batch: &Batch, letter: &str, heard: &mut Heard, missing: &mut Vec<Missing>) -> Vec<String> {
        let (event, row, read_at) = (&item.event, &batch.rows[item.row], batch.first_read.map(|first| first.at));
        let letter = heard.letters.get(letter);
        let rejected = heard.rejected.day_before(&item.object, event).cloned();
        let replaced = heard.rejected.replace(&item.object, event);
        item.turn = letter.filter(|_| row.origin.starts_with(DEAD_LETTER_ORIGIN_PREFIX)).map(|letter| letter.place);
        let filed = item.turn.filter(|turn| heard.came_after(&item.object, *turn)).map(|_| 0);
        // A row may take back what it said itself, whenever the router heard that.
        let of_row = |id: &EventId| self.occurrences(id, row, item.output);
        let (last, has_arrived) = (heard.last(&item.object), heard.has_arrived(item.first.as_str()));
        // What was heard and is not the last word came before that, though its file may have been noted later.
        let read = read_at.map(|at| if has_arrived && last.is_some_and(|last| !last.own) { 0 } else { at });
        let filed = filed.or_else(|| read.filter(|_| !heard.came_as(&item.object, of_row)));
        let beside = Beside {
            heard: has_arrived,
            mended: letter.is_some() || rejected.is_some(),
            filed,
            followed: batch.first_read.is_some_and(|first| !first.is_overtaken),
            deliver: self.deliver,
            moved: last.is_some_and(|last| event.moves_from(last.area)),
            answers: event.is_bank_answer(),
            awaited: event.is_bank_answer() && heard.awaited.contains(&item.object),
            bare: last.is_some_and(|last| last.bare) && latest::keeps(event),
        };
        item.fate = match heard.has_arrived(event.occurrence.as_str()) {
            true => Fate::Counted,
            false => judge(last, (event.sequence, &event.content_key()), beside),
        };
        item.repeats = last.is_some_and(|last| last.is_repeated_by(event) && last.sequence <= event.sequence);
        item.differs = match last.filter(|last| !last.is_repeated_by(event)) {
            Some(last) if last.sequence < event.sequence && !beside.heard && !beside.mended => Differs::Newer,
            Some(last) if last.sequence > event.sequence && last.said.starts_with("upsert:") => Differs::Older,
            Some(last)
                if last.sequence > event.sequence && last.said.starts_with("delete:") && event.op() == Some(Op::Upsert) =>
            {
                Differs::Back
            }
            _ => Differs::No,
        };
        if let Some(day) = heard.half_routed(item.first.as_str()).filter(|_| item.fate != Fate::Counted) {
            item.resume(day);
        }
        let event = &mut item.event;
        if item.fate == Fate::Late && last.is_some_and(|last| last.sequence == event.sequence && !last.is_repeated_by(event)) {
            // To the router the later of two words of one moment is news.
            event.sequence = event.sequence.saturating_sub(1);
        }
        item.doubted = heard.is_doubted(&item.object);
        if last.is_none() && !beside.heard && !beside.mended {
            missing.push(Missing { place: item.first.as_str().to_owned(), object: item.object.clone() });
        }
        // It takes the place of what was refused in the books of that day.
        if let Some(day) = letter.map(|letter| &letter.bookdate).or(rejected.as_ref()) {
            event.bookdate.clone_from(day);
        }
        heard.goes_on(&item.object, event, item.fate, read_at.unwrap_or_default());
        replaced
    }

    /// A row that is there and is not read counts as one that is refused: what it became before is not gone.
    pub(super) fn note_present(&self, object: &str, batch: &Batch, parts: &mut Parts) {
        let key = self.spec.object(object).map_or(&[][..], |object| &object.key);
        for data in &batch.present {
            parts.notes.unmapped(&self.hash, key, data);
        }
    }

    /// A full list marks all that it has; else only what goes on, and is or repeats the last word, is known from now on.
    fn note(&self, batch: &Batch, parts: &mut Parts, outputs: &[Vec<mapping::Mapped>]) {
        let refused: FxHashMap<usize, _> = parts.refused.iter().map(|(row, faults)| (*row, faults)).collect();
        let full = batch.load.as_ref().is_some_and(|load| load.full.is_some());
        let news: FxHashSet<usize> = parts.items.iter().filter(|item| item.fate == Fate::News).map(|item| item.row).collect();
        // Without the time of its repeat a key would vanish from the list that has it; what went on before a crash has no key yet.
        let repeats = parts.items.iter().filter(|item| item.repeats && matches!(item.fate, Fate::Late | Fate::Counted));
        let repeats: FxHashSet<(usize, usize)> = repeats.map(|item| (item.row, item.output)).collect();
        for (number, row) in batch.rows.iter().enumerate() {
            let key = self.spec.object(&row.object).map_or(&[][..], |object| &object.key);
            if let Some(faults) = refused.get(&number) {
                parts.notes.rejected(&self.hash, key, &row.data, faults);
            } else if full || news.contains(&number) {
                parts.notes.mapped(&self.hash, key, row, &outputs[number]);
            } else {
                // Another record of the row may have been deleted since.
                for output in outputs[number].iter().filter(|output| repeats.contains(&(number, output.index))) {
                    parts.notes.mapped(&self.hash, key, row, std::slice::from_ref(output));
                }
            }
        }
    }
}
