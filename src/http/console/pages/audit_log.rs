//! The audit log page: accesses to personal data, manual decisions, logins, agreement changes, and verification of the
//! ledger's integrity.

mod agreement_changes;
mod query;

use std::sync::{Arc, PoisonError};

use axum::{
    extract::{RawQuery, State},
    response::{IntoResponse, Redirect, Response},
};
use serde_json::Value;

use super::{
    super::{
        Console,
        access::refuse_personal,
        error_text,
        form::{Fields, SubmittedForm},
        i18n::{Lang, localized_term},
        repository::joins,
        table_params::MAX_EXPORT_ROWS,
        view::{self, Cell, Form, Input, Page, format_timestamp, show, thousands},
        viewer::Viewer,
    },
    decisions, login_audit,
};
use auth::role::Permission;
use errors::Fault;
use ledger::verify;
use model::clock;
use query::{AuditFilter, AuditRow, rows};

/// The state of the latest ledger verification.
#[derive(Debug, Clone)]
pub(in super::super) enum LedgerCheckState {
    Running,
    /// Finished: the time, the number of rows checked and the errors found.
    Done(i64, i64, Vec<Fault>),
    /// Aborted: the time and the error.
    Failed(i64, Box<Fault>),
}

pub(super) fn yuan(fen: i64) -> String {
    let whole = thousands((fen / 100).abs());
    format!("{}{whole}.{:02}", if fen < 0 { "-" } else { "" }, (fen % 100).abs())
}

/// Handles `GET /console/ledger`: shows the audit log, filtered by date and officer.
pub(in super::super) async fn ledger(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    show(&viewer, log(&console, &viewer, &fields).await)
}

async fn log(console: &Console, viewer: &Viewer, fields: &Fields) -> Result<Page, Fault> {
    viewer.need(Permission::Audit)?;
    let (lang, store) = (viewer.lang, &console.hub.store);
    let failed = |error: db::Error| error.fault();
    if let Some(key) = fields.non_empty("person") {
        refuse_personal(&key)?;
        return of_person(console, lang, &key).await.map_err(failed);
    }
    let filter = AuditFilter::read(store, fields).await.map_err(failed)?;
    let (accesses, access_total) = rows(store, viewer, &filter, 0).await.map_err(failed)?;
    let (decided, decision_total) = rows(store, viewer, &filter, 1).await.map_err(failed)?;
    let page = verified(console, lang, Page::new(lang.t("审计日志", "Audit log")));
    let day = |name: &'static str, label: &str| Input::day(name, label, fields.get(name));
    let inputs = vec![
        day("from", lang.t("开始日期", "From")),
        day("to", lang.t("结束日期", "To")),
        Input::line("officer", lang.t("操作人（用户名）", "Officer (account name)"), fields.get("officer")),
    ];
    let caption = lang.t("按日期和操作人查询", "By date and officer");
    let limit = lang.t(
        "控制台、命令行、登录和共享协议的记录各取最近 2,000 条（导出时 50,000 条），更早的请按日期查询。",
        "The newest 2,000 rows each of console actions, commands, logins and agreements are read (50,000 for an export). \
         Search by date for older ones.",
    );
    let page = page.with(Form::get(caption, "/console/ledger", inputs, lang.t("查询", "Show"))).note("", limit);
    let page = page.link(lang.t("按服务对象查询：先找到其档案", "By citizen: find the file first"), "/console/citizens");
    let access_rows = accesses.iter().map(|row| {
        let mut cells = access_row(lang, row.at, &row.body, &checked_proof(console, lang, &row.proof));
        cells.insert(1, about(lang, row, viewer.table_params.of(0).is_export));
        cells
    });
    let mut heads = access_headings(lang);
    heads.insert(1, lang.t("查看对象", "whom"));
    let caption = lang.t("查阅记录（最近的在前）", "Data access, newest first");
    let page = mark_paginated(lang, page.table(caption, &heads, access_rows.collect()), access_total);
    let rows = decided.iter().map(|row| {
        let body: Value = serde_json::from_str(&row.body).unwrap_or_default();
        let about = decisions::target_suffix(console, lang, &row.system, &body);
        let about = about.or_else(|| decisions::id_suffix(lang, &row.event_id, &body)).unwrap_or_default();
        let what = decisions::what(lang, &row.kind, &body) + &about;
        let reason = decisions::reason(lang, body["reason"].as_str().unwrap_or_default());
        let proof = Cell::code(checked_proof(console, lang, &row.proof));
        vec![format_timestamp(row.at).into(), Cell::officer(decisions::decided_by(&body)), what.into(), reason.into(), proof]
    });
    let heads = lang.t("时间|操作人|决定|理由|凭证", "at|by|what|reason|proof");
    let caption = lang.t("人工决定（最近的在前）", "Manual decisions, newest first");
    let page = mark_paginated(lang, page.table(caption, &heads.split('|').collect::<Vec<_>>(), rows.collect()), decision_total);
    let page = logins_table(console, viewer, &filter, page).await.map_err(failed)?;
    let (changes, change_total) = query::rows(store, viewer, &filter, 3).await.map_err(failed)?;
    Ok(mark_paginated(lang, agreement_changes::table(console, lang, page, &changes), change_total))
}

/// Adds the table of console logins that match `filter` to the audit log page, newest first. It must be the page's third table,
/// because it uses that table's paging parameters.
async fn logins_table(console: &Console, viewer: &Viewer, filter: &AuditFilter, page: Page) -> Result<Page, db::Error> {
    let (lang, (found, total)) = (viewer.lang, rows(&console.hub.store, viewer, filter, 2).await?);
    let row = |one: &AuditRow| {
        let [name, outcome] = login_audit::cells(lang, &one.body);
        vec![format_timestamp(one.at).into(), name, outcome, Cell::code(checked_proof(console, lang, &one.proof))]
    };
    let heads: Vec<&str> = lang.t("时间|用户名|结果|凭证", "at|account|outcome|proof").split('|').collect();
    let caption = lang.t("登录记录（最近的在前）", "Logins, newest first");
    Ok(mark_paginated(lang, page.table(caption, &heads, found.iter().map(row).collect()), total))
}

/// If `total` is `Some`, marks the page's last table as already paginated by the database, with that many rows in all.
/// Otherwise returns the page unchanged.
fn mark_paginated(lang: Lang, page: Page, total: Option<usize>) -> Page {
    let search_hint = lang.t("筛选和排序限最近 2,000 条，更早的请按日期查询", "search and sorting cover the newest 2,000 rows");
    total.into_iter().fold(page, |page, rows| page.queried_in_database(Some(rows), &[], search_hint))
}

/// Adds to `page` the result of the latest integrity check of the audit log, and the button that starts a new check in the
/// background.
fn verified(console: &Console, lang: Lang, page: Page) -> Page {
    let last = console.verified.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let (style, text) = outcome(lang, last);
    let describe = |fault: &Fault| {
        let title = lang.pick(error_text::title(lang, &fault.code.to_string()), fault.message.clone());
        let chain = fault.place.file.as_deref().unwrap_or_default();
        let place = fault.place.row.map_or_else(|| chain.to_owned(), |row| console.proof(lang, &format!("{chain}#{row}")));
        format!("{place}{}{title}（{}）", lang.t("：", ": "), fault.code)
    };
    let page = ledger_faults(console)
        .iter()
        .take(MAX_FAULTS_SHOWN)
        .fold(page.note(style, text), |page, fault| page.note("bad", describe(fault)));
    let button = lang.t("现在校验", "Verify now");
    page.with(Form::post(lang.t("防篡改校验", "Verification"), "/console/ledger".to_owned(), Vec::new(), button))
}

/// The most errors of an integrity check that the page names.
const MAX_FAULTS_SHOWN: usize = 20;

/// Returns the errors that the latest integrity check found.
fn ledger_faults(console: &Console) -> Vec<Fault> {
    match &*console.verified.lock().unwrap_or_else(PoisonError::into_inner) {
        Some(LedgerCheckState::Done(_, _, faults)) => faults.clone(),
        _ => Vec::new(),
    }
}

/// Formats the reference `chain#row` of an audit log entry, with a warning if the latest integrity check found that row changed.
pub(super) fn checked_proof(console: &Console, lang: Lang, proof: &str) -> String {
    let names_row = |fault: &Fault| {
        fault.place.file.as_ref().zip(fault.place.row).is_some_and(|(chain, row)| format!("{chain}#{row}") == proof)
    };
    let has_failed = matches!(
        &*console.verified.lock().unwrap_or_else(PoisonError::into_inner),
        Some(LedgerCheckState::Done(_, _, faults)) if faults.iter().any(names_row)
    );
    console.proof(lang, proof) + if has_failed { lang.t("（防篡改校验未通过）", " (failed verification)") } else { "" }
}

/// Builds the page of everyone who has looked at one person, under any of the person's keys.
async fn of_person(console: &Console, lang: Lang, key: &str) -> Result<Page, db::Error> {
    let (store, limit) = (&console.hub.store, i64::try_from(MAX_EXPORT_ROWS).unwrap_or(i64::MAX));
    let accesses = joins::accesses_to_persons(store, &super::citizens::keys_of(store, key).await?, limit).await?;
    let row = |access: &joins::Access| {
        access_row(lang, access.at, &access.body, &checked_proof(console, lang, &format!("{}#{}", access.chain, access.seq)))
    };
    let caption = format!("{} {key}", lang.t("查阅记录：人员", "Accesses to person"));
    let page = Page::new(lang.t("一位服务对象的查阅记录", "Accesses to one person"));
    Ok(page.table(&caption, &access_headings(lang), accesses.iter().map(row).collect()).note_limit_at(lang, limit))
}

/// Returns the CSS class and the message that describe the latest integrity check of the audit log. `last` is `None` if none
/// has run since the hub started.
fn outcome(lang: Lang, last: Option<LedgerCheckState>) -> (&'static str, String) {
    match (last, lang) {
        (None, _) => ("", lang.t("防篡改校验：尚未进行", "Not verified since the hub started").to_owned()),
        (Some(LedgerCheckState::Running), _) => {
            ("", lang.t("防篡改校验：正在进行，请稍后刷新", "The ledger is being verified").to_owned())
        }
        (Some(LedgerCheckState::Failed(at, fault)), _) => {
            let what = lang.t("防篡改校验：未能完成，请重试。", "The verification did not finish, try again: ");
            ("bad", format!("{what}{} ({})", error_text::describe_error(lang, None, &fault), format_timestamp(at)))
        }
        (Some(LedgerCheckState::Done(at, rows, faults)), Lang::Zh) if faults.is_empty() => {
            ("good", format!("防篡改校验：通过。{} 条记录完整，未被修改（{}）", thousands(rows), format_timestamp(at)))
        }
        (Some(LedgerCheckState::Done(at, rows, faults)), Lang::En) if faults.is_empty() => {
            ("good", format!("{} rows are intact and unchanged ({})", thousands(rows), format_timestamp(at)))
        }
        (Some(LedgerCheckState::Done(at, _, faults)), Lang::Zh) => (
            "bad",
            format!("防篡改校验：未通过，{} 处记录被修改或缺失（{}）。请立即报告系统管理员", faults.len(), format_timestamp(at)),
        ),
        (Some(LedgerCheckState::Done(at, _, faults)), Lang::En) => {
            ("bad", format!("{} errors: rows were changed or removed ({})", faults.len(), format_timestamp(at)))
        }
    }
}

/// Handles `POST /console/ledger`: starts an integrity check of the whole audit log in the background, unless one is already
/// running.
pub(in super::super) async fn check(State(console): State<Arc<Console>>, form: SubmittedForm) -> Response {
    if let Err(fault) = form.viewer.need(Permission::Audit) {
        return view::fault(&form.viewer, &fault);
    }
    {
        let mut last = console.verified.lock().unwrap_or_else(PoisonError::into_inner);
        if matches!(*last, Some(LedgerCheckState::Running)) {
            return Redirect::to("/console/ledger").into_response();
        }
        *last = Some(LedgerCheckState::Running);
    }
    tokio::spawn(async move {
        let keys = console.hub.keys.signers();
        let done = match verify::verify_by(&console.hub.store, &keys).await {
            Ok(report) => LedgerCheckState::Done(clock::millis(), report.rows, report.faults),
            Err(error) => LedgerCheckState::Failed(clock::millis(), Box::new(error.fault())),
        };
        *console.verified.lock().unwrap_or_else(PoisonError::into_inner) = Some(done);
    });
    Redirect::to("/console/ledger").into_response()
}

/// Builds the table cell that links to the record or person that an audit log entry says was viewed. With `is_file`, for an
/// export, the cell shows the ID instead of a link.
fn about(lang: Lang, row: &AuditRow, is_file: bool) -> Cell {
    let body: Value = serde_json::from_str(&row.body).unwrap_or_default();
    let id = &row.event_id;
    let link = |text: &str, href: String| if is_file { Cell::from(format!("{text} {id}")) } else { Cell::link(text, href) };
    match body["what"].as_str() {
        _ if row.event_id.is_empty() => lang.t("未查到", "nobody was found").into(),
        Some("record" | "claim") => link(lang.t("数据记录", "a record"), format!("/console/records/{id}")),
        Some("citizen" | "review" | "masked" | "alert") => {
            link(lang.t("服务对象", "a person"), format!("/console/citizens?key={id}"))
        }
        Some("lists" | "appeal" | "verification") => Cell::code(id.as_str()),
        _ => lang.t("其他", "else").into(),
    }
}

pub(super) fn access_headings(lang: Lang) -> Vec<&'static str> {
    lang.t("时间|操作人|角色|内容|理由|凭证", "at|by|role|what|reason|proof").split('|').collect()
}

/// Builds the table row for an audit log entry about an access to personal data. `at` is its time in Unix milliseconds, `body`
/// its JSON, and `proof` the displayed reference to the entry.
pub(super) fn access_row(lang: Lang, at: i64, body: &str, proof: &str) -> Vec<Cell> {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
    vec![
        format_timestamp(at).into(),
        Cell::officer(&text("by")),
        localized_term(lang, &text("role")).into(),
        localized_term(lang, &text("what")).into(),
        decisions::reason(lang, &text("reason")).into(),
        Cell::code(proof),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An export has no links, so it must include the person key.
    #[test]
    fn export_names_the_person_who_was_viewed() {
        let [event_id, kind, system, body, proof] = ["k1", "seen", "", r#"{"what":"citizen"}"#, ""].map(str::to_owned);
        let row = AuditRow { at: 0, event_id, kind, system, body, proof };
        assert_eq!([false, true].map(|is_file| about(Lang::Zh, &row, is_file).text), ["服务对象", "服务对象 k1"]);
    }

    #[test]
    fn aborted_verification_shows_its_error() {
        let fault = Fault::new(crate::NOT_FOUND, "no answer");
        for lang in [Lang::Zh, Lang::En] {
            let (style, text) = outcome(lang, Some(LedgerCheckState::Failed(1, Box::new(fault.clone()))));
            assert!(style == "bad" && text.contains(&fault.code.to_string()), "{text}");
        }
    }
}
