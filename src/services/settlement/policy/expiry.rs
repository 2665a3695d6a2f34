//! Finds policy rules and overrides that expire without a successor.

use time::Date;

use super::{Override, Policy, in_force};

/// A rule or override that expires, with its last valid day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleExpiry<'a> {
    pub category: &'a str,
    pub service: &'a str,
    /// The 12-digit division code of an override, or `None` for a rule.
    pub division: Option<&'a str>,
    pub last: Date,
}

impl Policy {
    /// Lists the medical aid rules and local overrides that end on or after `day` and are not followed by another on the next
    /// day. An override is omitted if no rule for its category and service is in force on that next day.
    pub fn upcoming_expiries(&self, day: Date) -> Vec<RuleExpiry<'_>> {
        let ending = |to: Option<Date>| to.filter(|last| *last >= day).and_then(|last| Some((last, last.next_day()?)));
        let mut ends = Vec::new();
        for rule in &self.rules {
            let Some((last, next)) = ending(rule.to) else { continue };
            if !self.has_rule(&rule.category, &rule.service, next) {
                ends.push(RuleExpiry { category: &rule.category, service: &rule.service, division: None, last });
            }
        }
        for change in &self.overrides {
            let Some((last, next)) = ending(change.to) else { continue };
            if self.has_rule(&change.category, &change.service, next) && !self.is_followed(change, next) {
                let division = Some(change.division.as_str());
                ends.push(RuleExpiry { category: &change.category, service: &change.service, division, last });
            }
        }
        ends
    }

    fn has_rule(&self, category: &str, service: &str, on: Date) -> bool {
        self.rules.iter().any(|rule| rule.category == category && rule.service == service && in_force(rule.from, rule.to, on))
    }

    fn is_followed(&self, change: &Override, on: Date) -> bool {
        let prefix = change.prefix(self.successors, on.year());
        let mut alike =
            self.overrides.iter().filter(|other| other.category == change.category && other.service == change.service);
        alike.any(|other| other.prefix(self.successors, on.year()) == prefix && in_force(other.from, other.to, on))
    }
}
