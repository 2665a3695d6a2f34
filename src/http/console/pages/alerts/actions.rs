//! Actions on one alert or many: take, delegate, close, suppress and reopen.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    response::Response,
};

use super::{filter, township_name};
use crate::{
    COUNT_CHANGED, Console, FORBIDDEN, INVALID_CHOICE, NOT_FOUND,
    access::not_found,
    form::{Fields, SubmittedForm, foreign_form_error},
    i18n::Lang,
    repository::accounts,
    site::safe_return_path,
    view::{self, Form, Input, Part},
    viewer::Viewer,
};
use auth::role::Permission;
use errors::Fault;
use model::china::division;
use supervision::actions::{self, ActionRequest, AlertAction, AlertTask};
use versions::repository::alert_list::{self, AlertOrder};

/// Loads the supervision alert `id` if it belongs to, or was delegated to, an administrative division that the viewer may see.
/// Fails with not-found otherwise.
pub(super) async fn load_visible(console: &Console, viewer: &Viewer, id: &str) -> Result<AlertTask, Fault> {
    let task = actions::task(&console.hub.store, id).await.map_err(|_| not_found())?;
    if is_visible(viewer, &task) { Ok(task) } else { Err(not_found()) }
}

fn is_visible(viewer: &Viewer, task: &AlertTask) -> bool {
    viewer.sees(&task.division) || !task.delegated_to.is_empty() && viewer.sees(&task.delegated_to)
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

/// The most alerts that one form may change.
const MAX_AT_ONCE: usize = 1_000;

fn township_choice(lang: Lang, towns: Vec<(String, &str)>) -> Input {
    let options =
        [(String::new(), lang.t("请选择", "choose"))].into_iter().chain(towns).map(|(digits, name)| (digits, name.to_owned()));
    Input::choice("to", lang.t("转办乡镇（街道）", "Township"), options, "")
}

fn label(lang: Lang, action: AlertAction) -> &'static str {
    match action {
        AlertAction::Claim => lang.t("由我办理", "Assign to me"),
        AlertAction::Delegate => lang.t("转办", "Delegate"),
        AlertAction::Close => lang.t("办结", "Close"),
        AlertAction::Suppress => lang.t("误报", "False alarm"),
        AlertAction::Reopen => lang.t("重新打开", "Reopen"),
    }
}

/// Builds the forms for an alert. Delegating has a form of its own, because Enter presses a form's first button. `others` is the
/// number of the person's other open alerts of the same rule.
pub(super) fn action_forms(viewer: &Viewer, task: &AlertTask, others: usize) -> Vec<Part> {
    let lang = viewer.lang;
    let form = |caption: &str, mut inputs: Vec<Input>, actions: &[AlertAction]| {
        inputs.push(Input::hidden("hands", format!("{}/{}", task.delegated_to, task.officer)));
        inputs.push(Input::hidden("acts", task.acts.to_string()));
        inputs.extend(task.causes.clone().map(|causes| Input::hidden("causes", causes)));
        if others > 0 && task.state == "open" {
            let all = lang.pick(
                format!("连同该对象的另外 {others} 条同类预警"),
                format!("also the person's {others} other alerts of this rule"),
            );
            let scopes = [("one".to_owned(), lang.t("仅本条", "only this alert").to_owned()), ("person".to_owned(), all)];
            inputs.push(Input::choice("scope", lang.t("范围", "Scope"), scopes, "one"));
        }
        let buttons: Vec<_> = actions.iter().map(|action| (action.as_str(), label(lang, *action))).collect();
        Form::actions(caption, format!("/console/alerts/{}", task.id), inputs, &buttons)
    };
    if task.state != "open" {
        return vec![form(lang.t("办理", "Handle it"), vec![Input::opinion(lang)], &[AlertAction::Reopen])];
    }
    let mut forms = vec![form(
        lang.t("办理", "Handle it"),
        vec![Input::opinion(lang)],
        &[AlertAction::Claim, AlertAction::Close, AlertAction::Suppress],
    )];
    let towns = townships(&viewer.division, &task.division);
    if !towns.is_empty() {
        let inputs = vec![
            township_choice(lang, towns),
            Input::reason_with_label(lang.t("转办说明（记入审计日志）", "Instructions (written to the audit log)")),
        ];
        forms.push(form(lang.t("转办", "Delegate"), inputs, &[AlertAction::Delegate]));
    }
    forms
}

/// Builds the form that acts on the selected alerts, or on all `matching` ones. Townships are offered within one county.
pub(super) fn bulk_form(viewer: &Viewer, fields: &Fields, division: &str, matching: Option<usize>) -> Part {
    let lang = viewer.lang;
    let mut scopes = vec![("selected".to_owned(), lang.t("勾选的预警", "the selected alerts").to_owned())];
    scopes.extend(matching.filter(|count| *count <= MAX_AT_ONCE).map(|count| {
        (count.to_string(), lang.pick(format!("符合筛选条件的全部 {count} 条"), format!("all {count} that match the filters")))
    }));
    let towns = if division.len() < "220101".len() { Vec::new() } else { townships(&viewer.division, division) };
    let possible = [AlertAction::Claim, AlertAction::Delegate, AlertAction::Close, AlertAction::Suppress];
    let possible = possible.into_iter().filter(|action| *action != AlertAction::Delegate || !towns.is_empty());
    let actions = possible.map(|action| (action.as_str().to_owned(), label(lang, action).to_owned()));
    let mut inputs: Vec<Input> = filter::FIELDS.map(|name| Input::hidden(name, fields.get(name))).into();
    inputs.extend([
        Input::choice("scope", lang.t("范围", "Scope"), scopes, ""),
        Input::choice("deed", lang.t("操作", "Action"), actions, ""),
    ]);
    inputs.extend((!towns.is_empty()).then(|| township_choice(lang, towns)));
    inputs.push(Input::opinion(lang));
    Form::post(lang.t("批量办理", "Act on many"), "/console/alerts".to_owned(), inputs, lang.t("批量办理", "Apply"))
}

/// Loads the other alerts about the same person that the viewer may see, newest first.
pub(super) async fn related(console: &Console, viewer: &Viewer, task: &AlertTask) -> Result<Vec<AlertTask>, Fault> {
    let mut all = alert_list::of_person(&console.hub.store, &task.person_key, 100).await.map_err(|error| error.fault())?;
    all.retain(|other| other.id != task.id && is_visible(viewer, other));
    Ok(all)
}

/// Handles `POST /console/alerts/{id}`: claims, delegates, closes, suppresses or reopens a supervision alert. Fails if the
/// alert has changed since the form was shown.
pub(in super::super) async fn act(State(console): State<Arc<Console>>, Path(id): Path<String>, form: SubmittedForm) -> Response {
    view::after_action(
        &form.viewer,
        act_on_one(&console, &form, &id).await.map(|message| (format!("/console/alerts/{id}"), message)),
    )
}

async fn act_on_one(console: &Console, form: &SubmittedForm, id: &str) -> Result<String, Fault> {
    let request = read_request(form)?;
    let mut task = load_visible(console, &form.viewer, id).await?;
    // Compare the action count: an alert that was closed and reopened has the same state and assignee as on a stale page.
    if form.fields.get("acts").parse::<i64>().is_ok_and(|shown| shown != task.acts) {
        return Err(actions::conflict_error());
    }
    check_allowed(console, &form.viewer, &task, &request).await?;
    // Use the assignee and causes that the page showed, so that a concurrent change is detected.
    if let Some((handed, officer)) = form.fields.get("hands").split_once('/') {
        handed.clone_into(&mut task.delegated_to);
        officer.clone_into(&mut task.officer);
    }
    if !form.fields.get("causes").is_empty() {
        task.causes = Some(form.fields.get("causes").to_owned());
    }
    apply(console, &task, &request).await?;
    let mut others = if form.fields.get("scope") == "person" { related(console, &form.viewer, &task).await? } else { Vec::new() };
    others.retain(|other| other.state == "open" && other.rule == task.rule);
    let done = apply_to_all(console, &form.viewer, &others, &request).await?;
    Ok(message(form.viewer.lang, &request, 1 + done, others.len() - done))
}

/// Handles `POST /console/alerts`: applies one action to the selected alerts, or to all that match the filters.
pub(in super::super) async fn act_on_many(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    let (viewer, fields) = (&form.viewer, &form.fields);
    let result = async {
        let (request, store) = (read_request(&form)?, &console.hub.store);
        let tasks = match fields.get("scope").parse::<usize>() {
            Ok(shown) => {
                let all = filter::read(viewer, fields)?.page(store, AlertOrder::DueDate, false, 0..MAX_AT_ONCE + 1).await;
                // An alert that came after the page was shown must not be closed unseen.
                Some(all.map_err(|error| error.fault())?)
                    .filter(|all| all.len() == shown)
                    .ok_or_else(|| Fault::new(COUNT_CHANGED, "the number of matching alerts has changed"))?
            }
            Err(_) => {
                let ids: Vec<String> = fields.required_rows()?.into_iter().map(str::to_owned).collect();
                alert_list::tasks(store, &ids).await.map_err(|error| error.fault())?
            }
        };
        if tasks.len() > MAX_AT_ONCE {
            return Err(Fault::new(INVALID_CHOICE, "too many alerts were selected"));
        }
        let done = apply_to_all(&console, viewer, &tasks, &request).await?;
        Ok((safe_return_path(fields.get("back")), message(viewer.lang, &request, done, tasks.len() - done)))
    };
    view::after_action(viewer, result.await)
}

fn read_request(SubmittedForm { viewer, fields }: &SubmittedForm) -> Result<ActionRequest<'_>, Fault> {
    viewer.need(Permission::Decide)?;
    let action = AlertAction::parse(fields.get("deed")).ok_or_else(foreign_form_error)?;
    let (note, to) = (fields.reason()?, if action == AlertAction::Delegate { fields.get("to") } else { "" });
    if action == AlertAction::Delegate && to.is_empty() {
        return Err(no_township());
    }
    Ok(ActionRequest { action, officer: &viewer.name, to, note })
}

fn no_township() -> Fault {
    Fault::new(NOT_FOUND, "no township was chosen").expected("a township of the county, chosen by an office above it")
}

/// Returns whether an officer of an office above the viewer's has taken an alert.
pub(super) async fn is_taken_above(console: &Console, viewer: &Viewer, task: &AlertTask) -> Result<bool, Fault> {
    if task.officer.is_empty() || viewer.division.is_empty() {
        return Ok(false);
    }
    let officer = accounts::credentials(&console.hub.store, &task.officer).await.map_err(|error| error.fault())?;
    Ok(officer.is_some_and(|officer| officer.account.division.len() < viewer.division.len()))
}

async fn check_allowed(console: &Console, viewer: &Viewer, task: &AlertTask, request: &ActionRequest<'_>) -> Result<(), Fault> {
    if !is_visible(viewer, task) {
        return Err(not_found());
    }
    if !is_in_charge(viewer, &task.owner, &task.delegated_to) {
        return Err(Fault::new(FORBIDDEN, "the alert is assigned to a higher office"));
    }
    if is_taken_above(console, viewer, task).await? {
        return Err(Fault::new(FORBIDDEN, "an officer of a higher office has taken the alert"));
    }
    let is_own_township = || townships(&viewer.division, &task.division).iter().any(|(digits, _)| digits == request.to);
    if request.action == AlertAction::Delegate && !is_own_township() { Err(no_township()) } else { Ok(()) }
}

async fn apply(console: &Console, task: &AlertTask, request: &ActionRequest<'_>) -> Result<(), Fault> {
    let _guard = console.ledger_lock.lock().await;
    actions::apply_action(&console.hub.store, &console.hub.keys, task, request).await
}

/// Applies an action to each alert that allows it, and returns how many did.
async fn apply_to_all(
    console: &Console,
    viewer: &Viewer,
    tasks: &[AlertTask],
    request: &ActionRequest<'_>,
) -> Result<usize, Fault> {
    let mut done = 0;
    for task in tasks {
        let result = async {
            check_allowed(console, viewer, task, request).await?;
            apply(console, task, request).await
        };
        match result.await {
            Ok(()) => done += 1,
            Err(fault) if matches!(fault.code, FORBIDDEN | NOT_FOUND | actions::ALERT_CONFLICT) => {}
            Err(fault) => return Err(fault),
        }
    }
    Ok(done)
}

fn message(lang: Lang, request: &ActionRequest<'_>, done: usize, skipped: usize) -> String {
    let township = township_name(request.to);
    let text = match request.action {
        AlertAction::Claim => lang.pick(format!("已接办 {done} 条。"), format!("{done} assigned to you.")),
        AlertAction::Delegate => {
            lang.pick(format!("已将 {done} 条转办给{township}。"), format!("{done} delegated to {township}."))
        }
        AlertAction::Close => lang.pick(format!("已办结 {done} 条。"), format!("{done} closed.")),
        AlertAction::Suppress => lang.pick(format!("已将 {done} 条标为误报。"), format!("{done} marked as false alarms.")),
        AlertAction::Reopen => lang.pick(format!("已重新打开 {done} 条。"), format!("{done} reopened.")),
    };
    match skipped {
        0 => text,
        _ => {
            text + &lang.pick(
                format!("另有 {skipped} 条已结束或不由您办理，未作改动。"),
                format!(" {skipped} have ended or are not yours, and are unchanged."),
            )
        }
    }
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
