//! [`OutboxConsumer`]: reads one queue of the outbox like a queue of the bus.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::{FutureExt, future::BoxFuture};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep_until, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    acks::{Acknowledger, HeldRow},
    fetch::{self, Page},
    repository::{self, History, Selection},
};
use bus::{Consumer, Received, Settle, Tag, buffer::Buffer};
use db::{Error, Store};
use settings::keys::Keys;

/// The fewest messages that one read asks for, so that small batches share a statement.
const MIN_READ: usize = 256;
/// How long closing waits for the database. If it fails, the next consumer assumes a crash.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A page of rows, and the queue's history if the read has just registered this consumer.
type Read = Result<(Page, Option<History>), Error>;

/// A consumer of one queue. It reads when a producer signals new rows, and also polls once a second.
///
/// Handing out messages writes nothing to the database, so a delivery never waits for the write lock.
pub struct OutboxConsumer {
    store: Store,
    keys: Keys,
    selection: Selection,
    acknowledger: Acknowledger,
    buffer: Buffer,
    next_tag: u64,
    signal: watch::Receiver<()>,
    poll: BoxFuture<'static, ()>,
    may_have_more: bool,
    /// The read in progress. It is a task, so that cancelling [`Consumer::next`] loses nothing.
    read: Option<JoinHandle<Read>>,
    /// `None` until the first messages were read.
    history: Option<History>,
    /// How many of the next messages a crashed consumer may have attempted. It becomes 0 at the end of the queue.
    crash_window: usize,
}

impl OutboxConsumer {
    pub(crate) fn new(store: Store, keys: Keys, selection: Selection, acknowledger: Acknowledger, crash_window: usize) -> Self {
        Self {
            signal: store.subscribe(&selection.queue),
            poll: wait_for_rows(&store, &selection.queue),
            store,
            keys,
            selection,
            acknowledger,
            buffer: Buffer::default(),
            next_tag: 0,
            may_have_more: true,
            read: None,
            history: None,
            crash_window,
        }
    }

    /// Returns the handle that acknowledges this consumer's messages inside another transaction. Settle them here afterwards
    /// too, which then costs no statement.
    pub fn acknowledger(&self) -> Acknowledger {
        self.acknowledger.clone()
    }

    /// Completes when the queue may have new rows.
    async fn wake_up(&mut self) {
        tokio::select! {
            biased;
            Ok(()) = self.signal.changed() => {}
            () = &mut self.poll => self.poll = wait_for_rows(&self.store, &self.selection.queue),
        }
        self.may_have_more = true;
    }

    /// Reads more rows into the buffer. After a failure, the next poll tries again.
    async fn refill(&mut self, messages: usize) -> Result<(), bus::Error> {
        if self.read.is_none() {
            self.may_have_more = false;
            self.read = Some(tokio::spawn(self.read_page(messages.max(MIN_READ))));
        }
        let Some(read) = &mut self.read else { return Ok(()) };
        let result = read.await;
        self.read = None;
        match result.map_err(|error| bus::Error::Unreachable(format!("reading the outbox failed: {error}")))? {
            Ok((page, history)) => self.accept(page, history),
            Err(error) if error.is_infrastructure_error() => tracing::debug!(%error, "cannot read the outbox, will retry"),
            Err(error) => tracing::warn!(queue = self.selection.queue, %error, "cannot read the outbox, will retry"),
        }
        Ok(())
    }

    fn read_page(&self, messages: usize) -> BoxFuture<'static, Read> {
        let (store, keys, selection) = (self.store.clone(), self.keys.clone(), self.selection.clone());
        let (held, is_registered) = (self.acknowledger.held_ids(), self.history.is_some());
        Box::pin(async move {
            let page = fetch::oldest(&store, &keys, &selection, &held, messages).await?;
            if is_registered || page.rows.is_empty() {
                return Ok((page, None));
            }
            Ok((page, Some(repository::open_consumer(&store, &selection).await?)))
        })
    }

    fn accept(&mut self, page: Page, history: Option<History>) {
        self.history = self.history.or(history);
        let History { was_interrupted, attempted_id } =
            self.history.unwrap_or(History { was_interrupted: false, attempted_id: 0 });
        for row in page.rows {
            self.acknowledger.hold(Tag(self.next_tag), HeldRow { id: row.id, messages: row.messages.len(), done: row.done });
            for (index, (id, body)) in row.messages.into_iter().enumerate() {
                if row.done & (1 << index) == 0 {
                    let redelivered = row.id <= attempted_id || was_interrupted && self.crash_window > 0;
                    self.crash_window = self.crash_window.saturating_sub(1);
                    self.buffer.push(Received { tag: Tag(self.next_tag), id, body, redelivered, user: None });
                }
                self.next_tag += 1;
            }
        }
        self.may_have_more |= page.has_more;
        if !page.has_more {
            self.crash_window = 0;
        }
    }
}

fn wait_for_rows(store: &Store, queue: &str) -> BoxFuture<'static, ()> {
    let (store, queue) = (store.clone(), queue.to_owned());
    Box::pin(async move { store.wait_for_work(repository::HAS_ROWS, &queue, &CancellationToken::new()).await })
}

#[async_trait]
impl Consumer for OutboxConsumer {
    async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, bus::Error> {
        let deadline = Instant::now() + wait;
        loop {
            self.wake_up().now_or_never();
            if self.buffer.ready() < max && (self.may_have_more || self.read.is_some()) {
                self.refill(max - self.buffer.ready()).await?;
            }
            if self.buffer.ready() > 0 || max == 0 || Instant::now() >= deadline {
                return Ok(self.buffer.take(max));
            }
            if !self.may_have_more {
                tokio::select! {
                    () = self.wake_up() => {}
                    () = sleep_until(deadline) => return Ok(Vec::new()),
                }
            }
        }
    }

    /// The outbox has no dead-letter queue, because its consumers store dead letters themselves. [`Settle::Dead`] acknowledges.
    async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), bus::Error> {
        let acks = self.acknowledger.prepare(self.buffer.settle(verdicts).into_iter().map(|(tag, _)| tag));
        if acks.is_empty() {
            return Ok(());
        }
        let committed = acks.commit_with(self.store.draft()).await;
        committed.map_err(|error| bus::Error::Unreachable(format!("writing to the outbox failed: {error}")))
    }

    async fn close(&mut self) {
        let Some(before) = self.history.take() else { return };
        let attempted = self.buffer.last_attempted().and_then(|tag| self.acknowledger.highest_id_up_to(tag));
        let history = History {
            was_interrupted: before.was_interrupted && self.crash_window > 0,
            attempted_id: before.attempted_id.max(attempted.unwrap_or_default()),
        };
        if let Ok(Err(error)) = timeout(CLOSE_TIMEOUT, repository::close_consumer(&self.store, &self.selection, history)).await {
            tracing::debug!(%error, "cannot record that the consumer has closed");
        }
    }
}
