//! The list of receivers, with their transports and status.

pub(super) mod detail;

use std::sync::Arc;

use axum::{extract::State, response::Response};

use super::super::{
    Console, health,
    i18n::Lang,
    names,
    pickup_status::PickupStatus,
    record_fields::{dotted_path, field_name},
    view::{Cell, Health, Page, format_timestamp, show},
    viewer::Viewer,
};
use errors::Fault;
use model::{
    agreements::partner::{Endpoint, Partner},
    clock,
};

/// Number of days before an agreement or key expires from which it is highlighted.
const SOON_DAYS: i64 = 30;

/// Handles `GET /console/partners`: lists all partners.
pub(in super::super) async fn list(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    show(&viewer, all(&console, viewer.lang).await)
}

async fn all(console: &Console, lang: Lang) -> Result<Page, Fault> {
    let (now, today) = (clock::millis(), clock::today());
    let snapshot = console.dashboard_snapshot().await.map_err(|error| error.fault())?;
    let keys = api::repository::valid_key_counts(&console.hub.store, now).await.map_err(|error| error.fault())?;
    let row = |partner: &Partner| {
        let days_left = partner
            .agreements
            .iter()
            .filter(|one| one.valid_to >= today)
            .chain(health::lapsed_agreements(partner))
            .map(|one| one.days_left(today))
            .min();
        vec![
            Cell::health(lang, health::receiver(lang, partner, &snapshot).health),
            Cell::link(lang.t(&partner.name, &partner.slug), format!("/console/partners/{}", partner.slug)),
            endpoint(lang, partner).into(),
            pickup_text(lang, partner, snapshot.pickups.get(&partner.slug)).into(),
            Cell::number(limit(lang, partner.rate_per_second.map(u32::from))),
            Cell::number(partner.requests_per_second),
            Cell::number(keys.get(&partner.slug).copied().unwrap_or_default()),
            Cell::number(partner.agreements.len()),
            days_left.map_or_else(|| Cell::number("–"), |left| days(lang, left)),
        ]
    };
    let heads = lang.t(
        "状态|名称|方式|领取情况|每秒推送上限|每秒请求上限|有效密钥|共享协议|最早到期（天）",
        "state|name|transport|fetched|deliveries/s|requests/s|valid keys|agreements|first end, days",
    );
    let rows = console.hub.agreements.partners().iter().map(row).collect();
    let mut page = Page::new(lang.t("对接单位", "Partners"));
    page.counted = format_timestamp(snapshot.at);
    Ok(page.table(lang.t("对接单位", "Partners"), &heads.split('|').collect::<Vec<_>>(), rows))
}

/// Describes whether a partner has fetched its deliveries, and how many are waiting. Data lake and webhook deliveries count as
/// received on delivery.
fn pickup_text(lang: Lang, partner: &Partner, pickup: Option<&PickupStatus>) -> String {
    match (partner.configured_endpoint, pickup) {
        (_, Some(pickup)) => pickup.text(lang),
        (Endpoint::Lake | Endpoint::Webhook | Endpoint::Connector(_), None) => {
            lang.t("推送即接收", "received on delivery").to_owned()
        }
        (_, None) => lang.t("尚无数据", "nothing yet").to_owned(),
    }
}

pub(super) fn endpoint(lang: Lang, partner: &Partner) -> &'static str {
    let endpoint = partner.configured_endpoint;
    let zh = match endpoint {
        Endpoint::Lake => "大数据平台",
        Endpoint::Webhook => "推送",
        Endpoint::Mailbox => "对方领取",
        Endpoint::Files => "文件",
        Endpoint::Connector("sql") => "库表",
        Endpoint::Connector("spreadsheet") => "表格文件",
        Endpoint::Connector(_) => "消息队列",
        Endpoint::None if partner.query.is_some() => return lang.t("核对查询", "queries"),
        Endpoint::None => "未配置地址",
    };
    lang.t(zh, endpoint.as_str())
}

fn limit(lang: Lang, rate: Option<u32>) -> String {
    rate.map_or_else(|| lang.t("不限", "no limit").to_owned(), |rate| rate.to_string())
}

pub(super) fn days(lang: Lang, left: i64) -> Cell {
    if left < 0 {
        return Cell::tag(lang.pick(format!("已过期 {} 天", -left), format!("expired {} days ago", -left)), Health::Bad)
            .rank(left);
    }
    Cell::count(left).rank(left).with_style(if left < SOON_DAYS { "number bad" } else { "number" })
}

/// Formats the fields that a data sharing agreement covers as one line, each with its masking form in brackets. `listed` yields
/// each field's dotted path in `dataset` and its masking form, such as `hashed`.
pub(super) fn fields<'a>(
    console: &Console,
    lang: Lang,
    dataset: &str,
    listed: impl Iterator<Item = (&'a str, &'a str)>,
) -> String {
    let schema = console.hub.registry.latest(&dataset.into());
    let field = |path: &str| match lang {
        Lang::Zh => {
            let definition = schema.and_then(|schema| schema.fields.iter().find(|field| dotted_path(&field.pointer) == path));
            definition.map_or_else(|| "其他字段".to_owned(), |field| field_name(lang, schema, &field.pointer))
        }
        Lang::En => path.to_owned(),
    };
    listed.map(|(path, form)| format!("{}（{}）", field(path), names::form(lang, form))).collect::<Vec<_>>().join("、")
}
