//! What was said by records goes with them when they go to another person: events, facts, places in households.
//!
//! Most sources never send a record again. Whose each thing is follows from whose its records are now, so the same look may be taken
//! any number of times.

mod events;
mod facts;
mod homes;
pub mod late;
pub mod today;

use std::collections::BTreeMap;

use super::{IdentityKeys, turn, write};
use store::{Arg, Error, Tx};

pub use events::{Mark, note};
pub(super) use homes::{note_founded, rejoin};

const RETIRED: &str = "SELECT old_key, new_key FROM person_redirect WHERE new_key IN ($1, $2)";
const ANNOUNCE: &str = "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published, turn) \
     VALUES ($1, 'person.split', $2, $3, $4, $5, 0, (SELECT turn FROM identity_turn WHERE name = 'index'))";
const LIST: &str = "INSERT INTO identity_moved (change, kind, id) SELECT $2, 'event', value ->> 0 FROM {rows}";

/// Two persons between whom records have moved.
struct Two<'a> {
    now: [&'a str; 2],
    /// Every key of theirs, retired ones too, and to which of the two it leads.
    sides: BTreeMap<String, usize>,
}

impl<'a> Two<'a> {
    async fn of(tx: &mut Tx, now: [&'a str; 2]) -> Result<Self, Error> {
        let retired = tx.read(RETIRED, &now.map(Arg::from)).await?;
        let retired = retired.iter().map(|row| (row.text(0), usize::from(row.str(1) == now[1])));
        Ok(Self { now, sides: retired.chain(now.map(str::to_owned).into_iter().zip(0..)).collect() })
    }

    fn keys(&self) -> [Arg; 1] {
        [Arg::rows(self.sides.keys())]
    }

    fn side(&self, key: &str) -> usize {
        self.sides.get(key).copied().unwrap_or_default()
    }
}

/// What has become of an event that spoke of one of the two.
#[derive(Clone, Copy)]
struct Turn<'a> {
    /// Of whom it speaks now.
    to: &'a str,
    /// It has no other record of the first.
    has_left: bool,
}

/// By event, and by the one of the two of whom it spoke.
type Turns<'a> = BTreeMap<(String, usize), Turn<'a>>;

/// The events that speak of the second of two persons alone.
#[derive(Default)]
pub(super) struct Followed {
    pub all: Vec<String>,
    /// Those of them that have just come from the first.
    pub came: Vec<String>,
    /// The households that were founded for it, as [`note_founded`] takes them.
    pub founded: Vec<String>,
}

/// Gives each of two persons what its records have said. Answers it for both ways: from `kept` to `new`, and back.
pub(super) async fn follow(tx: &mut Tx, keys: &IdentityKeys, kept: &str, new: &str) -> Result<[Followed; 2], Error> {
    // As a router does: first the facts, then their links, alerts and events.
    store::facts::hold_of(tx, [kept, new].into_iter().collect()).await?;
    let two = Two::of(tx, [kept, new]).await?;
    let (turns, mut followed) = events::follow(tx, &two).await?;
    if !turns.is_empty() {
        facts::follow(tx, keys, &two, &turns).await?;
        followed[0].founded = homes::follow(tx, keys, &two, &turns).await?;
    }
    Ok(followed)
}

/// Follows records that found their person by themselves, and announces it.
pub(super) async fn moved(tx: &mut Tx, keys: &IdentityKeys, [old, new]: [&str; 2], shown_by: &str) -> Result<(), Error> {
    let [forth, back] = follow(tx, keys, old, new).await?;
    announce(tx, "moved", [old, new], shown_by, &forth.came).await?;
    if !back.came.is_empty() {
        announce(tx, "moved", [new, old], shown_by, &back.came).await?;
    }
    Ok(())
}

/// Puts a split into the outbox, with the events that go by it. Answers its id.
pub(super) async fn announce(
    tx: &mut Tx,
    how: &str,
    [old, new]: [&str; 2],
    shown_by: &str,
    events: &[String],
) -> Result<String, Error> {
    let at = turn::moment(tx).await?;
    let id = format!("{how}:{old}:{new}:{at}");
    tx.execute(ANNOUNCE, &[id.as_str().into(), old.into(), new.into(), shown_by.into(), at.into()]).await?;
    // The empty one says that there is a list: earlier versions of the hub made none.
    write::over(tx, LIST, events.iter().map(String::as_str).chain([""]).collect(), &[id.as_str().into()]).await?;
    late::look_again(tx, &id, old, at).await?;
    Ok(id)
}
