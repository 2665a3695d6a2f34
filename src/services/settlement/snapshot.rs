//! A snapshot of a person's eligibility on one day, and the response that institutions get from it.

use std::{collections::BTreeMap, time::Instant};

use rust_decimal::Decimal;
use serde::Serialize;
use sha2::{Digest, Sha256};
use time::Date;

use super::{
    policy::Policy,
    status::{EligibilityFact, applicable_facts, determine_category},
};
use model::{clock, event::unlike_numbers};

/// The eligibility response for a hospital or pharmacy.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct EligibilityResponse {
    pub eligible: bool,
    /// The person's highest-priority category, or `None` if not eligible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
    /// The person's masked name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The reason why the person is not eligible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<&'static str>,
    pub date: String,
    /// A version derived from the underlying records. It changes only when they do.
    pub snapshot: String,
    /// Seconds since the records were read, at most `eligibility::CACHE_TTL`.
    pub age_seconds: u64,
    /// The remaining annual cap by service. Services without a cap are omitted.
    pub cap_left: BTreeMap<String, String>,
}

/// A person's eligibility on one day. It excludes the cap usage, which changes with every settlement.
#[derive(Debug, Clone)]
pub(super) struct Snapshot {
    pub category: Option<&'static str>,
    pub reason: Option<&'static str>,
    /// The 12-digit division code of the entitling record. Its county pays.
    pub home: String,
    /// The masked name, which lets the clerk confirm that the ID number is the patient's.
    name: String,
    /// The person key used in the ledger, or empty if the person is unknown.
    pub person: String,
    pub version: String,
    read_at: Instant,
}

/// A person with all the records that affect their eligibility.
#[derive(Default)]
pub(super) struct PersonRecords {
    pub person: String,
    pub name: String,
    pub facts: Vec<EligibilityFact>,
}

impl Snapshot {
    /// Builds the eligibility response for `day`. Each remaining annual cap is the policy's cap minus the amount that `used`
    /// has for that medical service.
    pub(super) fn to_response(&self, day: Date, policy: &Policy, used: &BTreeMap<String, Decimal>) -> EligibilityResponse {
        let home = Some(self.home.as_str()).filter(|home| !home.is_empty());
        EligibilityResponse {
            eligible: self.category.is_some(),
            category: self.category.map(str::to_owned),
            name: self.name.clone(),
            reason: self.reason,
            date: clock::iso_date(day),
            snapshot: self.version.clone(),
            age_seconds: self.read_at.elapsed().as_secs(),
            cap_left: self.category.map(|category| caps(policy, category, home, day, used)).unwrap_or_default(),
        }
    }

    pub(super) fn of(records: Option<&PersonRecords>, day: Date) -> Self {
        let read_at = Instant::now();
        let Some(records) = records else {
            let reason = Some("no person has this ID number");
            let (home, name, person, version) = (String::new(), String::new(), String::new(), "none".to_owned());
            return Self { category: None, reason, home, name, person, version, read_at };
        };
        let (found, reason) = determine_category(&records.facts, day);
        let tags: String = applicable_facts(&records.facts, day).map(|fact| fact.mark.as_str()).collect();
        let version = format!("s{}", unlike_numbers(&Sha256::digest(tags.as_bytes())[..8]));
        let (category, home) = found.map_or((None, String::new()), |(category, home)| (Some(category), home.to_owned()));
        Self { category, reason, home, name: records.name.clone(), person: records.person.clone(), version, read_at }
    }
}

fn caps(
    policy: &Policy,
    category: &str,
    home: Option<&str>,
    day: Date,
    used: &BTreeMap<String, Decimal>,
) -> BTreeMap<String, String> {
    let left = |service: &str| {
        let cap = policy.rule(category, service, home, day).ok()?.annual_cap?;
        let left = (cap - used.get(service).copied().unwrap_or_default()).max(Decimal::ZERO);
        Some((service.to_owned(), format!("{left:.2}")))
    };
    policy.services().into_iter().filter_map(left).collect()
}
