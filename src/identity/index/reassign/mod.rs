//! Reassigns events, facts and household memberships when source records move to another person.
//!
//! Most sources never resend a record, so the hub must do this itself. Ownership is derived from the current owner of the
//! records, which makes the operation idempotent.

pub mod current_keys;
mod events;
mod facts;
mod households;
pub mod late;

use std::collections::BTreeMap;

use super::{IdentityKeys, decision_lock};
use crate::repository;
use db::{Error, Rows, Tx};

pub use events::{RecordMark, record_mentions};
pub(super) use households::rejoin;

/// Two persons between whom records have moved.
struct PersonPair<'a> {
    now: [&'a str; 2],
    /// All current and retired keys of the two persons, each with the index of its person in `now`.
    sides: BTreeMap<String, usize>,
}

impl<'a> PersonPair<'a> {
    async fn of(tx: &mut Tx, now: [&'a str; 2]) -> Result<Self, Error> {
        let retired = repository::redirects_to_pair(tx, now[0], now[1]).await?;
        let retired = retired.into_iter().map(|redirect| (redirect.old_key, usize::from(redirect.new_key == now[1])));
        Ok(Self { now, sides: retired.chain(now.map(str::to_owned).into_iter().zip(0..)).collect() })
    }

    fn keys(&self) -> Rows {
        self.sides.keys().collect()
    }

    fn side(&self, key: &str) -> usize {
        self.sides.get(key).copied().unwrap_or_default()
    }
}

/// The reassignment of an event from one of the two persons to the other.
#[derive(Clone, Copy)]
struct Reassignment<'a> {
    /// Key of the person that the event now refers to.
    to: &'a str,
    /// The event mentions no remaining record of the previous person.
    has_left: bool,
}

/// Reassignments by event ID and by the index of the person that the event referred to.
type Reassignments<'a> = BTreeMap<(String, usize), Reassignment<'a>>;

/// The events that refer only to the second of two persons.
#[derive(Default)]
pub(super) struct ReassignedEvents {
    pub all: Vec<String>,
    /// The subset that has just moved from the first person.
    pub moved: Vec<String>,
    /// The households created by the move, each as `"<new key> <original key>"`.
    pub new_households: Vec<String>,
}

/// After source records moved between persons `kept` and `new`, gives each the events, supervision facts and household
/// memberships of the records that they now own. Returns the events that belong only to `new`, then those that belong only to
/// `kept`.
pub(super) async fn reassign(tx: &mut Tx, keys: &IdentityKeys, kept: &str, new: &str) -> Result<[ReassignedEvents; 2], Error> {
    // Lock in the same order as a router: first the facts, then their links, alerts and events.
    versions::facts::lock_for_persons(tx, [kept, new].into_iter().collect()).await?;
    let pair = PersonPair::of(tx, [kept, new]).await?;
    let (reassignments, mut reassigned) = events::reassign_events(tx, &pair).await?;
    if !reassignments.is_empty() {
        facts::reassign_facts(tx, keys, &pair, &reassignments).await?;
        reassigned[0].new_households = households::reassign_memberships(tx, keys, &pair, &reassignments).await?;
    }
    Ok(reassigned)
}

/// After source records were relinked automatically from person `old` to `new`, moves their events, supervision facts and
/// household memberships too, and adds a split event to the outbox. `event_id` is the event that caused the move.
pub(super) async fn reassign_and_announce(
    tx: &mut Tx,
    keys: &IdentityKeys,
    old: &str,
    new: &str,
    event_id: &str,
) -> Result<(), Error> {
    let [forth, back] = reassign(tx, keys, old, new).await?;
    announce(tx, "moved", old, new, event_id, &forth.moved).await?;
    if !back.moved.is_empty() {
        announce(tx, "moved", new, old, event_id, &back.moved).await?;
    }
    Ok(())
}

/// Adds a person split from `old` to `new` to the outbox, with the IDs of the `events` that move. Returns the split's change
/// ID, which starts with `kind` (`split` or `moved`). `event_id` is the cause.
pub(super) async fn announce(
    tx: &mut Tx,
    kind: &str,
    old: &str,
    new: &str,
    event_id: &str,
    events: &[String],
) -> Result<String, Error> {
    let at = decision_lock::next_timestamp(tx).await?;
    let id = format!("{kind}:{old}:{new}:{at}");
    repository::insert_split(tx, &id, old, new, event_id, at).await?;
    // The empty ID marks that a list exists. A split of format 1 has no list.
    repository::log_split_events(tx, events.iter().map(String::as_str).chain([""]).collect(), &id).await?;
    repository::note_split(tx, &id, at, old).await?;
    Ok(id)
}
