//! Operator controls for a source system or receiver: pause, resume and read now.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::Response,
};

use crate::{
    Console, FORBIDDEN,
    access::not_found,
    form::{SubmittedForm, foreign_form_error},
    view::{self, Form, Input, Part},
    viewer::Viewer,
};
use auth::role::Permission;
use control::PauseTarget;
use db::Store;
use errors::Fault;
use settings::keys::Keys;

/// Checks that the viewer is a province-wide operator, who alone may pause, resume or poll, because a source system or partner
/// serves all divisions.
fn allowed(viewer: &Viewer) -> Result<(), Fault> {
    viewer.need(Permission::Replay)?;
    if viewer.division.is_empty() { Ok(()) } else { Err(Fault::new(FORBIDDEN, "this needs a province-wide account")) }
}

fn page_url(subject: PauseTarget, slug: &str) -> String {
    format!("/console/{}s/{slug}", subject.as_str())
}

/// Returns whether the source system `slug` failed its last poll or was skipped at startup. Such a source must not be polled
/// manually: that cancels the backoff, so each click would retry a wrong password.
///
/// Reads the database, because another process may poll the source and the dashboard snapshot is seconds old.
async fn is_failing(store: &Store, slug: &str) -> Result<bool, Fault> {
    adapter::repository::polling::latest_poll_failed(store, slug).await.map_err(|error| error.fault())
}

/// Builds the forms that the viewer may use now to pause, resume or immediately poll the source system or partner `slug`.
/// `is_polled` is true only for a source that the hub polls. The list is empty unless the viewer is a province-wide operator.
pub(super) async fn forms(
    store: &Store,
    viewer: &Viewer,
    subject: PauseTarget,
    slug: &str,
    is_polled: bool,
) -> Result<Vec<Part>, Fault> {
    if allowed(viewer).is_err() {
        return Ok(Vec::new());
    }
    let lang = viewer.lang;
    let form = |label: &str, inputs: Vec<Input>| Form::post(label, page_url(subject, slug), inputs, label);
    let with_reason = |action: &str| vec![Input::hidden("deed", action), Input::reason(lang)];
    let (pause, resume) = match subject {
        PauseTarget::Adapter => (lang.t("暂停接收", "Pause"), lang.t("恢复接收", "Resume")),
        PauseTarget::Partner => (lang.t("暂停推送", "Pause"), lang.t("恢复推送", "Resume")),
    };
    if control::is_paused(store, subject, slug).await.map_err(|error| error.fault())? {
        return Ok(vec![form(resume, with_reason("resume"))]);
    }
    let may_read = is_polled && !is_failing(store, slug).await?;
    let mut parts = vec![form(pause, with_reason("pause"))];
    if may_read {
        parts.push(form(lang.t("立即读取", "Read now"), vec![Input::hidden("deed", "read")]));
    }
    Ok(parts)
}

/// Handles `POST /console/adapters/{slug}`: pauses, resumes or polls a source system.
pub(super) async fn control_system(
    State(console): State<Arc<Console>>,
    Path(slug): Path<String>,
    form: SubmittedForm,
) -> Response {
    if !console.hub.adapters.iter().any(|spec| spec.slug.as_str() == slug) {
        return view::fault(&form.viewer, &not_found());
    }
    answer(&console, &form, PauseTarget::Adapter, &slug).await
}

/// Handles `POST /console/partners/{slug}`: pauses or resumes deliveries to a receiver.
pub(super) async fn control_receiver(
    State(console): State<Arc<Console>>,
    Path(slug): Path<String>,
    form: SubmittedForm,
) -> Response {
    if console.hub.agreements.partner(&slug).is_none() {
        return view::fault(&form.viewer, &not_found());
    }
    answer(&console, &form, PauseTarget::Partner, &slug).await
}

/// Runs the submitted pause, resume or poll command for the source system or partner `slug`, and returns to its page.
async fn answer(console: &Console, form: &SubmittedForm, subject: PauseTarget, slug: &str) -> Response {
    let result = run_command(&console.hub.store, &console.hub.keys, form, subject, slug).await;
    view::after_action(&form.viewer, result.map(|text| (page_url(subject, slug), text.to_owned())))
}

/// Pauses, resumes or polls the source system or partner `slug`, as the form's `deed` field says, and returns the localized
/// result message. A source whose last poll failed is not polled.
async fn run_command(
    store: &Store,
    keys: &Keys,
    form: &SubmittedForm,
    subject: PauseTarget,
    slug: &str,
) -> Result<&'static str, Fault> {
    allowed(&form.viewer)?;
    let (lang, who, failed) = (form.viewer.lang, form.viewer.name.as_str(), |error: db::Error| error.fault());
    Ok(match form.fields.get("deed") {
        "pause" => {
            let by = (who, form.fields.reason()?);
            let is_new = Box::pin(control::pause(store, &keys.ledger, subject, slug, by)).await.map_err(failed)?;
            match (is_new, subject) {
                (false, _) => lang.t("此前已暂停，本次未作任何操作。", "It was already paused."),
                (true, PauseTarget::Adapter) => {
                    lang.t("已暂停，数秒内生效，数据不会丢失。", "The pause takes effect within seconds. No data is lost.")
                }
                (true, PauseTarget::Partner) => lang.t(
                    "已暂停，数秒内生效。待推送的数据排队等待；核对查询的答复期限照常计算。",
                    "The pause takes effect within seconds. Deliveries are queued, and the deadlines of verification \
                     queries keep running.",
                ),
            }
        }
        "resume" => {
            let by = (who, form.fields.reason()?);
            let was_paused = Box::pin(control::resume(store, &keys.ledger, subject, slug, by)).await.map_err(failed)?;
            if was_paused {
                lang.t("已恢复，数秒内生效。", "It resumes within seconds.")
            } else {
                lang.t("当前没有暂停，本次未作任何操作。", "It was not paused.")
            }
        }
        "read" if subject == PauseTarget::Adapter => {
            if is_failing(store, slug).await? {
                return Ok(lang.t(
                    "该系统上次读取失败或尚未接入，为免来源账号被锁定，本次未作任何操作。读取失败的系统会自动重试。",
                    "Nothing was done, to avoid locking the source's account: its last poll failed, or it is not \
                     connected. A failed source is retried automatically.",
                ));
            }
            control::read_now(store, slug).await.map_err(failed)?;
            lang.t("已通知立即读取；已暂停或未接入的系统不会读取。", "It is polled now, unless it is paused or not connected.")
        }
        _ => return Err(foreign_form_error()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{NO_REASON, Role, form::Fields};

    fn submitted(role: Role, division: &str, form: &str) -> SubmittedForm {
        let anonymous = Viewer::anonymous(&axum::http::Request::new(()).into_parts().0);
        let viewer = Viewer { name: "li.wei".to_owned(), role, division: division.to_owned(), ..anonymous };
        SubmittedForm { viewer, fields: Fields::parse(form.as_bytes()) }
    }

    async fn offered(store: &Store, viewer: &Viewer) -> Vec<String> {
        let parts = forms(store, viewer, PauseTarget::Adapter, "funeral", true).await.unwrap();
        parts.into_iter().filter_map(|part| if let Part::Form(form) = part { Some(form.caption) } else { None }).collect()
    }

    #[tokio::test]
    async fn operator_pauses_resumes_and_polls_a_system() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let pause = submitted(Role::Operator, "", "deed=pause&reason=机房搬迁");
        assert_eq!(offered(&store, &pause.viewer).await, ["暂停接收", "立即读取"]);
        run_command(&store, &keys, &pause, PauseTarget::Adapter, "funeral").await.unwrap();
        let state = control::load_state(&store).await.unwrap();
        assert_eq!(state.paused[&(PauseTarget::Adapter, "funeral".to_owned())].who, "li.wei");
        assert_eq!(offered(&store, &pause.viewer).await, ["恢复接收"]);
        for form in ["deed=resume&reason=搬迁完毕", "deed=read"] {
            run_command(&store, &keys, &submitted(Role::Operator, "", form), PauseTarget::Adapter, "funeral").await.unwrap();
        }
        let (view, _watch) = control::ControlView::of(&store).await.unwrap();
        assert!(!view.is_paused(PauseTarget::Adapter, "funeral") && view.poll_requested_at("funeral") > 0);
    }

    /// Each click would cancel the backoff after a rejected login, and a few clicks would lock the source's account.
    #[tokio::test]
    async fn failing_system_cannot_be_polled_manually() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let read = submitted(Role::Operator, "", "deed=read");
        store.write("INSERT INTO source_turn (system, at, since, reason) VALUES ('funeral', 1, 1, '')", &[]).await.unwrap();
        for (reason, is_requested) in [("hh: CH-2078", false), ("", true)] {
            store.write("UPDATE source_turn SET reason = $1", &[reason.into()]).await.unwrap();
            assert_eq!(offered(&store, &read.viewer).await.iter().any(|form| form == "立即读取"), is_requested);
            run_command(&store, &keys, &read, PauseTarget::Adapter, "funeral").await.unwrap();
            let (view, _watch) = control::ControlView::of(&store).await.unwrap();
            assert_eq!(view.poll_requested_at("funeral") > 0, is_requested, "{reason}");
        }
    }

    #[tokio::test]
    async fn pause_needs_a_province_wide_operator_and_a_reason() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        for (role, division, form, code) in [
            (Role::Reviewer, "", "deed=pause&reason=恢复备份", FORBIDDEN),
            (Role::Operator, "220104", "deed=pause&reason=恢复备份", FORBIDDEN),
            (Role::Operator, "", "deed=pause", NO_REASON),
        ] {
            let rejected = submitted(role, division, form);
            assert_eq!(run_command(&store, &keys, &rejected, PauseTarget::Partner, "finance").await.unwrap_err().code, code);
            assert_eq!(offered(&store, &rejected.viewer).await.is_empty(), code == FORBIDDEN);
        }
        assert!(control::load_state(&store).await.unwrap().paused.is_empty());
    }
}
