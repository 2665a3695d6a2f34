//! Restarts background loops after a panic. Otherwise the task would end while the process still reports itself ready.

use std::{
    panic::AssertUnwindSafe,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;

use model::clock;
use telemetry::record;

/// Delay before a restart, since the cause of the panic may persist.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// The time window in which panics are counted.
const PANIC_WINDOW: Duration = Duration::from_secs(600);

/// The line that `/readyz` reports while [`keeps_panicking`] is true. The doctor searches for it.
pub const PANICKING: &str = "loops: three or more panics within ten minutes";

/// The times of the last three loop panics in this process, oldest first.
static PANICS: Mutex<[Option<Instant>; 3]> = Mutex::new([None; 3]);

/// Returns whether loops panicked three times within ten minutes, which means that restarting does not help and some work is
/// not being done.
pub fn keeps_panicking(now: Instant) -> bool {
    let oldest = PANICS.lock().unwrap_or_else(PoisonError::into_inner)[0];
    oldest.is_some_and(|at| now.duration_since(at) < PANIC_WINDOW)
}

fn note_panic() {
    tracing::error!("restarting a background loop after a panic");
    record::loop_repeated();
    let mut panics = PANICS.lock().unwrap_or_else(PoisonError::into_inner);
    *panics = [panics[1], panics[2], Some(Instant::now())];
}

/// Runs the background loop that `begin` creates until it returns or is cancelled, and creates it again after each panic. A
/// restarted loop picks up its work from the database or bus, as after a process restart.
pub async fn run<F: Future<Output = ()>>(cancel: CancellationToken, mut begin: impl FnMut(CancellationToken) -> F) {
    while !cancel.is_cancelled() {
        let work = Box::pin(begin(cancel.clone()));
        if AssertUnwindSafe(work).catch_unwind().await.is_ok() {
            return;
        }
        note_panic();
        clock::pause(RESTART_DELAY, &cancel).await;
    }
}

/// Spawns the background loop that `begin` creates, and restarts it after each panic. It cannot be cancelled, so it must return
/// by itself once the value it serves is dropped.
pub fn spawn<F: Future<Output = ()> + Send + 'static>(begin: impl Fn() -> F + Send + 'static) {
    tokio::spawn(run(CancellationToken::new(), move |_| begin()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_loop_restarts_after_a_panic_but_not_after_returning() {
        let mut starts = 0;
        let begin = |_: CancellationToken| {
            starts += 1;
            let succeeds = starts > 1;
            async move { assert!(succeeds) }
        };
        run(CancellationToken::new(), begin).await;
        assert_eq!(starts, 2);
        // Three panics within the window are reported.
        assert!(!keeps_panicking(Instant::now()));
        note_panic();
        note_panic();
        assert!(keeps_panicking(Instant::now()) && !keeps_panicking(Instant::now() + PANIC_WINDOW));
    }
}
