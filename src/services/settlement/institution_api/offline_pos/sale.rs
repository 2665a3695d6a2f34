//! Parses one offline sale as a terminal reports it.

use rust_decimal::Decimal;
use serde_json::{Map, Value, json};
use time::{Date, OffsetDateTime, format_description::well_known::Rfc3339};

use crate::{
    BAD_DAY,
    amount_value::amount,
    amounts::BillAmounts,
    eligibility::normalize_id_number,
    processing::{
        fen,
        request::{invalid_field, text},
    },
};
use errors::Fault;
use model::{china::keyed_hash::KeyedHash, clock};

/// Milliseconds by which a terminal's clock may be ahead.
const MAX_CLOCK_SKEW_MS: i64 = 300_000;

/// A validated offline sale.
#[derive(Debug, Clone)]
pub(super) struct OfflineSale {
    pub seq: i64,
    pub number: String,
    pub sold_at: i64,
    pub sold_on: Date,
    pub amounts: BillAmounts,
    /// The aid that the pharmacy granted, in fen.
    pub given: i64,
    /// Keyed hash of the sale's content.
    pub content: String,
}

impl OfflineSale {
    /// Parses and validates one offline sale from a pharmacy terminal. `received_at` is when its batch arrived, in Unix
    /// milliseconds.
    ///
    /// # Errors
    /// The first invalid field, with its JSON pointer.
    pub(super) fn read(sale: &Value, hash: &KeyedHash, received_at: i64) -> Result<Self, Fault> {
        let sale = sale.as_object().ok_or_else(|| invalid_field("", "an object"))?;
        let seq = sale.get("seq").and_then(Value::as_i64).filter(|seq| *seq > 0);
        let seq = seq.ok_or_else(|| invalid_field("seq", "the terminal's sequence number for the sale, starting at 1"))?;
        let moment = moment(sale, received_at)?;
        let amounts = BillAmounts::of_bill(sale, &["seq", "sold_at", "id_number", "name", "aid_pay", "personal_pay"])?;
        let given = given(sale, &amounts)?;
        let number = normalize_id_number(&text(sale, "id_number")?)?;
        let sold_at = clock::millis_of(moment);
        let sale = Self { seq, number, sold_at, sold_on: clock::in_china(moment).date(), amounts, given, content: String::new() };
        Ok(Self { content: sale.hashed(&sale.amounts, hash), ..sale })
    }

    /// Returns whether the `stored` content hash of an earlier upload matches this sale. An omitted amount (`0`) and `0.00`
    /// hash differently, so both spellings are tried for each optional amount that is zero.
    pub(super) fn matches_hash(&self, stored: &str, hash: &KeyedHash) -> bool {
        let spelled = |stated: u32| {
            let mut amounts = self.amounts.clone();
            let BillAmounts { basic_pay, critical_pay, commercial_pay, hospital_discount, special_pay, .. } = &mut amounts;
            for (bit, paid) in [basic_pay, critical_pay, commercial_pay, hospital_discount, special_pay].into_iter().enumerate() {
                if paid.is_zero() {
                    *paid = if stated & (1 << bit) == 0 { Decimal::ZERO } else { Decimal::new(0, 2) };
                }
            }
            amounts
        };
        self.content == stored || (0..32).any(|stated| self.hashed(&spelled(stated), hash) == stored)
    }

    fn hashed(&self, amounts: &BillAmounts, hash: &KeyedHash) -> String {
        hash.hex(&json!([self.seq, self.number, self.sold_at, self.given, hashed_text(amounts)]).to_string())
    }
}

/// Returns the amounts as they enter a sale's request hash. The hash is stored, so this text must never change.
fn hashed_text(amounts: &BillAmounts) -> String {
    let fields = [
        ("total", amounts.total),
        ("in_scope", amounts.in_scope),
        ("basic_pay", amounts.basic_pay),
        ("critical_pay", amounts.critical_pay),
        ("commercial_pay", amounts.commercial_pay),
        ("hospital_discount", amounts.hospital_discount),
        ("special_pay", amounts.special_pay),
        ("aid_paid_ytd", amounts.aid_paid_ytd),
        ("deductible_used_ytd", amounts.deductible_used_ytd),
    ];
    format!("Amounts {{ {} }}", fields.map(|(name, amount)| format!("{name}: {amount}")).join(", "))
}

fn moment(sale: &Map<String, Value>, received_at: i64) -> Result<OffsetDateTime, Fault> {
    let moment = OffsetDateTime::parse(&text(sale, "sold_at")?, &Rfc3339);
    let moment = moment.map_err(|_| invalid_field("sold_at", "a timestamp such as 2017-07-03T09:00:00+08:00"))?;
    if moment.unix_timestamp() * 1000 > received_at + MAX_CLOCK_SKEW_MS {
        return Err(Fault::new(BAD_DAY, "the sale is dated in the future")
            .at_pointer("/sold_at")
            .hint("correct the terminal's clock"));
    }
    Ok(moment)
}

/// Parses and validates the aid that the pharmacy granted, and returns it in fen.
fn given(sale: &Map<String, Value>, bill: &BillAmounts) -> Result<i64, Fault> {
    let given = amount(sale.get("aid_pay").unwrap_or(&Value::Null), "/aid_pay", false)?;
    let other_payments = bill.basic_pay + bill.critical_pay + bill.commercial_pay + bill.hospital_discount;
    let limit = bill.in_scope.min(bill.total - bill.special_pay) - other_payments;
    if given > Decimal::ZERO && given <= limit {
        return Ok(fen(given));
    }
    Err(invalid_field(
        "aid_pay",
        "the aid that the pharmacy granted: more than 0, and at most the in-scope amount that no other payer covered",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sale that was stored by version 0.2 must be recognised when the pharmacy sends it again.
    #[test]
    fn the_hashed_text_is_that_of_format_2() {
        let amounts = BillAmounts { total: "80.50".parse().unwrap(), in_scope: 70.into(), ..BillAmounts::default() };
        assert_eq!(
            hashed_text(&amounts),
            "Amounts { total: 80.50, in_scope: 70, basic_pay: 0, critical_pay: 0, commercial_pay: 0, hospital_discount: 0, \
             special_pay: 0, aid_paid_ytd: 0, deductible_used_ytd: 0 }"
        );
    }

    /// A retry may write 0 for an amount that the first attempt omitted.
    #[test]
    fn an_omitted_amount_matches_zero_in_a_retry() {
        let hash = KeyedHash::new(&[7; 32]);
        let with = |field: &str, paid: Value| {
            let mut sale = json!({ "seq": 1, "sold_at": "2017-07-03T09:00:00+08:00", "id_number": "220171197001010053",
                "total": 80, "in_scope": 80, "aid_pay": 10 });
            sale[field] = paid;
            OfflineSale::read(&sale, &hash, clock::millis()).unwrap()
        };
        let same = [with("total", json!("80.00")), with("basic_pay", json!(0)), with("special_pay", json!("0.00"))];
        for sale in &same {
            assert!(same.iter().all(|first| sale.matches_hash(&first.content, &hash)));
            assert!(!sale.matches_hash(&with("basic_pay", json!(1)).content, &hash));
        }
    }
}
