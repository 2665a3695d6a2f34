//! Numbers of requests and queries. They outlive the persons of a request, in store and ledger, beside all else that they are made of:
//! what is derived from a person is keyed, or the identity number could be found by trying.

use serde_json::json;

use super::Request;
use crate::exchange::{Subject, book::Books};
use base::{
    config::keys::Keys,
    envelope::id::{digest, unlike_numbers},
    sha::{Mac, framed},
};
use store::Error;

/// An id that follows from these texts. Anybody can work it out.
pub(in crate::exchange) fn hashed(parts: &[&str]) -> String {
    unlike_numbers(&digest(parts)[..12])
}

/// The same under the key that no rotation changes; the first part says what for.
pub(in crate::exchange) fn keyed(keys: &Keys, parts: &[&str]) -> String {
    unlike_numbers(&Mac::new(&keys.derive("verification-numbers")).of(&framed(&[], parts))[..12])
}

/// Number of the query about one person to one provider: the same for every repeat of the request.
pub fn query_no(keys: &Keys, request_no: &str, subject: &Subject, provider: &str) -> String {
    format!("Q-{}", keyed(keys, &["query", request_no, &subject.id_type, &subject.id_number, provider]))
}

/// What stands for the provider in the numbers of an appeal's queries. With the day that is asked about: a restored store gives a
/// turn out again, and files of answers name no day.
pub(in crate::exchange) fn asked_again(provider: &str, turn: i64, as_of: &str) -> String {
    format!("{provider}/{turn}/{as_of}")
}

/// Tells one content of a request from another.
pub(super) fn content(keys: &Keys, request: &Request) -> String {
    keyed(keys, &["content", &json!(request).to_string()])
}

/// The same as data format 1 has it.
pub(super) fn former_content(request: &Request) -> String {
    hashed(&[&json!(request).to_string()])
}

/// The number of a request: its own, or one that follows from its content. One that data format 1 has numbered keeps that number.
pub(super) async fn number(books: &Books, request: &Request) -> Result<String, Error> {
    if let Some(own) = &request.request_no {
        return Ok(own.clone());
    }
    let former = format!("HD-{}", former_content(request));
    let rows = books.store.read("SELECT state FROM verification WHERE request_no = $1", &[former.as_str().into()]).await?;
    Ok(if rows.is_empty() { format!("HD-{}", content(&books.keys, request)) } else { former })
}
