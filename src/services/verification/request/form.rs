//! The submitted form of a verification request, and its validation.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{
    EXPECTED_ID_NUMBER, EXPECTED_ID_TYPE, Subject, UNREADABLE,
    authorisation::StoredAuthorisation,
    is_valid_id_number, is_valid_id_type,
    providers::{ProviderRegistry, is_same_kind},
};
use errors::Fault;
use model::{
    china::{codes::CodeLists, money, name},
    clock,
};

/// A request to verify a household.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// The request number. Derived from the content if omitted.
    #[serde(default)]
    pub request_no: Option<String>,
    /// Number of the stored authorisation.
    pub authorisation: String,
    /// The assistance category and occasion, such as `UD-NEW`. Never sent to providers.
    pub purpose: String,
    /// The operator's division.
    pub division: String,
    pub operator: String,
    pub as_of: String,
    /// The data kinds to query. Defaults to deposits and wealth products.
    #[serde(default = "usual_kinds")]
    pub kinds: Vec<String>,
    #[serde(default)]
    pub household: Option<String>,
    pub members: Vec<Subject>,
    /// What the household declared, by kind, in yuan.
    #[serde(default)]
    pub declared: std::collections::BTreeMap<String, String>,
    /// The division's monthly assistance standard in yuan, from which the asset limit is computed.
    #[serde(default)]
    pub standard_month: Option<String>,
    /// Codes of the providers to query. Defaults to all that answer the requested kinds.
    #[serde(default)]
    pub providers: Vec<String>,
}

fn usual_kinds() -> Vec<String> {
    vec!["DEPOSIT".to_owned(), "WEALTH".to_owned()]
}

impl Request {
    pub(super) fn check(&self, providers: &ProviderRegistry) -> Result<(), Fault> {
        let invalid = |pointer: &str, expected: &str| {
            Err(Fault::new(UNREADABLE, "the request is invalid").at_pointer(pointer).expected(expected))
        };
        let plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        if self.request_no.as_deref().is_some_and(|number| number.is_empty() || number.len() > 40 || !plain(number)) {
            return invalid("/request_no", "1 to 40 letters, digits, hyphens");
        }
        if self.division.len() != 12 || !self.division.bytes().all(|byte| byte.is_ascii_digit()) {
            return invalid("/division", "a division code of 12 digits");
        }
        if self.operator.trim().is_empty() || self.operator.chars().count() > 60 {
            return invalid("/operator", "the requester's name, 1 to 60 characters");
        }
        if clock::parse_day(&self.as_of).is_none_or(|day| day > clock::today()) {
            return invalid("/as_of", "a date such as 2017-07-03, not in the future");
        }
        let members = self.members.iter().all(|member| !member.name.trim().is_empty() && !member.id_number.trim().is_empty());
        if self.members.is_empty() || self.members.len() > 50 || !members {
            return invalid("/members", "1 to 50 persons with name and number");
        }
        if let Some(at) = self.members.iter().position(|member| !name::is_plausible(&member.name)) {
            return invalid(&format!("/members/{at}/name"), "the name of a person, in letters and on one line");
        }
        if let Some(at) = self.members.iter().position(|member| !is_valid_id_type(&member.id_type)) {
            return invalid(&format!("/members/{at}/id_type"), EXPECTED_ID_TYPE);
        }
        if let Some(at) = self.members.iter().position(|member| !is_valid_id_number(&member.id_type, &member.id_number)) {
            return invalid(&format!("/members/{at}/id_number"), EXPECTED_ID_NUMBER);
        }
        // The limit is per person, so the head count must be right.
        let clashes = |at: &usize| self.members[..*at].iter().any(|earlier| earlier.clashes(&self.members[*at]));
        if let Some(at) = (1..self.members.len()).find(clashes) {
            return invalid(&format!("/members/{at}/id_number"), "each person once, with a number of their own");
        }
        // An unparsable amount would count as nothing declared, or as no limit.
        let amount = |text: &String| money::yuan(text).is_ok_and(|yuan| !yuan.starts_with('-'));
        if !self.standard_month.iter().all(amount) {
            return invalid("/standard_month", "an amount like 480.00");
        }
        if !self.declared.values().all(amount) {
            return invalid("/declared", "amounts like 1000.00, by kind");
        }
        if self.declares_misspelt() {
            return invalid("/declared", "query kinds, such as DEPOSIT");
        }
        if let Some(at) = self.providers.iter().position(|provider| providers.find(provider).is_none()) {
            return invalid(&format!("/providers/{at}"), "codes of providers, like ICBC");
        }
        Ok(())
    }

    /// Returns whether the household declared a requested asset kind only under a misspelt name, which would count as
    /// undeclared. Unrelated names, such as cash or cattle, are ignored.
    fn declares_misspelt(&self) -> bool {
        let Some(list) = CodeLists::embedded().get("query_kind") else { return false };
        let is_something = |amount: &str| money::yuan(amount).is_ok_and(|yuan| yuan != "0.00");
        let unknown = self.declared.iter().filter(|(name, amount)| list.find(name).is_none() && is_something(amount));
        let unknown: Vec<String> = unknown.map(|(name, _)| name.to_uppercase()).collect();
        let requested = self.kinds.iter().filter_map(|kind| list.find(kind));
        requested.filter(|kind| !self.declared.keys().any(|name| is_same_kind(name, &kind.code))).any(|kind| {
            let stem = kind.code.get(..5).unwrap_or(kind.code.as_str());
            let is_near = |name: &String| {
                name.contains(stem) || name.contains(kind.zh.as_str()) || strsim::damerau_levenshtein(name, &kind.code) <= 1
            };
            unknown.iter().any(is_near)
        })
    }

    /// Returns the members, normalized for querying and deduplicated. A person listed at two addresses is queried once.
    pub(super) fn subjects(&self) -> Vec<Subject> {
        let mut seen = BTreeSet::new();
        self.members
            .iter()
            .filter(|member| seen.insert((member.id_type.clone(), member.number())))
            .map(Subject::normalized_for_query)
            .collect()
    }

    /// Returns whether deduplication dropped a real household member: a person who is in this request and in the signed
    /// authorisation, but not in the deduplicated list `subjects`. If the authorisation lists two names under one ID number,
    /// they are two persons and not a current and a former name.
    pub(super) fn loses_member(&self, stored: &StoredAuthorisation, subjects: &[Subject]) -> bool {
        stored.authorisation.members.iter().any(|signed| {
            let is_among = |list: &[Subject]| list.iter().any(|one| one.is(&signed.name, &signed.id_type, &signed.id_number));
            is_among(&self.members) && !is_among(subjects)
        })
    }

    pub(super) fn purpose_is_good(&self) -> bool {
        let Some((category, occasion)) = self.purpose.split_once('-') else { return false };
        ["UD", "RD", "TK", "TA", "LI"].contains(&category) && ["NEW", "REVIEW", "COMPLAINT"].contains(&occasion)
    }
}
