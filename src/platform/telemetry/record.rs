//! One function for each metric update, so that a metric always gets the same labels.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use super::{
    label::{Label, LabelValue},
    meter::{add, observe, set},
    metric::Metric,
    stage::Stage,
};
use errors::Code;
use model::{
    clock,
    event::{SubscriptionId, System},
};
use settings::ROLES;

/// The stage and state combinations of open dead letters. All are always reported, so that a series drops to 0 instead of
/// disappearing.
const OPEN: [(Stage, &str); 6] = [
    (Stage::Decode, "rejected"),
    (Stage::Map, "rejected"),
    (Stage::Route, "rejected"),
    (Stage::Route, "parked"),
    (Stage::Deliver, "rejected"),
    (Stage::Deliver, "parked"),
];

/// The router's outcomes. `OUTCOMES` and `FAILURES` list those of deliveries and of failed publisher confirms.
const ROUTE_OUTCOMES: [&str; 6] = ["dispatched", "rejected", "parked", "superseded", "duplicate", "seen"];
const OUTCOMES: [&str; 3] = ["delivered", "refused", "unavailable"];
const FAILURES: [&str; 5] = ["returned", "nacked", "timed_out", "closed", "too_large"];
/// The components that run background maintenance.
const MAINTAINED_PARTS: [&str; 3] = ["lake", "archive", "supervision"];

/// Initialises to 0 every counter whose labels are known. Prometheus sees no increase in a counter's first value, so one that
/// first appears at 500 would raise no alert.
pub fn initialize_counters<'a>(systems: impl Iterator<Item = &'a System>, receivers: &[SubscriptionId]) {
    for system in systems {
        for metric in [Metric::RowsRead, Metric::RowsPassedOver, Metric::RecordsPublished, Metric::SourceFailures] {
            add(metric, vec![LabelValue::system(system)], 0);
        }
        for stage in [Stage::Decode, Stage::Map] {
            add(Metric::RowsRefused, vec![LabelValue::system(system), stage.label()], 0);
        }
        for outcome in ROUTE_OUTCOMES {
            add(Metric::RecordsRouted, vec![LabelValue::system(system), LabelValue::constant(Label::Outcome, outcome)], 0);
        }
    }
    for receiver in receivers {
        for outcome in OUTCOMES {
            add(Metric::Deliveries, vec![LabelValue::subscription(receiver), LabelValue::constant(Label::Outcome, outcome)], 0);
        }
    }
    for stage in [Stage::Route, Stage::Deliver] {
        for metric in [Metric::Replayed, Metric::Redeliveries, Metric::BatchesRepeated] {
            add(metric, vec![stage.label()], 0);
        }
    }
    add(Metric::BatchesRepeated, vec![LabelValue::constant(Label::Stage, "loop")], 0);
    for failure in FAILURES {
        add(Metric::ConfirmsFailed, vec![LabelValue::constant(Label::Outcome, failure)], 0);
    }
    for part in MAINTAINED_PARTS {
        add(Metric::UpkeepFailures, vec![LabelValue::constant(Label::Part, part)], 0);
    }
    add(Metric::SpansDropped, Vec::new(), 0);
}

/// Counts rows that an adapter read.
pub fn rows_read(system: &System, rows: usize) {
    add(Metric::RowsRead, vec![LabelValue::system(system)], rows as u64);
}

/// Counts rows that an adapter could not decode or map.
pub fn rows_refused(system: &System, stage: Stage, rows: usize) {
    if rows > 0 {
        add(Metric::RowsRefused, vec![LabelValue::system(system), stage.label()], rows as u64);
    }
}

/// Adds to the metric of source rows that an adapter skipped because they are totals or remarks, not records.
pub fn rows_passed_over(system: &System, rows: u64) {
    if rows > 0 {
        add(Metric::RowsPassedOver, vec![LabelValue::system(system)], rows);
    }
}

/// Counts an adapter's records that the bus confirmed.
pub fn records_published(system: &System, records: usize) {
    add(Metric::RecordsPublished, vec![LabelValue::system(system)], records as u64);
}

/// Counts a failure to read a source completely.
pub fn source_failed(system: &System) {
    add(Metric::SourceFailures, vec![LabelValue::system(system)], 1);
}

/// Sets the gauge of when the source system was last read completely to now.
pub fn source_read(system: &System) {
    source_read_at(system, clock::millis());
}

/// Sets the gauge of when the source system was last read completely to `millis` (Unix milliseconds). Another process may have
/// done the read.
pub fn source_read_at(system: &System, millis: i64) {
    set(Metric::SourceLastSuccess, vec![LabelValue::system(system)], millis as f64 / 1000.0);
}

/// Sets the gauge of a source's polling interval.
pub fn source_schedule(system: &System, every: Duration) {
    set(Metric::SourceSchedule, vec![LabelValue::system(system)], every.as_secs_f64());
}

/// Sets the gauge of a source system's full loads (complete snapshots) that are held for an operator's decision, because too
/// many records disappeared or some rows were unreadable.
pub fn loads_held(system: &System, loads: u64) {
    set(Metric::LoadsHeld, vec![LabelValue::system(system)], loads as f64);
}

/// Sets the gauge of a source system's records that never arrived at the hub, as found by the last comparison of the source
/// with the hub (a source audit).
pub fn records_missing(system: &System, records: u64) {
    set(Metric::RecordsMissing, vec![LabelValue::system(system)], records as f64);
}

/// Counts the router's outcomes for a batch, given each record's system and outcome.
pub fn routed(outcomes: impl Iterator<Item = (System, &'static str)>) {
    let mut counts: BTreeMap<(System, &'static str), u64> = BTreeMap::new();
    for key in outcomes {
        *counts.entry(key).or_default() += 1;
    }
    for ((system, outcome), count) in counts {
        add(Metric::RecordsRouted, vec![LabelValue::system(&system), LabelValue::constant(Label::Outcome, outcome)], count);
    }
}

/// Counts a receiver's delivery attempts by outcome.
pub fn deliveries(subscription: &SubscriptionId, outcomes: impl Iterator<Item = &'static str>) {
    for (outcome, count) in counted(outcomes) {
        add(
            Metric::Deliveries,
            vec![LabelValue::subscription(subscription), LabelValue::constant(Label::Outcome, outcome)],
            count,
        );
    }
}

/// Sets the state of a receiver's circuit breaker: 0 closed, 1 half-open, 2 open.
pub fn circuit(subscription: &SubscriptionId, state: u8) {
    set(Metric::CircuitState, vec![LabelValue::subscription(subscription)], f64::from(state));
}

/// Sets the gauge of days until the earliest expiry among a partner's sharing agreements: 0 on the last day, and -1 when all
/// have expired.
pub fn agreement_days(subscription: &SubscriptionId, days: i64) {
    set(Metric::AgreementDays, vec![LabelValue::subscription(subscription)], days as f64);
}

/// Sets the days until the partner API's certificate expires.
pub fn certificate_days(days: i64) {
    set(Metric::CertificateDays, Vec::new(), days as f64);
}

/// Sets the gauge of days until the hub's calendar of working days ends. It is negative in a year whose official holiday notice
/// is missing.
pub fn workdays_days(days: i64) {
    set(Metric::WorkdaysDays, Vec::new(), days as f64);
}

/// Counts a dead-lettered record.
pub fn dead_letter(stage: Stage, code: Code) {
    add(Metric::DeadLetters, vec![stage.label(), LabelValue::code(code)], 1);
}

/// Sets the gauges of unresolved dead letters by pipeline stage and state. A combination that is missing from `counts` is set
/// to 0.
pub fn dead_letters_open(counts: &BTreeMap<(Stage, &str), u64>) {
    for (stage, state) in OPEN {
        let count = counts.get(&(stage, state)).copied().unwrap_or_default();
        set(Metric::DeadLettersOpen, vec![stage.label(), LabelValue::constant(Label::State, state)], count as f64);
    }
}

/// Sets two reconciliation gauges: the `records` that were published to the bus but reached no router and are in no queue, and
/// those that an operator has `written_off` as lost.
pub fn books_gap(records: u64, written_off: u64) {
    set(Metric::BooksGap, Vec::new(), records as f64);
    set(Metric::WrittenOff, Vec::new(), written_off as f64);
}

/// Sets the memory use of the person index, in bytes.
pub fn person_index(bytes: usize) {
    set(Metric::PersonIndexBytes, Vec::new(), bytes as f64);
}

/// Sets the storage used by the database, the archive or the lake, in bytes.
pub fn storage_bytes(part: &'static str, bytes: i64) {
    set(Metric::HeldBytes, vec![LabelValue::constant(Label::Part, part)], bytes as f64);
}

/// Sets the gauge of open supervision (fraud detection) alerts from pairs of rule ID and count. Pass 0 for a rule whose alerts
/// are all closed.
pub fn alerts_open<'a>(counts: impl Iterator<Item = (&'a str, u64)>) {
    for (rule, count) in counts {
        set(Metric::AlertsOpen, vec![LabelValue::rule(rule)], count as f64);
    }
}

/// Sets the gauge of open leads from pairs of rule ID and count.
pub fn leads_open<'a>(counts: impl Iterator<Item = (&'a str, u64)>) {
    for (rule, count) in counts {
        set(Metric::LeadsOpen, vec![LabelValue::rule(rule)], count as f64);
    }
}

/// Counts replayed dead letters that the bus confirmed.
pub fn replayed(stage: Stage, count: usize) {
    if count > 0 {
        add(Metric::Replayed, vec![stage.label()], count as u64);
    }
}

/// Counts messages that the bus redelivered.
pub fn redelivered(stage: Stage, messages: usize) {
    if messages > 0 {
        add(Metric::Redeliveries, vec![stage.label()], messages as u64);
    }
}

/// Counts a batch that failed as a whole and is retried.
pub fn batch_repeated(stage: Stage) {
    add(Metric::BatchesRepeated, vec![stage.label()], 1);
}

/// Counts the restart of a background loop after a panic. It shares the metric of retried batches, so that one alert covers
/// both.
pub fn loop_repeated() {
    add(Metric::BatchesRepeated, vec![LabelValue::constant(Label::Stage, "loop")], 1);
}

/// Adds one to the counter of failed background jobs. `part` names the component whose job failed: `lake`, `archive` or
/// `supervision`.
pub fn upkeep_failed(part: &'static str) {
    add(Metric::UpkeepFailures, vec![LabelValue::constant(Label::Part, part)], 1);
}

/// Counts failed publisher confirms by reason.
pub fn confirms_failed(kinds: impl Iterator<Item = &'static str>) {
    for (kind, count) in counted(kinds) {
        add(Metric::ConfirmsFailed, vec![LabelValue::constant(Label::Outcome, kind)], count);
    }
}

/// Records the duration of one batch in one stage.
pub fn batch(stage: Stage, time: Duration) {
    stage.record_batch(time);
}

/// Records the duration of a write transaction that started at `began` and has just ended.
pub fn transaction(began: Instant) {
    observe(Metric::TransactionSeconds, Vec::new(), began.elapsed());
}

/// Sets a queue's depth and the age of its oldest message.
pub fn queue(name: &str, messages: u64, oldest: Duration) {
    set(Metric::QueueMessages, vec![LabelValue::queue(name)], messages as f64);
    set(Metric::QueueOldest, vec![LabelValue::queue(name)], oldest.as_secs_f64());
}

/// Sets the gauge of the age, in seconds, of the oldest unacknowledged delivery in a partner's mailbox (its pull API).
pub fn mailbox_oldest(subscription: &SubscriptionId, seconds: i64) {
    set(Metric::MailboxOldest, vec![LabelValue::subscription(subscription)], seconds as f64);
}

/// Sets the seconds since the last heartbeat of any process with this role.
pub fn role_silent(role: &str, seconds: i64) {
    if let Some(role) = ROLES.into_iter().find(|known| *known == role) {
        set(Metric::RoleSilent, vec![LabelValue::constant(Label::Role, role)], seconds as f64);
    }
}

/// Sets whether this process holds a lease.
pub fn lease_held(name: &str, is_held: bool) {
    set(Metric::LeaseHeld, vec![LabelValue::lease(name)], f64::from(u8::from(is_held)));
}

/// Counts dropped trace spans.
pub fn spans_dropped(spans: u64) {
    add(Metric::SpansDropped, Vec::new(), spans);
}

/// Sets whether the dependency `store` or `bus` is up.
pub fn dependency(name: &'static str, up: bool) {
    set(Metric::DependencyUp, vec![LabelValue::constant(Label::Dependency, name)], f64::from(u8::from(up)));
}

fn counted(values: impl Iterator<Item = &'static str>) -> BTreeMap<&'static str, u64> {
    let mut counts = BTreeMap::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests;
