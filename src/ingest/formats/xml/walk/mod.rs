//! The state machine that walks through an XML document row by row, tracking its position and the header values passed.

use std::sync::Arc;

use quick_xml::{Error, XmlVersion, events::BytesStart};
use serde_json::{Map, Value};

use super::{
    SYNTAX, TOKEN_BYTES, TOO_LARGE, XmlRules, build::UsualFields, events::Events, text::StopCause, values::ReferenceResolver,
    wrong_charset_error,
};
use crate::{BadRow, DecodedRow, UNREADABLE};
use errors::Fault;

mod header;
mod outside;
mod row;

use header::Header;

const XML: XmlVersion = XmlVersion::Implicit1_0;
/// Maximum length of an element name in bytes. The parser keeps the names of all open elements.
const NAME_BYTES: usize = 256;

/// Walks through an XML document row by row. It does not own the document: each step is given the event source.
pub struct Walker {
    buffer: Vec<u8>,
    rules: Arc<XmlRules>,
    /// Whether row values are stored. Otherwise rows are only validated.
    stores_values: bool,
    begun: bool,
    rooted: bool,
    /// The number of open elements outside rows. `matched` counts how many of them, from the root, are on the row path.
    depth: usize,
    matched: usize,
    parent_seen: bool,
    /// The depth of the open row of another source object. Damage in that row is ignored here, because the other object rejects
    /// it.
    other_row: Option<usize>,
    /// Whether a row was found. `near_miss` means that an element would have been one but for its depth or letter case.
    found: bool,
    near_miss: bool,
    /// Whether the document is an HTTP body. The caller then handles rows embedded in a string and interprets a body without
    /// rows.
    is_body: bool,
    /// Whether the sender reported an error in an element beside the row path.
    failed: bool,
    /// The qualified name of the last non-row element in the rows' position.
    last_non_row: String,
    /// Whether that element repeats the name of the previous one and no object reads it. `renamed` means that such an element
    /// had fields like a row.
    repeats: bool,
    renamed: bool,
    /// The key fields that this row-like element has not shown yet. `keyed` means that such an element had them all.
    missing_keys: Vec<String>,
    keyed: bool,
    number: u64,
    header: Header,
    /// Whether the walk is in a row of a sibling list, such as `head/row` beside `list/row`. Its columns are header values.
    in_sibling_list: bool,
    /// The name and text of the innermost element outside rows, while it has no children.
    leaf: Option<(String, String)>,
    /// The number of rows with non-ASCII text. `undecodable_rows` counts those that are invalid in the charset.
    non_ascii_rows: u64,
    undecodable_rows: u64,
    /// The start tag of the next row.
    row_start: Option<BytesStart<'static>>,
    usual: UsualFields,
    references: ReferenceResolver,
    ended: bool,
}

/// The action to take after an event outside the rows.
enum Step {
    More,
    Row,
    /// An element among the rows with their name in another case, or a pending row of ADO.
    MisplacedRow,
    /// An element that holds neither rows nor header values.
    Skip,
    End,
}

impl Walker {
    pub fn new(rules: Arc<XmlRules>) -> Self {
        Self {
            buffer: Vec::new(),
            parent_seen: rules.path.len() == 1,
            rules,
            stores_values: true,
            begun: false,
            rooted: false,
            found: false,
            near_miss: false,
            is_body: false,
            failed: false,
            last_non_row: String::new(),
            repeats: false,
            renamed: false,
            missing_keys: Vec::new(),
            keyed: false,
            depth: 0,
            matched: 0,
            other_row: None,
            number: 0,
            header: Header::default(),
            in_sibling_list: false,
            leaf: None,
            non_ascii_rows: 0,
            undecodable_rows: 0,
            row_start: None,
            usual: UsualFields::default(),
            references: ReferenceResolver::default(),
            ended: false,
        }
    }

    /// Makes the walker only validate. It reports the same errors, but its rows are empty.
    #[must_use]
    pub fn validate_only(mut self) -> Self {
        self.stores_values = false;
        self
    }

    /// Configures the XML walker for an HTTP body, so that it collects all values outside the rows. It leaves two cases to the
    /// caller: a body without rows, and rows embedded in a string.
    #[must_use]
    pub fn for_http_body(mut self) -> Self {
        self.is_body = true;
        self.header = Header::collecting_all();
        self
    }

    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns whether the document had no rows, but an element that no source object reads had the key fields, which suggests
    /// renamed rows. Valid once the document has ended. See [`super::Document::seems_renamed`].
    pub fn seems_renamed(&self) -> bool {
        self.keyed && !self.found && !self.has_other_list()
    }

    /// Returns whether the document had no rows, but had in their place a list of elements that no source object reads. That
    /// case is reported as a bad row.
    fn has_other_list(&self) -> bool {
        self.renamed && !self.found && !self.rules.by_key_alone
    }

    pub fn into_header(self) -> Map<String, Value> {
        self.header.into_all()
    }

    /// Returns the next valid or bad row, or `None` at the end of the document.
    ///
    /// # Errors
    /// The rest of the document is rejected.
    pub fn step<'a>(&mut self, events: &mut impl Events<'a>) -> Result<Option<Result<DecodedRow, BadRow>>, Fault> {
        while !self.ended {
            match self.next_outside_event(events)? {
                Step::More => {}
                Step::Row => return self.row(events).map(Some),
                Step::MisplacedRow => {
                    if let Some(bad) = self.read_misplaced_row(events)? {
                        return Ok(Some(Err(bad)));
                    }
                }
                Step::Skip => self.skip(events)?,
                Step::End => {
                    self.ended = true;
                    return Ok(self.missing_rows_error().map(Err));
                }
            }
        }
        Ok(None)
    }

    /// Returns an error if the whole document is in another charset than configured: no non-ASCII row could be decoded, or
    /// `is_utf8_after_all` says that the bytes are UTF-8. Valid once the document has ended.
    pub fn charset_mismatch_error(&self, is_utf8_after_all: bool) -> Option<Fault> {
        let all_undecodable = self.undecodable_rows > 0 && self.undecodable_rows == self.non_ascii_rows;
        (all_undecodable || is_utf8_after_all).then(|| wrong_charset_error(self.rules.charset))
    }
}

/// Builds the error that rejects an XML document, from the size limit or input failure in `stop`, or else from the parser's
/// `error`. The parser's messages are not passed on, because they may quote content.
pub fn parse_failure(stop: Option<StopCause>, error: Option<&Error>, rules: &XmlRules) -> Fault {
    match (stop, error) {
        (Some(StopCause::Document), _) => {
            Fault::new(TOO_LARGE, "the document is too large").expected(format!("at most {} bytes", rules.bytes))
        }
        (Some(StopCause::Token), _) => {
            Fault::new(TOO_LARGE, "one tag or text of the document is too large").expected(format!("at most {TOKEN_BYTES} bytes"))
        }
        (Some(StopCause::Input(kind)), _) => Fault::new(UNREADABLE, format!("reading the file failed: {kind}")),
        (None, Some(Error::IllFormed(_))) => Fault::new(SYNTAX, "tags are mismatched or malformed"),
        (None, _) => Fault::new(SYNTAX, "the document is not valid XML"),
    }
}
