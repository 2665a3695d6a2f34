//! OTLP export: one trace from the legacy row to the receipt across three processes, metrics, and the `OTEL_*` variables.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::Duration,
};

use crate::support::{
    collector::{Collector, Span},
    eventually,
    hub::{Backends, HubFolder, HubPlan},
};

const STAGES: [&str; 6] = ["read", "map", "publish", "route", "deliver", "receipt"];

fn sample() -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters/senior-allowance/samples/gl_full.20170701.csv")
}

/// The spans from a receipt back to the row.
fn span_chain<'a>(receipt: &'a Span, by_id: &BTreeMap<(&str, &str), &'a Span>) -> Vec<&'a Span> {
    let mut chain = vec![receipt];
    while let Some(parent) = by_id.get(&(receipt.trace.as_str(), chain[chain.len() - 1].parent.as_str())) {
        chain.push(parent);
    }
    chain.reverse();
    chain
}

fn by_id(spans: &[Span]) -> BTreeMap<(&str, &str), &Span> {
    spans.iter().map(|span| ((span.trace.as_str(), span.id.as_str()), span)).collect()
}

/// Whether there are receipts and all their ancestor spans have arrived. Each process exports on its own schedule.
fn is_complete(spans: &[Span]) -> bool {
    let by_id = by_id(spans);
    let receipts: Vec<&Span> = spans.iter().filter(|span| span.name == "receipt").collect();
    receipts.len() >= 3 && receipts.iter().all(|receipt| span_chain(receipt, &by_id).len() >= STAGES.len())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_trace_spans_three_processes() {
    let (dir, collector) = (tempfile::tempdir().unwrap(), Collector::start().await);
    let dibao = dir.path().join("dibao.sqlite");
    let plan = HubPlan {
        dir: &dir.path().join("hub"),
        backends: Backends::servers().await,
        dibao: &dibao,
        stub: "http://127.0.0.1:9/".to_owned(),
        rate: 0,
    };
    let mut hub = HubFolder::write(plan);
    hub.set("CIVILHUB__TRACES__URL", &format!("http://{}", collector.address));
    hub.set("OTEL_METRIC_EXPORT_INTERVAL", "200");
    hub.set("CIVILHUB__HUB__SYSTEMS", "senior-allowance");
    assert!(hub.run(&["migrate"]).await.status.success());
    let file = dir.path().join("GL_full_20170701.csv");
    std::fs::copy(sample(), &file).unwrap();
    hub.submit("senior-allowance", &file);
    let processes = ["router", "deliver", "adapters"].map(|role| hub.start(&["serve", role]));
    let mut spans = Vec::new();
    eventually(Duration::from_secs(60), "receipt spans arrive with all their ancestors", async || {
        spans = collector.spans();
        is_complete(&spans)
    })
    .await;

    let by_id = by_id(&spans);
    for receipt in spans.iter().filter(|span| span.name == "receipt") {
        let chain = span_chain(receipt, &by_id);
        assert_eq!(chain.iter().map(|span| span.name.as_str()).collect::<Vec<_>>(), STAGES, "{}", hub.log_tail());
        assert!(chain.iter().all(|span| span.trace == receipt.trace && span.start > 0 && span.end >= span.start));
        let processes: BTreeSet<&str> = chain.iter().map(|span| span.process["process.pid"].as_str()).collect();
        assert_eq!(processes.len(), 3);
        let instances: BTreeSet<&str> = chain.iter().map(|span| span.process["service.instance.id"].as_str()).collect();
        assert_eq!(instances.len(), 3);
        for (span, operation) in [(chain[2], "send"), (chain[3], "process")] {
            assert_eq!(span.attributes["messaging.system"], "rabbitmq");
            assert_eq!(span.attributes["messaging.operation.type"], operation);
            assert!(span.attributes["messaging.destination.name"].ends_with(".records"));
        }
        let roles: Vec<&str> = chain.iter().map(|span| span.process["civilhub.role"].as_str()).collect();
        assert_eq!(roles, ["adapters", "adapters", "adapters", "router", "deliver", "deliver"]);
        assert_eq!(chain[4].attributes["civilhub.subscription"], "bigdata-platform");
        assert_eq!(chain[2].attributes["civilhub.system"], "senior-allowance");
        // All spans are about the same record, and `civilhub trace` finds it.
        assert_eq!(chain[2].attributes["civilhub.event_id"], receipt.attributes["civilhub.event_id"]);
    }
    let event_id = &spans.iter().find(|span| span.name == "receipt").unwrap().attributes["civilhub.event_id"];
    assert!(hub.json(&["trace", event_id, "-o", "json"]).await.as_array().is_some_and(|steps| !steps.is_empty()));
    assert_no_personal_data(&spans);
    assert!(collector.metrics().is_empty(), "`traces.url` alone exports no metrics");
    for mut process in processes {
        let _ = process.kill().await;
    }
}

/// Starts a single-process hub that reads the sample and finds the collector through `OTEL_EXPORTER_OTLP_ENDPOINT`.
async fn start_hub(dir: &Path, collector: &Collector, variables: &[(&str, &str)]) -> (HubFolder, tokio::process::Child) {
    let url = format!("http://{}", collector.address);
    let (folder, dibao) = (dir.join("hub"), dir.join("dibao.sqlite"));
    let plan = HubPlan { dir: &folder, backends: Backends::Embedded, dibao: &dibao, stub: format!("{url}/stub"), rate: 0 };
    let mut hub = HubFolder::write(plan);
    hub.set("CIVILHUB__HUB__SYSTEMS", "senior-allowance");
    hub.set("OTEL_EXPORTER_OTLP_ENDPOINT", &url);
    hub.set("OTEL_METRIC_EXPORT_INTERVAL", "200");
    for (name, value) in variables {
        hub.set(name, value);
    }
    let file = dir.join("GL_full_20170701.csv");
    std::fs::copy(sample(), &file).unwrap();
    assert!(hub.run(&["migrate"]).await.status.success());
    hub.submit("senior-allowance", &file);
    let process = hub.start(&["serve"]);
    (hub, process)
}

/// Whether the hub has exported its delivery counter.
fn has_delivery_metrics(collector: &Collector) -> bool {
    collector.metrics().iter().any(|export| export.names.contains("civilhub_deliveries_total"))
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_metrics_and_traces_with_gzip_headers_and_resource_attributes() {
    let (dir, collector) = (tempfile::tempdir().unwrap(), Collector::start().await);
    let variables = [
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-api-key=top%20secret"),
        ("OTEL_RESOURCE_ATTRIBUTES", "zone=north%20east"),
        ("OTEL_SERVICE_NAME", "hub"),
    ];
    let (hub, _process) = start_hub(dir.path(), &collector, &variables).await;
    eventually(Duration::from_secs(60), "spans and metrics arrive", async || {
        !collector.spans().is_empty() && has_delivery_metrics(&collector)
    })
    .await;

    for headers in collector.headers() {
        assert_eq!(headers["content-encoding"], "gzip");
        assert_eq!(headers["x-api-key"], "top secret");
    }
    let export = collector.metrics().pop().unwrap();
    assert!(export.names.contains("civilhub_build_info"), "{:?}", export.names);
    assert_eq!(export.process, collector.spans()[0].process);
    assert_eq!((export.process["service.name"].as_str(), export.process["zone"].as_str()), ("hub", "north east"));
    assert!(!hub.log_tail().contains("top secret"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sampler_with_ratio_zero_exports_no_spans() {
    let (dir, collector) = (tempfile::tempdir().unwrap(), Collector::start().await);
    let variables = [("OTEL_TRACES_SAMPLER", "parentbased_traceidratio"), ("OTEL_TRACES_SAMPLER_ARG", "0")];
    let (hub, _process) = start_hub(dir.path(), &collector, &variables).await;
    eventually(Duration::from_secs(60), "the file is read", async || {
        hub.has_processed("senior-allowance", "GL_full_20170701.csv")
    })
    .await;
    // Ten metric exports take longer than a span waits for its batch.
    let exports = collector.metrics().len() + 10;
    eventually(Duration::from_secs(60), "more metrics arrive", async || collector.metrics().len() >= exports).await;
    assert!(collector.spans().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_are_sent_again_after_a_503() {
    let (dir, collector) = (tempfile::tempdir().unwrap(), Collector::start().await);
    collector.fail_next(1);
    let variables = [("OTEL_METRICS_EXPORTER", "none"), ("OTEL_EXPORTER_OTLP_TIMEOUT", "30000")];
    let (_hub, _process) = start_hub(dir.path(), &collector, &variables).await;
    eventually(Duration::from_secs(60), "spans arrive", async || !collector.spans().is_empty()).await;

    let (accepted, rejected) = (collector.spans(), collector.rejected_spans());
    assert!(!rejected.is_empty());
    assert!(rejected.iter().all(|span| accepted.iter().any(|other| other.id == span.id)));
    assert!(collector.metrics().is_empty());
}

/// No run of digits as long as an identity number, and nothing that is not ASCII.
fn assert_no_personal_data(spans: &[Span]) {
    for span in spans {
        for text in span.attributes.values().chain(span.process.values()) {
            assert!(text.is_ascii() && telemetry::log::redact_numbers(text) == *text, "{text}");
        }
    }
}
