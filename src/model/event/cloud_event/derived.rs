//! Values derived from an event's attributes: object id, system, dataset, division, routing key and serialized form.

use std::borrow::Cow;

use serde::Serialize;
use serde_json::{Value, json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{BACKFILL, Event, Op};
use crate::{
    china::{date, division},
    clock,
    event::id::{Dataset, System, bytes_of, first_version, object_of},
};

impl Event {
    /// Fills in two fields of a `person` record: sets `source_refs` to the event's source system and record key, and sets
    /// `alive` to true if it is missing.
    pub fn complete_person(&mut self) {
        let source = json!([{ "system": self.system_name(), "key": self.subject }]);
        if let Some(record) = self.data.record.as_object_mut() {
            record.entry("alive").or_insert(Value::Bool(true));
            record.insert("source_refs".to_owned(), source);
        }
    }

    /// Returns whether the event is a bank's result for an assistance payment: status `PAID` or `RETURNED`, with the bank's
    /// `return_code` and without `sent_at`.
    ///
    /// This excludes the paying system's own row, which may be sent again after a return and then makes that return stale.
    pub fn is_bank_answer(&self) -> bool {
        let (record, remarks) = (&self.data.record, &self.data.quality);
        self.dataset_name() == "assistance-payment"
            && self.op() == Some(Op::Upsert)
            && matches!(record["status"].as_str(), Some("PAID" | "RETURNED"))
            && record["return_code"].is_string()
            && record["sent_at"].is_null()
            && remarks.iter().all(|remark| remark.field != "return_code")
    }
}

impl<R> Event<R> {
    /// Returns the id that all versions of this event's source record share, derived from the system, the schema and the record
    /// key.
    pub fn object_id(&self) -> String {
        object_of(self.id.as_str(), &self.source, &self.object_schema(), &self.subject)
    }

    /// Returns the schema name from which the source record's stable id is derived. That is `dataschema`, or version 1 of it if
    /// the event's `widens` flag is set. A version that only widens version 1 thus keeps the same record ids.
    pub fn object_schema(&self) -> Cow<'_, str> {
        if self.widens { first_version(&self.dataschema) } else { Cow::Borrowed(self.dataschema.as_str()) }
    }

    /// Returns the slug of the source system.
    pub fn system(&self) -> System {
        System::from(self.system_name())
    }

    /// Returns the slug of the source system without allocating.
    pub fn system_name(&self) -> &str {
        self.source.strip_prefix("/systems/").unwrap_or(&self.source)
    }

    /// Returns the name under which reconciliation counts this event: its source system, or [`BACKFILL`], because a backfilled
    /// record is not a change in its system.
    pub fn account(&self) -> &str {
        if self.backfill.is_some() { BACKFILL } else { self.system_name() }
    }

    /// Returns the partner slug and the agreement id that a backfill event is for, or `None` for other events. An empty
    /// agreement id means any.
    pub fn backfill_target(&self) -> Option<(&str, &str)> {
        self.backfill.as_deref()?.split_once('/')?.1.split_once('/')
    }

    pub fn dataset(&self) -> Dataset {
        Dataset::from(self.dataset_name())
    }

    /// Returns the dataset name without allocating.
    pub fn dataset_name(&self) -> &str {
        self.kind.rsplit_once('.').map_or(self.kind.as_str(), |(dataset, _)| dataset)
    }

    /// Returns `<operation>:<content hash>`, which identifies the content of this version. The operation is included because
    /// a delete may carry the record that it deletes.
    pub fn content_key(&self) -> String {
        [self.op().map_or("event", Op::as_str), ":", self.contenthash.as_str()].concat()
    }

    /// Returns the event time in China Standard Time.
    ///
    /// The router accepts any string as `time`. A time without a zone is taken as China time. An unparsable time falls back
    /// to `bookdate`, which stays the same on redelivery.
    pub fn moment(&self) -> OffsetDateTime {
        let stated = OffsetDateTime::parse(&self.time, &Rfc3339).ok().or_else(|| date::cn_time(&self.time).ok());
        stated.or_else(|| date::cn_time(&self.bookdate).ok()).map_or_else(clock::now, clock::in_china)
    }

    /// Returns `time` if it is valid RFC 3339, or else the formatted [moment](Self::moment). Receivers' libraries accept only
    /// RFC 3339.
    pub fn standard_time(&self) -> String {
        if OffsetDateTime::parse(&self.time, &Rfc3339).is_ok() { self.time.clone() } else { clock::rfc3339(self.moment()) }
    }

    /// Returns the day of the event's [time](Self::moment) in China, as `yyyy-mm-dd`.
    pub fn day(&self) -> String {
        clock::iso_date(self.moment().date())
    }

    /// Returns the administrative division code as a number. Returns 0 if it is invalid, and for a delete, which often lacks
    /// the division.
    pub fn area(&self) -> i64 {
        if self.is_deletion() { 0 } else { self.division.parse().unwrap_or(0) }
    }

    /// Returns whether the event puts its record in another [division](Self::area) than `previous`, so that other partners and
    /// offices may need it. A change to an ancestor, such as from a village to its county, is only less precise and gives
    /// `false`. So does an unknown code (0) on either side.
    pub fn moves_from(&self, previous: i64) -> bool {
        let area = self.area();
        let level = [10_000_000_000, 100_000_000, 1_000_000, 1_000].into_iter().find(|level| area % level == 0).unwrap_or(1);
        previous != 0 && area != 0 && area / level != previous / level
    }

    /// Returns whether this event is a delete from a county other than the one that the record is now in. `area` and `sequence`
    /// are the [division code](Self::area) and version number of the stored version.
    ///
    /// The delete must have the same sequence, as when a person who moves is deleted in the old county. Any other delete may
    /// follow a move that the hub has not seen. It counts only with the remark `deleted-in-its-county`, from a source that
    /// keeps counties separate.
    pub fn is_delete_in_other_county(&self, area: i64, sequence: i64) -> bool {
        // A county whose code has changed is still the same county.
        let newest = |county: i64| division::stem_in(&county.to_string(), i32::MAX).to_owned();
        let county = self.division.get(..6).and_then(|digits| digits.parse::<i64>().ok()).unwrap_or(0);
        let is_of_its_county = || {
            self.data.quality.iter().any(|remark| remark.rule == "deleted-in-its-county")
                && newest(county) != newest(area / 1_000_000)
        };
        let are_counties = [county, area / 1_000_000].iter().all(|code| code % 100 != 0);
        self.is_deletion() && are_counties && county != area / 1_000_000 && (self.sequence == sequence || is_of_its_county())
    }

    pub fn op(&self) -> Option<Op> {
        self.kind.rsplit_once('.').and_then(|(_, op)| Op::parse(op))
    }

    pub fn is_deletion(&self) -> bool {
        self.op() == Some(Op::Delete)
    }

    /// Routing key on the bus: `<dataset>.<county>.<op>`.
    pub fn routing_key(&self) -> String {
        let county = self.division.get(..6).unwrap_or("000000");
        let (dataset, op) = self.kind.rsplit_once('.').unwrap_or((&self.kind, "event"));
        [dataset, county, op].join(".")
    }

    /// Serializes the event as structured-mode JSON.
    pub fn to_bytes(&self) -> Vec<u8>
    where
        R: Serialize,
    {
        bytes_of(self)
    }
}
