//! Work on one of [`store::Pages`]: one bad row stops only itself.

use store::Error;

/// Rows in one go.
pub(super) const PAGE: i64 = 200;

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
