//! [`Unseen`]: watermarks at which a poll could not look back, since more rows bear them than it remembers.
//!
//! A row that is committed late among those of a mass update is not found by the next poll. So the stretch is noted, and read once more
//! when no row can come there any more.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Places are in units of the watermark, times in milliseconds since 1970.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Unseen {
    waiting: Option<Waiting>,
    /// Up to where polls could not look back.
    end: Option<i64>,
}

/// A stretch in which rows may still be committed.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Waiting {
    places: Range<i64>,
    since: i64,
}

impl Unseen {
    pub fn is_empty(&self) -> bool {
        self.end.is_none()
    }

    /// A poll has not looked back over these places. Every poll says so until newer rows come; each place is read again once.
    pub fn note(&mut self, places: Range<i64>, now: i64) {
        let places = places.start.max(self.end.unwrap_or(i64::MIN))..places.end;
        if !places.is_empty() {
            self.end = Some(places.end);
            self.waiting.get_or_insert(Waiting { places, since: now });
        }
    }

    /// From where to read again, once a stretch has waited so long. What was noted meanwhile waits from now on.
    pub fn due(&mut self, wait: i64, now: i64) -> Option<i64> {
        let Waiting { places, .. } = self.waiting.take_if(|waiting| now - waiting.since >= wait)?;
        self.waiting = self.end.filter(|end| *end > places.end).map(|end| Waiting { places: places.end..end, since: now });
        Some(places.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stretch_is_read_again_once_when_it_has_waited() {
        let mut unseen = Unseen::default();
        let mut poll = |now| {
            unseen.note(5..9, now);
            unseen.due(100, now)
        };
        assert_eq!([0, 99, 100, 101, 500].map(&mut poll), [None, None, Some(5), None, None]);
    }

    #[test]
    fn what_is_noted_meanwhile_has_its_whole_time_too() {
        let mut unseen = Unseen::default();
        unseen.note(5..9, 0);
        unseen.note(20..30, 90);
        assert_eq!([100, 189, 200, 900].map(|now| unseen.due(100, now)), [Some(5), None, Some(9), None]);
    }
}
