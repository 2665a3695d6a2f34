//! [`Buffer`]: the messages that a consumer has fetched and not yet settled.

use std::collections::BTreeMap;

use crate::{Received, Settle, Tag};

/// Soft limit on the total body size of the messages that are taken at once, in bytes.
pub(crate) const TAKE_BYTES: usize = 16 << 20;

/// Hands out messages in the order of their tags. A requeued message comes again before newer ones.
#[derive(Default)]
pub struct Buffer {
    ready: BTreeMap<Tag, Received>,
    handed_out: BTreeMap<Tag, Received>,
}

impl Buffer {
    pub fn push(&mut self, received: Received) {
        self.ready.insert(received.tag, received);
    }

    /// Returns the number of messages that wait to be handed out.
    pub fn ready(&self) -> usize {
        self.ready.len()
    }

    /// Hands out up to `max` messages.
    pub fn take(&mut self, max: usize) -> Vec<Received> {
        let (mut taken, mut bytes) = (Vec::with_capacity(max.min(self.ready())), 0);
        while taken.len() < max
            && bytes < TAKE_BYTES
            && let Some((tag, received)) = self.ready.pop_first()
        {
            bytes += received.body.len();
            taken.push(received.clone());
            self.handed_out.insert(tag, received);
        }
        taken
    }

    /// Applies the verdicts, and returns those whose messages have left the buffer. Unknown tags are ignored.
    pub fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Vec<(Tag, Settle)> {
        let mut finished = Vec::with_capacity(verdicts.len());
        for (tag, verdict) in verdicts {
            match (self.handed_out.remove(tag), verdict) {
                (Some(received), Settle::Requeue) => self.push(Received { redelivered: true, ..received }),
                (Some(_), _) => finished.push((*tag, *verdict)),
                (None, _) => {}
            }
        }
        finished
    }

    /// Returns the tag of the newest unsettled message that has been handed out at least once.
    pub fn last_attempted(&self) -> Option<Tag> {
        let requeued = self.ready.values().rev().find(|received| received.redelivered).map(|received| received.tag);
        requeued.max(self.handed_out.keys().next_back().copied())
    }
}
