//! Delays the reread of a file until the routers have caught up. Records that normal polling has just published are unknown to
//! the routers. They would be considered lost and sent twice, and two versions with the same sequence would both be redelivered.

use std::time::Duration;

use super::BatchProcessor;
use crate::reread::{classified::ClassifiedBatch, classify::RereadAction};
use db::{Error, Store};
use errors::{Code, Fault};
use model::clock;
use sources::Batch;

/// The routers have not yet processed the records from a file's first read.
const ROUTERS_BEHIND: Code = Code::new(3588);

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The step fails after this many checks, so that normal polling can run and a stop request is noticed.
const MAX_CHECKS: usize = 120;
/// Each process reports the depths of its own queues every second. A much older report belongs to a queue that no longer exists.
const REPORT_LAG_MS: i64 = 2_000;
const REPORT_EXPIRY_MS: i64 = 60_000;
/// The age of a queue's oldest record is an estimate, and may be too low by this much.
const AGE_TOLERANCE_MS: i64 = 10_000;

impl BatchProcessor {
    /// Maps and classifies a reread batch. If records from the original read of its file may still be queued for a router, it
    /// waits and classifies again, unless every record is skipped anyway. Returns `None` if cancelled while waiting, and an
    /// error after `MAX_CHECKS` attempts.
    pub(super) async fn read_after_routers(&mut self, batch: &Batch) -> Result<Option<ClassifiedBatch>, Error> {
        for _ in 0..MAX_CHECKS {
            let read_at = batch.first_read.map(|first| first.at);
            // Check before classifying. In the other order, a record routed in between would be missed by both.
            let is_early = may_be_waiting(&self.reader.store, read_at, clock::millis()).await?;
            let parts = self.reader.read(batch).await?;
            if !is_early || parts.items.iter().all(|item| item.action == RereadAction::Skip) {
                return Ok(Some(parts));
            }
            let cancel = &self.ingestor.shared.cancel;
            clock::pause(CHECK_INTERVAL, cancel).await;
            if cancel.is_cancelled() {
                return Ok(None);
            }
        }
        let fault = Fault::new(ROUTERS_BEHIND, "records from the first read of a file are still waiting for a router");
        Err(Error::Incompatible(Box::new(fault.hint("the reread resumes automatically once the routers have processed them"))))
    }
}

/// Whether records of a file read at `read_at` (Unix milliseconds) may still be queued for a router. Returns `false` for
/// `None`, and for a future time, which comes from a wrong clock.
async fn may_be_waiting(store: &Store, read_at: Option<i64>, now: i64) -> Result<bool, Error> {
    let Some(read_at) = read_at.filter(|at| *at <= now + REPORT_LAG_MS) else { return Ok(false) };
    db::repository::record_queues_may_hold(store, now - REPORT_EXPIRY_MS, read_at + REPORT_LAG_MS, read_at + AGE_TOLERANCE_MS)
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn file_waits_while_a_queue_may_hold_its_records() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT OR REPLACE INTO queue_depth (queue, messages, at, oldest_at) VALUES ('records.0', $1, $2, $3)";
        // Times are in seconds, and the current time is 1000.
        for (read, [messages, reported, oldest], expected) in [
            (999, [0, 1000, 0], true),
            (990, [0, 1000, 0], false),
            (500, [7, 1000, 495], true),
            (500, [7, 1000, 600], false),
            (500, [7, 600, 495], false),
            (2000, [7, 1000, 495], false),
        ] {
            store.write(sql, &[messages, reported * 1_000, oldest * 1_000].map(|it: i64| it.into())).await.unwrap();
            assert_eq!(
                may_be_waiting(&store, Some(read * 1_000), 1_000_000).await.unwrap(),
                expected,
                "{read} {reported} {oldest}"
            );
            assert!(!may_be_waiting(&store, None, 1_000_000).await.unwrap());
        }
    }
}
