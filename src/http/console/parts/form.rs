//! Forms: their fields and buttons.

use crate::i18n::Lang;

/// A field of a form.
pub(in super::super) enum Input {
    Hidden { name: &'static str, value: String },
    Line { name: &'static str, label: String, value: String, kind: &'static str, fill: &'static str, needed: bool },
    Choice { name: &'static str, label: String, options: Vec<(String, String, bool)> },
}

impl Input {
    pub fn hidden(name: &'static str, value: impl Into<String>) -> Self {
        Self::Hidden { name, value: value.into() }
    }

    pub fn line(name: &'static str, label: &str, value: &str) -> Self {
        Self::Line { name, label: label.to_owned(), value: value.to_owned(), kind: "text", fill: "off", needed: false }
    }

    pub fn day(name: &'static str, label: &str, value: &str) -> Self {
        Self::Line { name, label: label.to_owned(), value: value.to_owned(), kind: "date", fill: "off", needed: false }
    }

    /// Creates a drop-down list from (value, label) pairs, with the value `chosen` selected.
    pub fn choice(name: &'static str, label: &str, options: impl IntoIterator<Item = (String, String)>, chosen: &str) -> Self {
        let option = |(value, label): (String, String)| (value.clone(), label, value == chosen);
        Self::Choice { name, label: label.to_owned(), options: options.into_iter().map(option).collect() }
    }

    /// Creates the required field for an officer's remark on a case.
    pub fn opinion(lang: Lang) -> Self {
        Self::reason_with_label(lang.t("办理意见（记入审计日志）", "Remark (written to the audit log)"))
    }

    /// Creates a password field. `fill` is its `autocomplete` value.
    pub fn secret(name: &'static str, label: &str, fill: &'static str) -> Self {
        Self::Line { name, label: label.to_owned(), value: String::new(), kind: "password", fill, needed: true }
    }

    /// Creates the required reason field, labelled as going to the audit log.
    pub fn reason(lang: Lang) -> Self {
        Self::reason_with_label(lang.t("理由（记入审计日志）", "Reason (written to the audit log)"))
    }

    /// Creates a required reason field with a custom label, which should say where the reason is stored.
    pub fn reason_with_label(label: &str) -> Self {
        Self::Line { name: "reason", label: label.to_owned(), value: String::new(), kind: "text", fill: "off", needed: true }
    }
}

/// A submit button with its field name, value and label.
pub(in super::super) struct Button {
    pub name: &'static str,
    pub value: &'static str,
    pub label: String,
}

/// An HTML form with its fields and buttons.
pub(in super::super) struct Form {
    pub caption: String,
    pub action: String,
    pub method: &'static str,
    pub inputs: Vec<Input>,
    pub buttons: Vec<Button>,
}
