use std::collections::BTreeSet;

use super::*;
use crate::{label, metric::Kind, text};

/// Updates every metric once.
fn record_all_metrics(system: &System, subscription: &SubscriptionId) {
    rows_read(system, 7);
    rows_refused(system, Stage::Map, 2);
    rows_passed_over(system, 1);
    records_published(system, 5);
    source_failed(system);
    source_read(system);
    loads_held(system, 1);
    source_schedule(system, Duration::from_secs(900));
    spans_dropped(3);
    let outcomes = ["dispatched", "dispatched", "rejected", "parked", "superseded", "duplicate", "seen"];
    routed(outcomes.into_iter().map(|outcome| (system.clone(), outcome)));
    deliveries(subscription, ["delivered", "refused", "delivered"].into_iter());
    circuit(subscription, 2);
    agreement_days(subscription, 12);
    certificate_days(40);
    workdays_days(300);
    dead_letter(Stage::Route, Code::new(5303));
    dead_letters_open(&BTreeMap::from([((Stage::Route, "parked"), 3)]));
    storage_bytes("store", 1);
    person_index(1);
    books_gap(2, 1);
    alerts_open([("R1", 2)].into_iter());
    leads_open([("lead-senior", 1)].into_iter());
    replayed(Stage::Route, 1);
    redelivered(Stage::Deliver, 4);
    batch_repeated(Stage::Route);
    confirms_failed(["nacked", "closed"].into_iter());
    batch(Stage::Read, Duration::from_millis(20));
    transaction(Instant::now());
    queue("deliver.record-bank", 12, Duration::from_millis(1500));
    dependency("bus", true);
    role_silent("router", 42);
    lease_held("partition.0", true);
    records_missing(system, 3);
    upkeep_failed("lake");
    mailbox_oldest(subscription, 9);
}

#[test]
fn every_metric_is_shown_with_exactly_its_labels() {
    let slugs = [(Label::System, "record-test"), (Label::Subscription, "record-bank"), (Label::Queue, "deliver.record-bank")];
    label::register_slugs(slugs.map(|(label, slug)| (label, slug.to_owned())));
    record_all_metrics(&System::from("record-test"), &SubscriptionId::from("record-bank"));
    let text = text().unwrap();
    for metric in Metric::ALL {
        let spec = metric.spec();
        assert!(text.contains(&format!("# TYPE {} {}\n", spec.name, spec.kind.name())), "{} is not shown", spec.name);
        let suffix = if spec.kind == Kind::Histogram { "_count" } else { "" };
        let sample = format!("{}{suffix}", spec.name);
        let lines: Vec<&str> = text.lines().filter(|line| line.split(['{', ' ']).next() == Some(sample.as_str())).collect();
        assert!(!lines.is_empty(), "{sample} has no sample");
        for line in lines {
            let wanted: BTreeSet<&str> = spec.labels.iter().map(|label| label.name()).collect();
            assert_eq!(names(line), wanted, "{line}");
        }
    }
    for line in [
        "civilhub_rows_read_total{system=\"record-test\"} 7",
        "civilhub_records_routed_total{outcome=\"dispatched\",system=\"record-test\"} 2",
        "civilhub_deliveries_total{outcome=\"delivered\",subscription=\"record-bank\"} 2",
        "civilhub_circuit_state{subscription=\"record-bank\"} 2",
        "civilhub_queue_oldest_seconds{queue=\"deliver.record-bank\"} 1.5",
        "civilhub_dead_letters_open{stage=\"deliver\",state=\"parked\"} 0",
    ] {
        assert!(text.lines().any(|found| found == line), "{line} is not in:\n{text}");
    }
}

fn names(line: &str) -> BTreeSet<&str> {
    let Some((_, labels)) = line.split_once('{') else { return BTreeSet::new() };
    labels.split("\",").filter_map(|label| label.trim_start().split_once('=')).map(|(name, _)| name).collect()
}

/// Prometheus must see the first burst as an increase.
#[test]
fn counters_start_at_zero() {
    label::register_slugs([(Label::System, "begin-test".to_owned()), (Label::Subscription, "begin-bank".to_owned())]);
    initialize_counters([System::from("begin-test")].iter(), &[SubscriptionId::from("begin-bank")]);
    let text = text().unwrap();
    for line in [
        "civilhub_records_routed_total{outcome=\"rejected\",system=\"begin-test\"} 0",
        "civilhub_deliveries_total{outcome=\"refused\",subscription=\"begin-bank\"} 0",
        "civilhub_rows_refused_total{stage=\"decode\",system=\"begin-test\"} 0",
        "civilhub_rows_passed_over_total{system=\"begin-test\"} 0",
        "civilhub_batches_repeated_total{stage=\"loop\"} 0",
    ] {
        assert!(text.lines().any(|found| found == line), "{line} is not in:\n{text}");
    }
}

#[test]
fn unregistered_source_name_creates_no_series() {
    routed(["220171197001010053", "22017119700101007X"].into_iter().map(|source| (System::from(source), "rejected")));
    let text = text().unwrap();
    assert!(!text.contains("2201711970"), "{text}");
    assert!(text.contains("civilhub_records_routed_total{outcome=\"rejected\",system=\"other\"}"), "{text}");
}

#[test]
fn gauges_of_a_removed_slug_disappear() {
    let slugs = [(Label::System, "gone-test".to_owned())];
    label::register_slugs(slugs.clone());
    records_missing(&System::from("gone-test"), 3);
    assert!(text().unwrap().contains("gone-test"));
    label::forget(slugs);
    assert!(!text().unwrap().contains("gone-test"));
}
