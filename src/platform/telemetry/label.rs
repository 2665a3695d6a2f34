//! Metric labels. Values come only from closed sets: constants and configured slugs.
//!
//! An event's source comes from the bus and may contain anything. A slug without an adapter or partner file is reported as
//! `other`, which keeps out personal data and bounds cardinality.

use std::{
    collections::BTreeMap,
    sync::{PoisonError, RwLock},
};

use errors::Code;
use model::event::{SubscriptionId, System};

/// The name of a metric label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Label {
    System,
    Subscription,
    /// `records.<n>` or `deliver.<subscription>`.
    Queue,
    Stage,
    Outcome,
    /// `CH-nnnn`.
    Code,
    /// The state of a dead letter: parked or rejected.
    State,
    /// A component of the hub: `store`, `archive`, `lake` or `supervision`.
    Part,
    /// The id of a supervision rule.
    Rule,
    /// `store` or `bus`.
    Dependency,
    /// The role of a process: adapters, router, supervision, deliver, exchange or api.
    Role,
    /// The name of a lease, such as `partition.0`.
    Lease,
    /// The version of the binary.
    Version,
}

impl Label {
    /// Returns the label's name as shown on `/metrics`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::System => "system",
            Self::Subscription => "subscription",
            Self::Queue => "queue",
            Self::Stage => "stage",
            Self::Outcome => "outcome",
            Self::Code => "code",
            Self::State => "state",
            Self::Part => "part",
            Self::Rule => "rule",
            Self::Dependency => "dependency",
            Self::Role => "role",
            Self::Lease => "lease",
            Self::Version => "version",
        }
    }
}

/// Shown for a slug that the configuration does not name.
pub const OTHER: &str = "other";

/// The slugs allowed as label values, with the labels that each is valid for. A system may also be a partner.
static REGISTERED: RwLock<BTreeMap<String, Vec<Label>>> = RwLock::new(BTreeMap::new());

/// Allows the configured names of source systems, partners and queues as metric label values. Any other name is reported as
/// `other`. Called when a hub starts.
pub fn register_slugs(slugs: impl IntoIterator<Item = (Label, String)>) {
    let mut registered = REGISTERED.write().unwrap_or_else(PoisonError::into_inner);
    for (label, slug) in slugs {
        let labels = registered.entry(slug).or_default();
        if !labels.contains(&label) {
            labels.push(label);
        }
    }
}

/// Removes source system, partner or queue names that left the configuration from the allowed metric label values. Their
/// gauges, which will not be updated again, are then no longer exported.
pub fn forget(slugs: impl IntoIterator<Item = (Label, String)>) {
    let mut registered = REGISTERED.write().unwrap_or_else(PoisonError::into_inner);
    for (label, slug) in slugs {
        if let Some(labels) = registered.get_mut(&slug) {
            labels.retain(|one| *one != label);
        }
    }
    registered.retain(|_, labels| !labels.is_empty());
}

/// Returns whether the metric label `name` with the value `text` refers to a source system, partner or queue that is no longer
/// configured. Returns false for all other labels, and for the value `other`.
pub(super) fn is_forgotten(name: &str, text: &str) -> bool {
    let is_named = |labels: &[Label]| labels.iter().any(|label| label.name() == name);
    is_named(&[Label::System, Label::Subscription, Label::Queue])
        && text != OTHER
        && !REGISTERED.read().unwrap_or_else(PoisonError::into_inner).get(text).is_some_and(|labels| is_named(labels))
}

/// A label with its value. Built from constants or registered slugs, never from data.
#[derive(Debug, Clone)]
pub(super) struct LabelValue {
    pub label: Label,
    pub text: String,
}

impl LabelValue {
    /// Creates a label with a constant value.
    pub fn constant(label: Label, value: &'static str) -> Self {
        Self { label, text: value.to_owned() }
    }

    /// Creates the `system` metric label for a source system. An unregistered name becomes `other`.
    pub fn system(system: &System) -> Self {
        Self::slug(Label::System, system.as_str())
    }

    /// Creates the `subscription` metric label for a partner that receives deliveries. An unregistered name becomes `other`.
    pub fn subscription(subscription: &SubscriptionId) -> Self {
        Self::slug(Label::Subscription, subscription.as_str())
    }

    /// Creates the `queue` metric label for a queue name. An unregistered name becomes `other`.
    pub fn queue(name: &str) -> Self {
        Self::slug(Label::Queue, name)
    }

    /// Creates the `code` metric label for an error code, as `CH-nnnn`.
    pub fn code(code: Code) -> Self {
        Self { label: Label::Code, text: code.to_string() }
    }

    /// Creates the `rule` metric label for a supervision (fraud detection) rule. Its `id` comes from the rule's file, never
    /// from data.
    pub fn rule(id: &str) -> Self {
        Self { label: Label::Rule, text: id.to_owned() }
    }

    /// Creates the `lease` metric label. Its `name` comes from the configuration, never from data.
    pub fn lease(name: &str) -> Self {
        Self { label: Label::Lease, text: name.to_owned() }
    }

    fn slug(label: Label, slug: &str) -> Self {
        let is_registered = REGISTERED.read().unwrap_or_else(PoisonError::into_inner).contains_key(slug);
        Self { label, text: if is_registered { slug } else { OTHER }.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_registered_slugs_are_shown() {
        register_slugs([(Label::System, "label-test".to_owned())]);
        assert_eq!(LabelValue::system(&System::from("label-test")).text, "label-test");
        assert_eq!(LabelValue::system(&System::from("220171197001010053")).text, OTHER);
        assert_eq!(LabelValue::queue("deliver.nobody").text, OTHER);
    }

    /// `econ-verify` is both a system and a partner. Removing its partner file must drop the partner's gauges and their alerts.
    #[test]
    fn forgets_a_partner_whose_slug_is_also_a_system() {
        let both = |label: Label| (label, "both-test".to_owned());
        register_slugs([Label::System, Label::Subscription].map(both));
        forget([both(Label::Subscription)]);
        assert!(is_forgotten("subscription", "both-test"));
        assert!(!is_forgotten("system", "both-test"));
    }
}
