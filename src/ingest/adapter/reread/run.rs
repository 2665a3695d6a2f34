//! Executes a reread: one object after another, one batch at a time, from the stored position.

use std::{path::Path, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{after_restore, job::RereadJob, sources::open_sources, stall::Stall, unread::Unread, work::BatchProcessor};
use crate::{
    ingest::AdapterContext,
    repository::{
        polling,
        rereads::{self, StepCounts},
    },
    spec::{AdapterSpec, SourceKind},
};
use db::{Error, Store};
use errors::{Code, Fault, Faults};
use sources::{
    Batch, Position, Source, SourceContext,
    file::QUARANTINE,
    parse_time_millis,
    repository::history::{self, SourceObject},
};

/// The pages shifted during a reread.
const PAGES_SHIFTED: Code = Code::new(3587);

/// Rows per read.
const BATCH: usize = 1024;

/// The stored position: which of an object's sources is being read, and how far.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct RereadCursor {
    part: usize,
    position: Position,
    unread: Unread,
    has_shifted: bool,
}

/// The running reread of one source object (table or file pattern).
struct ActiveReread {
    job: RereadJob,
    cursor: RereadCursor,
    /// The sources, read in order: the dead letters, then the source itself.
    sources: Vec<Box<dyn Source>>,
    work: BatchProcessor,
    /// The system pushes its data.
    pushed: bool,
    /// The position of normal polling when this reread started.
    poll_position: Position,
}

/// The outcome of one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// No reread is pending.
    Idle,
    /// There is more to read.
    More,
    /// An object has been read to the end. Files may have been requeued for normal polling.
    Ended,
}

/// Why a step failed.
#[derive(Debug)]
pub struct StepError {
    pub reason: String,
    /// The step can only succeed after a normal poll.
    pub awaits_poll: bool,
}

impl From<String> for StepError {
    fn from(reason: String) -> Self {
        Self { reason, awaits_poll: false }
    }
}

impl From<sources::Error> for StepError {
    fn from(error: sources::Error) -> Self {
        Self { reason: error.to_string(), awaits_poll: matches!(error, sources::Error::AwaitsPoll(_)) }
    }
}

/// Why a reread could not start, and whether the failure is permanent.
type Failure = (String, bool);

/// Runs the rereads of one system.
pub struct Rereader {
    context: SourceContext,
    active: Option<ActiveReread>,
    /// Normal polling has run at least once.
    has_begun: bool,
    /// Tracks consecutive failures. Updated by the caller that runs the steps.
    pub stall: Stall,
}

impl Rereader {
    pub fn new(context: SourceContext) -> Self {
        Self { context, active: None, has_begun: false, stall: Stall::default() }
    }

    /// On the first call only, requeues the archived files that arrived since a restored database backup was taken, so that the
    /// first poll finds them. Call before each normal poll.
    pub async fn before_poll(&mut self, spec: &AdapterSpec, shared: &AdapterContext) {
        if !std::mem::replace(&mut self.has_begun, true) {
            after_restore::requeue_archived_files(spec, shared, &self.context).await;
        }
    }

    /// Frees the memory of an interrupted reread, which normal polling of the same system may need.
    pub fn release_memory(&mut self) {
        self.active.iter_mut().flat_map(|reading| &mut reading.sources).for_each(|part| part.release_memory());
    }

    /// Returns whether the system is a file source with files in its quarantine folder. A reread moves such files back for
    /// normal polling.
    pub fn has_quarantined_files(&self, spec: &AdapterSpec) -> bool {
        let quarantine = self.context.inbox.join(spec.slug.as_str()).join(QUARANTINE);
        spec.kind == SourceKind::File && std::fs::read_dir(quarantine).is_ok_and(|mut files| files.next().is_some())
    }

    /// Processes one batch of the source system's next pending reread job. The mapping script is loaded from the adapter folder
    /// `dir`, so a fix applies without waiting for normal polling to reload it.
    ///
    /// # Errors
    /// Why the job is not making progress. The reason is also stored with the job.
    pub async fn step(&mut self, dir: &Path, shared: &AdapterContext) -> Result<Step, StepError> {
        let failed = |error: Error| error.to_string();
        let (previous, system) = (self.active.take(), dir.file_name().unwrap_or_default().to_string_lossy());
        let Some(order) = rereads::next(&shared.store, &system).await.map_err(failed)? else { return Ok(Step::Idle) };
        // A job that was stopped between two steps is not continued.
        let mut active = match previous.filter(|active| (&active.job.id, &active.job.object) == (&order.id, &order.object)) {
            Some(active) => active,
            None => match begin(dir, &order, shared, &self.context).await {
                Ok(active) => active,
                Err((reason, is_fatal)) => {
                    order.fail(&shared.store, &reason, is_fatal).await.map_err(failed)?;
                    if !is_fatal {
                        return Err(reason.into());
                    }
                    let (system, object) = (order.system.as_str(), order.object.as_str());
                    tracing::warn!(system, object, reason, "the reread was cancelled because it cannot start");
                    return Ok(Step::Ended);
                }
            },
        };
        match active.step(&shared.store).await {
            Ok(Step::More) => {
                self.active = Some(active);
                Ok(Step::More)
            }
            Ok(step) => Ok(step),
            Err(failure) => {
                // The next step restarts from the stored position.
                active.job.fail(&shared.store, &failure.reason, false).await.map_err(failed)?;
                Err(failure)
            }
        }
    }
}

async fn begin(dir: &Path, job: &RereadJob, shared: &AdapterContext, context: &SourceContext) -> Result<ActiveReread, Failure> {
    let folder = dir.to_owned();
    let loaded = tokio::task::spawn_blocking(move || AdapterSpec::load(&folder)).await;
    let spec = loaded.map_err(|_| ("the adapter could not be loaded".to_owned(), false))?;
    let spec = Arc::new(spec.map_err(|faults| (Faults(faults).to_string(), false))?);
    if spec.object(&job.object).is_none() {
        return Err(("the adapter no longer has this object".to_owned(), true));
    }
    let poll_position =
        polling::load_position(&shared.store, &job.system, &job.object).await.map_err(|error| (error.to_string(), false))?;
    let parts = open_sources(&spec, job, shared, context).map_err(|reason| (reason, false))?;
    let mut cursor: RereadCursor = serde_json::from_value(job.position.clone()).unwrap_or_default();
    if job.position.is_null() {
        cursor.position =
            start_position(parts.first().map(AsRef::as_ref), &job.since, &poll_position).map_err(|reason| (reason, true))?;
    }
    // Check the later sources now. An invalid start value would otherwise block every reread queued after this one.
    for part in parts.iter().skip(cursor.part + 1) {
        start_position(Some(part.as_ref()), &job.since, &poll_position).map_err(|reason| (reason, true))?;
    }
    let pushed = spec.kind.is_sent();
    let work = BatchProcessor::new(spec, job, shared.clone()).await.map_err(|error| (error.to_string(), false))?;
    Ok(ActiveReread { job: job.clone(), cursor, sources: parts, work, pushed, poll_position })
}

/// Returns the error for a paged source whose pages shifted during a reread, so that rows may have been skipped. A poll would
/// request those rows again next time, but a reread runs only once.
fn pages_shifted_error() -> Fault {
    Fault::new(PAGES_SHIFTED, "the pages changed during the reread, so rows may have been skipped")
        .hint("run `civilhub adapter reread` again when the system is idle")
}

/// Converts the reread's `since` value into a start position for `source`, or fails if the value is invalid there. An empty
/// `since` or no source gives the beginning. `poll_position` is the position of normal polling.
pub(super) fn start_position(source: Option<&dyn Source>, since: &str, poll_position: &Position) -> Result<Position, String> {
    let Some(source) = source.filter(|_| !since.is_empty()) else { return Ok(Position::default()) };
    source.since(since, poll_position).ok_or_else(|| format!("`{since}` is not a valid starting point for this source"))
}

impl ActiveReread {
    async fn step(&mut self, store: &Store) -> Result<Step, StepError> {
        let failed = |error: &dyn std::error::Error| error.to_string();
        let Some(source) = self.sources.get_mut(self.cursor.part) else {
            return Ok(self.end(store).await.map_err(|error| failed(&error))?);
        };
        let mut batch = source.read(&self.cursor.position, BATCH).await?;
        // The adapter was changed during this reread, and the source has skipped its rows.
        if batch.requests_full_reread() {
            // The start value belongs to the previous column or list. Restarting from the beginning would deliver records that
            // were not requested.
            if !self.job.since.is_empty() {
                let reason = "the adapter's polling configuration has changed: request the reread again";
                self.job.fail(store, reason, true).await.map_err(|error| failed(&error))?;
                return Ok(Step::Ended);
            }
            batch = Batch { more: true, ..Batch::default() };
        }
        let unread = self.cursor.unread.with(batch.skipped_file.as_deref());
        let has_shifted = self.cursor.has_shifted || batch.has_shifted;
        let next = match batch.more {
            true => RereadCursor { part: self.cursor.part, position: batch.next.clone(), unread, has_shifted },
            false => {
                let part = self.cursor.part + 1;
                let position = start_position(self.sources.get(part).map(AsRef::as_ref), &self.job.since, &self.poll_position)?;
                RereadCursor { part, position, unread, has_shifted }
            }
        };
        let position = serde_json::to_value(&next).unwrap_or_default();
        if !self.work.process(&self.job, &batch, &position).await.map_err(|error| failed(&error))? {
            return Ok(Step::Idle);
        }
        self.sources[self.cursor.part].stored(&batch.next).await?;
        (self.cursor, self.job.position) = (next, position);
        Ok(Step::More)
    }

    /// Completes the reread job of this source object. The last job of a deletion scan first republishes lost deletions, because
    /// only now is it known which keys have returned.
    async fn end(&mut self, store: &Store) -> Result<Step, Error> {
        let is_last = self.job.deletions && !rereads::has_open_siblings(store, &self.job).await?;
        if is_last && !self.work.republish_deletions(&self.job).await? {
            return Ok(Step::More);
        }
        let mut tx = store.begin().await?;
        self.job.advance(&mut tx, &Value::Null, true, StepCounts::default()).await?;
        if let Some(fault) = self.cursor.unread.fault().or_else(|| self.cursor.has_shifted.then(pages_shifted_error)) {
            self.job.mark_incomplete(&mut tx, &fault.to_string()).await?;
            let (system, object) = (self.job.system.as_str(), self.job.object.as_str());
            tracing::warn!(system, object, code = %fault.code, "the reread finished but skipped some data");
        }
        if self.pushed {
            // Only the sender has the other pushed rows. Allow it to resend them under the same ids.
            let since = parse_time_millis(&self.job.since).unwrap_or_default();
            history::delete_pushes_since(&mut tx, SourceObject { system: &self.job.system, object: &self.job.object }, since)
                .await?;
        }
        tx.commit().await.map(|()| Step::Ended)
    }
}
