//! What follows from the attributes of an event: its object, system, dataset and area, and its form on the bus.

use std::borrow::Cow;

use serde::Serialize;
use serde_json::{Value, json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{BACKFILL, Event, Op};
use crate::{
    clock,
    domain::{date, division},
    envelope::id::{Dataset, System, bytes_of, first_version, object_of},
};

impl Event {
    /// Gives a record of `person` those of the router's fields that follow from the event alone.
    pub fn complete_person(&mut self) {
        let source = json!([{ "system": self.system_name(), "key": self.subject }]);
        if let Some(record) = self.data.record.as_object_mut() {
            record.entry("alive").or_insert(Value::Bool(true));
            record.insert("source_refs".to_owned(), source);
        }
    }

    /// Whether it is a bank's answer to a line of a payroll. The payer's own row is none: that may be sent anew after a return, and
    /// then the return is old news. It knows when it was sent, or not what the bank said.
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
    /// Identity of the source object that it speaks of.
    pub fn object_id(&self) -> String {
        object_of(self.id.as_str(), &self.source, &self.object_schema(), &self.subject)
    }

    /// The schema that names its object.
    pub fn object_schema(&self) -> Cow<'_, str> {
        if self.widens { first_version(&self.dataschema) } else { Cow::Borrowed(self.dataschema.as_str()) }
    }

    /// Slug of the system that said this.
    pub fn system(&self) -> System {
        System::from(self.system_name())
    }

    /// The same without a copy.
    pub fn system_name(&self) -> &str {
        self.source.strip_prefix("/systems/").unwrap_or(&self.source)
    }

    /// The line of the books that counts it: what one receiver gets late is no news of its system.
    pub fn account(&self) -> &str {
        if self.backfill.is_some() { BACKFILL } else { self.system_name() }
    }

    /// The partner that gets it late, and the agreement by which it does; empty for any.
    pub fn late_for(&self) -> Option<(&str, &str)> {
        self.backfill.as_deref()?.split_once('/')?.1.split_once('/')
    }

    pub fn dataset(&self) -> Dataset {
        Dataset::from(self.dataset_name())
    }

    /// The same without a copy.
    pub fn dataset_name(&self) -> &str {
        self.kind.rsplit_once('.').map_or(self.kind.as_str(), |(dataset, _)| dataset)
    }

    /// What it says of its object: operation and content. A deletion may carry the very record that it deletes.
    pub fn said(&self) -> String {
        [self.op().map_or("event", Op::as_str), ":", self.contenthash.as_str()].concat()
    }

    /// When it happened, on the hub's clock. The router takes any text for `time`: one without a zone is of China, and for one
    /// that is no time the day of the books stands in, which is the same when the event comes again.
    pub fn moment(&self) -> OffsetDateTime {
        let told = OffsetDateTime::parse(&self.time, &Rfc3339).ok().or_else(|| date::cn_time(&self.time).ok());
        told.or_else(|| date::cn_time(&self.bookdate).ok()).map_or_else(clock::now, clock::in_china)
    }

    /// Its `time` for a receiver, whose library takes RFC 3339 alone: as it was told, or else its [moment](Self::moment).
    pub fn standard_time(&self) -> String {
        if OffsetDateTime::parse(&self.time, &Rfc3339).is_ok() { self.time.clone() } else { clock::rfc3339(self.moment()) }
    }

    /// The day of its [moment](Self::moment), `yyyy-mm-dd`.
    pub fn day(&self) -> String {
        clock::iso_date(self.moment().date())
    }

    /// Its division as a number; 0 of a deletion, which often does not know it.
    pub fn area(&self) -> i64 {
        if self.is_deletion() { 0 } else { self.division.parse().unwrap_or(0) }
    }

    /// Whether it puts its object into another [area](Self::area) than a word before it: other partners and offices may have to get
    /// it. A division around the one before is what a source says that knows no better.
    pub fn moves_from(&self, before: i64) -> bool {
        let area = self.area();
        let level = [10_000_000_000, 100_000_000, 1_000_000, 1_000].into_iter().find(|level| area % level == 0).unwrap_or(1);
        before != 0 && area != 0 && area / level != before / level
    }

    /// Whether it is a deletion in another county than the [area](Self::area) of a word with this sequence. Who moves is struck off
    /// there in the same moment; a later one may follow a move that nobody has seen, unless its source keeps the counties apart.
    pub fn is_struck_off_beside(&self, area: i64, sequence: i64) -> bool {
        // A county that has got another code is the same one.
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

    /// The structured-mode JSON bytes.
    pub fn to_bytes(&self) -> Vec<u8>
    where
        R: Serialize,
    {
        bytes_of(self)
    }
}
