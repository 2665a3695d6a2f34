//! Keyset pagination for background work, where a bad row does not block the others.

use crate::{Arg, Error, Row, Store};

/// Pages through a query until one page's worth of rows has been processed. Failed rows are skipped, however many there are.
pub struct Pages<'a> {
    store: &'a Store,
    sql: &'a str,
    args: &'a [Arg],
    after: Vec<(usize, Arg)>,
    size: usize,
    first: Option<Vec<Row>>,
    is_last: bool,
    done: usize,
    error: Option<Error>,
}

impl<'a> Pages<'a> {
    /// Creates a keyset pager over `sql`, with `limit` rows per page, or unlimited rows if `limit` is negative. `after` has one
    /// pair per sort column: its index in the result, and the value to start after. `sql` receives `args`, then those values,
    /// then the page size.
    pub fn new(store: &'a Store, sql: &'a str, args: &'a [Arg], after: Vec<(usize, Arg)>, limit: i64) -> Self {
        let size = usize::try_from(limit).unwrap_or(usize::MAX).max(1);
        Self { store, sql, args, after, size, first: None, is_last: false, done: 0, error: None }
    }

    /// Makes the pager return `rows` as its first page, without querying the database for it.
    #[must_use]
    pub fn beginning_with(self, rows: Vec<Row>) -> Self {
        Self { first: Some(rows), ..self }
    }

    /// Returns the next page of rows, or `None` if no rows remain. Also returns `None` once the caller has reported a page size
    /// of rows as successfully processed. Further pages are thus read only to make up for failed or skipped rows.
    ///
    /// # Errors
    /// The database failed.
    pub async fn read(&mut self) -> Result<Option<Vec<Row>>, Error> {
        if self.is_last || self.done >= self.size {
            return Ok(None);
        }
        let rows = if let Some(rows) = self.first.take() {
            rows
        } else {
            let mut args = self.args.to_vec();
            args.extend(self.after.iter().map(|(_, value)| value.clone()));
            args.push(Arg::Int(i64::try_from(self.size).unwrap_or(i64::MAX)));
            self.store.read(self.sql, &args).await?
        };
        self.is_last = rows.len() < self.size;
        if let Some(last) = rows.last() {
            for (column, value) in &mut self.after {
                *value = if matches!(value, Arg::Int(_)) { last.int(*column).into() } else { last.text(*column).into() };
            }
        }
        Ok(Some(rows))
    }

    /// Records the outcome of processing one page. `Ok(n)` adds `n` to the count of processed rows. An error that a bad row may
    /// have caused (`Conflict`, `Failed` or `Incompatible`) is remembered, so that paging continues. Other errors are returned.
    ///
    /// # Errors
    /// The given error, unless rows may have caused it.
    pub fn record_result(&mut self, result: Result<usize, Error>) -> Result<(), Error> {
        match result {
            Err(error @ (Error::Conflict(_) | Error::Failed(_) | Error::Incompatible(_))) => self.error = Some(error),
            result => self.done += result?,
        }
        Ok(())
    }

    /// Ends paging and returns the total number of rows that were processed successfully.
    ///
    /// # Errors
    /// The last row error, if no row was processed.
    pub fn end(self) -> Result<usize, Error> {
        match self.error {
            Some(error) if self.done == 0 => Err(error),
            _ => Ok(self.done),
        }
    }

    /// Reads pages and converts each row with `open`, skipping rows that fail. Returns the converted values and the error of
    /// the last skipped row. It stops when no rows remain, or after the page on which the number of values reaches the page
    /// size. The result is always less than two pages.
    ///
    /// # Errors
    /// The database failed.
    pub async fn open<T>(mut self, mut open: impl FnMut(Row) -> Result<T, Error>) -> Result<(Vec<T>, Option<Error>), Error> {
        let mut opened = Vec::new();
        while let Some(rows) = self.read().await? {
            for row in rows {
                match open(row) {
                    Ok(one) => opened.push(one),
                    Err(error) => self.error = Some(error),
                }
            }
            self.done = opened.len();
        }
        Ok((opened, self.error))
    }
}

/// Scans a table in key order, one slice per statement, for aggregates that would exceed the statement timeout. This is not a
/// snapshot: each row is counted once, as it was when its slice was read.
pub struct Slices<'a> {
    store: &'a Store,
    sql: &'a str,
    args: &'a [Arg],
    after: String,
}

impl<'a> Slices<'a> {
    /// Rows of a slice.
    pub const SIZE: i64 = 5_000;

    /// Creates a scan that runs the aggregate query `sql` over 5,000 table rows at a time. Its parameters are `args`, the key
    /// after which the slice starts, and the slice size. It must return one row that starts with the slice's greatest key.
    pub fn new(store: &'a Store, sql: &'a str, args: &'a [Arg]) -> Self {
        Self { store, sql, args, after: String::new() }
    }

    /// Starts the scan after this key.
    #[must_use]
    pub fn starting_after(self, key: &str) -> Self {
        Self { after: key.to_owned(), ..self }
    }

    /// Runs the aggregate query over the next slice of up to 5,000 table rows. Returns its single result row, or `None` at the
    /// end of the table.
    ///
    /// # Errors
    /// The database failed.
    pub async fn read(&mut self) -> Result<Option<Row>, Error> {
        let mut args = self.args.to_vec();
        args.extend([Arg::from(self.after.as_str()), Arg::Int(Self::SIZE)]);
        let row = self.store.read(self.sql, &args).await?.pop().filter(|row| row.optional_str(0).is_some());
        if let Some(row) = &row {
            self.after = row.text(0);
        }
        Ok(row)
    }

    /// Runs the aggregate query over every remaining slice of the table, and returns the sum of its second result column.
    ///
    /// # Errors
    /// The database failed.
    pub async fn sum(mut self) -> Result<i64, Error> {
        let mut sum = 0;
        while let Some(row) = self.read().await? {
            sum += row.int(1);
        }
        Ok(sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bad_rows_are_stepped_over_until_a_page_is_full() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", dir.path().join("hub.db").display())).await.unwrap();
        let sql = "SELECT column1, column2 FROM (VALUES (1, 'a'), (1, 'b'), (1, 'c'), (2, 'd'), (3, 'e'), (3, 'f'), (4, 'g')) \
                   WHERE (column1, column2) > ($1, $2) ORDER BY 1, 2 LIMIT $3";
        for (bad, expected) in [("", "ab"), ("abc", "def"), ("abcdef", "g"), ("abcdefg", "")] {
            let pages = Pages::new(&store, sql, &[], vec![(0, Arg::Int(0)), (1, "".into())], 2);
            let open = |row: Row| if bad.contains(row.str(1)) { Err(Error::Failed(String::new())) } else { Ok(row.text(1)) };
            let (opened, error) = pages.open(open).await.unwrap();
            assert_eq!((opened.concat().as_str(), error.is_some()), (expected, !bad.is_empty()));
        }
    }
}
