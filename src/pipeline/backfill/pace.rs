//! How far this process is with an order, and how many of its records go at once.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use super::{Order, portion::Portion};
use base::{
    config::keys::Keys,
    envelope::{Event, Occurrence},
};
use store::{Error, Store, latest};

/// Fewest and most records that go at once.
const FEW: usize = 4;
const MANY: usize = 256;
/// As many when nobody else is on the way: every partition has a good batch.
pub(super) const ALONE: usize = 1_024;
/// What nobody notices.
const HARDLY: Duration = Duration::from_millis(10);

/// What was opened and has not gone yet. The router drops what becomes outdated here.
pub(super) struct Open {
    /// By pack and slot.
    pub(super) records: VecDeque<(i64, i64, Event)>,
    /// The last pack that was opened, and the slot at which the next begins.
    last: i64,
    slot: i64,
}

impl Open {
    /// Where an order was left.
    pub(super) fn at(order: &Order) -> Self {
        Self { records: VecDeque::new(), last: order.pack - i64::from(order.slot > 0), slot: order.slot }
    }

    /// Opens packs until there are so many records, or no more packs. False if it has passed a damaged one.
    pub(super) async fn fill(&mut self, store: &Store, keys: &Keys, size: usize, end: i64) -> Result<bool, Error> {
        let mut is_whole = true;
        while self.records.len() < size {
            let Some((pack, events)) = latest::next(store, keys, self.last, end).await? else { break };
            let begin = std::mem::take(&mut self.slot);
            if events.is_none() {
                latest::note_damaged(store, pack).await?;
                is_whole = false;
            }
            self.records
                .extend(events.into_iter().flatten().filter(|(slot, _)| *slot >= begin).map(|(slot, event)| (pack, slot, event)));
            self.last = pack;
        }
        Ok(is_whole)
    }

    pub(super) fn take(&mut self, size: usize) -> Vec<Event> {
        self.records.drain(..size.min(self.records.len())).map(|(_, _, event)| event).collect()
    }

    /// The pack and the slot to go on at; slot 0 where that pack is done.
    pub(super) fn place(&self) -> (i64, i64) {
        match self.records.front() {
            Some((pack, 0, _)) => (pack - 1, 0),
            Some((pack, slot, _)) => (*pack, *slot),
            None => (self.last, 0),
        }
    }
}

/// How far this process is, and how much it sends at once.
pub(super) struct Pace {
    /// Where it has left the order.
    pub(super) mine: Option<(i64, i64)>,
    pub(super) open: Option<Open>,
    /// Whether somebody would wait behind a large portion, and how many records live ones hardly feel.
    pub(super) beside_live: bool,
    pub(super) portion: usize,
    /// What went last, until routers have it.
    pub(super) unrouted: Option<Portion>,
    /// How often it was sent again.
    pub(super) resends: u8,
    /// Once routers have it: when it went, and what.
    pub(super) under_way: Option<(Instant, Vec<Occurrence>)>,
    /// The shortest time in which a portion went through: that of the way itself.
    quickest: Duration,
    /// When it could not go on.
    pub(super) stood: Option<Instant>,
    /// Why it has not begun, as the log was told last.
    pub(super) told: Option<&'static str>,
    /// How far the search is that comes before its beginning.
    pub(super) replaced: latest::Replaced,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            mine: None,
            open: None,
            beside_live: true,
            portion: FEW,
            unrouted: None,
            resends: 0,
            under_way: None,
            quickest: Duration::MAX,
            stood: None,
            told: None,
            replaced: latest::Replaced::default(),
        }
    }
}

impl Pace {
    /// What went last is through. Beside live records, a portion that needs noticeably longer than the way itself keeps them waiting.
    pub(super) fn through(&mut self, took: Duration) {
        self.under_way = None;
        if self.beside_live {
            self.quickest = self.quickest.min(took);
            let hardly_more = self.quickest + (self.quickest / 4).max(HARDLY);
            let next = if took > hardly_more { self.portion / 2 } else { self.portion + self.portion / 4 + 1 };
            self.portion = next.clamp(FEW, MANY);
        }
    }
}
