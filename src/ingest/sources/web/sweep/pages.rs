//! The interface between a sweep and a paged API: page requests and their possible results.

use async_trait::async_trait;
use serde_json::Value;

use crate::Error;
use errors::Fault;
use formats::BadRow;
use mapping::data::RowMetadata;

/// The page to request, by number or by cursor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PageRef {
    Number(u64),
    /// A cursor from the server, or `None` for the first page.
    Cursor(Option<String>),
}

/// A row of a page: its fingerprint, and its content or decoding error.
pub type PageRow = (u64, Result<Value, BadRow>);

/// The result of requesting one page.
pub enum Page {
    Rows(Vec<PageRow>, NextPage),
    /// Like `Rows`, with the metadata of each row in the same order.
    WithMetadata(Vec<PageRow>, Vec<RowMetadata>, NextPage),
    /// The page does not exist, because it is past the last one.
    PastEnd,
    /// The whole page is unreadable.
    Unreadable(Vec<Fault>),
    /// The cursor has expired.
    Expired,
}

/// How to continue after a page.
pub enum NextPage {
    /// Continue with the next page number, up to the total row count if given. A short page does not mean the end, because
    /// servers cap pages and hide rows after counting them.
    Numbered {
        total: Option<u64>,
    },
    /// Like `Numbered`, after a response with null in place of its list. Servers use that both for "no rows" and for
    /// failures.
    NullList {
        total: Option<u64>,
    },
    /// The next number, which the response announces with a link. The pages go on even if this one is short or empty.
    Linked {
        total: Option<u64>,
    },
    Cursor(Option<String>),
    /// There is no next cursor, and the response gives the total row count.
    Last {
        total: u64,
    },
}

/// A paged API from which a sweep can request single pages.
#[async_trait]
pub trait PageFetcher: Send + Sync {
    async fn page(&self, since: Option<&str>, page_ref: &PageRef) -> Result<Page, Error>;
}
