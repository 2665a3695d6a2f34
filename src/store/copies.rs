//! Deliveries as the store keeps them for partners: sealed, and those of a large batch in packs.
//!
//! Each has a row. The last row of a pack holds it, and the others name that one: rows are emptied in their order or all at once, so a
//! pack is there as long as anybody names it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Arg, Error, Row, Store,
    pack::{Pack, cut},
};
use base::config::keys::Keys;

/// Deliveries of a pack, at most and at least.
const ROOM: usize = 64;
const FEWEST: usize = 16;
/// Packs that are read at once.
const STEP: usize = 32;
/// Before the id of the delivery whose row has the pack. Neither base64 nor JSON begins so.
const WITH: char = '@';

/// Where deliveries are kept.
#[derive(Debug, Clone, Copy)]
pub enum Kept {
    /// Until their partner has acknowledged them.
    Mailbox,
    /// For some days after they were delivered.
    Sent,
}

/// The `body` of each row, for deliveries with their ids.
///
/// # Errors
/// There is no memory to compress them.
pub fn sealed(keys: &Keys, deliveries: &[(&str, &[u8])]) -> Result<Vec<String>, Error> {
    let mut bodies = Vec::with_capacity(deliveries.len());
    for together in cut(deliveries, ROOM, |(_, body)| body.len()) {
        match together {
            [others @ .., (last, _)] if together.len() >= FEWEST && keys.packs() => {
                let pack = Pack::of(together.iter().flat_map(|(id, body)| [id.as_bytes(), body]))?;
                bodies.extend(std::iter::repeat_n(format!("{WITH}{last}"), others.len()));
                bodies.push(keys.seal(&pack.compressed()?));
            }
            _ => bodies.extend(together.iter().map(|(_, body)| keys.seal(body))),
        }
    }
    Ok(bodies)
}

impl Kept {
    /// The deliveries with these ids, as far as they are there.
    ///
    /// # Errors
    /// The store failed, or one cannot be opened.
    pub async fn read(self, store: &Store, keys: &Keys, ids: &[&str]) -> Result<BTreeMap<String, Vec<u8>>, Error> {
        let mut opening = Opening { keys, wanted: ids.iter().copied().collect(), found: BTreeMap::new() };
        let rows = self.rows(store, ids).await?;
        rows.iter().try_for_each(|row| opening.take(row))?;
        let left = rows.iter().filter(|row| !opening.found.contains_key(row.str(0)));
        let holders: BTreeSet<&str> = left.filter_map(|row| row.str(1).strip_prefix(WITH)).collect();
        for holders in Vec::from_iter(holders).chunks(STEP) {
            self.rows(store, holders).await?.iter().try_for_each(|row| opening.take(row))?;
        }
        // A pack still has those whose rows are empty by now.
        Ok(rows.iter().filter_map(|row| opening.found.remove_entry(row.str(0))).collect())
    }

    async fn rows(self, store: &Store, ids: &[&str]) -> Result<Vec<Row>, Error> {
        let sql = match self {
            Self::Mailbox => {
                "SELECT delivery_id, body FROM mailbox WHERE delivery_id IN (SELECT value ->> 0 FROM {rows}) AND body <> ''"
            }
            Self::Sent => "SELECT delivery_id, body FROM partner_sent WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})",
        };
        if ids.is_empty() { Ok(Vec::new()) } else { store.read(sql, &[Arg::rows(ids)]).await }
    }
}

struct Opening<'a> {
    keys: &'a Keys,
    wanted: BTreeSet<&'a str>,
    found: BTreeMap<String, Vec<u8>>,
}

impl Opening<'_> {
    /// Takes what is wanted of a row with id and body.
    fn take(&mut self, row: &Row) -> Result<(), Error> {
        let opened = match row.str(1) {
            body if body.starts_with(WITH) => return Ok(()),
            // From before bodies were sealed.
            body if body.starts_with('{') => body.into(),
            body => crate::sealed::open(self.keys, body)?,
        };
        let Some(pack) = Pack::open(&opened) else {
            self.found.insert(row.text(0), opened);
            return Ok(());
        };
        for [id, body] in pack.texts().unwrap_or_default().as_chunks().0 {
            let id = str::from_utf8(id).ok().filter(|id| self.wanted.contains(id));
            self.found.extend(id.map(|id| (id.to_owned(), body.to_vec())));
        }
        Ok(())
    }
}
