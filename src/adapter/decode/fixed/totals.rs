//! Control totals: the count and the sum that a file says of itself, held against its details.

use rust_decimal::Decimal;

use super::{
    CONTROL_TOTAL, HEADER_MISSING, RECORD_TYPE,
    layout::{Layout, Role},
};
use crate::decode::lines::Line;
use base::error::Fault;

/// The control totals of a file, as its header says and as its details add up.
#[derive(Default)]
pub(super) struct Totals {
    pub(super) details: u64,
    /// Of the amounts without a point, and of those with one.
    sums: [Decimal; 2],
    said_count: Option<String>,
    said_sum: Option<String>,
    headers: u64,
}

impl Totals {
    pub(super) fn add(&mut self, layout: &Layout, line: &Line) -> Result<(), Fault> {
        let Some(record) = layout.record_of(&line.bytes) else { return Ok(()) };
        let text = |name: &Option<String>| name.as_ref().and_then(|name| record.ascii(name, &line.bytes)).map(str::to_owned);
        match record.role {
            Role::Header => {
                self.headers += 1;
                if self.headers > 1 || self.details > 0 {
                    return Err(Fault::new(RECORD_TYPE, "a second header record").expected("one header, in the first line"));
                }
                self.said_count = text(&record.count_field);
                self.said_sum = text(&record.sum_field);
            }
            Role::Detail => {
                self.details += 1;
                // An amount that cannot be read makes the sum differ, which is what it should do.
                let amount = layout.sum_of.as_ref().and_then(|name| record.ascii(name, &line.bytes));
                let sum = &mut self.sums[usize::from(has_point(amount))];
                *sum = sum.saturating_add(amount.and_then(|amount| amount.parse().ok()).unwrap_or_default());
            }
            Role::Trailer => {
                self.said_count = text(&record.count_field).or_else(|| self.said_count.take());
                self.said_sum = text(&record.sum_field).or_else(|| self.said_sum.take());
            }
        }
        Ok(())
    }

    pub(super) fn compare(&self, layout: &Layout) -> Vec<Fault> {
        let mut faults = Vec::new();
        if layout.has(Role::Header) && self.headers == 0 {
            return vec![
                Fault::new(HEADER_MISSING, "the header record is missing").at_row(1).expected("a header in the first line"),
            ];
        }
        let mut check = |name: &Option<String>, said: &Option<String>, real: Decimal| {
            let Some(name) = name else { return };
            if said.as_ref().and_then(|said| said.parse::<Decimal>().ok()) != Some(real) {
                let fault = Fault::new(CONTROL_TOTAL, format!("control field `{name}` is not the total of the details, {real}"));
                faults.push(
                    fault
                        .at_row(1)
                        .at_column(name.clone())
                        .hint("the file is incomplete or changed; ask the sender for it again"),
                );
            }
        };
        // Among whole fen an amount with a point is none.
        let [whole, others] = self.sums;
        let sum = if has_point(self.said_sum.as_deref()) { whole.saturating_add(others) } else { whole };
        for record in &layout.records {
            check(&record.count_field, &self.said_count, self.details.into());
            check(&record.sum_field, &self.said_sum, sum);
        }
        faults
    }
}

fn has_point(amount: Option<&str>) -> bool {
    amount.is_some_and(|amount| amount.contains('.'))
}
