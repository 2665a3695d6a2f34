//! Issues verification reports: assets found compared with assets declared, providers that did not answer, and the verdict.
//!
//! [`compose`] builds the body, [`joint_assets`] deduplicates jointly owned assets, and [`view`] reads reports and request status.

mod compose;
mod joint_assets;
mod view;

use serde_json::{Value, json};

use super::{
    answer::stored,
    storage::{MAX_ATTEMPTS, VerificationStore, entry},
};
use compose::compose;
use db::{Arg, Error, Row, Tx};
use ledger::Kind;
use model::clock;

pub use view::{newest, purge_expired_details, report_for_status, status, version};

/// Issues a report for each request whose queries have all ended and whose current answers are not in a report yet. Returns
/// the number issued.
pub async fn issue_due(verifications: &VerificationStore) -> Result<usize, Error> {
    let sql = "SELECT v.request_no, v.version FROM verification v WHERE v.state = 'OPEN' \
               AND NOT EXISTS (SELECT 1 FROM verification_query q WHERE q.request_no = v.request_no \
                    AND COALESCE(q.state IN ('CREATED', 'SENT', 'ACKED'), FALSE)) \
               AND (v.version = 0 OR v.appealed = 1 OR (SELECT COUNT(*) FROM verification_query q WHERE q.request_no = v.request_no AND q.state = 'ANSWERED') \
                    <> (SELECT r.answered FROM verification_report r WHERE r.request_no = v.request_no AND r.version = v.version))";
    let (mut issued, mut failed) = (0, None);
    for row in verifications.store.read(sql, &[]).await? {
        let mut attempt = 1;
        loop {
            match issue(verifications, &row.text(0), row.int(1)).await {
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
    let sql = "SELECT a.signed_at FROM verification v JOIN authorisation a ON a.no = v.authorisation WHERE v.request_no = $1";
    let rows = verifications.store.read(sql, &[request_no.into()]).await?;
    let is_later = rows.first().is_some_and(|row| row.text(0) > clock::day_of(restored));
    Ok(if is_later { version + 1 } else { version.max(restored / 1000) + 1 })
}

/// Issues the next version of a report. Returns false if another process already has.
async fn issue(verifications: &VerificationStore, request_no: &str, version: i64) -> Result<bool, Error> {
    let next = next_version(verifications, request_no, version).await?;
    let mut tx = verifications.store.begin().await?;
    verifications.lock_ledger(&mut tx).await?;
    let moved = tx
        .execute(
            "UPDATE verification SET version = $3, state = 'REPORTED', appealed = 0 WHERE request_no = $1 AND version = $2",
            &[request_no.into(), version.into(), next.into()],
        )
        .await?;
    if moved != 1 {
        return Ok(false);
    }
    let head = tx
        .read("SELECT as_of, members, declared, division, kinds FROM verification WHERE request_no = $1", &[request_no.into()])
        .await?;
    let sql = "SELECT provider, member, state, outcome, answer, fault, turn, as_of FROM verification_query WHERE request_no = $1 ORDER BY provider, member, turn";
    let queries = tx.read(sql, &[request_no.into()]).await?;
    let Some(head) = head.first() else { return Ok(false) };
    let report_no = format!("{request_no}-R{next}");
    let groups = group_by_member(&queries);
    let mut body = compose(verifications, head, &groups.iter().map(|groups| in_force(groups)).collect::<Vec<_>>())?;
    body["appeals"] = appeals(verifications, &groups, head)?;
    body["corrections"] = corrections(&mut tx, request_no, version).await?;
    body["report_no"] = report_no.as_str().into();
    body["request_no"] = request_no.into();
    body["issued_at"] = clock::rfc3339(clock::now()).into();
    body["supersedes"] = if version > 0 { format!("{request_no}-R{version}").into() } else { Value::Null };
    let result = body["result"].as_str().unwrap_or_default().to_owned();
    let answered = queries.iter().filter(|row| row.text(2) == "ANSWERED").count();
    let sql = "INSERT INTO verification_report (request_no, version, report_no, result, answered, body, at) VALUES ($1, $2, $3, $4, $5, $6, $7)";
    let args: [Arg; 7] = [
        request_no.into(),
        next.into(),
        report_no.as_str().into(),
        result.as_str().into(),
        i64::try_from(answered).unwrap_or_default().into(),
        verifications.seal(&body).into(),
        clock::millis().into(),
    ];
    tx.execute(sql, &args).await?;
    let proof = json!({ "report": report_no, "result": result, "coverage": body["coverage"] });
    verifications.append_to_ledger(&mut tx, vec![entry(Kind::Reported, request_no, proof)]).await?;
    tx.commit().await?;
    Ok(true)
}

/// Groups sorted queries by provider and member. Each group has the original query followed by those from appeals.
fn group_by_member(queries: &[Row]) -> Vec<&[Row]> {
    queries.chunk_by(|one, next| (one.text(0), one.int(1)) == (next.text(0), next.int(1))).collect()
}

/// Returns the newest answered query of a group, or the newest query if none was answered. An unanswered appeal leaves the
/// earlier answer in force.
fn in_force(rounds: &[Row]) -> &Row {
    rounds.iter().rfind(|row| row.text(2) == "ANSWERED").unwrap_or(&rounds[rounds.len() - 1])
}

/// Returns the result of each appeal query: changed, confirmed or unanswered. An appeal's answer has a different reference
/// date than the request.
fn appeals(verifications: &VerificationStore, rounds: &[&[Row]], head: &Row) -> Result<Value, Error> {
    let request: Value = serde_json::from_str(head.str(4)).unwrap_or_default();
    let answer_of = |row: &Row| stored::open(verifications, row.str(4), &request["kinds"]);
    let mut results = Vec::new();
    for rounds in rounds.iter().filter(|rounds| rounds.len() > 1) {
        let newest = &rounds[rounds.len() - 1];
        let previous = in_force(&rounds[..rounds.len() - 1]);
        let result = match (newest.text(2) == "ANSWERED", previous.text(2) == "ANSWERED") {
            (false, _) => "NO_ANSWER",
            (true, true) if answer_of(newest)?.agrees(&answer_of(previous)?) => "CONFIRMED",
            (true, _) => "CHANGED",
        };
        let as_of = Some(in_force(rounds).str(7)).filter(|day| !day.is_empty()).unwrap_or_else(|| head.str(0));
        results.push(json!({ "provider": newest.text(0), "member": newest.int(1), "result": result, "as_of": as_of }));
    }
    Ok(Value::Array(results))
}

/// Lists the providers and members whose answers were corrected since report `version` was issued.
async fn corrections(tx: &mut Tx, request_no: &str, version: i64) -> Result<Value, Error> {
    let sql = "SELECT DISTINCT q.provider, q.member FROM verification_earlier e JOIN verification_query q ON q.query_no = e.query_no \
               JOIN verification_report r ON r.request_no = q.request_no AND r.version = $2 \
               WHERE q.request_no = $1 AND e.replaced_at >= r.at ORDER BY q.provider, q.member";
    let rows = tx.read(sql, &[request_no.into(), version.into()]).await?;
    Ok(rows.iter().map(|row| json!({ "provider": row.text(0), "member": row.int(1) })).collect())
}
