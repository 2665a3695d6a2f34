//! Issues verification reports: assets found compared with assets declared, providers that did not answer, and the verdict.
//!
//! [`compose`] builds the body, [`joint_assets`] deduplicates jointly owned assets, and [`view`] reads reports and request status.

mod compose;
mod joint_assets;
mod view;

use serde_json::{Value, json};

use super::{
    answer::stored,
    repository::{
        QueryState, answers,
        queries::{self, ReportedQuery},
        requests::{self, NewReport, RequestDetails},
    },
    storage::{MAX_ATTEMPTS, VerificationStore, entry},
};
use compose::compose;
use db::{Error, Tx};
use ledger::Kind;
use model::clock;

pub use view::{newest, purge_expired_details, report_for_status, status, version};

/// Issues a report for each verification request whose queries have all ended and whose current answers are not in a report
/// yet. Returns the number issued. A failing report does not block the rest, and its error is returned at the end.
pub async fn issue_due(verifications: &VerificationStore) -> Result<usize, Error> {
    let (mut issued, mut failed) = (0, None);
    for (request_no, version) in requests::due_for_report(&verifications.store).await? {
        let mut attempt = 1;
        loop {
            match issue(verifications, &request_no, version).await {
                Ok(is_issued) => {
                    issued += usize::from(is_issued);
                    break;
                }
                // A failing report must not block the others.
                Err(error) if attempt == MAX_ATTEMPTS => {
                    failed = Some(error);
                    break;
                }
                Err(_) => attempt += 1,
            }
        }
    }
    failed.map_or(Ok(issued), Err)
}

/// Returns the report version that follows `version`.
///
/// Partners may hold reports that a database restore has lost, and would mistake a new verdict with the same number for a
/// duplicate. So after a restore, versions continue from the restore time in Unix seconds. Requests whose authorisation was
/// signed on a later day are exempt, because they cannot have lost reports.
async fn next_version(verifications: &VerificationStore, request_no: &str, version: i64) -> Result<i64, Error> {
    let Some(restored) = db::restored::last(&verifications.store).await? else { return Ok(version + 1) };
    let is_later =
        requests::signing_day(&verifications.store, request_no).await?.is_some_and(|day| day > clock::day_of(restored));
    Ok(if is_later { version + 1 } else { version.max(restored / 1000) + 1 })
}

/// Builds and stores the report that follows `version` for a verification request, and logs it in the audit ledger. Returns
/// false without a report if, for example, another process has already issued it.
async fn issue(verifications: &VerificationStore, request_no: &str, version: i64) -> Result<bool, Error> {
    let next = next_version(verifications, request_no, version).await?;
    let mut tx = verifications.store.begin().await?;
    verifications.lock_ledger(&mut tx).await?;
    if !requests::advance_version(&mut tx, request_no, version, next).await? {
        return Ok(false);
    }
    let details = requests::details(&mut tx, request_no).await?;
    let queries = queries::of_request(&mut tx, request_no).await?;
    let Some(details) = &details else { return Ok(false) };
    let report_no = format!("{request_no}-R{next}");
    let groups = group_by_member(&queries);
    let mut body = compose(verifications, details, &groups.iter().map(|groups| in_force(groups)).collect::<Vec<_>>())?;
    body["appeals"] = appeals(verifications, &groups, details)?;
    body["corrections"] = corrections(&mut tx, request_no, version).await?;
    body["report_no"] = report_no.as_str().into();
    body["request_no"] = request_no.into();
    body["issued_at"] = clock::rfc3339(clock::now()).into();
    body["supersedes"] = if version > 0 { format!("{request_no}-R{version}").into() } else { Value::Null };
    let result = body["result"].as_str().unwrap_or_default().to_owned();
    let answered = queries.iter().filter(|query| query.is(QueryState::Answered)).count();
    let encrypted_body = verifications.seal(&body);
    let report = NewReport { request_no, version: next, report_no: &report_no, result: &result, answered, encrypted_body };
    requests::insert_report(&mut tx, report).await?;
    let proof = json!({ "report": report_no, "result": result, "coverage": body["coverage"] });
    verifications.append_to_ledger(&mut tx, vec![entry(Kind::Reported, request_no, proof)]).await?;
    tx.commit().await?;
    Ok(true)
}

/// Groups sorted queries by provider and member. Each group has the original query followed by those from appeals.
fn group_by_member(queries: &[ReportedQuery]) -> Vec<&[ReportedQuery]> {
    queries.chunk_by(|one, next| (&one.provider, one.member) == (&next.provider, next.member)).collect()
}

/// Returns the query whose result counts, among one provider's queries about one household member (`rounds`, oldest first).
/// That is the newest answered query, or else the newest query, so an unanswered appeal leaves the earlier answer in force.
fn in_force(rounds: &[ReportedQuery]) -> &ReportedQuery {
    rounds.iter().rfind(|query| query.is(QueryState::Answered)).unwrap_or(&rounds[rounds.len() - 1])
}

/// Builds a report's `appeals` list: for each provider and household member that was queried again, whether the earlier answer
/// changed, was confirmed or got no reply. Each entry has a reference date, because an appeal's answer uses a different date
/// than the request.
fn appeals(verifications: &VerificationStore, rounds: &[&[ReportedQuery]], details: &RequestDetails) -> Result<Value, Error> {
    let request: Value = serde_json::from_str(&details.kinds).unwrap_or_default();
    let answer_of = |query: &ReportedQuery| stored::open(verifications, &query.encrypted_answer, &request["kinds"]);
    let mut results = Vec::new();
    for rounds in rounds.iter().filter(|rounds| rounds.len() > 1) {
        let newest = &rounds[rounds.len() - 1];
        let previous = in_force(&rounds[..rounds.len() - 1]);
        let result = match (newest.is(QueryState::Answered), previous.is(QueryState::Answered)) {
            (false, _) => "NO_ANSWER",
            (true, true) if answer_of(newest)?.agrees(&answer_of(previous)?) => "CONFIRMED",
            (true, _) => "CHANGED",
        };
        let as_of = Some(in_force(rounds).as_of.as_str()).filter(|day| !day.is_empty()).unwrap_or(&details.as_of);
        results.push(json!({ "provider": newest.provider, "member": newest.member, "result": result, "as_of": as_of }));
    }
    Ok(Value::Array(results))
}

/// Lists the providers and members whose answers were corrected since report `version` was issued.
async fn corrections(tx: &mut Tx, request_no: &str, version: i64) -> Result<Value, Error> {
    let corrected = answers::corrected_since(tx, request_no, version).await?;
    Ok(corrected.iter().map(|(provider, member)| json!({ "provider": provider, "member": member })).collect())
}
