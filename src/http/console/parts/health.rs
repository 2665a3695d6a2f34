//! The console's health indicator.

use crate::i18n::Lang;
use doctor::Status;

/// A health level, ordered from worst to best. Each is shown with its own colour, shape and label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(in super::super) enum Health {
    Bad,
    Warn,
    /// Not connected yet, such as a receiver that has never fetched its deliveries.
    NotConnected,
    /// No activity, and none is expected.
    #[default]
    Idle,
    Healthy,
}

impl Health {
    pub fn class(self) -> &'static str {
        match self {
            Self::Bad => "fail",
            Self::Warn => "warn",
            Self::NotConnected => "away",
            Self::Idle => "idle",
            Self::Healthy => "ok",
        }
    }

    /// Converts the status of a doctor finding into a health level.
    pub fn from_status(status: Status) -> Self {
        match status {
            Status::Ok => Self::Healthy,
            Status::Warn => Self::Warn,
            Status::Fail => Self::Bad,
        }
    }

    pub fn word(self, lang: Lang) -> &'static str {
        match self {
            Self::Bad => lang.t("故障", "fault"),
            Self::Warn => lang.t("注意", "warning"),
            Self::NotConnected => lang.t("未接入", "not connected"),
            Self::Idle => lang.t("空闲", "idle"),
            Self::Healthy => lang.t("正常", "well"),
        }
    }
}
