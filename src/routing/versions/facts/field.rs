//! The record fields that are stored as facts for supervision rules.

use std::borrow::Cow;

use serde_json::{Value, json};

use model::{clock, event::Event};

/// The stored fields by dataset, as listed in the manual's supervision page. No other fields are kept.
pub const FIELDS: [(&str, &[&str]); 14] = [
    (
        "assistance-case",
        &[
            "case_no",
            "category",
            "status",
            "apply_date",
            "decision_date",
            "self_care",
            "support_mode",
            "near_relative",
            "publicity_from",
            "publicity_to",
            "begin_month",
            "end_month",
            "amount_month",
            "covered_count",
            "history",
        ],
    ),
    ("assistance-payment", &["purpose", "period", "amount", "status", "payee_name", "case_no", "return_code"]),
    ("funeral-record", &["died_on", "cremated_at", "unidentified"]),
    ("welfare-entitlement", &["kind", "status", "status_reason", "person_name", "amount_month", "from_month", "to_month"]),
    ("marriage-registration", &["business", "registered_at", "cancelled"]),
    ("medical-settlement", &["category", "service", "admit_date", "settled_at", "status", "reverses", "aid_pay", "personal_pay"]),
    ("disclosure-notice", &["kind", "from_date", "to_date"]),
    ("oversight-filing", &["kind", "relation", "filed_on", "status"]),
    ("social-organization", &["uscc", "type", "division_code", "old_reg_no"]),
    ("complaint", &["category", "status", "assigned_to", "target"]),
    ("household", &["hukou_type", "member_count", "members"]),
    ("asset-query", &["kinds", "outcome", "as_of", "answered_at"]),
    ("person", &["health", "alive", "residence_division"]),
    // For the settlement API: which institutions are under contract.
    ("institution", &["type", "division_code", "designated", "contract_from", "contract_to", "status"]),
];

/// The derived field with the first day on which a case without a start date was known.
pub(super) const KNOWN_FROM: &str = "known_from";
/// The derived field with the day on which an allowance stopped.
pub(super) const ENDED_ON: &str = "ended_on";

/// The query kinds whose answers trigger a case review. Most answers come from banks, and no rule uses those.
const REVIEWED: [&str; 2] = ["WAGE", "VEHICLE"];

/// Returns whether the supervision rules need this record. Only `asset-query` records that ask about neither wages nor vehicles
/// are excluded.
pub(super) fn is_kept(dataset: &str, record: &Value) -> bool {
    let is_reviewed = |kind: &Value| kind.as_str().is_some_and(|kind| REVIEWED.contains(&kind));
    dataset != "asset-query" || record["kinds"].as_array().is_none_or(|kinds| kinds.iter().any(is_reviewed))
}

/// Returns the name and value of an extra field for the supervision rules, derived from the event's date or quality remarks, or
/// `None` if none of these applies:
///
/// - For a payment: whether its period is the last month of a quarter that it covers.
/// - For a case with a substitute application date: the day from which it is known. A person who enters a home may have been
///   supported for years.
/// - For an allowance that ended before its planned last month: the day of the record.
pub(super) fn derived_field(event: &Event) -> Option<(&'static str, Cow<'_, Value>)> {
    let has = |rule: &str| event.data.quality.iter().any(|remark| remark.rule == rule);
    match event.dataset_name() {
        "assistance-payment" => Some(("quarter", Cow::Owned(has("period-is-a-quarter").into()))),
        "assistance-case" if has("apply-date-unknown") => Some((KNOWN_FROM, Cow::Owned(event.day().into()))),
        "assistance-case" if has("apply-date-from-admission") => {
            Some((KNOWN_FROM, Cow::Borrowed(event.data.record.get("apply_date")?)))
        }
        "welfare-entitlement" if event.data.record["status"] == "ended" => {
            let (planned, day) = (event.data.record["to_month"].as_str()?, effective_day(event));
            (*planned > *day.get(..7)?.replace('-', "")).then(|| (ENDED_ON, Cow::Owned(day.into())))
        }
        _ => None,
    }
}

/// Returns the field `disability_grade` of a person or an entitlement that states a disability certificate. The grade is the
/// 20th character of the certificate's number, which is not stored.
pub(super) fn disability_grade(record: &Value) -> Option<(&'static str, Cow<'_, Value>)> {
    let certificate = record["disability_no"].as_str().or_else(|| record["basis"]["disability_no"].as_str())?;
    Some(("disability_grade", Cow::Owned(certificate.get(19..20)?.into())))
}

/// Returns the event's date as `yyyy-mm-dd`, or today if that date is in the future, so that a mistyped year cannot extend a
/// benefit.
pub(super) fn effective_day(event: &Event) -> String {
    event.day().min(clock::iso_date(clock::today()))
}

/// Returns the fields of a dataset that are stored for the supervision rules, or `None` if no rule uses the dataset.
pub fn fields_of(dataset: &str) -> Option<&'static [&'static str]> {
    FIELDS.iter().find(|(name, _)| *name == dataset).map(|(_, fields)| *fields)
}

/// Reduces a record field to what the supervision rules need. A `history` keeps each step's name and time. A complaint's
/// `target` keeps its division and whether it is an office or official. Household `members` become the person keys of those
/// with `covered: false`. Other fields are unchanged.
pub(super) fn reduce_field<'v>(field: &str, value: &'v Value) -> Cow<'v, Value> {
    Cow::Owned(match field {
        "history" => {
            value.as_array().into_iter().flatten().map(|step| json!({ "step": step["step"], "at": step["at"] })).collect()
        }
        "members" => {
            let uncovered = value.as_array().into_iter().flatten().filter(|member| member["covered"] == false);
            uncovered.map(|member| member["person_key"].clone()).collect()
        }
        "target" if is_official(value) => json!({ "division_code": value["division_code"], "official": true }),
        "target" => json!({ "division_code": value["division_code"] }),
        _ => return Cow::Borrowed(value),
    })
}

/// Returns whether a complaint targets an office or an official. For hotline records this is inferred from the name.
fn is_official(target: &Value) -> bool {
    const OFFICIAL_KEYWORDS: [&str; 13] =
        ["民政", "政府", "委会", "委员会", "办事处", "街道办", "书记", "主任", "干部", "镇长", "乡长", "村长", "局长"];
    let name = target["name"].as_str().unwrap_or_default().replace("退休干部", "");
    target["official"].as_bool().unwrap_or_else(|| OFFICIAL_KEYWORDS.iter().any(|word| name.contains(word)))
}
