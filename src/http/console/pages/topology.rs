//! The data flow diagram: source systems, partitions and receivers, with the rates between them.

use std::sync::Arc;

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
        view::{Cell, Edge, Health, Node, Page, Part, duration_cell, format_timestamp, show, thousands},
        viewer::Viewer,
    },
    monitor::name,
};
use runtime::monitor::throughput::QueueStats;

/// Auto-refresh interval, in seconds.
const REFRESH_SECONDS: u32 = 5;
/// Row height and top offset of the first row, in SVG units.
const ROW: i32 = 28;
const TOP: i32 = 26;
/// Left edge and width of the system, partition and receiver columns, in SVG units.
const COLUMNS: [(i32, i32); 3] = [(0, 290), (430, 230), (800, 360)];

/// Handles `GET /console/topology`: shows the diagram of data flow rates from source systems through router partitions to
/// partners, and the table of queues.
pub(in super::super) async fn topology(
    State(console): State<Arc<Console>>,
    viewer: Viewer,
    RawQuery(query): RawQuery,
) -> Response {
    let auto_refresh = Fields::parse(query.unwrap_or_default().as_bytes()).non_empty("again").is_some();
    let page = console.dashboard_snapshot().await.map(|snapshot| {
        let lang = viewer.lang;
        let mut page = Page::new(lang.t("数据流向", "Topology")).with(diagram(&console, lang, &snapshot));
        (page.counted, page.renews, page.again) = (format_timestamp(snapshot.at), true, auto_refresh.then_some(REFRESH_SECONDS));
        let heads = lang.t("队列|每秒进入|每秒处理|排队|最久等待", "queue|in per second|out per second|messages|oldest");
        let rows = snapshot.throughput.queues.iter().map(|line| queue(&console, lang, line)).collect();
        page.table(lang.t("队列", "Queues"), &heads.split('|').collect::<Vec<_>>(), rows)
    });
    show(&viewer, page.map_err(|error| error.fault()))
}

fn queue(console: &Console, lang: Lang, line: &QueueStats) -> Vec<Cell> {
    let style = if health::queue_age(lang, line).health < Health::Idle { "number bad" } else { "number" };
    vec![
        console.queue_name(lang, &line.queue).into(),
        Cell::number(line.arriving),
        Cell::number(line.rate),
        Cell::count(line.messages),
        duration_cell(lang, line.oldest_seconds).with_style(style),
    ]
}

fn diagram(console: &Console, lang: Lang, snapshot: &DashboardSnapshot) -> Part {
    let (mut nodes, mut edges) = (Vec::new(), Vec::new());
    let systems = &console.hub.adapters;
    let partners = console.hub.agreements.partners();
    let partitions: Vec<&QueueStats> =
        snapshot.throughput.queues.iter().filter(|line| line.queue.starts_with("records.")).collect();
    let rows = i32::try_from(systems.len().max(partners.len()).max(partitions.len())).unwrap_or(i32::MAX / ROW);
    let height = TOP + rows * ROW;
    // Every system feeds every partition, and every partition feeds every receiver, so the lines are bundled in the middle.
    let (left, right, middle) = (COLUMNS[1].0 - 40, COLUMNS[1].0 + COLUMNS[1].1 + 40, TOP + (height - TOP) / 2);
    for (row, spec) in (0..).zip(systems) {
        let line = snapshot.throughput.systems.iter().find(|line| line.system == spec.slug.as_str());
        let line = line.cloned().unwrap_or_default();
        let status = health::system(lang, spec, &line, snapshot.polls.get(spec.slug.as_str()));
        let y = TOP + row * ROW;
        edges.push(edge(Point { x: COLUMNS[0].0 + COLUMNS[0].1, y: y + 12 }, Point { x: left, y: middle }, line.rate));
        let href = format!("/console/adapters/{}", spec.slug);
        let (name, figures) = (name(lang, &spec.name, spec.slug.as_str()), format!("{}/{}", line.rate, lang.t("秒", "s")));
        nodes.push(Node { x: COLUMNS[0].0, y, width: COLUMNS[0].1, health: status.health, name, figures, href });
    }
    let first = middle - i32::try_from(partitions.len()).unwrap_or_default() * ROW / 2;
    for (row, line) in (0..).zip(partitions) {
        let y = first + row * ROW;
        edges.push(edge(Point { x: left, y: middle }, Point { x: COLUMNS[1].0, y: y + 12 }, line.arriving));
        edges.push(edge(Point { x: COLUMNS[1].0 + COLUMNS[1].1, y: y + 12 }, Point { x: right, y: middle }, line.rate));
        let figures = format!("{}/{} · {}", line.rate, lang.t("秒", "s"), thousands(line.messages));
        let (health, href) = (health::queue_age(lang, line).health, "/console/failures?stage=route".to_owned());
        nodes.push(Node {
            x: COLUMNS[1].0,
            y,
            width: COLUMNS[1].1,
            health,
            name: console.queue_name(lang, &line.queue),
            figures,
            href,
        });
    }
    for (row, partner) in (0..).zip(partners) {
        let (y, line) = (TOP + row * ROW, snapshot.queue(&partner.slug));
        edges.push(edge(
            Point { x: right, y: middle },
            Point { x: COLUMNS[2].0, y: y + 12 },
            line.map_or(0.0, |line| line.arriving),
        ));
        let figures =
            line.map(|line| format!("{}/{} · {}", line.rate, lang.t("秒", "s"), thousands(line.messages))).unwrap_or_default();
        let health = health::receiver(lang, partner, snapshot).health;
        let (name, href) = (name(lang, &partner.name, &partner.slug), format!("/console/partners/{}", partner.slug));
        nodes.push(Node { x: COLUMNS[2].0, y, width: COLUMNS[2].1, health, name, figures, href });
    }
    let heads = [
        lang.t("来源系统：每秒读取", "Systems: read per second"),
        lang.t("处理：每秒 · 排队", "Partitions: routed per second · waiting"),
        lang.t("对接单位：每秒推送 · 排队", "Receivers: delivered per second · waiting"),
    ];
    let heads = COLUMNS.iter().zip(heads).map(|((x, _), head)| (*x, head.to_owned())).collect();
    let caption = lang.t("各部分之间的实时流量", "Live data flow").to_owned();
    Part::Flow { caption, width: COLUMNS[2].0 + COLUMNS[2].1 + 2, height, heads, edges, nodes }
}

/// A position in the data flow diagram.
#[derive(Clone, Copy)]
struct Point {
    x: i32,
    y: i32,
}

/// Builds a line of the data flow diagram: an SVG curve between two points that is horizontal at both ends, with a width that
/// depends on `rate`, in messages per second.
fn edge(from: Point, to: Point, rate: f64) -> Edge {
    let (Point { x, y }, Point { x: to_x, y: to_y }) = (from, to);
    let bend = (x + to_x) / 2;
    Edge { path: format!("M{x} {y}C{bend} {y} {bend} {to_y} {to_x} {to_y}"), width: width(rate) }
}

/// Returns the line width class, 0 to 5, for a rate in messages per second. It is 0 below 0.05, 1 below 1, and then grows by
/// one per power of ten.
fn width(rate: f64) -> usize {
    [0.05, 1.0, 10.0, 100.0, 1000.0].iter().filter(|least| rate >= **least).count()
}
