//! Attempts: finding the record that crashes the process.
//!
//! The count is our own and lives in the store, since brokers count differently. Only redelivered messages are counted,
//! so those that arrive once cost nothing. A message on its third attempt is first tried in a child process: if the child dies,
//! that message is the culprit and is parked; its neighbours, which only happened to be in flight, go on.
//!
//! What kills the process beyond the child's sight is found by handling ever smaller parts of the batch, down to single
//! messages that are counted while they are in hand. Every part that comes through is settled and the next may be twice as large, so a
//! hub that is killed from outside, however often, convicts nobody and is soon at its pace again.

pub mod probe;
#[cfg(test)]
mod tests;
pub(crate) mod work;

use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::json;

use base::{
    error::{Code, Fault},
    telemetry::{record, stage::Stage},
};
use bus::Received;
use people::identity::keys::WRONG_KEY;
use store::{Error, Store, process, sealed::SEALED};

/// The record made the process, or the child that tried it, die; it is parked.
pub const CRASHES: Code = Code::new(5302);

/// The attempt that is tried in a child process first.
const SUSPECT: i64 = 3;
/// From this attempt on a child has nothing more to say, and parts get smaller: attempts and most messages of the first part.
const SMALLER: [(i64, usize); 3] = [(6, 64), (9, 8), (12, 1)];
/// How often a single message may be in hand when the process dies.
const GIVE_UP: i64 = 10;

/// One consumer's memory of what made a process die.
///
/// After a death adapters and routers send again what was not yet known to have arrived: the same message comes as a new one
/// beside the old one that comes again. So those that were convicted stay suspect, however they come.
pub struct Watch {
    store: Store,
    stage: &'static str,
    child: Option<probe::Child>,
    convicted: FxHashSet<String>,
    /// The message that was in hand alone when the store failed by no fault of it, and whose count could not be taken back.
    excused: Option<String>,
}

impl Watch {
    /// Reads what was convicted at this stage before.
    pub async fn open(store: &Store, stage: &'static str, child: Option<&probe::Child>) -> Result<Self, Error> {
        let rows = store.read("SELECT message_id FROM attempt WHERE stage = $1", &[convicted(stage).into()]).await?;
        let convicted = rows.iter().map(|row| row.text(0)).collect();
        Ok(Self { store: store.clone(), stage, child: child.cloned(), convicted, excused: None })
    }

    /// Whether the record in hand is not to blame. What cannot be opened may be damaged, and then stops only its record; while keys
    /// are changed it is sealed with newer ones, and the record waits until this process is started again.
    async fn excuses(&self, error: &Error) -> bool {
        if matches!(error, Error::Unfit(fault) if [SEALED, WRONG_KEY].contains(&fault.code)) {
            return process::list(&self.store).await.ok().is_none_or(|all| process::keys_differ(&all));
        }
        error.is_of_no_record()
    }

    /// Counts one more attempt for every redelivered message and returns the suspects: index in the batch, attempts.
    async fn suspects(&self, batch: &[Received]) -> Result<Vec<(usize, i64)>, Error> {
        let again: Vec<&str> =
            batch.iter().filter(|received| received.redelivered).map(|received| received.id.as_str()).collect();
        let mut counted = FxHashMap::default();
        if !again.is_empty() {
            if let Some(stage) = Stage::parse(self.stage) {
                record::redelivered(stage, again.len());
            }
            counted = count(&self.store, self.stage, &again, 2).await?;
        }
        let attempts = |received: &Received| {
            let before = self.convicted.contains(&received.id).then_some(SUSPECT);
            counted.get(&received.id).copied().max(before).filter(|attempts| *attempts >= SUSPECT)
        };
        Ok(batch.iter().enumerate().filter_map(|(index, received)| Some((index, attempts(received)?))).collect())
    }
}

/// What the attempts so far say about a batch.
pub struct Trial<'a> {
    watch: &'a mut Watch,
    culprits: FxHashMap<usize, Fault>,
    /// Attempts of the suspects.
    suspects: FxHashMap<usize, i64>,
}

impl<'a> Trial<'a> {
    /// Counts one more attempt for every redelivered message, and tries those that have come too often.
    pub async fn of(watch: &'a mut Watch, batch: &[Received]) -> Result<Self, Error> {
        let suspects = watch.suspects(batch).await?;
        // What was convicted is never handled before the child came through, however often the store failed meanwhile.
        let is_tried = |index: usize, attempts| attempts < SMALLER[0].0 || watch.convicted.contains(&batch[index].id);
        let to_try: Vec<(usize, i64)> =
            suspects.iter().copied().filter(|(index, attempts)| is_tried(*index, *attempts)).collect();
        let bodies: Vec<&[u8]> = to_try.iter().map(|(index, _)| batch[*index].body.as_ref()).collect();
        let fatal = match &watch.child {
            Some(child) => child.try_all(&bodies).await,
            None => Vec::new(),
        };
        let mut trial = Self { watch, culprits: FxHashMap::default(), suspects: suspects.into_iter().collect() };
        for (index, attempts) in fatal.into_iter().map(|fatal| to_try[fatal]) {
            trial.convict(batch, index, attempts);
        }
        trial.remember(batch).await?;
        Ok(trial)
    }

    async fn remember(&mut self, batch: &[Received]) -> Result<(), Error> {
        let ids: Vec<&str> = self.culprits.keys().map(|index| batch[*index].id.as_str()).collect();
        if !ids.is_empty() {
            count(&self.watch.store, &convicted(self.watch.stage), &ids, 1).await?;
            self.watch.convicted.extend(ids.into_iter().map(str::to_owned));
        }
        Ok(())
    }

    /// The parts of a batch of this length that are handled and settled one after the other. A part may have as many doubtful
    /// messages as came through before it, and one more: each death halves what stands before a culprit, until it is first and alone.
    pub fn parts(&self, length: usize) -> Vec<Range<usize>> {
        let mut parts = Vec::new();
        let (mut start, mut through) = (0, 0);
        while start < length {
            let allowed = |index: usize| self.most(index).max(through + 1);
            let (mut end, mut most) = (start, length);
            while end < length && end - start < most.min(allowed(end)) {
                most = most.min(allowed(end));
                end += 1;
            }
            through += (start..end).filter(|index| self.most(*index) < usize::MAX).count();
            parts.push(start..end);
            start = end;
        }
        parts
    }

    /// The largest part that the message at this place may be in while nothing has come through.
    fn most(&self, index: usize) -> usize {
        let attempts = self.suspects.get(&index).copied().unwrap_or_default();
        SMALLER.iter().rev().find(|(from, _)| attempts >= *from).map_or(usize::MAX, |(_, most)| *most)
    }

    /// Call it before a part is handled: a message that has been in hand alone too often is the culprit.
    pub async fn in_hand(&mut self, batch: &[Received], part: &Range<usize>) -> Result<(), Error> {
        if !self.is_alone(part) || self.watch.excused.take_if(|id| *id == batch[part.start].id).is_some() {
            return Ok(());
        }
        let counted = count(&self.watch.store, &alone(self.watch.stage), &[batch[part.start].id.as_str()], 1).await?;
        let deaths = counted.values().next().map_or(0, |times| times - 1);
        if deaths >= GIVE_UP {
            self.convict(batch, part.start, self.suspects.get(&part.start).copied().unwrap_or(deaths));
        }
        Ok(())
    }

    /// Call it when the store failed at a part. No record makes a store go away, fills its disk or takes a table or a right from it,
    /// or changes its keys, so however long that lasts, it does not count. Any other failure may come from the record, and counts like
    /// a death.
    pub async fn failed(&mut self, batch: &[Received], part: &Range<usize>, error: &Error) {
        if !self.is_alone(part) || self.culprit(part.start).is_some() || !self.watch.excuses(error).await {
            return;
        }
        // In the store if it can be: a watch ends with its consumer, which a broker takes away every half hour of such a wait.
        let id = &batch[part.start].id;
        let sql = "UPDATE attempt SET attempts = attempts - 1 WHERE message_id = $1 AND stage = $2";
        if self.watch.store.write(sql, &[id.as_str().into(), alone(self.watch.stage).into()]).await.is_err() {
            self.watch.excused = Some(id.clone());
        }
    }

    fn is_alone(&self, part: &Range<usize>) -> bool {
        part.len() == 1 && self.most(part.start) == 1
    }

    fn convict(&mut self, batch: &[Received], index: usize, attempts: i64) {
        let fault = fault(attempts);
        tracing::error!(code = %fault.code, place = self.watch.stage, event_id = %batch[index].id, attempts, "a record makes the process die and is set aside");
        self.culprits.insert(index, fault);
    }

    /// Why the message at this place of the batch must be parked.
    pub fn culprit(&self, index: usize) -> Option<&Fault> {
        self.culprits.get(&index)
    }

    /// Forgets the attempts of a part that was handled. Of a culprit that only came through as a culprit it is kept that it is
    /// one: sent again after the program is mended, it is tried first.
    pub async fn forget(&self, batch: &[Received], part: &Range<usize>) -> Result<(), Error> {
        let watch = &*self.watch;
        let (mut counted, mut cleared) = (Vec::new(), Vec::new());
        for index in part.clone() {
            let received = &batch[index];
            if received.redelivered {
                counted.push(json!([received.id]));
            }
            if watch.convicted.contains(&received.id) && !self.culprits.contains_key(&index) {
                cleared.push(json!([received.id]));
            }
        }
        delete(&watch.store, counted, [watch.stage, &alone(watch.stage)]).await?;
        delete(&watch.store, cleared, [convicted(watch.stage).as_str(); 2]).await
    }
}

async fn delete(store: &Store, ids: Vec<serde_json::Value>, stages: [&str; 2]) -> Result<(), Error> {
    if ids.is_empty() {
        return Ok(());
    }
    let sql = "DELETE FROM attempt WHERE stage IN ($2, $3) AND message_id IN (SELECT value ->> 0 FROM {rows})";
    store.write(sql, &[serde_json::Value::Array(ids).to_string().into(), stages[0].into(), stages[1].into()]).await?;
    Ok(())
}

/// The stage under which messages are counted that are in hand alone.
fn alone(stage: &str) -> String {
    format!("{stage}, alone")
}

/// The stage under which stands what was convicted.
fn convicted(stage: &str) -> String {
    format!("{stage}, convicted")
}

/// Counts once more for each message; the first time it is counted as `first`.
async fn count(store: &Store, stage: &str, ids: &[&str], first: i64) -> Result<FxHashMap<String, i64>, Error> {
    let mut tx = store.begin().await?;
    let sql = "INSERT INTO attempt (message_id, stage, attempts) SELECT DISTINCT value ->> 0, $2, CAST($3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT (message_id, stage) DO UPDATE SET attempts = attempt.attempts + 1 RETURNING message_id, attempts";
    let ids: serde_json::Value = ids.iter().map(|id| json!([id])).collect();
    let rows = tx.read(sql, &[(&ids).into(), stage.into(), first.into()]).await?;
    tx.commit().await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

fn fault(attempts: i64) -> Fault {
    Fault::new(CRASHES, format!("the record made the process die, or the store refused it; parked at attempt {attempts}"))
        .hint("report it with the event id; `civilhub dead replay` sends it again after the program is mended")
}
