//! Processes one page of [`db::Pages`], so that a bad row does not block the others.

use db::Error;

/// Calls `work` on a page of rows as a batch. After an error that a single row may cause, retries one row at a time. Returns
/// the number of rows that succeeded, or the error if none did.
pub(super) async fn process_page<'a, T, F>(page: &'a [T], work: impl Fn(&'a [T]) -> F) -> Result<usize, Error>
where
    F: Future<Output = Result<(), Error>>,
{
    if page.is_empty() {
        return Ok(0);
    }
    let error = match work(page).await {
        Err(error @ (Error::Conflict(_) | Error::Failed(_) | Error::Incompatible(_))) if page.len() > 1 => error,
        result => return result.map(|()| page.len()),
    };
    let mut done = 0;
    for one in page.chunks(1) {
        done += usize::from(work(one).await.is_ok());
    }
    if done == 0 { Err(error) } else { Ok(done) }
}

/// Adds up the rows processed by three background steps. Always returns an error that says a service is unavailable or out of
/// space. Any other error is returned only if no rows were processed, because an error makes the caller pause.
pub(super) fn combine_results(parts: [Result<usize, Error>; 3]) -> Result<usize, Error> {
    let done = parts.iter().flatten().sum();
    let is_reportable = |error: &Error| done == 0 || matches!(error, Error::Unreachable(_) | Error::NoRoom(_));
    parts.into_iter().filter_map(Result::err).find(is_reportable).map_or(Ok(done), Err)
}
