//! Verifies control totals: compares the count and sum that a file declares with its detail records.

use rust_decimal::Decimal;

use super::{
    CONTROL_TOTAL, HEADER_MISSING, RECORD_TYPE,
    layout::{Layout, Role},
};
use crate::lines::Line;
use errors::Fault;

/// The control totals of a file, as declared in its header and trailer and as computed from its details.
#[derive(Default)]
pub(super) struct Totals {
    pub(super) details: u64,
    /// The sums of the amounts without and with a decimal point.
    sums: [Decimal; 2],
    count: DeclaredTotal,
    sum: DeclaredTotal,
    headers: u64,
}

/// The values that the header and the trailer declare for one total.
#[derive(Default)]
struct DeclaredTotal {
    header: Option<String>,
    trailer: Option<String>,
}

impl DeclaredTotal {
    /// Returns the control total (record count or sum) that the file declares. The header's value is used if `role` is the
    /// header and that value is a non-zero number. Otherwise the trailer's is preferred, because some writers know the total
    /// only at the end. Returns `None` if neither declares one.
    fn for_role(&self, role: Role) -> Option<&str> {
        let (header, trailer) = (self.header.as_deref(), self.trailer.as_deref());
        let is_nonzero = header.and_then(|text| text.parse::<Decimal>().ok()).is_some_and(|figure| !figure.is_zero());
        if role == Role::Header && is_nonzero { header } else { trailer.or(header) }
    }
}

impl Totals {
    pub(super) fn add(&mut self, layout: &Layout, line: &Line) -> Result<(), Fault> {
        let Some(record) = layout.record_of(&line.bytes) else { return Ok(()) };
        let text = |name: &Option<String>| name.as_ref().and_then(|name| record.ascii(name, &line.bytes)).map(str::to_owned);
        match record.role {
            Role::Header => {
                self.headers += 1;
                if self.headers > 1 || self.details > 0 {
                    return Err(
                        Fault::new(RECORD_TYPE, "the file has a second header record").expected("one header, in the first line")
                    );
                }
                self.count.header = text(&record.count_field);
                self.sum.header = text(&record.sum_field);
            }
            Role::Detail => {
                self.details += 1;
                // An unparsable amount counts as zero, which intentionally makes the sum differ.
                let amount = layout.sum_of.as_ref().and_then(|name| record.ascii(name, &line.bytes));
                let sum = &mut self.sums[usize::from(has_point(amount))];
                *sum = sum.saturating_add(amount.and_then(|amount| amount.parse().ok()).unwrap_or_default());
            }
            Role::Trailer => {
                self.count.trailer = text(&record.count_field).or_else(|| self.count.trailer.take());
                self.sum.trailer = text(&record.sum_field).or_else(|| self.sum.trailer.take());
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
        let mut check = |name: &Option<String>, declared: Option<&str>, actual: Decimal| {
            let Some(name) = name else { return };
            if declared.and_then(|declared| declared.parse::<Decimal>().ok()) != Some(actual) {
                let fault = Fault::new(
                    CONTROL_TOTAL,
                    format!("control field `{name}` does not match the total of the detail records, {actual}"),
                );
                faults.push(
                    fault
                        .at_row(1)
                        .at_column(name.clone())
                        .hint("the file is incomplete or was modified, ask the sender to resend it"),
                );
            }
        };
        let [whole, with_point] = self.sums;
        for record in &layout.records {
            check(&record.count_field, self.count.for_role(record.role), self.details.into());
            let declared = self.sum.for_role(record.role);
            // If the total is in whole fen, amounts with a decimal point are invalid and do not count.
            check(&record.sum_field, declared, if has_point(declared) { whole.saturating_add(with_point) } else { whole });
        }
        faults
    }
}

fn has_point(amount: Option<&str>) -> bool {
    amount.is_some_and(|amount| amount.contains('.'))
}
