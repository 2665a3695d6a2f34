//! Declares every metric on `/metrics` ([`Metric`]), with its labels and help text.
//!
//! The table in `docs/reference/metrics.md` is generated from this enum, and a test keeps it in sync.

use super::label::Label;

/// The Prometheus type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Only grows while the process lives.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Seconds, in buckets.
    Histogram,
}

impl Kind {
    /// Returns the metric type's name in Prometheus: `counter`, `gauge` or `histogram`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// The definition of a metric: name, type, labels and help text.
#[derive(Debug, Clone, Copy)]
pub struct Spec {
    pub name: &'static str,
    pub kind: Kind,
    pub labels: &'static [Label],
    /// One sentence without its full stop.
    pub help: &'static str,
}

const fn spec(name: &'static str, kind: Kind, labels: &'static [Label], help: &'static str) -> Spec {
    Spec { name, kind, labels, help }
}

macro_rules! metrics {
    ($($metric:ident = $kind:ident $name:literal [$($label:ident),*] $help:literal;)*) => {
        /// One metric of the hub.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Metric {
            $(#[doc = $help] $metric,)*
        }

        impl Metric {
            /// Every metric, in the order of the documentation.
            pub const ALL: &[Self] = &[$(Self::$metric),*];

            /// Name, kind, labels and meaning.
            pub const fn spec(self) -> Spec {
                match self {
                    $(Self::$metric => spec($name, Kind::$kind, &[$(Label::$label),*], $help),)*
                }
            }
        }
    };
}

metrics! {
    RowsRead = Counter "civilhub_rows_read_total" [System] "Rows read from a legacy system, including unreadable rows";
    RowsRefused = Counter "civilhub_rows_refused_total" [System, Stage] "Rows that could not be decoded or mapped and became dead letters";
    RowsPassedOver = Counter "civilhub_rows_passed_over_total" [System] "Rows skipped because they are totals or remarks, not records";
    RecordsPublished = Counter "civilhub_records_published_total" [System] "Records confirmed by the bus. A republished batch counts again";
    SourceFailures = Counter "civilhub_source_failures_total" [System] "Polls that failed to read a source completely, to get a batch confirmed or to store the position, plus correctly \
         signed pushes that were rejected";
    SourceLastSuccess = Gauge "civilhub_source_last_success_timestamp_seconds" [System] "Unix time in seconds at which every object of a source was last read completely";
    SourceSchedule = Gauge "civilhub_source_schedule_seconds" [System] "Polling interval of a source, as set in its adapter";
    LoadsHeld = Gauge "civilhub_full_loads_held" [System] "Full loads held for an operator's decision because too many records disappeared or some rows were unreadable";
    RecordsMissing = Gauge "civilhub_source_missing_records" [System] "Records found in a source at its last audit that never arrived";
    RecordsRouted = Counter "civilhub_records_routed_total" [System, Outcome] "Records by router outcome: dispatched, rejected, parked, superseded, duplicate, or seen (redelivered by the bus)";
    Deliveries = Counter "civilhub_deliveries_total" [Subscription, Outcome] "Delivery attempts by outcome: delivered, refused (parked with its key), or unavailable (the receiver accepts \
         nothing, so the delivery is retried)";
    DeadLetters = Counter "civilhub_dead_letters_total" [Stage, Code] "Dead-lettered records, by the code of their first error. A retried transaction counts again";
    DeadLettersOpen = Gauge "civilhub_dead_letters_open" [Stage, State] "Dead letters awaiting an operator's decision, across the whole database";
    PersonIndexBytes = Gauge "civilhub_person_index_bytes" [] "Router memory that grows with the number of known persons (0 in other roles)";
    HeldBytes = Gauge "civilhub_held_bytes" [Part] "Storage used by the database (store), archive and lake, measured within the last hour by the process that runs the lake";
    AlertsOpen = Gauge "civilhub_alerts_open" [Rule] "Supervision alerts awaiting the responsible office, across the whole database";
    LeadsOpen = Gauge "civilhub_leads_open" [Rule] "Persons who may be entitled to a benefit and await a visit, across the whole database";
    Replayed = Counter "civilhub_dead_letters_replayed_total" [Stage] "Dead letters replayed by an operator and confirmed by the bus";
    Redeliveries = Counter "civilhub_redeliveries_total" [Stage] "Messages redelivered by the bus because a consumer died or requeued them";
    BatchesRepeated = Counter "civilhub_batches_repeated_total" [Stage] "Batches that failed as a whole (database or bus unavailable, or a panic) and are retried";
    UpkeepFailures = Counter "civilhub_upkeep_failures_total" [Part] "Failed background jobs of the lake, archive or supervision. Rules that cannot be loaded count every 15 seconds";
    ConfirmsFailed = Counter "civilhub_confirms_failed_total" [Outcome] "Messages that the bus did not confirm. Returned, nacked, timed_out and closed messages are republished, and \
         too_large messages are dead-lettered";
    BatchSeconds = Histogram "civilhub_batch_seconds" [Stage] "Duration of one batch in one stage. The route stage includes its publish";
    TransactionSeconds = Histogram "civilhub_store_transaction_seconds" [] "Duration of a write transaction from start to commit, including the wait for the write lock";
    QueueMessages = Gauge "civilhub_queue_messages" [Queue] "Messages in a queue, ready or unacknowledged";
    QueueOldest = Gauge "civilhub_queue_oldest_seconds" [Queue] "Age of the oldest message in a queue, estimated from arrivals and departures (0 when empty)";
    MailboxOldest = Gauge "civilhub_mailbox_oldest_seconds" [Subscription] "Age of the oldest unacknowledged delivery in a partner's mailbox (0 when there is none)";
    BooksGap = Gauge "civilhub_books_gap_records" [] "Records of all days that were published to the bus, reached no router and are in no queue. Counted once a minute";
    WrittenOff = Gauge "civilhub_books_written_off_records" [] "Records of all days that an operator has written off. Counted together with the gap";
    CircuitState = Gauge "civilhub_circuit_state" [Subscription] "Circuit breaker state of a receiver: 0 closed, 1 half-open, 2 open";
    AgreementDays = Gauge "civilhub_agreement_days_left" [Subscription] "Days until a partner's first agreement expires: 0 on its last day, -1 when all have expired. Alert below 30";
    CertificateDays = Gauge "civilhub_certificate_days_left" [] "Days until the partner API's certificate expires, negative once it has. Absent without `tls.listen`. Alert below 30";
    WorkdaysDays = Gauge "civilhub_workdays_days_left" [] "Days until the known workday calendar ends, negative in a year without its notice. Alert below 30";
    DependencyUp = Gauge "civilhub_dependency_up" [Dependency] "1 if the database (store) or bus responded within two seconds at the last check, else 0";
    RoleSilent = Gauge "civilhub_role_silent_seconds" [Role] "Seconds since the last heartbeat of any process with this role (0 while one is running). Covers the roles in \
         `hub.roles` and roles whose process has disappeared. Every process reports all of them";
    LeaseHeld = Gauge "civilhub_lease_held" [Lease] "1 while this process owns the partition, source system, partner or job, and 0 after it has handed it over";
    SpansDropped = Counter "civilhub_trace_spans_dropped_total" [] "Trace spans dropped because the collector did not accept them in time. Records are not affected";
    BuildInfo = Gauge "civilhub_build_info" [Version] "Always 1, with the version in the label";
    ResidentMemory = Gauge "process_resident_memory_bytes" [] "Resident memory of the process";
    OpenDescriptors = Gauge "process_open_fds" [] "Open file descriptors of the process";
    MostDescriptors = Gauge "process_max_fds" [] "Maximum number of file descriptors that the process may open";
    StartTime = Gauge "process_start_time_seconds" [] "Unix time in seconds at which the process started collecting metrics";
}

/// Returns a Markdown table of all metrics with their types, labels and help texts, for `docs/reference/metrics.md`.
pub fn table() -> String {
    let mut table = "| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n".to_owned();
    for metric in Metric::ALL {
        let spec = metric.spec();
        let labels: Vec<String> = spec.labels.iter().map(|label| format!("`{}`", label.name())).collect();
        table.push_str(&format!("| `{}` | {} | {} | {} |\n", spec.name, spec.kind.name(), labels.join(", "), spec.help));
    }
    table
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_well_formed_and_unique() {
        let names: BTreeSet<&str> = Metric::ALL.iter().map(|metric| metric.spec().name).collect();
        assert_eq!(names.len(), Metric::ALL.len());
        for metric in Metric::ALL {
            let spec = metric.spec();
            assert!(spec.name.starts_with("civilhub_") || spec.name.starts_with("process_"), "{}", spec.name);
            assert_eq!(spec.name.ends_with("_total"), spec.kind == Kind::Counter, "{}", spec.name);
            assert!(
                !spec.help.ends_with('.') && spec.help.starts_with(char::is_uppercase) || spec.help.starts_with('1'),
                "{}",
                spec.help
            );
        }
    }
}
