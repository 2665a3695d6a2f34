//! On-demand lookups of one person or case, under an agreement with `when = "requested"`. The partner gets the latest
//! versions of the records that the agreement covers, reduced to its fields. Who asked, why, and which records were returned
//! is written to the ledger before the response.

mod messages;

use std::collections::BTreeSet;

use serde_json::json;

pub use messages::{
    INVALID_REQUEST, LookupError, LookupRequest, LookupResponse, MAX_RECORDS, NO_AGREEMENT, PersonIdentity, TOO_MANY,
};

use control::query_quota::{self, QuotaStatus};
use db::Error;
use errors::Fault;
use identity::index::StoreIndex;
use ledger::{
    Entry, Kind,
    actor::operator_entry,
    chain::append_shared,
    line::{self, LedgerRow},
};
use messages::invalid_request;
use model::{
    agreements::{
        Outgoing,
        agreement::{Agreement, DisclosureMode},
        pseudonym::Scope,
    },
    china::{keyed_hash::KeyedHash, text::visible_text},
    clock,
    event::{Event, Occurrence, PersonKey, without_groups},
};
use runtime::Hub;
use telemetry::log::redact_numbers;
use verification::{
    Subject,
    authorisation::{self, RequestedScope},
};
use versions::{latest, repository::facts};

/// Default number of records per response.
const DEFAULT_LIMIT: usize = 100;

/// Answers partners' lookups from the data of one hub.
pub struct LookupService<'h> {
    hub: &'h Hub,
}

impl<'h> LookupService<'h> {
    pub fn new(hub: &'h Hub) -> Self {
        Self { hub }
    }

    /// Returns the latest records of a dataset about one person or case, filtered by the partner's agreement. Counts the lookup
    /// against the daily quota and logs it in the ledger. `id` identifies the lookup and is the same on a retry.
    ///
    /// # Errors
    /// The lookup is not permitted, or the database failed. Nothing was disclosed.
    pub async fn answer(
        &self,
        persons: &StoreIndex,
        partner: &str,
        dataset: &str,
        id: &str,
        request: &LookupRequest,
    ) -> Result<LookupResponse, LookupError> {
        let agreement = self.authorise_lookup(partner, dataset, request).await?;
        self.count(partner, agreement, id).await?;
        let (records, next) = self.disclosed_page(persons, partner, agreement, id, request).await?;
        self.audit_lookup(partner, agreement, dataset, id, request, &records).await?;
        Ok(LookupResponse::of(agreement, records, next))
    }

    /// Computes what [`Self::answer`] would return now, for comparison with an earlier response. Nothing is counted or
    /// audited, so the result must not be shown to anyone.
    ///
    /// # Errors
    /// The lookup is not permitted, or the database failed.
    pub async fn preview_answer(
        &self,
        persons: &StoreIndex,
        partner: &str,
        dataset: &str,
        id: &str,
        request: &LookupRequest,
    ) -> Result<LookupResponse, LookupError> {
        let agreement = self.authorise_lookup(partner, dataset, request).await?;
        let (records, next) = self.disclosed_page(persons, partner, agreement, id, request).await?;
        Ok(LookupResponse::of(agreement, records, next))
    }

    /// Validates a partner's lookup request, including the person's signed authorisation if one is required, and returns the
    /// data-sharing agreement that permits it.
    async fn authorise_lookup(&self, partner: &str, dataset: &str, request: &LookupRequest) -> Result<&Agreement, LookupError> {
        request.check()?;
        let agreement = self.select_agreement(partner, dataset, request.agreement.as_deref())?;
        self.check_authorisation(agreement, request).await?;
        Ok(agreement)
    }

    /// Finds the latest records that match the person or number in a lookup request, and returns one page of them, filtered by
    /// the agreement. Also returns the next page's cursor, or `None` on the last page. `id` identifies the lookup.
    async fn disclosed_page(
        &self,
        persons: &StoreIndex,
        partner: &str,
        agreement: &Agreement,
        id: &str,
        request: &LookupRequest,
    ) -> Result<(Vec<Outgoing>, Option<String>), LookupError> {
        let dataset = agreement.dataset.as_str();
        let (objects, person) = match &request.person {
            Some(named) => match persons.holder(&named.name, &named.id_number).await? {
                Some(key) => (self.of_person(persons, &key, dataset).await?, Some(key)),
                None => (BTreeSet::new(), None),
            },
            None => {
                let number = request.number.as_deref().unwrap_or_default();
                let mut objects = self.of_number(partner, number, dataset).await?;
                // Also try cleaned forms: a pasted number may carry spaces and invisible characters, but so may a real source
                // key.
                let visible = visible_text(number);
                let mut others = BTreeSet::from([number.trim(), visible.trim()]);
                others.remove(number);
                for other in others {
                    objects.extend(self.of_number(partner, other, dataset).await?);
                }
                (objects, None)
            }
        };
        let after = self.hub.agreements.source_key(partner, Scope::Cursor, request.after.as_deref().unwrap_or_default());
        let mut rest = latest::kept(&self.hub.store, &objects).await?;
        rest.retain(|object| *object > after);
        let limit = request.limit.unwrap_or(DEFAULT_LIMIT);
        // A record may since have been linked to someone else, or name the person only as an agent.
        let about = |keys: &[String]| person.as_ref().is_none_or(|person| keys.iter().any(|key| key == person.as_str()));
        // Paginate after filtering, so that the existence of a next page does not reveal hidden records.
        let mut records = Vec::new();
        for part in rest.chunks(limit.max(DEFAULT_LIMIT) + 1) {
            let named = self.hub.router().with_persons(latest::of(&self.hub.store, &self.hub.keys, part).await?).await?;
            let is_open = |event: &Event| !community::partners::is_other_platforms_request(&self.hub.agreements, partner, event);
            for (event, _) in named.into_iter().filter(|(event, keys)| about(keys) && is_open(event)) {
                let event = Event { occurrence: Occurrence::derive(&event.id, id), ..event };
                records.extend(
                    self.hub
                        .agreements
                        .copy_under_agreement(partner, agreement, &event, clock::today())
                        .map(|copy| (event.object_id(), copy)),
                );
            }
            if records.len() > limit {
                break;
            }
        }
        records.sort_by(|(one, _), (other, _)| one.cmp(other));
        // An object id is an unkeyed hash of the source's key, so a partner could test guesses against it.
        let next = (records.len() > limit)
            .then(|| self.hub.agreements.delivered_key(partner, dataset, Scope::Cursor, &records[limit - 1].0));
        Ok((records.into_iter().take(limit).map(|(_, copy)| copy).collect(), next))
    }

    /// Selects the partner's one valid agreement that permits lookups in the dataset, which determines the purpose,
    /// authorisation, quota and fields. If several fit, `named` must give the id of one.
    fn select_agreement(&self, partner: &str, dataset: &str, named: Option<&str>) -> Result<&Agreement, LookupError> {
        let all = self.hub.agreements.partner(partner).map_or(&[][..], |partner| &partner.agreements);
        let valid = all
            .iter()
            .filter(|one| one.dataset == dataset && one.when == DisclosureMode::Requested && one.is_valid(clock::today()));
        let mut matching = valid.filter(|one| named.is_none_or(|id| id == one.id));
        let (found, None) = (matching.next(), matching.next()) else {
            return Err(invalid_request("/agreement", "the id of one of your agreements on this dataset"));
        };
        found.ok_or_else(|| {
            let fault = Fault::new(NO_AGREEMENT, "no agreement in force permits lookups in this dataset");
            LookupError::Rejected(
                fault.hint("GET /v1/meta/allowed lists your agreements: one with `when` = `requested` is needed"),
            )
        })
    }

    /// Checks that the person being looked up has signed a valid authorisation that covers the lookup, if the agreement
    /// requires one.
    async fn check_authorisation(&self, agreement: &Agreement, request: &LookupRequest) -> Result<(), LookupError> {
        if !agreement.authorisation {
            return Ok(());
        }
        let Some(named) = &request.person else {
            return Err(invalid_request("/person", "the person who has signed the authorisation"));
        };
        let no = request.authorisation.as_deref().unwrap_or_default();
        let stored = authorisation::get(&self.hub.books(), no).await?;
        let subject = Subject::resident(&named.name, &named.id_number);
        let (division, kinds) = stored
            .as_ref()
            .map_or(("", &[][..]), |stored| (stored.authorisation.division.as_str(), stored.authorisation.scope.as_slice()));
        let kinds = if agreement.scope.is_empty() { kinds } else { agreement.scope.as_slice() };
        let wanted = RequestedScope { division, kinds, subjects: std::slice::from_ref(&subject), today: clock::today() };
        authorisation::check_new_request(stored.as_ref(), &wanted)
            .map_err(|refusal| LookupError::Rejected(Fault::new(refusal.0, refusal.1).at_pointer("/authorisation")))
    }

    /// Counts the lookup against the daily quota, at most once per ID and day. Rejects it if the quota is used up.
    async fn count(&self, partner: &str, agreement: &Agreement, id: &str) -> Result<(), LookupError> {
        if query_quota::count(&self.hub.store, partner, &agreement.id, id, agreement.questions_per_day).await?
            == QuotaStatus::Exceeded
        {
            let fault = Fault::new(TOO_MANY, "you have used up the daily lookup quota of your agreement");
            return Err(LookupError::Rejected(fault.hint("continue tomorrow, or ask the department for a higher quota")));
        }
        Ok(())
    }

    /// Returns the IDs of the dataset's records in which any version has named the person, under the person's current or former
    /// keys.
    async fn of_person(&self, persons: &StoreIndex, key: &PersonKey, dataset: &str) -> Result<BTreeSet<String>, Error> {
        let keys = persons.keys_of(key).await?;
        let lines = line::of_persons(&self.hub.store, keys.iter().map(PersonKey::as_str)).await?;
        let objects = |line: &LedgerRow| {
            let subject = without_groups(line.body_json()["subject"].as_str()?);
            Some(self.hub.objects(&line.system, dataset, &subject))
        };
        let received = lines.iter().map(|(_, line)| line).filter(|line| line.is(Kind::Received) && line.dataset == dataset);
        Ok(received.filter_map(objects).flatten().collect())
    }

    /// Returns candidate record IDs for a lookup by `number`, which may be one of the partner's pseudonyms. These are the IDs
    /// that a record with this key would have in each source system, whether or not it exists, and the IDs of the dataset's
    /// records in the case with this number.
    async fn of_number(&self, partner: &str, number: &str, dataset: &str) -> Result<BTreeSet<String>, Error> {
        let (number, mut objects) = (self.hub.agreements.source_key(partner, Scope::Field, number), BTreeSet::new());
        for system in ledger::books::systems(&self.hub.store).await? {
            let source = format!("/systems/{system}");
            let subject = self.hub.agreements.source_key(partner, Scope::Subject { source: &source, dataset }, &number);
            objects.extend(self.hub.objects(&system, dataset, &subject));
        }
        let case = KeyedHash::new(&self.hub.keys.hmac).hex(&number)[..32].to_owned();
        objects.extend(facts::objects_in_case(&self.hub.store, &case, dataset).await?);
        Ok(objects)
    }

    /// Writes the lookup to the ledger: one entry per disclosed record, or a single entry if there is no result.
    async fn audit_lookup(
        &self,
        partner: &str,
        agreement: &Agreement,
        dataset: &str,
        id: &str,
        request: &LookupRequest,
        records: &[Outgoing],
    ) -> Result<(), Error> {
        // Record the authorisation only if it was checked. An unchecked one proves nothing and could be any text, such as an
        // ID number or a megabyte.
        let signed = request.authorisation.as_ref().filter(|_| agreement.authorisation);
        let common = json!({ "subscription": partner, "question": id, "agreement": agreement.id, "purpose": agreement.purpose,
            "operator": redact_numbers(&request.operator), "reason": redact_numbers(&request.reason), "authorisation": signed });
        let entry = |record: &Outgoing| {
            let mut body = common.clone();
            body["delivery"] = record.delivery.as_str().into();
            body["occurrence"] = record.event.occurrence.as_str().into();
            body["receipt"] = id.into();
            Entry::of(Kind::Delivered, &record.event, body)
        };
        let mut entries: Vec<Entry> = records.iter().map(entry).collect();
        if entries.is_empty() {
            entries.push(Entry { dataset: dataset.to_owned(), ..operator_entry(Kind::Asked, "", common) });
        }
        let mut tx = self.hub.store.begin().await?;
        append_shared(&self.hub.keys.ledger, &mut tx, "questions", &entries).await?;
        tx.commit().await
    }
}
