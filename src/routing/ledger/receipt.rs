//! Delivery receipts. The database keeps them for `retention.receipts`, and the archive keeps them forever.

use std::{collections::BTreeSet, ops::Range};

use crate::{
    Kind, archive, line, page,
    repository::{archive::parts_during, receipts},
};
use db::{Error, Store};

pub use crate::repository::receipts::Receipt;

/// The number of archived deliveries looked up in the database per query.
const LOOKUP_BATCH: usize = 5_000;

/// Formats the receipt for a delivery to the data lake as `delta:<app_id>@<transaction>`, with which any Delta Lake reader can
/// find the transaction in the table.
pub fn of_lake(app_id: &str, transaction: i64) -> String {
    format!("delta:{app_id}@{transaction}")
}

/// Reads a receiver's receipts in a time range, oldest first, in slices, because an initial load has millions.
///
/// A slice ends on a whole millisecond. It is sorted here, because the database's collation may depend on the language.
pub struct Receipts {
    store: Store,
    subscription: String,
    time: Range<i64>,
    /// Where the next slice begins.
    from: i64,
    /// The archive parts, each with the time range of its receipts. After a clock was set back, this differs from its first
    /// and last rows' times.
    parts: Vec<(archive::Part, Range<i64>)>,
}

impl Receipts {
    /// Creates a reader for the delivery receipts of the partner `subscription` in `[from, to)` (Unix milliseconds), from both
    /// the database and the ledger archive.
    ///
    /// # Errors
    /// The database failed, or a relevant part of the archive cannot be read.
    pub async fn between(store: &Store, subscription: &str, from: i64, to: i64) -> Result<Self, Error> {
        let mut all =
            Self { store: store.clone(), subscription: subscription.to_owned(), time: from..to, from, parts: Vec::new() };
        all.find_parts().await?;
        Ok(all)
    }

    /// Returns the delivery receipts of the next time slice, oldest first, or `None` at the end of the range. A slice may be
    /// empty.
    ///
    /// # Errors
    /// The database failed, or a relevant part of the archive cannot be read.
    pub async fn read(&mut self) -> Result<Option<Vec<Receipt>>, Error> {
        if self.from >= self.time.end {
            return Ok(None);
        }
        let slice = self.from..self.end_of_slice().await?;
        let mut receipts = receipts::during(&self.store, &self.subscription, &slice).await?;
        // Receipts purged from the database meanwhile are now in the archive.
        self.find_parts().await?;
        self.add_archived(&mut receipts, &slice).await?;
        receipts.sort();
        self.from = slice.end;
        Ok(Some(receipts))
    }

    /// Returns the exclusive end time, in Unix milliseconds, of the next slice of receipts to read: after about 5,000 receipts,
    /// or at the end of an archive file, because each file is read whole.
    async fn end_of_slice(&self) -> Result<i64, Error> {
        let last = receipts::last_time_of_slice(&self.store, &self.subscription, self.from, self.time.end).await?;
        let slice = self.from..last.map_or(self.time.end, |at| at + 1);
        let ends = self.parts.iter().filter(|(_, time)| overlaps(time, &slice)).map(|(_, time)| time.end);
        Ok(ends.min().unwrap_or(slice.end))
    }

    async fn find_parts(&mut self) -> Result<(), Error> {
        let chain = format!("deliver.{}", self.subscription);
        for part in parts_during(&self.store, &chain, self.time.start, self.time.end).await? {
            if self.parts.iter().all(|(loaded, _)| loaded.first != part.first) {
                let lines = part.lines(&self.store).await?;
                let times: BTreeSet<i64> = lines.iter().map(|line| line.at).filter(|at| self.time.contains(at)).collect();
                self.parts.push((part, times.first().zip(times.last()).map_or(0..0, |(first, last)| *first..*last + 1)));
            }
        }
        Ok(())
    }

    /// Appends to `receipts` the delivery receipts in the time range `slice` that exist only in the ledger archive.
    async fn add_archived(&self, receipts: &mut Vec<Receipt>, slice: &Range<i64>) -> Result<(), Error> {
        let mut archived = Vec::new();
        for (part, time) in &self.parts {
            if overlaps(time, slice) {
                let lines = part.lines(&self.store).await?;
                archived.extend(
                    lines.iter().filter(|line| line.is(Kind::Delivered) && slice.contains(&line.at)).filter_map(from_ledger_row),
                );
            }
        }
        if archived.is_empty() {
            return Ok(());
        }
        let mut seen: BTreeSet<String> = receipts.iter().map(|receipt| receipt.delivery.clone()).collect();
        archived.retain(|receipt| seen.insert(receipt.delivery.clone()));
        // In format 1 a receipt has its own timestamp, so it may belong to another slice.
        let mut elsewhere = BTreeSet::new();
        for chunk in archived.chunks(LOOKUP_BATCH) {
            let ids: Vec<&str> = chunk.iter().map(|receipt| receipt.delivery.as_str()).collect();
            let times = receipts::times(&self.store, &ids).await?;
            elsewhere.extend(times.into_iter().filter(|(_, at)| self.time.contains(at)).map(|(delivery, _)| delivery));
        }
        receipts.extend(archived.into_iter().filter(|receipt| !elsewhere.contains(&receipt.delivery)));
        Ok(())
    }
}

fn overlaps(one: &Range<i64>, other: &Range<i64>) -> bool {
    one.start.max(other.start) < one.end.min(other.end)
}

/// Extracts the receipt from a `delivered` ledger row.
pub fn from_ledger_row(line: &line::LedgerRow) -> Option<Receipt> {
    let body = line.body_json();
    Some(Receipt { at: line.at, delivery: body["delivery"].as_str()?.to_owned(), ack: body["receipt"].as_str()?.to_owned() })
}

/// Returns whether the partner `subscription` may have accepted a delivery in `[from, to)` (Unix milliseconds). Ledger archive
/// files are not opened, so each counts for its whole time range.
///
/// # Errors
/// The database failed.
pub async fn any(store: &Store, subscription: &str, from: i64, to: i64) -> Result<bool, Error> {
    if from >= to {
        return Ok(false);
    }
    if receipts::any_during(store, subscription, from, to).await? {
        return Ok(true);
    }
    Ok(!parts_during(store, &format!("deliver.{subscription}"), from, to).await?.is_empty())
}

/// Returns the receipts of these events from the ledger, including those purged from the `receipt` table.
///
/// # Errors
/// The database failed, or a relevant part of the archive cannot be read.
pub async fn proven(store: &Store, events: Vec<String>) -> Result<Vec<Receipt>, Error> {
    let lines = line::of(store, events).await?;
    Ok(lines.iter().filter(|line| line.is(Kind::Delivered)).filter_map(from_ledger_row).collect())
}

/// Picks any one of the delivery ids in `deliveries` that has a receipt, and returns the id of the delivered event, or `None`.
/// There is no index from a delivery to its ledger row, so the search starts from the receipt's partner and time.
///
/// # Errors
/// The database failed.
pub async fn event_of(store: &Store, deliveries: &[String]) -> Result<Option<String>, Error> {
    let Some(delivery) = receipts::any_completed(store, deliveries).await? else { return Ok(None) };
    let chain = format!("deliver.{}", delivery.subscription);
    let next_seq = page::first_since(store, &chain, delivery.at + 1).await?;
    // If the clock was set back, the row can be anywhere in the chain.
    for below in [next_seq, i64::MAX] {
        if let Some(line) = page::find(store, &chain, below, |line| line.body.contains(&delivery.id)).await? {
            return Ok(Some(line.event_id));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A whole day must not be read in one statement.
    #[tokio::test]
    async fn long_day_is_read_in_slices_that_end_on_a_millisecond() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let fill = "WITH RECURSIVE n(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM n WHERE n < 6999) \
                    INSERT INTO receipt (delivery_id, subscription, at, receipt) SELECT printf('%04d', 6999 - n), 'bank', n / 300, '' FROM n";
        store.write(fill, &[]).await.unwrap();
        let (mut receipts, mut slices) = (Receipts::between(&store, "bank", 1, 23).await.unwrap(), Vec::new());
        while let Some(slice) = receipts.read().await.unwrap() {
            slices.push(slice);
        }
        assert_eq!(slices.iter().map(Vec::len).collect::<Vec<_>>(), [5_100, 1_500]);
        assert!(slices.concat().is_sorted_by(|one, next| one < next));
    }
}
