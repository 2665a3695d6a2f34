//! Decodes XML. Rows are located by a path of local names, and their attributes and children become fields.
//!
//! A repeated child becomes an array, an attribute becomes the field `@name`, and text beside children becomes `#text`.
//! Namespace prefixes are dropped, because vendors write `<ns1:row>` and `<row>` for the same thing.
//!
//! To prevent XXE and entity expansion, any DTD rejects the document and nothing is ever fetched. A row is rejected for an
//! unknown entity, or for exceeding the limits on depth, attributes or size.

use std::{borrow::Cow, sync::Arc};

use serde::Deserialize;
use serde_json::{Map, Value};

use super::{BadRow, DecodedRow, ENCODING, bom, charset::Charset, options};
use errors::{Code, Fault};

mod build;
mod events;
mod file;
mod text;
mod values;
mod walk;

#[cfg(test)]
mod tests;

use events::InMemoryDocument;
pub use file::Xml;
use walk::{Walker, parse_failure};

/// The document, or a row of it, is not well-formed.
pub const SYNTAX: Code = Code::new(3450);
/// The document declares another charset than the adapter says.
pub const DECLARED: Code = Code::new(3451);
/// The document has a DTD.
pub const DTD: Code = Code::new(3452);
/// A row refers to an entity that is not predefined in XML.
pub const ENTITY: Code = Code::new(3453);
/// Elements nest deeper than the limit.
pub const DEPTH: Code = Code::new(3454);
/// An element has more attributes than the limit.
pub const ATTRIBUTES: Code = Code::new(3455);
/// The row path matches nothing, or a row is outside it.
pub const PATH: Code = Code::new(3456);
/// The document, or one token of it, is larger than the limit.
pub const TOO_LARGE: Code = Code::new(3457);

/// The internal option that lists the `rows` paths of all objects of the system, so that their elements are not taken for
/// renamed rows.
pub const SIBLINGS: &str = "siblings";
/// The element in which .NET writes the rows of a `DataSet`.
pub const DIFFGRAM: &str = "diffgram";

/// Maximum nesting depth inside a row. [`MAX_DOCUMENT_DEPTH`] applies to the whole document.
const ROW_DEPTH: usize = 32;
const MAX_DOCUMENT_DEPTH: usize = 1024;
/// Maximum attributes per element. The parser could handle more, but rows need only a few.
const MAX_ATTRIBUTES: usize = 64;
/// Maximum elements per row. It bounds memory, because the four bytes of `<a/>` become a whole value.
const MAX_ROW_ELEMENTS: usize = 10_000;
/// Maximum bytes of one tag, text or comment, each of which is held in memory.
const TOKEN_BYTES: u64 = 8 << 20;
/// The largest `row_limit`.
pub const LARGEST_ROW: i64 = 8 << 20;
const ROW_BYTES: u64 = 1 << 20;
const DOCUMENT_BYTES: u64 = 4 << 30;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    rows: String,
    encoding: Option<String>,
    declared: Option<String>,
    /// Accepted only for compatibility with existing adapter files. Both values mean the same.
    facts: Option<String>,
    #[serde(default)]
    lists: Vec<String>,
    row_limit: Option<u64>,
    limit: Option<u64>,
    /// Set by the hub and not by adapters. See [`SIBLINGS`].
    siblings: Option<Vec<String>>,
    /// The object's key fields.
    #[serde(default)]
    key: Vec<String>,
}

/// The settings for decoding XML: the row path, the charset and the limits.
#[derive(Debug, Clone)]
pub struct XmlRules {
    /// Local names from the root to the row.
    path: Vec<String>,
    charset: Charset,
    /// Whether to ignore the charset in the XML declaration, for example because the text is already decoded.
    ignore_declared: bool,
    /// Whether text is passed on without checking its characters.
    unchecked: bool,
    /// See [`Self::for_response`].
    is_response: bool,
    /// Child names that always become arrays, even with a single element.
    lists: Vec<String>,
    /// The row paths of all objects of the system. If `None`, any other list may belong to another object.
    siblings: Option<Vec<String>>,
    /// The fields that identify a row under another element name.
    key: Vec<String>,
    /// See [`Self::with_key_fields`].
    by_key_alone: bool,
    row_bytes: u64,
    bytes: u64,
}

impl XmlRules {
    /// Builds the rules for decoding XML from a source object's options, or returns an error for each invalid option.
    ///
    /// The options include `rows` (such as `list/item`), `encoding` (default `UTF-8`), `declared` (`check` or `ignore`),
    /// `lists`, `row_limit` (default 1 MiB) and `limit` (default 4 GiB).
    ///
    /// # Errors
    /// Returns an error for each unknown or invalid option.
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        let given: Options = options::read(table)?;
        let mut faults = Vec::new();
        let path: Vec<String> = given.rows.split('/').map(str::to_owned).collect();
        if path.iter().any(|name| name.is_empty() || name.contains([':', '@', '*', ' '])) {
            let fault = options::invalid_option("rows", "is not a path of element names");
            faults.push(fault.expected("local names from the root to the row, such as `list/item`"));
        }
        let encoding = given.encoding.as_deref().unwrap_or("UTF-8");
        // UTF-16 is detected from the document's bytes.
        let encoding = if encoding.eq_ignore_ascii_case("utf-16") { "UTF-8" } else { encoding };
        let charset = Charset::from_name(Some(encoding));
        let charset = charset.map_err(|fault| faults.push(fault)).unwrap_or(Charset::Utf8);
        let declared = given.declared.as_deref().unwrap_or("check");
        if !["check", "ignore"].contains(&declared) {
            faults.push(options::invalid_option("declared", "must be `check` or `ignore`"));
        }
        if !matches!(given.facts.as_deref(), None | Some("last" | "group")) {
            faults.push(options::invalid_option("facts", "must be `last` or `group`"));
        }
        let (row_bytes, bytes) = (given.row_limit.unwrap_or(ROW_BYTES), given.limit.unwrap_or(DOCUMENT_BYTES));
        if row_bytes == 0 || row_bytes > TOKEN_BYTES {
            faults.push(options::invalid_option("row_limit", format!("must be 1 to {TOKEN_BYTES} bytes")));
        }
        let ignore_declared = declared == "ignore";
        if faults.is_empty() {
            let Options { lists, siblings, key, .. } = given;
            Ok(Self {
                path,
                charset,
                ignore_declared,
                unchecked: false,
                is_response: false,
                lists,
                siblings,
                key,
                by_key_alone: false,
                row_bytes,
                bytes,
            })
        } else {
            Err(faults)
        }
    }

    /// Adapts the rules to a document that is already UTF-8 regardless of its declaration, such as one embedded in another.
    #[must_use]
    pub fn already_decoded(mut self) -> Self {
        (self.charset, self.ignore_declared) = (Charset::Utf8, true);
        self
    }

    /// Adapts the rules to an outer XML document whose text holds another document. Invalid characters are not checked in the
    /// outer document, so that they reject only their own row of the inner one.
    #[must_use]
    pub fn for_envelope(mut self) -> Self {
        self.unchecked = true;
        self
    }

    /// Adapts the rules to a web service response. A document without rows is left to the caller to interpret. In a .NET
    /// diffgram, the schema, previous row versions and errors are skipped.
    #[must_use]
    pub fn for_response(mut self) -> Self {
        self.is_response = true;
        self
    }

    /// Sets the key `fields` that identify a row even if the sender has renamed the row element. An unknown element then counts
    /// as a renamed row only if it has these fields. Any other list in place of the rows is no longer an error. See
    /// [`Document::seems_renamed`].
    #[must_use]
    pub fn with_key_fields(mut self, fields: &[String]) -> Self {
        (self.key, self.by_key_alone) = (fields.to_vec(), true);
        self
    }

    /// Limits the document to `bytes`.
    #[must_use]
    pub fn with_size_limit(mut self, bytes: u64) -> Self {
        self.bytes = bytes;
        self
    }
}

/// A fully decoded XML document: its rows and the values outside them.
#[derive(Debug, Default)]
pub struct Document {
    pub rows: Vec<Result<DecodedRow, BadRow>>,
    /// The text of the elements outside the rows by local name, and their attributes by `name@attribute`.
    pub header: Map<String, Value>,
    /// Whether there are no rows, but an element that no object reads has the fields of [`XmlRules::with_key_fields`]. A summary or an
    /// echo of the request may have them too, so this must not block anything.
    pub seems_renamed: bool,
}

/// Parses an in-memory XML document into its rows, valid or bad, and the values outside the rows. Fails if the document as a
/// whole is malformed, too large or in the wrong charset.
///
/// # Errors
/// The whole document is rejected.
pub fn document(bytes: &[u8], rules: &XmlRules) -> Result<Document, Fault> {
    if let Cow::Owned(text) = bom::utf16_to_utf8(bytes) {
        return document(&text, &rules.clone().already_decoded());
    }
    let whole = InMemoryDocument::new(bytes, rules).map_err(|stop| parse_failure(Some(stop), None, rules))?;
    let (mut walker, mut events) = (Walker::new(Arc::new(rules.clone())).for_http_body(), whole.events(0));
    let mut document = Document::default();
    while let Some(row) = walker.step(&mut events)? {
        document.rows.push(row);
    }
    if let Some(fault) = walker.charset_mismatch_error(whole.is_utf8_after_all) {
        return Err(fault);
    }
    document.seems_renamed = walker.seems_renamed();
    document.header = walker.into_header();
    Ok(document)
}

/// Decodes a document to a string, for rewriting it before parsing. Invalid bytes become a marker that later rejects their
/// row.
///
/// # Errors
/// The whole document is in another charset.
pub fn as_text(bytes: &[u8], charset: Charset) -> Result<Cow<'_, str>, Fault> {
    if let Cow::Owned(text) = bom::utf16_to_utf8(bytes) {
        return Ok(Cow::Owned(String::from_utf8(text).unwrap_or_default()));
    }
    let whole = InMemoryDocument::of(bytes, charset);
    if whole.is_utf8_after_all { Err(wrong_charset_error(charset)) } else { Ok(whole.text) }
}

/// Builds the error for a document that is not in the configured charset.
fn wrong_charset_error(charset: Charset) -> Fault {
    let other = if charset == Charset::Utf8 { Charset::Gb18030 } else { Charset::Utf8 };
    let fault =
        Fault::new(ENCODING, format!("the file is read as {}, but its Chinese text is in another charset", charset.name()));
    fault.expected(charset.name()).hint(format!("the text is probably {}: check `encoding`", other.name()))
}
