//! Asset verification: queries banks and government departments about a household's assets, under the household's
//! authorisation.
//!
//! - [`providers`] lists the providers and the data kinds that they answer.
//! - [`authorisation`] stores what households have signed.
//! - [`request`] validates a request and fans it out into one query per person and provider.
//! - [`due`] selects the queries that may be sent.
//! - [`worker`] sends them and enforces deadlines, using [`files`] for banks that exchange files.
//! - [`answer`] accepts or rejects answers.
//! - [`report`] builds the report.
//! - [`appeal`] queries one bank again.
//! - [`outstanding`] lists a provider's unanswered queries.
//!
//! Transports implement [`Provider`].
//!
//! Invariants:
//! - A query is sent only after its authorisation was checked in the same pass.
//! - A rejected request writes one ledger entry and sends nothing.
//! - A query keeps its number across retries.
//! - One report is issued for each state of the answers.

pub mod answer;
pub mod appeal;
pub mod authorisation;
pub mod due;
pub mod files;
mod lane;
pub mod outstanding;
pub mod providers;
pub mod report;
pub mod repository;
pub mod request;
pub mod storage;
#[cfg(test)]
mod tests;
pub mod upgrade;
pub mod worker;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use errors::{Code, Fault};
use model::{
    china::{codes, resident_id::ResidentId, text},
    event::Event,
    schema::formats,
};

/// A request or an authorisation is malformed.
pub const UNREADABLE: Code = Code::new(6701);
/// No authorisation with this number is stored.
pub const NO_AUTHORISATION: Code = Code::new(6702);
/// The household has revoked its authorisation.
pub const REVOKED: Code = Code::new(6703);
/// The authorisation has expired, or its signing date is in the future.
pub const EXPIRED: Code = Code::new(6704);
/// A requested person is not covered by the authorisation, or an adult or guardian did not sign.
pub const INCOMPLETE: Code = Code::new(6705);
/// A requested data kind is outside the signed scope.
pub const OUT_OF_SCOPE: Code = Code::new(6706);
/// The household does not belong to the operator's division.
pub const OTHER_DIVISION: Code = Code::new(6707);
/// The purpose does not permit asset verification.
pub const BAD_PURPOSE: Code = Code::new(6708);
/// The request number belongs to another request.
pub const OTHER_REQUEST: Code = Code::new(6709);
/// An answer is about a different person than the query.
pub const WRONG_SUBJECT: Code = Code::new(6710);
/// An answer cannot be read or belongs to no query.
pub const BAD_ANSWER: Code = Code::new(6711);
/// An answer is older than the stored answer.
pub const SECOND_ANSWER: Code = Code::new(6712);
/// A provider cannot be reached.
pub const UNAVAILABLE: Code = Code::new(6713);
/// No request or report has this number.
pub const NO_REQUEST: Code = Code::new(6714);
/// No agreement allows sending the query to this provider.
pub const NO_AGREEMENT: Code = Code::new(6715);
/// No connected provider answers this kind of query.
pub const NOT_ANSWERED: Code = Code::new(6716);
/// A query expired before the hub sent it.
pub const NOT_SENT: Code = Code::new(6718);

/// The identity of a queried person, as sent to a provider.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Subject {
    pub name: String,
    #[serde(default = "resident")]
    pub id_type: String,
    pub id_number: String,
}

impl Subject {
    /// Creates a person to query, identified by name and resident ID card number. The number is neither validated nor
    /// normalized.
    pub fn resident(name: &str, id_number: &str) -> Self {
        Self { name: name.to_owned(), id_type: resident(), id_number: id_number.to_owned() }
    }

    /// Returns whether the given name, document type and ID number identify this person. Ignores spelling variants: a final `x`
    /// or `X`, 15 or 18 digits, and the kind of middle dot.
    fn is(&self, name: &str, id_type: &str, id_number: &str) -> bool {
        text::comparison_form(&self.name) == text::comparison_form(name)
            && self.id_type == id_type
            && canonical_id_number(&self.id_number) == canonical_id_number(id_number)
    }

    /// Returns whether this household member and `other` share an ID number in a way that would miscount them. That means one
    /// person listed under two document types or two spellings of the number, or two names under a number that is not a valid
    /// resident ID number.
    fn clashes(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|one| canonical_id_number(text::without_apostrophe(&one.id_number)));
        if own != others {
            return false;
        }
        let (is_identity, has_name) = (
            ResidentId::parse(&text::visible_text(&self.id_number)).is_ok(),
            text::comparison_form(&self.name) == text::comparison_form(&other.name),
        );
        if self.id_type != other.id_type {
            // Household registers use the ID card number. With a different name, it is a child listed under a parent's
            // number.
            return has_name;
        }
        // A second name with the same resident ID number may be a former name.
        self.number() != other.number() || !(has_name || is_identity)
    }

    fn number(&self) -> String {
        number(&self.id_number)
    }

    /// Returns a copy with the ID number normalized as the `asset-query` schema requires. With 15 digits, a lower-case `x` or
    /// spaces, a provider may find nobody.
    fn normalized_for_query(&self) -> Self {
        let id_number =
            if self.id_type == resident() { canonical_id_number(&self.id_number) } else { text::visible_text(&self.id_number) };
        Self { id_number, ..self.clone() }
    }
}

fn number(id_number: &str) -> String {
    text::compact_upper(&text::visible_text(id_number), id_number.len())
}

/// Converts a valid resident ID number to its 18-character form. Any other number is only upper-cased and stripped of spaces
/// and invisible characters. So is a number with a leading apostrophe, which a stored request may have and under which
/// providers would find nobody.
fn canonical_id_number(id_number: &str) -> String {
    let seen = text::visible_text(id_number);
    match ResidentId::parse(&seen) {
        Ok(id) if text::without_apostrophe(&seen) == seen.trim_start() => id.as_str().to_owned(),
        _ => number(id_number),
    }
}

fn resident() -> String {
    "01".to_owned()
}

/// Describes a valid `id_type`, for error messages.
const EXPECTED_ID_TYPE: &str = "a code of `id_type`, such as 01";

/// Returns whether `id_type` is a known code for a type of identity document. Names are not accepted, because the value is sent
/// to providers unchanged.
fn is_valid_id_type(id_type: &str) -> bool {
    codes::has("id_type", id_type).unwrap_or(true)
}

/// Describes a valid `id_number`, for error messages.
const EXPECTED_ID_NUMBER: &str = "the number on that document. A resident ID number needs a valid check character. For other documents, use `id_type` \
     99 and at most 30 characters";
/// Maximum length of an ID number in `asset-query`, in characters.
const MAX_ID_NUMBER_CHARS: usize = 30;

/// Returns whether an ID number is valid for its document type. With a mistyped number, providers would find nothing and the
/// household would appear to be within its asset limit.
///
/// Resident ID numbers are checked by the schema's rule, so an 18-character number passes even if the hub does not know its
/// county.
fn is_valid_id_number(id_type: &str, id_number: &str) -> bool {
    let number = canonical_id_number(id_number);
    let fits = text::visible_text(id_number).chars().count() <= MAX_ID_NUMBER_CHARS;
    match id_type {
        "01" => formats::resident_id(&number),
        // Household registers and driving licences use the resident ID number.
        "02" | "05" if number.len() == 18 => formats::resident_id(&number),
        "99" => fits,
        _ => fits && number.contains(|c: char| c.is_ascii_digit()),
    }
}

/// A provider's immediate response to a query.
#[derive(Debug, Clone)]
pub enum Reply {
    /// The provider answered immediately.
    Answer(Value),
    /// The provider will answer later.
    Acknowledged,
    /// The provider declined to answer, with its reason.
    Refused(String),
    /// The provider already has this query number. This counts as a rejection on the first attempt and as an acknowledgement
    /// on a retry.
    Conflict,
    /// The provider could not be reached. The same query will be retried.
    Unavailable(Fault),
}

/// The transport to a bank or department that answers queries.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Sends one asset query about one person to the provider, and returns its immediate reply. The event's record has only
    /// five fields, and a transport that calls the provider sends just the record. Sending the same query number twice must be
    /// idempotent.
    async fn ask(&self, query: &Event) -> Reply;

    /// Notifies the provider that its answer was rejected. The reply may be a corrected answer. The default does nothing,
    /// because providers that the hub does not call already know.
    async fn refuse(&self, _: &answer::refusal::Refusal) -> Reply {
        Reply::Acknowledged
    }

    /// Returns the folder for exchanging query and answer files, or `None` if the provider is not file-based. A file-based
    /// provider is never sent single queries.
    fn folder(&self) -> Option<&dyn files::DropBox> {
        None
    }
}
