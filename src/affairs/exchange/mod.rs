//! Exchanges: what the hub asks others, and what becomes of the answers. So far verification: a household's assets at banks and
//! departments, under its authorisation.
//!
//! [`roll`] knows who answers what, [`authorisation`] is the store of what households have signed, [`request`] decides whether a question may be asked and fans
//! it out into one query per person and provider, [`due`] finds those that may leave, [`drive`] sends them and watches the
//! deadlines ([`files`] for banks that take files), [`answer`] takes what comes back or says why not, [`report`] makes a report of it, [`appeal`]
//! has one bank asked again, [`owed`] tells a provider what it has not answered. Transports are outside, behind [`Provider`].
//!
//! Invariants: no query leaves before the authorisation was found good in the same pass; a refusal is one row in the ledger and
//! no packet; a query keeps its number however often it is sent; a report is issued once for one state of the answers.

pub mod answer;
pub mod appeal;
pub mod authorisation;
pub mod book;
pub mod drive;
pub mod due;
mod expire;
pub mod files;
pub mod owed;
pub mod report;
pub mod request;
pub mod roll;
#[cfg(test)]
mod tests;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use base::{
    domain::{codes, resident_id::ResidentId, text},
    envelope::Event,
    error::{Code, Fault},
    schema::formats,
};

/// A request or an authorisation cannot be read.
pub const UNREADABLE: Code = Code::new(6701);
/// No authorisation of this number is stored.
pub const NO_AUTHORISATION: Code = Code::new(6702);
/// The household has revoked its authorisation.
pub const REVOKED: Code = Code::new(6703);
/// The authorisation has run out, or is signed in the future.
pub const EXPIRED: Code = Code::new(6704);
/// A person of the request is not among those who signed, or an adult or a guardian did not sign.
pub const INCOMPLETE: Code = Code::new(6705);
/// A kind of query was not signed for.
pub const OUT_OF_SCOPE: Code = Code::new(6706);
/// The household does not belong to the operator's division.
pub const OTHER_DIVISION: Code = Code::new(6707);
/// The purpose is none for which assets may be verified.
pub const BAD_PURPOSE: Code = Code::new(6708);
/// The request number belongs to another request.
pub const OTHER_REQUEST: Code = Code::new(6709);
/// An answer is about another person than the one asked for.
pub const WRONG_SUBJECT: Code = Code::new(6710);
/// An answer cannot be read or belongs to no query.
pub const BAD_ANSWER: Code = Code::new(6711);
/// An answer is older than the one that is there.
pub const SECOND_ANSWER: Code = Code::new(6712);
/// A provider cannot be reached.
pub const UNAVAILABLE: Code = Code::new(6713);
/// There is no request or report of this number.
pub const NO_REQUEST: Code = Code::new(6714);
/// No agreement lets the query leave to this provider.
pub const NO_AGREEMENT: Code = Code::new(6715);
/// Nobody is connected who answers this kind of query.
pub const NOT_ANSWERED: Code = Code::new(6716);
/// The time of a query ran out before it had left the hub.
pub const NOT_SENT: Code = Code::new(6718);

/// A person as a provider may know it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Subject {
    pub name: String,
    #[serde(default = "resident")]
    pub id_type: String,
    pub id_number: String,
}

impl Subject {
    /// Somebody with an identity number.
    pub fn resident(name: &str, id_number: &str) -> Self {
        Self { name: name.to_owned(), id_type: resident(), id_number: id_number.to_owned() }
    }

    /// Whether this person is meant, however name and number are written: `x` or `X` at the end, 15 digits or 18, any middle dot.
    fn is(&self, name: &str, id_type: &str, id_number: &str) -> bool {
        text::compared(&self.name) == text::compared(name)
            && self.id_type == id_type
            && upgraded(&self.id_number) == upgraded(id_number)
    }

    /// Whether both have one number, and would be counted wrongly: one person as two, or two under a placeholder as one.
    fn clashes(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|one| upgraded(text::without_apostrophe(&one.id_number)));
        if own != others {
            return false;
        }
        let (is_identity, has_name) = (
            ResidentId::parse(&text::as_seen(&self.id_number)).is_ok(),
            text::compared(&self.name) == text::compared(&other.name),
        );
        if self.id_type != other.id_type {
            // Household registers bear the number of the identity card. Under another name it is a child with that of a parent.
            return has_name;
        }
        // A second name beside an identity number may be a former one.
        self.number() != other.number() || !(has_name || is_identity)
    }

    fn number(&self) -> String {
        number(&self.id_number)
    }

    /// With an identity number as `asset-query` has it: under 15 digits, a small `x` or with spaces a provider may find nobody.
    fn as_asked(&self) -> Self {
        let id_number = if self.id_type == resident() { upgraded(&self.id_number) } else { text::as_seen(&self.id_number) };
        Self { id_number, ..self.clone() }
    }
}

fn number(id_number: &str) -> String {
    text::compact_upper(&text::as_seen(id_number), id_number.len())
}

/// An identity number with its 18 characters; any other as it is. So is one behind an apostrophe: a stored request may have it,
/// and providers would find nobody.
fn upgraded(id_number: &str) -> String {
    let seen = text::as_seen(id_number);
    match ResidentId::parse(&seen) {
        Ok(id) if text::without_apostrophe(&seen) == seen.trim_start() => id.as_str().to_owned(),
        _ => number(id_number),
    }
}

fn resident() -> String {
    "01".to_owned()
}

/// What is expected of an `id_type`.
const PAPERS: &str = "a code of `id_type`, like 01";

/// Providers are sent the kind of paper as it is written, so a name will not do: they would look for none that they know.
fn is_paper(id_type: &str) -> bool {
    codes::has("id_type", id_type).unwrap_or(true)
}

/// What is expected of an `id_number`.
const NUMBERS: &str =
    "the number on that paper, an identity number with its right check character; else `id_type` 99 and at most 30 characters";
/// Characters of a number in `asset-query`.
const LONGEST_NUMBER: usize = 30;

/// Under a mistyped identity number providers find nothing, and the household would be within its limit. Judged as the schema
/// does, so that 18 characters pass also with a county which the hub's tables lack.
fn is_number(id_type: &str, id_number: &str) -> bool {
    let number = upgraded(id_number);
    let fits = text::as_seen(id_number).chars().count() <= LONGEST_NUMBER;
    match id_type {
        "01" => formats::resident_id(&number),
        // Household registers and driving licences bear the identity number.
        "02" | "05" if number.len() == 18 => formats::resident_id(&number),
        "99" => fits,
        _ => fits && number.contains(|c: char| c.is_ascii_digit()),
    }
}

/// How a provider received a query.
#[derive(Debug, Clone)]
pub enum Reply {
    /// With its answer.
    Answer(Value),
    /// It will answer later.
    Acknowledged,
    /// It will not answer, for a reason of its own.
    Refused(String),
    /// It has the number already: a refusal of the first try, an acknowledgement of a later one.
    Conflict,
    /// It could not be reached: the same query goes again.
    Unavailable(Fault),
}

/// A bank or department, by whatever transport.
#[async_trait]
pub trait Provider: Send + Sync {
    /// Hands over one query. The record of the event has five fields and nothing else; a transport that calls the provider
    /// sends the record alone. Seeing a query number twice must have one effect.
    async fn ask(&self, query: &Event) -> Reply;

    /// Tells it that an answer of it was refused. What it says to that may be the right one. Whoever is not called has heard of it.
    async fn refuse(&self, _: &answer::refusal::Refusal) -> Reply {
        Reply::Acknowledged
    }

    /// The folder of a provider that is asked by files; then it is never asked one by one.
    fn folder(&self) -> Option<&dyn files::DropBox> {
        None
    }
}
