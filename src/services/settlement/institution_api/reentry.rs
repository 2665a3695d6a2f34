//! Re-enters paid settlements that a database restore has lost, exactly as the institution's call had created them.
//!
//! The officer has the institution's bill and the hub's response, but neither has the category or division. The visit may be
//! lost too, and is recreated. Without it, the institution's retry would find nothing or open a stay that never ends.

use serde_json::{Map, Value};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{
    Caller, InstitutionApi, InstitutionCall, fields,
    visit::{OFFLINE_VISIT_PREFIX, Visit, check_number, details},
};
use crate::{
    ADMITTED, MISSING, NO_CONTRACT, NOT_ELIGIBLE,
    amount_value::amount,
    amounts::BillAmounts,
    processing::{
        Error, NOT_AS_PRESETTLED, Settlement, SettlementRequest,
        request::{day, invalid_field, text},
    },
    repository::visits::{self, VisitKey},
};
use errors::Fault;
use model::{china::resident_id::ResidentId, clock};

impl InstitutionApi {
    /// Re-enters a medical aid settlement and its visit that a database restore has lost, under the original date, provided
    /// that the computed aid equals the `aid_pay` that was paid. Idempotent, even after a reversal.
    ///
    /// # Errors
    /// The computed aid differs, or `SettlementService::settle` fails.
    pub async fn reenter(&self, params: &Map<String, Value>) -> Result<Settlement, Error> {
        let coded = fields::coded(params);
        let params = coded.as_ref().unwrap_or(params);
        let paid =
            params.get("aid_pay").ok_or_else(|| Fault::new(MISSING, "a required field is missing").at_pointer("/aid_pay"))?;
        let paid = format!("{:.2}", amount(paid, "/aid_pay", false)?);
        if day(params, "settled_on")? > clock::today() {
            return Err(invalid_field("settled_on", "the date of the original settlement, no later than today").into());
        }
        let request = Box::pin(self.reconstruct_request(params)).await?;
        reject_offline_visit_no(&request.visit_no)?;
        check_number(&request.visit_no)?;
        // With a misspelt institution code, it would use the patient's cap and be paid again when the real institution
        // retries. Contract validity is not checked, because the contract may have ended or been deleted since.
        if self.contract_of(&request.institution).await?.is_none() && self.partner_of(&request.institution).await?.is_none() {
            return Err(Fault::new(NO_CONTRACT, "no hospital or pharmacy has this code").at_pointer("/institution").into());
        }
        let existing = self.settlements.query(&request.idem_key()).await?;
        let due = match &existing {
            Some(existing) => existing.aid_pay.clone(),
            None => Box::pin(self.settlements.presettle(&request)).await?.aid_pay,
        };
        if due != paid {
            let fault =
                Fault::new(NOT_AS_PRESETTLED, "the computed aid differs from the aid that was paid").at_pointer("/aid_pay");
            return Err(fault
                .expected(due)
                .hint("re-enter the patient's settlements and reversals in their original order")
                .into());
        }
        if let Some(reversed) = existing.filter(|existing| existing.status == "REVERSED") {
            return Ok(reversed);
        }
        let settlement = Box::pin(self.settlements.settle(&request)).await?;
        Box::pin(self.store_settled_visit(request)).await?;
        Ok(settlement)
    }

    /// Re-enters a batch of offline pharmacy sales that a database restore has lost, as if the hub had received it at
    /// `params["sent_at"]`. If it counted as received today, all of a person's sales since the backup would count together
    /// towards the limit on aid between two uploads.
    ///
    /// # Errors
    /// The same as for a batch from the terminal itself.
    pub async fn reenter_sales(&self, params: &Map<String, Value>) -> Result<Value, Error> {
        let sent = OffsetDateTime::parse(&text(params, "sent_at")?, &Rfc3339).ok().map(clock::millis_of);
        let sent = sent.filter(|at| *at <= clock::millis());
        let sent = sent.ok_or_else(|| invalid_field("sent_at", "a past timestamp such as 2017-07-03T09:00:00+08:00"))?;
        // With `till` misspelt, the sales would belong to another terminal and be paid again when the right terminal resends
        // them.
        let mut batch = params.clone();
        batch.retain(|name, _| name != "op" && name != "sent_at");
        fields::check(InstitutionCall::TillSales, &batch)?;
        let institution = text(params, "institution")?;
        // The ledger records under which partner's agreement the pharmacy got the data.
        let partner = self.partner_of(&institution).await?.unwrap_or_default();
        let caller = Caller { institution, partner, persons_per_day: None };
        Box::pin(self.till_sales(&caller, params, Some(sent))).await
    }

    /// Builds a settlement request from a bill that an officer enters, including the patient's category and division. Rejects a
    /// new visit number that belongs to another patient or to an offline sale, or that is a resident ID number.
    ///
    /// # Errors
    /// The bill is invalid, or the database failed.
    pub async fn manual_request(&self, params: &Map<String, Value>) -> Result<SettlementRequest, Error> {
        let request = SettlementRequest::read(params)?;
        if self.settlements.query(&request.idem_key()).await?.is_some() {
            return Ok(request);
        }
        reject_offline_visit_no(&request.visit_no)?;
        if ResidentId::parse(&request.visit_no).is_ok() {
            return Err(invalid_field(
                "visit_no",
                "a visit number that is not the patient's ID number, because it is published unencrypted",
            )
            .into());
        }
        let caller = Caller { institution: request.institution.clone(), partner: String::new(), persons_per_day: None };
        self.visit_of(&caller, &request.visit_no, &request.person).await?;
        Ok(request)
    }

    /// Loads the institution's visit `visit_no` of the patient with the resident ID `number`, or `None` if it is unknown or
    /// cancelled. Fails if the visit belongs to another patient, whose visit would be marked as settled and whose own bill
    /// would be rejected.
    async fn visit_of(&self, caller: &Caller, visit_no: &str, number: &str) -> Result<Option<Visit>, Error> {
        let visit = self.visit(caller, visit_no).await?.filter(|visit| visit.state != "CANCELLED");
        if visit.as_ref().is_some_and(|visit| visit.number != number) {
            let fault = Fault::new(ADMITTED, "the visit number belongs to another admission").at_pointer("/visit_no");
            return Err(fault.hint("if that admission was cancelled, the institution must cancel it again").into());
        }
        Ok(visit)
    }

    /// Returns the slug of the partner through which a hospital or pharmacy is or was connected, or `None` if there is none.
    pub(super) async fn partner_of(&self, institution: &str) -> Result<Option<String>, Error> {
        Ok(visits::partner_of(&self.settlements.store, institution).await?)
    }

    /// Reconstructs the settlement request of a lost settlement from the bill that an officer enters. A missing category or
    /// division comes from the registered visit, or else from the patient's records on the admission date.
    async fn reconstruct_request(&self, params: &Map<String, Value>) -> Result<SettlementRequest, Error> {
        let caller = Caller { institution: text(params, "institution")?, partner: String::new(), persons_per_day: None };
        let (admitted, service) = (day(params, "admit_date")?, text(params, "service")?);
        let (number, snapshot) = self.settlements.register.look_up(&text(params, "id_number")?, admitted).await?;
        let visit = self.visit_of(&caller, &text(params, "visit_no")?, &number).await?;
        let visit = visit.filter(|visit| visit.service == service && visit.admitted == admitted);
        let (category, division, person_key, mut all) = match visit {
            Some(visit) => (Some(visit.category), visit.division, visit.person_key, visit.details),
            None => {
                let found = Map::from_iter([("snapshot".to_owned(), Value::from(snapshot.version.as_str()))]);
                (snapshot.category.map(str::to_owned), snapshot.home.clone(), snapshot.person.clone(), found)
            }
        };
        let mut bill = params.clone();
        if let Some(category) = category {
            bill.entry("category").or_insert(Value::String(category));
            bill.entry("division").or_insert(Value::String(division));
        } else if !bill.contains_key("category") {
            let fault = Fault::new(NOT_ELIGIBLE, snapshot.reason.unwrap_or_default()).at_pointer("/id_number");
            return Err(fault.hint("wait until the source systems have been reread, or give `category` and `division`").into());
        }
        all.extend(details(params, &service)?);
        if let Some(discharged) = super::bill::discharge_date(params, admitted)? {
            all.insert("discharge_date".to_owned(), clock::iso_date(discharged).into());
        }
        // Parse amounts strictly. At the cap, a missed insurance payment leaves the aid unchanged but makes the patient's
        // share wrong.
        let other_fields = [&fields::VISIT[..], &fields::SETTLED[..], &["op", "input", "reverses"][..]].concat();
        let request = SettlementRequest::read_with(&bill, BillAmounts::of_bill(params, &other_fields))?;
        // Institution calls ignore a bill's `offline`, and their retries must hash to the same content.
        Ok(SettlementRequest { person_key, offline: false, details: all, ..request })
    }

    /// Stores the visit of a settlement that is re-entered after a database restore, in the state `SETTLED`, replacing any
    /// visit with its number. If the institution retries the settlement, the request is built from this visit and must have the
    /// same content.
    async fn store_settled_visit(&self, request: SettlementRequest) -> Result<(), Error> {
        let visit = Visit {
            visit_no: request.visit_no,
            number: request.person,
            person_key: request.person_key,
            category: request.category,
            service: request.service,
            division: request.division,
            admitted: request.admit_date,
            details: request.details,
            state: "SETTLED".to_owned(),
        };
        let mut tx = self.settlements.store.begin().await?;
        visits::delete(&mut tx, VisitKey { institution: &request.institution, visit_no: &visit.visit_no }).await?;
        self.insert_visit(&mut tx, &request.institution, &visit).await?;
        tx.commit().await?;
        Ok(())
    }
}

/// Rejects a visit number that has the prefix reserved for offline pharmacy sales. The terminal would find the idempotency key
/// taken, and its whole batch would fail on every retry.
fn reject_offline_visit_no(visit_no: &str) -> Result<(), Fault> {
    if visit_no.starts_with(OFFLINE_VISIT_PREFIX) {
        return Err(invalid_field("visit_no", "a visit that is not an offline sale (use `reenterSales` for those)"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use db::Store;
    use serde_json::json;
    use settings::keys::Keys;
    use time::macros::date;

    use super::*;
    use crate::{
        BAD_CASE, BAD_DAY,
        institution_api::contract::Contract,
        policy::Policy,
        processing::{BAD_REQUEST, SettlementService},
    };

    fn object(mut fields: Value, more: &Value) -> Map<String, Value> {
        let mut fields = std::mem::take(fields.as_object_mut().unwrap());
        fields.extend(more.as_object().unwrap().clone());
        fields
    }

    async fn test_api(folder: &std::path::Path) -> InstitutionApi {
        let store = Box::pin(Store::scratch(folder)).await.unwrap();
        InstitutionApi::new(SettlementService::new(store, Keys::dry_run(), Arc::new(Policy::built_in().unwrap())), 0)
    }

    /// The limit between two synchronisations must use the original `sent_at` of each batch.
    #[tokio::test]
    async fn reentered_sales_are_judged_as_of_their_original_upload() {
        let dir = tempfile::tempdir().unwrap();
        let api = Box::pin(test_api(dir.path())).await;
        let record = json!({ "type": "PHARMACY", "division_code": "220105", "designated": true, "status": "open",
            "contract_from": "2017-01-01" });
        api.contracts.insert("P1".to_owned(), Arc::new(Contract::read(&record)));
        // The last sale was future-dated when it was sent, so it has an error instead of a state.
        for (seq, sold, sent, state) in [
            (1, 10, 11, "loss"),
            (2, 12, 13, "loss"),
            (3, 14, 17, "loss"),
            (4, 15, 17, "loss"),
            (5, 16, 17, "refused"),
            (6, 19, 18, ""),
        ] {
            let at = |hour: i32| format!("2017-07-03T{hour}:00:00+08:00");
            let sale = json!({ "seq": seq, "sold_at": at(sold), "id_number": "220171197001010053", "total": 90, "in_scope": 90,
                "aid_pay": 90 });
            let batch = json!({ "op": "reenterSales", "institution": "P1", "sent_at": at(sent), "sales": [sale] });
            let (misspelt, batch) = (object(batch.clone(), &json!({ "till_no": "B" })), object(batch, &json!({})));
            assert_eq!(Box::pin(api.reenter_sales(&misspelt)).await.unwrap_err().fault().code, BAD_CASE);
            let response = Box::pin(api.reenter_sales(&batch)).await.unwrap();
            assert_eq!(response["results"][0]["state"].as_str().unwrap_or_default(), state, "{seq}");
        }
    }

    /// A later closure must not reject the sales. A pharmacy that was suspended at the original upload is still not paid.
    #[tokio::test]
    async fn reenters_sales_of_a_pharmacy_that_has_since_closed() {
        let dir = tempfile::tempdir().unwrap();
        let api = Box::pin(test_api(dir.path())).await;
        let sql = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
                   VALUES ($1, 'institution', '', $1, '', '', $3, $2, $4, 0, 0)";
        let (before, since) = (1_i64, clock::millis());
        for (code, status, changed, stored, last_day, state) in [
            ("P1", "closed", since, since, "2017-07-03", "loss"),
            ("P2", "closed", since, since, "2017-07-02", "refused"),
            ("P3", "suspended", before, since, "", "refused"),
            ("P4", "suspended", since, before, "", "refused"),
        ] {
            let record = json!({ "type": "PHARMACY", "division_code": "220105", "designated": true, "status": status,
                "contract_from": "2017-01-01", "contract_to": last_day });
            let body = api.settlements.keys.seal(record.to_string().as_bytes());
            api.settlements.store.write(sql, &[code.into(), body.into(), changed.into(), stored.into()]).await.unwrap();
            let sale = json!({ "seq": 1, "sold_at": "2017-07-03T10:00:00+08:00", "id_number": "220171197001010053", "total": 90,
                "in_scope": 90, "aid_pay": 90 });
            let batch =
                object(json!({ "institution": code, "sales": [sale] }), &json!({ "sent_at": "2017-07-03T11:00:00+08:00" }));
            assert_eq!(Box::pin(api.reenter_sales(&batch)).await.unwrap()["results"][0]["state"], state, "{code}");
        }
    }

    /// Re-entry checks the aid paid, recreates the visit for the hospital's retry, and keeps the original dates.
    #[tokio::test]
    async fn reentry_restores_lost_settlements_exactly() {
        let dir = tempfile::tempdir().unwrap();
        let api = Box::pin(test_api(dir.path())).await;
        let record = json!({ "type": "HOSPITAL", "division_code": "220105" });
        api.contracts.insert("H1".to_owned(), Arc::new(Contract::read(&record)));
        let enter = async |more: Value| {
            let stay = json!({ "institution": "H1", "visit_no": "Z1", "id_number": "220171197001010053", "service": "inpatient",
                "admit_date": "2017-07-01", "settled_on": "2017-07-03", "total": 1000, "in_scope": 1000, "aid_pay": 700 });
            Box::pin(api.reenter(&object(stay, &more))).await.map_err(|error| error.fault().code)
        };
        let with_category = |more: Value| Value::Object(object(json!({ "category": "DB", "division": "220105" }), &more));
        assert_eq!(enter(json!({})).await, Err(NOT_ELIGIBLE));
        assert_eq!(enter(with_category(json!({ "aid_pay": 500 }))).await, Err(NOT_AS_PRESETTLED));
        assert_eq!(enter(with_category(json!({ "visit_no": "OFFLINE-1-1" }))).await, Err(BAD_REQUEST));
        // The institution API rejects these, so re-entry must too.
        assert_eq!(enter(with_category(json!({ "visit_no": "220171197001010053" }))).await, Err(BAD_REQUEST));
        assert_eq!(enter(with_category(json!({ "institution": "H7" }))).await, Err(NO_CONTRACT));
        assert_eq!(enter(with_category(json!({ "insurancePay": 500 }))).await, Err(BAD_CASE));
        let top_level = json!({ "input": { "total": 1000, "in_scope": 1000 }, "basic_pay": 500 });
        assert_eq!(enter(with_category(top_level)).await, Err(NOT_AS_PRESETTLED));
        let first = enter(with_category(json!({ "offline": true }))).await.unwrap();
        assert!(enter(with_category(json!({ "offline": "2" }))).await.unwrap().repeated, "the API ignores `offline`");
        assert_eq!(enter(with_category(json!({ "id_number": "220171197001019015" }))).await, Err(ADMITTED));

        let hospital = Caller { institution: "H1".to_owned(), partner: String::new(), persons_per_day: None };
        let bill = object(json!({ "visit_no": "Z1", "total": 1000, "in_scope": 1000 }), &json!({}));
        let retry = Box::pin(api.call(&hospital, InstitutionCall::Settle, &bill)).await.unwrap();
        assert_eq!((retry["settle_no"].as_str(), retry["repeated"].as_bool()), (Some(first.settle_no.as_str()), Some(true)));

        // No record entitles this patient, but a retry of the admission must still succeed.
        let stay =
            json!({ "visit_no": "Z1", "id_number": "220171197001010053", "service": "inpatient", "admit_date": "2017-07-01" });
        let admit =
            async |more: Value| Box::pin(api.call(&hospital, InstitutionCall::Register, &object(stay.clone(), &more))).await;
        let retry = admit(json!({})).await.unwrap();
        assert_eq!((retry["category"].as_str(), retry["repeated"].as_bool()), (Some("DB"), Some(true)));
        assert!(admit(json!({ "admit_date": "2017-07-02" })).await.is_err());

        let early = Box::pin(api.settlements.reverse(&first.settle_no, "wrong", false, Some(date!(2017 - 07 - 02)))).await;
        assert_eq!(early.unwrap_err().fault().code, BAD_DAY);
        let reversal = Box::pin(api.settlements.reverse(&first.settle_no, "wrong", false, Some(date!(2017 - 07 - 04)))).await;
        assert_eq!(reversal.unwrap().settled_on, "2017-07-04");
        assert!(!enter(json!({ "seq": 2 })).await.unwrap().repeated, "category and division are those of the visit");
        assert_eq!(enter(json!({})).await.unwrap().status, "REVERSED", "the same file can be imported again");

        // The institution's record was deleted after the payment.
        api.settlements.store.write("INSERT INTO aid_site VALUES ('H7', 'hospitals', '', '', '', 0, 0, 1)", &[]).await.unwrap();
        let closed = with_category(json!({ "institution": "H7", "id_number": "220171197001019015" }));
        assert_eq!(enter(closed).await.unwrap().aid_pay, "700.00");
    }
}
