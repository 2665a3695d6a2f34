//! Selects a provider's due queries, and checks that each is still authorised.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    Subject,
    authorisation::{self, Refusal, RequestedScope, StoredAuthorisation},
    repository::{
        queries::{self, Selection},
        requests::{self, RequestScope},
    },
    request,
    storage::VerificationStore,
};
use db::{Error, sealed};
use errors::Code;
use model::{
    agreements::Agreements,
    clock,
    event::{ContentHash, Event, EventId, PartitionKey, System},
};
use settings::keys::Keys;

/// An asset query that is ready to send, with its event filtered by the provider's data-sharing agreement. `event` is `None` if
/// no agreement allows it.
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
    /// Returns the asset queries that are ready to send, or a decryption error if any loaded query could not be decrypted.
    pub fn require_all(self) -> Result<Vec<Query>, Error> {
        if self.undecryptable.is_empty() { Ok(self.queries) } else { Err(sealed::decryption_error()) }
    }

    /// Returns the asset queries that could be decrypted, and postpones the rest until `DECRYPT_RETRY_MS` after `now`.
    pub async fn defer_undecryptable(self, verifications: &VerificationStore, now: i64) -> Result<Vec<Query>, Error> {
        if !self.undecryptable.is_empty() {
            queries::postpone(&verifications.store, &self.undecryptable, now + DECRYPT_RETRY_MS).await?;
            tracing::warn!(code = %sealed::UNDECRYPTABLE, "postponed queries that cannot be decrypted");
        }
        Ok(self.queries)
    }
}

/// Returns whether an operator has paused the partner that acts as the verification provider with this code. No query may be
/// sent to a paused partner.
pub async fn is_paused(verifications: &VerificationStore, provider: &str) -> Result<bool, Error> {
    let partner = verifications.providers.find(provider).map_or(provider, |source| source.partner.as_str());
    control::is_paused(&verifications.store, control::PauseTarget::Partner, partner).await
}

/// Loads the provider's asset queries that match `selection`, and builds the event to send for each. Queries whose household
/// authorisation is no longer valid are cancelled instead, and those that cannot be decrypted are listed separately.
pub(crate) async fn ready(
    verifications: &VerificationStore,
    agreements: &Agreements,
    provider: &str,
    selection: Selection<'_>,
) -> Result<DueQueries, Error> {
    let mut cache = AuthorisationCache::default();
    let mut ready = DueQueries::default();
    for query in queries::sendable(&verifications.store, provider, selection).await? {
        let subjects = cache.subjects(verifications, &query.request).await;
        if matches!(subjects, Err(Error::Incompatible(_))) {
            ready.undecryptable.push(query.number);
            continue;
        }
        let Some(subjects) = subjects? else { continue };
        let Some(subject) = usize::try_from(query.member).ok().and_then(|member| subjects.get(member)) else { continue };
        let number = query.number;
        let partner = verifications.providers.find(provider).map_or(provider, |source| source.partner.as_str());
        let due_at = Some(clock::rfc3339_of(query.due_at)).filter(|at| !at.is_empty());
        let (as_of, round) = (query.as_of, query.round);
        let provider_key = if round == 0 { provider.to_owned() } else { request::appeal_provider_key(provider, round, &as_of) };
        let keys = (number == request::query_no(&verifications.keys, &query.request.request_no, subject, &provider_key))
            .then_some(&verifications.keys);
        let input = QueryEventInput {
            number: &number,
            provider,
            partner,
            as_of: &as_of,
            division: &query.request.division,
            due_at,
            keys,
        };
        let event = build_query_event(agreements, &input, subject);
        ready.queries.push(Query { number, attempts: query.attempts, event });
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
    /// Returns the decrypted household members of a verification request. If the request is no longer authorised, cancels its
    /// unsent queries and returns `None`.
    async fn subjects(
        &mut self,
        verifications: &VerificationStore,
        request: &RequestScope,
    ) -> Result<Option<&Vec<Subject>>, Error> {
        let RequestScope { request_no, authorisation: authorisation_no, .. } = request;
        let is_checked = self.requests.contains_key(request_no);
        if !is_checked {
            let subjects: Vec<Subject> = verifications.open(&request.encrypted_members)?;
            let is_cached = self.authorisations.contains_key(authorisation_no);
            if !is_cached {
                let stored = authorisation::get(verifications, authorisation_no).await?;
                self.authorisations.insert(authorisation_no.clone(), stored);
            }
            let stored = self.authorisations.get(authorisation_no).and_then(Option::as_ref);
            let rejection = verdict(stored, request, &subjects).err();
            if let Some(Refusal(code, _)) = &rejection {
                cancel_request(verifications, request_no, authorisation_no, *code).await?;
            }
            self.requests.insert(request_no.clone(), rejection.is_none().then_some(subjects));
        }
        Ok(self.requests.get(request_no).and_then(Option::as_ref))
    }
}

/// Checks that the household authorisation `stored` still allows this verification request about `subjects` today, and
/// otherwise returns the reason.
fn verdict(stored: Option<&StoredAuthorisation>, request: &RequestScope, subjects: &[Subject]) -> Result<(), Refusal> {
    let kinds: Value = serde_json::from_str(&request.kinds).unwrap_or_default();
    let kinds: Vec<String> = serde_json::from_value(kinds["kinds"].clone()).unwrap_or_default();
    authorisation::check_still_valid(
        stored,
        &RequestedScope { division: &request.division, kinds: &kinds, subjects, today: clock::today() },
    )
}

/// Cancels the asset queries whose household authorisation was revoked or expired before they were sent. Returns how many were
/// cancelled.
pub async fn cancel(verifications: &VerificationStore) -> Result<usize, Error> {
    let mut cancelled = 0;
    for request in requests::no_longer_authorised(&verifications.store).await? {
        let (stored, subjects): (_, Vec<Subject>) = match (
            authorisation::get(verifications, &request.authorisation).await,
            verifications.open(&request.encrypted_members),
        ) {
            // A request that cannot be decrypted is never sent anyway.
            (Err(Error::Incompatible(_)), _) | (_, Err(Error::Incompatible(_))) => continue,
            (stored, subjects) => (stored?, subjects?),
        };
        let Err(Refusal(code, _)) = verdict(stored.as_ref(), &request, &subjects) else { continue };
        cancelled += cancel_request(verifications, &request.request_no, &request.authorisation, code).await?;
    }
    Ok(cancelled)
}

/// Cancels a verification request's unsent queries with the error `code`, and returns how many. Runs
/// [`authorisation::cancel_request_in`] in its own transaction.
async fn cancel_request(
    verifications: &VerificationStore,
    request_no: &str,
    authorisation_no: &str,
    code: Code,
) -> Result<usize, Error> {
    let mut tx = verifications.store.begin().await?;
    let touched = authorisation::cancel_request_in(verifications, &mut tx, request_no, authorisation_no, code).await?;
    tx.commit().await?;
    Ok(touched)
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

/// Builds the event that asks a provider about the assets of `subject`, filtered by the provider's data-sharing agreement.
/// Returns `None` if no agreement allows it. Its attributes reveal nothing about the household or the benefit.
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
