//! Registers, looks up and cancels visits (admissions).

use serde_json::{Map, Value, json};
use time::Date;

use super::{
    Caller, InstitutionApi, InstitutionCall,
    contract::Contract,
    visit_errors::{not_registered, number_taken},
};
use crate::{
    ADMITTED, BAD_DAY, NOT_ELIGIBLE,
    eligibility::normalize_id_number,
    processing::{
        Error,
        request::{day, invalid_field, text},
    },
    repository::visits::{self, StoredVisit, VisitKey},
};
use db::Tx;
use errors::Fault;
use model::{
    china::{codes::CodeLists, diagnosis, resident_id::ResidentId},
    clock,
};

/// A registered visit of a patient to a hospital or pharmacy.
#[derive(Debug, Clone)]
pub(super) struct Visit {
    pub visit_no: String,
    pub number: String,
    /// The person key that the ID number resolved to. May be empty in visits of formats 1 and 2.
    pub person_key: String,
    pub category: String,
    pub service: String,
    pub division: String,
    pub admitted: Date,
    /// Eligibility snapshot, diagnosis and insurance type, for the settlement record.
    pub details: Map<String, Value>,
    pub state: String,
}

impl Visit {
    /// Returns whether this visit is for the patient whose `id_number` is in `params`, and has this service and admission date.
    fn is_of(&self, params: &Map<String, Value>, service: &str, admitted: Date) -> bool {
        let number = params.get("id_number").and_then(Value::as_str).and_then(|number| normalize_id_number(number.trim()).ok());
        number.as_ref() == Some(&self.number) && self.service == service && self.admitted == admitted
    }
}

/// The prefix of the visit numbers of offline sales.
pub(super) const OFFLINE_VISIT_PREFIX: &str = "OFFLINE-";

impl InstitutionApi {
    /// Registers a patient's admission to a hospital or pharmacy, which fixes the patient's medical aid category as of that
    /// date. Idempotent.
    pub(super) async fn register(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let admitted = day(params, "admit_date")?;
        let (visit, repeated) = match self.existing_registration(caller, params, admitted).await? {
            Some(visit) => (visit, true),
            None => self.admit(caller, &self.contract(caller, admitted).await?, params, admitted).await?,
        };
        let mut response = json!({
            "visit_no": visit.visit_no, "state": visit.state, "service": visit.service, "admit_date": clock::iso_date(visit.admitted),
            "snapshot": visit.details["snapshot"], "repeated": repeated,
        });
        if visit.service != "pharmacy" {
            response["category"] = visit.category.into();
        }
        Ok(response)
    }

    /// Registers a visit on behalf of a hospital or pharmacy, which then settles it as usual. Officers use this to admit a bill
    /// older than `bill_days`. That limit does not apply to officers, nor to a visit that is already registered.
    ///
    /// # Errors
    /// The same as for a registration by the institution itself.
    pub async fn register_for_institution(&self, params: &Map<String, Value>) -> Result<Value, Error> {
        let institution = text(params, "institution")?;
        let partner = self.partner_of(&institution).await?.unwrap_or_default();
        self.call(&Caller { institution, partner, persons_per_day: None }, InstitutionCall::Register, params).await
    }

    /// Returns the uncancelled visit with the same number, patient, service and date if it is already registered, otherwise
    /// `None`. It is not validated again, because a rejection would make the hospital charge in full while the stay is open.
    async fn existing_registration(
        &self,
        caller: &Caller,
        params: &Map<String, Value>,
        admitted: Date,
    ) -> Result<Option<Visit>, Error> {
        let (Ok(visit_no), Ok(service)) = (text(params, "visit_no"), text(params, "service")) else { return Ok(None) };
        if check_number(&visit_no).is_err() {
            return Ok(None);
        }
        let visit = self.visit(caller, &visit_no).await?;
        Ok(visit.filter(|visit| visit.state != "CANCELLED" && visit.is_of(params, &service, admitted)))
    }

    /// Checks that the patient is entitled to medical aid on the admission date, and registers the visit. Returns the visit,
    /// and `true` if it was already registered.
    pub(super) async fn admit(
        &self,
        caller: &Caller,
        contract: &Contract,
        params: &Map<String, Value>,
        admitted: Date,
    ) -> Result<(Visit, bool), Error> {
        let (visit_no, service) = (text(params, "visit_no")?, text(params, "service")?);
        check_number(&visit_no)?;
        let details = details(params, &service)?;
        if admitted > clock::today() {
            return Err(Fault::new(BAD_DAY, "the admission date is in the future").at_pointer("/admit_date").into());
        }
        self.check_not_too_late(caller, params, &visit_no, &service, admitted).await?;
        if (service == "pharmacy") != contract.pharmacy {
            return Err(invalid_field("service", "`pharmacy` for a pharmacy, any other service for a hospital").into());
        }
        let (number, snapshot) = self.look_up(contract, params, admitted).await?;
        self.log_disclosure(caller, &snapshot).await?;
        let Some(category) = snapshot.category else {
            // Entitled patients get aid regardless of the lookup limit, so the limit error also discloses something about the
            // person.
            self.enforce_lookup_limit(caller, &number).await?;
            let reason =
                if contract.pharmacy { "the person is not entitled on this day" } else { snapshot.reason.unwrap_or_default() };
            return Err(Fault::new(NOT_ELIGIBLE, reason).at_pointer("/id_number").into());
        };
        // Fail at admission if this category gets no aid for the service.
        self.settlements.policy()?.rule(category, &service, Some(&snapshot.home), admitted)?;
        let visit = Visit {
            visit_no,
            number,
            person_key: snapshot.person.clone(),
            category: category.to_owned(),
            service,
            division: snapshot.home.clone(),
            admitted,
            details: Map::from_iter([("snapshot".to_owned(), snapshot.version.as_str().into())].into_iter().chain(details)),
            state: "REGISTERED".to_owned(),
        };
        self.store_visit(caller, visit).await
    }

    /// Rejects a visit whose admission date is more than `bill_days` days ago.
    ///
    /// A known visit always passes, so that retries work. So does a cancelled visit that is registered again to correct its
    /// category or county, but only with the same patient, service and date.
    async fn check_not_too_late(
        &self,
        caller: &Caller,
        params: &Map<String, Value>,
        visit_no: &str,
        service: &str,
        admitted: Date,
    ) -> Result<(), Error> {
        if !self.is_too_old(admitted) {
            return Ok(());
        }
        if self
            .visit(caller, visit_no)
            .await?
            .is_some_and(|visit| visit.state != "CANCELLED" || visit.is_of(params, service, admitted))
        {
            return Ok(());
        }
        let fault = Fault::new(BAD_DAY, "the visit date is too far in the past").at_pointer("/admit_date");
        let fault = fault.expected(format!("a day at most {} days before today", self.bill_days));
        Err(fault.hint("ask the county's bureau of civil affairs to register the late visit, then send the bill again").into())
    }

    async fn store_visit(&self, caller: &Caller, visit: Visit) -> Result<(Visit, bool), Error> {
        let mut tx = self.settlements.store.begin().await?;
        // The number of a cancelled visit may be reused.
        visits::delete_if_cancelled(&mut tx, visit_key(caller, &visit.visit_no)).await?;
        if self.insert_visit(&mut tx, &caller.institution, &visit).await? {
            let of = format!("{} {}", caller.institution, clock::iso_date(visit.admitted));
            self.settlements.audit_decision(&mut tx, "settle-register", &of).await?;
            tx.commit().await?;
            return Ok((visit, false));
        }
        let Some(first) = self.find(&mut tx, caller, &visit.visit_no).await? else {
            let fault = Fault::new(ADMITTED, "the patient has an open stay at this hospital under another number");
            return Err(fault.at_pointer("/id_number").hint("settle or cancel that stay first").into());
        };
        let same = |one: &Visit| (one.number.clone(), one.service.clone(), one.admitted);
        if same(&first) != same(&visit) {
            return Err(number_taken().into());
        }
        Ok((first, true))
    }

    /// Inserts a visit. Returns false if its number is taken or the patient has an open stay at the institution.
    pub(super) async fn insert_visit(&self, tx: &mut Tx, institution: &str, visit: &Visit) -> Result<bool, Error> {
        let body = json!({ "number": visit.number, "person_key": visit.person_key, "details": visit.details });
        let stored = StoredVisit {
            visit_no: visit.visit_no.clone(),
            person: self.settlements.hash.hex(&visit.number),
            category: visit.category.clone(),
            service: visit.service.clone(),
            division: visit.division.clone(),
            admit_date: clock::iso_date(visit.admitted),
            state: visit.state.clone(),
            body: self.settlements.keys.seal(body.to_string().as_bytes()),
        };
        Ok(visits::insert(tx, institution, stored).await?)
    }

    /// Cancels an unsettled admission. Idempotent.
    pub(super) async fn cancel(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let visit_no = text(params, "visit_no")?;
        let mut tx = self.settlements.store.begin().await?;
        visits::cancel(&mut tx, visit_key(caller, &visit_no)).await?;
        let state = self.find(&mut tx, caller, &visit_no).await?.map(|visit| visit.state);
        tx.commit().await?;
        match state.as_deref() {
            Some("CANCELLED") => Ok(json!({ "visit_no": visit_no, "state": "CANCELLED" })),
            Some(_) => {
                let fault = Fault::new(ADMITTED, "the visit is already settled").at_pointer("/visit_no");
                Err(fault.hint("reverse the settlement first").into())
            }
            None => Err(not_registered().into()),
        }
    }

    /// Loads one of the caller's visits by number.
    pub(super) async fn visit(&self, caller: &Caller, visit_no: &str) -> Result<Option<Visit>, Error> {
        self.decrypt_visit(visits::find(&self.settlements.store, visit_key(caller, visit_no)).await?)
    }

    /// Returns whether an earlier `response` to the registration or cancellation in `params` still describes the stored visit.
    /// Also returns `true` if no such visit is stored.
    ///
    /// # Errors
    /// The database failed.
    pub async fn is_response_current(
        &self,
        caller: &Caller,
        params: &Map<String, Value>,
        response: &Value,
    ) -> Result<bool, Error> {
        let field_of = |field: &str| response[field].as_str().unwrap_or_default();
        let Some(visit) = self.visit(caller, field_of("visit_no")).await? else { return Ok(true) };
        if visit.state == "CANCELLED" || field_of("state") == "CANCELLED" {
            return Ok(visit.state == field_of("state"));
        }
        let is_same = clock::parse_day(field_of("admit_date")).is_some_and(|day| visit.is_of(params, field_of("service"), day));
        Ok(is_same && visit.details.get("snapshot") == response.get("snapshot"))
    }

    async fn find(&self, tx: &mut Tx, caller: &Caller, visit_no: &str) -> Result<Option<Visit>, Error> {
        self.decrypt_visit(visits::find_in(tx, visit_key(caller, visit_no)).await?)
    }

    fn decrypt_visit(&self, stored: Option<StoredVisit>) -> Result<Option<Visit>, Error> {
        let Some(stored) = stored else { return Ok(None) };
        let body = db::sealed::open(&self.settlements.keys, &stored.body)?;
        Ok(Self::read_visit(stored, &body))
    }

    fn read_visit(stored: StoredVisit, body: &[u8]) -> Option<Visit> {
        let body: Value = serde_json::from_slice(body).ok()?;
        Some(Visit {
            visit_no: stored.visit_no,
            number: body["number"].as_str()?.to_owned(),
            person_key: body["person_key"].as_str().unwrap_or_default().to_owned(),
            category: stored.category,
            service: stored.service,
            division: stored.division,
            admitted: model::china::date::cn_date(&stored.admit_date).ok()?,
            state: stored.state,
            details: body["details"].as_object().cloned().unwrap_or_default(),
        })
    }
}

fn visit_key<'a>(caller: &'a Caller, visit_no: &'a str) -> VisitKey<'a> {
    VisitKey { institution: &caller.institution, visit_no }
}

/// Validates an institution's visit number: at most 30 letters, digits and hyphens, without the prefix of offline sales. It
/// must not be a resident ID number, because it is stored and published unencrypted, including in the idempotency key.
pub(super) fn check_number(visit_no: &str) -> Result<(), Fault> {
    let plain = visit_no.len() <= 30 && visit_no.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-');
    if !plain || ResidentId::parse(visit_no).is_ok() || visit_no.starts_with(OFFLINE_VISIT_PREFIX) {
        return Err(invalid_field(
            "visit_no",
            "a visit number of up to 30 letters, digits and hyphens that is not the patient's ID number",
        ));
    }
    Ok(())
}

/// Returns a string field trimmed, or `None` if it is blank.
pub(super) fn optional_text<'a>(params: &'a Map<String, Value>, field: &str) -> Option<&'a str> {
    params.get(field).and_then(Value::as_str).map(str::trim).filter(|text| !text.is_empty())
}

/// Parses the optional diagnosis and insurance type into the format of the settlement record.
pub(super) fn details(params: &Map<String, Value>, service: &str) -> Result<Map<String, Value>, Fault> {
    let mut details = Map::new();
    // The diagnosis is stored for inpatients only.
    if let Some(code) = optional_text(params, "icd10").filter(|_| service.starts_with("inpatient")) {
        let code = diagnosis::icd10(code).ok_or_else(|| invalid_field("icd10", "an ICD-10 code such as I63.9 or I63.900x001"))?;
        details.insert("icd10".to_owned(), code.into());
    }
    let find = |code: &str| CodeLists::embedded().get("insurance_type")?.find(code).map(|known| Value::from(known.code.as_str()));
    // Ignore unknown integers, which may be the institution's own codes. Reject a decimal, which is an amount in the wrong
    // field.
    let is_read = |number: &String| find(number).is_some() || number.trim_end_matches('0').trim_end_matches('.').contains('.');
    let number = params.get("insurance_type").filter(|code| code.is_number()).map(Value::to_string).filter(is_read);
    if let Some(code) = optional_text(params, "insurance_type").or(number.as_deref()) {
        let known = find(code).ok_or_else(|| invalid_field("insurance_type", "a code of `insurance_type`"))?;
        details.insert("insurance_type".to_owned(), known);
    }
    Ok(details)
}
