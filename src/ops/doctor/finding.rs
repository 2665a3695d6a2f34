//! The result of a doctor check: its category, status, message and remedy.

use serde::Serialize;

use super::advice;
use errors::{Code, Fault};

/// The code of a finding that reports no problem.
pub const NO_PROBLEM: Code = Code::new(8200);

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Ok,
    Warn,
    Fail,
}

/// The area that a check covers. Findings are shown in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Category {
    Configuration,
    Keys,
    Disk,
    Process,
    Http,
    Database,
    Broker,
    Clock,
    Certificate,
    Schemas,
    Adapters,
    Agreements,
    Partners,
    Sources,
}

/// One result of a check. Its texts may contain configuration names, but never secrets or record data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub code: Code,
    pub category: Category,
    pub status: Status,
    pub message: String,
    /// The remedy, or empty if the status is OK.
    pub hint: String,
}

impl Finding {
    pub(super) fn new(
        category: Category,
        status: Status,
        code: Code,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) -> Self {
        Self { code, category, status, message: message.into(), hint: hint.into() }
    }

    pub(super) fn ok(category: Category, message: impl Into<String>) -> Self {
        Self::new(category, Status::Ok, NO_PROBLEM, message, "")
    }

    pub(super) fn warn(category: Category, code: Code, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::new(category, Status::Warn, code, message, hint)
    }

    pub(super) fn fail(category: Category, code: Code, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::new(category, Status::Fail, code, message, hint)
    }

    /// Converts an error that does not stop the hub into a warning.
    pub(super) fn warn_from(category: Category, fault: &Fault) -> Self {
        Self { status: Status::Warn, ..Self::fault(category, fault) }
    }

    /// Converts an error from another component into a failed finding. The hint defaults to the manual's advice for the code.
    pub fn fault(category: Category, fault: &Fault) -> Self {
        let without_hint = Fault { expected: fault.expected.clone(), hint: None, ..fault.clone() };
        let text = without_hint.to_string();
        let message = text.strip_prefix(&format!("{}", fault.code)).unwrap_or(&text).trim_start_matches([':', ' ']).to_owned();
        let hint = fault.hint.clone().unwrap_or_else(|| advice::what_to_do(fault.code));
        Self::fail(category, fault.code, message, hint)
    }
}
