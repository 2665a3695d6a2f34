//! Read-only reports for commands, the demo and the benchmarks. The binary owns no table.

use std::collections::HashMap;

use db::{Arg, Error, Row, Store};
use serde::Serialize;

async fn count_rows(store: &Store, sql: &str, args: &[Arg]) -> Result<i64, Error> {
    Ok(store.read(sql, args).await?.first().map_or(0, |row| row.int(0)))
}

/// Runs a statement that touches no table, to see whether the database responds.
pub(crate) async fn ping(store: &Store) -> Result<(), Error> {
    store.read("SELECT 1", &[]).await.map(drop)
}

/// Returns whether any migration has been applied, without applying one.
pub(crate) async fn has_migrations(store: &Store) -> Result<bool, Error> {
    Ok(!store.read_if_exists("_sqlx_migrations", "SELECT version FROM _sqlx_migrations LIMIT 1", &[]).await?.is_empty())
}

/// A total that a benchmark reports or waits for.
#[derive(Clone, Copy)]
pub(crate) enum Total {
    ActivePersons,
    OpenReviews,
    Merges,
    VerificationReports,
    UnansweredQueries,
    /// Supervision facts (the current values of records that the fraud rules read) that are waiting for evaluation.
    DueFacts,
    Receipts,
}

/// Counts the database rows of the kind that `total` names, such as active persons or delivery receipts. This scans a table, so
/// it is only for benchmarks.
pub(crate) async fn total(store: &Store, total: Total) -> Result<i64, Error> {
    let sql = match total {
        Total::ActivePersons => "SELECT COUNT(*) FROM person WHERE state = 'active'",
        Total::OpenReviews => "SELECT COUNT(*) FROM review_item WHERE state = 'open'",
        Total::Merges => "SELECT COUNT(*) FROM person_redirect",
        Total::VerificationReports => "SELECT COUNT(*) FROM verification_report",
        Total::UnansweredQueries => "SELECT COUNT(*) FROM verification_query WHERE state <> 'ANSWERED'",
        Total::DueFacts => "SELECT COUNT(*) FROM fact WHERE due > 0",
        Total::Receipts => "SELECT COUNT(*) FROM receipt",
    };
    count_rows(store, sql, &[]).await
}

/// Returns a map from the reference of every source record in the person index to its person key, the hub's ID of the person
/// that the record was matched to.
pub(crate) async fn persons_by_reference(store: &Store) -> Result<HashMap<String, String>, Error> {
    let rows = store.read("SELECT reference, person_key FROM source_record", &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// Returns (error code, number of dead letters) for each code, counting dead letters in every state, sorted by code.
pub(crate) async fn dead_letters_by_code(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let rows = store.read("SELECT code, COUNT(*) FROM dead GROUP BY code ORDER BY code", &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Dead letters of one kind, as a support bundle lists them.
#[derive(Serialize)]
pub(crate) struct DeadLetterGroup {
    code: String,
    stage: String,
    state: String,
    system: String,
    dataset: String,
    subscription: String,
    #[serde(rename = "letters")]
    count: i64,
    /// The times of the oldest and the newest one, in milliseconds since 1970.
    first: i64,
    last: i64,
}

/// Counts all dead letters by error code, stage, state, source system, dataset and receiver, with the oldest and newest time of
/// each group.
pub(crate) async fn dead_letter_groups(store: &Store) -> Result<Vec<DeadLetterGroup>, Error> {
    let sql = "SELECT code, stage, state, system, dataset, subscription, COUNT(*), MIN(at), MAX(at) FROM dead \
               GROUP BY code, stage, state, system, dataset, subscription ORDER BY 1, 2, 3, 4, 5, 6";
    let group = |row: &Row| DeadLetterGroup {
        code: row.text(0),
        stage: row.text(1),
        state: row.text(2),
        system: row.text(3),
        dataset: row.text(4),
        subscription: row.text(5),
        count: row.int(6),
        first: row.int(7),
        last: row.int(8),
    };
    Ok(store.read(sql, &[]).await?.iter().map(group).collect())
}

/// The dead letter of a rejected record.
pub(crate) struct RejectedRecord {
    pub system: String,
    pub dataset: String,
    /// The errors, as a JSON array.
    pub faults: String,
    pub encrypted_body: String,
}

/// Returns the source system, dataset, errors and encrypted body of every dead letter in the state `rejected`.
pub(crate) async fn rejected_records(store: &Store) -> Result<Vec<RejectedRecord>, Error> {
    let rows = store.read("SELECT system, dataset, faults, body FROM dead WHERE state = 'rejected'", &[]).await?;
    let record = |row: &Row| RejectedRecord {
        system: row.text(0),
        dataset: row.text(1),
        faults: row.text(2),
        encrypted_body: row.text(3),
    };
    Ok(rows.iter().map(record).collect())
}

/// Returns the names of the source systems for which the hub has stored the list of columns that it saw in their data.
pub(crate) async fn systems_with_columns(store: &Store) -> Result<Vec<String>, Error> {
    Ok(store.read("SELECT DISTINCT system FROM source_columns", &[]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns whether the audit ledger has an entry for a key rotation to `signer`, the new public signing key in hex.
pub(crate) async fn is_rotation_recorded(store: &Store, signer: &str) -> Result<bool, Error> {
    let sql = "SELECT seq FROM ledger WHERE chain = 'operator' AND kind = 'decided' AND body LIKE $1";
    Ok(!store.read(sql, &[format!("%\"signer\":\"{signer}\"%").into()]).await?.is_empty())
}

/// Returns the non-expiring API signing keys that `institution` has registered under partners other than `partner`. Each is the
/// holder, as `<partner>:<institution>`, and the key's serial number.
pub(crate) async fn keys_under_other_partners(
    store: &Store,
    institution: &str,
    partner: &str,
) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT partner, serial FROM partner_key \
               WHERE substr(partner, length(partner) - length($1) + 1) = $1 AND partner <> $2 AND valid_to = 0 ORDER BY partner";
    let rows = store.read(sql, &[format!(":{institution}").into(), format!("{partner}:{institution}").into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns whether anything was ever put into a partner's mailbox.
pub(crate) async fn has_used_mailbox(store: &Store, partner: &str) -> Result<bool, Error> {
    let sql = "SELECT cursor FROM mailbox_head WHERE partner = $1 AND cursor > skipped";
    Ok(!store.read(sql, &[partner.into()]).await?.is_empty())
}

/// What a partner leaves in the sandbox's database when it exercises one requirement of the conformance suite.
#[derive(Clone, Copy)]
pub(crate) enum Evidence {
    ValidKeys,
    SignedRequests,
    IdempotentRequests,
    AcknowledgedMailbox,
    Answers,
    FoundAnswers,
    NoneAnswers,
    ResolvedRejections,
    CorrectedAnswers,
    UnresolvedRejections,
}

/// Counts the rows in the sandbox database that are `evidence` for one conformance requirement, such as a partner's signed
/// requests. `subject` is the partner's slug, or its provider code for evidence about verification answers. `now` is used only
/// to decide which keys are valid.
pub(crate) async fn count_evidence(store: &Store, evidence: Evidence, subject: &str, now: i64) -> Result<i64, Error> {
    let sql = match evidence {
        Evidence::ValidKeys => return api::repository::count_valid_keys(store, subject, now).await,
        Evidence::SignedRequests => return api::repository::count_nonces(store, subject).await,
        Evidence::IdempotentRequests => return api::repository::count_stored_responses(store, subject).await,
        Evidence::AcknowledgedMailbox => "SELECT COUNT(*) FROM mailbox_head WHERE partner = $1 AND acknowledged > skipped",
        Evidence::Answers => "SELECT COUNT(*) FROM verification_query WHERE provider = $1 AND state = 'ANSWERED'",
        Evidence::FoundAnswers => {
            "SELECT COUNT(*) FROM verification_query WHERE provider = $1 AND state = 'ANSWERED' AND outcome = 'FOUND'"
        }
        Evidence::NoneAnswers => {
            "SELECT COUNT(*) FROM verification_query WHERE provider = $1 AND state = 'ANSWERED' AND outcome = 'NONE'"
        }
        Evidence::ResolvedRejections => {
            "SELECT COUNT(*) FROM verification_refusal r JOIN verification_query q ON q.query_no = r.query_no \
              WHERE r.provider = $1 AND q.state = 'ANSWERED' AND q.answered_at >= r.at"
        }
        Evidence::CorrectedAnswers => {
            "SELECT COUNT(*) FROM verification_earlier e JOIN verification_query q ON q.query_no = e.query_no WHERE q.provider = $1"
        }
        // Exclude requests that were closed by advancing the sandbox clock, because they no longer accept answers.
        Evidence::UnresolvedRejections => {
            "SELECT COUNT(*) FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
              WHERE q.provider = $1 AND q.state <> 'ANSWERED' AND q.fault IN ('CH-6710', 'CH-6711') AND v.state <> 'CLOSED'"
        }
    };
    count_rows(store, sql, &[subject.into()]).await
}
