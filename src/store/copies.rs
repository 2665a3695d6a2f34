//! Deliveries as the store keeps them for partners: sealed, and those of a large batch in packs.
//!
//! Each has a row. The last row of a pack holds it, and the others name that one: rows are emptied in their order or all at once, so a
//! pack is there as long as anybody names it.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::IgnoredAny;

use crate::{
    Arg, Error, Row, Store,
    pack::{Pack, cut},
    process,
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
    /// The deliveries with these ids, as far as they are there and not damaged.
    ///
    /// # Errors
    /// The store failed, or one cannot be opened that other keys may open.
    pub async fn read(self, store: &Store, keys: &Keys, ids: &[&str]) -> Result<BTreeMap<String, Vec<u8>>, Error> {
        let mut opening = Opening { keys, wanted: ids.iter().copied().collect(), found: BTreeMap::new(), shut_at: None };
        let rows = self.rows(store, ids).await?;
        for row in &rows {
            opening.take(row);
        }
        let left = rows.iter().filter(|row| !opening.found.contains_key(row.str(0)));
        let holders: BTreeSet<&str> = left.filter_map(|row| row.str(1).strip_prefix(WITH)).collect();
        for holders in Vec::from_iter(holders).chunks(STEP) {
            for row in self.rows(store, holders).await? {
                opening.take(&row);
            }
        }
        if let Some(at) = opening.shut_at {
            if !process::is_damaged(&process::list(store).await?, &process::digest_of(keys), at) {
                return Err(crate::sealed::shut());
            }
            tracing::warn!(code = %crate::sealed::SEALED, "a damaged copy of a delivery is left out");
        }
        // A pack still has those whose rows are empty by now.
        Ok(rows.iter().filter_map(|row| opening.found.remove_entry(row.str(0))).collect())
    }

    async fn rows(self, store: &Store, ids: &[&str]) -> Result<Vec<Row>, Error> {
        let sql = match self {
            Self::Mailbox => {
                "SELECT delivery_id, body, at FROM mailbox WHERE delivery_id IN (SELECT value ->> 0 FROM {rows}) AND body <> ''"
            }
            Self::Sent => "SELECT delivery_id, body, at FROM partner_sent WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})",
        };
        if ids.is_empty() { Ok(Vec::new()) } else { store.read(sql, &[Arg::rows(ids)]).await }
    }
}

struct Opening<'a> {
    keys: &'a Keys,
    wanted: BTreeSet<&'a str>,
    found: BTreeMap<String, Vec<u8>>,
    /// When the youngest row was written that cannot be opened.
    shut_at: Option<i64>,
}

impl Opening<'_> {
    /// Takes what is wanted of a row with id, body and time.
    fn take(&mut self, row: &Row) {
        let opened = match row.str(1) {
            body if body.starts_with(WITH) => return,
            // From before bodies were sealed.
            body if body.starts_with('{') => serde_json::from_str::<IgnoredAny>(body).is_ok().then(|| body.as_bytes().to_vec()),
            body => self.keys.open(body),
        };
        let Some(opened) = opened else {
            self.shut_at = self.shut_at.max(Some(row.int(2)));
            return;
        };
        let Some(pack) = Pack::open(&opened) else {
            self.found.insert(row.text(0), opened);
            return;
        };
        for [id, body] in pack.texts().unwrap_or_default().as_chunks().0 {
            let id = str::from_utf8(id).ok().filter(|id| self.wanted.contains(id));
            self.found.extend(id.map(|id| (id.to_owned(), body.to_vec())));
        }
    }
}
