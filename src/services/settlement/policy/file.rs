//! Parses and validates the medical aid policy file.

use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::{Number, Value};
use time::Date;

use super::{Band, OfflineSaleLimits, Override, Policy, RuleEntry, in_force, normal, resolve_code};
use crate::{BAD_POLICY, UNKNOWN_CODE};
use errors::Fault;
use model::china::date;

const END_EARLIER: &str = "end the earlier entry with `valid_to`";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PolicyFile {
    version: String,
    #[serde(default, rename = "certainty")]
    _certainty: String,
    #[serde(default, rename = "currency")]
    _currency: String,
    #[serde(default, rename = "rounding")]
    _rounding: String,
    #[serde(default, rename = "annual_period")]
    _annual_period: String,
    #[serde(default, rename = "compute")]
    _compute: Value,
    category_priority: Vec<String>,
    pharmacy_offline: RawOfflineLimits,
    rules: Vec<RawRule>,
    #[serde(default)]
    division_overrides: Vec<RawOverride>,
    #[serde(default = "yes")]
    division_successors: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawOfflineLimits {
    max_per_sale: Number,
    max_unsynced_per_person: Number,
    must_sync_within_hours: u32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawRule {
    category: String,
    service: String,
    deductible: Number,
    bands: Vec<(Option<Number>, Number)>,
    annual_cap: Option<Number>,
    #[serde(default = "yes")]
    one_stop: bool,
    #[serde(default)]
    version: Option<String>,
    #[serde(default)]
    valid_from: Option<String>,
    #[serde(default)]
    valid_to: Option<String>,
    #[serde(default, rename = "note")]
    _note: String,
    #[serde(default, rename = "category_note")]
    _category_note: String,
    #[serde(default, rename = "category_zh")]
    _category_zh: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawOverride {
    division: String,
    category: String,
    service: String,
    #[serde(default)]
    deductible: Option<Number>,
    #[serde(default)]
    bands: Option<Vec<(Option<Number>, Number)>>,
    /// `null` removes the cap. An absent field keeps the rule's cap.
    #[serde(default, deserialize_with = "there")]
    annual_cap: Option<Option<Number>>,
    #[serde(default)]
    valid_from: Option<String>,
    #[serde(default)]
    valid_to: Option<String>,
    #[serde(default, rename = "note")]
    _note: String,
}

fn yes() -> bool {
    true
}

fn there<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Option<Number>>, D::Error> {
    Option::<Number>::deserialize(deserializer).map(Some)
}

pub(super) fn parse(text: &str) -> Result<Policy, Fault> {
    let form: PolicyFile = serde_json::from_str(text).map_err(|error| {
        files::text_file::at_json(Fault::new(BAD_POLICY, format!("the policy file is invalid: {error}")), text, &error)
    })?;
    let pharmacy = OfflineSaleLimits {
        max_per_sale: amount(&form.pharmacy_offline.max_per_sale, "/pharmacy_offline/max_per_sale")?,
        max_unsynced_per_person: amount(
            &form.pharmacy_offline.max_unsynced_per_person,
            "/pharmacy_offline/max_unsynced_per_person",
        )?,
        must_sync_within_hours: form.pharmacy_offline.must_sync_within_hours,
    };
    let numbered = |list: &str, at: usize| format!("/{list}/{at}");
    let rules: Vec<RuleEntry> =
        form.rules.into_iter().enumerate().map(|(at, rule)| entry(rule, &numbered("rules", at))).collect::<Result<_, _>>()?;
    let overrides: Vec<Override> = form
        .division_overrides
        .into_iter()
        .enumerate()
        .map(|(at, change)| parse_override(change, &numbered("division_overrides", at)))
        .collect::<Result<_, _>>()?;
    let first = |(at, category): (usize, &String)| {
        resolve_code("med_category", category, "").map_err(|fault| at_policy_pointer(fault, &numbered("category_priority", at)))
    };
    let priority: Vec<String> = form.category_priority.iter().enumerate().map(first).collect::<Result<_, _>>()?;
    let successors = form.division_successors;
    check_no_overlaps(&rules, &overrides, successors)?;
    Ok(Policy { version: form.version, priority, pharmacy, rules, overrides, successors })
}

fn entry(form: RawRule, at: &str) -> Result<RuleEntry, Fault> {
    let (category, service) = codes(&form.category, &form.service, at)?;
    let (from, to) = period(form.valid_from.as_deref(), form.valid_to.as_deref(), at)?;
    Ok(RuleEntry {
        deductible: amount(&form.deductible, &format!("{at}/deductible"))?,
        bands: bands(&form.bands, at)?,
        annual_cap: form.annual_cap.map(|cap| amount(&cap, &format!("{at}/annual_cap"))).transpose()?,
        category,
        service,
        one_stop: form.one_stop,
        version: form.version,
        from,
        to,
    })
}

fn parse_override(form: RawOverride, at: &str) -> Result<Override, Fault> {
    let (category, service) = codes(&form.category, &form.service, at)?;
    let (from, to) = period(form.valid_from.as_deref(), form.valid_to.as_deref(), at)?;
    Ok(Override {
        division: normal(&form.division).map_err(|fault| at_policy_pointer(fault, &format!("{at}/division")))?,
        deductible: form.deductible.map(|amount_| amount(&amount_, &format!("{at}/deductible"))).transpose()?,
        bands: form.bands.map(|form| bands(&form, at)).transpose()?,
        annual_cap: match form.annual_cap {
            Some(Some(cap)) => Some(Some(amount(&cap, &format!("{at}/annual_cap"))?)),
            Some(None) => Some(None),
            None => None,
        },
        category,
        service,
        from,
        to,
    })
}

/// Resolves a rule's category and service, given as codes or names, to codes.
fn codes(category: &str, service: &str, at: &str) -> Result<(String, String), Fault> {
    let category =
        resolve_code("med_category", category, "").map_err(|fault| at_policy_pointer(fault, &format!("{at}/category")))?;
    let service = resolve_code("med_service", service, "").map_err(|fault| at_policy_pointer(fault, &format!("{at}/service")))?;
    Ok((category, service))
}

/// Parses a rule's reimbursement bands, each an upper bound in yuan and the ratio that is paid. Upper bounds must increase,
/// only the last band is unbounded, and ratios are between 0 and 1. `at` is the rule's JSON pointer.
fn bands(form: &[(Option<Number>, Number)], at: &str) -> Result<Vec<Band>, Fault> {
    let pointer = format!("{at}/bands");
    let bad = |message: &str| Fault::new(BAD_POLICY, message.to_owned()).at_pointer(pointer.clone());
    let mut bands: Vec<Band> = Vec::with_capacity(form.len());
    for (to, ratio) in form {
        let to = to.as_ref().map(|to| amount(to, &pointer)).transpose()?;
        let ratio = decimal(ratio).filter(|ratio| (Decimal::ZERO..=Decimal::ONE).contains(ratio) && ratio.scale() <= 6);
        bands.push(Band { to, ratio: ratio.ok_or_else(|| bad("a ratio is not between 0 and 1"))? });
    }
    let growing = bands.windows(2).all(|pair| pair[0].to.is_some() && pair[1].to.is_none_or(|to| pair[0].to < Some(to)));
    let open = bands.last().is_some_and(|last| last.to.is_none());
    if growing && open {
        Ok(bands)
    } else {
        Err(bad("the upper bounds of bands must increase, and only the last band may be unbounded"))
    }
}

/// Checks that no two rules, and no two overrides of one division, apply to the same patient category and service on the same
/// day. With `successors`, a county's old and new code are one division, and an override may be repeated under both with
/// identical figures.
fn check_no_overlaps(rules: &[RuleEntry], overrides: &[Override], successors: bool) -> Result<(), Fault> {
    let clash = |list: &str, at: usize, hint: &str| {
        let fault = Fault::new(BAD_POLICY, "two entries apply to the same category and service on the same day");
        Err(fault.at_pointer(format!("/{list}/{at}")).hint(hint))
    };
    for (at, rule) in rules.iter().enumerate() {
        let clashes = |other: &RuleEntry| {
            other.category == rule.category
                && other.service == rule.service
                && overlap((rule.from, rule.to), (other.from, other.to))
        };
        if rules[..at].iter().any(clashes) {
            return clash("rules", at, END_EARLIER);
        }
    }
    for (at, change) in overrides.iter().enumerate() {
        let concurrent = overrides[..at].iter().filter(|other| {
            other.category == change.category
                && other.service == change.service
                && other.prefix(successors, i32::MAX) == change.prefix(successors, i32::MAX)
                && overlap((change.from, change.to), (other.from, other.to))
        });
        for other in concurrent {
            if other.division == change.division {
                return clash("division_overrides", at, END_EARLIER);
            }
            if (other.deductible, &other.bands, other.annual_cap) != (change.deductible, &change.bands, change.annual_cap) {
                let (one, two) = (&other.division[..6], &change.division[..6]);
                let hint = format!("`{one}` and `{two}` are codes of the same county: keep one entry, or {END_EARLIER}");
                return clash("division_overrides", at, &hint);
            }
        }
    }
    Ok(())
}

fn overlap(one: (Option<Date>, Option<Date>), other: (Option<Date>, Option<Date>)) -> bool {
    let starts = |period: (Option<Date>, Option<Date>)| period.0.unwrap_or(Date::MIN);
    in_force(one.0, one.1, starts(other)) || in_force(other.0, other.1, starts(one))
}

fn period(from: Option<&str>, to: Option<&str>, at: &str) -> Result<(Option<Date>, Option<Date>), Fault> {
    let day = |text: Option<&str>, field: &str| {
        text.map(date::cn_date).transpose().map_err(|rejection| {
            Fault::new(BAD_POLICY, rejection.message).at_pointer(format!("{at}/{field}")).expected("a date such as 2017-01-01")
        })
    };
    let (from, to) = (day(from, "valid_from")?, day(to, "valid_to")?);
    if from.zip(to).is_some_and(|(from, to)| to < from) {
        return Err(Fault::new(BAD_POLICY, "`valid_to` is before `valid_from`").at_pointer(format!("{at}/valid_to")));
    }
    Ok((from, to))
}

fn amount(number: &Number, pointer: &str) -> Result<Decimal, Fault> {
    let money = decimal(number).filter(|money| !money.is_sign_negative() && money.normalize().scale() <= 2);
    money.ok_or_else(|| {
        Fault::new(BAD_POLICY, "not an amount in yuan").at_pointer(pointer.to_owned()).expected("0 or more, at most two decimals")
    })
}

fn decimal(number: &Number) -> Option<Decimal> {
    number.to_string().parse().ok()
}

fn at_policy_pointer(fault: Fault, pointer: &str) -> Fault {
    let code = if fault.code == UNKNOWN_CODE { BAD_POLICY } else { fault.code };
    Fault { code, ..fault }.at_pointer(pointer.to_owned())
}
