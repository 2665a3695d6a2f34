//! The form that unmasks the page it is on.

use std::sync::Arc;

use axum::{
    extract::State,
    response::{IntoResponse, Redirect, Response},
};

use crate::{
    Console, NO_REASON,
    form::SubmittedForm,
    site::safe_return_path,
    unmask_grant,
    view::{self, Form, Input, Page},
    viewer::Viewer,
};
use auth::role::Permission;
use errors::Fault;

/// The longest reason, in characters. It becomes part of a URL.
const MAX_REASON_CHARS: usize = 200;

/// Adds the form that unmasks the page if the viewer may do so, or a notice if the page is unmasked.
pub(super) fn offer(viewer: &Viewer, page: Page) -> Page {
    let lang = viewer.lang;
    if viewer.unmask_reason.is_some() {
        return page.note(
            "warn",
            lang.t("本页显示完整信息，本次查看已记入审计日志。", "This page is unmasked. Your access is in the audit log."),
        );
    }
    let caption = lang.t("查看完整信息", "Show unmasked");
    let form = Form::post(caption, "/console/unmask".to_owned(), vec![Input::reason(lang)], caption);
    page.with_some(viewer.may(Permission::Unmask).then_some(form))
}

/// Redirects to `page`, unmasked with the reason in `form`.
pub(super) fn redirect(console: &Console, form: &SubmittedForm, page: &str) -> Result<Response, Fault> {
    form.viewer.need(Permission::Unmask)?;
    let reason = form.fields.reason()?;
    if reason.chars().count() > MAX_REASON_CHARS {
        return Err(Fault::new(NO_REASON, "the reason is too long").expected(format!("at most {MAX_REASON_CHARS} characters")));
    }
    let page = unmask_grant::split(page).0;
    Ok(Redirect::to(&unmask_grant::url(&console.hub.keys, &form.viewer.session, page, reason)).into_response())
}

/// Handles `POST /console/unmask`.
pub(super) async fn submit(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    redirect(&console, &form, &safe_return_path(form.fields.get("back")))
        .unwrap_or_else(|fault| view::fault(&form.viewer, &fault))
}
