//! Checks whether a newer version of a disputed record corrects it, and finds the partners that hold the wrong value.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    DisputeStore,
    compare::{self, Field, Verdict},
    repository::{self, Correction, Dispute, Receiver},
    storage::entry,
    versions::{self, Recipient, Version},
};
use ::versions::repository::objects;
use db::Error;
use ledger::Kind;
use model::agreements::Agreements;

/// The newest version of a disputed record, with all earlier versions.
pub(super) struct NewerVersion {
    fix: Version,
    earlier: Vec<Version>,
    value: String,
    /// The record's latest event ID in the `fence` (deduplication) table. That event may be a repeat of the same content.
    pub last: String,
}

/// The result of checking a disputed record for a newer version.
pub(super) enum NewerVersionCheck {
    /// There is no newer version. Holds the latest event ID in the `fence` table.
    Nothing(String),
    Changed(NewerVersion),
    Unchanged(NewerVersion),
    Unknown(NewerVersion),
    /// The copies of the newer version are still being delivered.
    Pending,
}

/// Checks whether the disputed record has a newer version that was routed to partners, and whether the disputed field changed
/// in it.
pub(super) async fn check_for_correction(
    disputes: &DisputeStore,
    agreements: &Agreements,
    dispute: &Dispute,
) -> Result<NewerVersionCheck, Error> {
    let last = objects::latest_event_id(&disputes.store, &dispute.object_id).await?.unwrap_or_default();
    let mut versions = versions::with_withdrawals(&disputes.store, &dispute.object_id, None).await?;
    let Some(fix) = versions.pop().filter(|newest| newest.event_id != dispute.event_id) else {
        return Ok(NewerVersionCheck::Nothing(last));
    };
    let field = Field { dispute: &dispute.id, pointer: &dispute.pointer };
    let verdict = match compare::compare_version(disputes, agreements, &field, &dispute.said, &fix).await? {
        // Copies expire after seven days, but the owner's deadline is longer.
        Verdict::Unknown if repository::was_unchanged(&disputes.store, dispute, &fix.event_id, fix.sequence).await? => {
            Verdict::Unchanged
        }
        verdict => verdict,
    };
    let newer_version = |value: String| NewerVersion { fix, earlier: versions, value, last };
    Ok(match verdict {
        Verdict::Changed(value) => NewerVersionCheck::Changed(newer_version(value)),
        Verdict::Unchanged => NewerVersionCheck::Unchanged(newer_version(String::new())),
        Verdict::Unknown => NewerVersionCheck::Unknown(newer_version(String::new())),
        Verdict::Pending => NewerVersionCheck::Pending,
    })
}

/// Marks the dispute as corrected by the record's `newer` version, starts tracking the correction for each partner that
/// received the wrong value, and writes the ledger entries. Returns `false` if the dispute was already answered.
pub(super) async fn mark_corrected(
    disputes: &DisputeStore,
    agreements: &Agreements,
    dispute: &Dispute,
    newer: &NewerVersion,
    by: &str,
    reason: &str,
) -> Result<bool, Error> {
    let wrong = receivers_of_wrong_value(disputes, agreements, dispute, &newer.earlier).await?;
    let receivers: Vec<Receiver> = wrong.values().map(|(version, to)| receiver(version, to, newer)).collect();
    let mut tx = disputes.store.begin().await?;
    let id = dispute.id.as_str();
    let correction = Correction { event_id: &newer.fix.event_id, sequence: newer.fix.sequence, value: &newer.value, by };
    if !repository::mark_corrected(&mut tx, id, correction, &receivers).await? {
        return Ok(false);
    }
    let to: Vec<Value> = receivers.iter().map(|one| json!([one.subscription, one.kind])).collect();
    let body =
        json!({ "dispute": id, "outcome": "corrected", "by": by, "fix": newer.fix.event_id, "value": newer.value, "to": to });
    let corrects = json!({ "dispute": id, "corrects": dispute.event_id, "was": dispute.said.plain, "value": newer.value });
    let rows = [
        entry(Kind::Answered, dispute.about(), body),
        entry(Kind::Corrected, dispute.filed_under(&newer.fix.event_id), corrects),
    ];
    disputes.append_to_ledger(&mut tx, &rows).await?;
    disputes.audit(&mut tx, dispute.filed_under(id), "dispute-uphold", reason).await?;
    tx.commit().await?;
    Ok(true)
}

/// Returns, by slug, the partners that were sent the disputed value in one of the record's `earlier` versions, each with the
/// last version that contained it. A version counts as wrong unless a copy shows a different value. Partners whose agreement
/// does not list the field are excluded.
async fn receivers_of_wrong_value<'a>(
    disputes: &DisputeStore,
    agreements: &Agreements,
    dispute: &Dispute,
    earlier: &'a [Version],
) -> Result<BTreeMap<&'a str, (&'a Version, &'a Recipient)>, Error> {
    let field = Field { dispute: &dispute.id, pointer: &dispute.pointer };
    let mut wrong = BTreeMap::new();
    for version in earlier {
        let disputed = version.event_id == dispute.event_id;
        let differs =
            matches!(compare::compare_version(disputes, agreements, &field, &dispute.said, version).await?, Verdict::Changed(_));
        if disputed || !differs {
            let deliveries: Vec<String> = version.to.iter().map(Recipient::delivery).collect();
            let copies = versions::copies(disputes, &deliveries).await?;
            let has = |to: &&Recipient| compare::receiver_has_field(agreements, to, &dispute.pointer, copies.get(&to.delivery()));
            wrong.extend(version.to.iter().filter(has).map(|to| (to.subscription.as_str(), (version, to))));
        }
    }
    Ok(wrong)
}

fn receiver(version: &Version, to: &Recipient, NewerVersion { fix, earlier: before, .. }: &NewerVersion) -> Receiver {
    // The record may have been withdrawn from this receiver before it was corrected.
    let mut since_last_delivery = before.iter().chain([fix]).rev().take_while(|later| later.to(&to.subscription).is_none());
    let withdrawn = since_last_delivery.find_map(|later| later.withdrawn.get(&to.subscription));
    let (kind, state, delivery) = match (fix.to(&to.subscription), withdrawn) {
        (Some(to), _) => ("version", "sent", to.delivery()),
        (None, Some(delivery)) => ("withdrawal", "sent", delivery.clone()),
        (None, None) => ("withdrawal", "due", String::new()),
    };
    Receiver {
        subscription: to.subscription.clone(),
        agreement: to.agreement.clone(),
        purpose: to.purpose.clone(),
        kind: kind.to_owned(),
        state: state.to_owned(),
        delivery_id: delivery,
        receipt: String::new(),
        at: 0,
        wrong_event: version.event_id.clone(),
        wrong_delivery: to.delivery(),
    }
}
