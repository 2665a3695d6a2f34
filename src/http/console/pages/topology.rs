//! The data flow diagram: which source system feeds which dataset, and which partner gets that dataset.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    extract::{RawQuery, State},
    response::Response,
};

use super::catalogue;
use crate::{
    Console,
    dashboard::DashboardSnapshot,
    form::Fields,
    health,
    i18n::Lang,
    view::{Cell, Edge, Form, Health, Input, Node, Page, Part, duration_cell, format_timestamp, show, thousands},
    viewer::Viewer,
};
use runtime::monitor::throughput::{QueueStats, SystemStats};

/// Auto-refresh interval, in seconds.
const REFRESH_SECONDS: u32 = 5;
/// Row height and top offset of the first row, in SVG units.
const ROW: i32 = 28;
const TOP: i32 = 26;
/// Left edge and width of the system, dataset and receiver columns, in SVG units.
const COLUMNS: [(i32, i32); 3] = [(0, 290), (450, 190), (800, 360)];

/// A dataset with the slugs of the systems that provide it and of the partners that get it.
struct Route<'a> {
    dataset: &'a str,
    systems: BTreeSet<&'a str>,
    partners: BTreeSet<&'a str>,
}

/// Returns the routes that begin at `system` and end at `partner`. An empty slug matches all.
fn routes<'a>(console: &'a Console, system: &str, partner: &str) -> Vec<Route<'a>> {
    let is = |wanted: &str, slug: &str| wanted.is_empty() || wanted == slug;
    let route = |dataset: &'a str| Route {
        dataset,
        systems: catalogue::providers(console, dataset).map(|spec| spec.slug.as_str()).filter(|slug| is(system, slug)).collect(),
        partners: catalogue::agreements(console, dataset)
            .map(|(one, _)| one.slug.as_str())
            .filter(|slug| is(partner, slug))
            .collect(),
    };
    let all = console.hub.registry.newest().map(|schema| route(schema.dataset.as_str()));
    all.filter(|route| (system.is_empty() || !route.systems.is_empty()) && (partner.is_empty() || !route.partners.is_empty()))
        .collect()
}

/// Handles `GET /console/topology?system=…&partner=…`: shows the diagram, the same routes as a table, and the queues.
pub(super) async fn topology(State(console): State<Arc<Console>>, viewer: Viewer, RawQuery(query): RawQuery) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let page = console.dashboard_snapshot().await.map(|snapshot| compose(&console, viewer.lang, &fields, &snapshot));
    show(&viewer, page.map_err(|error| error.fault()))
}

fn compose(console: &Console, lang: Lang, fields: &Fields, snapshot: &DashboardSnapshot) -> Page {
    let (system, partner) = (fields.get("system"), fields.get("partner"));
    let routes = routes(console, system, partner);
    let named = |slug: &str| (slug.to_owned(), console.origin(lang, slug).text);
    let all = || std::iter::once((String::new(), lang.t("全部", "all").to_owned()));
    let systems = all().chain(console.hub.adapters.iter().map(|spec| named(spec.slug.as_str())));
    let partners = all().chain(console.hub.agreements.partners().iter().map(|one| named(&one.slug)));
    let inputs = vec![
        Input::choice("system", lang.t("来源系统", "System"), systems, system),
        Input::choice("partner", lang.t("对接单位", "Partner"), partners, partner),
    ];
    let names =
        |slugs: &BTreeSet<&str>| slugs.iter().map(|slug| named(slug).1).collect::<Vec<_>>().join(lang.t("、", ", ")).into();
    let row = |route: &Route<'_>| {
        let dataset = Cell::link(console.dataset(lang, route.dataset), format!("/console/catalogue/{}", route.dataset));
        vec![names(&route.systems), dataset, names(&route.partners)]
    };
    let queue_heads = lang.t("队列|每秒进入|每秒处理|排队|最久等待", "queue|in per second|out per second|messages|oldest");
    let mut page = Page::new(lang.t("数据流向", "Topology"))
        .with(Form::get(lang.t("筛选", "Filter"), "/console/topology", inputs, lang.t("查看", "Show")))
        .with(diagram(console, lang, snapshot, &routes))
        .list(
            lang.t("共享关系", "Routes"),
            lang.t("来源系统|数据集|对接单位", "systems|dataset|receivers"),
            routes.iter().map(row),
            "",
        )
        .list(
            lang.t("队列", "Queues"),
            queue_heads,
            snapshot.throughput.queues.iter().map(|line| queue(console, lang, line)),
            "",
        );
    page.again = fields.non_empty("again").map(|_| REFRESH_SECONDS);
    (page.counted, page.renews) = (format_timestamp(snapshot.at), system.is_empty() && partner.is_empty());
    page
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

fn diagram(console: &Console, lang: Lang, snapshot: &DashboardSnapshot, routes: &[Route<'_>]) -> Part {
    let systems: Vec<_> = console
        .hub
        .adapters
        .iter()
        .filter(|spec| routes.iter().any(|route| route.systems.contains(spec.slug.as_str())))
        .collect();
    let partners = console.hub.agreements.partners().iter();
    let partners: Vec<_> = partners.filter(|one| routes.iter().any(|route| route.partners.contains(one.slug.as_str()))).collect();
    let number = |count: usize| i32::try_from(count).unwrap_or(i32::MAX / ROW);
    let height = number(systems.len().max(routes.len()).max(partners.len())) * ROW;
    // Each column spreads its boxes over the whole height.
    let top_of = |row: usize, rows: usize| TOP + (2 * number(row) + 1) * height / (2 * number(rows)) - ROW / 2;
    let node = |column: usize, y, health, name, figures, href| Node {
        x: COLUMNS[column].0,
        y,
        width: COLUMNS[column].1,
        health,
        name,
        figures,
        href,
    };
    let datasets = || routes.iter().enumerate().map(|(row, route)| (route, top_of(row, routes.len())));
    let (mut nodes, mut edges, second, idle) = (Vec::new(), Vec::new(), lang.t("秒", "s"), SystemStats::default());
    for (row, spec) in systems.iter().enumerate() {
        let (slug, y) = (spec.slug.as_str(), top_of(row, systems.len()));
        let stats = snapshot.throughput.systems.iter().find(|line| line.system == slug).unwrap_or(&idle);
        edges.extend(datasets().filter(|(route, _)| route.systems.contains(slug)).map(|(_, to)| edge(0, y, to, stats.rate)));
        let (health, href) =
            (health::system(lang, spec, stats, snapshot.polls.get(slug)).health, format!("/console/topology?system={slug}"));
        nodes.push(node(0, y, health, console.system(lang, slug), format!("{}/{second}", stats.rate), href));
    }
    for (Route { dataset, .. }, y) in datasets() {
        nodes.push(node(
            1,
            y,
            Health::Idle,
            console.dataset(lang, dataset),
            String::new(),
            format!("/console/catalogue/{dataset}"),
        ));
    }
    for (row, partner) in partners.iter().enumerate() {
        let (slug, y) = (partner.slug.as_str(), top_of(row, partners.len()));
        let (rate, waiting) = snapshot.queue(slug).map_or((0.0, 0), |line| (line.rate, line.messages));
        edges.extend(datasets().filter(|(route, _)| route.partners.contains(slug)).map(|(_, from)| edge(1, from, y, rate)));
        let (health, href) = (health::receiver(lang, partner, snapshot).health, format!("/console/topology?partner={slug}"));
        nodes.push(node(2, y, health, console.receiver(lang, slug), format!("{rate}/{second} · {}", thousands(waiting)), href));
    }
    let heads = [
        lang.t("来源系统：每秒读取", "Systems: read per second"),
        lang.t("数据集", "Datasets"),
        lang.t("对接单位：每秒推送 · 排队", "Receivers: delivered per second · waiting"),
    ];
    let heads = COLUMNS.iter().zip(heads).map(|((x, _), head)| (*x, head.to_owned())).collect();
    let caption = lang.t(
        "哪个系统的数据提供给哪个单位（点击一方，只看它的流向）",
        "Which system feeds which partner (click one to see only its routes)",
    );
    Part::Flow { caption: caption.to_owned(), width: COLUMNS[2].0 + COLUMNS[2].1 + 2, height: TOP + height, heads, edges, nodes }
}

/// Builds the curve from a box in `column` to one in the next, given their tops. Its width grows with each power of ten of
/// `rate`, which is in messages per second.
fn edge(column: usize, from: i32, to: i32, rate: f64) -> Edge {
    let (x, y, to_x, to_y) = (COLUMNS[column].0 + COLUMNS[column].1, from + 12, COLUMNS[column + 1].0, to + 12);
    let bend = x.midpoint(to_x);
    let width = [0.05, 1.0, 10.0, 100.0, 1000.0].iter().filter(|least| rate >= **least).count();
    Edge { path: format!("M{x} {y}C{bend} {y} {bend} {to_y} {to_x} {to_y}"), width }
}
