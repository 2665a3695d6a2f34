//! One trace from the legacy row to the receipt, across three processes, in a collector.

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
    for mut process in processes {
        let _ = process.kill().await;
    }
}

/// No run of digits as long as an identity number, and nothing that is not ASCII.
fn assert_no_personal_data(spans: &[Span]) {
    for span in spans {
        for text in span.attributes.values().chain(span.process.values()) {
            assert!(text.is_ascii() && telemetry::log::redact_numbers(text) == *text, "{text}");
        }
    }
}
