//! Decides when a channel is notified: after new alerts, and once each workday while deadlines approach.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::{channel::Channel, repository, summary::Summary};
use db::{Error, Store};
use errors::Fault;
use model::{china::workday, clock};

/// The longest time between two checks. Alerts are also counted with this delay, so that their transactions have committed.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The hour in China from which the day's reminder is sent.
const REMINDER_HOUR: u8 = 9;

/// Notifies one channel until cancelled. A message that fails is sent at the next check, with current counts.
pub async fn run(store: Store, channel: Channel, cancel: CancellationToken) {
    while let Some(result) = cancel.run_until_cancelled(Box::pin(notify_if_due(&store, &channel, clock::millis()))).await {
        if let Err(error) = result {
            tracing::warn!(code = %error.code, %error, subscription = channel.name, "cannot send a notification, will retry");
        }
        clock::pause(channel.interval.min(POLL_INTERVAL), &cancel).await;
    }
}

/// What a channel has been sent so far.
struct Progress {
    /// The time of the last message in Unix milliseconds, or 0.
    sent_at: i64,
    interval_ms: i64,
}

impl Progress {
    /// Returns the time before which alerts count as new in a message at `now`.
    fn counted_until(&self, now: i64) -> i64 {
        now - self.interval_ms.min(millis(POLL_INTERVAL))
    }

    fn is_throttled(&self, now: i64) -> bool {
        (0..self.interval_ms).contains(&(now - self.sent_at))
    }

    /// Every message lists the deadlines, so any message after the reminder hour is that day's reminder.
    fn is_reminder_due(&self, now: i64) -> bool {
        let today = clock::in_china(clock::second_of(now)).date();
        let reminder_at = clock::midnight(today) + i64::from(REMINDER_HOUR) * 3_600_000;
        workday::is_workday(today) && self.sent_at < reminder_at && reminder_at <= now
    }
}

async fn notify_if_due(store: &Store, channel: &Channel, now: i64) -> Result<(), Fault> {
    let (cursor, failed) = (format!("channel/{}", channel.name), |error: Error| error.fault());
    let sent_at = repository::cursors(store).await.map_err(failed)?.get(&cursor).copied().unwrap_or_default();
    let progress = Progress { sent_at, interval_ms: millis(channel.interval) };
    if progress.is_throttled(now) {
        return Ok(());
    }
    let raised = progress.counted_until(sent_at)..progress.counted_until(now);
    let today = clock::in_china(clock::second_of(now)).date();
    let summary = Summary::read(store, &channel.division, raised, today).await.map_err(failed)?;
    if summary.new_alerts > 0 || summary.has_deadlines() && progress.is_reminder_due(now) {
        channel.send(&format!("after-{sent_at}"), &summary).await?;
        repository::save_cursor(store, &cursor, now).await.map_err(failed)?;
    }
    Ok(())
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(day: &str, hour: i64) -> i64 {
        clock::beginning_of(day).unwrap() + hour * 3_600_000
    }

    #[test]
    fn deadlines_are_sent_once_each_workday_from_nine() {
        let (friday, saturday, monday) = ("2026-11-06", "2026-11-07", "2026-11-09");
        for (sent_at, now, expected) in [
            (0, at(friday, 8), false),
            (0, at(friday, 9), true),
            (at(friday, 3), at(friday, 15), true),
            (at(friday, 9), at(friday, 15), false),
            (at(friday, 9), at(saturday, 10), false),
            (at(friday, 9), at(monday, 9), true),
        ] {
            assert_eq!(Progress { sent_at, interval_ms: 900_000 }.is_reminder_due(now), expected, "{sent_at} {now}");
        }
    }

    #[test]
    fn a_channel_waits_for_its_interval_unless_the_clock_went_back() {
        let progress = Progress { sent_at: 5_000_000, interval_ms: 900_000 };
        assert_eq!([5_899_999, 5_900_000, 1_000_000].map(|now| progress.is_throttled(now)), [true, false, false]);
    }
}
