//! Metrics and traces for routed batches.

use super::{Item, RouteOutcome};
use telemetry::{
    export::{self, SpanTiming},
    record,
};

/// Adds the routing outcomes of a batch to the metrics, by source system. Call it after the commit, so that a retried batch
/// counts once.
pub(super) fn record_outcomes(items: &[Item]) {
    record::routed(items.iter().map(|item| (item.event.system(), outcome_label(&item.outcome))));
}

/// Exports a trace span for each routed record.
pub(super) fn export_spans(items: &[Item], timing: SpanTiming) {
    for item in items {
        let fault = match &item.outcome {
            RouteOutcome::Rejected(faults) => faults.first().map(|fault| fault.code),
            RouteOutcome::Parked(fault) => Some(fault.code),
            _ => None,
        };
        export::routed(&item.event, outcome_label(&item.outcome), fault, timing);
    }
}

fn outcome_label(outcome: &RouteOutcome) -> &'static str {
    match outcome {
        RouteOutcome::Open => "open",
        RouteOutcome::Seen => "seen",
        RouteOutcome::Duplicate { .. } => "duplicate",
        RouteOutcome::Superseded => "superseded",
        RouteOutcome::Dispatched(_) => "dispatched",
        RouteOutcome::Rejected(_) => "rejected",
        RouteOutcome::Parked(_) => "parked",
    }
}
