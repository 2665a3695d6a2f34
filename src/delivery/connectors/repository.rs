//! The table `partner_sheet`: the rows of the last spreadsheet files that each partner received.

use db::{Error, Store};

/// The files of one partner and dataset on one day.
pub(super) struct Series<'a> {
    pub partner: &'a str,
    pub dataset: &'a str,
    /// `yyyymmdd`.
    pub day: &'a str,
}

/// Returns the number of the series' last file with its encrypted batches in order, or 0 and none.
pub(super) async fn last_file(store: &Store, series: &Series<'_>) -> Result<(i64, Vec<String>), Error> {
    let sql = "SELECT part, body FROM partner_sheet WHERE day = $1 AND partner = $2 AND dataset = $3 ORDER BY part, first_row";
    let rows = store.read(sql, &[series.day.into(), series.partner.into(), series.dataset.into()]).await?;
    Ok((rows.first().map_or(0, |row| row.int(0)), rows.iter().map(|row| row.text(1)).collect()))
}

/// Returns the lowest number from `part` on that no file had before the database was restored.
pub(super) async fn unused_number(store: &Store, day: &str, part: i64) -> Result<i64, Error> {
    db::restored::number(&mut store.begin().await?, day, part).await
}

/// Adds a batch to the file `part`, and forgets the series' earlier files, which are complete.
pub(super) async fn append(store: &Store, series: &Series<'_>, part: i64, first_row: i64, body: String) -> Result<(), Error> {
    let key = || [series.day.into(), series.partner.into(), series.dataset.into(), part.into()];
    let mut tx = store.begin().await?;
    tx.put("DELETE FROM partner_sheet WHERE day = $1 AND partner = $2 AND dataset = $3 AND part < $4", key()).await?;
    let sql = "INSERT INTO partner_sheet (day, partner, dataset, part, first_row, body) VALUES ($1, $2, $3, $4, $5, $6)";
    tx.put(sql, key().into_iter().chain([first_row.into(), body.into()]).collect::<Vec<db::Arg>>()).await?;
    tx.commit().await
}

/// Deletes the rows of the files from before `day` (`yyyymmdd`), which are never written again.
///
/// # Errors
/// The database failed.
pub async fn delete_sheets_before(store: &Store, day: &str) -> Result<(), Error> {
    store.write("DELETE FROM partner_sheet WHERE day < $1", &[day.into()]).await.map(drop)
}
