//! Masks record values for users who have not given a reason to see them. Values that cannot be personal data are shown, and
//! all others are replaced by a placeholder.
//!
//! A field may contain the wrong data, such as a name in place of a division. A low sensitivity in the schema is therefore
//! not enough. The value must also have a restricted form: a code, an amount, a date or a small number.

use serde_json::Value;

use super::{access::is_personal, i18n::Lang};
use model::{
    china::{codes, key::without_birth_date, resident_id::has_identity_number},
    schema::{DatasetSchema, Field, Kind},
};

/// The placeholder for a masked value.
pub(super) const MASK: &str = "***";

/// The highest sensitivity level that is shown unmasked (internal).
const MAX_SHOWN_SENSITIVITY: u8 = 1;

/// Formats a record's field value for display, masked by default. The value is shown only if `schema` defines the field and the
/// value is harmless, such as a low-sensitivity code, date or amount. `pointer` is the field's JSON pointer, with `*` for list
/// items.
pub(super) fn value(lang: Lang, schema: Option<&DatasetSchema>, pointer: &str, value: &Value) -> String {
    let text = match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let field = schema.and_then(|schema| schema.fields.iter().find(|field| field.pointer == pointer));
    if let (Value::Bool(is), Some(_)) = (value, field.filter(|field| is_shown(field, &text))) {
        return lang.t(if *is { "是" } else { "否" }, &text).to_owned();
    }
    if let Some(field) = field.filter(|field| is_shown(field, &text)) {
        return code_name(lang, &field.kind, without_birth_date(&text));
    }
    MASK.to_owned()
}

/// Returns whether a field's value may be shown unmasked: low-sensitivity codes, dates and booleans, amounts and measures, and
/// case and document numbers. Bank balances are more sensitive than other amounts and stay masked.
fn is_shown(field: &Field, text: &str) -> bool {
    let figure = matches!(field.kind, Kind::Money | Kind::Integer | Kind::Number);
    // Exclude phone numbers, which are longer and have no decimals.
    let measure = figure && field.sensitivity <= MAX_SHOWN_SENSITIVITY + 1 && (text.len() <= 9 || text.contains('.'));
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let number = field.sensitivity <= MAX_SHOWN_SENSITIVITY
        && matches!(field.kind, Kind::String)
        && field.pointer.ends_with("_no")
        && text.len() <= 40
        && text.chars().all(plain)
        && !is_personal(text)
        && !has_identity_number(text);
    number || (field.sensitivity <= MAX_SHOWN_SENSITIVITY || measure) && has_restricted_form(&field.kind, text)
}

/// Formats the string value of the field at `pointer` without masking, for a user who has given a reason to see personal data.
/// On Chinese pages, a code list value is shown as its name followed by the code.
pub(super) fn plain(lang: Lang, schema: Option<&DatasetSchema>, pointer: &str, text: &str) -> String {
    let field = schema.and_then(|schema| schema.fields.iter().find(|field| field.pointer == pointer));
    field.map_or_else(|| text.to_owned(), |field| explained(lang, &field.kind, text))
}

fn explained(lang: Lang, kind: &Kind, text: &str) -> String {
    let name = code_name(lang, kind, text.to_owned());
    if name == text { name } else { format!("{name}（{text}）") }
}

/// Formats a JSON value without masking, for a user who has given a reason to see personal data. Chinese pages show booleans
/// and code list values by their Chinese names.
pub(super) fn open(lang: Lang, kind: &Kind, value: &Value) -> String {
    match value {
        Value::String(text) => code_name(lang, kind, text.clone()),
        Value::Bool(true) => lang.t("是", "true").to_owned(),
        Value::Bool(false) => lang.t("否", "false").to_owned(),
        other => other.to_string(),
    }
}

/// Replaces a code list value by its Chinese name, if the field's `kind` is a code list and the page is Chinese. Returns `text`
/// unchanged otherwise.
pub(super) fn code_name(lang: Lang, kind: &Kind, text: String) -> String {
    let Kind::Code(list) = kind else { return readable(lang, kind, text) };
    let entry = codes::CodeLists::embedded().get(list).and_then(|list| list.find(&text));
    entry.filter(|_| lang == Lang::Zh).map_or_else(|| text.clone(), |entry| entry.zh.clone())
}

/// Writes a timestamp or the status of an allowance as people do. Other values stay as they are.
fn readable(lang: Lang, kind: &Kind, text: String) -> String {
    match (kind, text.as_str()) {
        (Kind::DateTime, _) if text.ends_with("+08:00") => text.get(..16).unwrap_or(&text).replace('T', " "),
        (Kind::String, "active") => lang.t("享受中", "active").to_owned(),
        (Kind::String, "suspended") => lang.t("已暂停", "suspended").to_owned(),
        (Kind::String, "ended") => lang.t("已终止", "ended").to_owned(),
        _ => text,
    }
}

/// Returns whether the JSON pointer `pointer` may be shown unmasked, since a field name can itself be personal data. It may if
/// `schema` defines it, or if each segment is either `declared` by the adapter or a short ASCII identifier with fewer than
/// eight digits.
pub(super) fn is_safe_pointer(schema: Option<&DatasetSchema>, declared: &[String], pointer: &str) -> bool {
    let plain = |part: &str| {
        part.len() <= 64
            && part.bytes().all(|c| c.is_ascii_alphanumeric() || matches!(c, b'_' | b'-' | b'.' | b'*'))
            && part.bytes().filter(u8::is_ascii_digit).count() < 8
    };
    schema.is_some_and(|schema| schema.fields.iter().any(|field| field.pointer == pointer))
        || pointer.split('/').all(|part| plain(part) || declared.iter().any(|name| name == part))
}

fn has_restricted_form(kind: &Kind, text: &str) -> bool {
    // The length limits exclude ID and phone numbers.
    let made_of =
        |more: &str, longest: usize| text.len() <= longest && text.chars().all(|c| c.is_ascii_digit() || more.contains(c));
    match kind {
        Kind::Code(list) => codes::has(list, text) == Some(true),
        Kind::Money => made_of("-.", 12),
        Kind::Date => made_of("-", 10) && text.len() == 10,
        Kind::DateTime => made_of("-:T+Z.", 29) && text.contains('T') && text.contains(':'),
        Kind::Integer | Kind::Number => made_of("-.", 9),
        Kind::Boolean => matches!(text, "true" | "false"),
        Kind::String | Kind::Object | Kind::Array => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_only_values_that_cannot_be_personal() {
        for (kind, text, shown) in [
            (Kind::Money, "1000.00", true),
            (Kind::Money, "220171197001010053", false),
            (Kind::Money, "王建国", false),
            (Kind::Date, "2017-07-03", true),
            (Kind::Date, "13800001111", false),
            (Kind::DateTime, "2017-07-03T09:00:00+08:00", true),
            (Kind::DateTime, "2201711970", false),
            (Kind::Integer, "12", true),
            (Kind::Integer, "13800001111", false),
            (Kind::Boolean, "true", true),
            (Kind::String, "a", false),
            (Kind::Code("sex".into()), "王建国", false),
            (Kind::Code("no such list".into()), "1", false),
        ] {
            assert_eq!(has_restricted_form(&kind, text), shown, "{kind:?} {text}");
        }
    }

    #[test]
    fn hides_field_names_that_may_be_data() {
        for (pointer, shown) in [
            ("/ID_CARD", true),
            ("/members/*/name", true),
            ("", true),
            ("/220171197001010053", false),
            ("/a/王建国", false),
            ("/姓名", true),
            ("/姓名/王建国", false),
        ] {
            assert_eq!(is_safe_pointer(None, &["姓名".to_owned()], pointer), shown, "{pointer}");
        }
    }

    #[test]
    fn shows_amounts_and_case_numbers_but_not_names_or_balances() {
        let field = |pointer: &str, kind, sensitivity| Field {
            pointer: pointer.to_owned(),
            name_zh: String::new(),
            sensitivity,
            kind,
            required: false,
            filled_by: None,
            leaf: true,
        };
        let money = |sensitivity| field("/amount", Kind::Money, sensitivity);
        assert!(is_shown(&money(2), "537.00") && !is_shown(&money(3), "537.00") && !is_shown(&money(2), "13800001111"));
        let number = field("/case_no", Kind::String, 1);
        assert!(is_shown(&number, "SQ22017100000001") && !is_shown(&number, "220171197001010053") && !is_shown(&number, "王芳"));
        assert!(!is_shown(&field("/name", Kind::String, 1), "SQ22017100000001"));
    }

    #[test]
    fn without_a_schema_nothing_is_shown() {
        assert_eq!(value(Lang::En, None, "/amount", &Value::from("1.00")), "***");
    }

    /// A length of nine would reveal `abandoned`, and a length of four `true`.
    #[test]
    fn hides_the_length_of_enum_values() {
        for choice in [Value::from("abandoned"), Value::from("welfare-home"), Value::from(true), Value::from(false)] {
            assert_eq!(value(Lang::Zh, None, "/source", &choice), "***");
        }
    }

    /// An unmasked file must also show booleans, such as whether a divorce was cancelled.
    #[test]
    fn unmasking_also_shows_booleans_and_numbers() {
        assert_eq!(open(Lang::Zh, &Kind::Boolean, &Value::from(true)), "是");
        assert_eq!(open(Lang::En, &Kind::Integer, &Value::from(3)), "3");
    }

    #[test]
    fn unmasked_code_is_shown_with_its_name() {
        let sex = Kind::Code("sex".into());
        assert!(explained(Lang::Zh, &sex, "1").starts_with('男'));
        assert_eq!([explained(Lang::En, &sex, "1"), explained(Lang::Zh, &Kind::String, "1")], ["1", "1"]);
    }
}
