//! The detail page of a household verification: each provider's status, and reminders to providers that have not answered.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{Path, State},
    response::Response,
};

use super::{ProviderStatus, household, provider_statuses, state};
use crate::{
    Console, INVALID_CHOICE,
    access::{CHAIN, not_found},
    error_text,
    form::SubmittedForm,
    i18n::Lang,
    view::{self, Cell, Form, Input, Page, division_name, format_timestamp, show},
    viewer::Viewer,
};
use api::v1::keys;
use auth::role::Permission;
use db::{Error, Store};
use errors::Fault;
use ledger::{Entry, Kind, chain, line};
use model::{
    agreements::partner::{Partner, Transport, Unreachable},
    clock,
};
use verification::repository::requests::{RequestOverview, request_overview};
use verification::{outstanding, providers::ProviderConfig};

/// Loads the overview of the household asset verification with the request number `request`. Fails with not-found if it does
/// not exist or is outside the viewer's division.
async fn load_visible(console: &Console, viewer: &Viewer, request: &str) -> Result<RequestOverview, Fault> {
    let found = request_overview(&console.hub.store, request).await.map_err(|error| error.fault())?;
    found.filter(|overview| viewer.sees(&overview.division)).ok_or_else(not_found)
}

/// Handles `GET /console/checks/{request}`: shows a household asset verification, with the answer status of each bank or other
/// data provider.
pub(crate) async fn one(State(console): State<Arc<Console>>, viewer: Viewer, Path(request): Path<String>) -> Response {
    show(&viewer, detail_page(&console, &viewer, &request).await)
}

/// Returns a sentence saying why the household verification `request` was last rejected, which only the audit log stores.
/// Returns `None` if there is no such entry or the log is unreadable, so that the page still loads.
async fn refusal(store: &Store, lang: Lang, request: &str) -> Option<String> {
    let lines = line::of(store, [request.to_owned()]).await.ok()?;
    let body = lines.iter().rfind(|one| one.is(Kind::Refused))?.body_json();
    let code = body["code"].as_str()?;
    let title = error_text::title(lang, code);
    Some(match lang {
        Lang::Zh => format!("未受理原因：{title}（{code}）"),
        Lang::En => format!("Refused: {title} ({code})"),
    })
}

/// Loads each data provider's query status for the verification `request`, by provider code, like [`provider_statuses`]. Also
/// sets `lacks_access` for providers that cannot fetch their queries because they have no URL, no token and never had a key.
async fn statuses_with_access(
    store: &Store,
    partners: &[Partner],
    request: &str,
) -> Result<BTreeMap<String, ProviderStatus>, Error> {
    let mut all = provider_statuses(store, request).await?;
    for partner in partners {
        let Some(one) = partner.answers.as_ref().and_then(|answers| all.get_mut(&answers.code)) else { continue };
        one.lacks_access = one.unfetched > 0
            && partner.query.is_none()
            && has_no_token(partner)
            && keys::load_all(store, &partner.slug).await?.is_empty();
    }
    Ok(all)
}

/// Returns whether a partner's configuration defines no bearer token for its mailbox. A token whose environment variable is
/// unset here still counts as defined, because the process that serves mailboxes may have it.
fn has_no_token(partner: &Partner) -> bool {
    match &partner.unreachable {
        Some(reason) => *reason == Unreachable::NoToken,
        None => !matches!(partner.transport, Transport::Mailbox(_)),
    }
}

/// Returns the localized reason why a data provider has not answered a verification query: it has no access, or the query has
/// an error. Returns an empty string if no reason is known.
fn obstacle(lang: Lang, one: &ProviderStatus) -> String {
    if one.lacks_access {
        lang.t("未约定地址、访问凭证或密钥，对方收不到查询", "it has no URL, token or key, and cannot receive the query")
            .to_owned()
    } else if one.fault.is_empty() {
        String::new()
    } else {
        error_text::title(lang, &one.fault)
    }
}

async fn detail_page(console: &Console, viewer: &Viewer, request: &str) -> Result<Page, Fault> {
    let (lang, overview) = (viewer.lang, load_visible(console, viewer, request).await?);
    let statuses = statuses_with_access(&console.hub.store, console.hub.agreements.partners(), request)
        .await
        .map_err(|error| error.fault())?;
    let mut page = Page::new(lang.t("家庭经济状况核对", "Verification of a household")).pairs(
        lang.t("概要", "Summary"),
        [
            (lang.t("家庭", "Household"), household(console, &overview.members).into()),
            (lang.t("申请编号", "Request"), Cell::code(request)),
            (lang.t("状态", "State"), state(lang, &overview.state).into()),
            (lang.t("行政区划", "Division"), division_name(&overview.division).into()),
            (lang.t("核对基准日", "As of"), overview.as_of.clone().into()),
            (lang.t("申请时间", "Requested at"), format_timestamp(overview.at).into()),
        ],
    );
    let has_report = matches!(overview.state.as_str(), "REPORTED" | "CLOSED") && viewer.unmask_reason.is_some();
    let is_refused = overview.state == "REFUSED";
    if is_refused && let Some(reason) = refusal(&console.hub.store, lang, request).await {
        page = page.note("bad", reason);
    }
    let page = super::report::add(console, viewer, page, request, &overview.members).await?;
    let none = ProviderStatus::default();
    let row = |source: &ProviderConfig| {
        let one = statuses.get(source.code()).unwrap_or(&none);
        let reason = obstacle(lang, one);
        let name = lang.t(&source.name, source.code()).to_owned();
        vec![
            name.into(),
            one.cell(lang),
            if one.due_at == 0 { "".into() } else { format_timestamp(one.due_at).into() },
            reason.into(),
        ]
    };
    let rows = console.hub.books().providers.iter().map(row).collect();
    let heads = [lang.t("单位", "who"), lang.t("状态", "state"), lang.t("答复期限", "until"), lang.t("原因", "why")];
    let page = page.table(lang.t("银行和其他单位", "Banks and others"), &heads, rows);
    let remindable = remindable(console, &statuses);
    if !viewer.may(Permission::Decide) || remindable.is_empty() || overview.state == "CLOSED" {
        return Ok(page.with_some(has_report.then(|| super::report::signature_lines(lang))));
    }
    let (late, all) = (remindable.iter().filter(|(_, is_late)| *is_late).count(), remindable.len());
    let mut choices =
        vec![(ALL.to_owned(), lang.pick(format!("全部未答复的 {all} 家"), format!("all {all} that have not answered")))];
    if late > 0 {
        choices.insert(0, (LATE.to_owned(), lang.pick(format!("已逾期的 {late} 家"), format!("the {late} that are late"))));
    }
    choices.extend(
        remindable.iter().map(|(provider, _)| (provider.code().to_owned(), lang.t(&provider.name, provider.code()).to_owned())),
    );
    let inputs = vec![Input::choice("provider", lang.t("催办单位", "Whom"), choices, ""), Input::opinion(lang)];
    let caption =
        lang.t("催办：再次发送查询，已逾期的重新计算答复期限", "Remind: send the queries again. Late ones get a new deadline");
    let page = page.with(Form::post(caption, format!("/console/checks/{request}"), inputs, lang.t("催办", "Remind")));
    Ok(page.with_some(has_report.then(|| super::report::signature_lines(lang))))
}

/// The choices of the reminder form that stand for several providers. Provider codes are in upper case.
const LATE: &str = "late";
const ALL: &str = "all";

/// Returns the providers that owe an answer and that the hub can reach by call or file, each with whether it is late.
fn remindable(console: &Console, statuses: &BTreeMap<String, ProviderStatus>) -> Vec<(ProviderConfig, bool)> {
    let is_reachable = |provider: &ProviderConfig| {
        console.hub.agreements.partner(&provider.partner).is_some_and(|partner| partner.query.is_some())
    };
    let owing = |provider: &ProviderConfig| {
        let status =
            statuses.get(provider.code()).filter(|status| status.waiting + status.expired > 0 && is_reachable(provider))?;
        Some((provider.clone(), status.is_late()))
    };
    console.hub.books().providers.iter().filter_map(owing).collect()
}

/// Handles `POST /console/checks/{request}`: sends the unanswered queries to the chosen providers again.
pub(crate) async fn remind(State(console): State<Arc<Console>>, Path(request): Path<String>, form: SubmittedForm) -> Response {
    let result = send_reminders(&console, &form, &request).await;
    view::after_action(&form.viewer, result.map(|message| (format!("/console/checks/{request}"), message)))
}

async fn send_reminders(
    console: &Console,
    SubmittedForm { viewer, fields }: &SubmittedForm,
    request: &str,
) -> Result<String, Fault> {
    let (lang, store, failed) = (viewer.lang, &console.hub.store, |error: Error| error.fault());
    viewer.need(Permission::Decide)?;
    let reason = telemetry::log::redact_numbers(fields.reason()?);
    load_visible(console, viewer, request).await?;
    let mut chosen = remindable(console, &provider_statuses(store, request).await.map_err(failed)?);
    let choice = fields.get("provider");
    chosen.retain(|(provider, is_late)| choice == ALL || choice == LATE && *is_late || choice == provider.code());
    let codes: Vec<&str> = chosen.iter().map(|(provider, _)| provider.code()).collect();
    let _guard = console.ledger_lock.lock().await;
    let mut tx = store.begin().await.map_err(failed)?;
    let asked = outstanding::remind(&console.hub.books(), &mut tx, request, &codes, clock::millis()).await.map_err(failed)?;
    if asked.is_empty() {
        return Err(Fault::new(INVALID_CHOICE, "nobody can be reminded now")
            .hint("they were asked minutes ago, or the authorisation has ended"));
    }
    let entry = Entry {
        kind: Kind::Decided,
        event_id: request.to_owned(),
        system: "exchange".to_owned(),
        bookdate: clock::iso_date(clock::today()),
        dataset: "asset-query".to_owned(),
        body: serde_json::json!({"decision": "reminded", "by": viewer.name, "providers": asked, "reason": reason}),
    };
    chain::append_shared(&console.hub.keys.ledger, &mut tx, CHAIN, &[entry]).await.map_err(failed)?;
    tx.commit().await.map_err(failed)?;
    Ok(lang.pick(format!("已催办 {} 家单位。", asked.len()), format!("{} providers are reminded.", asked.len())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::agreements::{Agreements, keys::AgreementKeys};
    use settings::keys::Keys;
    use verification::storage::entry;

    /// A bank that cannot receive its query must not be shown as working on it, or as silent.
    #[tokio::test]
    async fn provider_without_access_is_shown_as_not_connected() {
        let (folder, files) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let store = Store::scratch(folder.path()).await.unwrap();
        let load = |text: &str| {
            std::fs::write(files.path().join("tax.toml"), text).unwrap();
            Agreements::load(files.path(), &AgreementKeys::new([7; 32])).unwrap()
        };
        let file = include_str!("../../../../../config/partners/tax.toml");
        let without = load(file);
        let with_token = load(&file.replace("[transport]", "[transport]\ntoken = '${TOKEN_OF_ANOTHER_PROCESS}'"));
        let query = "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, \
                     next_at, attempts, sent_at, answered_at, turn, delivery_id) \
                     VALUES ('Q1', 'HD1', 0, 'tax', 'ACKED', '', '', '', 9000000000000, 0, 1, 0, 0, 0, 'd1')";
        let mailbox_entry =
            "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) VALUES ('tax', 1, 'd1', 1, 'x', 0)";
        let key =
            "INSERT INTO partner_key (partner, serial, public_key, added_at, valid_to, added_by) VALUES ('tax', 1, '', 0, 0, '')";
        for (sql, shown) in [
            (query, ["waits", "waits"]),
            (mailbox_entry, ["not connected yet", "waits"]),
            ("UPDATE verification_query SET state = 'EXPIRED'", ["not connected yet", "late"]),
            (key, ["late", "late"]),
        ] {
            store.write(sql, &[]).await.unwrap();
            for (agreements, shown) in [&without, &with_token].into_iter().zip(shown) {
                let all = statuses_with_access(&store, agreements.partners(), "HD1").await.unwrap();
                assert_eq!(all["tax"].cell(Lang::En).text, shown, "{sql}");
            }
        }
    }

    #[tokio::test]
    async fn refused_request_shows_its_latest_reason() {
        let folder = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(folder.path()).await.unwrap(), Keys::dry_run());
        let entries = ["CH-6702", "CH-6703"].map(|code| entry(Kind::Refused, "HD1", serde_json::json!({ "code": code })));
        let mut tx = store.begin().await.unwrap();
        chain::append_shared(&keys.ledger, &mut tx, "exchange", &entries).await.unwrap();
        tx.commit().await.unwrap();
        assert_eq!(refusal(&store, Lang::En, "HD1").await.unwrap(), "Refused: authorisation revoked (CH-6703)");
        assert_eq!(refusal(&store, Lang::Zh, "HD2").await, None);
    }
}
