//! A partner's deliveries with their attempts and errors, resends, and the daily reconciliation.

use std::{ops::Range, sync::Arc};

use axum::{
    extract::{RawQuery, State},
    response::Response,
};
use time::{Date, Duration};

use super::partner_of;
use crate::{
    Console,
    access::not_found,
    error_text,
    form::{Fields, SubmittedForm},
    i18n::Lang,
    pickup_status,
    repository::portal::{self, Delivered, Failed},
    site::safe_return_path,
    view::{self, Cell, Form, Health, Input, Page, Part, format_timestamp, show},
    viewer::Viewer,
};
use dead_letters::{Filter, replay};
use dispatcher::repository::attempts::{self, Attempts};
use errors::Fault;
use model::{clock, event::DeliveryId};

const PATH: &str = "/portal/deliveries";
/// The most failed deliveries that are listed.
const MAX_FAILED: i64 = 1_000;
/// The number of days in the reconciliation.
const DAYS: i64 = 7;

fn chosen_day(fields: &Fields) -> Date {
    clock::parse_day(fields.get("date")).unwrap_or_else(clock::today)
}

fn span_of(day: Date) -> Range<i64> {
    clock::midnight(day)..clock::midnight(day) + clock::DAY_MS
}

fn day_form(lang: Lang, action: &str, day: Date) -> Part {
    let inputs = vec![Input::day("date", lang.t("日期", "Day"), &clock::iso_date(day))];
    Form::get(lang.t("选择日期", "Choose a day"), action, inputs, lang.t("查看", "Show"))
}

/// Handles `GET /portal/deliveries?date=…` and `?state=failed`.
pub(super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let (lang, fields) = (viewer.lang, Fields::parse(query.unwrap_or_default().as_bytes()));
    let tabs = [(lang.t("已推送", "Delivered"), ""), (lang.t("未成功", "Not delivered"), "?state=failed")];
    let page = Page::new(lang.t("推送记录", "Deliveries"))
        .with(Part::Tabs(tabs.map(|(label, query)| (label.to_owned(), format!("{PATH}{query}"))).to_vec()));
    let page = async {
        let slug = partner_of(&console, &viewer)?.slug.as_str();
        let page = match fields.get("state") {
            "failed" => undelivered(&console, lang, page, slug).await,
            _ => delivered(&console, &viewer, page, slug, chosen_day(&fields)).await,
        };
        let inputs = vec![Input::hidden("state", fields.get("state"))];
        let form = Form::post(
            lang.t("重发勾选的数据", "Resend the selected deliveries"),
            PATH.to_owned(),
            inputs,
            lang.t("重发", "Resend"),
        );
        Ok(page.map_err(|error| error.fault())?.with_selection_form(form))
    };
    show(&viewer, page.await)
}

fn heads(lang: Lang) -> &'static str {
    lang.t("推送编号|时间|数据集|状态|尝试次数|回执或最近的错误", "delivery|at|dataset|state|attempts|receipt or last error")
}

async fn delivered(console: &Console, viewer: &Viewer, page: Page, slug: &str, day: Date) -> Result<Page, db::Error> {
    let (lang, store, span) = (viewer.lang, &console.hub.store, span_of(day));
    let count = usize::try_from(portal::count_delivered(store, slug, &span).await?).unwrap_or_default();
    let rows = portal::delivered(store, slug, &span, viewer.table_params.of(0).row_range(count)).await?;
    let ids: Vec<&str> = rows.iter().map(|row| row.id.as_str()).collect();
    let (failures, unfetched) =
        (attempts::of_deliveries(store, &ids).await?, pickup_status::unfetched(store, ids.iter().copied()).await?);
    let row = |one: &Delivered| {
        let (id, failure) = (Cell::code(one.id.as_str()), failures.get(&one.id));
        let state = if unfetched.contains_key(&one.id) {
            (lang.t("待领取", "not fetched yet"), Health::Warn)
        } else {
            (lang.t("已接收", "received"), Health::Healthy)
        };
        let earlier =
            failure.map(|failure| format!("{}{}", lang.t("；此前：", "; before: "), error_text::describe_attempt(lang, failure)));
        vec![
            if one.dataset.is_empty() { id } else { id.selectable(&one.id) },
            format_timestamp(one.at).into(),
            console.dataset(lang, &one.dataset).into(),
            Cell::tag(state.0, state.1),
            Cell::count(1 + failure.map_or(0, |failure| failure.count)),
            (one.receipt.clone() + &earlier.unwrap_or_default()).into(),
        ]
    };
    let (caption, none) = (
        format!("{} {}", clock::iso_date(day), lang.t("已推送", "delivered")),
        lang.t("这一天没有推送。", "Nothing was delivered on that day."),
    );
    Ok(page.with(day_form(lang, PATH, day)).list(&caption, heads(lang), rows.iter().map(row), none).queried_in_database(
        Some(count),
        &[0, 1, 2, 3, 4, 5],
        "",
    ))
}

async fn undelivered(console: &Console, lang: Lang, page: Page, slug: &str) -> Result<Page, db::Error> {
    let store = &console.hub.store;
    let (parked, mut retried) =
        (portal::failed(store, slug, MAX_FAILED).await?, attempts::without_receipt(store, slug, MAX_FAILED).await?);
    let id_of = |one: &Failed| DeliveryId::derive(&one.occurrence.as_str().into(), &slug.into()).to_string();
    let parked_row = |one: &Failed| {
        let (id, faults) = (id_of(one), serde_json::from_str::<Vec<Fault>>(&one.faults).unwrap_or_default());
        let earlier = retried.iter().find(|(retried, _)| *retried == id).map_or(0, |(_, failure)| failure.count);
        vec![
            Cell::code(id).selectable(&one.dead_letter),
            format_timestamp(one.at).into(),
            console.dataset(lang, &one.dataset).into(),
            Cell::tag(lang.t("推送失败", "failed"), Health::Bad),
            Cell::count(earlier + 1),
            faults.iter().map(|fault| error_text::describe_error(lang, None, fault)).collect::<Vec<_>>().join("；").into(),
        ]
    };
    let rows: Vec<Vec<Cell>> = parked.iter().map(parked_row).collect();
    // While the partner accepts deliveries, a failed one without a receipt is a dead letter or a resend.
    let is_failing = console.dashboard_snapshot().await?.failures.contains_key(slug);
    retried.retain(|(id, _)| is_failing && rows.iter().all(|row| row[0].text != *id));
    let retried_row = |(id, failure): &(String, Attempts)| {
        let (state, error) =
            (Cell::tag(lang.t("自动重试中", "being retried"), Health::Warn), error_text::describe_attempt(lang, failure));
        vec![Cell::code(id), format_timestamp(failure.at).into(), "–".into(), state, Cell::count(failure.count), error.into()]
    };
    let none = lang.t("没有未成功的推送。", "Every delivery has succeeded or is queued.");
    Ok(page
        .list(lang.t("未成功的推送", "Not delivered"), heads(lang), retried.iter().map(retried_row).chain(rows), none)
        .note_limit_at(lang, MAX_FAILED))
}

/// Handles `POST /portal/deliveries`: resends the selected deliveries, or replays the selected dead letters.
pub(super) async fn resend(State(console): State<Arc<Console>>, SubmittedForm { viewer, fields }: SubmittedForm) -> Response {
    let (store, failed) = (&console.hub.store, |error: db::Error| error.fault());
    let result = async {
        let (slug, ids) = (partner_of(&console, &viewer)?.slug.as_str(), fields.required_rows()?);
        for id in &ids {
            if fields.get("state") == "failed" {
                let filter = Filter { id: Some((*id).to_owned()), subscription: Some(slug.to_owned()), ..Filter::default() };
                let own = replay::replayable(store, &filter).await.map_err(failed)?;
                let own = own.into_iter().find(|own| own == id).ok_or_else(not_found)?;
                let reason = format!("{}: asked for by the partner", viewer.name);
                replay::request(store, Arc::clone(&console.hub.keys.ledger), &[own], &reason).await.map_err(failed)?;
            } else if portal::has_copy(store, slug, id).await.map_err(failed)? {
                // The request's ID changes once a minute, so a double click sends one copy.
                let request = format!("portal-{}-{id}", clock::millis() / 60_000);
                redelivery::repository::request_resend(store, &request, slug, id).await.map_err(failed)?;
            } else {
                return Err(not_found());
            }
        }
        let count = ids.len();
        Ok((
            safe_return_path(fields.get("back")),
            viewer.lang.pick(format!("已安排重发 {count} 条。"), format!("{count} deliveries will be sent again.")),
        ))
    };
    view::after_action(&viewer, result.await)
}

/// Handles `GET /portal/reconciliation?date=…`: counts the deliveries of the days up to that date.
pub(super) async fn reconciliation(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let (lang, last) = (viewer.lang, chosen_day(&Fields::parse(query.unwrap_or_default().as_bytes())));
    let page = async {
        let (slug, store, failed) =
            (partner_of(&console, &viewer)?.slug.as_str(), &console.hub.store, |error: db::Error| error.fault());
        let (parked, mut rows) = (portal::failed(store, slug, MAX_FAILED).await.map_err(failed)?, Vec::new());
        for day in (0..DAYS).filter_map(|ago| last.checked_sub(Duration::days(ago))) {
            let (span, date) = (span_of(day), clock::iso_date(day));
            let open = i64::try_from(parked.iter().filter(|one| span.contains(&one.at)).count()).unwrap_or_default();
            rows.push(vec![
                date.as_str().into(),
                Cell::count(portal::count_delivered(store, slug, &span).await.map_err(failed)?).to(format!("{PATH}?date={date}")),
                Cell::error_count(open).to(format!("{PATH}?state=failed")),
                Cell::link(lang.t("导出明细", "Export the list"), format!("{PATH}?date={date}&t=0&as=xlsx")),
            ]);
        }
        let kept = lang.t(
            "请与本单位当天收到的条数核对。回执过了保存期限的日期显示为 0，其对账单可通过接口获取。",
            "Compare these with your own counts. A day whose receipts have expired shows 0, and the API has its bill.",
        );
        let heads = lang.t("日期|已推送|失败且未重发|明细", "day|delivered|failed and not resent|list");
        let page =
            Page::new(lang.t("每日对账", "Reconciliation")).note("", kept).with(day_form(lang, "/portal/reconciliation", last));
        Ok(page.list(lang.t("按日期", "By day"), heads, rows, "").note_limit_if(lang, parked.len() as i64 == MAX_FAILED))
    };
    show(&viewer, page.await)
}
