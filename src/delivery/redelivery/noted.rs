//! How old the notes of queues are. Every process writes them with its own clock, and those of two machines may be minutes apart:
//! only times of one note are compared, and whether it still changes.

use std::{collections::BTreeMap, time::Instant};

/// The time in the last note of each queue, and since when it stands there.
#[derive(Debug, Default)]
pub(super) struct Noted(BTreeMap<String, (i64, Instant)>);

impl Noted {
    /// Milliseconds since the note with the time `at` was first seen.
    pub(super) fn age(&mut self, queue: &str, at: i64, now: Instant) -> i64 {
        let known = self.0.entry(queue.to_owned()).or_insert((at, now));
        if known.0 != at {
            *known = (at, now);
        }
        i64::try_from(now.duration_since(known.1).as_millis()).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Beside a process whose clock was behind every note was stale, and nothing that a queue had lost was sent again.
    #[test]
    fn a_note_is_as_old_as_it_has_not_changed() {
        let (mut noted, began) = (Noted::default(), Instant::now());
        let looks = [(0, 900_000), (2, 602_000), (4, 904_000), (6, 904_000), (16, 904_000)];
        let ages = looks.map(|(second, at)| noted.age("deliver.bank", at, began + Duration::from_secs(second)));
        assert_eq!(ages, [0, 0, 0, 2_000, 12_000]);
    }
}
