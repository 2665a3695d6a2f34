//! Work goes by pages, and one bad row stops only itself.

use store::{Arg, Error, Row, Store};

/// Rows in one go.
pub(super) const PAGE: i64 = 200;

/// A way through the rows of a statement until a page's worth is done. What fails stays in its answer, and is stepped over.
#[derive(Default)]
pub(super) struct Pages {
    done: usize,
    failed: usize,
    error: Option<Error>,
    is_over: bool,
}

impl Pages {
    /// The next page. `sql` ends with its limit, which is the parameter behind `args`.
    pub async fn read(&self, store: &Store, sql: &str, args: &[Arg]) -> Result<Option<Vec<Row>>, Error> {
        if self.is_over {
            return Ok(None);
        }
        let mut args = args.to_vec();
        args.extend([PAGE, i64::try_from(self.failed).unwrap_or(i64::MAX)].map(Arg::from));
        let sql = format!("{sql} OFFSET ${}", args.len());
        store.read(&sql, &args).await.map(Some)
    }

    /// What [`work_on`] made of a page of so many rows.
    pub fn note(&mut self, rows: usize, worked: Result<usize, Error>) -> Result<(), Error> {
        let done = match worked {
            Err(error @ (Error::Taken(_) | Error::Failed(_) | Error::Unfit(_))) => {
                self.error = Some(error);
                0
            }
            worked => worked?,
        };
        self.done += done;
        self.failed += rows - done;
        let is_a_page = |count: usize| i64::try_from(count).unwrap_or(i64::MAX) >= PAGE;
        self.is_over = is_a_page(self.done) || !is_a_page(rows);
        Ok(())
    }

    /// How many are done, and the error where none is.
    pub fn end(self) -> Result<usize, Error> {
        match self.error {
            Some(error) if self.done == 0 => Err(error),
            _ => Ok(self.done),
        }
    }
}

/// Works on a page, one by one if it cannot be written whole. Answers how many are done, and the error where none is.
pub(super) async fn work_on<'a, T, F>(page: &'a [T], work: impl Fn(&'a [T]) -> F) -> Result<usize, Error>
where
    F: Future<Output = Result<(), Error>>,
{
    if page.is_empty() {
        return Ok(0);
    }
    let error = match work(page).await {
        Err(error @ (Error::Taken(_) | Error::Failed(_) | Error::Unfit(_))) if page.len() > 1 => error,
        answer => return answer.map(|()| page.len()),
    };
    let mut done = 0;
    for one in page.chunks(1) {
        done += usize::from(work(one).await.is_ok());
    }
    if done == 0 { Err(error) } else { Ok(done) }
}

/// What parts have done together. An error means a pause, so that of a bad row waits until the others have nothing to do.
pub(super) fn sum(parts: [Result<usize, Error>; 3]) -> Result<usize, Error> {
    let done = parts.iter().flatten().sum();
    let counts = |error: &Error| done == 0 || matches!(error, Error::Unreachable(_) | Error::NoRoom(_));
    parts.into_iter().filter_map(Result::err).find(counts).map_or(Ok(done), Err)
}
