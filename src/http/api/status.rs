//! The status page: reconciliation totals, queue depths and dead letter counts. It uses no JavaScript.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    sync::Arc,
};

use axum::{
    Json, Router,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use quick_xml::escape::escape;
use serde::Serialize;

use super::{
    query_cache::QueryCache,
    v1::problem::{Problem, UNAVAILABLE},
};
use db::Error;
use ledger::books::{self, BalanceRow, DAYS};
use runtime::{Hub, depths};

/// The data shown on the status page and returned by `/v1/status`.
#[derive(Serialize)]
pub struct Status {
    pub books: Vec<BalanceRow>,
    pub queues: BTreeMap<String, u64>,
    /// Dead letter counts as (code, stage, state, count).
    pub dead: Vec<(String, String, String, i64)>,
}

/// The range of reconciliation rows to load. The HTML page loads only recent days, because it refreshes itself and a year has
/// ten thousand rows.
#[derive(Clone, Copy)]
enum DayRange {
    Last,
    All,
}

struct StatusSource {
    hub: Arc<Hub>,
    days: DayRange,
    last: QueryCache<Status>,
}

impl StatusSource {
    async fn status(&self) -> Option<Arc<Status>> {
        self.last.get(Box::pin(async { load_status(&self.hub, self.days).await.ok() })).await
    }
}

/// Returns the routes of the HTML status page (`/`) and its JSON form (`/v1/status`).
pub fn routes(hub: Arc<Hub>) -> Router {
    let source = |days| Arc::new(StatusSource { hub: Arc::clone(&hub), days, last: QueryCache::default() });
    Router::new()
        .route("/", get(page).with_state(source(DayRange::Last)))
        .route("/v1/status", get(json).with_state(source(DayRange::All)))
}

async fn load_status(hub: &Hub, days: DayRange) -> Result<Status, Error> {
    let waiting = books::waiting(&hub.store).await?;
    let totals = dead_letters::repository::totals_by_state(&hub.store).await?;
    let dead = totals.into_iter().map(|total| (total.code, total.stage, total.state, total.records)).collect();
    let books = match days {
        DayRange::Last => hub.recent.last(&hub.store, waiting).await?,
        DayRange::All => books::books(&hub.store, None, waiting).await?,
    };
    Ok(Status { books, queues: depths(hub).await, dead })
}

/// Handles `GET /v1/status`: returns the status as JSON.
async fn json(State(source): State<Arc<StatusSource>>) -> Response {
    match source.status().await {
        Some(status) => Json(&*status).into_response(),
        None => Problem::from(UNAVAILABLE).into_response(),
    }
}

/// Handles `GET /`: returns the status as HTML.
async fn page(State(source): State<Arc<StatusSource>>) -> Response {
    match source.status().await {
        Some(status) => {
            let headers = [
                (header::CONTENT_TYPE, "text/html; charset=utf-8"),
                (header::CONTENT_SECURITY_POLICY, "default-src 'none'; style-src 'unsafe-inline'"),
                (header::CACHE_CONTROL, "no-store"),
            ];
            (headers, html(&status)).into_response()
        }
        None => (StatusCode::SERVICE_UNAVAILABLE, "the database is unavailable").into_response(),
    }
}

const HEAD: &str = "<!doctype html><html lang=\"zh-CN\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
<meta http-equiv=\"refresh\" content=\"2\"><title>civilhub 状态</title><style>\
body{font:15px/1.5 system-ui,sans-serif;margin:2rem auto;max-width:70rem;padding:0 1rem;color:#1b1f24}\
table{border-collapse:collapse;width:100%;margin:.5rem 0 2rem}th,td{padding:.25rem .6rem;border-bottom:1px solid #d5d9de;text-align:right}\
th:first-child,td:first-child,th:nth-child(2),td:nth-child(2){text-align:left}.bad{color:#b3261e;font-weight:600}h2{font-size:1.1rem}</style></head><body>\
<h1>civilhub <small>吉林省民政数据交换枢纽</small></h1><p><a href=\"/console\">控制台 Console</a></p>";

const EARLIER: &str = "<p>更早的日期只列出有搁置、在途或差额的行。Earlier days are listed only if they have parked records, records in flight or a gap. 全部 All: \
     <code>civilhub books</code></p>";

/// Selects the reconciliation rows for the status page: the last `DAYS` days that have data, plus earlier rows with parked,
/// in-flight or missing records.
fn visible_rows(books: &[BalanceRow]) -> Vec<&BalanceRow> {
    let days: BTreeSet<&str> = books.iter().map(|line| line.date.as_str()).collect();
    let first = days.into_iter().nth_back(DAYS - 1).unwrap_or_default();
    books.iter().filter(|line| line.date.as_str() >= first || [line.parked, line.in_flight, line.gap] != [0; 3]).collect()
}

fn html(status: &Status) -> String {
    let mut page = HEAD.to_owned();
    let heads = [
        "日期 date",
        "系统 system",
        "收 received",
        "交付 delivered",
        "拒 rejected",
        "搁置 parked",
        "过时 superseded",
        "重复 duplicate",
        "在途 in flight",
        "差额 gap",
        "核销 lost",
    ];
    let lines = visible_rows(&status.books);
    let shown = heads.len() - usize::from(lines.iter().all(|line| line.lost == 0));
    let rows = lines.iter().map(|line| {
        let numbers = line.numbers().map(|number| number.to_string());
        [line.date.clone(), line.system.clone()].into_iter().chain(numbers).take(shown).collect()
    });
    table(&mut page, "账 Books", &heads[..shown], rows);
    if lines.len() < status.books.len() {
        page.push_str(EARLIER);
    }
    table(
        &mut page,
        "队列 Queues",
        &["队列 queue", "消息 messages"],
        status.queues.iter().map(|(queue, messages)| vec![queue.clone(), messages.to_string()]),
    );
    let dead =
        status.dead.iter().map(|(code, stage, state, count)| vec![code.clone(), stage.clone(), state.clone(), count.to_string()]);
    table(&mut page, "异常数据 Dead letters", &["代码 code", "环节 stage", "状态 state", "数量 count"], dead);
    page.push_str("</body></html>");
    page
}

fn table(page: &mut String, title: &str, heads: &[&str], rows: impl Iterator<Item = Vec<String>>) {
    let _ = write!(page, "<h2>{title}</h2><table><thead><tr>");
    for head in heads {
        let _ = write!(page, "<th scope=\"col\">{head}</th>");
    }
    page.push_str("</tr></thead><tbody>");
    for row in rows {
        page.push_str("<tr>");
        for cell in row {
            let _ = write!(page, "<td>{}</td>", escape(cell));
        }
        page.push_str("</tr>");
    }
    page.push_str("</tbody></table>");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_shows_recent_days_and_unsettled_rows() {
        let mut books = vec![BalanceRow::default(); 12];
        for (line, day) in books.iter_mut().zip(10..) {
            line.date = format!("2017-07-{day}");
        }
        let page = |books: &[BalanceRow]| html(&Status { books: books.to_vec(), queues: BTreeMap::new(), dead: Vec::new() });
        books[0].gap = -1;
        books[2].in_flight = 1;
        books[3].parked = 1;
        let long = page(&books);
        let missing: Vec<u8> = (10..22).filter(|day| !long.contains(&format!("2017-07-{day}"))).collect();
        assert_eq!(missing, [11, 14]);
        assert!(long.contains(EARLIER) && !page(&books[..DAYS]).contains(EARLIER));
    }
}
