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

/// Returns the check that the medical assistance policy is not the example and does not expire soon. Returns `None` if no
/// partner uses medical settlement.
pub(super) fn check(config: &Config, partners: &[Partner]) -> Option<Check> {
    let file = config.paths.policies.join("medical-aid.json");
    // An invalid file is reported by another check.
    let inspect = move || Policy::load(&file).map(|policy| judge(&policy, clock::today())).unwrap_or_default();
    let settles = partners.iter().any(|partner| partner.may("settlement"));
    settles.then(|| Check::local(Configuration, "the medical assistance policy", inspect))
}

fn judge(policy: &Policy, today: Date) -> Vec<Finding> {
    let hint = "enter the province's official rules in `medical-aid.json` under `paths.policies`, with your own `version`, and \
         restart the hub";
    if policy.is_example() {
        let message = format!(
            "settlement is disabled: the only policy is the example `{}`, whose ratios and caps are assumed",
            policy.version
        );
        return vec![Finding::warn(Configuration, NO_POLICY, message, hint)];
    }
    let mut messages = Vec::new();
    if !policy.is_in_force(today) {
        messages.push("no rule for medical assistance is in force today: patients admitted now get no settlement".to_owned());
    }
    for RuleExpiry { category, service, division, last } in policy.upcoming_expiries(today) {
        if (last - today).whole_days() < SOON_DAYS {
            let last = clock::iso_date(last);
            let what =
                division.map_or_else(|| "the rule".to_owned(), |division| format!("the override of `{division}` in the rule"));
            messages
                .push(format!("{what} of medical assistance for `{category}`, `{service}` ends on {last} and has no successor"));
        }
    }
    let due = messages.into_iter().map(|message| Finding::warn(Configuration, POLICY_DUE, message, hint));
    due.chain(custom_priority_warning(policy)).collect()
}

/// Warns if the medical assistance policy's `category_priority` differs from the built-in order. A custom order affects only
/// `civilhub settle quote`, while hospitals still settle by the built-in order.
fn custom_priority_warning(policy: &Policy) -> Option<Finding> {
    let built_in = Policy::built_in().ok()?.priority;
    if built_in.iter().filter(|category| policy.priority.contains(category)).eq(&policy.priority) {
        return None;
    }
    let message =
        format!("`category_priority` applies only to `settle quote`: settlements use the order {}", built_in.join(", "));
    Some(Finding::warn(Configuration, POLICY_DUE, message, "use that order, so that quotes match the amounts paid"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use time::macros::date;

    use super::*;
    use settlement::policy::BUILT_IN;

    #[test]
    fn warns_about_the_example_policy_and_expiring_rules() {
        let messages = |file: &Value, today: Date| -> Vec<String> {
            judge(&Policy::parse(&file.to_string()).unwrap(), today).into_iter().map(|finding| finding.message).collect()
        };
        let mut file: Value = serde_json::from_str(BUILT_IN).unwrap();
        assert!(messages(&file, date!(2027 - 01 - 01))[0].contains("assumed"));
        file["version"] = json!("OURS");
        assert!(messages(&file, date!(2027 - 01 - 01)).is_empty());
        file["category_priority"] = json!(["YF", "DB"]);
        assert!(messages(&file, date!(2027 - 01 - 01))[0].contains("`category_priority`"));
        file["category_priority"] = json!(["DB", "YF"]);

        let (mut first, mut next) = (file["rules"][0].clone(), file["rules"][0].clone());
        (first["valid_to"], next["valid_from"]) = (json!("2027-12-31"), json!("2028-01-01"));
        (file["rules"], file["division_overrides"]) = (json!([first]), json!([]));
        assert!(messages(&file, date!(2027 - 12 - 01)).is_empty());
        assert!(messages(&file, date!(2027 - 12 - 02))[0].contains("`TK`, `inpatient` ends on 2027-12-31"));
        let late = messages(&file, date!(2028 - 03 - 01));
        assert!(late.len() == 1 && late[0].contains("no rule"), "{late:?}");
        file["rules"] = json!([first, next]);
        assert!(messages(&file, date!(2027 - 12 - 31)).is_empty() && messages(&file, date!(2028 - 03 - 01)).is_empty());
    }

    /// Without a warning, a city's cap would silently fall back to the province's.
    #[test]
    fn warns_about_an_expiring_override() {
        let messages = |overrides: Value| -> Vec<String> {
            let mut file: Value = serde_json::from_str(BUILT_IN).unwrap();
            (file["version"], file["division_overrides"]) = (json!("OURS"), overrides);
            let policy = Policy::parse(&file.to_string()).unwrap();
            judge(&policy, date!(2027 - 12 - 02)).into_iter().map(|finding| finding.message).collect()
        };
        let of = |division: &str, year: i32| {
            json!({ "division": division, "category": "DB", "service": "inpatient", "annual_cap": 30000,
                    "valid_from": format!("{year}-01-01"), "valid_to": format!("{year}-12-31") })
        };
        let alone = messages(json!([of("220381", 2027), of("220100", 2028)]));
        assert!(alone.len() == 1 && alone[0].contains("`220381000000`") && alone[0].contains("2027-12-31"), "{alone:?}");
        assert!(
            messages(json!([of("220381", 2027), of("220184", 2028)])).is_empty(),
            "the county's new code follows the old one"
        );
    }
}
