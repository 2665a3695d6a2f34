//! Creates settlements, and looks them up by idempotency key.

use super::{
    ALREADY_SETTLED, ComputedAid, Error, KEY_REUSED, NOT_AS_PRESETTLED, Settlement, SettlementRequest, SettlementService, fen,
};
use crate::{
    NOT_REGISTERED,
    repository::{
        settlements::{self, KeyedSettlement, NewSettlement, Presettlement},
        usage::{self, YearUsage},
        visits,
    },
};
use db::Tx;
use errors::Fault;
use model::clock;

impl SettlementService {
    /// Settles a medical bill: computes the aid, charges it to the patient's annual cap and stores the settlement. Repeating
    /// the request returns the same settlement.
    ///
    /// # Errors
    /// The policy rejects the request, it differs from its pre-settlement, or its key was reused. If the outcome is unknown,
    /// query by key.
    pub async fn settle(&self, request: &SettlementRequest) -> Result<Settlement, Error> {
        let content = request.content_hash(&self.hash);
        let fingerprint = request.fingerprint(&content, &self.hash);
        let years = self.year_keys(request).await?;
        // Checked outside the transaction, and reported only if this is not a repeat.
        let ready = self.policy_for(request.admit_date).await;
        let mut tx = self.store.begin().await?;
        let mut used = YearUsage::default();
        for year in &years {
            used += usage::lock(&mut tx, year).await?;
        }
        let existing = settlements::existing_state(&mut tx, request.idem_key(), request.visit_key()).await?;
        if let Some(first) = existing.same_key {
            drop(tx);
            self.ensure_not_reversed(&request.idem_key()).await?;
            return repeated(first, &fingerprint).map_err(Error::Refused);
        }
        // Check the policy only now. A retry must return the original settlement even if the policy has changed.
        ready?;
        let rule = self.one_stop(request)?;
        if existing.is_visit_settled {
            let fault = Fault::new(ALREADY_SETTLED, "the visit already has an active settlement").at_pointer("/visit_no");
            return Err(fault.hint("query it by its key, and reverse it before settling the visit again").into());
        }
        if request.registered {
            self.lock_visit(&mut tx, request).await?;
        }
        let computed = self.compute(request, &rule, used)?;
        check_presettlement(request, existing.presettlement.as_ref(), &content, &computed)?;
        let settlement = self.insert(&mut tx, request, fingerprint, &computed, &rule.version).await?;
        self.audit_decision(&mut tx, "settle-enter", &settlement.settle_no).await?;
        tx.commit().await?;
        Ok(settlement)
    }

    /// Looks up a settlement by idempotency key. Only if the result is `None` may the caller resend the request.
    ///
    /// # Errors
    /// The database failed.
    pub async fn query(&self, idem_key: &str) -> Result<Option<Settlement>, Error> {
        Ok(settlements::by_key(&self.store, idem_key).await?.map(Settlement::existing))
    }

    /// Fails if the settlement with this idempotency key was reversed, whatever the new bill says. Returning its amounts would
    /// look like a successful payment.
    ///
    /// # Errors
    /// The key was reversed, in which case the error names the next usable `seq`, or the database failed.
    pub async fn ensure_not_reversed(&self, idem_key: &str) -> Result<(), Error> {
        let parts = idem_key.rsplit_once('-').and_then(|(visit, seq)| Some((visit, seq.parse::<i64>().ok()?)));
        let Some((visit, seq)) = parts else { return Ok(()) };
        let mut next = seq;
        while self.query(&format!("{visit}-{next}")).await?.is_some_and(|known| known.status == "REVERSED") {
            next += 1;
        }
        if next == seq {
            return Ok(());
        }
        let fault = Fault::new(KEY_REUSED, "the settlement with this key was reversed").at_pointer("/seq");
        Err(fault.expected(next.to_string()).hint("settle the visit again with the next seq").into())
    }

    /// Locks the registered visit against cancellation. Fails if it was cancelled, or its number reused, since it was read.
    async fn lock_visit(&self, tx: &mut Tx, request: &SettlementRequest) -> Result<(), Error> {
        let (person, admitted) = (request.person_hash(&self.hash), clock::iso_date(request.admit_date));
        if visits::lock(tx, request.visit_key(), &person, &request.service, &admitted).await? {
            return Ok(());
        }
        Err(Fault::new(NOT_REGISTERED, "the visit was cancelled concurrently").at_pointer("/visit_no").into())
    }

    async fn insert(
        &self,
        tx: &mut Tx,
        request: &SettlementRequest,
        fingerprint: String,
        computed: &ComputedAid,
        version: &str,
    ) -> Result<Settlement, Error> {
        let settlement = Settlement {
            settle_no: request.settle_no(),
            idem_key: request.idem_key(),
            institution: request.institution.clone(),
            status: "SETTLED".to_owned(),
            total: format!("{:.2}", request.amounts.total),
            aid_pay: format!("{:.2}", computed.aid_pay),
            personal_pay: format!("{:.2}", computed.personal_pay),
            settled_on: clock::iso_date(request.settled_on),
            reverses: String::new(),
            repeated: false,
        };
        let body = request.amounts.detail_json(&request.person, version, request.admit_date, &request.details);
        let new = NewSettlement {
            settle_no: &settlement.settle_no,
            idem_key: &settlement.idem_key,
            request_hash: fingerprint,
            visit: request.visit_key(),
            usage_key: request.year_key(&self.hash),
            category: &request.category,
            division: &request.division,
            county: &request.division[..6],
            total: fen(request.amounts.total),
            personal: fen(computed.personal_pay),
            used: YearUsage { aid: fen(computed.aid_pay), deductible: fen(computed.deductible_used) },
            settled_on: &settlement.settled_on,
            body: self.keys.seal(body.to_string().as_bytes()),
        };
        settlements::insert(tx, new).await?;
        Ok(settlement)
    }
}

fn repeated(first: KeyedSettlement, fingerprint: &str) -> Result<Settlement, Fault> {
    if first.request_hash == fingerprint {
        return Ok(Settlement::existing(first.settlement));
    }
    tracing::error!(code = %KEY_REUSED, "an idempotency key was reused for a different settlement");
    let fault = Fault::new(KEY_REUSED, "the key was already used for a settlement with different content").at_pointer("/seq");
    Err(fault.hint(
        "query the key to see what was settled. To settle the visit again, reverse it and use the next seq. A different \
         visit needs its own number",
    ))
}

/// Checks that a request's `content` hash and computed aid equal those of the visit's last pre-settlement (a calculation
/// without payment). Inpatient stays require a pre-settlement. Other services do not, but must match it if there is one.
fn check_presettlement(
    request: &SettlementRequest,
    presettlement: Option<&Presettlement>,
    content: &str,
    computed: &ComputedAid,
) -> Result<(), Fault> {
    let differs =
        |message: &'static str| Fault::new(NOT_AS_PRESETTLED, message).at_pointer("/input").hint("pre-settle again, then settle");
    match presettlement {
        Some(last) if last.request_hash != content => Err(differs("the amounts differ from the last pre-settlement")),
        Some(last) if last.aid != fen(computed.aid_pay) => {
            Err(differs("the cap was used elsewhere since the pre-settlement, or the policy has changed"))
        }
        Some(_) => Ok(()),
        None if request.service.starts_with("inpatient") => Err(differs("the stay was not pre-settled")),
        None => Ok(()),
    }
}
