//! Reverses settlements by adding a reversal entry with negated amounts and restoring the annual cap.

use time::Date;

use super::{Error, NOT_FOUND, NOT_REVERSIBLE, Settlement, SettlementService, yuan};
use crate::{
    BAD_DAY,
    repository::{
        clearing,
        settlements::{self, NewReversal, ReversibleSettlement, StoredSettlement},
        usage::{self, YearUsage},
        visits,
    },
};
use db::Tx;
use errors::Fault;
use model::clock;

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
    /// The institution may reverse before reconciliation. After that the county must approve (`approved`). Once the settlement
    /// is in a monthly payment statement, use [`Self::adjust`].
    ///
    /// The entry is dated today. `on` overrides the date, to re-enter a reversal that a database restore has lost.
    ///
    /// # Errors
    /// The settlement is unknown or not reversible, the date is invalid, or the outcome is unknown.
    pub async fn reverse(&self, settle_no: &str, reason: &str, approved: bool, on: Option<Date>) -> Result<Settlement, Error> {
        self.reverse_as(settle_no, reason, if approved { ReversalAuthority::County } else { ReversalAuthority::Site }, on).await
    }

    /// Reverses a settlement that is already in a monthly payment statement, and returns the reversal entry. That statement is
    /// unchanged, and the entry goes into the next. The visit can then be settled again.
    ///
    /// The entry is dated `on`, or today, as for [`Self::reverse`]. It never goes into a statement of an earlier month.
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

    /// Reverses a settlement inside a transaction that holds the institution's lock: inserts an entry with negated amounts,
    /// dated `on`, and restores the patient's annual cap. Returns that entry, or the existing one if it was already reversed.
    pub(super) async fn reverse_in(
        &self,
        tx: &mut Tx,
        settle_no: &str,
        reason: &str,
        authority: ReversalAuthority,
        on: Date,
    ) -> Result<Settlement, Error> {
        let key = settlements::usage_key(tx, settle_no).await?.ok_or_else(|| not_found("/settle_no"))?;
        usage::lock(tx, &key).await?;
        // Read again now that the person's annual row is locked.
        let stored = settlements::with_reversal(tx, settle_no).await?;
        if let Some(reversal) = stored.iter().find(|one| one.settlement.reverses == settle_no) {
            return Ok(Settlement::existing(reversal.settlement.clone()));
        }
        let found = stored.into_iter().find(|one| one.settlement.settle_no == settle_no);
        let ReversibleSettlement { settlement: original, deductible, clearing_no } =
            found.ok_or_else(|| not_found("/settle_no"))?;
        check_authority(&original.status, !clearing_no.is_empty(), authority)?;
        let reversal = reversal_entry(&original, authority, on);
        self.insert_reversal(tx, settle_no, &reversal, reason, authority).await?;
        // A statement may have been issued since the read.
        if !settlements::mark_reversed(tx, settle_no, &clearing_no).await? {
            check_authority(&original.status, true, authority)?;
        }
        usage::add(tx, &key, YearUsage { aid: -original.aid, deductible: -deductible }).await?;
        // The county also no longer pays what a terminal granted beyond the policy.
        clearing::void_loss(tx, settle_no).await?;
        if authority != ReversalAuthority::Adjustment {
            // A statement of format 1 may contain a sale's loss without its settlement, so that no adjustment covers the loss.
            // Issued statements never change, and the refund is only due on reversal, so this cannot be a migration.
            clearing::return_loss(tx, &key.person, settle_no, &reversal.settled_on).await?;
        }
        // Allow the visit to be settled again with different amounts.
        visits::mark_reversed(tx, settle_no).await?;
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
        let body = self.keys.seal(serde_json::json!({ "reason": reason }).to_string().as_bytes());
        let new = NewReversal {
            reverses: of,
            settle_no: &reversal.settle_no,
            idem_key: &reversal.idem_key,
            settled_on: &reversal.settled_on,
            status: &reversal.status,
            body,
            adjusts: authority == ReversalAuthority::Adjustment,
        };
        Ok(settlements::insert_reversal(tx, new).await?)
    }
}

fn reversal_entry(of: &StoredSettlement, authority: ReversalAuthority, on: Date) -> Settlement {
    let negative = |fen: i64| format!("{:.2}", yuan(-fen));
    Settlement {
        settle_no: format!("{}-R", of.settle_no),
        idem_key: format!("{}-R", of.idem_key),
        // An adjustment comes from the county itself, so it needs no reconciliation.
        status: if authority == ReversalAuthority::Adjustment { "RECONCILED" } else { "SETTLED" }.to_owned(),
        total: negative(of.total),
        aid_pay: negative(of.aid),
        personal_pay: negative(of.personal),
        reverses: of.settle_no.clone(),
        repeated: false,
        settled_on: clock::iso_date(on),
        institution: of.institution.clone(),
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
