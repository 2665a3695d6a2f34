//! Creates the trace spans of the pipeline stages.

use opentelemetry::{Value, trace::SpanKind};

use super::{
    sender::send,
    span::{Span, SpanTiming},
};
use crate::{
    label::LabelValue,
    sampling::{is_enabled, is_sampled},
    trace::{Context, derive},
};
use errors::Code;
use model::event::{DeliveryId, Event, SubscriptionId, System, is_derived};

/// Exports the `read` and `map` trace spans of a batch of `rows` source rows, and one `publish` span for each of the `events`
/// mapped from them. Does nothing unless the batch's trace is sampled.
pub fn mapped(system: &System, rows: usize, events: &[Event], read: SpanTiming, map: SpanTiming, publish: SpanTiming) {
    let Some(first) = events.first().filter(|_| is_enabled()).and_then(Context::of) else { return };
    let trace = first.trace_id().to_owned();
    if !is_sampled(&trace) {
        return;
    }
    let system = ("civilhub.system", Value::from(LabelValue::system(system).text));
    let span = |name: &'static str, id: String, parent: String, kind, timing, attributes| Span {
        trace: trace.clone(),
        id,
        parent,
        name,
        kind,
        timing,
        attributes,
        fault: None,
    };
    let count = |number: usize| Value::I64(i64::try_from(number).unwrap_or(i64::MAX));
    let (read_id, map_id) = (derive("read", &trace, 8), derive("map", &trace, 8));
    send(span(
        "read",
        read_id.clone(),
        String::new(),
        SpanKind::Internal,
        read,
        vec![system.clone(), ("civilhub.rows", count(rows))],
    ));
    send(span(
        "map",
        map_id.clone(),
        read_id,
        SpanKind::Internal,
        map,
        vec![system.clone(), ("civilhub.records", count(events.len()))],
    ));
    for event in events {
        if let Some(context) = Context::of(event) {
            let attributes = [vec![system.clone()], of(event)].concat();
            send(span("publish", context.span_id().to_owned(), map_id.clone(), SpanKind::Producer, publish, attributes));
        }
    }
}

/// Exports the `route` trace span of an event, with the router's `outcome` and the error code `fault` if routing failed. Does
/// nothing unless the event's trace is sampled.
pub fn routed(event: &Event, outcome: &'static str, fault: Option<Code>, timing: SpanTiming) {
    let Some(context) = sampled_context(event) else { return };
    let mut attributes = of(event);
    attributes.push(("civilhub.system", Value::from(LabelValue::system(&event.system()).text)));
    attributes.push(("civilhub.outcome", Value::from(outcome.to_owned())));
    send(Span {
        trace: context.trace_id().to_owned(),
        id: derive("route", event.occurrence.as_str(), 8),
        parent: context.span_id().to_owned(),
        name: "route",
        kind: SpanKind::Consumer,
        timing,
        attributes,
        fault,
    });
}

/// Exports the `deliver` span of an accepted or rejected delivery. Its id is the one in the `traceparent` sent to the
/// receiver.
pub fn delivered<R>(
    subscription: &SubscriptionId,
    event: &Event<R>,
    delivery: &DeliveryId,
    fault: Option<Code>,
    timing: SpanTiming,
) {
    let Some(context) = sampled_context(event) else { return };
    send(Span {
        trace: context.trace_id().to_owned(),
        id: context.at_delivery(delivery).span_id().to_owned(),
        parent: derive("route", event.occurrence.as_str(), 8),
        name: "deliver",
        kind: SpanKind::Client,
        timing,
        attributes: for_receiver(subscription, event, delivery),
        fault,
    });
}

/// Exports a `receipt` trace span for each sampled delivery in `recorded`, whose delivery receipts the caller has stored in the
/// database and the audit ledger.
pub fn receipts<'a, R: 'a>(
    subscription: &SubscriptionId,
    recorded: impl Iterator<Item = (&'a Event<R>, &'a DeliveryId)>,
    timing: SpanTiming,
) {
    if !is_enabled() {
        return;
    }
    for (event, delivery) in recorded {
        let Some(context) = sampled_context(event) else { continue };
        send(Span {
            trace: context.trace_id().to_owned(),
            id: derive("receipt", delivery.as_str(), 8),
            parent: context.at_delivery(delivery).span_id().to_owned(),
            name: "receipt",
            kind: SpanKind::Internal,
            timing,
            attributes: for_receiver(subscription, event, delivery),
            fault: None,
        });
    }
}

fn sampled_context<R>(event: &Event<R>) -> Option<Context> {
    if !is_enabled() {
        return None;
    }
    Context::of(event).filter(|context| is_sampled(context.trace_id()))
}

fn for_receiver<R>(subscription: &SubscriptionId, event: &Event<R>, delivery: &DeliveryId) -> Vec<(&'static str, Value)> {
    let mut attributes = of(event);
    attributes.push(("civilhub.subscription", Value::from(LabelValue::subscription(subscription).text)));
    attributes.extend(id("civilhub.delivery_id", delivery.as_str()));
    attributes
}

/// Returns the trace span attribute `civilhub.event_id` for an event, or no attributes if its ID is malformed. The format is
/// checked, because an event from the bus may contain anything.
fn of<R>(event: &Event<R>) -> Vec<(&'static str, Value)> {
    id("civilhub.event_id", event.id.as_str()).into_iter().collect()
}

fn id(name: &'static str, text: &str) -> Option<(&'static str, Value)> {
    is_derived(text).then(|| (name, Value::from(text.to_owned())))
}
