//! The pages for the configured adapters.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    extract::{Path, State},
    response::Response,
};

use super::{
    super::{
        Console,
        access::not_found,
        health,
        i18n::Lang,
        names,
        view::{self, Cell, Health, Page, format_timestamp, show, thousands},
        viewer::Viewer,
    },
    controls, lineage, markdown,
    monitor::name,
};
use adapter::spec::{AdapterSpec, SourceKind};
use adapter_tools::{
    coverage, docs,
    infer::{self, Drift, KnownColumns},
};
use control::PauseTarget;
use errors::Fault;
use runtime::monitor::throughput::SystemStats;

/// Data computed once from the adapter folders: field coverage in percent, unmapped field counts, known columns and the
/// catalogue pages.
#[derive(Clone, Default)]
pub(in super::super) struct AdapterDocs {
    coverage: Arc<BTreeMap<String, (usize, usize)>>,
    /// The columns that each adapter knows, by source system and by source table or file pattern.
    known_columns: Arc<BTreeMap<String, BTreeMap<String, KnownColumns>>>,
    pages: Arc<BTreeMap<String, String>>,
}

/// Returns the cached field coverage, known source columns and catalogue pages of all adapters. The first call computes them on
/// a blocking thread, reading all mapping scripts and samples.
async fn adapter_docs(console: &Arc<Console>) -> AdapterDocs {
    if let Some(cached) = console.adapter_docs.get() {
        return cached.clone();
    }
    let hub = Arc::clone(&console.hub);
    let computed = tokio::task::spawn_blocking(move || {
        let specs: Vec<AdapterSpec> = hub.adapters.iter().map(|spec| AdapterSpec::clone(spec)).collect();
        let coverage = specs.iter().map(coverage::measure);
        let coverage = coverage.map(|one| (one.system.clone(), (one.percent(), one.fields.len() - one.covered()))).collect();
        let pages = docs::pages(&specs, &hub.registry, &hub.agreements).into_iter().collect();
        let known = specs.iter().map(|spec| (spec.slug.to_string(), infer::known(spec))).collect();
        AdapterDocs { coverage: Arc::new(coverage), known_columns: Arc::new(known), pages: Arc::new(pages) }
    });
    let computed = computed.await.unwrap_or_default();
    console.adapter_docs.get_or_init(|| computed).clone()
}

/// Handles `GET /console/adapters`: lists the source systems.
pub(in super::super) async fn adapters(State(console): State<Arc<Console>>, viewer: Viewer) -> Response {
    show(&viewer, systems(&console, viewer.lang).await)
}

async fn systems(console: &Arc<Console>, lang: Lang) -> Result<Page, Fault> {
    let (docs, none) = (adapter_docs(console).await, SystemStats::default());
    let snapshot = console.dashboard_snapshot().await.map_err(|error| error.fault())?;
    let drifts = infer::source_drift(&console.hub.store, &console.hub.adapters, &docs.known_columns).await?;
    let row = |spec: &Arc<AdapterSpec>| {
        let slug = spec.slug.as_str();
        let (percent, unmapped) = docs.coverage.get(slug).copied().unwrap_or_default();
        let stats = snapshot.throughput.systems.iter().find(|stats| stats.system == slug).unwrap_or(&none);
        let drift = drifts.get(slug).map_or(0, Vec::len);
        vec![
            Cell::health(lang, health::system(lang, spec, stats, snapshot.polls.get(slug)).health),
            Cell::link(name(lang, &spec.name, slug), format!("/console/adapters/{slug}")),
            kind(lang, spec.kind).into(),
            view::duration_cell(lang, i64::try_from(spec.every.as_secs()).unwrap_or(i64::MAX)),
            Cell::number(spec.objects.len()),
            Cell::error_count(i64::try_from(drift).unwrap_or(i64::MAX)),
            Cell::number(format!("{percent} %")),
            Cell::error_count(i64::try_from(unmapped).unwrap_or(i64::MAX)),
        ]
    };
    let heads = lang.t(
        "状态|名称|接入方式|读取周期|数据表|源表结构变化|字段覆盖率|未接入字段",
        "state|name|source|every|objects|drift|coverage|not mapped",
    );
    let rows = console.hub.adapters.iter().map(row).collect();
    let mut page = Page::new(lang.t("接入系统", "Adapters"));
    page.counted = format_timestamp(snapshot.at);
    Ok(page.table(lang.t("业务系统", "Systems"), &heads.split('|').collect::<Vec<_>>(), rows))
}

/// Handles `GET /console/adapters/{slug}`: shows a source's status, schema drift and field lineage.
pub(in super::super) async fn adapter(State(console): State<Arc<Console>>, viewer: Viewer, Path(slug): Path<String>) -> Response {
    let page = match console.hub.adapters.iter().find(|spec| spec.slug.as_str() == slug) {
        Some(spec) => system(&console, &viewer, spec).await,
        None => Err(not_found()),
    };
    show(&viewer, page)
}

async fn system(console: &Arc<Console>, viewer: &Viewer, spec: &AdapterSpec) -> Result<Page, Fault> {
    let (docs, slug, lang) = (adapter_docs(console).await, spec.slug.as_str(), viewer.lang);
    let snapshot = console.dashboard_snapshot().await.map_err(|error| error.fault())?;
    let stats = snapshot.throughput.systems.iter().find(|stats| stats.system == slug).cloned().unwrap_or_default();
    let status = health::system(lang, spec, &stats, snapshot.polls.get(slug));
    let mut page = Page::new(&name(lang, &spec.name, slug));
    page.counted = format_timestamp(snapshot.at);
    if status.health < Health::Idle {
        page = page.note("bad", status.reason.as_str());
    }
    let read = snapshot.last_read_at.get(slug).map_or_else(|| "–".to_owned(), |at| format_timestamp(*at));
    page = page.pairs(
        lang.t("现状", "Now"),
        [
            (lang.t("状态", "State"), Cell::health(lang, status.health)),
            (lang.t("每秒", "Per second"), stats.rate.to_string().into()),
            (lang.t("累计收到", "Received"), thousands(stats.received).into()),
            (lang.t("交换异常", "Dead letters"), Cell::link(thousands(stats.dead), format!("/console/failures?system={slug}"))),
            (lang.t("最近读到新记录", "Last new record"), read.into()),
            (lang.t("主管处室", "Owner"), names::office(lang, &spec.owner).into()),
        ],
    );
    let is_read = !matches!(spec.kind, SourceKind::HttpPush);
    let forms = controls::forms(&console.hub.store, viewer, PauseTarget::Adapter, slug, is_read).await?;
    page = forms.into_iter().fold(page, Page::with);
    let drifts = infer::source_drift(&console.hub.store, &console.hub.adapters, &docs.known_columns)
        .await?
        .remove(slug)
        .unwrap_or_default();
    let row = |(object, drift): &(String, Drift)| {
        let text =
            |side: &Option<String>, present: &str, none: &str| if side.is_some() { present.to_owned() } else { none.to_owned() };
        let (present, none) = (lang.t("有", "present"), lang.t("无", "absent"));
        let column = drift.what.trim_start_matches("column ");
        vec![
            object.as_str().into(),
            Cell::code(column),
            text(&drift.declared, present, none).into(),
            text(&drift.found, present, none).into(),
        ]
    };
    let heads =
        [lang.t("数据表", "object"), lang.t("字段", "column"), lang.t("接入配置", "adapter"), lang.t("来源系统", "source")];
    let none = lang.t("来源系统的表结构没有变化。", "The source's columns match those that its adapter declares.");
    page = page.table_or(lang.t("源表结构变化", "Drift"), &heads, drifts.iter().map(row).collect(), none);
    let lineage = docs.pages.get(&format!("{slug}.md")).map(|text| markdown::page(text));
    let parts = lineage.map(|lineage| lineage.parts).unwrap_or_default();
    Ok(lineage::localize_parts(console, lang, parts).into_iter().fold(page, Page::with))
}

fn kind(lang: Lang, kind: SourceKind) -> &'static str {
    let zh = match kind {
        SourceKind::Sql => "读取数据库",
        SourceKind::File => "接收文件",
        SourceKind::HttpPull => "调用接口",
        SourceKind::Soap => "调用服务",
        SourceKind::HttpPush => "系统推送",
        SourceKind::Amqp | SourceKind::Kafka => "消息队列",
    };
    lang.t(zh, kind.as_str())
}
