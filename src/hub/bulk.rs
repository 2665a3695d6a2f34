//! Threads for bulk loads.
//!
//! A task that maps or checks a thousand records keeps its thread for a tenth of a second. Whatever somebody waits for, a
//! hospital's window or a report of a flood, would stand behind such tasks at every step of its way. So they have threads of
//! their own, and the system shares the processors out between the two.

use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};

/// A thread for what blocks ends when it has had nothing to do for so long, and gives back the memory that its work once took. Such
/// threads take turns: with the usual ten seconds, fifty that were once needed together would all stay for ever.
const IDLE: Duration = Duration::from_millis(20);

/// What both runtimes of a process are made with.
pub fn threads() -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.enable_all().thread_keep_alive(IDLE);
    builder
}

/// Runs tasks until it is dropped.
pub struct Bulk {
    pub handle: Handle,
    runtime: Option<Runtime>,
}

impl Bulk {
    pub fn start() -> Self {
        match threads().thread_name("bulk").build() {
            Ok(runtime) => Self { handle: runtime.handle().clone(), runtime: Some(runtime) },
            Err(error) => {
                tracing::warn!(%error, "no threads for bulk loads: they share those of everybody");
                Self { handle: Handle::current(), runtime: None }
            }
        }
    }
}

impl Drop for Bulk {
    fn drop(&mut self) {
        // A runtime may not wait for its threads where other tasks run.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        collections::HashSet,
        sync::{Arc, Barrier},
        thread,
    };

    use super::*;

    /// A hub under load had more than fifty of them, and kept all.
    #[tokio::test]
    async fn threads_that_were_once_needed_together_do_not_stay() {
        let (bulk, together) = (Bulk::start(), Arc::new(Barrier::new(50)));
        let one = |_| {
            let together = Arc::clone(&together);
            bulk.handle.spawn_blocking(move || (together.wait(), thread::current().id()).1)
        };
        let once: HashSet<_> = futures_util::future::try_join_all((0..50).map(one)).await.unwrap().into_iter().collect();
        let mut later = Vec::new();
        for _ in 0..100 {
            tokio::time::sleep(Duration::from_millis(5)).await;
            later.push(bulk.handle.spawn_blocking(|| thread::current().id()).await.unwrap());
        }
        let stayed = once.iter().filter(|thread| later[50..].contains(thread)).count();
        assert!(stayed < 10, "{stayed} of 50");
    }
}
