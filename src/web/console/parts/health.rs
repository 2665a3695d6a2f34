//! The traffic light of the console.

use crate::console::words::Lang;
use hub::doctor::Status;

/// How something is: a colour, a shape and a word say the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(in super::super) enum Health {
    Bad,
    Warn,
    /// It has never come for what is there for it.
    Away,
    /// Nothing has been heard of it, and nothing need be.
    #[default]
    Idle,
    Well,
}

impl Health {
    pub fn class(self) -> &'static str {
        match self {
            Self::Bad => "fail",
            Self::Warn => "warn",
            Self::Away => "away",
            Self::Idle => "idle",
            Self::Well => "ok",
        }
    }

    /// What the doctor thinks.
    pub fn found(status: Status) -> Self {
        match status {
            Status::Ok => Self::Well,
            Status::Warn => Self::Warn,
            Status::Fail => Self::Bad,
        }
    }

    pub fn word(self, lang: Lang) -> &'static str {
        match self {
            Self::Bad => lang.t("故障", "fault"),
            Self::Warn => lang.t("注意", "look at it"),
            Self::Away => lang.t("未接入", "not connected"),
            Self::Idle => lang.t("空闲", "idle"),
            Self::Well => lang.t("正常", "well"),
        }
    }
}
