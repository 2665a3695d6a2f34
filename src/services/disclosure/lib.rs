//! The public notice feed. It has permanent disclosures (policies and recipient lists) and time-limited notices (of review
//! and of approval).
//!
//! Notices are stored in the router's batch transaction ([`store_notices`]). [`item`] copies only the fields that may be published. A
//! notice disappears the day after its end date, and until then [`suppression`] suppresses the names that it must not show.

mod item;
mod repository;
mod store;
mod suppression;

pub use item::NoticeItem;
pub use store::{current_notices, store_notices};

use serde::Serialize;

use errors::Code;
use model::china::{codes::CodeLists, division};

/// A notice query has an invalid division or date.
pub const INVALID_NOTICE_QUERY: Code = Code::new(7650);

/// A currently published notice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Notice {
    /// Derived from the source's ID. Contains no personal data.
    pub id: String,
    pub kind: String,
    pub division: String,
    /// Generated from the kind and division. The source's own title is never published.
    pub title: String,
    pub from: String,
    /// The last day of publication. Lists have none.
    pub to: Option<String>,
    pub hotline: Option<String>,
    pub items: Vec<NoticeItem>,
}

/// Builds a title from the division's name and the notice kind, such as `吉林省长春市…社区 审核公示`.
fn title(kind: &str, code: &str) -> String {
    let list = CodeLists::embedded().get("notice_kind");
    let name = list.and_then(|list| list.find(kind)).map_or("公示", |entry| entry.zh.as_str());
    format!("{}{name}", division::full_name(code).unwrap_or_default())
}

#[cfg(test)]
mod tests;
