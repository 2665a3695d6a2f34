//! The group of dead letters that a request selects, shared by the replay, bulk unmasking and approval pages.

use axum::response::Response;

use crate::{COUNT_CHANGED, Console, access::not_found, form::Fields, i18n::Lang, view, viewer::Viewer};
use dead_letters::{Filter, replay};
use errors::Fault;

pub(super) const MAX_DEAD_LETTERS: i64 = 1_000;

/// The query and form fields that identify a group of dead letters.
pub(super) const FIELDS: [&str; 7] = ["state", "system", "stage", "subscription", "dataset", "code", "division"];

/// Builds a dead letter filter from query or form fields, restricted to the viewer's division.
pub(super) fn filter(viewer: &Viewer, fields: &Fields) -> Result<Filter, Fault> {
    let division = fields.non_empty("division").unwrap_or_else(|| viewer.division.clone());
    if !viewer.sees(&division) {
        return Err(not_found());
    }
    Ok(Filter {
        id: None,
        state: fields.non_empty("state"),
        system: fields.non_empty("system"),
        subscription: fields.non_empty("subscription"),
        code: fields.non_empty("code"),
        stage: fields.non_empty("stage"),
        dataset: fields.non_empty("dataset"),
        division: Some(division).filter(|digits| !digits.is_empty()),
        limit: MAX_DEAD_LETTERS,
    })
}

/// Returns the IDs of the replayable dead letters that match the filter. Fails if there are none, or their number differs from
/// `shown`, the count that the user saw.
pub(super) async fn replayable_as_shown(console: &Console, filter: &Filter, shown: i64) -> Result<Vec<String>, Fault> {
    let dead_letters = replay::replayable(&console.hub.store, filter).await.map_err(|error| error.fault())?;
    let count = i64::try_from(dead_letters.len()).unwrap_or(i64::MAX);
    if count == shown && count > 0 {
        return Ok(dead_letters);
    }
    Err(count_changed_error(count))
}

pub(super) fn count_changed_error(count: i64) -> Fault {
    Fault::new(COUNT_CHANGED, format!("{count} dead letters match now, so nothing was done")).hint("review them again")
}

/// Responds to an action on a group: redirects to the list of groups with a message, or shows the error.
pub(super) fn answer(viewer: &Viewer, result: Result<String, Fault>) -> Response {
    view::after_action(viewer, result.map(|message| ("/console/failures".to_owned(), message)))
}

pub(super) fn replay_message(lang: Lang, count: usize) -> String {
    lang.pick(format!("已开始重新推送 {count} 条。"), format!("{count} dead letters are being replayed."))
}

pub(super) fn request_message(lang: Lang) -> String {
    lang.t("申请已提交，须由另一人批准。", "The request is filed. A second person must approve it.").to_owned()
}
