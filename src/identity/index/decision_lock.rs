//! Ordered timestamps for merges and splits.

use crate::repository;
use db::{Error, Tx};
use model::clock;

/// Tolerated error of a merge or split timestamp, in milliseconds, from a long transaction or another server's clock.
const CLOCK_SKEW_MS: i64 = 60_000;
/// Tolerated backward step of the clock, in milliseconds, while merges and splits are unpublished.
const MAX_CLOCK_STEP_BACK_MS: i64 = 2 * 86_400_000;

/// Returns the timestamp for a new merge or split of persons, in Unix milliseconds.
///
/// Merges and splits are published in timestamp order, so the result is later than all earlier timestamps. That holds if clocks
/// differ by up to [`CLOCK_SKEW_MS`], and for unpublished changes also after the clock steps back by up to
/// [`MAX_CLOCK_STEP_BACK_MS`].
pub(super) async fn next_timestamp(tx: &mut Tx) -> Result<i64, Error> {
    // Ignore timestamps further in the future, so that one wrong clock does not shift all later times.
    let now = clock::millis();
    let last = repository::latest_change_times(tx, now + MAX_CLOCK_STEP_BACK_MS, now + CLOCK_SKEW_MS).await?;
    Ok(last.iter().map(|at| at + 1).fold(now, i64::max))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If the clock is set back, the undo of a merge must still be published after the merge.
    #[tokio::test]
    async fn a_new_change_is_ordered_after_unpublished_ones() {
        let folder = tempfile::tempdir().unwrap();
        let store = db::Store::open(&format!("sqlite://{}", folder.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let (mut tx, tomorrow) = (store.begin().await.unwrap(), clock::millis() + 86_400_000);
        let sql = "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published) \
                   VALUES ($1, 'person.merged', 'a', 'b', '', $2, $3)";
        for (id, at, published) in [("waits", tomorrow, 0_i64), ("told", tomorrow + 5, 1), ("wild", tomorrow * 2, 0)] {
            tx.execute(sql, &[id.into(), at.into(), published.into()]).await.unwrap();
        }
        assert_eq!(next_timestamp(&mut tx).await.unwrap(), tomorrow + 1);
    }
}
