//! The providers that answer verification queries, as declared in the partner files.

use std::sync::Arc;

use model::{
    agreements::{
        Agreements,
        partner::{Partner, ProviderSettings},
    },
    china::codes::CodeLists,
};

/// A partner that answers verification queries.
#[derive(Debug, Clone)]
pub struct ProviderConfig {
    pub partner: String,
    /// Display name.
    pub name: String,
    pub answers: ProviderSettings,
}

impl ProviderConfig {
    /// Returns the provider code used in requests, queries and reports.
    pub fn code(&self) -> &str {
        &self.answers.code
    }
}

/// All providers, in the order of their partner files.
#[derive(Debug, Clone, Default)]
pub struct ProviderRegistry(Arc<Vec<ProviderConfig>>);

impl ProviderRegistry {
    pub fn new(agreements: &Agreements) -> Self {
        let source = |partner: &Partner| {
            let answers = partner.answers.clone()?;
            Some(ProviderConfig { partner: partner.slug.clone(), name: partner.name.clone(), answers })
        };
        Self(Arc::new(agreements.partners().iter().filter_map(source).collect()))
    }

    pub fn iter(&self) -> impl Iterator<Item = &ProviderConfig> {
        self.0.iter()
    }

    pub fn find(&self, code: &str) -> Option<&ProviderConfig> {
        self.iter().find(|source| source.code() == code)
    }

    pub fn of_partner(&self, slug: &str) -> Option<&ProviderConfig> {
        self.iter().find(|source| source.partner == slug)
    }

    /// Returns the verification providers that answer any of the data `kinds`, restricted to the codes in `providers` unless
    /// that is empty.
    pub fn providers_for(&self, kinds: &[String], providers: &[String]) -> Vec<&ProviderConfig> {
        let named = |source: &&ProviderConfig| providers.is_empty() || providers.iter().any(|code| code == source.code());
        let answers =
            |source: &&ProviderConfig| source.answers.kinds.iter().any(|own| kinds.iter().any(|kind| is_same_kind(kind, own)));
        self.iter().filter(named).filter(answers).collect()
    }
}

/// Returns whether `kind`, given as a code, name or alias, refers to the query kind `code`.
pub fn is_same_kind(kind: &str, code: &str) -> bool {
    CodeLists::embedded().get("query_kind").and_then(|list| list.find(kind)).is_some_and(|entry| entry.code == code)
}
