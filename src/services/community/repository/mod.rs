//! Data access of community services.

pub(crate) mod matters;
pub(crate) mod requests;

use db::{Arg, Error, Pages, Row, Store};

/// Rows per page of background work.
const PAGE: i64 = 200;

/// A query for background work that is read page by page.
pub(crate) struct Scan<T> {
    sql: &'static str,
    args: Vec<Arg>,
    /// The sort columns, each with its starting value.
    after: Vec<(usize, Arg)>,
    convert: fn(&Row) -> T,
}

impl<T> Scan<T> {
    pub fn pages<'a>(&'a self, store: &'a Store) -> ScanPages<'a, T> {
        ScanPages { pages: Pages::new(store, self.sql, &self.args, self.after.clone(), PAGE), convert: self.convert }
    }
}

/// The typed pages of a [`Scan`]. The methods are those of [`Pages`].
pub(crate) struct ScanPages<'a, T> {
    pages: Pages<'a>,
    convert: fn(&Row) -> T,
}

impl<T> ScanPages<'_, T> {
    pub async fn read(&mut self) -> Result<Option<Vec<T>>, Error> {
        Ok(self.pages.read().await?.map(|rows| rows.iter().map(self.convert).collect()))
    }

    pub fn record_result(&mut self, result: Result<usize, Error>) -> Result<(), Error> {
        self.pages.record_result(result)
    }

    pub fn end(self) -> Result<usize, Error> {
        self.pages.end()
    }
}
