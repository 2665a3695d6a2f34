//! What a receiver was delivered and when: the store knows it for as long as `retention.receipts` says, the archive for ever.

use std::{collections::BTreeSet, ops::Range};

use super::{Kind, archive, damage, line, page};
use crate::{Arg, Error, Slices, Store};

/// Deliveries of the archive that are looked for in the store at once.
const ASKED: usize = 5_000;

/// One delivery that its receiver has.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Receipt {
    /// Milliseconds since 1970.
    pub at: i64,
    pub delivery: String,
    /// The receiver's own word for it.
    pub word: String,
}

/// The word of the lake: any reader of Delta can look the transaction up in the table.
pub fn of_lake(app_id: &str, transaction: i64) -> String {
    format!("delta:{app_id}@{transaction}")
}

/// The receipts of a receiver in some time, the oldest first. A first day has millions, so they come in slices. A slice ends with a
/// whole millisecond and is sorted here: a database may order texts by a language.
pub struct Receipts {
    store: Store,
    subscription: String,
    time: Range<i64>,
    /// Where the next slice begins.
    from: i64,
    /// Each with the time of its receipts: after a clock was set back, that is not the time from its first row to its last.
    parts: Vec<(archive::Part, Range<i64>)>,
}

impl Receipts {
    /// Those from one moment until before another.
    ///
    /// # Errors
    /// The store failed, or a part of the archive of that time cannot be read.
    pub async fn between(store: &Store, subscription: &str, from: i64, to: i64) -> Result<Self, Error> {
        let mut all =
            Self { store: store.clone(), subscription: subscription.to_owned(), time: from..to, from, parts: Vec::new() };
        all.find_parts().await?;
        Ok(all)
    }

    /// The next slice, which may be empty; none when all is read.
    ///
    /// # Errors
    /// The store failed, or a part of the archive of that time cannot be read.
    pub async fn read(&mut self) -> Result<Option<Vec<Receipt>>, Error> {
        if self.from >= self.time.end {
            return Ok(None);
        }
        let slice = self.from..self.end_of_slice().await?;
        let sql = "SELECT at, delivery_id, receipt FROM receipt WHERE subscription = $1 AND at >= $2 AND at < $3";
        let rows = self.store.read(sql, &[self.subscription.as_str().into(), slice.start.into(), slice.end.into()]).await?;
        let mut receipts: Vec<Receipt> =
            rows.into_iter().map(|row| Receipt { at: row.int(0), delivery: row.text(1), word: row.text(2) }).collect();
        // What has left the store meanwhile is in the archive by now.
        self.find_parts().await?;
        self.add_forgotten(&mut receipts, &slice).await?;
        receipts.sort();
        self.from = slice.end;
        Ok(Some(receipts))
    }

    /// Behind some thousand receipts of the store; where the archive has that time, behind one of its parts, for each is read whole.
    async fn end_of_slice(&self) -> Result<i64, Error> {
        let sql = "SELECT CAST(MAX(at) AS TEXT) FROM (SELECT at FROM receipt WHERE subscription = $1 AND at < $2 \
                   AND at > CAST($3 AS BIGINT) ORDER BY at LIMIT $4) AS slice";
        let args: [Arg; 2] = [self.subscription.as_str().into(), self.time.end.into()];
        let mut slices = Slices::new(&self.store, sql, &args).behind(&self.from.saturating_sub(1).to_string());
        let last = slices.read().await?.and_then(|row| row.str(0).parse::<i64>().ok());
        let slice = self.from..last.map_or(self.time.end, |at| at + 1);
        let ends = self.parts.iter().filter(|(_, time)| meet(time, &slice)).map(|(_, time)| time.end);
        Ok(ends.min().unwrap_or(slice.end))
    }

    async fn find_parts(&mut self) -> Result<(), Error> {
        let chain = format!("deliver.{}", self.subscription);
        for part in archive::during(&self.store, &chain, self.time.start, self.time.end).await? {
            if self.parts.iter().all(|(known, _)| known.first != part.first) {
                let lines = part.lines(&self.store).await?;
                let times: BTreeSet<i64> = lines.iter().map(|line| line.at).filter(|at| self.time.contains(at)).collect();
                self.parts.push((part, times.first().zip(times.last()).map_or(0..0, |(first, last)| *first..*last + 1)));
            }
        }
        Ok(())
    }

    /// Adds what only the archive knows of a slice.
    async fn add_forgotten(&self, receipts: &mut Vec<Receipt>, slice: &Range<i64>) -> Result<(), Error> {
        let mut proven = Vec::new();
        for (part, time) in &self.parts {
            if meet(time, slice) {
                let lines = part.lines(&self.store).await?;
                proven.extend(
                    lines.iter().filter(|line| line.is(Kind::Delivered) && slice.contains(&line.at)).filter_map(proven_by),
                );
            }
        }
        if proven.is_empty() {
            return Ok(());
        }
        let mut known: BTreeSet<String> = receipts.iter().map(|receipt| receipt.delivery.clone()).collect();
        proven.retain(|receipt| known.insert(receipt.delivery.clone()));
        // The released version gave a receipt a time of its own, by which it may belong to another slice.
        let sql = "SELECT delivery_id, at FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
        let mut elsewhere = BTreeSet::new();
        for some in proven.chunks(ASKED) {
            let asked = Arg::rows(some.iter().map(|receipt| &receipt.delivery));
            let rows = self.store.read(sql, &[asked]).await?;
            elsewhere.extend(rows.iter().filter(|row| self.time.contains(&row.int(1))).map(|row| row.text(0)));
        }
        receipts.extend(proven.into_iter().filter(|receipt| !elsewhere.contains(&receipt.delivery)));
        Ok(())
    }
}

fn meet(one: &Range<i64>, other: &Range<i64>) -> bool {
    one.start.max(other.start) < one.end.min(other.end)
}

/// The receipt that a row about a delivery proves.
pub fn proven_by(line: &line::Line) -> Option<Receipt> {
    let said = line.said();
    Some(Receipt { at: line.at, delivery: said["delivery"].as_str()?.to_owned(), word: said["receipt"].as_str()?.to_owned() })
}

/// Whether a receiver may have been delivered anything from one moment until before another. No file of the archive is opened: a
/// part counts with all the time from its first row to its last.
///
/// # Errors
/// The store failed.
pub async fn any(store: &Store, subscription: &str, from: i64, to: i64) -> Result<bool, Error> {
    if from >= to {
        return Ok(false);
    }
    let sql = "SELECT at FROM receipt WHERE subscription = $1 AND at >= $2 AND at < $3 ORDER BY at LIMIT 1";
    if !store.read(sql, &[subscription.into(), from.into(), to.into()]).await?.is_empty() {
        return Ok(true);
    }
    Ok(!archive::during(store, &format!("deliver.{subscription}"), from, to).await?.is_empty())
}

/// The receipts that the ledger has of events, also those that the store has forgotten.
///
/// # Errors
/// The store failed, or a part of the archive that speaks of them cannot be read.
pub async fn proven(store: &Store, events: Vec<String>) -> Result<Vec<Receipt>, Error> {
    let lines = line::of(store, events).await?;
    Ok(lines.iter().filter(|line| line.is(Kind::Delivered)).filter_map(proven_by).collect())
}

/// The event of whichever of these deliveries has a receipt. No index leads from a delivery to its row of the ledger, but the receipt
/// says in which chain it stands and when it was written.
///
/// # Errors
/// The store failed.
pub async fn event_of(store: &Store, deliveries: &[String]) -> Result<Option<String>, Error> {
    let sql = "SELECT delivery_id, subscription, at FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows}) LIMIT 1";
    let rows = damage::all_whole("receipt", damage::read(store, "ttn", sql, &[Arg::rows(deliveries)]).await?)?;
    let Some(receipt) = rows.first() else { return Ok(None) };
    let (delivery, chain) = (receipt.text(0), format!("deliver.{}", receipt.text(1)));
    let behind = page::first_since(store, &chain, receipt.int(2) + 1).await?;
    // After a clock was set back it may stand anywhere.
    for below in [behind, i64::MAX] {
        if let Some(line) = page::find(store, &chain, below, |line| line.body.contains(&delivery)).await? {
            return Ok(Some(line.event_id));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One statement read the whole day.
    #[tokio::test]
    async fn a_long_day_comes_in_slices_that_part_no_moment() {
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
