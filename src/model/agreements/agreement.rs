//! Data-sharing agreements ([`Agreement`]) and the rules for which events they apply to.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use time::Date;

use super::{masking::Form, plan::ProjectionPlan, subjects::Concealment};
use crate::{clock, event::Event};

/// A data-sharing agreement: a partner may receive certain fields of one dataset for one purpose.
#[derive(Debug, Clone)]
pub struct Agreement {
    /// The id, unique within the partner. Recorded in the ledger with every disclosure.
    pub id: String,
    /// The canonical dataset.
    pub dataset: String,
    /// What the partner may use the data for.
    pub purpose: String,
    /// The law, rule or contract that allows it.
    pub legal_basis: String,
    /// The first day of validity.
    pub valid_from: Date,
    /// The last day of validity.
    pub valid_to: Date,
    /// Whether records are pushed as they arrive or disclosed only on request.
    pub when: DisclosureMode,
    /// Whether a request must cite an authorisation from the person concerned.
    pub authorisation: bool,
    /// The query kinds that the authorisation must all cover. If empty, any authorisation is accepted.
    pub scope: Vec<String>,
    /// Whether the partner is notified when a record it received leaves the agreement. It then receives no other deletes.
    pub withdraw: bool,
    /// The maximum number of person lookups per day.
    pub questions_per_day: u32,
    /// The field that must hold one of the partner's own codes.
    pub own: Option<String>,
    /// The partner's own codes.
    pub(super) codes: Vec<String>,
    /// The number of digits kept in the delivered `division` attribute: 2, 4, 6, 9 or 12.
    pub division_digits: usize,
    /// The prefixes of the covered division codes. Never empty.
    pub divisions: Vec<String>,
    /// Fields of the record that must have these values.
    pub filter: Vec<(String, Value)>,
    /// The disclosure form of each listed field, by dotted name.
    pub fields: BTreeMap<String, Form>,
    pub(super) plan: ProjectionPlan,
    /// Set if the partner receives pseudonyms instead of the source's keys.
    pub(super) concealment: Option<Concealment>,
    /// Whether all listed fields exist in version 1 of the dataset and are unchanged in later versions.
    pub(super) fits_first_version: bool,
}

/// When data is disclosed under an agreement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DisclosureMode {
    /// Every matching record is pushed to the partner.
    Recorded,
    /// Nothing is pushed. The agreement defines the fields that an exchange or a signed request may disclose.
    Requested,
}

impl DisclosureMode {
    /// Returns the mode's name as written in partner files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Recorded => "recorded",
            Self::Requested => "requested",
        }
    }
}

/// The days before expiry at which a warning is raised.
pub const WARNINGS: [i64; 3] = [30, 7, 1];

/// Why an agreement does or does not apply to an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgreementVerdict {
    /// The event is delivered under this agreement.
    Applies,
    /// The agreement covers another dataset.
    OtherDataset,
    /// The agreement is not valid yet.
    NotYetValid,
    /// The agreement has expired.
    Expired,
    /// The event belongs to a division it does not cover.
    OtherDivision,
    /// A field of `where` has another value.
    FilteredOut,
    /// The field named by `own` holds none of the partner's codes.
    NotOwn,
    /// The agreement matches, but discloses data only to an exchange or a signed request.
    OnRequest,
    /// An earlier agreement of the same partner applies.
    Preceded,
}

impl AgreementVerdict {
    /// Returns a readable reason that completes "nothing is delivered under this agreement, because …".
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Applies => "it applies",
            Self::OtherDataset => "it covers another dataset",
            Self::NotYetValid => "it is not valid yet",
            Self::Expired => "it has expired",
            Self::OtherDivision => "the record belongs to a division it does not cover",
            Self::FilteredOut => "a field of `where` has another value",
            Self::NotOwn => "the record is not the partner's own",
            Self::OnRequest => "it discloses data only on request",
            Self::Preceded => "an earlier agreement of the partner applies",
        }
    }
}

impl Agreement {
    /// Returns the days until expiry: 0 on the last valid day, negative afterwards.
    pub fn days_left(&self, today: Date) -> i64 {
        (self.valid_to - today).whole_days()
    }

    /// Returns whether the agreement is in force on `today`.
    pub fn is_valid(&self, today: Date) -> bool {
        self.valid_from <= today && today <= self.valid_to
    }

    /// Returns the expiry warning threshold that has been reached (30, 7 or 1 days), if any.
    pub fn warning(&self, today: Date) -> Option<i64> {
        let left = self.days_left(today);
        WARNINGS.into_iter().rev().find(|step| (0..=*step).contains(&left))
    }

    /// Returns the agreement's terms and its validity on `today` as JSON, for the partner API and the command line.
    pub fn status_json(&self, today: Date) -> Value {
        json!({
            "id": self.id,
            "dataset": self.dataset,
            "purpose": self.purpose,
            "legal_basis": self.legal_basis,
            "when": self.when.as_str(),
            "valid_from": clock::iso_date(self.valid_from),
            "valid_to": clock::iso_date(self.valid_to),
            "in_force": self.is_valid(today),
            "days_left": self.days_left(today),
            "divisions": self.divisions,
            "fields": self.fields.iter().map(|(field, form)| (field, form.as_str())).collect::<BTreeMap<_, _>>(),
        })
    }

    /// Decides whether the event may be delivered under this agreement on `today`, and if not, why.
    ///
    /// A delete event often has only its key, so a field of the `where` filter that it lacks counts as a match. A partner that
    /// keeps a deleted record is worse than one that receives an unknown key.
    pub fn evaluate(&self, event: &Event, today: Date) -> AgreementVerdict {
        self.evaluate_partial(event, event.is_deletion(), today)
    }

    /// Decides whether the event may be delivered under this agreement on `today`. If `partial` is set, a `where` or `own`
    /// filter field that the record lacks counts as a match.
    pub(super) fn evaluate_partial(&self, event: &Event, partial: bool, today: Date) -> AgreementVerdict {
        if event.dataset_name() != self.dataset {
            AgreementVerdict::OtherDataset
        } else if today < self.valid_from {
            AgreementVerdict::NotYetValid
        } else if today > self.valid_to {
            AgreementVerdict::Expired
        } else if !self.divisions.iter().any(|prefix| event.division.starts_with(prefix.as_str())) {
            AgreementVerdict::OtherDivision
        } else if !self.filter.iter().all(|(field, wanted)| admits(&event.data.record, field, wanted, partial)) {
            AgreementVerdict::FilteredOut
        } else if !self.is_own(&event.data.record, partial) {
            AgreementVerdict::NotOwn
        } else if self.when == DisclosureMode::Requested {
            AgreementVerdict::OnRequest
        } else {
            AgreementVerdict::Applies
        }
    }

    /// Returns whether a delete event, already known to match this agreement, matches only because a field in the agreement's
    /// record filters (`where` or `own`) is null. The field may always have been null, so this alone is no reason to notify a
    /// partner.
    pub(super) fn matches_only_by_null(&self, deletion: &Event) -> bool {
        let record = &deletion.data.record;
        let differs = |field: &str, wanted: &Value| fits(record, field, wanted) == Some(false);
        let is_foreign = |field: &String| self.codes.iter().all(|code| differs(field, &Value::from(code.as_str())));
        self.filter.iter().any(|(field, wanted)| differs(field, wanted)) || self.own.as_ref().is_some_and(is_foreign)
    }

    fn is_own(&self, record: &Value, partial: bool) -> bool {
        let Some(field) = &self.own else { return true };
        self.codes.iter().any(|code| admits(record, field, &Value::from(code.as_str()), partial))
    }
}

/// Returns whether the record's dotted `field` has the `wanted` value. If `partial` is set, a missing or null field matches
/// too.
fn admits(record: &Value, field: &str, wanted: &Value, partial: bool) -> bool {
    fits(record, field, wanted) == Some(true) || partial && !has_value(record, field)
}

/// Returns whether the record has a non-null value for the field. Null counts as absent, because tables of deletions have
/// null in their non-key columns.
fn has_value(record: &Value, field: &str) -> bool {
    match (record, field.split_once('.')) {
        (Value::Array(items), _) => items.iter().any(|item| has_value(item, field)),
        (_, Some((head, rest))) => has_value(&record[head], rest),
        (_, None) => !record[field].is_null(),
    }
}

/// Compares two values, treating `1.0` as equal to the integer 1, as JSON Schema does.
fn is_same(value: &Value, wanted: &Value) -> bool {
    value == wanted || value.is_f64() && wanted.is_i64() && value.to_string().strip_suffix(".0") == Some(&wanted.to_string())
}

/// Returns whether a dotted field, or any element of a list, equals `wanted`. Returns `None` if the record lacks the field.
pub(super) fn fits(record: &Value, field: &str, wanted: &Value) -> Option<bool> {
    if let Value::Array(items) = record {
        return items.iter().filter_map(|item| fits(item, field, wanted)).reduce(|a, b| a || b);
    }
    let (head, rest) = field.split_once('.').map_or((field, None), |(head, rest)| (head, Some(rest)));
    let value = record.get(head)?;
    match (rest, value) {
        (Some(rest), inner) => fits(inner, rest, wanted),
        (None, Value::Array(items)) => Some(items.iter().any(|item| is_same(item, wanted))),
        (None, value) => Some(is_same(value, wanted)),
    }
}
