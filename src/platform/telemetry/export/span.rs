//! A finished pipeline span, and its conversion for the OTLP exporter. Spans bypass the SDK's tracer because their ids are derived.

use std::time::{Duration, UNIX_EPOCH};

use opentelemetry::{
    InstrumentationScope, KeyValue, Value,
    trace::{SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState},
};
use opentelemetry_sdk::trace::{SpanData, SpanEvents, SpanLinks};

use crate::sampling;
use errors::Code;
use model::clock;
use settings::{Bus, BusKind};

/// A finished span.
#[derive(Debug, Clone)]
pub(super) struct Span {
    /// 32 hex digits.
    pub trace: String,
    /// 16 hex digits.
    pub id: String,
    /// 16 hex digits, or empty for the root span.
    pub parent: String,
    pub name: &'static str,
    pub kind: SpanKind,
    pub timing: SpanTiming,
    pub attributes: Vec<(&'static str, Value)>,
    /// The error code, if the span failed.
    pub fault: Option<Code>,
}

impl Span {
    /// Converts the span to the SDK's form, adding the messaging and error attributes.
    pub(super) fn into_data(self, messaging: &Messaging) -> SpanData {
        let span_id = |hex: &str| SpanId::from_hex(hex).unwrap_or(SpanId::INVALID);
        let trace_id = TraceId::from_hex(&self.trace).unwrap_or(TraceId::INVALID);
        let mut attributes: Vec<KeyValue> = self.attributes.into_iter().map(|(key, value)| KeyValue::new(key, value)).collect();
        attributes.extend(messaging.attributes(&self.kind));
        attributes.extend(self.fault.map(|code| KeyValue::new("error.type", code.to_string())));
        SpanData {
            span_context: SpanContext::new(trace_id, span_id(&self.id), TraceFlags::SAMPLED, false, TraceState::NONE),
            parent_span_id: span_id(&self.parent),
            // The parents of `route` and `deliver` are on the other side of the bus.
            parent_span_is_remote: matches!(self.kind, SpanKind::Consumer | SpanKind::Client),
            span_kind: self.kind,
            name: self.name.into(),
            start_time: UNIX_EPOCH + Duration::from_nanos(self.timing.start),
            end_time: UNIX_EPOCH + Duration::from_nanos(self.timing.end),
            attributes,
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status: if self.fault.is_some() { Status::error("") } else { Status::Unset },
            instrumentation_scope: InstrumentationScope::builder("civilhub").build(),
        }
    }
}

/// The bus, in the terms of OpenTelemetry's semantic conventions for messaging.
pub(super) struct Messaging {
    system: &'static str,
    destination: String,
}

impl Messaging {
    pub(super) fn of(bus: &Bus) -> Self {
        match bus.kind {
            BusKind::Rabbitmq => Self { system: "rabbitmq", destination: format!("{}records", bus.prefix) },
            BusKind::Embedded => Self { system: "civilhub", destination: "records".to_owned() },
        }
    }

    /// Returns the OpenTelemetry `messaging.*` attributes for a producer span (publishing to the bus) or a consumer span
    /// (routing from it). Other span kinds get none.
    fn attributes(&self, kind: &SpanKind) -> Vec<KeyValue> {
        let (operation, name) = match kind {
            SpanKind::Producer => ("send", "publish"),
            SpanKind::Consumer => ("process", "route"),
            _ => return Vec::new(),
        };
        vec![
            KeyValue::new("messaging.system", self.system),
            KeyValue::new("messaging.destination.name", self.destination.clone()),
            KeyValue::new("messaging.operation.type", operation),
            KeyValue::new("messaging.operation.name", name),
        ]
    }
}

/// The start and end of a span, in Unix nanoseconds.
#[derive(Debug, Clone, Copy, Default)]
pub struct SpanTiming {
    start: u64,
    end: u64,
}

impl SpanTiming {
    /// Starts timing. Does not read the clock if trace export is off.
    pub fn begin() -> Self {
        let start = if sampling::is_enabled() { now() } else { 0 };
        Self { start, end: start }
    }

    /// Returns this timing with its end set to now. Does not read the clock if trace export is off.
    pub fn end(mut self) -> Self {
        if sampling::is_enabled() {
            self.end = now();
        }
        self
    }
}

fn now() -> u64 {
    u64::try_from(clock::now().unix_timestamp_nanos()).unwrap_or_default()
}
