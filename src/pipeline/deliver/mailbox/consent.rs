//! A query of a verification that lies in a mailbox has not left yet: it is shown only while its authorisation holds.

use serde_json::Value;

use super::Letter;
use base::clock;
use store::{Arg, Error, Store};

/// The type of such events.
const QUERY: &str = "asset-query.event";

/// Marks the queries whose authorisation is revoked or has run out.
pub(super) async fn mark(store: &Store, letters: &mut [Letter]) -> Result<(), Error> {
    let numbers: Vec<Option<String>> = letters.iter().map(|letter| query_no(&letter.body)).collect();
    if numbers.iter().all(Option::is_none) {
        return Ok(());
    }
    let sql = "SELECT q.query_no, a.revoked_at, a.valid_to FROM verification_query q \
               JOIN verification v ON v.request_no = q.request_no JOIN authorisation a ON a.no = v.authorisation \
               WHERE q.query_no IN (SELECT value ->> 0 FROM {rows})";
    let batch = Arg::rows(numbers.iter().flatten().map(String::as_str));
    let mut ended = store.read(sql, &[batch]).await?;
    let today = clock::iso_date(clock::today());
    ended.retain(|row| row.int(1) != 0 || row.str(2) < today.as_str());
    for (letter, number) in letters.iter_mut().zip(&numbers) {
        letter.unauthorised = ended.iter().any(|row| number.as_deref() == Some(row.str(0)));
    }
    Ok(())
}

fn query_no(body: &str) -> Option<String> {
    // Most bodies are records, and are not taken apart for this.
    if !body.contains(QUERY) {
        return None;
    }
    let event: Value = serde_json::from_str(body).ok()?;
    event["subject"].as_str().filter(|_| event["type"] == QUERY).map(str::to_owned)
}
