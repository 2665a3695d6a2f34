//! Metrics and traces for deliveries to a receiver.

use super::lane::{Lane, circuit::State};
use model::event::{Delivery, Outcome};
use telemetry::{
    export::{self, SpanTiming},
    record,
};

/// Updates the lane's delivery metrics with the outcomes of one call to the partner, and sets its circuit breaker gauge.
pub(super) fn record_outcomes(lane: &Lane, outcomes: &[Outcome]) {
    record::deliveries(lane.subscription(), outcomes.iter().map(outcome_label));
    circuit(lane);
}

/// Exports a trace span for each finished delivery. A delivery that will be retried is exported when it finishes.
pub(super) fn export_spans(lane: &Lane, deliveries: &[Delivery], outcomes: &[Outcome], lap: SpanTiming) {
    for (delivery, outcome) in deliveries.iter().zip(outcomes) {
        let fault = match outcome {
            Outcome::Delivered { .. } => None,
            Outcome::Refused(fault) => Some(fault.code),
            Outcome::Unavailable { .. } => continue,
        };
        export::delivered(lane.subscription(), &delivery.event, &delivery.id, fault, lap);
    }
}

/// Sets the gauge metric for the lane's circuit breaker state: 0 closed, 1 half-open, 2 open.
pub(super) fn circuit(lane: &Lane) {
    let state = match lane.state() {
        State::Closed => 0,
        State::HalfOpen => 1,
        State::Open { .. } => 2,
    };
    record::circuit(lane.subscription(), state);
}

/// Resets the circuit breaker gauge to closed. Another process may take over the receiver, which would leave this process's
/// value stale.
pub(super) fn reset_circuit_gauge(lane: &Lane) {
    record::circuit(lane.subscription(), 0);
}

fn outcome_label(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Delivered { .. } => "delivered",
        Outcome::Refused(_) => "refused",
        Outcome::Unavailable { .. } => "unavailable",
    }
}
