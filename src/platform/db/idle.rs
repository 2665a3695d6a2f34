//! Lets idle background loops wait for work. One statement a second serves all waiting loops of a process, however many
//! partners it has.

use std::{
    fmt::Write,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::{Arg, Error, Store};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Queries that show whether a loop may have work. Each returns one column and at most one row, and any value but NULL means
/// that there may be work. `$1` stands for the name that the loop passes to [`Store::wait_for_work`].
///
/// End a query with the `ORDER BY` of an index and `LIMIT 1`, or use an aggregate. With a bare `LIMIT`, PostgreSQL may scan the
/// table in the hope of an early match.
pub type WorkQueries = &'static [&'static str];

struct Waiter {
    /// The index of its queries in [`State::queries`].
    queries: usize,
    name: String,
    /// Dropping this wakes the loop.
    wake: oneshot::Sender<()>,
}

#[derive(Default)]
struct State {
    /// All queries so far. None is removed, so that the statement stays the same and remains prepared.
    queries: Vec<WorkQueries>,
    waiters: Vec<Waiter>,
    is_polling: bool,
}

/// The waiting loops of all handles to one database.
#[derive(Default)]
pub(crate) struct IdleLoops(Mutex<State>);

impl IdleLoops {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Store {
    /// Waits until one of `queries` finds work for `name`, or `cancel` fires. The queries run once a second. It also returns if
    /// the database fails, so that the caller meets the error and reports it.
    pub fn wait_for_work<'a>(&'a self, queries: WorkQueries, name: &'a str, cancel: &'a CancellationToken) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let woken = self.register(queries, name);
            cancel.run_until_cancelled(woken).await;
        })
    }

    fn register(&self, queries: WorkQueries, name: &str) -> oneshot::Receiver<()> {
        let ((wake, woken), mut state) = (oneshot::channel(), self.idle_loops.lock());
        let index = state.queries.iter().position(|known| *known == queries).unwrap_or(state.queries.len());
        if index == state.queries.len() {
            state.queries.push(queries);
        }
        state.waiters.push(Waiter { queries: index, name: name.to_owned(), wake });
        let was_polling = std::mem::replace(&mut state.is_polling, true);
        drop(state);
        if !was_polling {
            tokio::spawn(Poller(self.clone()).run());
        }
        woken
    }
}

/// The task that runs the queries for as long as any loop waits.
struct Poller(Store);

impl Poller {
    async fn run(self) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (sql, waiters) = {
                let mut state = self.0.idle_loops.lock();
                state.waiters.retain(|waiter| !waiter.wake.is_closed());
                (statement(&state.queries), std::mem::take(&mut state.waiters))
            };
            if waiters.is_empty() {
                return;
            }
            match self.positions_with_work(&sql, &waiters).await {
                Ok(have_work) => {
                    let idle = (0..).zip(waiters).filter(|(position, _)| !have_work.contains(position));
                    self.0.idle_loops.lock().waiters.extend(idle.map(|(_, waiter)| waiter));
                }
                Err(error) => tracing::debug!(%error, "cannot look for work, so all idle loops are woken"),
            }
        }
    }

    async fn positions_with_work(&self, sql: &str, waiters: &[Waiter]) -> Result<Vec<i64>, Error> {
        let rows = (0_i64..).zip(waiters).map(|(position, waiter)| (position, waiter.queries.to_string(), waiter.name.as_str()));
        let args = [Arg::rows(rows)];
        Ok(self.0.read(sql, &args).await?.iter().map(|row| row.int(0)).collect())
    }
}

/// Wakes the remaining loops when the task ends, also if its runtime shuts down. The next wait starts another task.
impl Drop for Poller {
    fn drop(&mut self) {
        let mut state = self.0.idle_loops.lock();
        state.waiters.clear();
        state.is_polling = false;
    }
}

/// Builds the statement that returns the position of each waiter that may have work.
fn statement(all: &[WorkQueries]) -> String {
    let mut cases = String::new();
    for (index, queries) in all.iter().enumerate() {
        let found: Vec<String> =
            queries.iter().map(|query| format!("({}) IS NOT NULL", query.replace("$1", "waiter.name"))).collect();
        let _ = write!(cases, " WHEN '{index}' THEN {}", found.join(" OR "));
    }
    format!(
        "SELECT waiter.n FROM (SELECT CAST(value ->> 0 AS BIGINT) AS n, value ->> 1 AS queries, value ->> 2 AS name FROM {{rows}}) \
         AS waiter WHERE CASE waiter.queries{cases} END"
    )
}
