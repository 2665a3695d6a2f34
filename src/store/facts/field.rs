//! Which fields of which datasets rules may ask for.

use std::borrow::Cow;

use serde_json::{Value, json};

use base::{clock, envelope::Event};

/// Fields by dataset, as the page on supervision lists them. Nothing else of a record is kept.
pub const FIELDS: [(&str, &[&str]); 13] = [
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
    ("welfare-entitlement", &["kind", "status", "person_name", "amount_month", "from_month", "to_month"]),
    ("marriage-registration", &["business", "registered_at", "cancelled"]),
    ("medical-settlement", &["category", "service", "admit_date", "settled_at", "status", "reverses", "aid_pay"]),
    ("disclosure-notice", &["kind", "from_date", "to_date"]),
    ("oversight-filing", &["kind", "relation", "filed_on", "status"]),
    ("social-organization", &["uscc", "type", "division_code", "old_reg_no"]),
    ("complaint", &["category", "status", "assigned_to", "target"]),
    ("household", &["hukou_type", "member_count", "members"]),
    ("asset-query", &["kinds", "outcome", "as_of", "answered_at"]),
    // For the window of medical assistance: who is under contract.
    ("institution", &["type", "division_code", "designated", "contract_from", "contract_to", "status"]),
];

/// The field with the day from which a case without a beginning is known.
pub(super) const KNOWN_FROM: &str = "known_from";
/// The field with the day on which an allowance stopped giving.
pub(super) const ENDED_ON: &str = "ended_on";

/// Kinds of questions whose answers ask for a review of a case: most answers are of banks, and no rule looks at them.
const REVIEWED: [&str; 2] = ["WAGE", "VEHICLE"];

/// Whether rules may ask for this record of its dataset.
pub(super) fn is_kept(dataset: &str, record: &Value) -> bool {
    let asked = |kind: &Value| kind.as_str().is_some_and(|kind| REVIEWED.contains(&kind));
    dataset != "asset-query" || record["kinds"].as_array().is_none_or(|kinds| kinds.iter().any(asked))
}

/// What only the event around a record tells: whether the period of a payment is the last month of a quarter that it is for, and
/// from which day a case is known whose day of application is a stand-in. Who enters a home may have been supported for years. An
/// allowance that has ended before its planned last month did so by the day of the record.
pub(super) fn remarked(event: &Event) -> Option<(&'static str, Cow<'_, Value>)> {
    let has = |rule: &str| event.data.quality.iter().any(|remark| remark.rule == rule);
    match event.dataset_name() {
        "assistance-payment" => Some(("quarter", Cow::Owned(has("period-is-a-quarter").into()))),
        "assistance-case" if has("apply-date-unknown") => Some((KNOWN_FROM, Cow::Owned(event.day().into()))),
        "assistance-case" if has("apply-date-from-admission") => {
            Some((KNOWN_FROM, Cow::Borrowed(event.data.record.get("apply_date")?)))
        }
        "welfare-entitlement" if event.data.record["status"] == "ended" => {
            let (planned, day) = (event.data.record["to_month"].as_str()?, said_on(event));
            (*planned > *day.get(..7)?.replace('-', "")).then(|| (ENDED_ON, Cow::Owned(day.into())))
        }
        _ => None,
    }
}

/// The day of a record, and today at the latest: what it ends must not go on giving until a mistyped year.
pub(super) fn said_on(event: &Event) -> String {
    event.day().min(clock::iso_date(clock::today()))
}

/// The fields that are kept of a dataset.
pub fn fields_of(dataset: &str) -> Option<&'static [&'static str]> {
    FIELDS.iter().find(|(name, _)| *name == dataset).map(|(_, fields)| *fields)
}

/// Without what rules have no use for: of a history the steps, of a target the place and whether it is official, of members the keys
/// of those who live in the household but are not covered.
pub(super) fn slim<'v>(field: &str, value: &'v Value) -> Cow<'v, Value> {
    Cow::Owned(match field {
        "history" => {
            value.as_array().into_iter().flatten().map(|step| json!({ "step": step["step"], "at": step["at"] })).collect()
        }
        "members" => {
            let away = value.as_array().into_iter().flatten().filter(|member| member["covered"] == false);
            away.map(|member| member["person_key"].clone()).collect()
        }
        "target" if is_official(value) => json!({ "division_code": value["division_code"], "official": true }),
        "target" => json!({ "division_code": value["division_code"] }),
        _ => return Cow::Borrowed(value),
    })
}

/// Whether a complaint is about an office or somebody in it. The hotline tells that by the name alone.
fn is_official(target: &Value) -> bool {
    const WORDS: [&str; 13] =
        ["民政", "政府", "委会", "委员会", "办事处", "街道办", "书记", "主任", "干部", "镇长", "乡长", "村长", "局长"];
    let name = target["name"].as_str().unwrap_or_default().replace("退休干部", "");
    target["official"].as_bool().unwrap_or_else(|| WORDS.iter().any(|word| name.contains(word)))
}
