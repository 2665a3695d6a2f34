//! Redacts an office's reason before it is stored, because everyone who may see the figures can read it.

use model::china::codes::CodeLists;
use telemetry::log::redact_numbers;

/// Blanks out personal numbers, such as resident ID and bank card numbers, in the reason that an office typed. Disaster event
/// numbers are similarly long but are kept, because they identify the disaster or report.
pub(super) fn redact_reason(reason: &str) -> String {
    let (mut out, mut rest) = (String::new(), reason.trim());
    while let Some(number) = rest.split(|c: char| !c.is_ascii_digit()).find(|digits| is_event_no(digits))
        && let Some((before, after)) = rest.split_once(number)
    {
        out.push_str(&redact_numbers(before));
        out.push_str(number);
        rest = after;
    }
    out.push_str(&redact_numbers(rest));
    out
}

/// Returns whether the digits form a 22-digit disaster event number: hazard, date, division and serial. No resident ID or card
/// number starts with a hazard code.
fn is_event_no(digits: &str) -> bool {
    digits.len() == 22
        && matches!(&digits[6..8], "19" | "20")
        && CodeLists::embedded().get("hazard_codes").is_some_and(|list| list.find(&digits[..6]).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reason for returning a duplicate must be able to name the original report.
    #[test]
    fn redacts_personal_numbers_but_keeps_event_numbers() {
        let whole = "与0102002017071322017101-220171002000-6重复，见0102002017071322017102，2017-07-13 损失 1,234,567.00 元";
        assert_eq!(redact_reason(whole), whole);
        let mixed = " 220171197001010053 in 0102002017071322017101, 13800001111, 2201711970010100531234 ";
        assert_eq!(redact_reason(mixed), "*** in 0102002017071322017101, ***, ***");
    }
}
