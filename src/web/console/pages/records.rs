//! Finding a record by the key its source has for it.

use std::sync::Arc;

use axum::{
    extract::{RawQuery, State},
    response::{IntoResponse, Redirect, Response},
};

use super::super::{
    Console,
    desk::{is_personal, refusal},
    form::{Act, Fields, typed},
    search::Hit,
    session::Viewer,
    view::{self, Cell, Form, Input, Page, moment, place, show},
    words::{Lang, word},
};
use store::ledger::trace;

/// `GET /console/records`, and `?q=…` for addresses that people have kept.
pub(in super::super) async fn find(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    if is_personal(fields.get("q")) {
        // Out of the address line.
        return Redirect::to("/console/records?refused=1").into_response();
    }
    if fields.some("refused").is_some() {
        return view::fault(&viewer, &refusal());
    }
    look(&console, &viewer, fields.get("q")).await
}

/// `POST /console/records`: what is looked for stands in no address.
pub(in super::super) async fn search(State(console): State<Arc<Console>>, act: Act) -> Response {
    look(&console, &act.viewer, act.fields.get("q")).await
}

pub(super) async fn look(console: &Console, viewer: &Viewer, key: &str) -> Response {
    let lang = viewer.lang;
    let label = lang.t("案件编号、业务编号或事件编号", "Number of a case, key of a system, or event id");
    let inputs = vec![Input::line("q", label, if is_personal(key) { "" } else { key })];
    let form = Form::post(lang.t("查找", "Find"), "/console/records".to_owned(), inputs, lang.t("查找", "Find"));
    let page = Page::new(lang.t("数据记录", "Records")).with(form);
    if key.is_empty() {
        let newest = console.newest(viewer).await.map(|hits| {
            let rows = hits.iter().map(|hit| row(console, lang, hit)).collect();
            let none = match viewer.division.is_empty() {
                true => lang.t("还没有记录。", "There are no records yet."),
                false => lang.t(
                    "全省最近的记录中没有本区划的，请按编号查找。",
                    "None of the province's newest is of this division: look for a number.",
                ),
            };
            let caption = lang.t("最近的记录（其余的请按编号查找）", "The newest; others are found by their number");
            page.table_or(caption, &heads(lang), rows, none)
        });
        return show(viewer, newest.map_err(|error| error.fault()));
    }
    let (hits, is_cut) = match console.find(viewer, key).await {
        Ok(found) => found,
        Err(fault) => return view::fault(viewer, &fault),
    };
    if hits.is_empty()
        && let Ok(Some(event)) = trace::by_index(&console.hub.store, &typed(key)).await
    {
        return Redirect::to(&format!("/console/records/{event}")).into_response();
    }
    let none = lang.t(
        "没有找到。编号须完整，不按部分匹配；也可能属于其他行政区划。",
        "Nothing was found. Numbers are matched whole, never in part; or it lies in another division.",
    );
    let rows = hits.iter().map(|hit| row(console, lang, hit)).collect();
    show(viewer, Ok(page.table_or(lang.t("结果", "Found"), &heads(lang), rows, none).cut_if(lang, is_cut)))
}

fn heads(lang: Lang) -> Vec<&'static str> {
    lang.t(
        "业务编号|数据集|来源系统|行政区划|最新状态|时间|记录",
        "key of the source|dataset|system|division|last step|at|record",
    )
    .split('|')
    .collect()
}

fn row(console: &Console, lang: Lang, hit: &Hit) -> Vec<Cell> {
    let link = format!("/console/records/{}?object={}", hit.event_id, hit.object_id);
    let here = if hit.division.is_empty() { String::new() } else { place(&hit.division) };
    vec![
        hit.subject.as_str().into(),
        console.dataset(lang, &hit.dataset).into(),
        console.system(lang, &hit.system).into(),
        here.into(),
        word(lang, &hit.last).into(),
        moment(hit.at).into(),
        Cell::link(lang.t("查看", &hit.event_id), link),
    ]
}
