//! Instruments one batch in one pipeline stage ([`StageSpan`]) with a log span and a duration histogram.
//!
//! All log spans are created here, and log lines inside a span carry its fields. The per-record spans for the trace collector
//! are created in [`super::export`].

use std::time::{Duration, Instant};

use tracing::{Instrument, Span, field::Empty};

use super::{
    label::{Label, LabelValue},
    meter,
    metric::Metric,
};
use model::event::{Event, SubscriptionId, System};

/// A step of the pipeline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    Read,
    Decode,
    Map,
    Publish,
    Route,
    Deliver,
}

impl Stage {
    /// Every stage, in the order of the pipeline.
    pub const ALL: [Self; 6] = [Self::Read, Self::Decode, Self::Map, Self::Publish, Self::Route, Self::Deliver];

    /// Returns the stage's name as shown in metrics, spans and dead letters.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Decode => "decode",
            Self::Map => "map",
            Self::Publish => "publish",
            Self::Route => "route",
            Self::Deliver => "deliver",
        }
    }

    /// Parses a stage name, as stored in a dead letter.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|stage| stage.as_str() == text)
    }

    /// Records the duration of one batch in this stage.
    pub(super) fn record_batch(self, time: Duration) {
        meter::observe(Metric::BatchSeconds, vec![self.label()], time);
    }

    pub(super) fn label(self) -> LabelValue {
        LabelValue::constant(Label::Stage, self.as_str())
    }
}

/// The log span and timer for one batch in one pipeline stage.
#[must_use = "a step does nothing until its work runs in it"]
pub struct StageSpan {
    stage: Stage,
    span: Span,
}

impl StageSpan {
    /// Creates the log span for one batch in the pipeline `stage`, with all its fields still empty.
    pub fn new(stage: Stage) -> Self {
        let span = match stage {
            Stage::Read => tracing::info_span!("read", system = Empty, object = Empty, records = Empty, trace = Empty),
            Stage::Decode => tracing::info_span!("decode", system = Empty, object = Empty, records = Empty, trace = Empty),
            Stage::Map => tracing::info_span!("map", system = Empty, object = Empty, records = Empty, trace = Empty),
            Stage::Publish => tracing::info_span!("publish", records = Empty, trace = Empty),
            Stage::Route => tracing::info_span!("route", records = Empty, trace = Empty),
            Stage::Deliver => tracing::info_span!("deliver", subscription = Empty, records = Empty, trace = Empty),
        };
        Self { stage, span }
    }

    /// Sets the span's source system.
    pub fn system(self, system: &System) -> Self {
        self.span.record("system", system.as_str());
        self
    }

    /// Sets the span's `subscription` field, the partner that the batch is delivered to.
    pub fn subscription(self, subscription: &SubscriptionId) -> Self {
        self.span.record("subscription", subscription.as_str());
        self
    }

    /// Sets the span's record count.
    pub fn records(self, records: usize) -> Self {
        self.span.record("records", records as u64);
        self
    }

    /// Sets the span's `trace` field to the trace ID of `event`, the batch's first. Does nothing if there is no event or it has
    /// no valid trace context.
    pub fn first<R>(self, event: Option<&Event<R>>) -> Self {
        mark(&self.span, event);
        self
    }

    /// Runs `work` inside the span and records its duration when it completes.
    pub async fn run<T>(self, work: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let output = work.instrument(self.span).await;
        self.stage.record_batch(began.elapsed());
        output
    }

    /// Runs synchronous `work` inside the span and records its duration.
    pub fn scope<T>(self, work: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let output = self.span.in_scope(work);
        self.stage.record_batch(began.elapsed());
        output
    }
}

/// Sets the current log span's `trace` field to the trace ID of `event`, the first of a batch that has just been read. Does
/// nothing if there is no event or it has no valid trace context.
pub fn record_trace_id(event: Option<&Event>) {
    mark(&Span::current(), event);
}

fn mark<R>(span: &Span, event: Option<&Event<R>>) {
    if let Some(context) = event.and_then(super::trace::Context::of) {
        span.record("trace", context.trace_id());
    }
}
