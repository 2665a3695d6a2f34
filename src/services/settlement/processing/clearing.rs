//! Monthly clearing: the amount that each county pays each institution. The patient's home county pays, not the hospital's.
//!
//! A statement is issued, confirmed by the institution, approved by the county, and cleared once finance has paid. Lines
//! reconciled later, and reversals of lines in an issued statement, go into the next statement.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Error, NO_STATEMENT, SettlementService, request::invalid_field, yuan};
use crate::repository::{
    clearing::{self, OpenAmounts, StatementCursor, StoredStatement, Sums},
    settlements,
};
use db::Tx;
use errors::Fault;

/// The monthly statement of the medical aid that one county owes one hospital or pharmacy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ClearingStatement {
    pub clearing_no: String,
    /// `DRAFT` until it is issued, then `ISSUED`, `CONFIRMED`, `APPROVED`, `CLEARED`.
    pub state: String,
    pub institution: String,
    /// Six-digit code of the paying county.
    pub county: String,
    pub lines: i64,
    pub aid: String,
    /// The amount reversed from earlier statements, as a negative number.
    pub adjusted: String,
    /// Aid that pharmacies granted in offline sales beyond what the policy allows.
    pub loss: String,
    /// The amount to pay: aid plus adjustments plus loss.
    pub payable: String,
    /// Number of unreconciled or differing lines that wait for a later statement.
    pub waiting: i64,
    pub waiting_aid: String,
}

/// An approval step of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClearingStep {
    /// The institution confirms the statement.
    Confirm,
    /// The county approves the statement.
    Approve,
    /// Finance has paid.
    Pay,
}

impl ClearingStep {
    /// Returns the states of a monthly payment statement before and after this approval step.
    fn states(self) -> (&'static str, &'static str) {
        match self {
            Self::Confirm => ("ISSUED", "CONFIRMED"),
            Self::Approve => ("CONFIRMED", "APPROVED"),
            Self::Pay => ("APPROVED", "CLEARED"),
        }
    }
}

impl SettlementService {
    /// Lists the statements of what each county owes each hospital or pharmacy for a month (`yyyy-mm`): issued statements, and
    /// drafts of what would be issued now.
    ///
    /// # Errors
    /// The database failed.
    pub async fn clearing(&self, month: &str) -> Result<Vec<ClearingStatement>, Error> {
        let issued = clearing::statements_of_month(&self.store, month).await?;
        let mut found: BTreeMap<String, StoredStatement> = issued.into_iter().map(|one| (one.clearing_no.clone(), one)).collect();
        for day in settlements::open_days(&self.store).await? {
            for open in clearing::open_settlements(&self.store, month, &day).await? {
                add_open(&mut found, open);
            }
        }
        for open in clearing::open_losses(&self.store, month).await? {
            add_open(&mut found, open);
        }
        Ok(found.into_values().map(ClearingStatement::of).collect())
    }

    /// Issues the statements of what each county owes each hospital or pharmacy for a month (`yyyy-mm`), and returns them. An
    /// issued statement never changes, and settlements that become ready later go into the next.
    ///
    /// # Errors
    /// The database failed.
    pub async fn issue(&self, month: &str) -> Result<Vec<ClearingStatement>, Error> {
        let days = settlements::open_days(&self.store).await?;
        let mut tx = self.store.begin().await?;
        clearing::lock_month(&mut tx, month).await?;
        settlements::assign_to_statements(&mut tx, month, days).await?;
        clearing::assign_losses(&mut tx, month).await?;
        if clearing::insert_statements(&mut tx, month).await? {
            self.audit_decision(&mut tx, "statement-issued", month).await?;
        }
        tx.commit().await?;
        self.clearing(month).await
    }

    /// Marks the monthly payment statement `clearing_no` as confirmed, approved or paid, and returns it. Idempotent. An
    /// institution passes its own code as `institution`, which restricts it to its own statements, and an officer passes
    /// `None`.
    ///
    /// # Errors
    /// The statement does not exist, or the previous step has not been taken.
    pub async fn step(
        &self,
        clearing_no: &str,
        step: ClearingStep,
        institution: Option<&str>,
    ) -> Result<ClearingStatement, Error> {
        let mut tx = self.store.begin().await?;
        let (before, after) = step.states();
        let moved = clearing::advance_statement(&mut tx, clearing_no, before, after, institution).await?;
        let statement = find(&mut tx, clearing_no, institution).await?;
        // A retry may arrive after the next office has taken its step.
        let mut reached =
            [ClearingStep::Confirm, ClearingStep::Approve, ClearingStep::Pay].into_iter().skip_while(|earlier| *earlier != step);
        if !moved && !reached.any(|step| step.states().1 == statement.state) {
            let fault = Fault::new(NO_STATEMENT, format!("the statement is `{}`", statement.state)).at_pointer("/clearing_no");
            return Err(fault
                .expected(format!("`{before}`"))
                .hint("the order is: the institution confirms, the county approves, finance pays")
                .into());
        }
        if moved && step == ClearingStep::Pay {
            settlements::mark_cleared(&mut tx, clearing_no).await?;
        }
        if moved {
            self.audit_decision(&mut tx, &format!("statement-{}", after.to_lowercase()), clearing_no).await?;
        }
        tx.commit().await?;
        Ok(statement)
    }

    /// Returns up to `limit` monthly payment statements of a hospital or pharmacy, newest month first, starting after the
    /// statement number `after`.
    ///
    /// # Errors
    /// The institution has no statement `after`, or the database failed.
    pub async fn statements(&self, institution: &str, after: Option<&str>, limit: i64) -> Result<Vec<ClearingStatement>, Error> {
        let after = match after {
            None => StatementCursor { month: "9999-99".to_owned(), county: String::new() },
            Some(number) => clearing::statement_cursor(&self.store, institution, number)
                .await?
                .ok_or_else(|| invalid_field("after", "the `next` value of the previous page"))?,
        };
        let page = clearing::statements_after(&self.store, institution, after, limit).await?;
        Ok(page.into_iter().map(ClearingStatement::of).collect())
    }
}

async fn find(tx: &mut Tx, clearing_no: &str, institution: Option<&str>) -> Result<ClearingStatement, Error> {
    let found = clearing::find_statement(tx, clearing_no).await?;
    let found = found.filter(|one| institution.is_none_or(|own| own == one.institution));
    found
        .map(ClearingStatement::of)
        .ok_or_else(|| Fault::new(NO_STATEMENT, "statement not found").at_pointer("/clearing_no").into())
}

/// Adds `open`, the sums of settlements or losses that are in no monthly statement yet, to the matching draft statement in
/// `found`, creating it if needed. If that statement is already issued, adds them to its `waiting` totals instead, because they
/// must go into a later one.
fn add_open(found: &mut BTreeMap<String, StoredStatement>, open: OpenAmounts) {
    let Sums { lines, aid, adjusted, loss, waiting, waiting_aid } = open.sums;
    let StoredStatement { state, sums, .. } = found.entry(open.clearing_no.clone()).or_insert_with(|| StoredStatement {
        clearing_no: open.clearing_no,
        state: "DRAFT".to_owned(),
        institution: open.institution,
        county: open.county,
        sums: Sums::default(),
    });
    if *state == "DRAFT" {
        (sums.lines, sums.aid) = (sums.lines + lines, sums.aid + aid);
        (sums.adjusted, sums.loss) = (sums.adjusted + adjusted, sums.loss + loss);
        (sums.waiting, sums.waiting_aid) = (sums.waiting + waiting, sums.waiting_aid + waiting_aid);
    } else {
        sums.waiting += lines + waiting;
        sums.waiting_aid += aid + adjusted + loss + waiting_aid;
    }
}

impl ClearingStatement {
    fn of(statement: StoredStatement) -> Self {
        let StoredStatement { clearing_no, state, institution, county, sums } = statement;
        let money = |fen: i64| format!("{:.2}", yuan(fen));
        Self {
            clearing_no,
            state,
            institution,
            county,
            lines: sums.lines,
            aid: money(sums.aid),
            adjusted: money(sums.adjusted),
            loss: money(sums.loss),
            payable: money(sums.aid + sums.adjusted + sums.loss),
            waiting: sums.waiting,
            waiting_aid: money(sums.waiting_aid),
        }
    }
}
