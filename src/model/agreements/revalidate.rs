//! Revalidates a queued copy before delivery, because its agreement may have expired or changed while it waited in a queue or
//! mailbox.
//!
//! A copy records its purpose but not its agreement, and a partner may have several agreements per purpose. So every expired
//! agreement that could have produced the copy needs a current one that allows as much. Fields that no current agreement
//! allows are removed.

use serde::Serialize;
use serde_json::Value;
use time::Date;

use super::{
    Agreements,
    agreement::{Agreement, DisclosureMode, fits},
    masking::{self, FieldKind, Form},
    outgoing::truncate_division,
};
use crate::{
    china::division,
    clock,
    event::{ContentHash, Event, Op, SubscriptionId},
};
use errors::{Code, Fault};

/// The agreement expired or was narrowed while the delivery was waiting.
pub const AGREEMENT_ENDED: Code = Code::new(5115);

impl Agreements {
    /// Checks whether `copy`, an event queued for a partner, may still be delivered under the agreements valid on `today`.
    /// Returns `None` to deliver it unchanged, a copy with less data to deliver instead, or an [`AGREEMENT_ENDED`] error.
    pub fn permit<R: Serialize + Clone>(
        &self,
        subscription: &SubscriptionId,
        copy: &Event<R>,
        today: Date,
    ) -> Result<Option<Event>, Fault> {
        let Some(partner) = self.partner(subscription.as_str()) else { return Ok(None) };
        revalidate_copy(&partner.agreements, copy, today).ok_or_else(|| {
            Fault::new(AGREEMENT_ENDED, "the agreement expired or was narrowed while the delivery was queued").hint(
                "to deliver it, renew or widen an agreement with the same purpose, then run `civilhub dead replay`. \
                     Otherwise discard it",
            )
        })
    }

    /// Returns whether the partner `slug` exists but may not receive asset verification queries from this administrative
    /// division, because no `asset-query` agreement valid on `today` covers it.
    pub fn excludes_queries(&self, slug: &str, division: &str, today: Date) -> bool {
        let covers = |one: &Agreement| {
            one.dataset == "asset-query"
                && one.is_valid(today)
                && one.divisions.iter().any(|digits| division.starts_with(digits.as_str()))
        };
        self.partner(slug).is_some_and(|partner| !partner.agreements.iter().any(covers))
    }
}

/// Checks an event queued for a partner against `all` its agreements as of `today`. Returns `None` if the event must not be
/// delivered, `Some(None)` to deliver it unchanged, or a copy without the data that is no longer allowed.
fn revalidate_copy<R: Serialize + Clone>(all: &[Agreement], copy: &Event<R>, today: Date) -> Option<Option<Event>> {
    let dataset = copy.dataset_name();
    let candidates = all.iter().filter(|one| one.dataset == dataset && Some(one.purpose.as_str()) == copy.purpose.as_deref());
    if !matches!(copy.op(), Some(Op::Upsert | Op::Event)) {
        // A delete, or a hub event such as a merge, is delivered even if its agreement was removed from the file.
        let is_removed = candidates.clone().next().is_none();
        let in_force: Vec<&Agreement> = candidates.filter(|one| one.is_valid(today)).collect();
        return match copy.op() {
            Some(Op::Delete) if is_removed => {
                let others = all.iter().filter(|one| one.dataset == dataset && one.is_valid(today)).collect();
                Some(narrowed(others, copy, record_value(copy)).unwrap_or_else(|| without_fields(copy)))
            }
            _ if is_removed => Some(None),
            Some(Op::Delete) => narrowed(in_force, copy, record_value(copy)),
            _ => (!in_force.is_empty()).then_some(None),
        };
    }
    let record = record_value(copy);
    // Permission to look up one case does not cover records that were pushed.
    let candidates = candidates.filter(|one| one.when == DisclosureMode::Recorded || is_on_request(copy));
    // Trailing zeros can be the result of truncation only as far as one of the agreements truncates the code.
    let min_digits = candidates.clone().map(|one| one.division_digits).min().unwrap_or_default();
    let may_cover = |digits: &String| {
        copy.division.starts_with(digits.get(..min_digits).unwrap_or(digits)) && may_be_below(&copy.division, digits)
    };
    let candidates = candidates.filter(|one| one.divisions.iter().any(may_cover));
    let in_force: Vec<&Agreement> =
        candidates.clone().filter(|one| one.is_valid(today) && one.may_want(&record) && one.may_own(&record)).collect();
    // No copy is made before the day on which its row was read, so earlier agreements are irrelevant.
    let mut ended = candidates.filter(|one| one.valid_to < today && clock::iso_date(one.valid_to) >= copy.bookdate);
    let is_continued = |ended: &Agreement| {
        !ended.may_have_made(&record) || in_force.iter().any(|next| next.continues(ended, &copy.division, &record))
    };
    if ended.all(is_continued) { narrowed(in_force, copy, record) } else { None }
}

/// Returns whether an event built for a partner falls under an on-request agreement, because it is a verification query or an
/// update of a service request.
fn is_on_request<R>(copy: &Event<R>) -> bool {
    copy.dataset_name() == "asset-query" || copy.system_name() == "community-services"
}

fn record_value<R: Serialize>(copy: &Event<R>) -> Value {
    serde_json::to_value(&copy.data.record).unwrap_or_default()
}

/// Returns a partner's delete event with its record emptied, so that only `subject` identifies it. Returns `None` if the record
/// is already empty.
fn without_fields<R: Serialize + Clone>(copy: &Event<R>) -> Option<Event> {
    let nothing = Value::Object(serde_json::Map::new());
    let contenthash = ContentHash::of(&nothing);
    (record_value(copy) != nothing).then(|| Event { contenthash, ..copy.clone().with_record(nothing) })
}

/// Removes from a queued partner event `copy` the data that the agreements `in_force` no longer allow. `record` is its record
/// as JSON. The agreement that removes the fewest fields is used.
///
/// Returns `Some(Some(event))` with the reduced event, `Some(None)` if nothing needs removing, or `None` if `in_force` is
/// empty.
fn narrowed<R: Serialize + Clone>(in_force: Vec<&Agreement>, copy: &Event<R>, mut record: Value) -> Option<Option<Event>> {
    let mut narrowed = Vec::new();
    for agreement in in_force {
        let withheld = agreement.plan.narrow(&mut record);
        if withheld.is_empty() && agreement.discloses_full_division(&copy.division) {
            return Some(None);
        }
        narrowed.push((agreement, withheld, std::mem::replace(&mut record, record_value(copy))));
    }
    // Assume that the agreement which removes the fewest fields produced the copy.
    let (agreement, withheld, record) = narrowed.into_iter().min_by_key(|(_, withheld, _)| withheld.len())?;
    let mut copy = copy.clone().with_record(record);
    copy.data.quality.retain(|quality| agreement.plan.shows(&quality.field, &withheld));
    copy.division = truncate_division(&copy.division, agreement.division_digits);
    copy.contenthash = ContentHash::of(&copy.data.record);
    Some(Some(copy))
}

/// Returns whether the division `code`, whose last digits may have been replaced with zeros, could lie in the area with the
/// prefix `digits`. For example, `220100000000` may lie in `220102`, but not in `2202`.
fn may_be_below(code: &str, digits: &str) -> bool {
    code.starts_with(digits) || digits.starts_with(division::stem(code))
}

impl Agreement {
    fn may_have_made(&self, record: &Value) -> bool {
        let is_listed = |name: &String| self.fields.keys().any(|path| path.split('.').next() == Some(name));
        record.as_object().is_none_or(|fields| fields.keys().all(is_listed)) && self.may_want(record)
    }

    /// Returns whether nothing in `record`, as already built for a partner, contradicts this agreement's `where` filter.
    fn may_want(&self, record: &Value) -> bool {
        self.filter.iter().all(|wanted| self.shows(record, wanted) != Some(false))
    }

    /// Returns whether `record`, already built for a partner, may still pass the agreement's `own` filter, which limits
    /// delivery to the partner's institution codes. Returns `false` only if that field visibly matches none of the current
    /// codes, as after a code was removed from the partner file.
    fn may_own(&self, record: &Value) -> bool {
        let may_hold = |field: &String, code: &str| self.shows(record, &(field.clone(), Value::from(code))) != Some(false);
        self.own.as_ref().is_none_or(|field| self.codes.iter().any(|code| may_hold(field, code)))
    }

    fn discloses_full_division(&self, division: &str) -> bool {
        division.bytes().skip(self.division_digits).all(|digit| digit == b'0')
    }

    /// Returns whether `record`, as built for a partner under this agreement, has `value` in `field`. Returns `None` if the
    /// field is absent or not shown in plain form.
    fn shows(&self, record: &Value, (field, value): &(String, Value)) -> Option<bool> {
        // The copy may have been made when the field had another form.
        let is_disguised = || {
            let found = field.split('.').try_fold(record, |found, name| found.get(name)).filter(|found| found.is_string());
            found.is_some_and(|found| {
                [Form::Masked, Form::Hashed, Form::Encrypted]
                    .iter()
                    .any(|form| masking::looks_like(*form, FieldKind::of(field), found))
            })
        };
        fits(record, field, value).filter(|fits| self.fields.get(field) == Some(&Form::Plain) && (*fits || !is_disguised()))
    }

    /// Returns whether this agreement certainly covers a record that was queued under the expired agreement `ended`, and
    /// discloses at least as much of it. `code` is the queued event's division code.
    fn continues(&self, ended: &Self, code: &str, record: &Value) -> bool {
        let covers = |prefix: &str| self.divisions.iter().any(|digits| prefix.starts_with(digits.as_str()));
        let mut divisions = ended.divisions.iter().filter(|digits| may_be_below(code, digits));
        let is_covered = covers(code.get(..ended.division_digits).unwrap_or(code)) || divisions.all(|digits| covers(digits));
        let is_wanted = |wanted| ended.filter.contains(wanted) || ended.shows(record, wanted) == Some(true);
        let mut shown = ended.fields.iter().filter(|(field, _)| fits(record, field, &Value::Null).is_some());
        is_covered
            && self.division_digits >= ended.division_digits
            && (self.own.is_none() || self.own == ended.own)
            && self.filter.iter().all(is_wanted)
            && shown.all(|(field, form)| self.fields.get(field).is_some_and(|current| current == form || *current == Form::Plain))
    }
}
