//! Withdrawals: a partner receives a delete when a record that it was sent leaves its agreement, and no deletes of other
//! records.
//!
//! With `withdraw = false`, this applies only to a delete that matches through a null field. The router tracks which partner
//! was sent which record.

use serde_json::Value;
use time::Date;

use super::{
    Agreements, Outgoing,
    agreement::{Agreement, AgreementVerdict},
    keys::PartnerKeys,
    outgoing::project,
};
use crate::{
    china::division,
    event::{Event, Op},
};

impl Agreements {
    /// Returns whether any agreement has `withdraw` set, so that its partner gets a delete when a record leaves the agreement.
    pub fn withdraws(&self) -> bool {
        self.partners.iter().flat_map(|partner| &partner.agreements).any(|agreement| agreement.withdraw)
    }

    /// Returns whether the agreement under which `copy` is delivered has `withdraw` set, so that the partner gets a delete when
    /// the record leaves it.
    pub fn withdraws_under(&self, copy: &Outgoing) -> bool {
        self.of(copy.subscription.as_str()).any(|agreement| agreement.withdraw && agreement.id == copy.agreement)
    }

    /// Returns whether the event is a delete that matches the agreements of the partner `slug` only because fields of their
    /// filters are null.
    pub fn fits_by_null(&self, slug: &str, event: &Event, today: Date) -> bool {
        let mut applying =
            self.of(slug).filter(|agreement| agreement.evaluate(event, today) == AgreementVerdict::Applies).peekable();
        event.is_deletion() && applying.peek().is_some() && applying.all(|agreement| agreement.matches_only_by_null(event))
    }

    /// Returns the slugs of the partners that must not hold the event's record any more, because it was deleted or has left
    /// their agreements. Each receives a delete only if it was sent the record.
    pub fn withdrawal_candidates(&self, event: &Event, today: Date) -> Vec<&str> {
        let mut candidates = Vec::new();
        for (index, numbers) in self.by_dataset.get(event.dataset_name()).into_iter().flatten() {
            let partner = &self.partners[*index];
            let mut agreements = numbers.iter().map(|number| &partner.agreements[*number]);
            let withdraws = agreements.clone().any(|agreement| agreement.withdraw);
            let is_candidate = match event.op() {
                Some(Op::Delete) if agreements.clone().any(|agreement| sends_everything(agreement, event, today)) => false,
                Some(Op::Delete) => withdraws || self.fits_by_null(&partner.slug, event, today),
                Some(Op::Upsert) => {
                    withdraws && !agreements.any(|agreement| agreement.evaluate(event, today) == AgreementVerdict::Applies)
                }
                _ => false,
            };
            candidates.extend(is_candidate.then_some(partner.slug.as_str()));
        }
        candidates
    }

    /// Returns whether a stored record `version` may be covered on `today` by an agreement of the partner `slug` that has
    /// `withdraw` set (the partner gets a delete when a record leaves it). Missing filter fields count as matching, because a
    /// stored version lacks the fields that the router fills in.
    pub fn may_cover(&self, slug: &str, version: &Event, today: Date) -> bool {
        self.of(slug)
            .any(|agreement| agreement.withdraw && agreement.evaluate_partial(version, true, today) == AgreementVerdict::Applies)
    }

    /// Builds the delete event that withdraws a record which the partner `slug` received for `purpose`. Returns `None` unless
    /// the matching agreement's `withdraw` flag asks for such deletes.
    ///
    /// `under` is the id of the agreement that covered the original delivery. It is tried first, because a delete that lacks a
    /// filter field matches the `where` filter of any agreement.
    pub fn withdrawal(&self, slug: &str, under: &str, purpose: &str, deletion: &Event, today: Date) -> Option<Outgoing> {
        let receiver = self.receivers.iter().find(|receiver| receiver.subscription.as_str() == slug)?;
        let original = self.of(slug).find(|one| one.id == under && one.purpose == purpose && one.withdraw);
        match original.filter(|original| original.evaluate(deletion, today) == AgreementVerdict::Applies) {
            Some(original) => Some(project(deletion, original, receiver, today)),
            None => self.for_purpose(slug, purpose, deletion, today).filter(|copy| self.withdraws_under(copy)),
        }
    }

    /// Builds the partner's copy of a delete event under its first matching agreement with this `purpose`, or returns `None`. A
    /// delete without a record matches every `where` filter, so other purposes must be excluded.
    pub fn for_purpose(&self, slug: &str, purpose: &str, deletion: &Event, today: Date) -> Option<Outgoing> {
        let receiver = self.receivers.iter().find(|receiver| receiver.subscription.as_str() == slug)?;
        let agreement =
            self.of(slug).find(|one| one.purpose == purpose && one.evaluate(deletion, today) == AgreementVerdict::Applies)?;
        Some(project(deletion, agreement, receiver, today))
    }

    /// Re-encrypts the encrypted key fields of a partner's record from the delivery id `from` to the delivery id `to`. An
    /// encrypted field can only be decrypted with its own delivery id.
    pub fn carry_over(&self, slug: &str, record: &mut Value, from: &str, to: &str) {
        let Some(receiver) = self.receivers.iter().find(|receiver| receiver.subscription.as_str() == slug) else { return };
        for (name, value) in record.as_object_mut().into_iter().flatten() {
            carry_over(&receiver.keys, value, &format!("{from}/{name}"), &format!("{to}/{name}"));
        }
    }

    fn of(&self, slug: &str) -> std::slice::Iter<'_, Agreement> {
        self.partner(slug).map(|partner| partner.agreements.iter()).unwrap_or_default()
    }
}

/// Returns whether an agreement covers every record of the event's dataset, as the data lake's agreements do. A delete can
/// reveal nothing to such a partner, so it is sent without checking the audit ledger for earlier deliveries.
fn sends_everything(agreement: &Agreement, event: &Event, today: Date) -> bool {
    agreement.filter.is_empty()
        && agreement.own.is_none()
        && agreement.divisions.iter().any(|code| division::stem(code) == "22")
        && agreement.evaluate(event, today) == AgreementVerdict::Applies
}

/// Re-encrypts each string in `value` from the associated data `from` to `to`, whatever the field's current disclosure form.
/// Strings that do not decrypt stay unchanged. Key fields never hold objects.
fn carry_over(keys: &PartnerKeys, value: &mut Value, from: &str, to: &str) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| carry_over(keys, item, from, to)),
        Value::String(text) => {
            if let Some(reencrypted) = keys.reencrypt(text, from, to) {
                *text = reencrypted;
            }
        }
        _ => {}
    }
}
