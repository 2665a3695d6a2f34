//! Supervision: evaluates rules against the hub's current facts about each person, and raises an alert with evidence for each
//! match.
//!
//! A rule is a file ([`rule`]) with a dataset, a severity, a responsible office and a condition in VRL, the adapters' mapping
//! language. [`gather`] loads the facts of persons. [`engine`] evaluates the rules on changed facts as records arrive, or on
//! all stored facts for a new rule.

pub mod actions;
mod batch_result;
mod causes;
mod concurrency;
mod condition_input;
mod daily;
pub mod engine;
mod evaluate;
mod gather;
mod pages;
mod refresh;
pub mod removed;
mod repository;
mod resident;
pub mod rule;
mod rule_lint;
pub mod score;
mod shards;
#[cfg(test)]
mod tests;
mod unit;
pub mod upgrade;
mod view;

pub use versions::repository::alert_list as list;

use errors::Code;

/// The number of shards into which the facts that await evaluation are divided. Shards are numbered from 0.
pub const SHARDS: u16 = 12;

/// A rule file is invalid.
pub const BAD_RULE: Code = Code::new(7301);
/// The condition of a rule does not compile.
pub const BAD_CONDITION: Code = Code::new(7302);
/// The condition of a rule failed at runtime.
pub const CONDITION_FAILED: Code = Code::new(7303);
/// A person has more facts than the rules can evaluate.
pub const TOO_MANY_FACTS: Code = Code::new(7306);
/// The ground truth files of a simulated province cannot be read.
pub const BAD_TRUTH: Code = Code::new(7501);
/// No alert with this ID exists or can be suppressed.
pub const NO_ALERT: Code = Code::new(7304);
