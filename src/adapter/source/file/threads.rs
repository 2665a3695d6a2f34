//! Threads for work in folders that others write to, which are often shares of another machine.
//!
//! A time limit ends the wait and not the call: while a share hangs, every try leaves a thread behind. The process has 512 of them,
//! and the embedded bus, the lake and the look-up of names need them too. So each folder gets only a few.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::{sync::Semaphore, task::JoinError, time::error::Elapsed};

/// By folder, for the whole process: threads that hang outlast the source that started them.
static PLACES: Mutex<BTreeMap<PathBuf, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());

fn places(folder: &Path, most: usize) -> Arc<Semaphore> {
    let mut all = PLACES.lock().unwrap_or_else(PoisonError::into_inner);
    Arc::clone(all.entry(folder.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(most))))
}

/// Does work on one of the `most` threads of a folder. The wait for one is part of the time limit.
///
/// # Errors
/// The time is over, though the work may still be done; or, inside, it panicked.
pub async fn run<T: Send + 'static>(
    folder: &Path,
    most: usize,
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<Result<T, JoinError>, Elapsed> {
    let places = places(folder, most);
    let done = async move {
        let place = places.acquire_owned().await;
        let holding = move || {
            let _place = place;
            work()
        };
        tokio::task::spawn_blocking(holding).await
    };
    tokio::time::timeout(limit, done).await
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    const MOST: usize = 2;

    /// Every try took another thread, until none was left for anybody.
    #[tokio::test]
    async fn a_folder_that_hangs_keeps_few_threads_and_stops_no_other() {
        let (hangs, other, long) = (Path::new("hangs"), Path::new("other"), Duration::from_secs(60));
        let (share, begun) = (Arc::new(tokio::sync::Mutex::new(())), Arc::new(AtomicUsize::new(0)));
        let away = share.lock().await;
        for _ in 0..3 * MOST {
            let (share, begun) = (Arc::clone(&share), Arc::clone(&begun));
            let work = move || {
                begun.fetch_add(1, Ordering::Relaxed);
                drop(share.blocking_lock());
            };
            assert!(run(hangs, MOST, Duration::from_millis(10), work).await.is_err());
        }
        assert_eq!(run(other, MOST, long, || 1).await.unwrap().unwrap(), 1);
        drop(away);
        assert_eq!(run(hangs, MOST, long, || 2).await.unwrap().unwrap(), 2);
        assert!(begun.load(Ordering::Relaxed) <= MOST);
    }
}
