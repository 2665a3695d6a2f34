//! W3C Trace Context (<https://www.w3.org/TR/trace-context/>). A context is created when a batch is read, travels on the
//! event across the bus, and reaches receivers as the `traceparent` header.
//!
//! A batch is one trace. Its id is derived from the first record's occurrence, and span ids from occurrences and delivery
//! ids. A batch republished after a crash therefore produces byte-identical deliveries. A row read again in another batch
//! (watermark overlap) may have another trace under the same event id.

use crypto::sha::sha256;
use model::event::{DeliveryId, Event};

/// Name of the header.
pub const HEADER: &str = "traceparent";

const VERSION: &str = "00";

/// Returns the `traceparent` flags for the trace ID `trace`: `01` (sampled) if the hub exports that trace, and `00` otherwise.
/// If an unexported trace were marked as sampled, a receiver's child spans would have a missing parent.
fn flags(trace: &str) -> &'static str {
    if super::sampling::is_sampled(trace) { "01" } else { "00" }
}

/// One valid `traceparent`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Context(String);

impl Context {
    /// Parses a `traceparent` strictly, because the value comes from the bus and ends up in headers and logs.
    pub fn parse(text: &str) -> Option<Self> {
        let (trace, rest) = text.strip_prefix(VERSION)?.strip_prefix('-')?.split_at_checked(32)?;
        let (span, rest) = rest.strip_prefix('-')?.split_at_checked(16)?;
        let is_valid = id(trace, 32) && id(span, 16) && hex(rest.strip_prefix('-')?, 2);
        is_valid.then(|| Self(text.to_owned()))
    }

    /// Parses the event's W3C `traceparent` attribute. Returns `None` if it is missing or invalid.
    pub fn of<R>(event: &Event<R>) -> Option<Self> {
        event.traceparent.as_deref().and_then(Self::parse)
    }

    /// Returns the trace ID: 32 hex digits, the same for all events of one batch read from a source.
    pub fn trace_id(&self) -> &str {
        self.0.get(3..35).unwrap_or_default()
    }

    /// Returns the span ID (the parent ID in `traceparent`): 16 hex digits.
    pub fn span_id(&self) -> &str {
        self.0.get(36..52).unwrap_or_default()
    }

    /// Returns the whole `traceparent` header value.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the trace context for a delivery: the same trace ID and sampling flag, with a new span ID. The span ID is 16 hex
    /// digits of the delivery ID, so that each can be found from the other. If those are not valid, a hash of the delivery ID
    /// is used.
    pub fn at_delivery(&self, delivery: &DeliveryId) -> Self {
        let span = span_in(delivery.as_str()).unwrap_or_else(|| derive("delivery", delivery.as_str(), 8));
        // Keep the sampling decision of the first process.
        Self([VERSION, self.trace_id(), &span, self.0.get(53..).unwrap_or("00")].join("-"))
    }
}

/// Extracts a span ID from a delivery ID: the first 16 hex digits of a plain hash, or the last 16 of an ID with dashes, whose
/// prefix is shared with other IDs. Returns `None` if they are not a valid span ID.
fn span_in(delivery: &str) -> Option<String> {
    let digits = delivery.replace('-', "");
    let start = if digits.len() == delivery.len() { 0 } else { digits.len().checked_sub(16)? };
    digits.get(start..start + 16).filter(|part| id(part, 16)).map(str::to_owned)
}

/// The trace of one batch, initialised from its first event.
#[derive(Debug, Default)]
pub struct Trace(Option<(String, &'static str)>);

impl Trace {
    /// Sets the event's `traceparent` to this batch's trace ID and a span ID derived from the event. The first event stamped
    /// determines the trace ID.
    pub fn stamp(&mut self, event: &mut Event) {
        let (trace, flags) = self.0.get_or_insert_with(|| {
            let trace = derive("trace", event.occurrence.as_str(), 16);
            let flags = flags(&trace);
            (trace, flags)
        });
        let span = derive("record", event.occurrence.as_str(), 8);
        event.traceparent = Some([VERSION, trace, &span, flags].join("-"));
    }
}

/// Sets `traceparent` on every event of a batch, with one trace ID derived from the first event and a separate span ID for
/// each.
pub fn stamp(batch: &mut [Event]) {
    let mut trace = Trace::default();
    batch.iter_mut().for_each(|event| trace.stamp(event));
}

/// Rewrites `traceparent` on the `copy` of an event for one partner, keeping the trace ID and taking the span ID from the
/// delivery ID. An invalid value is dropped, because it would reach a partner's header.
pub fn propagate(copy: &mut Event, delivery: &DeliveryId) {
    copy.traceparent = Context::of(copy).map(|context| context.at_delivery(delivery).0);
}

/// Derives a trace or span ID in hex from the first `bytes` bytes of the SHA-256 of `purpose` and `from`. Hashing keeps a
/// receiver from seeing the internal occurrence ID of another record.
pub(super) fn derive(purpose: &str, from: &str, bytes: usize) -> String {
    let hash = sha256([purpose, "\n", from].concat().as_bytes());
    model::event::id::unlike_numbers(&hash[..bytes])
}

/// Returns whether `text` is this many lower-case hex digits, not all zero.
fn id(text: &str, digits: usize) -> bool {
    hex(text, digits) && text.bytes().any(|byte| byte != b'0')
}

fn hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::event::{SubscriptionId, cloud_event::placeholder_event};

    fn batch() -> Vec<Event> {
        ["a", "b", "c"].iter().map(|body| placeholder_event(body.as_bytes())).collect()
    }

    #[test]
    fn batch_is_one_trace_and_a_retry_has_the_same_contexts() {
        let (mut first, mut retried) = (batch(), batch());
        stamp(&mut first);
        stamp(&mut retried);
        let contexts: Vec<Context> = first.iter().filter_map(Context::of).collect();
        assert_eq!(contexts.len(), 3, "all are valid");
        assert!(contexts.iter().all(|context| context.trace_id() == contexts[0].trace_id()));
        assert_ne!(contexts[0], contexts[1]);
        let parents = |events: &[Event]| events.iter().map(|event| event.traceparent.clone()).collect::<Vec<_>>();
        assert_eq!(parents(&first), parents(&retried));
        // Extra rows at the end of the batch, as after a crash, do not change the first contexts.
        let mut longer = batch();
        longer.push(placeholder_event(b"d"));
        stamp(&mut longer);
        assert_eq!(parents(&longer)[..3], parents(&first));
        stamp(&mut []);
    }

    #[test]
    fn delivery_keeps_the_trace_and_uses_its_own_span_id() {
        let mut event = batch().remove(0);
        stamp(std::slice::from_mut(&mut event));
        let trace = Context::of(&event).unwrap().trace_id().to_owned();
        let delivery = DeliveryId::derive(&event.occurrence, &SubscriptionId::from("bank"));
        propagate(&mut event, &delivery);
        assert_eq!(event.traceparent, Some(format!("00-{trace}-{}-00", &delivery.as_str()[..16])));
        propagate(&mut event, &"b1234567-a0ff-c012345678-d9abcdef01".into());
        assert_eq!(event.traceparent, Some(format!("00-{trace}-345678d9abcdef01-00")));
    }

    #[test]
    fn invalid_traceparent_is_not_propagated() {
        let good = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        assert_eq!(
            Context::parse(good).map(|context| context.trace_id().to_owned()).as_deref(),
            Some("4bf92f3577b34da6a3ce929d0e0e4736")
        );
        for bad in [
            "",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7",
            "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01\r\nx: y",
            "00-220171197001010053-00f067aa0ba902b7-01",
        ] {
            assert_eq!(Context::parse(bad), None, "{bad}");
            let mut event = batch().remove(0);
            event.traceparent = Some(bad.to_owned());
            propagate(&mut event, &DeliveryId::from("d"));
            assert_eq!(event.traceparent, None, "{bad}");
        }
    }
}
