//! The reading itself: one object after another, one batch at a time, from the stored position.

use std::{path::Path, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    order::{self, Order},
    restored,
    sources::parts,
    stall::Stall,
    unread::Unread,
    work::Work,
};
use crate::{
    ingest::AdapterContext,
    spec::{AdapterSpec, SourceKind},
};
use db::{Error, Store};
use errors::{Code, Fault, Faults};
use sources::{Batch, Position, Source, SourceContext, file::QUARANTINE, parse_time_millis};

/// Pages shifted while they were read again.
const PAGES_SHIFTED: Code = Code::new(3587);

/// Rows of one read.
const BATCH: usize = 1024;

/// The content of a position: which of the sources of an object is read, and how far it is.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Place {
    part: usize,
    position: Position,
    unread: Unread,
    has_shifted: bool,
}

/// One object being read.
struct Reading {
    order: Order,
    place: Place,
    /// Read one after the other: what the letters have, then the source itself.
    parts: Vec<Box<dyn Source>>,
    work: Work,
    /// The system sends by itself.
    pushed: bool,
    /// Where the normal reading stood when this one began.
    known: Position,
}

/// What became of one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Nothing is asked for.
    Nothing,
    /// There is more.
    More,
    /// An object has been read to its end; files may have gone back to where the normal reading finds them.
    Ended,
}

/// Why a step was in vain.
#[derive(Debug)]
pub struct InVain {
    pub reason: String,
    /// Only a turn of the normal reading helps.
    pub awaits_turn: bool,
}

impl From<String> for InVain {
    fn from(reason: String) -> Self {
        Self { reason, awaits_turn: false }
    }
}

impl From<sources::Error> for InVain {
    fn from(error: sources::Error) -> Self {
        Self { reason: error.to_string(), awaits_turn: matches!(error, sources::Error::AwaitsTurn(_)) }
    }
}

/// Why a reading did not begin, and whether it never will.
type Failure = (String, bool);

/// Reads one system again, as often as somebody asks for it.
pub struct Again {
    context: SourceContext,
    reading: Option<Reading>,
    /// The normal reading has had a turn.
    has_begun: bool,
    /// Whether it keeps failing; noted by who takes its steps.
    pub stall: Stall,
}

impl Again {
    pub fn new(context: SourceContext) -> Self {
        Self { context, reading: None, has_begun: false, stall: Stall::default() }
    }

    /// Before a turn of the normal reading. After a restore, its first one is to find the files that came since the copy.
    pub async fn before_turn(&mut self, spec: &AdapterSpec, shared: &AdapterContext) {
        if !std::mem::replace(&mut self.has_begun, true) {
            restored::put_back(spec, shared, &self.context).await;
        }
    }

    /// Returns the memory of a reading that is interrupted. The normal reading of the same system may need it.
    pub fn release_memory(&mut self) {
        self.reading.iter_mut().flat_map(|reading| &mut reading.parts).for_each(|part| part.release_memory());
    }

    /// Whether files of a system were refused whole: they go back to the normal reading.
    pub fn sends_back(&self, spec: &AdapterSpec) -> bool {
        let refused = self.context.inbox.join(spec.slug.as_str()).join(QUARANTINE);
        spec.kind == SourceKind::File && std::fs::read_dir(refused).is_ok_and(|mut files| files.next().is_some())
    }

    /// One batch of what is asked for. The program is that of the folder: whoever has mended it need not wait until the normal
    /// reading has taken it up.
    ///
    /// # Errors
    /// Why it does not get on; also noted with the order.
    pub async fn step(&mut self, dir: &Path, shared: &AdapterContext) -> Result<Step, InVain> {
        let failed = |error: Error| error.to_string();
        let (under_way, system) = (self.reading.take(), dir.file_name().unwrap_or_default().to_string_lossy());
        let Some(order) = order::next(&shared.store, &system).await.map_err(failed)? else { return Ok(Step::Nothing) };
        // One that was stopped between two steps takes no further one.
        let mut reading = match under_way.filter(|one| (&one.order.id, &one.order.object) == (&order.id, &order.object)) {
            Some(reading) => reading,
            None => match begin(dir, &order, shared, &self.context).await {
                Ok(reading) => reading,
                Err((reason, end)) => {
                    order.fail(&shared.store, &reason, end).await.map_err(failed)?;
                    if !end {
                        return Err(reason.into());
                    }
                    let (system, object) = (order.system.as_str(), order.object.as_str());
                    tracing::warn!(system, object, reason, "the source is not read again");
                    return Ok(Step::Ended);
                }
            },
        };
        match reading.step(&shared.store).await {
            Ok(Step::More) => {
                self.reading = Some(reading);
                Ok(Step::More)
            }
            Ok(step) => Ok(step),
            Err(in_vain) => {
                // It begins anew from the stored position.
                reading.order.fail(&shared.store, &in_vain.reason, false).await.map_err(failed)?;
                Err(in_vain)
            }
        }
    }
}

async fn begin(dir: &Path, order: &Order, shared: &AdapterContext, context: &SourceContext) -> Result<Reading, Failure> {
    let folder = dir.to_owned();
    let loaded = tokio::task::spawn_blocking(move || AdapterSpec::load(&folder)).await;
    let spec = loaded.map_err(|_| ("the adapter could not be read".to_owned(), false))?;
    let spec = Arc::new(spec.map_err(|faults| (Faults(faults).to_string(), false))?);
    if spec.object(&order.object).is_none() {
        return Err(("the adapter has no such object any more".to_owned(), true));
    }
    let known = known(&shared.store, &order.system, &order.object).await.map_err(|error| (error.to_string(), false))?;
    let parts = parts(&spec, order, shared, context).map_err(|reason| (reason, false))?;
    let mut place: Place = serde_json::from_value(order.position.clone()).unwrap_or_default();
    if order.position.is_null() {
        place.position = start(parts.first().map(AsRef::as_ref), &order.since, &known).map_err(|reason| (reason, true))?;
    }
    // What a later part cannot begin with would hold up every reading that is asked for after this one.
    for part in parts.iter().skip(place.part + 1) {
        start(Some(part.as_ref()), &order.since, &known).map_err(|reason| (reason, true))?;
    }
    let pushed = spec.kind == SourceKind::HttpPush;
    let work = Work::new(spec, order, shared.clone()).await.map_err(|error| (error.to_string(), false))?;
    Ok(Reading { order: order.clone(), place, parts, work, pushed, known })
}

/// A poll asks for the same again; a reading has no next one.
fn shifted() -> Fault {
    Fault::new(PAGES_SHIFTED, "the pages changed while they were read again, and rows may have been passed over")
        .hint("`civilhub adapter reread` once more, when the system is quiet")
}

/// Where a source begins; `known` is where its normal reading stands.
pub(super) fn start(source: Option<&dyn Source>, since: &str, known: &Position) -> Result<Position, String> {
    let Some(source) = source.filter(|_| !since.is_empty()) else { return Ok(Position::default()) };
    source.since(since, known).ok_or_else(|| format!("`{since}` is nothing that the source could begin with"))
}

/// Where the normal reading of an object stands.
pub async fn known(store: &Store, system: &str, object: &str) -> Result<Position, Error> {
    let sql = "SELECT position FROM position WHERE system = $1 AND object = $2";
    let rows = store.read(sql, &[system.into(), object.into()]).await?;
    Ok(rows.first().and_then(|row| serde_json::from_str(&row.text(0)).ok()).unwrap_or_default())
}

impl Reading {
    async fn step(&mut self, store: &Store) -> Result<Step, InVain> {
        let failed = |error: &dyn std::error::Error| error.to_string();
        let Some(source) = self.parts.get_mut(self.place.part) else {
            return Ok(self.end(store).await?);
        };
        let mut batch = source.read(&self.place.position, BATCH).await?;
        // The adapter was changed under this reading, and the source has passed over its rows.
        if batch.requests_full_reread() {
            // Its beginning is a value of the former column or list; from the start it would deliver what nobody has asked for.
            if !self.order.since.is_empty() {
                let reason = "the adapter polls in another way now: ask for this reading once more";
                self.order.fail(store, reason, true).await.map_err(|error| failed(&error))?;
                return Ok(Step::Ended);
            }
            batch = Batch { more: true, ..Batch::default() };
        }
        let unread = self.place.unread.with(batch.unread.as_deref());
        let has_shifted = self.place.has_shifted || batch.has_shifted;
        let next = match batch.more {
            true => Place { part: self.place.part, position: batch.next.clone(), unread, has_shifted },
            false => {
                let part = self.place.part + 1;
                let position = start(self.parts.get(part).map(AsRef::as_ref), &self.order.since, &self.known)?;
                Place { part, position, unread, has_shifted }
            }
        };
        let position = serde_json::to_value(&next).unwrap_or_default();
        if !self.work.take(&self.order, &batch, &position).await.map_err(|error| failed(&error))? {
            return Ok(Step::Nothing);
        }
        self.parts[self.place.part].stored(&batch.next).await?;
        (self.place, self.order.position) = (next, position);
        Ok(Step::More)
    }

    /// All has been read: what is still in doubt is decided when the last object of the reading is through.
    async fn end(&mut self, store: &Store) -> Result<Step, String> {
        let failed = |error: Error| error.to_string();
        let last = !self.order.others(store).await.map_err(failed)?;
        if last && self.work.doubts(&self.order).await.map_err(failed)? {
            return Ok(Step::More);
        }
        self.close(store, last).await.map_err(failed)?;
        Ok(Step::Ended)
    }

    async fn close(&mut self, store: &Store, last: bool) -> Result<(), Error> {
        let mut tx = store.begin().await?;
        self.order.advance(&mut tx, &Value::Null, true, [0; 4]).await?;
        if let Some(fault) = self.place.unread.fault().or_else(|| self.place.has_shifted.then(shifted)) {
            self.order.fall_short(&mut tx, &fault.to_string()).await?;
            let (system, object) = (self.order.system.as_str(), self.order.object.as_str());
            tracing::warn!(system, object, code = %fault.code, "not all could be read again");
        }
        if last {
            // Millions would not go within the time of a statement: the rest is left to `forget_words`.
            tx.execute(super::order::SOME_WORDS, &[self.order.id.as_str().into()]).await?;
        }
        if self.pushed {
            // What else there was only the sender has: it may send it again, under the same ids.
            let sql = "DELETE FROM push_seen WHERE system = $1 AND object = $2 AND at >= $3";
            let since = parse_time_millis(&self.order.since).unwrap_or_default();
            tx.execute(sql, &[self.order.system.as_str().into(), self.order.object.as_str().into(), since.into()]).await?;
        }
        tx.commit().await
    }
}
