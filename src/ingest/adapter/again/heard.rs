//! What the hub has heard of records already, asked once for a batch.

mod rejected;
pub(super) mod rivals;

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};

use super::judge::{Fate, Word};
use db::{Arg, Error, Store};
use dead_letters::json_ids;
use ledger::line;
use model::event::{Event, EventId, Occurrence};
use rejected::Rejected;
use settings::keys::Keys;
use versions::latest::{self, WITHOUT_BODY};

/// What was counted with less than this has a time in milliseconds, and no turn.
const FIRST_TURN: i64 = 1_000_000_000_000_000;

/// A record of the batch: its occurrence at the first reading, and what is said now.
pub struct Question<'a> {
    pub first: &'a str,
    pub event: &'a Event,
    pub object: &'a str,
    /// What came after its row may not follow it now: it comes out of its letter, or its file was overtaken.
    pub is_out_of_turn: bool,
}

/// The letter of a row.
pub struct Filed {
    pub bookdate: String,
    /// Its turn: when its row came, in nanoseconds since 1970.
    pub place: i64,
}

/// What is known of the records and rows of a batch.
#[derive(Default)]
pub struct Heard {
    arrived: FxHashSet<String>,
    /// Occurrences that a lane has counted and no router, each with its day of the books.
    early: FxHashMap<String, String>,
    words: FxHashMap<String, Word>,
    /// Objects of which a word waits for the end of this reading, and when its file was first read.
    doubted: FxHashMap<String, i64>,
    pub rejected: Rejected,
    /// Event and occurrences of the last word, where another one of the same moment has to be held against it.
    came: FxHashMap<String, (EventId, Vec<String>)>,
    /// The turn of that word: when it was handed over last or, if that is not known, heard.
    turns: FxHashMap<String, i64>,
    /// Open letters of rows, by id.
    pub letters: FxHashMap<String, Filed>,
    /// Payments whose only word is their line.
    pub awaited: FxHashSet<String>,
}

/// Under which occurrence the event of a row of the ledger came.
pub fn occurrence_of(line: &line::LedgerRow) -> Option<String> {
    line.body_json()["occurrence"].as_str().map(str::to_owned)
}

/// The event of the last word of each object.
async fn last_events(store: &Store, objects: Vec<&str>) -> Result<FxHashMap<String, String>, Error> {
    if objects.is_empty() {
        return Ok(FxHashMap::default());
    }
    let sql = "SELECT object_id, event_id FROM fence WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[json_ids(objects.into_iter()).into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
}

impl Heard {
    /// `reading` is the id of this reading, `rows` are the ids that the letters of its rows would have.
    pub async fn look_up(
        store: &Store,
        keys: &Keys,
        reading: &str,
        questions: &[Question<'_>],
        rows: impl Iterator<Item = &str>,
    ) -> Result<Self, Error> {
        let mut heard = Self::default();
        heard.rows(store, rows).await?;
        let asked = questions
            .iter()
            .map(|one| json!([one.first, one.event.occurrence.as_str(), one.object, one.event.partitionkey.as_str()]));
        let asked = Value::Array(asked.collect()).to_string();
        let zero = "CAST(0 AS BIGINT)";
        let sql = format!(
            "SELECT CASE WHEN state = 'early' THEN state ELSE 'arrived' END, occurrence, bookdate, {zero}, {zero} FROM arrival \
             WHERE occurrence IN (SELECT value ->> 0 FROM {{rows}} UNION SELECT value ->> 1 FROM {{rows}}) \
             UNION ALL SELECT CASE WHEN {WITHOUT_BODY} THEN 'bare' ELSE 'word' END, object_id, said, sequence, county \
             FROM fence WHERE object_id IN (SELECT value ->> 2 FROM {{rows}}) \
             UNION ALL SELECT CASE WHEN doubt = '' THEN 'own' ELSE 'doubted' END, object_id, said, sequence, read_at FROM reread_word \
             WHERE id = $2 AND object_id IN (SELECT value ->> 2 FROM {{rows}}) \
             UNION ALL SELECT DISTINCT 'rejected', partition_key, '', {zero}, {zero} FROM dead \
             WHERE partition_key IN (SELECT value ->> 3 FROM {{rows}}) AND stage = 'route' AND state = 'rejected'"
        );
        let mut rejected = FxHashSet::default();
        for row in store.read(&sql, &[asked.into(), reading.into()]).await? {
            let (kind, name) = (row.text(0), row.text(1));
            match kind.as_str() {
                "arrived" => drop(heard.arrived.insert(name)),
                "early" => drop(heard.early.insert(name, row.text(2))),
                "rejected" => drop(rejected.insert(name)),
                kind => {
                    if kind == "doubted" {
                        heard.doubted.insert(name.clone(), row.int(4));
                    }
                    let (own, bare) = (!matches!(kind, "word" | "bare"), kind == "bare");
                    let (at, area) = if own { (row.int(4), 0) } else { (0, row.int(4)) };
                    heard.word(name, Word { said: row.text(2), sequence: row.int(3), at, own, bare, area });
                }
            }
        }
        heard.set_aside_again(store, questions).await?;
        if !rejected.is_empty() {
            let objects: FxHashSet<&str> = questions.iter().map(|one| one.object).collect();
            heard.rejected = Rejected::look_up(store, keys, &rejected, &objects).await?;
        }
        // These have no other order than that in which they were heard: one whose arrival is forgotten would be taken for the later word.
        let unordered = questions.iter().filter(|one| heard.tie(one).is_some() || heard.is_early_answer(one));
        let unheard = unordered.filter(|one| !heard.has_arrived(one.first)).map(|one| one.event.id.as_str().to_owned()).collect();
        heard.arrived.extend(line::archived_occurrences(store, unheard).await?);
        let out_of_turn =
            questions.iter().filter(|one| one.is_out_of_turn && heard.tie(one).is_some()).map(|one| one.object).collect();
        let events = last_events(store, out_of_turn).await?;
        let objects: FxHashMap<String, String> = events.into_iter().map(|(object, event)| (event, object)).collect();
        let lines = line::received(store, objects.keys()).await?;
        heard.moments(store, &objects, lines).await?;
        Ok(heard)
    }

    /// A replay takes the first occurrence of a record out of `arrival`. One that was parked once more, and perhaps given up, has
    /// arrived all the same.
    async fn set_aside_again(&mut self, store: &Store, questions: &[Question<'_>]) -> Result<(), Error> {
        let unheard: Vec<&str> =
            questions.iter().filter(|one| !self.has_arrived(one.first)).map(|one| one.event.id.as_str()).collect();
        if unheard.is_empty() {
            return Ok(());
        }
        let sql = "SELECT event_id, occurrence, state FROM dead WHERE event_id IN (SELECT value ->> 0 FROM {rows}) \
                   AND COALESCE(stage = 'route', FALSE)";
        let letters = store.read(sql, &[json_ids(unheard.into_iter()).into()]).await?;
        let aside = letters.iter().filter(|row| !matches!(row.str(2), "replayed" | "rejected"));
        let aside: FxHashSet<&str> = aside.map(|row| row.str(0)).collect();
        self.arrived.extend(letters.iter().filter(|row| aside.contains(row.str(0))).map(|row| row.text(1)));
        Ok(())
    }

    /// The last word, if a record says something else of the same moment.
    fn tie(&self, one: &Question<'_>) -> Option<&Word> {
        self.last(one.object).filter(|last| last.sequence == one.event.sequence && !last.is_repeated_by(one.event))
    }

    /// Whether it is a bank's answer that is dated before the last word, which the router may put behind that.
    fn is_early_answer(&self, one: &Question<'_>) -> bool {
        one.event.is_bank_answer() && self.last(one.object).is_some_and(|last| last.sequence > one.event.sequence)
    }

    /// To a file that was first read at `read_at`, what waits of a later one has been said: objects are read one after the other,
    /// and its rows must not take that back.
    pub fn yield_to_later(&mut self, read_at: i64) {
        for (object, at) in self.doubted.iter().filter(|(_, at)| **at > read_at) {
            if let Some(word) = self.words.get_mut(object) {
                *word = Word { sequence: word.sequence, at: *at, own: true, ..Word::default() };
            }
        }
    }

    /// When the last word of each object was heard, by what the routers counted of its event. `objects` are by their events.
    async fn moments(
        &mut self,
        store: &Store,
        objects: &FxHashMap<String, String>,
        lines: Vec<line::LedgerRow>,
    ) -> Result<(), Error> {
        if lines.is_empty() {
            return Ok(());
        }
        let occurrences: Vec<String> = lines.iter().filter_map(occurrence_of).collect();
        let sql = "SELECT occurrence, at FROM push_counted WHERE occurrence IN (SELECT value ->> 0 FROM {rows}) AND at >= $2";
        let counted = store.read(sql, &[Arg::rows(occurrences), FIRST_TURN.into()]).await?;
        let turns: FxHashMap<String, i64> = counted.iter().map(|row| (row.text(0), row.int(1))).collect();
        for line in lines {
            let Some(object) = objects.get(&line.event_id) else { continue };
            if let Some(word) = self.words.get_mut(object).filter(|word| !word.own) {
                word.at = word.at.max(line.at);
                let came = self.came.entry(object.clone()).or_insert_with(|| (line.event_id.as_str().into(), Vec::new()));
                let (occurrence, heard) = (occurrence_of(&line), line.at.saturating_mul(1_000_000));
                let turn = occurrence.as_ref().and_then(|one| turns.get(one)).copied().unwrap_or(heard);
                came.1.extend(occurrence);
                let last = self.turns.entry(object.clone()).or_default();
                *last = turn.max(*last);
            }
        }
        Ok(())
    }

    /// Whether the last word of an object, of the same moment as a row in its letter, came after the turn of that row.
    pub fn came_after(&self, object: &str, turn: i64) -> bool {
        self.last(object).is_some_and(|last| !last.own) && self.turns.get(object).is_some_and(|last| *last > turn)
    }

    /// Whether the last word of an object came as one of the occurrences that a row would have given its event.
    pub fn came_as(&self, object: &str, of: impl Fn(&EventId) -> Vec<Occurrence>) -> bool {
        let Some((event, came)) = self.came.get(object).filter(|_| self.last(object).is_some_and(|last| !last.own)) else {
            return false;
        };
        of(event).iter().any(|one| came.iter().any(|came| came == one.as_str()))
    }

    /// What this reading said itself may not have come to the router yet.
    fn word(&mut self, object: String, word: Word) {
        let word = Word { said: latest::strip_redelivery_marker(&word.said).to_owned(), ..word };
        let newer = |before: &Word| word.sequence > before.sequence || (word.sequence == before.sequence && word.own);
        if !word.said.is_empty() && self.words.get(&object).is_none_or(newer) {
            self.words.insert(object, word);
        }
    }

    async fn rows(&mut self, store: &Store, ids: impl Iterator<Item = &str>) -> Result<(), Error> {
        let sql = "SELECT id, bookdate, place FROM dead WHERE id IN (SELECT value ->> 0 FROM {rows}) \
                   AND COALESCE(state = 'rejected' AND stage IN ('decode', 'map'), FALSE)";
        let found = store.read(sql, &[json_ids(ids).into()]).await?;
        self.letters = found.iter().map(|row| (row.text(0), Filed { bookdate: row.text(1), place: row.int(2) })).collect();
        Ok(())
    }

    /// Notes what becomes of a record, for those behind it in the batch.
    pub fn goes_on(&mut self, object: &str, event: &Event, fate: Fate, at: i64) {
        match fate {
            Fate::News => {
                let word =
                    Word { sequence: event.sequence, said: event.content_key(), own: true, at, bare: false, area: event.area() };
                self.words.insert(object.to_owned(), word);
            }
            Fate::Doubt => drop(self.doubted.insert(object.to_owned(), at)),
            Fate::Quiet | Fate::Late | Fate::Counted => {}
        }
    }

    /// Whether a word of an object waits for the end of this reading.
    pub fn is_doubted(&self, object: &str) -> bool {
        self.doubted.contains_key(object)
    }

    pub fn has_arrived(&self, occurrence: &str) -> bool {
        self.arrived.contains(occurrence)
    }

    /// The day of the books of a record that some receiver has, and that no router has committed: after a restore none will.
    pub fn half_routed(&self, occurrence: &str) -> Option<&String> {
        self.early.get(occurrence)
    }

    /// The last word of an object.
    pub fn last(&self, object: &str) -> Option<&Word> {
        self.words.get(object)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use model::{clock, event::event::placeholder_event};

    /// Replayed too early and then discarded, it was missed by the audit and delivered by the next reading.
    #[tokio::test]
    async fn a_record_that_was_given_up_after_a_replay_has_arrived() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let event = placeholder_event(b"");
        let object = event.object_id();
        let asked = ["first", "elsewhere"].map(|first| Question { first, event: &event, object: &object, is_out_of_turn: false });
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
                   faults, body, at, note, place) VALUES ($1, $2, 'route', '', '', $3, $1, '', '', '', '', '', '', 1, '', 1)";
        for (occurrence, state, has_arrived) in [("first", "replayed", false), ("replay", "discarded", true)] {
            store.write(sql, &[occurrence.into(), state.into(), event.id.as_str().into()]).await.unwrap();
            let heard = Heard::look_up(&store, &keys, "reading", &asked, std::iter::empty()).await.unwrap();
            assert_eq!((heard.has_arrived("first"), heard.has_arrived("elsewhere")), (has_arrived, false), "{state}");
        }
    }

    /// After `retention.receipts` a return that the bank had put right was the last word again.
    #[tokio::test]
    async fn an_early_answer_that_the_archive_has_has_arrived() {
        use ledger::{Entry, Kind, archive, chain::Chain};
        let (dir, keys) = (tempfile::tempdir().unwrap(), Keys::dry_run());
        let store = Store::scratch(dir.path()).await.unwrap().with_archive(Arc::new(archive::Folder(dir.path().join("archive"))));
        let event = Event::new(
            "toy",
            placeholder_event(b"").id,
            "assistance-payment",
            json!({ "status": "RETURNED", "return_code": "1001" }),
        );
        let (mut chain, mut tx) = (Chain::open(&store, "router.0", Arc::clone(&keys.ledger)).await.unwrap(), store.draft());
        chain.append(&mut tx, &[Entry::of(Kind::Received, &event, json!({ "occurrence": "first" }))]).await.unwrap();
        tx.commit().await.unwrap();
        let (later, cancel) = (clock::millis() + 400 * clock::DAY_MS, tokio_util::sync::CancellationToken::new());
        assert_eq!(archive::close::close(&store, &keys, later, &cancel).await.unwrap(), 1);
        let object = event.object_id();
        let sql = "INSERT INTO fence (object_id, sequence, said, event_id) VALUES ($1, $2, 'upsert:paid', 'later')";
        store.write(sql, &[object.as_str().into(), (event.sequence + 2).into()]).await.unwrap();
        let asked = [Question { first: "first", event: &event, object: &object, is_out_of_turn: false }];
        assert!(Heard::look_up(&store, &keys, "reading", &asked, std::iter::empty()).await.unwrap().has_arrived("first"));
    }
}
