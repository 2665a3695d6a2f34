//! The status page at `/`. It needs no login, and shows only totals.

use std::sync::Arc;

use axum::{
    Extension, Router,
    extract::{Request, State},
    http::StatusCode,
    response::Response,
};

use super::books::{balance_cells, balance_heads};
use crate::{
    Console, error_text,
    i18n::{Lang, localized_term},
    view::{self, Cell, Page, thousands},
    viewer::Viewer,
};
use api::status::{DayRange, Status, StatusSource};
use ledger::books::BalanceRow;
use runtime::Hub;
use server::methods::get;

/// Auto-refresh interval, in seconds.
const REFRESH_SECONDS: u32 = 5;

pub(super) fn routes(hub: Arc<Hub>) -> Router<Arc<Console>> {
    Router::new().route("/", get(show)).layer(Extension(Arc::new(StatusSource::new(hub, DayRange::Last))))
}

async fn show(
    State(console): State<Arc<Console>>,
    Extension(source): Extension<Arc<StatusSource>>,
    request: Request,
) -> Response {
    let viewer = Viewer::anonymous(&request.into_parts().0);
    let (lang, mut page) = (viewer.lang, Page::new(viewer.lang.t("运行状态", "Status")));
    page.again = Some(REFRESH_SECONDS);
    match source.status().await {
        Some(status) => view::render(&viewer, compose(&console, lang, page, &status), StatusCode::OK),
        None => {
            let page = page.note("bad", lang.t("数据库暂时无法访问。", "The database is unavailable."));
            view::render(&viewer, page, StatusCode::SERVICE_UNAVAILABLE)
        }
    }
}

fn compose(console: &Console, lang: Lang, page: Page, status: &Status) -> Page {
    let lines = status.notable_rows();
    let queues = || status.queues.iter().map(|(queue, messages)| (queue, i64::try_from(*messages).unwrap_or(i64::MAX)));
    let (gaps, waiting) =
        (lines.iter().filter(|line| line.gap != 0).count(), thousands(queues().map(|(_, messages)| messages).sum()));
    let page = match gaps {
        0 => page.note(
            "good",
            lang.pick(
                format!("数据记录没有差额，{waiting} 条在排队。"),
                format!("No record is missing, and {waiting} are queued."),
            ),
        ),
        _ => page.note(
            "bad",
            lang.pick(
                format!("{gaps} 行对账有差额，{waiting} 条在排队。"),
                format!("{gaps} rows have a gap, and {waiting} records are queued."),
            ),
        ),
    };
    let row = |line: &&BalanceRow| {
        [line.date.as_str().into(), console.system(lang, &line.system).into()]
            .into_iter()
            .chain(balance_cells(line.numbers()))
            .collect()
    };
    let heads = format!("{}|{}", lang.t("日期", "day"), balance_heads(lang));
    let queue = |(queue, messages): (&String, i64)| vec![console.queue_name(lang, queue).into(), Cell::count(messages)];
    let dead = |(code, stage, state, count): &(String, String, String, i64)| {
        let [stage, state] = [stage, state].map(|term| localized_term(lang, term).into());
        vec![error_text::title(lang, code).into(), Cell::code(code), stage, state, Cell::count(*count)]
    };
    let (busy, no_queue) =
        (queues().filter(|(_, messages)| *messages > 0), lang.t("没有排队等待的数据。", "All queues are empty."));
    page.link(lang.t("进入控制台", "Open the console"), "/console")
        .list(
            lang.t("近 7 天及更早未结清的对账", "Reconciliation: the last 7 days and earlier open rows"),
            &heads,
            lines.iter().rev().map(row),
            "",
        )
        .list(lang.t("队列", "Queues"), lang.t("队列|排队", "queue|messages"), busy.map(queue), no_queue)
        .list(
            lang.t("异常数据", "Dead letters"),
            lang.t("问题|代码|环节|状态|数量", "error|code|stage|state|count"),
            status.dead.iter().map(dead),
            "",
        )
}
