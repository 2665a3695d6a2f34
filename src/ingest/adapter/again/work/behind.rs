//! A file is read again only behind the routers. What the normal reading has just put on the bus no router has heard of: it would pass
//! for lost and go twice, and of two versions of one moment both would be delivered again.

use std::time::Duration;

use super::Work;
use crate::again::{judge::Fate, parts::Parts};
use db::{Error, Store};
use errors::{Code, Fault};
use model::clock;
use sources::Batch;

/// The routers have not come to what was read of a file before.
const BEFORE_ROUTERS: Code = Code::new(3588);

const LOOK: Duration = Duration::from_millis(250);
/// Looks after which the step fails, so that the normal reading has its turn and an order to stop is heard.
const LOOKS: usize = 120;
/// Processes note their queues every second, each what it holds itself. A note that is much older is of a queue that is gone.
const NOTED_MS: i64 = 2_000;
const GONE_MS: i64 = 60_000;
/// The age of the oldest record of a queue is derived, and may be too young by so much.
const AGE_MS: i64 = 10_000;

impl Work {
    /// Judges a batch once the routers have all that came with it. None if cancelled before.
    pub(super) async fn read_behind_routers(&mut self, batch: &Batch) -> Result<Option<Parts>, Error> {
        for _ in 0..LOOKS {
            let read_at = batch.first_read.map(|first| first.at);
            // Before the judgement: what is counted between the two would be in neither.
            let is_early = may_be_waiting(&self.reader.store, read_at, clock::millis()).await?;
            let parts = self.reader.read(batch).await?;
            if !is_early || parts.items.iter().all(|item| item.fate == Fate::Quiet) {
                return Ok(Some(parts));
            }
            let cancel = &self.hand_over.shared.cancel;
            clock::pause(LOOK, cancel).await;
            if cancel.is_cancelled() {
                return Ok(None);
            }
        }
        let fault = Fault::new(BEFORE_ROUTERS, "records of a file still wait for a router from its first reading");
        Err(Error::Unfit(Box::new(fault.hint("it goes on by itself when the routers have them"))))
    }
}

/// Whether records of a file that was read at a moment may still wait for a router. A moment ahead is that of a wrong clock.
async fn may_be_waiting(store: &Store, read_at: Option<i64>, now: i64) -> Result<bool, Error> {
    let Some(read_at) = read_at.filter(|at| *at <= now + NOTED_MS) else { return Ok(false) };
    let sql = "SELECT queue FROM queue_depth WHERE queue LIKE 'records.%' AND at > $1 \
               AND (at <= $2 OR messages > 0 AND COALESCE(oldest_at, 0) <= $3)";
    let args = [now - GONE_MS, read_at + NOTED_MS, read_at + AGE_MS].map(Into::into);
    Ok(!store.read(sql, &args).await?.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_waits_while_a_queue_may_have_its_records() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT OR REPLACE INTO queue_depth (queue, messages, at, oldest_at) VALUES ('records.0', $1, $2, $3)";
        // In seconds; it is 1000 now.
        for (read, [messages, noted, oldest], expected) in [
            (999, [0, 1000, 0], true),
            (990, [0, 1000, 0], false),
            (500, [7, 1000, 495], true),
            (500, [7, 1000, 600], false),
            (500, [7, 600, 495], false),
            (2000, [7, 1000, 495], false),
        ] {
            store.write(sql, &[messages, noted * 1_000, oldest * 1_000].map(|it: i64| it.into())).await.unwrap();
            assert_eq!(may_be_waiting(&store, Some(read * 1_000), 1_000_000).await.unwrap(), expected, "{read} {noted} {oldest}");
            assert!(!may_be_waiting(&store, None, 1_000_000).await.unwrap());
        }
    }
}
