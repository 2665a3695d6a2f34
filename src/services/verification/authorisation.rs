//! Stores household authorisations (consent to asset verification): their scope, validity period and revocation.

mod coverage;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    EXPECTED_ID_NUMBER, EXPECTED_ID_TYPE, REVOKED, UNREADABLE, is_valid_id_number, is_valid_id_type,
    repository::{
        queries,
        requests::{self, AuthorisationRecord},
    },
    storage::{MAX_ATTEMPTS, VerificationStore, entry},
};
use db::{Error, Tx};
use errors::{Code, Fault};
use ledger::{Entry, Kind};
use model::{
    china::{codes::CodeLists, name},
    clock,
};
use telemetry::log::redact_numbers;

pub(super) use coverage::check_still_valid;
pub use coverage::{Refusal, RequestedScope, check_new_request};

/// A household member covered by an authorisation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    pub name: String,
    #[serde(default = "super::resident")]
    pub id_type: String,
    pub id_number: String,
    /// Required if the ID number does not contain the date of birth.
    #[serde(default)]
    pub birth_date: Option<String>,
    /// Whether the member signed in person.
    #[serde(default)]
    pub signed: bool,
    /// Name of the guardian who signed for a member who cannot sign.
    #[serde(default)]
    pub guardian: Option<String>,
}

/// A household's signed consent to asset verification, as submitted.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Authorisation {
    pub no: String,
    pub division: String,
    pub signed_at: String,
    pub valid_to: String,
    pub scope: Vec<String>,
    pub image_sha256: String,
    pub members: Vec<Member>,
}

/// A stored authorisation with its revocation status.
#[derive(Debug)]
pub struct StoredAuthorisation {
    pub authorisation: Authorisation,
    pub revoked: bool,
}

/// Validates the format of a household's authorisation (its signed consent to asset verification). Its scope and validity
/// period are checked when it is used.
pub fn check(authorisation: &Authorisation) -> Result<(), Fault> {
    let invalid = |pointer: &str, expected: &str| {
        Err(Fault::new(UNREADABLE, "the authorisation is invalid").at_pointer(pointer).expected(expected))
    };
    let digits = |text: &str, length: usize| text.len() == length && text.bytes().all(|byte| byte.is_ascii_digit());
    let kinds = CodeLists::embedded().get("query_kind");
    if authorisation.no.trim().is_empty() || authorisation.no.chars().count() > 40 {
        return invalid("/no", "a number of 1 to 40 characters");
    }
    if !digits(&authorisation.division, 12) {
        return invalid("/division", "a division code of 12 digits");
    }
    let (signed, end) = (clock::parse_day(&authorisation.signed_at), clock::parse_day(&authorisation.valid_to));
    if signed.is_none() || end.is_none() || end < signed {
        let pointer = if signed.is_none() { "/signed_at" } else { "/valid_to" };
        return invalid(pointer, "two dates such as 2017-07-03, with the end not before the signing date");
    }
    if authorisation.scope.is_empty()
        || !authorisation.scope.iter().all(|kind| kinds.is_none_or(|list| list.find(kind).is_some()))
    {
        return invalid("/scope", "query kinds, such as DEPOSIT");
    }
    if authorisation.image_sha256.len() != 64 || !authorisation.image_sha256.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return invalid("/image_sha256", "the SHA-256 of the signed image, 64 hexadecimal digits");
    }
    if authorisation.members.is_empty() {
        return invalid("/members", "every member of the household");
    }
    if let Some(at) = authorisation.members.iter().position(|member| !name::is_plausible(&member.name)) {
        return invalid(&format!("/members/{at}/name"), "the name of a person, in letters and on one line");
    }
    if let Some(at) = authorisation.members.iter().position(|member| !is_valid_id_type(&member.id_type)) {
        return invalid(&format!("/members/{at}/id_type"), EXPECTED_ID_TYPE);
    }
    if let Some(at) = authorisation.members.iter().position(|member| !is_valid_id_number(&member.id_type, &member.id_number)) {
        return invalid(&format!("/members/{at}/id_number"), EXPECTED_ID_NUMBER);
    }
    Ok(())
}

/// Like [`submit`], but logs `hub` as the submitter. For authorisations that the hub generated for a sandbox or a benchmark.
pub async fn submit_synthetic(
    verifications: &VerificationStore,
    authorisation: &Authorisation,
) -> Result<Result<(), Fault>, Error> {
    submit(verifications, authorisation, "hub").await
}

/// Stores a household's consent to asset verification, and logs its scope and the submitter `by` in the audit ledger.
/// Resubmitting it is idempotent. The inner error rejects an invalid authorisation, or different content under the same number.
pub async fn submit(
    verifications: &VerificationStore,
    authorisation: &Authorisation,
    by: &str,
) -> Result<Result<(), Fault>, Error> {
    if let Err(fault) = check(authorisation) {
        // An authorisation stored under earlier validation rules is still valid.
        return Ok(if is_stored(verifications, authorisation).await? { Ok(()) } else { Err(fault) });
    }
    let record = AuthorisationRecord {
        no: authorisation.no.clone(),
        division: authorisation.division.clone(),
        signed_at: authorisation.signed_at.clone(),
        valid_to: authorisation.valid_to.clone(),
        scope: json!(authorisation.scope).to_string(),
        image_sha256: authorisation.image_sha256.clone(),
        encrypted_members: verifications.seal(&authorisation.members),
        is_revoked: false,
    };
    // Insert first and compare afterwards. Otherwise two concurrent submissions would both find the number free.
    let mut tx = verifications.store.begin().await?;
    let is_new = requests::insert_authorisation(&mut tx, record).await?;
    if is_new {
        Box::pin(verifications.append_to_ledger(&mut tx, vec![ledger_entry(authorisation, by)])).await?;
    }
    tx.commit().await?;
    if is_new || is_stored(verifications, authorisation).await? {
        return Ok(Ok(()));
    }
    let fault = Fault::new(UNREADABLE, "an authorisation with this number is already stored with different content");
    Ok(Err(fault.at_pointer("/no").hint("a newly signed authorisation needs a new number")))
}

/// Returns whether the authorisation is already stored with identical content.
async fn is_stored(verifications: &VerificationStore, authorisation: &Authorisation) -> Result<bool, Error> {
    Ok(get(verifications, &authorisation.no).await?.is_some_and(|stored| json!(stored.authorisation) == json!(authorisation)))
}

/// Builds the ledger entry for an authorisation. It has the scope but no data about the signers.
fn ledger_entry(authorisation: &Authorisation, by: &str) -> Entry {
    let Authorisation { no, division, signed_at, valid_to, scope, members, .. } = authorisation;
    let body = json!({ "authorisation": no, "by": by, "division": division, "signed_at": signed_at, "valid_to": valid_to,
        "scope": scope, "members": members.len() });
    entry(Kind::Authorised, no, body)
}

/// Loads and decrypts the household authorisation with the number `no`, even if it is revoked. Returns `None` if there is none.
pub async fn get(verifications: &VerificationStore, no: &str) -> Result<Option<StoredAuthorisation>, Error> {
    requests::authorisation(&verifications.store, no).await?.map(|record| decrypt(verifications, record)).transpose()
}

/// Like [`get`], inside a transaction.
pub(super) async fn get_in(
    verifications: &VerificationStore,
    tx: &mut Tx,
    no: &str,
) -> Result<Option<StoredAuthorisation>, Error> {
    requests::authorisation_in(tx, no).await?.map(|record| decrypt(verifications, record)).transpose()
}

fn decrypt(verifications: &VerificationStore, record: AuthorisationRecord) -> Result<StoredAuthorisation, Error> {
    let authorisation = Authorisation {
        no: record.no,
        division: record.division,
        signed_at: record.signed_at,
        valid_to: record.valid_to,
        scope: serde_json::from_str(&record.scope).unwrap_or_default(),
        image_sha256: record.image_sha256,
        members: verifications.open(&record.encrypted_members)?,
    };
    Ok(StoredAuthorisation { authorisation, revoked: record.is_revoked })
}

/// Revokes the household authorisation `no` and logs the user `by` in the audit ledger. Returns false if it is unknown or
/// already revoked.
///
/// Its unsent asset queries are cancelled in the same transaction, because an answer or acknowledgement could otherwise arrive
/// before the worker's next pass.
pub async fn revoke(verifications: &VerificationStore, no: &str, by: &str, reason: &str) -> Result<bool, Error> {
    // Retry, because a provider's lane may be updating the same queries.
    for _ in 1..MAX_ATTEMPTS {
        if let Ok(was_active) = Box::pin(try_revoke(verifications, no, by, reason)).await {
            return Ok(was_active);
        }
    }
    Box::pin(try_revoke(verifications, no, by, reason)).await
}

async fn try_revoke(verifications: &VerificationStore, no: &str, by: &str, reason: &str) -> Result<bool, Error> {
    let mut tx = verifications.store.begin().await?;
    let was_active = requests::revoke_authorisation(&mut tx, no, &redact_numbers(reason)).await?;
    if was_active {
        verifications.append_to_ledger(&mut tx, vec![entry(Kind::Revoked, no, json!({ "authorisation": no, "by": by }))]).await?;
        for request_no in requests::open_under(&mut tx, no).await? {
            cancel_request_in(verifications, &mut tx, &request_no, no, REVOKED).await?;
        }
        tx.commit().await?;
    }
    Ok(was_active)
}

/// Cancels a verification request's unsent queries with the error `code`, and writes one audit ledger entry, even under
/// concurrent calls. Returns how many were cancelled.
/// - An acknowledged query was sent under a valid authorisation, so only its reminder is cancelled.
/// - A query that is still in a mailbox is withheld there and no longer awaited. It is marked `acked`, because the provider
///   may have fetched it and may answer.
pub(super) async fn cancel_request_in(
    verifications: &VerificationStore,
    tx: &mut Tx,
    request_no: &str,
    authorisation: &str,
    code: Code,
) -> Result<usize, Error> {
    verifications.lock_ledger(tx).await?;
    let touched = queries::cancel_undisclosed(tx, request_no, code).await?;
    if touched > 0 {
        let body = json!({ "authorisation": authorisation, "code": code, "queries": touched });
        verifications.append_to_ledger(tx, vec![entry(Kind::Refused, request_no, body)]).await?;
    }
    Ok(usize::try_from(touched).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_points_to_the_invalid_date() {
        for (signed, end, pointer) in [("2026/6/28", "2036-06-27", "/signed_at"), ("2026-06-28", "2036/6/27", "/valid_to")] {
            let given = serde_json::json!({
                "no": "SQ1", "division": "220102003001", "signed_at": signed, "valid_to": end, "scope": ["DEPOSIT"],
                "image_sha256": "ab".repeat(32), "members": []
            });
            let fault = check(&serde_json::from_value(given).unwrap()).unwrap_err();
            assert_eq!(fault.place.pointer.as_deref(), Some(pointer));
        }
    }
}
