//! The formula for medical aid.

use rust_decimal::{Decimal, RoundingStrategy};

use super::{Band, Rule};
use crate::{BAD_AMOUNT, amounts::BillAmounts};
use errors::Fault;

/// The result of applying a rule to a bill, in yuan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ComputedAid {
    pub base: Decimal,
    pub eligible: Decimal,
    pub aid_pay: Decimal,
    pub personal_pay: Decimal,
    /// The part of the annual deductible that this bill uses.
    pub deductible_used: Decimal,
    /// True if the annual cap reduced the aid.
    pub capped: bool,
}

impl Rule {
    /// Computes the aid for a bill. For a reversal, compute the original bill and negate the result.
    ///
    /// # Errors
    /// The amounts are inconsistent.
    pub fn compute(&self, amounts: &BillAmounts) -> Result<ComputedAid, Fault> {
        amounts.check()?;
        let other_payments = amounts.basic_pay + amounts.critical_pay + amounts.commercial_pay + amounts.hospital_discount;
        let base = (amounts.in_scope - other_payments).max(Decimal::ZERO);
        let deductible = (self.deductible - amounts.deductible_used_ytd).max(Decimal::ZERO);
        let eligible = (base - deductible).max(Decimal::ZERO);
        let raw = self.raw(eligible).round_dp_with_strategy(2, RoundingStrategy::MidpointAwayFromZero);
        let left = self.annual_cap.map(|cap| (cap - amounts.aid_paid_ytd).max(Decimal::ZERO));
        let aid_pay = left.map_or(raw, |left| raw.min(left));
        let personal_pay = amounts.total - other_payments - aid_pay - amounts.special_pay;
        if personal_pay.is_sign_negative() && !personal_pay.is_zero() {
            return Err(Fault::new(BAD_AMOUNT, "the payments by others exceed the bill's total").at_pointer("/input/total"));
        }
        let (deductible_used, capped) = (base.min(deductible), aid_pay < raw);
        Ok(ComputedAid { base, eligible, aid_pay, personal_pay, deductible_used, capped })
    }

    fn raw(&self, eligible: Decimal) -> Decimal {
        let mut from = Decimal::ZERO;
        let mut sum = Decimal::ZERO;
        for Band { to, ratio } in &self.bands {
            let upper = to.map_or(eligible, |to| to.min(eligible));
            sum += (upper - from).max(Decimal::ZERO) * ratio;
            from = to.unwrap_or(eligible);
        }
        sum
    }
}

impl ComputedAid {
    /// Negates all amounts, for a reversal.
    pub fn negated(self) -> Self {
        let negate = |amount: Decimal| if amount.is_zero() { amount } else { -amount };
        Self {
            base: negate(self.base),
            eligible: negate(self.eligible),
            aid_pay: negate(self.aid_pay),
            personal_pay: negate(self.personal_pay),
            deductible_used: negate(self.deductible_used),
            capped: self.capped,
        }
    }
}
