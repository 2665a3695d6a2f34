//! Receives pushed records, and acknowledges them only after they are on the bus and counted for reconciliation.
//!
//! Requests that arrive while a batch is in flight are queued and then committed as a group, with one publish and one
//! transaction. This handles bursts, such as 900 townships reporting a flood in the same hour.

use std::{
    collections::BTreeMap,
    panic::AssertUnwindSafe,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use async_trait::async_trait;
use futures_util::FutureExt;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
};

use super::{
    ingest::{AdapterContext, Ingestor},
    spec::AdapterSpec,
};
use control::{ControlView, PauseTarget};
use db::Error;
use errors::{Code, Fault};
use model::event::System;
use sources::{
    Batch,
    http_push::{Accepted, Intake, IntakeError},
};

/// A pushed record could not be made durable; the sender is asked to send it again.
pub const NOT_ACCEPTED: Code = Code::new(2201);

/// Maximum number of requests per system in one group commit. Memory is limited at the HTTP endpoint.
const MAX_GROUP_SIZE: usize = 256;

/// Accepts pushed batches for all push systems, with one queue per system.
pub struct PushIntake {
    systems: BTreeMap<System, mpsc::Sender<QueuedPush>>,
    control: ControlView,
}

/// A queued push request. It holds only a weak reference to its rows, so they are freed when the request ends. Otherwise
/// every retry of a sender would accumulate here during an outage.
struct QueuedPush {
    batch: Weak<Mutex<Batch>>,
    reply: oneshot::Sender<Result<(), String>>,
}

impl QueuedPush {
    fn take(self) -> Option<PendingPush> {
        let batch = self.batch.upgrade()?;
        let batch = std::mem::take(&mut *batch.lock().unwrap_or_else(PoisonError::into_inner));
        Some(PendingPush { batch, reply: self.reply })
    }
}

/// A dequeued push request whose sender is waiting for the response.
struct PendingPush {
    batch: Batch,
    reply: oneshot::Sender<Result<(), String>>,
}

/// The reason why a group of push requests was not accepted.
struct PushFailure {
    reason: String,
    /// Whether a single request may be the cause. If so, each is retried separately.
    retry_separately: bool,
}

impl PushIntake {
    /// Starts one background task per source system to ingest the records that it pushes. Once the returned value is dropped,
    /// each task answers its remaining requests and ends. If a sender disconnects, only its request is cancelled: a batch that
    /// was already published is still counted.
    pub async fn start(specs: &[Arc<AdapterSpec>], shared: &AdapterContext, tasks: &mut JoinSet<()>) -> Result<Self, Error> {
        let mut systems = BTreeMap::new();
        for spec in specs {
            crate::repository::polling::resume_ingest_position(&shared.store, spec.slug.as_str()).await?;
            let ingestor = Ingestor::new(Arc::clone(spec), "push", shared.clone()).await?;
            let (sender, receiver) = mpsc::channel(MAX_GROUP_SIZE);
            tasks.spawn(serve(ingestor, receiver));
            systems.insert(spec.slug.clone(), sender);
        }
        Ok(Self { systems, control: shared.control.clone() })
    }
}

#[async_trait]
impl Intake for PushIntake {
    async fn accept(&self, system: &System, batch: Batch) -> Result<Accepted, IntakeError> {
        let unavailable = |text: &str| IntakeError::Unavailable(Fault::new(NOT_ACCEPTED, text).hint("retry later"));
        if self.control.is_paused(PauseTarget::Adapter, system.as_str()) {
            return Err(unavailable("the system is paused"));
        }
        let Some(queue) = self.systems.get(system) else { return Err(unavailable("this process does not serve the system")) };
        let rows = batch.rows.len();
        let (reply, response) = oneshot::channel();
        let batch = Arc::new(Mutex::new(batch));
        queue.send(QueuedPush { batch: Arc::downgrade(&batch), reply }).await.map_err(|_| unavailable("the hub is stopping"))?;
        match response.await {
            Ok(Ok(())) => Ok(Accepted { rows }),
            Ok(Err(reason)) => Err(unavailable(&reason)),
            Err(_) => Err(unavailable("processing of the push was interrupted")),
        }
    }
}

async fn serve(mut ingestor: Ingestor, mut queue: mpsc::Receiver<QueuedPush>) {
    let mut queued = Vec::new();
    while queue.recv_many(&mut queued, MAX_GROUP_SIZE).await > 0 {
        let waiting: Vec<PendingPush> = queued.drain(..).filter_map(QueuedPush::take).collect();
        if !waiting.is_empty() {
            ingest_group(&mut ingestor, waiting).await;
        }
    }
}

/// Ingests the waiting push requests as one batch and responds to each. If one request may have caused a failure, retries each
/// separately.
async fn ingest_group(ingestor: &mut Ingestor, mut waiting: Vec<PendingPush>) {
    let sizes: Vec<usize> = waiting.iter().map(|push| push.batch.rows.len()).collect();
    let rows = waiting.iter_mut().flat_map(|push| push.batch.rows.drain(..)).collect();
    let bad = waiting.iter().flat_map(|push| push.batch.bad.iter().cloned()).collect();
    let mut group = Batch { rows, bad, ..Batch::default() };
    match try_ingest(ingestor, &group).await {
        Err(PushFailure { retry_separately: true, .. }) if waiting.len() > 1 => {
            for (push, size) in waiting.into_iter().zip(sizes) {
                let single = Batch { rows: group.rows.drain(..size).collect(), bad: push.batch.bad.clone(), ..Batch::default() };
                respond(push, &try_ingest(ingestor, &single).await);
            }
        }
        result => waiting.into_iter().for_each(|push| respond(push, &result)),
    }
}

/// Sends the result to a waiting request. A sender that has disconnected will retry, and the retry is deduplicated.
fn respond(waiting: PendingPush, result: &Result<(), PushFailure>) {
    let _ = waiting.reply.send(result.as_ref().copied().map_err(|failure| failure.reason.clone()));
}

async fn try_ingest(ingestor: &mut Ingestor, batch: &Batch) -> Result<(), PushFailure> {
    let fail = |reason: &str, retry_separately| Err(PushFailure { reason: reason.to_owned(), retry_separately });
    match AssertUnwindSafe(ingestor.ingest_batch(batch, None)).catch_unwind().await {
        Ok(Ok(true)) => Ok(()),
        Ok(Ok(false)) => fail("the hub is stopping", false),
        Ok(Err(error)) => fail(&error.to_string(), !matches!(error, Error::Unreachable(_))),
        Err(_) => fail("processing of the push was interrupted", true),
    }
}
