//! Creates settlements, and looks them up by idempotency key.

use super::{
    ALREADY_SETTLED, ComputedAid, Error, KEY_REUSED, NOT_AS_PRESETTLED, Settlement, SettlementRequest, SettlementService,
    YearUsage,
    annual_usage::{add, lock},
    fen,
};
use crate::NOT_REGISTERED;
use db::{Arg, Backend, Row, Tx};
use errors::Fault;
use model::clock;

const INSERT: &str = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, \
     service, division, county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, body) \
     VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, 'SETTLED', '', $16, $17, '', '', $18)";
/// Adds the aid and deductible of the settlement in [`INSERT`] to the annual usage.
const ADD: &str =
    "UPDATE aid_year SET aid = aid + $13, deductible = deductible + $15 WHERE person = $6 AND year = $7 AND service = $9";
/// Marks the visit as settled.
const VISIT: &str = "UPDATE aid_visit SET state = 'SETTLED' WHERE institution = $4 AND visit_no = $5";

impl SettlementService {
    /// Settles a bill: charges the annual cap and stores the settlement. Repeating the request returns the same settlement.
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
            used += lock(&mut tx, year).await?;
        }
        let existing = self.existing_rows(&mut tx, request).await?;
        if let Some(first) = existing.iter().find(|row| row.text(0) == "k") {
            drop(tx);
            self.ensure_not_reversed(&request.idem_key()).await?;
            return repeated(first, &fingerprint).map_err(Error::Refused);
        }
        // Check the policy only now. A retry must return the original settlement even if the policy has changed.
        ready?;
        let rule = self.one_stop(request)?;
        if existing.iter().any(|row| row.text(0) == "v") {
            let fault = Fault::new(ALREADY_SETTLED, "the visit already has an active settlement").at_pointer("/visit_no");
            return Err(fault.hint("query it by its key, and reverse it before settling the visit again").into());
        }
        if request.registered {
            self.lock_visit(&mut tx, request).await?;
        }
        let computed = self.compute(request, &rule, used)?;
        check_presettlement(request, &existing, &content, &computed)?;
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
        Ok(self.store.read(&Settlement::by_key(), &[idem_key.into()]).await?.first().map(|row| Settlement::read(row, 0)))
    }

    /// Rejects the key of a reversed settlement, whatever the bill. Returning its amounts would look like a successful
    /// payment.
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
        let sql = "UPDATE aid_visit SET state = state WHERE institution = $1 AND visit_no = $2 AND state <> 'CANCELLED' \
                   AND person = $3 AND service = $4 AND admit_date = $5";
        let args: [Arg; 5] = [
            request.institution.as_str().into(),
            request.visit_no.as_str().into(),
            request.person_hash(&self.hash).into(),
            request.service.as_str().into(),
            clock::iso_date(request.admit_date).into(),
        ];
        if tx.execute(sql, &args).await? == 1 {
            return Ok(());
        }
        Err(Fault::new(NOT_REGISTERED, "the visit was cancelled concurrently").at_pointer("/visit_no").into())
    }

    /// Loads the existing rows for a request, tagged `k` (the settlement with this key), `v` (another active settlement of
    /// the visit) or `p` (its pre-settlement).
    async fn existing_rows(&self, tx: &mut Tx, request: &SettlementRequest) -> Result<Vec<Row>, Error> {
        let columns = Settlement::COLUMNS;
        let sql = format!(
            "SELECT 'k', request_hash, {columns} FROM settlement WHERE idem_key = $1 \
             UNION ALL SELECT 'v', request_hash, {columns} FROM settlement WHERE institution = $2 AND visit_no = $3 \
             AND idem_key <> $1 AND reverses = '' AND status IN ('SETTLED', 'RECONCILED', 'CLEARED') \
             UNION ALL SELECT 'p', request_hash, '', '', '', '', CAST(0 AS BIGINT), aid, CAST(0 AS BIGINT), '', '' \
             FROM presettlement WHERE institution = $2 AND visit_no = $3"
        );
        let args = [request.idem_key().into(), request.institution.as_str().into(), request.visit_no.as_str().into()];
        Ok(tx.read(&sql, &args).await?)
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
        let args: Vec<Arg> = vec![
            settlement.settle_no.as_str().into(),
            settlement.idem_key.as_str().into(),
            fingerprint.into(),
            request.institution.as_str().into(),
            request.visit_no.as_str().into(),
            request.person_hash(&self.hash).into(),
            request.year().into(),
            request.category.as_str().into(),
            request.service.as_str().into(),
            request.division.as_str().into(),
            request.division[..6].to_owned().into(),
            fen(request.amounts.total).into(),
            fen(computed.aid_pay).into(),
            fen(computed.personal_pay).into(),
            fen(computed.deductible_used).into(),
            settlement.settled_on.as_str().into(),
            clock::millis().into(),
            self.keys.seal(body.to_string().as_bytes()).into(),
        ];
        if tx.backend() == Backend::Postgres {
            // Use a single round trip. SQLite has no network latency and does not support this statement.
            tx.execute(&format!("WITH used AS ({ADD}), visit AS ({VISIT}) {INSERT}"), &args).await?;
        } else {
            tx.execute(INSERT, &args).await?;
            let visit = [request.institution.as_str().into(), request.visit_no.as_str().into()];
            tx.execute(&VISIT.replace("$4", "$1").replace("$5", "$2"), &visit).await?;
            add(tx, &request.year_key(&self.hash), fen(computed.aid_pay), fen(computed.deductible_used)).await?;
        }
        Ok(settlement)
    }
}

fn repeated(first: &Row, fingerprint: &str) -> Result<Settlement, Fault> {
    if first.text(1) == fingerprint {
        return Ok(Settlement::read(first, 2));
    }
    tracing::error!(code = %KEY_REUSED, "an idempotency key was reused for a different settlement");
    let fault = Fault::new(KEY_REUSED, "the key was already used for a settlement with different content").at_pointer("/seq");
    Err(fault.hint(
        "query the key to see what was settled. To settle the visit again, reverse it and use the next seq. A different \
         visit needs its own number",
    ))
}

/// Checks a request against its pre-settlement. Inpatient stays require a pre-settlement. Other services do not, but must
/// match it if there is one.
fn check_presettlement(
    request: &SettlementRequest,
    existing: &[Row],
    content: &str,
    computed: &ComputedAid,
) -> Result<(), Fault> {
    let differs =
        |message: &'static str| Fault::new(NOT_AS_PRESETTLED, message).at_pointer("/input").hint("pre-settle again, then settle");
    match existing.iter().find(|row| row.text(0) == "p") {
        Some(row) if row.text(1) != content => Err(differs("the amounts differ from the last pre-settlement")),
        Some(row) if row.int(7) != fen(computed.aid_pay) => {
            Err(differs("the cap was used elsewhere since the pre-settlement, or the policy has changed"))
        }
        Some(_) => Ok(()),
        None if request.service.starts_with("inpatient") => Err(differs("the stay was not pre-settled")),
        None => Ok(()),
    }
}
