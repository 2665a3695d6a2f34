//! Derives request and query numbers.
//!
//! The numbers outlive a request's personal data in the database and the ledger, together with their other inputs. Anything
//! derived from a person therefore uses a keyed hash, so that ID numbers cannot be brute-forced.

use serde_json::json;

use super::Request;
use crate::{Subject, repository::requests, storage::VerificationStore};
use crypto::sha::{Mac, framed};
use db::Error;
use model::event::id::{digest, unlike_numbers};
use settings::keys::Keys;

/// Derives a deterministic ID from an unkeyed hash of `parts`. Anyone who knows the parts can recompute it.
pub(crate) fn public_id(parts: &[&str]) -> String {
    unlike_numbers(&digest(parts)[..12])
}

/// Derives a deterministic ID from a keyed hash of `parts`. The key is never rotated, so the ID stays stable. By convention,
/// the first part names the purpose of the ID.
pub(crate) fn keyed_id(keys: &Keys, parts: &[&str]) -> String {
    unlike_numbers(&Mac::new(&keys.derive("verification-numbers")).of(&framed(&[], parts))[..12])
}

/// Derives the query number for asking `provider` about `subject` in one verification request. It is a keyed hash, so it is the
/// same whenever the request is resubmitted.
pub fn query_no(keys: &Keys, request_no: &str, subject: &Subject, provider: &str) -> String {
    format!("Q-{}", keyed_id(keys, &["query", request_no, &subject.id_type, &subject.id_number, provider]))
}

/// Returns `<provider>/<round>/<as_of>`, which replaces the provider code when an appeal's query numbers are derived. It
/// includes the reference date `as_of`, because a restored database may reuse a round number and answer files carry no date.
pub(crate) fn appeal_provider_key(provider: &str, round: i64, as_of: &str) -> String {
    format!("{provider}/{round}/{as_of}")
}

/// Returns a keyed hash of a request's content.
pub(super) fn content_hash(keys: &Keys, request: &Request) -> String {
    keyed_id(keys, &["content", &json!(request).to_string()])
}

/// Returns the unkeyed hash of a request's content that storage format 1 used, for recognizing requests stored in that format.
pub(super) fn format_1_content_hash(request: &Request) -> String {
    public_id(&[&json!(request).to_string()])
}

/// Returns the number for a submitted verification request: its `request_no` if set, or else `HD-` and a hash of its content. A
/// request already stored under the hash of data format 1 keeps that number.
pub(super) async fn request_number(verifications: &VerificationStore, request: &Request) -> Result<String, Error> {
    if let Some(own) = &request.request_no {
        return Ok(own.clone());
    }
    let former = format!("HD-{}", format_1_content_hash(request));
    let is_stored = requests::exists(&verifications.store, &former).await?;
    Ok(if is_stored { former } else { format!("HD-{}", content_hash(&verifications.keys, request)) })
}
