//! Parses amounts of money into yuan strings with two decimals, without floating-point arithmetic.

use rust_decimal::Decimal;

use super::{InvalidValue, text};
use errors::Code;

/// An amount of money has a wrong form, more than two decimals, or too many digits.
pub const MONEY: Code = Code::new(3106);

/// The exclusive upper limit of an amount, 10^10: canonical records allow ten digits before the point.
const LIMIT: Decimal = Decimal::from_parts(1_410_065_408, 2, 0, false, 0);
/// A difference below this, 10^-8 yuan, comes from binary arithmetic: 1130.45 - 1122.35 is 8.10000000000014 in a spreadsheet.
const FLOAT_NOISE: Decimal = Decimal::from_parts(1, 0, 0, false, 8);
/// The maximum length of an amount string. Longer input is rejected.
const MAX_LENGTH: usize = 40;

/// Converts whole fen (hundredths of a yuan) to yuan: `48000` becomes `480.00`.
pub fn fen(value: &str) -> Result<String, InvalidValue> {
    const EXPECTED: &str = "a whole number of fen, such as 48000";
    let digits = figure(value);
    let unsigned = digits.strip_prefix(['-', '+']).unwrap_or(&digits);
    if unsigned.is_empty() || !unsigned.bytes().all(|c| c.is_ascii_digit()) {
        return Err(InvalidValue::new(MONEY, "the amount is not a whole number of fen", EXPECTED));
    }
    let fen: i64 = digits.parse().map_err(|_| InvalidValue::new(MONEY, "the amount has too many digits", EXPECTED))?;
    render(Decimal::new(fen, 2), EXPECTED)
}

/// Normalises an amount in yuan, such as `480`, `1,480.5`, `￥480.00`, `480元` or `.5`.
///
/// Decimals beyond the second must be zeros. Commas must separate thousands, because `12,50` could be 12.50 or a typo.
pub fn yuan(value: &str) -> Result<String, InvalidValue> {
    const EXPECTED: &str = "an amount in yuan with at most two decimals, such as 480.00";
    let mut digits = figure(value.trim().trim_end_matches(['元', '¥', '￥']));
    if let Some(index) = digits.find(['¥', '￥']).filter(|index| matches!(&digits[..*index], "" | "-" | "+")) {
        digits = format!("{}{}", &digits[..index], digits[index..].trim_start_matches(['¥', '￥', ' ']));
    }
    // The value was printed with a format mask such as `9999,999.99` or `0,000.00`.
    let is_masked = digits.contains(',') && digits.contains('.');
    // In a value with decimals, spaces separate thousands unless commas already do: `1,200 300.00` is two amounts.
    if !is_masked && digits.split_once('.').is_some_and(|(whole, _)| whole.contains(' ')) {
        digits = digits.replace(' ', ",");
    }
    if !has_valid_grouping(&digits, is_masked) {
        return Err(InvalidValue::new(MONEY, "the amount has a comma that is not a thousands separator", EXPECTED));
    }
    digits.retain(|c| c != ',');
    let unsigned = digits.strip_prefix(['-', '+']).unwrap_or(&digits);
    let is_well_formed =
        unsigned.contains(|c: char| c.is_ascii_digit()) && unsigned.bytes().all(|c| c.is_ascii_digit() || c == b'.');
    let amount: Decimal = is_well_formed
        .then_some(&digits)
        .and_then(|digits| digits.parse().ok())
        .ok_or_else(|| InvalidValue::new(MONEY, "the amount is not a decimal number", EXPECTED))?;
    let rounded = amount.round_dp(2);
    if (amount - rounded).abs() >= FLOAT_NOISE {
        let expected = "at most two decimals. A spreadsheet cell may hold more than it shows: put ROUND(…, 2) around its formula";
        return Err(InvalidValue::new(MONEY, "the amount has more than two decimals", expected));
    }
    render(rounded, EXPECTED)
}

/// Prepares an amount of money for parsing: converts it to half-width, expands lossless scientific notation and removes spaces.
/// Spaces between two numbers stay, because `300 200` and `300, 200` may be two amounts in one cell. Overlong input gives an
/// empty string.
fn figure(value: &str) -> String {
    let mut figure = String::new();
    let mut gap = None;
    for c in value.trim().chars().map(text::half_width) {
        if figure.len() > MAX_LENGTH {
            if c == '0' && figure.contains('.') {
                continue;
            }
            // Truncating the value would give a different amount.
            return String::new();
        }
        if c.is_whitespace() {
            gap = Some(if c.is_control() || gap.is_some() { '\n' } else { ' ' });
            continue;
        }
        // One space next to the point is a typo, but a line break or a tab is not.
        let is_wide = gap == Some('\n');
        let joins = |c: char| c.is_ascii_digit() || c == ',' || (is_wide && c == '.');
        let is_apart = joins(c) && figure.ends_with(joins);
        figure.extend(gap.take().filter(|_| is_apart));
        figure.push(c);
    }
    expand_exponent(&figure).unwrap_or(figure)
}

/// Expands the lossless scientific notations of Java: a `double` of ten million or more (`1.0E7`) and a zero `BigDecimal`
/// (`0E-8`).
///
/// Other exponents return `None`. Spreadsheets and FoxPro round to `1.23E+07` and `1.2E+7`, and `48E0` is a typo.
fn expand_exponent(figure: &str) -> Option<String> {
    let are_digits =
        |text: &str, max_length: usize| (1..=max_length).contains(&text.len()) && text.bytes().all(|c| c.is_ascii_digit());
    let (digits, power) = figure.strip_prefix('-').unwrap_or(figure).split_once('E')?;
    let is_exact = match digits.split_once('.') {
        Some((whole, rest)) => are_digits(whole, 1) && whole != "0" && are_digits(rest, 16) && matches!(power, "7" | "8" | "9"),
        None => digits == "0" && power.strip_prefix('-').is_some_and(|scale| are_digits(scale, 2)),
    };
    if is_exact { Decimal::from_scientific(figure).ok().map(|amount| amount.normalize().to_string()) } else { None }
}

/// Returns whether all commas in an amount are valid thousands separators. `1200,300` fails because it may be two amounts, and
/// `0,500` because it may be a half. `is_masked` means that a number format such as `9999,999.99` printed the amount, and
/// allows any first group.
fn has_valid_grouping(digits: &str, is_masked: bool) -> bool {
    let whole = digits.split('.').next().unwrap_or_default();
    let leads = |first: &str| !first.is_empty() && (is_masked || (first != "0" && first.trim_start_matches('0').len() <= 3));
    let grouped = whole
        .split_once(',')
        .is_none_or(|(first, rest)| leads(first.trim_start_matches(['-', '+'])) && rest.split(',').all(|group| group.len() == 3));
    grouped && !digits[whole.len()..].contains(',')
}

fn render(amount: Decimal, expected: &'static str) -> Result<String, InvalidValue> {
    if amount.abs() >= LIMIT {
        return Err(InvalidValue::new(MONEY, "the amount has too many digits", expected));
    }
    // Avoid `-0.00`, which does not match the money schema in all readers.
    let amount = if amount.is_zero() { Decimal::ZERO } else { amount };
    Ok(format!("{amount:.2}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn converts_fen_to_yuan() {
        for (from, to) in [
            ("48000", "480.00"),
            ("0000000005", "0.05"),
            ("-150", "-1.50"),
            (" 7 ", "0.07"),
            ("-0", "0.00"),
            ("4.8E7", "480000.00"),
            ("999999999999", "9999999999.99"),
        ] {
            assert_eq!(fen(from).unwrap(), to);
        }
        for bad in ["", "1.5", "4a", "300 200", "-", "--1", "1000000000000", &"9".repeat(10_000)] {
            assert!(fen(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn normalises_yuan_amounts() {
        for (from, to) in [
            ("480", "480.00"),
            ("480.5", "480.50"),
            ("1,480.5000", "1480.50"),
            ("￥480.00", "480.00"),
            ("４８０元", "480.00"),
            ("-0.005000e", ""),
            ("-12.30", "-12.30"),
            ("-001,480.00", "-1480.00"),
            ("1,200", "1200.00"),
            ("0001,200", "1200.00"),
            ("0,480.00", "480.00"),
            ("1200,300.00", "1200300.00"),
            ("480.00￥", "480.00"),
            ("480.500000000000000000000000000000000000000000000", "480.50"),
            (".00", "0.00"),
            ("0E-8", "0.00"),
            ("0E-10", "0.00"),
            ("-1.23456789E7", "-12345678.90"),
            ("-.5", "-0.50"),
            ("- ¥ 480 元", "-480.00"),
            ("¥-480", "-480.00"),
            ("1\u{a0}480.00", "1480.00"),
            ("1,480. 50", "1480.50"),
        ] {
            if to.is_empty() {
                assert!(yuan(from).is_err());
            } else {
                assert_eq!(yuan(from).unwrap(), to);
            }
        }
    }

    #[test]
    fn rejects_malformed_yuan_amounts() {
        for bad in [
            "",
            "0.001",
            "1e3",
            "1.23E+07",
            "1.2E+7",
            "48E0",
            "1E+400",
            "1E-3",
            "E7",
            "NaN",
            ".",
            "12.3.4",
            "12345678901",
            "0x10",
            "12,50",
            "1,2345",
            "1.2,3",
            ",480",
            "480,",
            "300 200",
            "300\n200.00",
            "300元 50元",
            "12元5",
            "300¥200",
            "3￥200",
            "1200,300",
            "1200 300.00",
            "0,500",
            &format!("{:0>42}", 480),
            &"1".repeat(1_000_000),
        ] {
            assert!(yuan(bad).is_err(), "{bad}");
        }
    }

    /// `300, 200` must not be read as 300,200 yuan.
    #[test]
    fn two_amounts_never_become_one() {
        for two in ["1, 200", "1 ,200", "300， 200", "300, 200.00", "300,\n200", "300\t200.00", "300\n.5", "1,200 300.00"] {
            assert!(yuan(two).is_err(), "{two}");
        }
    }

    #[test]
    fn the_limit_is_ten_digits() {
        assert_eq!(LIMIT.to_string(), "10000000000");
    }
}
