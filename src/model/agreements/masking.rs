//! The forms in which a field is disclosed to a partner ([`Form`]): plain, screened, masked, hashed, encrypted or coarse.

use std::fmt;

use serde_json::Value;
use time::Date;

use super::{keys::PartnerKeys, screen};
use crate::{clock, event::DeliveryId};

/// The form of a delivered field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Form {
    /// Unchanged.
    Plain,
    /// Unchanged, unless it contains an ID or mobile number. Then it is hashed.
    Screened,
    /// Partly hidden, but recognisable: `张*`, `220171********0053`, the last four digits of an account.
    Masked,
    /// HMAC-SHA256 with the partner's own key, 64 hex digits; the same value gives the same hash in every field.
    Hashed,
    /// AES-256-GCM or SM4-GCM with the partner's data key, base64 of nonce, ciphertext and tag.
    Encrypted,
    /// Generalised to an age band, a county, a month or an amount band.
    Coarse,
}

impl Form {
    /// Every form, in the order of the documentation.
    pub const ALL: [Self; 6] = [Self::Plain, Self::Screened, Self::Masked, Self::Hashed, Self::Encrypted, Self::Coarse];

    /// Returns the form's name as written in partner files.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Screened => "screened",
            Self::Masked => "masked",
            Self::Hashed => "hashed",
            Self::Encrypted => "encrypted",
            Self::Coarse => "coarse",
        }
    }

    /// Returns whether the partner can read an ordinary value in full. It can decrypt an encrypted value with its data key.
    pub fn is_readable(self) -> bool {
        matches!(self, Self::Plain | Self::Screened | Self::Encrypted)
    }

    /// Parses a disclosure form's name, such as `masked`. Returns `None` for an unknown name.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|form| form.as_str() == text)
    }
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The inputs, besides the value, that are needed to apply a form.
pub(super) struct MaskingContext<'a> {
    pub keys: &'a PartnerKeys,
    pub delivery: &'a DeliveryId,
    pub today: Date,
}

/// The type of a field, inferred from its name. Determines how it is masked and generalised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FieldKind {
    Name,
    Account,
    Phone,
    Number,
    BirthDate,
    Other,
}

impl FieldKind {
    /// Infers a field's type, such as name or phone number, from the last segment of its dotted name.
    pub fn of(path: &str) -> Self {
        let field = path.rsplit('.').next().unwrap_or(path);
        let has = |parts: &[&str]| parts.iter().any(|part| field.contains(part));
        if has(&["account_no", "account_number", "card"]) {
            Self::Account
        } else if has(&["mobile", "phone", "telephone"]) {
            Self::Phone
        } else if has(&["birth_date", "birthday"]) {
            Self::BirthDate
        } else if field == "name" || field.ends_with("_name") {
            Self::Name
        } else if has(&["id_number", "number", "certificate"]) || field.ends_with("_no") {
            Self::Number
        } else {
            Self::Other
        }
    }
}

/// Converts the scalar value of the field `path` to a disclosure form, such as masked or hashed. Returns `None` if that is
/// impossible, and the value is then withheld.
pub(super) fn apply(form: Form, kind: FieldKind, path: &str, value: &Value, context: &MaskingContext<'_>) -> Option<Value> {
    match form {
        Form::Plain => Some(value.clone()),
        Form::Screened => Some(value.as_str().map_or_else(|| value.clone(), |text| screen::screened(text, context.keys).into())),
        // Null is not secret, and hashed nulls would produce false joins.
        _ if value.is_null() => Some(Value::Null),
        Form::Masked => Some(value.as_str().map_or_else(|| hidden().into(), |text| mask(kind, text).into())),
        Form::Hashed => Some(context.keys.hash(&plain_text(value)).into()),
        Form::Encrypted => {
            let aad = format!("{}/{path}", context.delivery);
            context.keys.encrypt(&aad, &plain_text(value)).map(Value::String)
        }
        Form::Coarse => value.as_str().and_then(|text| coarse(kind, text, context.today)).map(Value::String),
    }
}

/// Returns whether `value` has the shape that [`apply`] gives a value in the disclosure `form`, such as 64 hex digits for
/// `hashed`. The shape must be checked because events queued for a partner do not record which forms were applied.
pub(super) fn looks_like(form: Form, kind: FieldKind, value: &Value) -> bool {
    let Some(text) = value.as_str() else { return matches!(form, Form::Plain | Form::Screened) || value.is_null() };
    let all_bytes = |predicate: &dyn Fn(u8) -> bool| text.bytes().all(predicate);
    let is_hex = || all_bytes(&|byte| byte.is_ascii_hexdigit());
    match form {
        Form::Plain => true,
        Form::Screened => !screen::contains_personal_number(text),
        Form::Masked => mask(kind, text) == text || mask(kind, &text.replace('*', "0")) == text,
        Form::Hashed => text.len() == 64 && is_hex(),
        // The nonce and tag alone need 40 characters.
        Form::Encrypted => {
            text.len() >= 40 && all_bytes(&|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte)) && !is_hex()
        }
        Form::Coarse => match text.bytes().filter(|byte| !byte.is_ascii_digit()).collect::<Vec<_>>()[..] {
            [] => text.len() == 12 && text.ends_with("000000"),
            [b'-' | b'+' | b'<'] => true,
            _ => false,
        },
    }
}

/// Returns a string's content, or any other value as JSON.
fn plain_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Returns a fixed number of stars, so that the length of the value is hidden too.
fn hidden() -> String {
    "***".to_owned()
}

/// Masks a value according to its field type. Never shows more than two thirds of the characters.
pub(super) fn mask(kind: FieldKind, text: &str) -> String {
    match kind {
        FieldKind::Name => mask_middle(text, 1, 0, text.chars().count().saturating_sub(1).clamp(1, 3)),
        FieldKind::Account => mask_middle(text, 0, 4, 4),
        FieldKind::Phone => mask_middle(text, 3, 4, text.chars().count().saturating_sub(7)),
        // A 15-digit number has no check digit, so its last four digits overlap the birth date.
        FieldKind::Number if text.chars().count() == 15 => mask_middle(text, 6, 3, 6),
        FieldKind::Number if text.chars().count() > 15 => mask_middle(text, 6, 4, text.chars().count() - 10),
        FieldKind::Number => mask_middle(text, 0, 4, 4),
        FieldKind::BirthDate => hidden(),
        FieldKind::Other if is_resident_id(text) => mask_middle(text, 6, 4, 8),
        FieldKind::Other => hidden(),
    }
}

/// Keeps `head` leading and `tail` trailing characters around stars. Returns only stars if that would show more than two
/// thirds.
fn mask_middle(text: &str, head: usize, tail: usize, stars: usize) -> String {
    let chars: Vec<char> = text.chars().collect();
    if (head + tail) * 3 > chars.len() * 2 {
        return hidden();
    }
    let stars = std::iter::repeat_n('*', stars);
    chars[..head].iter().copied().chain(stars).chain(chars[chars.len() - tail..].iter().copied()).collect()
}

/// Returns whether the text has the shape of a resident ID number (GB 11643): seventeen digits, then a digit or X.
fn is_resident_id(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.len() == 18 && bytes[..17].iter().all(u8::is_ascii_digit) && (bytes[17].is_ascii_digit() || bytes[17] | 32 == b'x')
}

fn coarse(kind: FieldKind, text: &str, today: Date) -> Option<String> {
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if digits && text.len() == 12 {
        return Some(format!("{}000000", &text[..6]));
    }
    if let Some(day) = text.get(..10).and_then(clock::parse_day) {
        return Some(if kind == FieldKind::BirthDate { age_band(day, today) } else { text[..7].to_owned() });
    }
    money_band(text)
}

/// Returns a ten-year age band. All ages from 90 share one band, because narrower bands would identify individuals.
fn age_band(birth: Date, today: Date) -> String {
    let had_birthday = (today.month() as u8, today.day()) >= (birth.month() as u8, birth.day());
    let age = (today.year() - birth.year() - i32::from(!had_birthday)).max(0);
    let from = age / 10 * 10;
    if from >= 90 { "90+".to_owned() } else { format!("{from}-{}", from + 9) }
}

/// Returns the band `from-to`, in yuan, for an amount with two decimals, or `None` for other text. The upper bound is excluded.
/// The bounds are 0, then 1, 2 and 5 times each power of ten from 100.
fn money_band(text: &str) -> Option<String> {
    let (whole, cents) = text.split_once('.')?;
    let negative = whole.starts_with('-');
    let whole = whole.trim_start_matches('-');
    let shaped = cents.len() == 2 && cents.bytes().chain(whole.bytes()).all(|byte| byte.is_ascii_digit());
    let yuan: u64 = whole.parse().ok().filter(|_| shaped && whole.len() <= 10)?;
    if negative {
        return Some("<0".to_owned());
    }
    let mut from = 0;
    for to in band_bounds() {
        if yuan < to {
            return Some(format!("{from}-{to}"));
        }
        from = to;
    }
    Some(format!("{from}+"))
}

fn band_bounds() -> impl Iterator<Item = u64> {
    (2..8).flat_map(|power| [1, 2, 5].map(|step| step * 10_u64.pow(power)))
}

/// Returns whether `value`, from an event already built for a partner, could have been produced by disclosing `field` in
/// `form`.
pub fn may_be_made_in(form: Form, field: &str, value: &Value) -> bool {
    let is_in = |form: Form| value.is_string() && looks_like(form, FieldKind::of(field), value);
    match form {
        Form::Plain => !(is_in(Form::Hashed) || is_in(Form::Masked) && value.as_str().is_some_and(|text| text.contains('*'))),
        Form::Screened => {
            looks_like(form, FieldKind::of(field), value) && (is_in(Form::Hashed) || may_be_made_in(Form::Plain, field, value))
        }
        form => looks_like(form, FieldKind::of(field), value),
    }
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    #[test]
    fn masks_each_field_type() {
        for (field, text, expected) in [
            ("payee_name", "张三", "张*"),
            ("name", "欧阳娜娜", "欧***"),
            ("name", "王", "***"),
            ("id_number", "220171197001010053", "220171********0053"),
            ("id_number", "220171700101005", "220171******005"),
            ("members.id_number", "22017119700101005X", "220171********005X"),
            ("account_no", "6217000010001234567", "****4567"),
            ("account_no", "1234", "***"),
            ("account_no", "12345", "***"),
            ("mobile", "1380431000", "***"),
            ("mobile", "13804310000", "138****0000"),
            ("case_no", "A1234567", "****4567"),
            ("address", "吉林省长春市朝阳区某路1号", "***"),
            ("note", "220171197001010053", "220171********0053"),
            ("birth_date", "1970-01-01", "***"),
        ] {
            assert_eq!(mask(FieldKind::of(field), text), expected, "{field} {text}");
        }
    }

    #[test]
    fn generalises_dates_divisions_and_amounts() {
        let today = date!(2017 - 07 - 03);
        for (field, text, expected) in [
            ("birth_date", "1970-01-01", Some("40-49")),
            ("birth_date", "1987-07-03", Some("30-39")),
            ("birth_date", "1987-07-04", Some("20-29")),
            ("birth_date", "1920-07-04", Some("90+")),
            ("birth_date", "2018-01-01", Some("0-9")),
            ("decision_date", "2017-07-03", Some("2017-07")),
            ("occurred_at", "2017-07-03T09:00:00+08:00", Some("2017-07")),
            ("division_code", "220102003001", Some("220102000000")),
            ("amount", "480.00", Some("200-500")),
            ("amount", "0.00", Some("0-100")),
            ("amount", "500.00", Some("500-1000")),
            ("amount", "-3.00", Some("<0")),
            ("amount", "9999999999.99", Some("50000000+")),
            ("amount", "480", None),
            ("name", "张三", None),
        ] {
            assert_eq!(coarse(FieldKind::of(field), text, today).as_deref(), expected, "{field} {text}");
        }
    }
}
