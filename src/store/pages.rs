//! Work goes by pages, and one bad row stops only itself.

use crate::{Arg, Error, Row, Store};

/// A way through the rows of a statement until a page's worth is done. What fails is stepped over, however much it is.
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
    /// `after` has the columns by which the rows are ordered, each with the text or number behind which they begin. The parameters of
    /// `sql` are `args`, those values, and its limit; one below 0 is none.
    pub fn new(store: &'a Store, sql: &'a str, args: &'a [Arg], after: Vec<(usize, Arg)>, limit: i64) -> Self {
        let size = usize::try_from(limit).unwrap_or(usize::MAX).max(1);
        Self { store, sql, args, after, size, first: None, is_last: false, done: 0, error: None }
    }

    /// With a first page that was read before.
    #[must_use]
    pub fn beginning_with(self, rows: Vec<Row>) -> Self {
        Self { first: Some(rows), ..self }
    }

    /// The next page; none when enough is done, or all is read.
    ///
    /// # Errors
    /// The store failed.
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

    /// How many rows of a page were done.
    ///
    /// # Errors
    /// The one that is given, unless rows may have caused it.
    pub fn note(&mut self, worked: Result<usize, Error>) -> Result<(), Error> {
        match worked {
            Err(error @ (Error::Taken(_) | Error::Failed(_) | Error::Unfit(_))) => self.error = Some(error),
            worked => self.done += worked?,
        }
        Ok(())
    }

    /// How many are done.
    ///
    /// # Errors
    /// That of a row, where none is done.
    pub fn end(self) -> Result<usize, Error> {
        match self.error {
            Some(error) if self.done == 0 => Err(error),
            _ => Ok(self.done),
        }
    }

    /// What `open` makes of a page's worth of rows, less than two, and why the last one was stepped over.
    ///
    /// # Errors
    /// The store failed.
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

/// A way through all rows of a table by its key, for sums of more than one statement reads in its time. They are of no one moment:
/// a row that stays is counted once, as it was when its slice was read.
pub struct Slices<'a> {
    store: &'a Store,
    sql: &'a str,
    args: &'a [Arg],
    after: String,
}

impl<'a> Slices<'a> {
    /// Rows of a slice.
    const SIZE: i64 = 5_000;

    /// The parameters of `sql` are `args`, the key behind which a slice begins, and its size. It answers with one row, which begins
    /// with the greatest key of the slice.
    pub fn new(store: &'a Store, sql: &'a str, args: &'a [Arg]) -> Self {
        Self { store, sql, args, after: String::new() }
    }

    /// Without the rows up to this key.
    #[must_use]
    pub fn behind(self, key: &str) -> Self {
        Self { after: key.to_owned(), ..self }
    }

    /// The answer about the next slice; none when all is read.
    ///
    /// # Errors
    /// The store failed.
    pub async fn read(&mut self) -> Result<Option<Row>, Error> {
        let mut args = self.args.to_vec();
        args.extend([Arg::from(self.after.as_str()), Arg::Int(Self::SIZE)]);
        let row = self.store.read(self.sql, &args).await?.pop().filter(|row| row.optional_str(0).is_some());
        if let Some(row) = &row {
            self.after = row.text(0);
        }
        Ok(row)
    }

    /// The sum of the second column of all answers.
    ///
    /// # Errors
    /// The store failed.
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
    async fn slices_have_every_row_once() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        assert_eq!(crate::latest::unkept(&store).await.unwrap(), 0);
        // Only the last slice has one that is counted, then all have.
        let fill = "WITH RECURSIVE n(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM n WHERE n < $1) \
                    INSERT INTO fence (object_id, sequence, said, event_id, pack) SELECT printf('%09d', n), 0, '', '', n < $1 FROM n";
        store.write(fill, &[Slices::SIZE.into()]).await.unwrap();
        assert_eq!(crate::latest::unkept(&store).await.unwrap(), 1);
        store.write("UPDATE fence SET pack = 0", &[]).await.unwrap();
        assert_eq!(crate::latest::unkept(&store).await.unwrap(), Slices::SIZE + 1);
    }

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
