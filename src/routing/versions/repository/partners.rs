//! The table `subject_scheme`: whether each partner receives the source's keys or pseudonyms for a dataset. It also
//! reads the stored copies of deliveries.

use db::{Arg, Error, Row, Store, Tx};
use model::agreements::subjects::{Scheme, Schemes};

/// Loads, by partner and dataset, whether event subjects are sent as the source system's keys or as pseudonyms. A database that
/// has not been migrated yet has no entries.
///
/// # Errors
/// The database failed, or holds a scheme that this version does not know.
pub async fn all(store: &Store) -> Result<Schemes, Error> {
    let entry = |row: &Row| {
        let scheme = Scheme::parse(row.str(2)).ok_or_else(|| Error::Failed("a subject scheme is unknown".to_owned()))?;
        Ok(((row.text(0), row.text(1)), scheme))
    };
    store
        .read_if_exists("subject_scheme", "SELECT partner, dataset, scheme FROM subject_scheme", &[])
        .await?
        .iter()
        .map(entry)
        .collect()
}

/// Stores, for each partner and dataset in `schemes`, whether event subjects are sent as source keys or as pseudonyms. Existing
/// entries are unchanged. In the same transaction, deletes the partner-wide default (the row without a dataset) of each partner
/// in `resolved`.
///
/// # Errors
/// The database failed.
pub async fn add(store: &Store, schemes: &Schemes, resolved: &[&str]) -> Result<(), Error> {
    let rows = Arg::rows(schemes.iter().map(|((partner, dataset), scheme)| (partner, dataset, scheme.as_str())));
    let mut tx = store.begin().await?;
    let sql = "INSERT INTO subject_scheme (partner, dataset, scheme, backfill) \
               SELECT value ->> 0, value ->> 1, value ->> 2, '' FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.execute(sql, &[rows]).await?;
    let sql = "DELETE FROM subject_scheme WHERE dataset = '' AND partner IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(resolved)]).await?;
    tx.commit().await
}

/// Starts switching a partner's dataset from the source system's keys to pseudonyms as event subjects. The switch ends when the
/// backfill with the id `backfill` finishes. If that id is empty, the switch stays in progress.
///
/// # Errors
/// The database failed.
pub async fn start_move(tx: &mut Tx, partner: &str, dataset: &str, backfill: &str) -> Result<(), Error> {
    let sql = "INSERT INTO subject_scheme (partner, dataset, scheme, backfill) VALUES ($1, $2, 'moving', $3) \
               ON CONFLICT (partner, dataset) DO UPDATE SET scheme = excluded.scheme, backfill = excluded.backfill";
    tx.execute(sql, &[partner.into(), dataset.into(), backfill.into()]).await.map(drop)
}

/// Marks the switch to pseudonymous subjects as complete for the partner datasets that were waiting for this backfill.
///
/// # Errors
/// The database failed.
pub async fn finish_move(store: &Store, backfill: &str) -> Result<(), Error> {
    let sql = "UPDATE subject_scheme SET scheme = 'opaque', backfill = '' WHERE scheme = 'moving' AND backfill = $1";
    store.write(sql, &[backfill.into()]).await.map(drop)
}

/// The table in which deliveries are stored.
#[derive(Debug, Clone, Copy)]
pub enum DeliveryTable {
    /// The mailbox, which keeps deliveries until the partner acknowledges them.
    Mailbox,
    /// The sent history, which keeps deliveries for some days.
    Sent,
}

/// The stored copy of a delivery. Its values are borrowed from the query result, because a body may hold many deliveries
/// compressed together.
pub(crate) struct StoredCopy(Row);

impl StoredCopy {
    pub fn delivery_id(&self) -> &str {
        self.0.str(0)
    }

    pub fn body(&self) -> &str {
        self.0.str(1)
    }

    /// Returns when this stored copy of a delivery was written, in Unix milliseconds.
    pub fn at(&self) -> i64 {
        self.0.int(2)
    }
}

/// Returns the still-encrypted rows of these delivery ids from the mailbox or the sent history. Missing and cleared rows are
/// omitted.
pub(crate) async fn stored_copies(store: &Store, table: DeliveryTable, ids: &[&str]) -> Result<Vec<StoredCopy>, Error> {
    let sql = match table {
        DeliveryTable::Mailbox => {
            "SELECT delivery_id, body, at FROM mailbox WHERE delivery_id IN (SELECT value ->> 0 FROM {rows}) AND body <> ''"
        }
        DeliveryTable::Sent => {
            "SELECT delivery_id, body, at FROM partner_sent WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})"
        }
    };
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    Ok(store.read(sql, &[Arg::rows(ids)]).await?.into_iter().map(StoredCopy).collect())
}
