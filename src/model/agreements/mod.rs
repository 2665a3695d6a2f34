//! Partners and data-sharing agreements: which datasets and fields a partner may receive, in which form and for what purpose.
//!
//! Each partner has one file, `config/partners/<slug>.toml`. Nothing is delivered without an agreement. The first agreement
//! in the file that matches an event applies, so an event reaches a partner once, for one purpose.
//!
//! The partner's copy is built from the listed fields only (see [`plan`]). Its `contenthash` covers only the copy, because
//! the hash of the whole record would let a partner brute-force withheld fields.

use rustc_hash::FxHashMap;
use time::Date;

use crate::event::{Event, SubscriptionId};

pub mod agreement;
mod composite;
pub mod connector;
pub mod example;
mod explain;
pub mod file;
pub mod keys;
pub mod last_known_good;
mod load;
pub mod masking;
pub mod network;
mod outgoing;
pub mod partner;
pub mod plan;
pub mod pseudonym;
pub mod reidentification;
mod revalidate;
mod safety;
mod screen;
pub mod subjects;
#[cfg(test)]
mod tests;
mod withdraw;

pub use explain::Explanation;
pub use load::UNREADABLE;
pub use outgoing::Outgoing;
pub use revalidate::AGREEMENT_ENDED;

use agreement::{Agreement, AgreementVerdict};
use keys::AgreementKeys;
use outgoing::{Receiver, project};
use partner::Partner;

/// The datasets, fields and settings that partner files are validated against. Without them only the syntax is checked.
pub struct ValidationContext<'a> {
    /// Names of all datasets; empty if they are not known.
    pub datasets: Vec<&'a str>,
    /// Returns the dotted names of a dataset's value fields, including those in lists, or `None` if unknown. For a version
    /// such as `person/v1`, returns the fields that no later version changes.
    pub fields: &'a dyn Fn(&str) -> Option<Vec<String>>,
    /// The partners for which a missing URL or secret is an error. Others are only marked unreachable.
    pub required: Vec<&'a str>,
    /// The base URL under which partners fetch schemas.
    pub schemas: String,
}

/// All partners and their agreements, compiled.
#[derive(Debug, Clone, Default)]
pub struct Agreements {
    partners: Vec<Partner>,
    receivers: Vec<Receiver>,
    /// For each dataset, the indexes of the partners and of their agreements that cover it.
    by_dataset: FxHashMap<String, Vec<(usize, Vec<usize>)>>,
    schemes: subjects::Schemes,
}

impl Agreements {
    fn new(partners: Vec<Partner>, keys: &AgreementKeys) -> Self {
        let mut by_dataset: FxHashMap<String, Vec<(usize, Vec<usize>)>> = FxHashMap::default();
        for (index, partner) in partners.iter().enumerate() {
            for (number, agreement) in partner.agreements.iter().enumerate() {
                let entries = by_dataset.entry(agreement.dataset.clone()).or_default();
                match entries.last_mut() {
                    Some((last, numbers)) if *last == index => numbers.push(number),
                    _ => entries.push((index, vec![number])),
                }
            }
        }
        let receivers = partners
            .iter()
            .map(|partner| Receiver {
                subscription: partner.slug.as_str().into(),
                keys: keys.partner_with(&partner.slug, partner.cipher),
            })
            .collect();
        Self { partners, receivers, by_dataset, schemes: subjects::Schemes::new() }
    }

    /// Returns all partners, sorted by file name.
    pub fn partners(&self) -> &[Partner] {
        &self.partners
    }

    /// Returns one subscription id per partner, equal to its slug (the name of its partner file).
    pub fn subscriptions(&self) -> Vec<SubscriptionId> {
        self.receivers.iter().map(|receiver| receiver.subscription.clone()).collect()
    }

    /// Returns the subscription ids of the partners whose transport is the data lake.
    pub fn lakes(&self) -> impl Iterator<Item = SubscriptionId> {
        let lakes = self.partners.iter().filter(|partner| matches!(partner.transport, partner::Transport::Lake));
        lakes.map(|partner| SubscriptionId::new(partner.slug.as_str()))
    }

    /// Returns the copies of an event that partners receive under the sharing agreements valid on `today`, at most one per
    /// partner, each with only the agreed fields. A backfill event goes only to its target partner.
    pub fn outgoing(&self, event: &Event, today: Date) -> Vec<Outgoing> {
        let mut outgoing = Vec::new();
        let (dataset, backfill) = (event.dataset_name(), event.backfill_target());
        for (index, numbers) in self.by_dataset.get(dataset).into_iter().flatten() {
            let partner = &self.partners[*index];
            if backfill.is_some_and(|(slug, _)| slug != partner.slug) {
                continue;
            }
            let mut agreements = numbers.iter().map(|number| &partner.agreements[*number]);
            let agreement = agreements.find(|agreement| agreement.evaluate(event, today) == AgreementVerdict::Applies);
            let wanted = |agreement: &&Agreement| backfill.is_none_or(|(_, id)| id.is_empty() || id == agreement.id);
            if let Some(agreement) = agreement.filter(wanted) {
                outgoing.push(project(event, agreement, &self.receivers[*index], today));
            }
        }
        outgoing
    }

    /// Returns the partner with this slug (the name of its partner file), if any.
    pub fn partner(&self, slug: &str) -> Option<&Partner> {
        self.partners.iter().find(|partner| partner.slug == slug)
    }

    /// Returns the top-level fields that a delete event carries when sent to the partner `slug` under the sharing agreement
    /// with the id `agreement`.
    pub fn delete_key_fields(&self, slug: &str, agreement: &str) -> Vec<String> {
        let agreements = self.partner(slug).into_iter().flat_map(|partner| &partner.agreements);
        agreements.filter(|one| one.id == agreement).flat_map(|one| one.plan.key().map(str::to_owned)).collect()
    }

    /// Builds the copy of an event that the partner `slug` may see under its first matching on-request agreement, or returns
    /// `None` if there is none.
    ///
    /// Used for verification queries and service requests. Their `subject` is not pseudonymised, because the hub assigns it and
    /// the partner replies with it.
    pub fn on_request(&self, slug: &str, event: &Event, today: Date) -> Option<Outgoing> {
        let (partner, receiver) = self.partners.iter().zip(&self.receivers).find(|(partner, _)| partner.slug == slug)?;
        let agreement =
            partner.agreements.iter().find(|agreement| agreement.evaluate(event, today) == AgreementVerdict::OnRequest)?;
        let mut copy = project(event, agreement, receiver, today);
        (copy.event.subject, copy.event.partitionkey, copy.is_opaque) =
            (event.subject.clone(), event.partitionkey.clone(), false);
        Some(copy)
    }

    /// Builds the copy of an event that the partner `slug` may see under `agreement`. Returns `None` unless that is an
    /// on-request agreement that covers the event on `today`.
    pub fn copy_under_agreement(&self, slug: &str, agreement: &Agreement, event: &Event, today: Date) -> Option<Outgoing> {
        let receiver = self.receivers.iter().find(|receiver| receiver.subscription.as_str() == slug)?;
        (agreement.evaluate(event, today) == AgreementVerdict::OnRequest).then(|| project(event, agreement, receiver, today))
    }

    /// Returns the copy of an event that the partner `slug` would see, pushed or on request, if any. Also returns each of its
    /// sharing agreements with the reason why it does or does not apply.
    pub fn preview(&self, slug: &str, event: &Event, today: Date) -> (Option<Outgoing>, Vec<(&Agreement, AgreementVerdict)>) {
        let Some((partner, receiver)) = self.partners.iter().zip(&self.receivers).find(|(partner, _)| partner.slug == slug)
        else {
            return (None, Vec::new());
        };
        let verdicts: Vec<_> = partner.agreements.iter().map(|agreement| (agreement, agreement.evaluate(event, today))).collect();
        let of = |wanted| verdicts.iter().find(|(_, verdict)| *verdict == wanted);
        let chosen = of(AgreementVerdict::Applies).or_else(|| of(AgreementVerdict::OnRequest));
        (chosen.map(|(agreement, _)| project(event, agreement, receiver, today)), verdicts)
    }
}
