//! Estimates the age of the oldest message in each queue ([`QueueAges`]).
//!
//! Neither broker reports it. Queues are FIFO: if `settled` messages have left and `depth` remain, then `settled + depth`
//! have arrived and the oldest is number `settled + 1`. Each sample records the number of arrivals. The age is the time since
//! the first sample that included that message.
//!
//! Samples are a second apart, and other processes report settled messages a second late, so the error is about two seconds.
//! Messages that leave uncounted (purged manually, or in the last second of a killed process) inflate the age until the queue
//! is next empty.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// Samples closer together than this fraction (1/256) of the tracked time are merged. The age stays accurate to 0.4 %, and a
/// queue that is stuck for a year needs about 3,000 samples.
const RESOLUTION: i64 = 256;

/// The arrival history of every queue, from which the age of its oldest message is estimated.
#[derive(Debug, Default)]
pub struct QueueAges(BTreeMap<String, ArrivalHistory>);

/// One sample of a queue. Times are Unix milliseconds.
#[derive(Debug, Clone, Copy)]
pub struct DepthSample {
    pub now: i64,
    /// The number of messages in the queue.
    pub depth: u64,
    /// The number of messages that have left the queue since the database started counting.
    pub settled: i64,
    /// The arrival time of the oldest message, as recorded by an earlier process.
    pub oldest_at: Option<i64>,
}

#[derive(Debug)]
struct ArrivalHistory {
    /// Pairs of total arrivals and sample time, both increasing.
    arrived: VecDeque<(i64, i64)>,
    oldest_at: i64,
}

impl QueueAges {
    /// Returns the estimated arrival time of the oldest message in `queue`, as of its last depth sample. Returns `None` if the
    /// queue was never sampled.
    pub fn oldest_at(&self, queue: &str) -> Option<i64> {
        self.0.get(queue).map(|history| history.oldest_at)
    }

    /// Adds a depth sample to the history of `queue`, and returns the estimated age of its oldest message. Zero for an empty
    /// queue.
    pub fn record_sample(&mut self, queue: &str, sample: DepthSample) -> Duration {
        let history = self.0.entry(queue.to_owned()).or_insert_with(|| ArrivalHistory::begin(sample));
        history.add_sample(sample);
        Duration::from_millis(u64::try_from(sample.now - history.oldest_at).unwrap_or_default())
    }
}

impl ArrivalHistory {
    /// Starts a queue's arrival history from its first depth sample. All messages already in the queue count as having arrived
    /// at `sample.oldest_at`, or now if that is unknown.
    fn begin(sample: DepthSample) -> Self {
        let at = sample.oldest_at.unwrap_or(sample.now).min(sample.now);
        let total = sample.settled.saturating_add_unsigned(sample.depth);
        Self { arrived: VecDeque::from([(total, at)]), oldest_at: at }
    }

    fn add_sample(&mut self, sample: DepthSample) {
        if sample.depth == 0 {
            self.arrived.clear();
            self.oldest_at = sample.now;
            return;
        }
        let total = sample.settled.saturating_add_unsigned(sample.depth);
        if self.arrived.back().is_none_or(|(last, _)| *last < total) {
            self.push(total, sample.now);
        }
        while self.arrived.len() > 1 && self.arrived.front().is_some_and(|(total, _)| *total <= sample.settled) {
            self.arrived.pop_front();
        }
        self.oldest_at = self.arrived.front().map_or(sample.now, |(_, at)| *at);
    }

    fn push(&mut self, total: i64, now: i64) {
        let spacing = self.arrived.front().map_or(0, |(_, first)| (now - first) / RESOLUTION);
        let before_last = self.arrived.len().checked_sub(2).and_then(|index| self.arrived.get(index));
        if before_last.is_some_and(|(_, at)| now - at < spacing) {
            self.arrived.pop_back();
        }
        self.arrived.push_back((total, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(second: i64, depth: u64, settled: i64) -> DepthSample {
        DepthSample { now: second * 1000, depth, settled, oldest_at: None }
    }

    fn seconds(ages: &mut QueueAges, sample: DepthSample) -> u64 {
        ages.record_sample("q", sample).as_secs()
    }

    #[test]
    fn stalled_queue_ages_and_empty_queue_does_not() {
        let mut ages = QueueAges::default();
        assert_eq!(seconds(&mut ages, sample(0, 0, 5)), 0);
        assert_eq!(seconds(&mut ages, sample(10, 3, 5)), 0);
        assert_eq!(seconds(&mut ages, sample(20, 4, 5)), 10);
        assert_eq!(seconds(&mut ages, sample(70, 9, 5)), 60);
        assert_eq!(seconds(&mut ages, sample(71, 0, 14)), 0);
        assert_eq!(seconds(&mut ages, sample(99, 1, 14)), 0, "a message that arrives afterwards is new");
    }

    #[test]
    fn a_busy_queue_that_is_never_empty_stays_young() {
        let mut ages = QueueAges::default();
        // A hundred messages arrive and leave each second, and the depth stays at two hundred.
        for second in 0..1000 {
            assert!(seconds(&mut ages, sample(second, 200, second * 100)) <= 2, "at {second}");
        }
    }

    #[test]
    fn a_backlog_ages_by_the_message_at_its_head() {
        let mut ages = QueueAges::default();
        for second in 0..100 {
            seconds(&mut ages, sample(second, (second as u64 + 1) * 10, 0));
        }
        // Half of the messages of a hundred seconds have left, so the head arrived at second 50.
        assert_eq!(seconds(&mut ages, sample(100, 500, 500)), 50);
        assert_eq!(seconds(&mut ages, sample(101, 1, 999)), 2);
    }

    #[test]
    fn new_process_resumes_from_the_recorded_oldest_time() {
        let mut ages = QueueAges::default();
        assert_eq!(seconds(&mut ages, DepthSample { oldest_at: Some(0), ..sample(60, 10, 5) }), 60);
        assert_eq!(seconds(&mut ages, sample(61, 12, 10)), 61);
        assert_eq!(seconds(&mut ages, sample(62, 2, 20)), 1);
        let clock_went_back = DepthSample { oldest_at: Some(90_000), ..sample(60, 10, 5) };
        assert_eq!(QueueAges::default().record_sample("q", clock_went_back), Duration::ZERO);
    }

    #[test]
    fn purged_messages_inflate_the_age_until_the_queue_is_empty() {
        let mut ages = QueueAges::default();
        seconds(&mut ages, sample(0, 100, 0));
        // A manual purge removed ninety messages without settling them.
        assert_eq!(seconds(&mut ages, sample(50, 10, 0)), 50);
        assert_eq!(seconds(&mut ages, sample(60, 0, 10)), 0);
        assert_eq!(seconds(&mut ages, sample(61, 7, 10)), 0);
    }

    #[test]
    fn history_of_a_stalled_queue_stays_small() {
        let mut ages = QueueAges::default();
        for second in 0..100_000 {
            seconds(&mut ages, sample(second, second as u64 + 1, 0));
        }
        assert!(ages.0["q"].arrived.len() < 2000);
        assert_eq!(seconds(&mut ages, sample(100_000, 100_001, 0)), 100_000);
        // The message of second 50,000 is at the head. Merged samples cause an error below 1%.
        let age = seconds(&mut ages, sample(100_000, 50_000, 50_001));
        assert!((49_600..=50_010).contains(&age), "{age}");
    }
}
