//! Uploads the itemized expense lines of a settlement, in one or more chunks. They must add up to its total exactly.

use rust_decimal::Decimal;
use serde_json::{Map, Value, json};

use super::{Caller, InstitutionApi};
use crate::{
    LINES, MISSING,
    amount_value::amount,
    processing::{
        Error, fen,
        request::{invalid_field, ordinal, text},
        yuan,
    },
    repository::visits::{self, ExpenseChunk, ExpenseTotals},
};
use errors::Fault;

/// Maximum number of lines in one upload.
const MAX_LINES: usize = 5_000;

impl InstitutionApi {
    pub(super) async fn upload(&self, caller: &Caller, params: &Map<String, Value>) -> Result<Value, Error> {
        let settlement = self.find_own_settlement(caller, params, "settle_no").await?;
        if settlement.status == "REVERSED" || !settlement.reverses.is_empty() {
            return Err(Fault::new(LINES, "the settlement was reversed").at_pointer("/settle_no").into());
        }
        let first = ordinal(params, "first")?;
        let more =
            matches!(params.get("more"), Some(Value::Bool(true))) || params.get("more").and_then(Value::as_str) == Some("true");
        let lines = params.get("lines").and_then(Value::as_array).filter(|lines| (1..=MAX_LINES).contains(&lines.len()));
        let lines = lines.ok_or_else(|| {
            Fault::new(MISSING, "the lines are missing or exceed the limit")
                .at_pointer("/lines")
                .expected(format!("1 to {MAX_LINES} lines"))
        })?;
        let mut sum = Decimal::ZERO;
        for (index, line) in lines.iter().enumerate() {
            sum += amount_of(line, index)?;
        }
        let count = i64::try_from(lines.len()).unwrap_or(i64::MAX);
        let body = self.settlements.keys.seal(Value::Array(lines.clone()).to_string().as_bytes());
        let mut tx = self.settlements.store.begin().await?;
        // Without the lock, two concurrent uploads would not see each other's chunks.
        tx.lock_named(&format!("expenses of {}", settlement.settle_no)).await?;
        let number = settlement.settle_no.as_str();
        let chunk = ExpenseChunk { settle_no: number, first, lines: count, amount: fen(sum), body, is_final: !more };
        let ExpenseTotals { lines: stored_lines, amount: stored_sum } = visits::save_expense_chunk(&mut tx, chunk).await?;
        let total = format!("{:.2}", yuan(stored_sum));
        if !more && stored_lines != first - 1 + count {
            let fault = Fault::new(LINES, "chunks of lines are missing or overlap").at_pointer("/first");
            return Err(fault.hint("upload every chunk, with `first` set to the number of its first line").into());
        }
        if !more && total != settlement.total {
            let fault = Fault::new(LINES, format!("the lines add up to {total}")).at_pointer("/lines");
            return Err(fault.expected(format!("the total of the settlement, {}", settlement.total)).into());
        }
        tx.commit().await?;
        Ok(json!({ "settle_no": number, "lines": stored_lines, "sum": total, "total": settlement.total, "complete": !more }))
    }
}

/// Validates one itemized line of a medical bill and returns its amount in yuan. `index` is its position in the upload, for the
/// error's JSON pointer.
fn amount_of(line: &Value, index: usize) -> Result<Decimal, Fault> {
    let at = |mut fault: Fault| {
        let field = fault.place.pointer.take().unwrap_or_default();
        fault.at_pointer(format!("/lines/{index}{field}"))
    };
    let line = line.as_object().ok_or_else(|| at(invalid_field("", "an object")))?;
    text(line, "code").map_err(at)?;
    let named =
        line.get("name").and_then(Value::as_str).is_some_and(|name| !name.trim().is_empty() && name.chars().count() <= 200);
    if !named {
        return Err(at(invalid_field("name", "1 to 200 characters")));
    }
    let (qty, price) = (decimal(line, "qty").map_err(at)?, decimal(line, "price").map_err(at)?);
    let (line_amount, in_scope) = (fen_exact(line, "amount").map_err(at)?, fen_exact(line, "in_scope").map_err(at)?);
    // Allow a difference of one fen, because the unit price is rounded.
    let differs = qty.checked_mul(price).is_none_or(|product| (product - line_amount).abs() > Decimal::new(1, 2));
    if differs {
        return Err(at(Fault::new(LINES, "quantity times price does not equal the amount").at_pointer("/amount")));
    }
    if in_scope.abs() > line_amount.abs() || (in_scope * line_amount).is_sign_negative() && !in_scope.is_zero() {
        return Err(at(Fault::new(LINES, "the in-scope amount exceeds the line's amount").at_pointer("/in_scope")));
    }
    Ok(line_amount)
}

/// Parses a quantity or price with up to six decimals, tolerating floating-point noise.
fn decimal(line: &Map<String, Value>, field: &str) -> Result<Decimal, Fault> {
    let text = match line.get(field) {
        Some(Value::String(text)) => text.trim().to_owned(),
        Some(Value::Number(number)) => number.to_string(),
        _ => return Err(invalid_field(field, "a decimal number")),
    };
    let number = text.parse::<Decimal>().or_else(|_| Decimal::from_scientific(&text)).ok();
    let fits = |number: &Decimal| {
        number.abs() < Decimal::from(10_000_000_000_i64) && (*number - number.round_dp(6)).abs() < Decimal::new(1, 9)
    };
    number
        .filter(fits)
        .map(|number| number.round_dp(6))
        .ok_or_else(|| invalid_field(field, "a decimal number with up to six decimals"))
}

fn fen_exact(line: &Map<String, Value>, field: &str) -> Result<Decimal, Fault> {
    amount(line.get(field).unwrap_or(&Value::Null), &format!("/{field}"), false)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In SOAP every amount is a string, often printed from a float.
    #[test]
    fn accepts_float_noise_but_rejects_fractions_of_a_fen() {
        let line = |price: &str, amount: &str| {
            let line = json!({ "code": "a", "name": "a", "qty": "1", "price": price, "amount": amount, "in_scope": "1.1368683772161603E-13" });
            amount_of(&line, 0).ok().map(|amount| format!("{amount:.2}"))
        };
        for (printed, meant) in [("1234.5600000000002", "1234.56"), ("1000.0999999999999", "1000.10"), ("1.0E7", "10000000.00")] {
            assert_eq!(line(printed, printed).as_deref(), Some(meant));
        }
        for (price, amount) in [("1.005", "1.005"), ("1", "1.00001"), ("1", "NaN"), ("1", "1e400"), ("1.0000001", "1")] {
            assert_eq!(line(price, amount), None, "{price} {amount}");
        }
    }
}
