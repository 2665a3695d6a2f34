//! What a receiver was delivered and when: the store knows it for as long as `retention.receipts` says, the archive for ever.

use std::collections::BTreeSet;

use super::{Kind, archive, line, page};
use crate::{Arg, Error, Store};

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

/// The receipts of a receiver from one moment until before another, the oldest first.
///
/// # Errors
/// The store failed, or a part of the archive of that time cannot be read.
pub async fn between(store: &Store, subscription: &str, from: i64, to: i64) -> Result<Vec<Receipt>, Error> {
    let sql = "SELECT at, delivery_id, receipt FROM receipt WHERE subscription = $1 AND at >= $2 AND at < $3";
    let rows = store.read(sql, &[subscription.into(), from.into(), to.into()]).await?;
    let mut receipts: Vec<Receipt> =
        rows.iter().map(|row| Receipt { at: row.int(0), delivery: row.text(1), word: row.text(2) }).collect();
    let parts = archive::during(store, &format!("deliver.{subscription}"), from, to).await?;
    if !parts.is_empty() {
        let mut known: BTreeSet<String> = receipts.iter().map(|receipt| receipt.delivery.clone()).collect();
        for part in parts {
            let lines = part.lines(store).await?;
            let proven = lines.iter().filter(|line| line.is(Kind::Delivered) && (from..to).contains(&line.at));
            receipts.extend(proven.filter_map(proven_by).filter(|receipt| known.insert(receipt.delivery.clone())));
        }
    }
    receipts.sort();
    Ok(receipts)
}

fn proven_by(line: &line::Line) -> Option<Receipt> {
    let said = line.said();
    Some(Receipt { at: line.at, delivery: said["delivery"].as_str()?.to_owned(), word: said["receipt"].as_str()?.to_owned() })
}

/// The event of whichever of these deliveries has a receipt. No index leads from a delivery to its row of the ledger, but the receipt
/// says in which chain it stands and when it was written.
pub(super) async fn event_of(store: &Store, deliveries: &[String]) -> Result<Option<String>, Error> {
    let sql = "SELECT delivery_id, subscription, at FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows}) LIMIT 1";
    let rows = store.read(sql, &[Arg::rows(deliveries)]).await?;
    let Some(receipt) = rows.first() else { return Ok(None) };
    let chain = format!("deliver.{}", receipt.text(1));
    let behind = page::first_since(store, &chain, receipt.int(2) + 1).await?;
    // After a clock was set back it may stand anywhere.
    for below in [behind, i64::MAX] {
        if let Some(line) = page::find(store, &chain, below, |line| line.body.contains(receipt.str(0))).await? {
            return Ok(Some(line.event_id));
        }
    }
    Ok(None)
}
