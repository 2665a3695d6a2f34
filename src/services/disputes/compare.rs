//! Decides whether another version of a record has a different value in the disputed field.
//!
//! The comparison uses keyed hashes of the field in the copies sent to receivers. Plain values can be compared across
//! receivers. Other forms can only be compared between copies sent to the same receiver:
//! - Different hashed or masked values prove a change.
//! - Equal hashed values prove that nothing changed, but equal masked values prove nothing.
//! - Coarse values (such as an age band) vary by date and encrypted values vary by delivery, so they prove nothing either
//!   way.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    DisputeStore, dotted,
    versions::{self, Recipient, Version},
};
use db::Error;
use model::{
    agreements::{
        Agreements,
        agreement::{Agreement, DisclosureMode},
        masking::{Form, may_be_made_in},
    },
    event::Event,
};

/// Keyed hashes of the disputed value as each receiver got it, plus the context needed to compare and withdraw it later.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DisputedValue {
    /// Hash of the plain value, if any receiver got it in plain form.
    pub plain: Option<String>,
    /// The disclosure form and the value's hash, by receiver.
    pub by: BTreeMap<String, (String, String)>,
    /// Lengths of the arrays that enclose the field. If a length changes, the disputed index may refer to a different
    /// element.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lists: Vec<usize>,
    /// Number of array elements that have the disputed value. If the count has not dropped, the elements may only have been
    /// reordered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub times: Option<usize>,
    /// Partition key of the disputed version, if it was the latest when the dispute was opened. It is encrypted because
    /// disputes are kept forever and only keys made by an adapter are hashes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<String>,
    /// The `id` under which the disputed event was delivered, if the dispute was opened by that id or by a delivery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivered_id: Option<String>,
}

/// The result of comparing a version with the disputed value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The value changed or was removed. Holds the new value's keyed hash, if known.
    Changed(String),
    Unchanged,
    /// No available copy can decide the comparison.
    Unknown,
    /// A copy that can decide the comparison is still being delivered.
    Pending,
}

/// The disputed field: a dispute ID and a JSON pointer into the record.
pub(super) struct Field<'a> {
    pub dispute: &'a str,
    pub pointer: &'a str,
}

impl Field<'_> {
    fn hash(&self, disputes: &DisputeStore, copy: &Event) -> String {
        disputes.hash(self.dispute, self.value(copy))
    }

    fn value<'a>(&self, copy: &'a Event) -> &'a Value {
        copy.data.record.pointer(self.pointer).unwrap_or(&Value::Null)
    }

    fn lists(&self, copy: &Event) -> Vec<usize> {
        let ancestors = self.pointer.match_indices('/').filter_map(|(at, _)| copy.data.record.pointer(&self.pointer[..at]));
        ancestors.filter_map(Value::as_array).map(Vec::len).collect()
    }

    /// Counts how many values of the disputed field in `copy`, across all elements of the enclosing arrays, have the keyed hash
    /// `hash`.
    fn count_matches(&self, disputes: &DisputeStore, copy: &Event, hash: &str) -> usize {
        let mut values = vec![&copy.data.record];
        for name in self.pointer.split('/').skip(1) {
            for value in std::mem::take(&mut values) {
                match value {
                    Value::Array(members) => values.extend(members),
                    other => values.extend(other.pointer(&format!("/{name}"))),
                }
            }
        }
        values.into_iter().filter(|value| disputes.hash(self.dispute, value) == hash).count()
    }

    /// Returns whether the disputed field in `copy`, a record as sent to a partner, is usable for comparison although the
    /// agreement may have changed since. It is not if the value cannot be in the agreement's current `form`, such as masked.
    /// Nor is it if `copy` lacks the field while other `copies` have it.
    fn is_usable_copy(&self, form: Form, copy: &Event, copies: &BTreeMap<String, Event>) -> bool {
        let is_added = self.value(copy).is_null() && copies.values().any(|other| !self.value(other).is_null());
        may_be_made_in(form, &dotted(self.pointer), self.value(copy)) && !is_added
    }

    /// Returns whether the disputed field is inside an array whose elements may have shifted in `copy`, so that a different
    /// value there proves no correction. That is the case if an enclosing array changed its length, or if the disputed value
    /// (with the hash `known`) still occurs at least as often as before.
    fn may_have_moved(&self, disputes: &DisputeStore, disputed: &DisputedValue, copy: &Event, known: Option<&String>) -> bool {
        let is_still_there =
            disputed.times.zip(known).is_some_and(|(times, known)| self.count_matches(disputes, copy, known) >= times);
        !disputed.lists.is_empty() && (self.lists(copy) != disputed.lists || is_still_there)
    }
}

/// Returns the form, such as plain, masked or hashed, in which the partner `to` gets the field at the JSON `pointer`. Returns
/// `None` if its agreement does not list the field.
pub(super) fn form(agreements: &Agreements, to: &Recipient, pointer: &str) -> Option<Form> {
    let partner = agreements.partner(&to.subscription)?;
    partner.agreements.iter().find(|agreement| agreement.id == to.agreement)?.fields.get(&dotted(pointer)).copied()
}

/// Returns the agreement under which a record was sent to a partner.
///
/// If that ID no longer exists, for example after a renewal, returns the agreements with the same dataset and purpose
/// instead. Agreements for single-case lookups are excluded, because they may disclose more.
pub(super) fn applicable_agreements<'a>(
    agreements: &'a Agreements,
    slug: &str,
    id: &str,
    dataset: &str,
    purpose: &str,
) -> Vec<&'a Agreement> {
    let Some(partner) = agreements.partner(slug) else { return Vec::new() };
    if let Some(own) = partner.agreements.iter().find(|one| one.id == id) {
        return vec![own];
    }
    let recorded = partner.agreements.iter().filter(|one| one.when == DisclosureMode::Recorded);
    recorded.filter(|one| one.dataset == dataset && one.purpose == purpose).collect()
}

/// Returns whether the partner `to` was sent the field at the JSON `pointer`. Checks `copy`, the record as it was sent, if that
/// is still stored, and otherwise the partner's agreement. Returns `true` if neither exists any more.
pub(super) fn receiver_has_field(agreements: &Agreements, to: &Recipient, pointer: &str, copy: Option<&Event>) -> bool {
    if let Some(copy) = copy {
        return copy.data.record.pointer(pointer).is_some();
    }
    let known = agreements.partner(&to.subscription).is_some_and(|one| one.agreements.iter().any(|one| one.id == to.agreement));
    !known || form(agreements, to, pointer).is_some()
}

/// Computes keyed hashes of the disputed field as each partner received it in `version`, so that later versions can be compared
/// with it. Reads the stored copies of the messages that were sent, and skips partners without a usable copy.
pub(super) async fn hash_disputed_value(
    disputes: &DisputeStore,
    agreements: &Agreements,
    field: &Field<'_>,
    version: &Version,
) -> Result<DisputedValue, Error> {
    let deliveries: Vec<String> = version.to.iter().map(Recipient::delivery).collect();
    let copies = versions::copies(disputes, &deliveries).await?;
    let mut disputed = DisputedValue::default();
    for to in &version.to {
        let Some((form, copy)) = form(agreements, to, field.pointer).zip(copies.get(&to.delivery())) else { continue };
        if !field.is_usable_copy(form, copy, &copies) {
            continue;
        }
        let hash = field.hash(disputes, copy);
        disputed.lists = field.lists(copy);
        if matches!(form, Form::Plain | Form::Screened | Form::Hashed) && !disputed.lists.is_empty() {
            disputed.times = Some(field.count_matches(disputes, copy, &hash)).filter(|times| *times > 0);
        }
        if form == Form::Plain {
            disputed.plain = Some(hash.clone());
        }
        disputed.by.insert(to.subscription.clone(), (form.as_str().to_owned(), hash));
    }
    Ok(disputed)
}

/// Checks whether the disputed field has changed in another `version` of the record, by comparing the copies sent to partners
/// with the hashes in `disputed`. A deletion counts as a change. If no copy settles it, returns `Pending` while a comparable
/// copy is still being delivered, and otherwise `Unknown`.
pub(super) async fn compare_version(
    disputes: &DisputeStore,
    agreements: &Agreements,
    field: &Field<'_>,
    disputed: &DisputedValue,
    version: &Version,
) -> Result<Verdict, Error> {
    if version.deleted {
        return Ok(Verdict::Changed(String::new()));
    }
    let deliveries: Vec<String> = version.to.iter().map(Recipient::delivery).collect();
    let copies = versions::copies(disputes, &deliveries).await?;
    let receipts = versions::receipts(&disputes.store, &deliveries).await?;
    let discarded = dead_letters::repository::discarded_subscriptions(&disputes.store, &version.event_id).await?;
    let (mut same, mut pending) = (false, false);
    for to in &version.to {
        let Some(form) = form(agreements, to, field.pointer) else { continue };
        let delivery = to.delivery();
        let Some(copy) = copies.get(&delivery) else {
            pending |= comparable(disputed, form, to)
                && !to.is_proven
                && !receipts.contains_key(&delivery)
                && !discarded.contains(&to.subscription);
            continue;
        };
        let is_deleted = copy.is_deletion();
        if !is_deleted && !field.is_usable_copy(form, copy, &copies) {
            continue;
        }
        let known =
            disputed.plain.as_ref().filter(|_| form == Form::Plain).or_else(|| Some(&disputed.by.get(&to.subscription)?.1));
        match copy_differs(disputed, form, to, is_deleted, &field.hash(disputes, copy)) {
            Some(true) if !is_deleted && field.may_have_moved(disputes, disputed, copy, known) => {}
            Some(true) => {
                return Ok(Verdict::Changed(if form == Form::Plain { field.hash(disputes, copy) } else { String::new() }));
            }
            Some(false) => same = true,
            None => {}
        }
    }
    Ok(if same {
        Verdict::Unchanged
    } else if pending {
        Verdict::Pending
    } else {
        Verdict::Unknown
    })
}

/// Returns whether a copy sent to the partner `to`, with the field disclosed as `form`, could be compared with the stored
/// hashes of the disputed value.
fn comparable(disputed: &DisputedValue, form: Form, to: &Recipient) -> bool {
    form == Form::Plain && disputed.plain.is_some()
        || matches!(form, Form::Plain | Form::Screened | Form::Masked | Form::Hashed)
            && disputed.by.get(&to.subscription).is_some_and(|(known, _)| known == form.as_str())
}

/// Returns whether a copy sent to the partner `to` differs from the disputed value, or `None` if it is inconclusive. `hash` is
/// the keyed hash of the copy's field, disclosed as `form`. A `deleted` copy always differs.
fn copy_differs(disputed: &DisputedValue, form: Form, to: &Recipient, deleted: bool, hash: &str) -> Option<bool> {
    if deleted {
        return Some(true);
    }
    if form == Form::Plain
        && let Some(plain) = &disputed.plain
    {
        return Some(plain != hash);
    }
    let (_, known) = disputed.by.get(&to.subscription).filter(|(known, _)| known == form.as_str())?;
    match form {
        Form::Encrypted | Form::Coarse => None,
        _ if known != hash => Some(true),
        Form::Plain | Form::Screened | Form::Hashed => Some(false),
        Form::Masked => None,
    }
}
