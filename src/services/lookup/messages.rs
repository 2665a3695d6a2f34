//! The request, response and error types of partner lookups, with request validation.

use serde::Deserialize;

use db::Error;
use errors::{Code, Fault};
use model::{
    agreements::{Outgoing, agreement::Agreement},
    event::Event,
};

/// Error code: the lookup request is incomplete or invalid.
pub const INVALID_REQUEST: Code = Code::new(6650);
/// Error code: no valid agreement permits the partner to look up this dataset.
pub const NO_AGREEMENT: Code = Code::new(6651);
/// Error code: the partner has used up its daily lookup quota.
pub const TOO_MANY: Code = Code::new(6652);

/// Maximum number of records per response.
pub const MAX_RECORDS: usize = 500;
/// Maximum length of `operator` and `reason`, in characters.
const MAX_TEXT_CHARS: usize = 200;

/// A partner's lookup request.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LookupRequest {
    /// The person at the partner who asks. `reason` says why, such as the number of the case being handled.
    pub operator: String,
    pub reason: String,
    /// The person to look up. Both name and ID number must match.
    #[serde(default)]
    pub person: Option<PersonIdentity>,
    /// A case or record number to look up, instead of `person`.
    #[serde(default)]
    pub number: Option<String>,
    /// The agreement to use, needed if several permit lookups in the dataset.
    #[serde(default)]
    pub agreement: Option<String>,
    /// The number of the person's signed authorisation, if the agreement requires one.
    #[serde(default)]
    pub authorisation: Option<String>,
    #[serde(default)]
    pub limit: Option<usize>,
    /// The `next` cursor of the previous response.
    #[serde(default)]
    pub after: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PersonIdentity {
    pub name: String,
    pub id_number: String,
}

/// The response to a lookup: the records, with the agreement and purpose under which they are disclosed.
pub struct LookupResponse {
    pub agreement: String,
    pub purpose: String,
    pub records: Vec<Event>,
    /// The cursor of the next page, if there is one.
    pub next: Option<String>,
}

impl LookupResponse {
    pub(super) fn of(agreement: &Agreement, disclosed: Vec<Outgoing>, next: Option<String>) -> Self {
        let records = disclosed.into_iter().map(|one| one.event).collect();
        Self { agreement: agreement.id.clone(), purpose: agreement.purpose.clone(), records, next }
    }
}

/// The reason why a lookup failed: it was rejected, or the database failed.
pub enum LookupError {
    Rejected(Fault),
    Store(Error),
}

impl From<Error> for LookupError {
    fn from(error: Error) -> Self {
        Self::Store(error)
    }
}

pub(super) fn invalid_request(pointer: &str, expected: &str) -> LookupError {
    LookupError::Rejected(Fault::new(INVALID_REQUEST, "the lookup request is invalid").at_pointer(pointer).expected(expected))
}

impl LookupRequest {
    pub(super) fn check(&self) -> Result<(), LookupError> {
        for (pointer, text) in [("/operator", &self.operator), ("/reason", &self.reason)] {
            if text.trim().is_empty() || text.chars().count() > MAX_TEXT_CHARS || text.chars().any(char::is_control) {
                return Err(invalid_request(pointer, "1 to 200 characters on one line"));
            }
        }
        if self.person.is_some() == self.number.is_some() {
            return Err(invalid_request(
                "/person",
                "either `person` with `name` and `id_number`, or the `number` of a case or record",
            ));
        }
        if self.limit.is_some_and(|limit| !(1..=MAX_RECORDS).contains(&limit)) {
            return Err(invalid_request("/limit", "1 to 500"));
        }
        Ok(())
    }
}
