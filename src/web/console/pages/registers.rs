//! The audit log: who saw whom and why, what was decided, who logged in, and whether nothing of it was changed.

use std::sync::{Arc, PoisonError};

use axum::{
    extract::{RawQuery, State},
    response::{IntoResponse, Redirect, Response},
};
use serde_json::Value;

use super::{
    super::{
        Console,
        desk::CHAIN,
        form::{Act, Fields, typed},
        logins,
        session::Viewer,
        tables::MOST_FILE,
        view::{self, Cell, Form, Input, Page, moment, show, thousands},
        words::{Lang, word},
    },
    decisions, entrances,
};
use base::{clock, domain::date, error::Fault};
use hub::role::Right;
use store::{
    Store,
    ledger::{Kind, verify},
};

/// Rows of each list: older ones are found by their date.
const MOST: usize = 2_000;

/// How the last verification went.
#[derive(Debug, Clone)]
pub(in super::super) enum Verified {
    Running,
    /// When, rows, and faults.
    Done(i64, i64, usize),
}

pub(super) fn yuan(fen: i64) -> String {
    let whole = thousands((fen / 100).abs());
    format!("{}{whole}.{:02}", if fen < 0 { "-" } else { "" }, (fen % 100).abs())
}

/// `GET /console/ledger`
pub(in super::super) async fn ledger(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    show(&viewer, log(&console, &viewer, &fields).await)
}

async fn log(console: &Console, viewer: &Viewer, fields: &Fields) -> Result<Page, Fault> {
    viewer.need(Right::Audit)?;
    let (lang, store) = (viewer.lang, &console.hub.store);
    let failed = |error: store::Error| error.fault();
    let chosen = Chosen::read(store, fields).await.map_err(failed)?;
    let (seen, sights_of) = rows(store, viewer, &chosen, 0).await.map_err(failed)?;
    let (decided, decided_of) = rows(store, viewer, &chosen, 1).await.map_err(failed)?;
    let page = verified(console, lang, Page::new(lang.t("审计日志", "Audit log")));
    let day = |name: &'static str, label: &str| Input::day(name, label, fields.get(name));
    let inputs = vec![
        day("from", lang.t("开始日期", "From")),
        day("to", lang.t("结束日期", "To")),
        Input::line("officer", lang.t("操作人（用户名）", "Officer, by the name of the account"), fields.get("officer")),
    ];
    let caption = lang.t("按日期和操作人查询", "By date and officer");
    let limit = lang.t(
        "控制台、命令行和登录的记录各取最近 2,000 条（导出时 50,000 条），更早的请按日期查询。",
        "Of the console, of commands and of logins the newest 2,000 rows each are read, 50,000 for a file; older ones are found by their date.",
    );
    let page = page.with(Form::get(caption, "/console/ledger", inputs, lang.t("查询", "Show"))).note("", limit);
    let sights = seen.iter().map(|row| {
        let mut cells = sight(lang, row.at, &row.body, &console.proof(lang, &row.proof));
        cells.insert(1, about(lang, row, viewer.wish.of(0).file));
        cells
    });
    let mut heads = sight_heads(lang);
    heads.insert(1, lang.t("查看对象", "whom"));
    let caption = lang.t("查阅记录（最近的在前）", "Who looked at what, the newest first");
    let page = part(lang, page.table(caption, &heads, sights.collect()), sights_of);
    let rows = decided.iter().map(|row| {
        let body: Value = serde_json::from_str(&row.body).unwrap_or_default();
        let about = decisions::about(console, lang, &row.system, &body).unwrap_or_default();
        let what = decisions::what(lang, &row.kind, &body) + &about;
        let reason = decisions::reason(lang, body["reason"].as_str().unwrap_or_default());
        let proof = Cell::code(console.proof(lang, &row.proof));
        vec![moment(row.at).into(), decisions::by(&body).into(), what.into(), reason.into(), proof]
    });
    let heads = lang.t("时间|操作人|决定|理由|凭证", "at|by|what|reason|proof");
    let caption = lang.t("人工决定（最近的在前）", "Decisions of people, the newest first");
    let page = part(lang, page.table(caption, &heads.split('|').collect::<Vec<_>>(), rows.collect()), decided_of);
    logged_in(console, viewer, &chosen, page).await.map_err(failed)
}

/// The third table.
async fn logged_in(console: &Console, viewer: &Viewer, chosen: &Chosen, page: Page) -> Result<Page, store::Error> {
    let (lang, (found, of)) = (viewer.lang, rows(&console.hub.store, viewer, chosen, 2).await?);
    let row = |one: &Written| {
        let [name, outcome] = entrances::cells(lang, &one.body);
        vec![moment(one.at).into(), name, outcome, Cell::code(console.proof(lang, &one.proof))]
    };
    let heads: Vec<&str> = lang.t("时间|用户名|结果|凭证", "at|account|outcome|proof").split('|').collect();
    let caption = lang.t("登录记录（最近的在前）", "Logins, the newest first");
    Ok(part(lang, page.table(caption, &heads, found.iter().map(row).collect()), of))
}

/// Says that the last table is a page of so many rows, if it is.
fn part(lang: Lang, page: Page, of: Option<usize>) -> Page {
    let finds = lang.t("筛选和排序限最近 2,000 条，更早的请按日期查询", "searched and sorted are the newest 2,000");
    of.into_iter().fold(page, |page, rows| page.of(Some(rows), &[], finds))
}

/// The part of the log that is looked at: of some days, and of one officer.
struct Chosen {
    /// The rows of each chain, from behind the first to the second.
    console: (i64, i64),
    operator: (i64, i64),
    logins: (i64, i64),
    /// How the row of this officer looks, in each chain; empty for all.
    by: [String; 3],
}

impl Chosen {
    async fn read(store: &Store, fields: &Fields) -> Result<Self, store::Error> {
        let day = |name: &str| date::cn_date(fields.get(name)).ok();
        let (from, to) = (day("from"), day("to").and_then(time::Date::next_day));
        let range = async |chain: &str| {
            let before = async |day: Option<time::Date>, open: i64| match day {
                Some(day) => place(store, chain, day.midnight().assume_offset(clock::CHINA).unix_timestamp() * 1000).await,
                None => Ok(open),
            };
            Ok::<_, store::Error>((before(from, i64::MIN).await?, before(to, i64::MAX).await?))
        };
        // Not `by`: in an address that is the column by which a table is sorted.
        let by = patterns(fields.get("officer"));
        Ok(Self { console: range(CHAIN).await?, operator: range("operator").await?, logins: range(logins::CHAIN).await?, by })
    }
}

/// Whether a row fits one of the [`patterns`]. `LIKE` itself minds the case on PostgreSQL, and not on SQLite.
const IS_BY: &str = "($1 = '' OR lower(body) LIKE lower($1) ESCAPE '!' OR lower(body) LIKE lower($2) ESCAPE '!' \
     OR lower(body) LIKE lower($3) ESCAPE '!')";

/// How the rows of an officer look; empty for all.
fn patterns(name: &str) -> [String; 3] {
    // What has a meaning in a pattern stands in no name. Left out, a word that is nobody's would find everybody.
    let name = typed(name).replace(['%', '\\', '"'], "?");
    // But for `_`: `li_a` is not `lina`.
    let name = name.replace('!', "!!").replace('_', "!_");
    if name.is_empty() {
        return Default::default();
    }
    [format!("%\"by\":\"{name}\"%"), format!("%\"reason\":\"{name}: %"), format!("%\"who\":\"{name}\"%")]
}

/// The last row of a chain before a moment.
async fn place(store: &Store, chain: &str, at: i64) -> Result<i64, store::Error> {
    Ok(store::ledger::page::first_since(store, chain, at).await? - 1)
}

/// A row as the log shows it.
struct Written {
    at: i64,
    event_id: String,
    kind: String,
    system: String,
    body: String,
    /// Chain and place.
    proof: String,
}

/// Of the newest rows of the chosen log those for one of the tables: who saw what, what was decided, or logins. Only those of the wanted
/// page are read, with the number of all; or all of them, where the table is sorted or searched.
async fn rows(
    store: &Store,
    viewer: &Viewer,
    chosen: &Chosen,
    table: usize,
) -> Result<(Vec<Written>, Option<usize>), store::Error> {
    let asked = viewer.wish.of(table);
    let most = if asked.file { MOST_FILE } else { MOST };
    let newest = |chain: &str, (from, to): (i64, i64)| {
        format!(
            "SELECT * FROM (SELECT at, kind, event_id, body, chain, seq, system FROM ledger WHERE chain = '{chain}' \
             AND seq > {from} AND seq <= {to} AND {IS_BY} ORDER BY seq DESC LIMIT {most}) AS of_{chain}"
        )
    };
    let is_sight = format!("chain = '{CHAIN}' AND kind = '{}'", Kind::Seen.as_str());
    let wanted = if table == 0 { is_sight } else { format!("NOT ({is_sight})") };
    let parts = match table {
        2 => newest(logins::CHAIN, chosen.logins),
        _ => [newest(CHAIN, chosen.console), newest("operator", chosen.operator)].join(" UNION ALL "),
    };
    let (log, by) = (format!("FROM ({parts}) AS log WHERE {wanted}"), chosen.by.each_ref().map(|text| text.as_str().into()));
    let count = store.read(&format!("SELECT COUNT(*) {log}"), &by).await?.first().map_or(0, |row| row.int(0));
    let count = usize::try_from(count).unwrap_or_default();
    let whole = asked.column.is_some() || !asked.find.is_empty() || asked.file;
    let (places, of) = if whole { (0..count, None) } else { (asked.places(count), Some(count)) };
    let sql = format!(
        "SELECT at, kind, event_id, body, chain, seq, system {log} ORDER BY at DESC, seq DESC LIMIT {} OFFSET {}",
        places.len(),
        places.start
    );
    let written = |row: &store::Row| {
        let [kind, event_id, body, chain, system] = [1, 2, 3, 4, 6].map(|column| row.text(column));
        Written { at: row.int(0), kind, system, event_id, body, proof: format!("{chain}#{}", row.int(5)) }
    };
    Ok((store.read(&sql, &by).await?.iter().map(written).collect(), of))
}

/// Whether nothing was changed, in words; the rows are looked at behind the page.
fn verified(console: &Console, lang: Lang, page: Page) -> Page {
    let last = console.verified.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let page = match (last, lang) {
        (None, _) => page.note("", lang.t("防篡改校验：尚未进行", "Not verified since the hub started")),
        (Some(Verified::Running), _) => page.note("", lang.t("防篡改校验：正在进行，请稍后刷新", "The ledger is being verified")),
        (Some(Verified::Done(at, rows, 0)), Lang::Zh) => {
            page.note("good", format!("防篡改校验：通过。{} 条记录完整，未被修改（{}）", thousands(rows), moment(at)))
        }
        (Some(Verified::Done(at, rows, 0)), Lang::En) => {
            page.note("good", format!("{} rows are whole and unchanged ({})", thousands(rows), moment(at)))
        }
        (Some(Verified::Done(at, _, faults)), Lang::Zh) => {
            page.note("bad", format!("防篡改校验：未通过，{faults} 处记录被修改或缺失（{}）。请立即报告系统管理员", moment(at)))
        }
        (Some(Verified::Done(at, _, faults)), Lang::En) => {
            page.note("bad", format!("{faults} faults: rows were changed or removed ({})", moment(at)))
        }
    };
    let button = lang.t("现在校验", "Verify now");
    page.with(Form::post(lang.t("防篡改校验", "Verification"), "/console/ledger".to_owned(), Vec::new(), button))
}

/// `POST /console/ledger`: verifies every row, behind the page.
pub(in super::super) async fn check(State(console): State<Arc<Console>>, act: Act) -> Response {
    if let Err(fault) = act.viewer.need(Right::Audit) {
        return view::fault(&act.viewer, &fault);
    }
    {
        let mut last = console.verified.lock().unwrap_or_else(PoisonError::into_inner);
        if matches!(*last, Some(Verified::Running)) {
            return Redirect::to("/console/ledger").into_response();
        }
        *last = Some(Verified::Running);
    }
    tokio::spawn(async move {
        let keys = console.hub.keys.signers();
        let report = verify::verify_by(&console.hub.store, &keys).await;
        let done = report.ok().map(|report| Verified::Done(clock::millis(), report.rows, report.faults.len()));
        *console.verified.lock().unwrap_or_else(PoisonError::into_inner) = done;
    });
    Redirect::to("/console/ledger").into_response()
}

/// Whom or what somebody saw, with the way there; a file has no links, so it has the id.
fn about(lang: Lang, row: &Written, is_file: bool) -> Cell {
    let body: Value = serde_json::from_str(&row.body).unwrap_or_default();
    let id = &row.event_id;
    let link = |text: &str, href: String| if is_file { Cell::from(format!("{text} {id}")) } else { Cell::link(text, href) };
    match body["what"].as_str() {
        _ if row.event_id.is_empty() => lang.t("未查到", "nobody was found").into(),
        Some("record" | "claim") => link(lang.t("数据记录", "a record"), format!("/console/records/{id}")),
        Some("citizen" | "review" | "masked") => link(lang.t("服务对象", "a person"), format!("/console/citizens?key={id}")),
        _ => lang.t("其他", "else").into(),
    }
}

pub(super) fn sight_heads(lang: Lang) -> Vec<&'static str> {
    lang.t("时间|操作人|角色|内容|理由|凭证", "at|by|role|what|reason|proof").split('|').collect()
}

/// A row about somebody who saw personal values.
pub(super) fn sight(lang: Lang, at: i64, body: &str, proof: &str) -> Vec<Cell> {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    let text = |name: &str| body[name].as_str().unwrap_or_default().to_owned();
    vec![
        moment(at).into(),
        text("by").into(),
        word(lang, &text("role")).into(),
        word(lang, &text("what")).into(),
        decisions::reason(lang, &text("reason")).into(),
        Cell::code(proof),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_that_is_nobodys_name_does_not_find_everybody() {
        assert!(patterns("").iter().all(String::is_empty));
        assert_eq!(patterns("ｌｉ"), patterns("li"));
        assert_eq!(patterns("王芳")[2], r#"%"who":"王芳"%"#);
        assert_eq!(patterns("%")[0], r#"%"by":"?"%"#);
    }

    #[tokio::test]
    async fn an_officer_is_found_in_any_case_and_under_no_other_name() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&base::config::sqlite::url(&dir.path().join("hub.db"))).await.unwrap();
        let mut tx = store.begin().await.unwrap();
        // As on PostgreSQL.
        tx.execute("PRAGMA case_sensitive_like = ON", &[]).await.unwrap();
        for (name, by, found) in [("Li", "li", 1), ("root", "Root", 1), ("li_a", "li_a", 1), ("li_a", "lina", 0)] {
            let sql = format!(r#"SELECT body FROM (SELECT '{{"by":"{by}"}}' AS body) WHERE {IS_BY}"#);
            let args = patterns(name).map(store::Arg::from);
            assert_eq!(tx.read(&sql, &args).await.unwrap().len(), found, "{name}, {by}");
        }
    }

    /// Every row of the file said "a person", and none said which.
    #[test]
    fn the_file_of_the_log_says_who_was_seen() {
        let [event_id, kind, system, body, proof] = ["k1", "seen", "", r#"{"what":"citizen"}"#, ""].map(str::to_owned);
        let row = Written { at: 0, event_id, kind, system, body, proof };
        assert_eq!([false, true].map(|is_file| about(Lang::Zh, &row, is_file).text), ["服务对象", "服务对象 k1"]);
    }
}
