//! The monitoring page: overall health, throughput, queue backlogs and storage usage.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{RawQuery, State},
    response::Response,
};

use super::{
    super::{
        Console,
        dashboard::DashboardSnapshot,
        form::Fields,
        health,
        i18n::Lang,
        verdict::HealthSummary,
        view::{BarChart, Card, Cell, Page, Part, duration_cell, format_duration, format_timestamp, show, thousands},
        viewer::Viewer,
    },
    map::counties,
};
use adapter::spec::AdapterSpec;
use model::{agreements::partner::Partner, clock};
use retention::storage_usage::{self, StorageUsage};
use runtime::monitor::{
    hours::{self, Backlog, HourlyTraffic},
    throughput::{QueueStats, SystemStats},
};

/// Auto-refresh interval of a page, in seconds.
pub(super) const REFRESH_SECONDS: u32 = 10;
/// Slugs of the receivers that take part in medical assistance settlement.
const MEDICAL: [&str; 3] = ["hospitals", "pharmacies", "basic-insurance"];

/// Handles `GET /console/monitor`: shows the hub's health, throughput, queue backlogs and storage usage. With the query
/// parameter `again`, the page reloads itself every `REFRESH_SECONDS`.
pub(in super::super) async fn overview(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    RawQuery(query): RawQuery,
) -> Response {
    let auto_refresh = Fields::parse(query.unwrap_or_default().as_bytes()).non_empty("again").is_some();
    let page = async {
        let (snapshot, hours) = (console.dashboard_snapshot().await?, hours::recent_hours(&console.hub.store).await?);
        let backlog = hours::recent_backlog(&console.hub.store).await?;
        let page = compose(&console, &viewer, &snapshot, &hours, &backlog, auto_refresh);
        Ok(storage_table(viewer.lang, page, &storage_usage::current_usage(&console.hub.store).await?))
    };
    show(&viewer, page.await.map_err(|error: db::Error| error.fault()))
}

fn compose(
    console: &Console,
    viewer: &Viewer,
    snapshot: &DashboardSnapshot,
    hours: &[HourlyTraffic],
    backlog: &[Backlog],
    auto_refresh: bool,
) -> Page {
    let lang = viewer.lang;
    let systems: Vec<Card> = console.hub.adapters.iter().map(|spec| system(lang, spec, snapshot)).collect();
    let partners = console.hub.agreements.partners();
    let (mut banks, mut medical, mut others) = (Vec::new(), Vec::new(), Vec::new());
    for partner in partners {
        let list = match partner.slug.as_str() {
            slug if slug.starts_with("bank-") => &mut banks,
            slug if MEDICAL.contains(&slug) => &mut medical,
            _ => &mut others,
        };
        list.push(receiver(lang, partner, snapshot));
    }
    let summary = HealthSummary::of(console, lang, snapshot);
    let mut page = summary.show(lang, Page::new(lang.t("运行监控", "Monitor"))).with(sums(lang, viewer, snapshot, hours));
    (page.counted, page.renews, page.again) = (format_timestamp(snapshot.at), true, auto_refresh.then_some(REFRESH_SECONDS));
    page = page
        .with(hourly_chart(lang.t("近 24 小时接收数据（条）", "Records received, last 24 hours"), hours, |hour| {
            hour.received
        }))
        .width("half")
        .with(hourly_chart(lang.t("近 24 小时推送数据（条）", "Deliveries sent, last 24 hours"), hours, |hour| {
            hour.delivered
        }))
        .width("half");
    page = oldest(console, lang, page.with(backlog_chart(lang, backlog)).width("half"), snapshot).width("half");
    for (caption, cards) in [
        (lang.t("业务系统", "Systems"), systems),
        (lang.t("银行", "Banks"), banks),
        (lang.t("医疗救助网络", "Medical network"), medical),
        (lang.t("其他对接单位", "Other receivers"), others),
    ] {
        page = page.with(Part::Board { caption: caption.to_owned(), cards });
    }
    if viewer.division.is_empty() {
        page = process_table(lang, page, snapshot);
    }
    page.with(counties(viewer, snapshot).0)
}

/// Adds the table of the hub's processes and the work that each owns. Adds nothing for a hub on the embedded bus.
fn process_table(lang: Lang, page: Page, snapshot: &DashboardSnapshot) -> Page {
    let processes = snapshot.throughput.processes.iter();
    let rows: Vec<Vec<Cell>> = processes
        .map(|owner| {
            [owner.role.clone(), owner.host.clone(), owner.pid.to_string(), owner.leases.join(", ")].map(Cell::from).into()
        })
        .collect();
    if rows.is_empty() {
        return page;
    }
    let heads = lang.t("角色|主机|进程号|承担的任务", "role|host|pid|owns");
    page.table_or(lang.t("进程与分工", "Processes"), &heads.split('|').collect::<Vec<_>>(), rows, "")
}

/// Adds the table of the size and daily growth of the database, the audit log archive and the data lake. Adds nothing if
/// `usage` has no measurements.
fn storage_table(lang: Lang, page: Page, usage: &BTreeMap<String, StorageUsage>) -> Page {
    let name = |kind: &str| match kind {
        "store" => lang.t("数据库", "store"),
        "archive" => lang.t("审计日志归档", "ledger archive"),
        _ => lang.t("数据湖", "lake"),
    };
    let row = |(kind, usage): (&str, &StorageUsage)| {
        vec![
            name(kind).into(),
            Cell::number(size(usage.bytes)).rank(usage.bytes),
            Cell::number(size(usage.growth)).rank(usage.growth),
        ]
    };
    let rows: Vec<_> = storage_usage::ALL.iter().filter_map(|kind| Some((*kind, usage.get(*kind)?))).map(row).collect();
    if rows.is_empty() {
        return page;
    }
    let heads = lang.t("内容|占用|近 30 天日均增长", "what|size|growth a day, 30 days");
    page.table_or(lang.t("存储用量", "Storage usage"), &heads.split('|').collect::<Vec<_>>(), rows, "")
}

/// Formats a byte count as B, KB, MB, GB or TB, using powers of 1,024. For example, 1,536 becomes `1.5 KB`.
fn size(bytes: i64) -> String {
    let units = [(1 << 40, "TB"), (1 << 30, "GB"), (1 << 20, "MB"), (1 << 10, "KB")];
    match units.iter().find(|(unit, _)| bytes.abs() >= *unit) {
        Some((unit, name)) => format!("{}.{} {name}", bytes / unit, (bytes % unit).abs() * 10 / unit),
        None => format!("{bytes} B"),
    }
}

/// Builds a bar chart with one bar per hour, whose value `of` selects from that hour's traffic. The last hour is incomplete.
fn hourly_chart(caption: &str, hours: &[HourlyTraffic], of: fn(&HourlyTraffic) -> i64) -> Part {
    let caption = match hours.iter().map(of).sum::<i64>() {
        0 => caption.to_owned(),
        sum => format!("{caption} · {}", thousands(sum)),
    };
    Part::Chart(BarChart { caption, values: hours.iter().map(|hour| (time_of_day(hour.start), of(hour))).collect() })
}

fn time_of_day(at: i64) -> String {
    format_timestamp(at).get(11..16).unwrap_or_default().to_owned()
}

fn backlog_chart(lang: Lang, backlog: &[Backlog]) -> Part {
    let caption =
        lang.t("近 24 小时排队数据（条，每 15 分钟的最高值）", "Backlog, last 24 hours (the highest of each 15 minutes)");
    let values = backlog.iter().map(|period| (time_of_day(period.start), period.messages)).collect();
    Part::Chart(BarChart { caption: caption.to_owned(), values })
}

/// Adds the table of non-empty queues, longest wait first.
fn oldest(console: &Console, lang: Lang, page: Page, snapshot: &DashboardSnapshot) -> Page {
    let mut queues: Vec<&QueueStats> = snapshot.throughput.queues.iter().filter(|line| line.messages > 0).collect();
    queues.sort_by_key(|line| std::cmp::Reverse(line.oldest_seconds));
    let row = |line: &&QueueStats| {
        vec![
            Cell::health(lang, health::queue_age(lang, line).health),
            console.queue_name(lang, &line.queue).into(),
            Cell::count(line.messages),
            duration_cell(lang, line.oldest_seconds),
        ]
    };
    let heads = lang.t("状态|队列|排队（条）|最早一条已等待", "state|queue|messages|the oldest waits");
    let none = lang.t("没有排队等待的数据。", "All queues are empty.");
    let caption = lang.t("各队列最早等待的数据", "The oldest message of each queue");
    page.table_or(caption, &heads.split('|').collect::<Vec<_>>(), queues.iter().map(row).collect(), none)
}

fn sums(lang: Lang, viewer: &Viewer, snapshot: &DashboardSnapshot, hours: &[HourlyTraffic]) -> Part {
    let report = &snapshot.throughput;
    let sum = |of: fn(&SystemStats) -> i64| report.systems.iter().map(of).sum::<i64>();
    // The hourly counts are read after the snapshot, so on a new hub they may be ahead of it.
    let received = sum(|line| line.received).max(hours.iter().map(|hour| hour.received).sum());
    let rate: f64 = report.systems.iter().map(|line| line.rate).sum();
    let waiting: i64 = report.queues.iter().map(|line| line.messages).sum();
    let oldest = report.queues.iter().map(|line| line.oldest_seconds).max().unwrap_or_default();
    let (alerts, reviews) = match viewer.division.is_empty() {
        true => (lang.t("未处理预警", "Open alerts"), lang.t("待核实人员", "Identity reviews")),
        false => (lang.t("本区划未处理预警", "Your open alerts"), lang.t("本区划待核实人员", "Your identity reviews")),
    };
    let mut rows = vec![
        (lang.t("每秒", "Per second"), Cell::from(format!("{rate:.1}"))),
        (lang.t("累计收到", "Received"), thousands(received).into()),
        (lang.t("排队", "Waiting"), Cell::link(thousands(waiting), "/console/topology")),
        (lang.t("最久等待", "Oldest"), format_duration(lang, oldest).into()),
        (
            lang.t("交换异常", "Dead letters"),
            Cell::link(thousands(sum(|line| line.dead) + report.letters.receivers.values().sum::<i64>()), "/console/failures"),
        ),
        (alerts, Cell::link(thousands(viewer.waits.alerts), "/console/alerts")),
    ];
    if viewer.may(auth::role::Permission::Decide) {
        rows.push((reviews, Cell::link(thousands(viewer.waits.reviews), "/console/reviews")));
    }
    if snapshot.requests > 0 {
        rows.push((lang.t("待批申请", "Requests to approve"), Cell::link(thousands(snapshot.requests), "/console/failures")));
    }
    let rows = rows.into_iter().map(|(name, cell)| (name.to_owned(), cell)).collect();
    Part::Pairs { caption: lang.t("全省", "The province").to_owned(), rows }
}

/// Returns `name` on Chinese pages, and `slug`, the identifier that the CLI uses, on English pages.
pub(super) fn name(lang: Lang, name: &str, slug: &str) -> String {
    lang.t(name, slug).to_owned()
}

fn system(lang: Lang, spec: &AdapterSpec, snapshot: &DashboardSnapshot) -> Card {
    let (slug, none) = (spec.slug.as_str(), SystemStats::default());
    let line = snapshot.throughput.systems.iter().find(|line| line.system == slug).unwrap_or(&none);
    let health = health::system(lang, spec, line, snapshot.polls.get(slug)).health;
    let share = line.dead * 1000 / line.received.max(1);
    let read = snapshot.last_read_at.get(slug).map(|at| format_duration(lang, (clock::millis() - at).max(0) / 1000));
    // Push sources have no read position, so there is no last read time.
    let figures = match (lang, read) {
        _ if line.received == 0 => lang.t("尚无记录", "no records yet").to_owned(),
        (Lang::Zh, read) => {
            let read = read.map_or_else(|| "推送".to_owned(), |read| format!("{read}前"));
            format!("{}/秒 · {read} · 差错 {}.{}%", line.rate, share / 10, share % 10)
        }
        (Lang::En, read) => {
            let read = read.map_or_else(|| "pushed".to_owned(), |read| format!("{read} ago"));
            format!("{}/s · {read} · {}.{}% dead-lettered", line.rate, share / 10, share % 10)
        }
    };
    Card { health, name: name(lang, &spec.name, slug), href: format!("/console/adapters/{slug}"), figures }
}

fn receiver(lang: Lang, partner: &Partner, snapshot: &DashboardSnapshot) -> Card {
    let health = health::receiver(lang, partner, snapshot).health;
    let pickup = snapshot.pickups.get(&partner.slug).filter(|pickup| pickup.waiting > 0);
    let figures = match (lang, snapshot.queue(&partner.slug), pickup) {
        (_, _, Some(pickup)) => pickup.text(lang),
        (Lang::Zh, Some(line), _) => {
            format!("{}/秒 · 排队 {} · 最久 {}", line.rate, thousands(line.messages), format_duration(lang, line.oldest_seconds))
        }
        (Lang::En, Some(line), _) => {
            format!("{}/s · {} waiting · {}", line.rate, thousands(line.messages), format_duration(lang, line.oldest_seconds))
        }
        (_, None, _) => lang.t("尚无队列", "no queue yet").to_owned(),
    };
    Card { health, name: name(lang, &partner.name, &partner.slug), href: format!("/console/partners/{}", partner.slug), figures }
}
