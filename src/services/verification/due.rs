//! Selects a provider's due queries, and checks that each is still authorised.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    Subject,
    authorisation::{self, Refusal, RequestedScope, StoredAuthorisation},
    request,
    storage::{VerificationStore, entry},
};
use db::{Arg, Error, Row, Tx, sealed};
use errors::Code;
use ledger::Kind;
use model::{
    agreements::Agreements,
    clock,
    event::{ContentHash, Event, EventId, PartitionKey, System},
};
use settings::keys::Keys;

/// The `next_at` of an unscheduled query: it is new, waiting for the next file, or already in a file. A sent query that
/// awaits another call never has this value, which is how it is found when its bank switches to files.
pub(super) const UNSCHEDULED: i64 = 0;
/// The `next_at` of a query to resend immediately. It sorts before all real times and differs from [`UNSCHEDULED`].
pub(super) const IMMEDIATELY: i64 = 1;

/// A due query, with its event filtered by the provider's agreement. `event` is `None` if no agreement allows it.
pub struct Query {
    pub number: String,
    /// Number of earlier send attempts.
    pub attempts: i64,
    pub event: Option<Event>,
}

/// Milliseconds before a request that cannot be decrypted is retried, by this process or by one with other keys.
const DECRYPT_RETRY_MS: i64 = 60_000;

#[derive(Default)]
pub struct DueQueries {
    queries: Vec<Query>,
    /// Numbers of the queries whose request or authorisation cannot be decrypted.
    undecryptable: Vec<String>,
}

impl DueQueries {
    /// Returns all queries, or an error if any could not be decrypted.
    pub fn require_all(self) -> Result<Vec<Query>, Error> {
        if self.undecryptable.is_empty() { Ok(self.queries) } else { Err(sealed::decryption_error()) }
    }

    /// Returns the queries that could be decrypted, and postpones the others.
    pub async fn defer_undecryptable(self, verifications: &VerificationStore, now: i64) -> Result<Vec<Query>, Error> {
        if !self.undecryptable.is_empty() {
            let sql = "UPDATE verification_query SET next_at = $2 WHERE query_no IN (SELECT value ->> 0 FROM {rows})";
            verifications.store.write(sql, &[Arg::rows(&self.undecryptable), (now + DECRYPT_RETRY_MS).into()]).await?;
            tracing::warn!(code = %sealed::UNDECRYPTABLE, "postponed queries that cannot be decrypted");
        }
        Ok(self.queries)
    }
}

/// Returns whether an operator has paused this provider's partner. No query may be sent to a paused partner.
pub async fn is_paused(verifications: &VerificationStore, provider: &str) -> Result<bool, Error> {
    let partner = verifications.providers.find(provider).map_or(provider, |source| source.partner.as_str());
    control::is_paused(&verifications.store, control::PauseTarget::Partner, partner).await
}

/// Loads a provider's queries whose authorisation is still valid, and cancels the others. `condition` is the tail of the SQL
/// statement, in which `$1` is the provider.
pub async fn ready(
    verifications: &VerificationStore,
    agreements: &Agreements,
    provider: &str,
    condition: &str,
    extra_args: &[Arg],
) -> Result<DueQueries, Error> {
    // Select the page before joining, because request rows are large and a bank may have 100,000 queries waiting.
    let sql = format!(
        "SELECT q.query_no, q.member, q.attempts, v.members, CASE q.as_of WHEN '' THEN v.as_of ELSE q.as_of END, v.division, \
         v.authorisation, v.kinds, v.request_no, q.due_at, q.turn \
         FROM (SELECT q.query_no, q.member, q.attempts, q.request_no, q.as_of, q.due_at, q.turn FROM verification_query q WHERE q.provider = $1 AND {condition}) AS q \
         JOIN verification v ON v.request_no = q.request_no ORDER BY q.query_no"
    );
    let mut args = vec![Arg::from(provider)];
    args.extend_from_slice(extra_args);
    let mut cache = AuthorisationCache::default();
    let mut ready = DueQueries::default();
    for row in verifications.store.read(&sql, &args).await? {
        let subjects = cache.subjects(verifications, &row).await;
        if matches!(subjects, Err(Error::Incompatible(_))) {
            ready.undecryptable.push(row.text(0));
            continue;
        }
        let Some(subjects) = subjects? else { continue };
        let Some(subject) = usize::try_from(row.int(1)).ok().and_then(|member| subjects.get(member)) else { continue };
        let number = row.text(0);
        let partner = verifications.providers.find(provider).map_or(provider, |source| source.partner.as_str());
        let due_at = Some(clock::rfc3339_of(row.int(9))).filter(|at| !at.is_empty());
        let (as_of, round) = (row.text(4), row.int(10));
        let provider_key = if round == 0 { provider.to_owned() } else { request::appeal_provider_key(provider, round, &as_of) };
        let keys =
            (number == request::query_no(&verifications.keys, row.str(8), subject, &provider_key)).then_some(&verifications.keys);
        let input = QueryEventInput { number: &number, provider, partner, as_of: &as_of, division: &row.text(5), due_at, keys };
        let event = build_query_event(agreements, &input, subject);
        ready.queries.push(Query { number, attempts: row.int(2), event });
    }
    Ok(ready)
}

/// Caches authorisations and check results, so that each request is checked only once.
#[derive(Default)]
struct AuthorisationCache {
    authorisations: BTreeMap<String, Option<StoredAuthorisation>>,
    requests: BTreeMap<String, Option<Vec<Subject>>>,
}

impl AuthorisationCache {
    /// Returns the persons of the row's request. If the request is no longer authorised, cancels its queries and returns
    /// `None`.
    async fn subjects(&mut self, verifications: &VerificationStore, row: &Row) -> Result<Option<&Vec<Subject>>, Error> {
        let request_no = row.text(8);
        let is_checked = self.requests.contains_key(&request_no);
        if !is_checked {
            let subjects: Vec<Subject> = verifications.open(&row.text(3))?;
            let authorisation_no = row.text(6);
            let is_cached = self.authorisations.contains_key(&authorisation_no);
            if !is_cached {
                let stored = authorisation::get(verifications, &authorisation_no).await?;
                self.authorisations.insert(authorisation_no.clone(), stored);
            }
            let stored = self.authorisations.get(&authorisation_no).and_then(Option::as_ref);
            let rejection = verdict(stored, row, (5, 7), &subjects).err();
            if let Some(Refusal(code, _)) = &rejection {
                cancel_request(verifications, &request_no, &authorisation_no, *code).await?;
            }
            self.requests.insert(request_no.clone(), rejection.is_none().then_some(subjects));
        }
        Ok(self.requests.get(&request_no).and_then(Option::as_ref))
    }
}

/// Checks a request row against its authorisation. `columns` are the indexes of the division and kinds columns.
fn verdict(
    stored: Option<&StoredAuthorisation>,
    row: &Row,
    columns: (usize, usize),
    subjects: &[Subject],
) -> Result<(), Refusal> {
    let kinds: Value = serde_json::from_str(&row.text(columns.1)).unwrap_or_default();
    let kinds: Vec<String> = serde_json::from_value(kinds["kinds"].clone()).unwrap_or_default();
    authorisation::check_still_valid(
        stored,
        &RequestedScope { division: &row.text(columns.0), kinds: &kinds, subjects, today: clock::today() },
    )
}

/// Cancels the queries whose authorisation was revoked or expired before they were sent. Returns how many were cancelled.
pub async fn cancel(verifications: &VerificationStore) -> Result<usize, Error> {
    let sql = "SELECT v.request_no, v.authorisation, v.division, v.kinds, v.members FROM verification v \
               LEFT JOIN authorisation a ON a.no = v.authorisation \
               WHERE v.state = 'OPEN' AND (a.no IS NULL OR a.revoked_at <> 0 OR a.valid_to < $1) \
               AND EXISTS (SELECT 1 FROM verification_query q WHERE q.request_no = v.request_no AND ((q.state || '') IN ('CREATED', 'SENT') \
               OR (q.state || '') = 'ACKED' AND EXISTS (SELECT 1 FROM mailbox m WHERE m.delivery_id = q.delivery_id AND m.size > 0)))";
    let mut cancelled = 0;
    for row in verifications.store.read(sql, &[clock::iso_date(clock::today()).into()]).await? {
        let (stored, subjects): (_, Vec<Subject>) =
            match (authorisation::get(verifications, &row.text(1)).await, verifications.open(&row.text(4))) {
                // A request that cannot be decrypted is never sent anyway.
                (Err(Error::Incompatible(_)), _) | (_, Err(Error::Incompatible(_))) => continue,
                (stored, subjects) => (stored?, subjects?),
            };
        let Err(Refusal(code, _)) = verdict(stored.as_ref(), &row, (2, 3), &subjects) else { continue };
        cancelled += cancel_request(verifications, &row.text(0), &row.text(1), code).await?;
    }
    Ok(cancelled)
}

/// Runs [`cancel_request_in`] in its own transaction.
async fn cancel_request(
    verifications: &VerificationStore,
    request_no: &str,
    authorisation: &str,
    code: Code,
) -> Result<usize, Error> {
    let mut tx = verifications.store.begin().await?;
    let touched = cancel_request_in(verifications, &mut tx, request_no, authorisation, code).await?;
    tx.commit().await?;
    Ok(touched)
}

/// Cancels a request's unsent queries and writes one ledger entry, even under concurrent calls. Returns how many were
/// cancelled.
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
    // A query may have reached its mailbox just before a crash.
    let sql = "UPDATE verification_query SET state = 'ACKED' WHERE request_no = $1 AND (state || '') IN ('CREATED', 'SENT') \
               AND (acked = 1 OR EXISTS (SELECT 1 FROM mailbox m WHERE m.delivery_id = verification_query.delivery_id))";
    tx.execute(sql, &[request_no.into()]).await?;
    let sql = "UPDATE verification_query SET state = 'CANCELLED', fault = $2, acked = CASE state WHEN 'ACKED' THEN 1 ELSE 0 END \
               WHERE request_no = $1 AND ((state || '') IN ('CREATED', 'SENT') OR (state || '') = 'ACKED' \
               AND EXISTS (SELECT 1 FROM mailbox m WHERE m.delivery_id = verification_query.delivery_id AND m.size > 0))";
    let touched = tx.execute(sql, &[request_no.into(), code.to_string().into()]).await?;
    if touched > 0 {
        let body = json!({ "authorisation": authorisation, "code": code, "queries": touched });
        verifications.append_to_ledger(tx, vec![entry(Kind::Refused, request_no, body)]).await?;
    }
    Ok(usize::try_from(touched).unwrap_or_default())
}

/// The inputs for building a query's event.
struct QueryEventInput<'a> {
    number: &'a str,
    provider: &'a str,
    partner: &'a str,
    as_of: &'a str,
    division: &'a str,
    due_at: Option<String>,
    /// `None` for a query numbered by data format 1. The provider may already have it and recognizes a repeat by its IDs, so
    /// they must not change.
    keys: Option<&'a Keys>,
}

/// Builds the query event, filtered by the provider's agreement. Its attributes reveal nothing about the household or the
/// benefit.
fn build_query_event(agreements: &Agreements, input: &QueryEventInput<'_>, subject: &Subject) -> Option<Event> {
    let record = json!({ "query_no": input.number, "provider": input.provider, "subject": subject, "as_of": input.as_of });
    let plain = ContentHash::of(&record);
    // Use a keyed hash. The delivery ID derives from it and outlives the personal data, so a plain hash would allow guessing
    // names and ID numbers.
    let content = match input.keys {
        Some(keys) => ContentHash::new(request::keyed_id(keys, &["event", plain.as_str()])),
        None => plain,
    };
    let id = EventId::derive(&System::from("exchange"), "query", input.number, &content, 1);
    let event = Event {
        partitionkey: PartitionKey::from(input.number),
        kind: "asset-query.event".to_owned(),
        subject: input.number.to_owned(),
        division: input.division.to_owned(),
        dueat: input.due_at.clone(),
        ..Event::new("exchange", id, "asset-query", record)
    };
    let outgoing = agreements.on_request(input.partner, &event, clock::today())?;
    Some(outgoing.event)
}
