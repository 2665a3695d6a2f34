//! The medical assistance policy: rules with validity dates and division overrides, and the aid formula.
//!
//! ```text
//! base     = max(0, in_scope - basic - critical - commercial - discount)
//! eligible = max(0, base - max(0, deductible - deductible_used_ytd))
//! aid      = min(round_half_up(sum over bands of part x ratio), annual_cap - aid_paid_ytd)
//! personal = total - basic - critical - commercial - discount - aid - special
//! ```
//!
//! These are pure functions over exact decimals. They use neither the clock nor the database.

mod compute;
mod expiry;
mod file;
#[cfg(test)]
mod tests;

use rust_decimal::Decimal;
use serde::Serialize;
use time::Date;

pub use compute::ComputedAid;
pub use expiry::RuleExpiry;

use crate::{BAD_DIVISION, BAD_POLICY, NO_RULE, UNKNOWN_CODE};
use errors::Fault;
use model::china::{codes::CodeLists, division};

/// The example policy embedded in the binary. A policy file in the same format replaces it.
pub const BUILT_IN: &str = include_str!("../../../../config/policies/medical-aid.json");

/// A reimbursement band: a range of the eligible amount and the share of it that is paid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Band {
    /// Upper bound in yuan, or `None` for the last band.
    pub to: Option<Decimal>,
    pub ratio: Decimal,
}

/// One rule of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RuleEntry {
    category: String,
    service: String,
    deductible: Decimal,
    bands: Vec<Band>,
    annual_cap: Option<Decimal>,
    one_stop: bool,
    version: Option<String>,
    from: Option<Date>,
    to: Option<Date>,
}

/// A division's changes to a rule. Fields that are `None` keep the rule's value.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Override {
    /// The 12-digit division code.
    division: String,
    category: String,
    service: String,
    deductible: Option<Decimal>,
    bands: Option<Vec<Band>>,
    annual_cap: Option<Option<Decimal>>,
    from: Option<Date>,
    to: Option<Date>,
}

impl Override {
    /// Returns the code prefix of the division to which this policy override applies. With `successors`, which treats a
    /// county's old and new codes as equal, a county's prefix is the code that it had in `year`.
    fn prefix(&self, successors: bool, year: i32) -> &str {
        let digits = division::stem(&self.division);
        if successors && digits.len() == 6 { division::stem_in(digits, year) } else { digits }
    }
}

/// A parsed medical aid policy file.
#[derive(Debug, Clone)]
pub struct Policy {
    pub version: String,
    /// Patient categories, highest priority first.
    pub priority: Vec<String>,
    pub pharmacy: OfflineSaleLimits,
    rules: Vec<RuleEntry>,
    overrides: Vec<Override>,
    /// If true, a county's old and new codes are equivalent, and the county is placed where it was in the admission year.
    /// True unless the file sets `division_successors` to `false`.
    successors: bool,
}

/// Limits on the aid that a pharmacy may grant while offline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfflineSaleLimits {
    pub max_per_sale: Decimal,
    pub max_unsynced_per_person: Decimal,
    pub must_sync_within_hours: u32,
}

/// A rule as it applies to one division on one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Rule {
    pub category: String,
    pub service: String,
    /// The divisions whose overrides were applied, from largest to smallest.
    pub overrides: Vec<String>,
    /// The date for which the rule was resolved.
    #[serde(serialize_with = "iso")]
    pub on: Date,
    #[serde(serialize_with = "yuan")]
    pub deductible: Decimal,
    #[serde(serialize_with = "bands")]
    pub bands: Vec<Band>,
    #[serde(serialize_with = "optional_yuan")]
    pub annual_cap: Option<Decimal>,
    /// False if the aid must be applied for after discharge. Such a rule can be quoted but not settled at the hospital.
    pub one_stop: bool,
    #[serde(skip)]
    pub version: String,
}

impl Policy {
    /// Parses the built-in example policy.
    ///
    /// # Errors
    /// Never for the shipped file, which a test verifies.
    pub fn built_in() -> Result<Self, Fault> {
        Self::parse(BUILT_IN)
    }

    /// Parses a policy file and checks that its rules do not conflict.
    ///
    /// # Errors
    /// The first error, with its location.
    pub fn parse(text: &str) -> Result<Self, Fault> {
        file::parse(text)
    }

    /// Returns the codes of the medical services, such as `pharmacy`, that have at least one aid rule.
    pub fn services(&self) -> std::collections::BTreeSet<&str> {
        self.rules.iter().map(|rule| rule.service.as_str()).collect()
    }

    /// Returns whether this is the example medical aid policy shipped with the hub, whose rules are assumptions. The civil
    /// affairs department adopts them by setting its own `version`.
    pub fn is_example(&self) -> bool {
        Self::built_in().is_ok_and(|example| example.version == self.version && example.rules == self.rules)
    }

    /// Whether any rule is in force on a day.
    pub fn is_in_force(&self, day: Date) -> bool {
        self.rules.iter().any(|rule| in_force(rule.from, rule.to, day))
    }

    /// Returns a county's six-digit code, and its former and later codes if `division_successors` is on.
    pub fn codes_of(&self, county: &str) -> Vec<String> {
        let stems = if self.successors { division::stems(county) } else { vec![county] };
        stems.into_iter().map(|stem| format!("{stem:0<6}")).collect()
    }

    /// Loads the policy file at `path`, or the built-in policy if the file does not exist.
    ///
    /// # Errors
    /// The file exists but is unreadable or invalid.
    pub fn load(path: &std::path::Path) -> Result<Self, Fault> {
        match files::text_file::read(path) {
            Ok(text) => Self::parse(&text).map_err(|fault| fault.in_file(path.display().to_string())),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Self::built_in(),
            Err(error) => {
                Err(Fault::new(BAD_POLICY, format!("the file cannot be read: {error}")).in_file(path.display().to_string()))
            }
        }
    }

    /// Returns the medical aid rule (deductible, ratios and annual cap) for a patient category and service on the admission
    /// date `on`, with the overrides of the patient's `home` division and its parents applied.
    ///
    /// # Errors
    /// A code or the division is unknown, or no rule is in force on that date.
    pub fn rule(&self, category: &str, service: &str, home: Option<&str>, on: Date) -> Result<Rule, Fault> {
        resolve_code("med_category", category, "/category")?;
        resolve_code("med_service", service, "/service")?;
        let home = home.map(normal).transpose()?;
        let entry = self
            .rules
            .iter()
            .find(|rule| rule.category == category && rule.service == service && in_force(rule.from, rule.to, on));
        let entry = entry.ok_or_else(|| self.no_rule(category, service))?;
        let mut rule = Rule {
            category: entry.category.clone(),
            service: entry.service.clone(),
            overrides: Vec::new(),
            on,
            deductible: entry.deductible,
            bands: entry.bands.clone(),
            annual_cap: entry.annual_cap,
            one_stop: entry.one_stop,
            version: entry.version.clone().unwrap_or_else(|| self.version.clone()),
        };
        for change in self.overrides_of(category, service, home.as_deref(), on) {
            apply(&mut rule, change);
        }
        Ok(rule)
    }

    /// Returns the local changes to the rule for a patient category and service that are in force in the `home` division on a
    /// date, with the prefecture's before the county's. Returns none without `home`.
    fn overrides_of(&self, category: &str, service: &str, home: Option<&str>, on: Date) -> Vec<&Override> {
        let Some(home) = home else { return Vec::new() };
        let county = if self.successors { division::stem_in(&home[..6], on.year()) } else { home };
        let covers = |prefix: &str| if prefix.len() > 6 { home.starts_with(prefix) } else { county.starts_with(prefix) };
        let applies = |change: &&Override| {
            change.category == category
                && change.service == service
                && in_force(change.from, change.to, on)
                && covers(change.prefix(self.successors, on.year()))
        };
        let mut found: Vec<&Override> = self.overrides.iter().filter(applies).collect();
        found.sort_by_key(|change| division::stem(&change.division).len());
        found
    }

    fn no_rule(&self, category: &str, service: &str) -> Fault {
        let ever = self.rules.iter().any(|rule| rule.category == category && rule.service == service);
        if ever {
            Fault::new(NO_RULE, "no rule was in force on the admission day")
                .at_pointer("/admit_date")
                .hint("the policy file gives the validity dates of each rule")
        } else {
            Fault::new(NO_RULE, "the policy has no rule for this category and service")
                .at_pointer("/service")
                .hint("this category gets no aid for this service")
        }
    }

    /// Returns the one of a patient's medical aid categories that has the highest priority in the policy, or `None` if the
    /// policy ranks none of them.
    pub fn highest_priority<'a>(&self, categories: &[&'a str]) -> Option<&'a str> {
        self.priority.iter().find_map(|first| categories.iter().copied().find(|category| category == first))
    }
}

fn apply(rule: &mut Rule, change: &Override) {
    if let Some(deductible) = change.deductible {
        rule.deductible = deductible;
    }
    if let Some(bands) = &change.bands {
        rule.bands.clone_from(bands);
    }
    if let Some(cap) = change.annual_cap {
        rule.annual_cap = cap;
    }
    rule.overrides.push(change.division[..6].to_owned());
}

/// Resolves a code, name or alias to its code in the code list `list`. Returns the input unchanged if the hub does not have
/// that list.
pub(super) fn resolve_code(list: &str, code: &str, pointer: &str) -> Result<String, Fault> {
    let Some(codes) = CodeLists::embedded().get(list) else { return Ok(code.to_owned()) };
    if let Some(entry) = codes.find(code) {
        return Ok(entry.code.clone());
    }
    Err(Fault::new(UNKNOWN_CODE, "the code is not in its code list").at_pointer(pointer).expected(format!("a code of `{list}`")))
}

fn normal(code: &str) -> Result<String, Fault> {
    division::normalise(code)
        .map_err(|refusal| Fault::new(BAD_DIVISION, refusal.message).at_pointer("/division").expected(refusal.expected))
}

fn in_force(from: Option<Date>, to: Option<Date>, on: Date) -> bool {
    from.is_none_or(|from| from <= on) && to.is_none_or(|to| on <= to)
}

fn iso<S: serde::Serializer>(day: &Date, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&model::clock::iso_date(*day))
}

fn yuan<S: serde::Serializer>(amount: &Decimal, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{amount:.2}"))
}

fn optional_yuan<S: serde::Serializer>(amount: &Option<Decimal>, serializer: S) -> Result<S::Ok, S::Error> {
    match amount {
        Some(amount) => yuan(amount, serializer),
        None => serializer.serialize_none(),
    }
}

fn bands<S: serde::Serializer>(bands: &[Band], serializer: S) -> Result<S::Ok, S::Error> {
    let pairs = bands.iter().map(|band| (band.to.map(|to| format!("{to:.2}")), band.ratio.normalize().to_string()));
    serializer.collect_seq(pairs)
}
