//! The receiving end of pushed records: answers only when the bus has them and the books count them.
//!
//! Deliveries that come while others are on their way wait, and then go together: one trip to the bus and one transaction
//! for all of them. Nine hundred townships report a flood at the same hour.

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
    hand_over::{HandOver, Shared},
    source::{
        Batch,
        http_push::{Accepted, Intake, IntakeError},
    },
    spec::AdapterSpec,
};
use base::{
    envelope::System,
    error::{Code, Fault},
};
use store::{
    Error,
    control::{Orders, Subject},
};

/// A pushed record could not be made durable; the sender is asked to send it again.
pub const NOT_TAKEN: Code = Code::new(2201);

/// Deliveries of one system that go together at most. What is in memory is limited where they come in.
const TOGETHER: usize = 256;

/// Takes deliveries of every pushing system.
pub struct PushIntake {
    systems: BTreeMap<System, mpsc::Sender<Queued>>,
    orders: Orders,
}

/// A delivery before its turn. Its rows belong to the request and end with it, as its share of the memory does: during an outage every
/// repeat of a sender would lie here.
struct Queued {
    batch: Weak<Mutex<Batch>>,
    answer: oneshot::Sender<Result<(), String>>,
}

impl Queued {
    fn take(self) -> Option<Waiting> {
        let batch = self.batch.upgrade()?;
        let batch = std::mem::take(&mut *batch.lock().unwrap_or_else(PoisonError::into_inner));
        Some(Waiting { batch, answer: self.answer })
    }
}

/// A delivery whose sender waits for the answer.
struct Waiting {
    batch: Batch,
    answer: oneshot::Sender<Result<(), String>>,
}

/// Why deliveries were not taken.
struct NotTaken {
    reason: String,
    /// One of them may be the cause: each is tried alone.
    of_one: bool,
}

impl PushIntake {
    /// Starts a task for each system; it ends after the last answer, when the intake is dropped. A sender that hangs up ends its
    /// request, but not a batch that is on the bus and not counted yet.
    pub async fn start(specs: &[Arc<AdapterSpec>], shared: &Shared, tasks: &mut JoinSet<()>) -> Result<Self, Error> {
        let mut systems = BTreeMap::new();
        for spec in specs {
            let hand_over = HandOver::new(Arc::clone(spec), "push", shared.clone()).await?;
            let (sender, receiver) = mpsc::channel(TOGETHER);
            tasks.spawn(serve(hand_over, receiver));
            systems.insert(spec.slug.clone(), sender);
        }
        Ok(Self { systems, orders: shared.orders.clone() })
    }
}

#[async_trait]
impl Intake for PushIntake {
    async fn accept(&self, system: &System, batch: Batch) -> Result<Accepted, IntakeError> {
        let unavailable = |text: &str| IntakeError::Unavailable(Fault::new(NOT_TAKEN, text).hint("send it again after a pause"));
        if self.orders.is_paused(Subject::Adapter, system.as_str()) {
            return Err(unavailable("the system is paused"));
        }
        let Some(queue) = self.systems.get(system) else { return Err(unavailable("the system is not served here")) };
        let rows = batch.rows.len();
        let (answer, answered) = oneshot::channel();
        let batch = Arc::new(Mutex::new(batch));
        queue.send(Queued { batch: Arc::downgrade(&batch), answer }).await.map_err(|_| unavailable("the hub is stopping"))?;
        match answered.await {
            Ok(Ok(())) => Ok(Accepted { rows }),
            Ok(Err(reason)) => Err(unavailable(&reason)),
            Err(_) => Err(unavailable("taking the delivery ended early")),
        }
    }
}

async fn serve(mut hand_over: HandOver, mut queue: mpsc::Receiver<Queued>) {
    let mut queued = Vec::new();
    while queue.recv_many(&mut queued, TOGETHER).await > 0 {
        let waiting: Vec<Waiting> = queued.drain(..).filter_map(Queued::take).collect();
        if !waiting.is_empty() {
            take(&mut hand_over, waiting).await;
        }
    }
}

/// Takes deliveries together; each one alone if something is wrong with one of them.
async fn take(hand_over: &mut HandOver, mut waiting: Vec<Waiting>) {
    let sizes: Vec<usize> = waiting.iter().map(|one| one.batch.rows.len()).collect();
    let rows = waiting.iter_mut().flat_map(|one| one.batch.rows.drain(..)).collect();
    let bad = waiting.iter().flat_map(|one| one.batch.bad.iter().cloned()).collect();
    let mut together = Batch { rows, bad, ..Batch::default() };
    match hand_over_all(hand_over, &together).await {
        Err(NotTaken { of_one: true, .. }) if waiting.len() > 1 => {
            for (one, size) in waiting.into_iter().zip(sizes) {
                let alone = Batch { rows: together.rows.drain(..size).collect(), bad: one.batch.bad.clone(), ..Batch::default() };
                answer(one, &hand_over_all(hand_over, &alone).await);
            }
        }
        done => waiting.into_iter().for_each(|one| answer(one, &done)),
    }
}

/// A sender that does not wait any more will send it again, and it will be known.
fn answer(waiting: Waiting, done: &Result<(), NotTaken>) {
    let _ = waiting.answer.send(done.as_ref().copied().map_err(|not| not.reason.clone()));
}

async fn hand_over_all(hand_over: &mut HandOver, batch: &Batch) -> Result<(), NotTaken> {
    let not = |reason: &str, of_one| Err(NotTaken { reason: reason.to_owned(), of_one });
    match AssertUnwindSafe(hand_over.batch(batch, None)).catch_unwind().await {
        Ok(Ok(true)) => Ok(()),
        Ok(Ok(false)) => not("the hub is stopping", false),
        Ok(Err(error)) => not(&error.to_string(), !matches!(error, Error::Unreachable(_))),
        Err(_) => not("taking the delivery ended early", true),
    }
}
