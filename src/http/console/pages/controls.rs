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
    session::Viewer,
    view::{self, Form, Input, Page, Part, show},
};
use auth::role::Permission;
use control::PauseTarget;
use db::Store;
use errors::Fault;
use settings::keys::Keys;

/// Checks that the viewer is a province-wide operator. This is required because a system or receiver serves all divisions.
fn allowed(viewer: &Viewer) -> Result<(), Fault> {
    viewer.need(Permission::Replay)?;
    if viewer.division.is_empty() { Ok(()) } else { Err(Fault::new(FORBIDDEN, "this is the work of an account of the province")) }
}

fn address(subject: PauseTarget, slug: &str) -> String {
    format!("/console/{}s/{slug}", subject.as_str())
}

/// Returns whether a source's last poll failed or it was skipped at startup. A manual poll cancels the backoff after a
/// rejected login, so each click would retry the wrong password. This reads the database, because another process may poll
/// the source and the dashboard snapshot is seconds old.
async fn is_failing(store: &Store, slug: &str) -> Result<bool, Fault> {
    let sql = "SELECT system FROM source_turn WHERE system = $1 AND reason <> ''";
    Ok(!store.read(sql, &[slug.into()]).await.map_err(|error| error.fault())?.is_empty())
}

/// Builds the control forms that the viewer may use now. `is_read` is true for a polled source and false for a push source.
pub(super) async fn forms(
    store: &Store,
    viewer: &Viewer,
    subject: PauseTarget,
    slug: &str,
    is_read: bool,
) -> Result<Vec<Part>, Fault> {
    if allowed(viewer).is_err() {
        return Ok(Vec::new());
    }
    let lang = viewer.lang;
    let form = |label: &str, inputs: Vec<Input>| Form::post(label, address(subject, slug), inputs, label);
    let with_reason = |deed: &str| vec![Input::hidden("deed", deed), Input::reason(lang)];
    let (pause, resume) = match subject {
        PauseTarget::Adapter => (lang.t("暂停接收", "Pause"), lang.t("恢复接收", "Resume")),
        PauseTarget::Partner => (lang.t("暂停推送", "Pause"), lang.t("恢复推送", "Resume")),
    };
    if control::is_paused(store, subject, slug).await.map_err(|error| error.fault())? {
        return Ok(vec![form(resume, with_reason("resume"))]);
    }
    let may_read = is_read && !is_failing(store, slug).await?;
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
    act: SubmittedForm,
) -> Response {
    if !console.hub.adapters.iter().any(|spec| spec.slug.as_str() == slug) {
        return view::fault(&act.viewer, &not_found());
    }
    let title = console.system(act.viewer.lang, &slug);
    answer(&console, &act, PauseTarget::Adapter, &slug, &title).await
}

/// Handles `POST /console/partners/{slug}`: pauses or resumes deliveries to a receiver.
pub(super) async fn control_receiver(
    State(console): State<Arc<Console>>,
    Path(slug): Path<String>,
    act: SubmittedForm,
) -> Response {
    if console.hub.agreements.partner(&slug).is_none() {
        return view::fault(&act.viewer, &not_found());
    }
    let title = console.receiver(act.viewer.lang, &slug);
    answer(&console, &act, PauseTarget::Partner, &slug, &title).await
}

/// Runs the command and shows the result on its own page. The system's or receiver's page is refreshed only every two seconds
/// and would still show the old state.
async fn answer(console: &Console, act: &SubmittedForm, subject: PauseTarget, slug: &str, title: &str) -> Response {
    let done = run_command(&console.hub.store, &console.hub.keys, act, subject, slug).await;
    let back = Part::Link { text: act.viewer.lang.t("返回", "Back").to_owned(), href: address(subject, slug) };
    show(&act.viewer, done.map(|text| Page::new(title).note("", text).with(back)))
}

/// Runs the submitted command and returns the result message.
async fn run_command(
    store: &Store,
    keys: &Keys,
    act: &SubmittedForm,
    subject: PauseTarget,
    slug: &str,
) -> Result<&'static str, Fault> {
    allowed(&act.viewer)?;
    let (lang, who, failed) = (act.viewer.lang, act.viewer.name.as_str(), |error: db::Error| error.fault());
    Ok(match act.fields.get("deed") {
        "pause" => {
            let by = (who, act.fields.reason()?);
            let is_new = Box::pin(control::pause(store, &keys.ledger, subject, slug, by)).await.map_err(failed)?;
            match (is_new, subject) {
                (false, _) => lang.t("此前已暂停，本次未作任何操作。", "It was paused already."),
                (true, PauseTarget::Adapter) => {
                    lang.t("已暂停，数秒内生效，数据不会丢失。", "Paused within seconds. Nothing is lost.")
                }
                (true, PauseTarget::Partner) => lang.t(
                    "已暂停，数秒内生效。待推送的数据排队等待；核对查询的答复期限照常计算。",
                    "Paused within seconds. Deliveries wait, and queries of a verification until their time runs out.",
                ),
            }
        }
        "resume" => {
            let by = (who, act.fields.reason()?);
            let was_paused = Box::pin(control::resume(store, &keys.ledger, subject, slug, by)).await.map_err(failed)?;
            if was_paused {
                lang.t("已恢复，数秒内生效。", "It goes on within seconds.")
            } else {
                lang.t("当前没有暂停，本次未作任何操作。", "It was not paused.")
            }
        }
        "read" if subject == PauseTarget::Adapter => {
            if is_failing(store, slug).await? {
                return Ok(lang.t(
                    "该系统上次读取失败或尚未接入，为免来源账号被锁定，本次未作任何操作。读取失败的系统会自动重试。",
                    "Nothing was done, so as not to have an account locked: its last turn failed, or it is not connected. \
                     One that fails is tried again by itself.",
                ));
            }
            control::read_now(store, slug).await.map_err(failed)?;
            lang.t("已通知立即读取；已暂停或未接入的系统不会读取。", "It is read now, unless it is paused or not connected.")
        }
        _ => return Err(foreign_form_error()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{NO_REASON, Role, form::Fields};

    fn act(role: Role, division: &str, form: &str) -> SubmittedForm {
        let nobody = Viewer::anonymous(&axum::http::Request::new(()).into_parts().0);
        let viewer = Viewer { name: "li.wei".to_owned(), role, division: division.to_owned(), ..nobody };
        SubmittedForm { viewer, fields: Fields::parse(form.as_bytes()) }
    }

    async fn offered(store: &Store, viewer: &Viewer) -> Vec<String> {
        let parts = forms(store, viewer, PauseTarget::Adapter, "funeral", true).await.unwrap();
        parts.into_iter().filter_map(|part| if let Part::Form(form) = part { Some(form.caption) } else { None }).collect()
    }

    /// The page showed a pause, and only the command line could begin or end one.
    #[tokio::test]
    async fn an_operator_pauses_resumes_and_has_a_system_read() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let pause = act(Role::Operator, "", "deed=pause&reason=机房搬迁");
        assert_eq!(offered(&store, &pause.viewer).await, ["暂停接收", "立即读取"]);
        run_command(&store, &keys, &pause, PauseTarget::Adapter, "funeral").await.unwrap();
        let asked = control::load_state(&store).await.unwrap();
        assert_eq!(asked.paused[&(PauseTarget::Adapter, "funeral".to_owned())].who, "li.wei");
        assert_eq!(offered(&store, &pause.viewer).await, ["恢复接收"]);
        for form in ["deed=resume&reason=搬迁完毕", "deed=read"] {
            run_command(&store, &keys, &act(Role::Operator, "", form), PauseTarget::Adapter, "funeral").await.unwrap();
        }
        let (orders, _watch) = control::ControlView::of(&store).await.unwrap();
        assert!(!orders.is_paused(PauseTarget::Adapter, "funeral") && orders.poll_requested_at("funeral") > 0);
    }

    /// Each click ended the wait after a refused login, and a few of them had the account of the source locked.
    #[tokio::test]
    async fn a_system_that_fails_is_not_read_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let read = act(Role::Operator, "", "deed=read");
        store.write("INSERT INTO source_turn (system, at, since, reason) VALUES ('funeral', 1, 1, '')", &[]).await.unwrap();
        for (reason, is_asked) in [("hh: CH-2078", false), ("", true)] {
            store.write("UPDATE source_turn SET reason = $1", &[reason.into()]).await.unwrap();
            assert_eq!(offered(&store, &read.viewer).await.iter().any(|form| form == "立即读取"), is_asked);
            run_command(&store, &keys, &read, PauseTarget::Adapter, "funeral").await.unwrap();
            let (orders, _watch) = control::ControlView::of(&store).await.unwrap();
            assert_eq!(orders.poll_requested_at("funeral") > 0, is_asked, "{reason}");
        }
    }

    #[tokio::test]
    async fn a_pause_needs_an_operator_of_the_province_and_a_reason() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        for (role, division, form, code) in [
            (Role::Reviewer, "", "deed=pause&reason=恢复备份", FORBIDDEN),
            (Role::Operator, "220104", "deed=pause&reason=恢复备份", FORBIDDEN),
            (Role::Operator, "", "deed=pause", NO_REASON),
        ] {
            let refused = act(role, division, form);
            assert_eq!(run_command(&store, &keys, &refused, PauseTarget::Partner, "finance").await.unwrap_err().code, code);
            assert_eq!(offered(&store, &refused.viewer).await.is_empty(), code == FORBIDDEN);
        }
        assert!(control::load_state(&store).await.unwrap().paused.is_empty());
    }
}
