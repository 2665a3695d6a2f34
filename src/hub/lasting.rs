//! A loop that panics begins again. Its task would end, and the process go on as ready without it.

use std::{panic::AssertUnwindSafe, time::Duration};

use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;

use base::clock;

/// What made it panic may still be there.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs a loop until it ends by itself. It takes its work from store or bus, as after a start of the process.
pub async fn run<F: Future<Output = ()>>(cancel: CancellationToken, mut begin: impl FnMut(CancellationToken) -> F) {
    while !cancel.is_cancelled() {
        let work = Box::pin(begin(cancel.clone()));
        if AssertUnwindSafe(work).catch_unwind().await.is_ok() {
            return;
        }
        tracing::error!("a loop of the hub starts again after a panic");
        clock::pause(PAUSE, &cancel).await;
    }
}

/// Starts a loop that nobody cancels: it ends by itself, when what it serves is gone.
pub fn spawn<F: Future<Output = ()> + Send + 'static>(begin: impl Fn() -> F + Send + 'static) {
    tokio::spawn(run(CancellationToken::new(), move |_| begin()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_loop_begins_again_after_a_panic_and_not_after_its_end() {
        let mut begun = 0;
        let begin = |_: CancellationToken| {
            begun += 1;
            let is_well = begun > 1;
            async move { assert!(is_well) }
        };
        run(CancellationToken::new(), begin).await;
        assert_eq!(begun, 2);
    }
}
