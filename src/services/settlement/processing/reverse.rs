//! Reverses settlements by adding a reversal entry with negated amounts and restoring the annual cap.

use time::Date;

use super::{
    Error, NOT_FOUND, NOT_REVERSIBLE, Settlement, SettlementService,
    annual_usage::{add, lock},
    yuan,
};
use crate::BAD_DAY;
use db::{Arg, Row, Tx};
use errors::Fault;
use model::clock;

/// Refunds an offline sale's loss that the released version put into a statement while the sale's settlement was still
/// waiting. No adjustment covers that, so it gets its own row for the next statement, under a name that no real terminal can
/// have.
const RETURN_LOSS: &str = "INSERT INTO aid_sale (institution, till, seq, request_hash, person, county, state, reason, settle_no, aid, loss, \
     late, sold_on, sold_at, at, clearing_no, after_gap) \
     SELECT institution, till || '-R', seq, '', person, county, 'returned', '', '', 0, loss, 0, $3, sold_at, at, '', 0 FROM aid_sale \
     WHERE person = $1 AND settle_no = $2 AND clearing_no NOT IN ('', 'VOID')";

/// The authority under which a settlement is reversed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReversalAuthority {
    /// The institution, before reconciliation.
    Site,
    /// The county, before the settlement is in a statement.
    County,
    /// An adjustment of a settlement that is in a statement. The reversal entry goes into the next statement.
    Adjustment,
}

impl SettlementService {
    /// Reverses a whole settlement and returns the reversal entry. Idempotent.
    ///
    /// The institution may reverse before reconciliation. After that the county must approve (`approved`). Once the
    /// settlement is in a statement, use [`Self::adjust`].
    ///
    /// The entry is dated today. `on` overrides the date, to re-enter a reversal that a database restore has lost.
    ///
    /// # Errors
    /// The settlement is unknown or not reversible, the date is invalid, or the outcome is unknown.
    pub async fn reverse(&self, settle_no: &str, reason: &str, approved: bool, on: Option<Date>) -> Result<Settlement, Error> {
        self.reverse_as(settle_no, reason, if approved { ReversalAuthority::County } else { ReversalAuthority::Site }, on).await
    }

    /// Reverses a settlement that is already in a statement. That statement is unchanged, and the reversal entry goes into
    /// the next. The visit can then be settled again.
    ///
    /// `on` works as for [`Self::reverse`], and the entry never goes into a statement of an earlier month.
    ///
    /// # Errors
    /// The settlement is unknown or in no statement, the date is invalid, or the outcome is unknown.
    pub async fn adjust(&self, settle_no: &str, reason: &str, on: Option<Date>) -> Result<Settlement, Error> {
        self.reverse_as(settle_no, reason, ReversalAuthority::Adjustment, on).await
    }

    async fn reverse_as(
        &self,
        settle_no: &str,
        reason: &str,
        authority: ReversalAuthority,
        on: Option<Date>,
    ) -> Result<Settlement, Error> {
        let found = self.find(settle_no).await?.ok_or_else(|| not_found("/settle_no"))?;
        if !found.reverses.is_empty() {
            let fault = Fault::new(NOT_REVERSIBLE, "a reversal cannot be reversed").at_pointer("/settle_no");
            return Err(fault.hint("settle the visit again with the next seq").into());
        }
        if on.is_some_and(|day| clock::iso_date(day) < found.settled_on || day > clock::today()) {
            let fault = Fault::new(BAD_DAY, "the reversal date is before the settlement or in the future");
            return Err(fault.expected(format!("a date between {} and today", found.settled_on)).into());
        }
        let mut tx = self.begin_locked(&found.institution).await?;
        let reversal = self.reverse_in(&mut tx, &found.settle_no, reason, authority, on.unwrap_or_else(clock::today)).await?;
        if !reversal.repeated {
            let decision = if authority == ReversalAuthority::Adjustment { "settle-adjust" } else { "settle-reverse" };
            self.audit_decision(&mut tx, decision, &found.settle_no).await?;
        }
        tx.commit().await?;
        Ok(reversal)
    }

    /// Reverses a settlement inside a transaction that holds the institution's lock.
    pub(super) async fn reverse_in(
        &self,
        tx: &mut Tx,
        settle_no: &str,
        reason: &str,
        authority: ReversalAuthority,
        on: Date,
    ) -> Result<Settlement, Error> {
        let find = "SELECT person, year, service FROM settlement WHERE settle_no = $1 AND reverses = ''";
        let found = tx.read(find, &[settle_no.into()]).await?;
        let original = found.first().ok_or_else(|| not_found("/settle_no"))?;
        let key: [Arg; 3] = [original.text(0).into(), original.int(1).into(), original.text(2).into()];
        lock(tx, &key).await?;
        // Read again now that the person's annual row is locked. The last condition matches the partial index.
        let columns = Settlement::COLUMNS;
        let sql = format!(
            "SELECT {columns}, deductible, clearing_no FROM settlement WHERE settle_no = $1 \
             UNION ALL SELECT {columns}, deductible, clearing_no FROM settlement WHERE reverses = $1 AND reverses <> ''"
        );
        let rows = tx.read(&sql, &[settle_no.into()]).await?;
        if let Some(reversal) = rows.iter().find(|row| row.text(8) == settle_no) {
            return Ok(Settlement::read(reversal, 0));
        }
        let original = rows.iter().find(|row| row.text(0) == settle_no).ok_or_else(|| not_found("/settle_no"))?;
        check_authority(&original.text(3), !original.text(10).is_empty(), authority)?;
        let reversal = reversal_entry(original, authority, on);
        self.insert_reversal(tx, settle_no, &reversal, reason, authority).await?;
        // A statement may have been issued since the read.
        let sql = "UPDATE settlement SET status = 'REVERSED' WHERE settle_no = $1 AND clearing_no = $2";
        if tx.execute(sql, &[settle_no.into(), original.text(10).into()]).await? == 0 {
            check_authority(&original.text(3), true, authority)?;
        }
        add(tx, &key, -original.int(5), -original.int(9)).await?;
        // The county also no longer pays what a terminal granted beyond the policy.
        let sql = "UPDATE aid_sale SET clearing_no = 'VOID' WHERE loss > 0 AND clearing_no = '' AND settle_no = $1";
        tx.execute(sql, &[settle_no.into()]).await?;
        if authority != ReversalAuthority::Adjustment {
            tx.execute(RETURN_LOSS, &[key[0].clone(), settle_no.into(), reversal.settled_on.as_str().into()]).await?;
        }
        // Allow the visit to be settled again with different amounts.
        for change in ["DELETE FROM presettlement", "UPDATE aid_visit SET state = 'REVERSED'"] {
            let visit = "WHERE (institution, visit_no) IN (SELECT institution, visit_no FROM settlement WHERE settle_no = $1)";
            tx.execute(&format!("{change} {visit}"), &[settle_no.into()]).await?;
        }
        Ok(reversal)
    }

    async fn insert_reversal(
        &self,
        tx: &mut Tx,
        of: &str,
        reversal: &Settlement,
        reason: &str,
        authority: ReversalAuthority,
    ) -> Result<(), Error> {
        let sql = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, service, division, \
                   county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, body, adjusts) \
                   SELECT $2, $3, request_hash, institution, visit_no, person, year, category, service, division, county, \
                   -total, -aid, -personal, -deductible, $7, settle_no, $4, $5, $8, '', $6, $9 FROM settlement WHERE settle_no = $1";
        let body = self.keys.seal(serde_json::json!({ "reason": reason }).to_string().as_bytes());
        let adjusts = authority == ReversalAuthority::Adjustment;
        let args = [
            of.into(),
            reversal.settle_no.as_str().into(),
            reversal.idem_key.as_str().into(),
            reversal.settled_on.as_str().into(),
            clock::millis().into(),
            body.into(),
            reversal.status.as_str().into(),
            if adjusts { "MATCH" } else { "" }.into(),
            i64::from(adjusts).into(),
        ];
        tx.execute(sql, &args).await?;
        Ok(())
    }
}

fn reversal_entry(original: &Row, authority: ReversalAuthority, on: Date) -> Settlement {
    let of = Settlement::read(original, 0);
    let negative = |column: usize| format!("{:.2}", yuan(-original.int(column)));
    Settlement {
        settle_no: format!("{}-R", of.settle_no),
        idem_key: format!("{}-R", of.idem_key),
        // An adjustment comes from the county itself, so it needs no reconciliation.
        status: if authority == ReversalAuthority::Adjustment { "RECONCILED" } else { "SETTLED" }.to_owned(),
        total: negative(4),
        aid_pay: negative(5),
        personal_pay: negative(6),
        reverses: of.settle_no,
        repeated: false,
        settled_on: clock::iso_date(on),
        institution: of.institution,
    }
}

fn check_authority(status: &str, in_statement: bool, authority: ReversalAuthority) -> Result<(), Fault> {
    let reject = |message: &'static str, hint: &'static str| Err(Fault::new(NOT_REVERSIBLE, message).hint(hint));
    match (authority, in_statement) {
        (ReversalAuthority::Adjustment, true) => Ok(()),
        (ReversalAuthority::Adjustment, false) => reject("the settlement is not in a statement", "reverse it instead"),
        (_, true) => reject(
            "the settlement is already in a statement",
            "the county must reverse it with an adjustment in the next statement",
        ),
        (ReversalAuthority::Site, false) if status != "SETTLED" => {
            reject("the settlement is reconciled", "the county has to approve the reversal")
        }
        _ => Ok(()),
    }
}

fn not_found(pointer: &str) -> Fault {
    Fault::new(NOT_FOUND, "settlement not found").at_pointer(pointer.to_owned())
}
