//! Data access of asset verification, and the states that its tables store.
//!
//! In the statements, `|| ''` and `COALESCE(…, FALSE)` keep the planner from using the index on that column. Rows are then
//! looked up by their number instead of by state or provider.

pub mod answers;
pub mod files;
pub mod queries;
pub mod requests;

use serde_json::{Value, json};

use db::Arg;

/// Declares the enum of a state column, with the stored word of each variant.
macro_rules! states {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)*
        }

        impl $name {
            /// Returns the stored word.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                }
            }

            /// Parses a stored word. Returns `None` for an unknown one.
            pub fn parse(word: &str) -> Option<Self> {
                match word {
                    $($word => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

states! {
    /// The state of a verification request.
    RequestState {
        /// Queries are running, or the next report is due.
        Open = "OPEN",
        Refused = "REFUSED",
        Reported = "REPORTED",
        /// The personal data has been erased.
        Closed = "CLOSED",
    }
}

states! {
    /// The state of a query about one person to one provider.
    QueryState {
        Created = "CREATED",
        Sent = "SENT",
        Acknowledged = "ACKED",
        Answered = "ANSWERED",
        /// The provider declined to answer.
        Refused = "REFUSED",
        /// The query could not be encoded, or all its answers were rejected.
        Failed = "FAILED",
        Expired = "EXPIRED",
        /// The authorisation ended first.
        Cancelled = "CANCELLED",
    }
}

states! {
    /// The state of a request file for a bank.
    FileState {
        /// The file waits for an upload.
        Pending = "MADE",
        Uploaded = "PUT",
        Acknowledged = "ACKED",
        Answered = "ANSWERED",
        Refused = "REFUSED",
        /// None of its queries could still be sent.
        Void = "VOID",
    }
}

states! {
    /// The state of an appeal.
    AppealState {
        Open = "OPEN",
        Approved = "APPROVED",
        Refused = "REFUSED",
    }
}

/// Packs `rows` into one JSON array parameter, which an SQL statement reads as a table through its `{rows}` placeholder.
fn json_rows(rows: impl IntoIterator<Item = Value>) -> Arg {
    Arg::from(&rows.into_iter().collect::<Value>())
}

/// Like [`json_rows`], for rows of one string each.
fn json_keys(keys: impl IntoIterator<Item = impl AsRef<str>>) -> Arg {
    json_rows(keys.into_iter().map(|key| json!([key.as_ref()])))
}
