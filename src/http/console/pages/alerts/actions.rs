//! Actions on an alert: take, delegate, close, suppress and reopen.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::{IntoResponse, Redirect, Response},
};

use crate::{
    Console, FORBIDDEN, NOT_FOUND,
    access::not_found,
    form::{SubmittedForm, foreign_form_error},
    view::{self, Button, Form, Input, Part},
    viewer::Viewer,
};
use auth::role::Permission;
use errors::Fault;
use model::china::division;
use supervision::actions::{self, ActionRequest, AlertAction, AlertTask};

/// Loads the supervision alert `id` if it belongs to, or was delegated to, an administrative division that the viewer may see.
/// Fails with not-found otherwise.
pub(super) async fn load_visible(console: &Console, viewer: &Viewer, id: &str) -> Result<AlertTask, Fault> {
    let task = actions::task(&console.hub.store, id).await.map_err(|_| not_found())?;
    let is_delegated = !task.delegated_to.is_empty() && viewer.sees(&task.delegated_to);
    if viewer.sees(&task.division) || is_delegated { Ok(task) } else { Err(not_found()) }
}

/// Returns whether the viewer may act on a supervision alert assigned to the division `owner`. Always true unless `owner` is a
/// prefecture or the province. In that case the viewer's division must cover `owner` or `delegated_to`, because the alert may
/// be about the county itself, as with rule R10.
pub(super) fn is_in_charge(viewer: &Viewer, owner: &str, delegated_to: &str) -> bool {
    let is_above_counties = matches!(division::stem(owner).len(), 2 | 4);
    !is_above_counties || viewer.sees(owner) || viewer.sees(delegated_to)
}

/// Returns the codes and names of the townships in a supervision alert's county, to which an account in `viewer_division` may
/// delegate the alert. The list is empty for an account below county level.
fn townships(viewer_division: &str, alert_division: &str) -> Vec<(String, &'static str)> {
    if viewer_division.len() > "220101".len() {
        return Vec::new();
    }
    let county = alert_division.get(..6).unwrap_or(alert_division);
    let towns = division::all().into_iter().filter(|one| one.level == 4 && one.until.is_none());
    towns.map(|one| ((one.code / 1_000).to_string(), one.name)).filter(|(digits, _)| digits.starts_with(county)).collect()
}

/// Builds the form for handling a supervision alert: claim, delegate, close or suppress if it is open, and otherwise reopen.
pub(super) fn action_form(viewer: &Viewer, task: &AlertTask) -> Part {
    let lang = viewer.lang;
    let button = |action: AlertAction, label: &str| Button { name: "deed", value: action.as_str(), label: label.to_owned() };
    let mut inputs = vec![Input::hidden("hands", format!("{}/{}", task.delegated_to, task.officer)), Input::reason(lang)];
    inputs.push(Input::hidden("acts", task.acts.to_string()));
    inputs.extend(task.causes.clone().map(|causes| Input::hidden("causes", causes)));
    let buttons = match task.state.as_str() {
        "open" => {
            let mut buttons = vec![button(AlertAction::Claim, lang.t("由我办理", "Assign to me"))];
            let towns = townships(&viewer.division, &task.division);
            if !towns.is_empty() {
                let mut options = vec![(String::new(), lang.t("不转办", "nobody").to_owned(), true)];
                options.extend(towns.into_iter().map(|(digits, name)| (digits, name.to_owned(), false)));
                inputs.push(Input::Choice {
                    name: "to", label: lang.t("转办乡镇（街道）", "Township").to_owned(), options
                });
                buttons.push(button(AlertAction::Delegate, lang.t("转办", "Delegate")));
            }
            buttons.push(button(AlertAction::Close, lang.t("办结", "Close")));
            buttons.push(button(AlertAction::Suppress, lang.t("忽略", "Suppress")));
            buttons
        }
        _ => vec![button(AlertAction::Reopen, lang.t("重新打开", "Reopen"))],
    };
    let caption = lang.t("处理", "Handle it").to_owned();
    Part::Form(Form { caption, action: format!("/console/alerts/{}", task.id), method: "post", inputs, buttons })
}

/// Handles `POST /console/alerts/{id}`: claims, delegates, closes, suppresses or reopens a supervision alert. Fails if the
/// alert has changed since the form was shown.
pub(in super::super) async fn act(State(console): State<Arc<Console>>, Path(id): Path<String>, form: SubmittedForm) -> Response {
    match apply_action(&console, &form, &id).await {
        Ok(()) => Redirect::to(&format!("/console/alerts/{id}")).into_response(),
        Err(fault) => view::fault(&form.viewer, &fault),
    }
}

async fn apply_action(console: &Console, form: &SubmittedForm, id: &str) -> Result<(), Fault> {
    form.viewer.need(Permission::Decide)?;
    let action = AlertAction::parse(form.fields.get("deed")).ok_or_else(foreign_form_error)?;
    let (note, to) = (form.fields.reason()?, form.fields.get("to"));
    let mut task = load_visible(console, &form.viewer, id).await?;
    if !is_in_charge(&form.viewer, &task.owner, &task.delegated_to) {
        return Err(Fault::new(FORBIDDEN, "the alert is assigned to a higher office"));
    }
    // Compare the action count: an alert that was closed and reopened has the same state and assignee as on a stale page.
    if form.fields.get("acts").parse::<i64>().is_ok_and(|shown| shown != task.acts) {
        return Err(actions::conflict_error());
    }
    // Use the assignee and causes that the page showed, so that a concurrent change is detected.
    if let Some((handed, officer)) = form.fields.get("hands").split_once('/') {
        handed.clone_into(&mut task.delegated_to);
        officer.clone_into(&mut task.officer);
    }
    if !form.fields.get("causes").is_empty() {
        task.causes = Some(form.fields.get("causes").to_owned());
    }
    if action == AlertAction::Delegate && townships(&form.viewer.division, &task.division).iter().all(|(digits, _)| digits != to)
    {
        return Err(
            Fault::new(NOT_FOUND, "no township was chosen").expected("a township of the county, chosen by an office above it")
        );
    }
    let _guard = console.ledger_lock.lock().await;
    let request =
        ActionRequest { action, officer: &form.viewer.name, to: if action == AlertAction::Delegate { to } else { "" }, note };
    actions::apply_action(&console.hub.store, &console.hub.keys, &task, &request).await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A county must not suppress an alert about itself.
    #[test]
    fn county_cannot_act_on_a_prefecture_alert() {
        let (parts, ()) = axum::http::Request::new(()).into_parts();
        for (division, owner, handed, expected) in [
            ("220104", "220100000000", "", false),
            ("220104001", "220100000000", "220104002", false),
            ("2201", "220000000000", "", false),
            ("220104001", "220100000000", "220104001", true),
            ("2201", "220100000000", "", true),
            ("", "220100000000", "", true),
            ("220104001", "220104000000", "", true),
        ] {
            let viewer = Viewer { division: division.to_owned(), ..Viewer::anonymous(&parts) };
            assert_eq!(is_in_charge(&viewer, owner, handed), expected, "{division} {owner} {handed}");
        }
    }

    /// Otherwise a township could give its neighbour work, and with it access to a person's data.
    #[test]
    fn only_a_county_or_higher_can_delegate_to_townships() {
        for division in ["", "2201", "220104"] {
            let towns = townships(division, "220104000000");
            assert!(!towns.is_empty() && towns.iter().all(|(digits, _)| digits.len() == 9 && digits.starts_with("220104")));
        }
        assert!(townships("220104001", "220104000000").is_empty());
    }
}
