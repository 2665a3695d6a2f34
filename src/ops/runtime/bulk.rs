//! A separate Tokio runtime for bulk work.
//!
//! A task that maps or validates a thousand records holds its thread for a tenth of a second. Latency-sensitive work, such as
//! a hospital's settlement or a flood report, would queue behind such tasks at every step. Bulk work therefore has its own
//! threads, and the operating system shares the CPUs between the two runtimes.

use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};

use settings::resources;

/// Keep-alive of idle blocking threads. A thread that exits releases its memory. These threads are used in turn, so with the
/// default of ten seconds, fifty threads from one burst would stay alive forever.
const IDLE: Duration = Duration::from_millis(20);

/// Maximum number of worker threads of a runtime, not counting one per router worker.
pub const THREADS: usize = 6;

/// Returns a builder for a multi-threaded Tokio runtime with one worker thread per CPU, up to `max_threads`. Both the main
/// runtime and the one for bulk work are built with it.
pub fn runtime_builder(max_threads: usize) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.enable_all().thread_keep_alive(IDLE).worker_threads(resources::threads(max_threads));
    builder
}

/// The runtime for bulk work. It shuts down when dropped.
pub struct BulkRuntime {
    pub handle: Handle,
    runtime: Option<Runtime>,
}

impl BulkRuntime {
    /// Starts the separate Tokio runtime for bulk work, such as mapping and validating records. Its thread limit grows by one
    /// for each of this process's `router_workers`. Falls back to the current runtime if threads cannot be created.
    pub fn start(router_workers: usize) -> Self {
        match runtime_builder(THREADS + router_workers).thread_name("bulk").build() {
            Ok(runtime) => Self { handle: runtime.handle().clone(), runtime: Some(runtime) },
            Err(error) => {
                tracing::warn!(%error, "cannot start the bulk runtime, so bulk work shares the main runtime's threads");
                Self { handle: Handle::current(), runtime: None }
            }
        }
    }
}

impl Drop for BulkRuntime {
    fn drop(&mut self) {
        // Shut down in the background, because blocking on a runtime's threads is not allowed in an async context.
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

    #[tokio::test]
    async fn idle_blocking_threads_exit_after_a_burst() {
        let (bulk, together) = (BulkRuntime::start(0), Arc::new(Barrier::new(50)));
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

    #[test]
    fn worker_threads_are_capped_by_the_limit_and_the_cpu_count() {
        let workers = |most| runtime_builder(most).build().unwrap().metrics().num_workers();
        assert_eq!([workers(1), workers(usize::MAX)], [1, thread::available_parallelism().unwrap().get()]);
    }
}
