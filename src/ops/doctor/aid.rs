//! Checks that the department has supplied a medical assistance policy, and that its rules are not about to expire.

use time::Date;

use super::{Category::Configuration, Check, Finding, definitions::SOON_DAYS};
use errors::Code;
use model::{agreements::partner::Partner, clock};
use settings::Config;
use settlement::{
    NO_POLICY,
    policy::{Policy, RuleExpiry},
};

/// Error code: rules of the medical assistance policy have expired or expire soon.
pub const POLICY_DUE: Code = Code::new(8298);

/// Returns the policy check, or `None` if no partner uses settlement.
pub(super) fn check(config: &Config, partners: &[Partner]) -> Option<Check> {
    let file = config.paths.policies.join("medical-aid.json");
    // An invalid file is reported by another check.
    let look = move || Policy::load(&file).map(|policy| judge(&policy, clock::today())).unwrap_or_default();
    let settles = partners.iter().any(|partner| partner.may("settlement"));
    settles.then(|| Check::local(Configuration, "the policy of medical assistance", look))
}

fn judge(policy: &Policy, today: Date) -> Vec<Finding> {
    let hint = "write the rules of the province's documents into `medical-aid.json` under `paths.policies`, with a `version` of your own, and restart the hub";
    if policy.is_example() {
        let message = format!(
            "settlement is closed: the only policy is the example `{}`, whose ratios and caps are assumed",
            policy.version
        );
        return vec![Finding::warn(Configuration, NO_POLICY, message, hint)];
    }
    let mut messages = Vec::new();
    if !policy.holds_on(today) {
        messages.push("no rule of medical aid holds today: patients who are admitted now get no settlement".to_owned());
    }
    for RuleExpiry { category, service, division, last } in policy.upcoming_expiries(today) {
        if (last - today).whole_days() < SOON_DAYS {
            let last = clock::iso_date(last);
            let what =
                division.map_or_else(|| "the rule".to_owned(), |division| format!("the override of `{division}` in the rule"));
            messages.push(format!("{what} of medical aid for `{category}`, `{service}` ends on {last}, and none follows it"));
        }
    }
    let due = messages.into_iter().map(|message| Finding::warn(Configuration, POLICY_DUE, message, hint));
    due.chain(custom_priority_warning(policy)).collect()
}

/// Warns if `category_priority` differs from the built-in order. A custom order affects only `settle quote`, while hospitals
/// still settle by the built-in one.
fn custom_priority_warning(policy: &Policy) -> Option<Finding> {
    let delivered = Policy::built_in().ok()?.priority;
    if delivered.iter().filter(|category| policy.priority.contains(category)).eq(&policy.priority) {
        return None;
    }
    let message = format!("`category_priority` holds for `settle quote` alone: patients go by {}", delivered.join(", "));
    Some(Finding::warn(Configuration, POLICY_DUE, message, "write that order, so that a quote says what is paid"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use time::macros::date;

    use super::*;
    use settlement::policy::BUILT_IN;

    #[test]
    fn the_example_and_rules_that_run_out_are_told() {
        let told = |file: &Value, today: Date| -> Vec<String> {
            judge(&Policy::parse(&file.to_string()).unwrap(), today).into_iter().map(|finding| finding.message).collect()
        };
        let mut file: Value = serde_json::from_str(BUILT_IN).unwrap();
        assert!(told(&file, date!(2027 - 01 - 01))[0].contains("assumed"));
        file["version"] = json!("OURS");
        assert!(told(&file, date!(2027 - 01 - 01)).is_empty());
        file["category_priority"] = json!(["YF", "DB"]);
        assert!(told(&file, date!(2027 - 01 - 01))[0].contains("`category_priority`"));
        file["category_priority"] = json!(["DB", "YF"]);

        let (mut first, mut next) = (file["rules"][0].clone(), file["rules"][0].clone());
        (first["valid_to"], next["valid_from"]) = (json!("2027-12-31"), json!("2028-01-01"));
        (file["rules"], file["division_overrides"]) = (json!([first]), json!([]));
        assert!(told(&file, date!(2027 - 12 - 01)).is_empty());
        assert!(told(&file, date!(2027 - 12 - 02))[0].contains("`TK`, `inpatient` ends on 2027-12-31"));
        let late = told(&file, date!(2028 - 03 - 01));
        assert!(late.len() == 1 && late[0].contains("no rule"), "{late:?}");
        file["rules"] = json!([first, next]);
        assert!(told(&file, date!(2027 - 12 - 31)).is_empty() && told(&file, date!(2028 - 03 - 01)).is_empty());
    }

    /// The cap of a city fell back to that of the province without a word.
    #[test]
    fn so_is_an_override_that_runs_out() {
        let told = |overrides: Value| -> Vec<String> {
            let mut file: Value = serde_json::from_str(BUILT_IN).unwrap();
            (file["version"], file["division_overrides"]) = (json!("OURS"), overrides);
            let policy = Policy::parse(&file.to_string()).unwrap();
            judge(&policy, date!(2027 - 12 - 02)).into_iter().map(|finding| finding.message).collect()
        };
        let of = |division: &str, year: i32| {
            json!({ "division": division, "category": "DB", "service": "inpatient", "annual_cap": 30000,
                    "valid_from": format!("{year}-01-01"), "valid_to": format!("{year}-12-31") })
        };
        let alone = told(json!([of("220381", 2027), of("220100", 2028)]));
        assert!(alone.len() == 1 && alone[0].contains("`220381000000`") && alone[0].contains("2027-12-31"), "{alone:?}");
        assert!(told(json!([of("220381", 2027), of("220184", 2028)])).is_empty(), "the county's new code follows the old one");
    }
}
