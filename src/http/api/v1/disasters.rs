//! `/v1/disasters`: aggregated township disaster reports, for partners with an agreement on that dataset. A partner sees only
//! the divisions and indicators of its agreement.

use axum::{
    Extension,
    extract::{Path, RawQuery, State},
};
use serde_json::{Map, Value, json};

use super::{
    Api, Caller, Reply, page,
    problem::{NOT_ALLOWED, NOT_FOUND, PARAMETER, Problem},
    to_wire, wire,
};
use disaster::{agency_figures, pad_division_code, plausibility, stem, view};
use model::{
    agreements::{agreement::Agreement, masking::Form},
    china::division,
    clock,
};

/// Number of digits in a county code and in a township code.
const COUNTY: usize = 6;
const TOWNSHIP: usize = 9;

/// Handles `GET /v1/disasters`: lists the disasters in the divisions that the caller's agreements cover.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::DisasterList>, Problem> {
    page::no_parameters(query.as_deref())?;
    let divisions: Vec<&str> =
        agreements(&api, &caller)?.into_iter().flat_map(|agreement| &agreement.divisions).map(String::as_str).collect();
    let events = disaster::events_below(&api.hub.store, &divisions).await?;
    Ok(Reply::ok(wire::DisasterList { disasters: to_wire(&json!(events))? }))
}

/// Handles `GET /v1/disasters/{event}`: returns a disaster's reported totals for one administrative division, limited to the
/// indicators and subdivisions that the caller's data sharing agreement discloses.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(event): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::DisasterView>, Problem> {
    let (requested, as_of) = page::view(query.as_deref())?;
    let agreements = agreements(&api, &caller)?;
    let code = requested.or_else(|| agreements.first()?.divisions.first().cloned()).unwrap_or_default();
    let wrong = || Problem::from(PARAMETER).at("/query/division").detail("a division code of 2 to 12 digits");
    let of = pad_division_code(&division::normalise(&pad_division_code(&code)).map_err(|_| wrong())?);
    let covering = agreements.iter().find_map(|one| Some((one, disclosed_digits(one, stem(&of))?)));
    let Some((agreement, digits)) = covering else {
        return Err(Problem::from(NOT_ALLOWED).at("/query/division").detail("your agreement does not cover this division"));
    };
    let (store, at) = (&api.hub.store, as_of.unwrap_or_else(clock::millis));
    let reports = disaster::load(store, &event, stem(&of)).await?;
    let published = agency_figures::load_figures(store, &event, at).await?;
    if reports.is_empty() && published.is_empty() {
        return Err(NOT_FOUND.into());
    }
    let view = view::roll_up(&event, &reports, &of, at);
    let conflicts = agency_figures::conflicts(&view.totals, &published);
    let mut response = json!(view);
    response["published"] = json!(published);
    response["conflicts"] = json!(conflicts);
    retain_indicators(&mut response, &|code| {
        agreement.fields.get(&format!("indicators.{code}")).is_some_and(|form| form.as_str() == "plain")
    });
    retain_divisions(&mut response, digits);
    Ok(Reply::ok(to_wire(&response)?))
}

/// Returns how many leading digits of administrative division codes the partner may see under `agreement`. More digits identify
/// smaller areas. This is the most that its delivered events, or a division that it lists and that contains `division`, already
/// reveal. Returns `None` if `division` is outside the agreement or has more digits than that.
fn disclosed_digits(agreement: &Agreement, division: &str) -> Option<usize> {
    let named = agreement.divisions.iter().filter(|named| division.starts_with(named.as_str())).map(String::len).max()?;
    let in_field = match agreement.fields.get("division_code") {
        Some(Form::Plain) => usize::MAX,
        Some(Form::Coarse) => COUNTY,
        _ => 0,
    };
    Some(agreement.division_digits.max(in_field).max(named)).filter(|digits| division.len() <= *digits)
}

/// Removes from the JSON view of a disaster all data about administrative divisions whose codes have more than `digits`
/// significant digits.
fn retain_divisions(view: &mut Value, digits: usize) {
    if let Some(below) = view["below"].as_array_mut() {
        below.retain(|one| one["division"].as_str().is_some_and(|code| stem(code).len() <= digits));
    }
    if digits < COUNTY {
        view["direct"] = json!([]);
    }
    if let Some(places) = view["places"].as_object_mut().filter(|_| digits < TOWNSHIP) {
        places.values_mut().filter_map(Value::as_array_mut).for_each(Vec::clear);
    }
}

/// Returns the caller's data sharing agreements on disaster reports that are valid today and have no filter, or fails if there
/// are none. An agreement that covers only some reports does not permit totals over all of them.
fn agreements<'a>(api: &'a Api, caller: &Caller) -> Result<Vec<&'a Agreement>, Problem> {
    let all = api.hub.agreements.partner(&caller.partner).map_or(&[][..], |partner| &partner.agreements);
    let in_force = all.iter().filter(|agreement| agreement.dataset == "disaster-report" && agreement.is_valid(clock::today()));
    let found: Vec<_> = in_force.filter(|agreement| agreement.filter.is_empty() && agreement.own.is_none()).collect();
    if found.is_empty() {
        return Err(Problem::from(NOT_ALLOWED).detail("none of your agreements covers all disaster reports of a division"));
    }
    Ok(found)
}

/// Removes from the JSON view of a disaster the figures whose indicator code (such as `A03`) is not `allowed`, and the derived
/// values and warnings that would reveal them.
fn retain_indicators(view: &mut Value, allowed: &dyn Fn(&str) -> bool) {
    let only = |figures: &mut Value| {
        if let Value::Object(figures) = figures {
            *figures = std::mem::take(figures).into_iter().filter(|(code, _)| allowed(code)).collect::<Map<_, _>>();
        }
    };
    only(&mut view["totals"]);
    only(&mut view["not_stated"]);
    let each = |list: &mut Value, field: &str| {
        list.as_array_mut().into_iter().flatten().for_each(|one| only(&mut one[field]));
    };
    each(&mut view["below"], "totals");
    each(&mut view["published"], "figures");
    if let Some(conflicts) = view["conflicts"].as_array_mut() {
        conflicts.retain(|code| code.as_str().is_some_and(allowed));
    }
    // Derived values would reveal the indicators they are computed from.
    let all = |codes: &[&str]| codes.iter().copied().all(allowed);
    if !all(&["A03", "A04"]) {
        view["direct"] = json!([]);
    }
    if let Some(fields) = view.as_object_mut().filter(|_| !all(&["A03", "A06", "A09", "B02", "B06"])) {
        fields.remove("emergency_level");
    }
    // A plausibility warning quotes the inconsistent figures. The one about losses quotes a sum without naming its
    // indicators.
    let is_open = |question: &Value| question["code"] != json!(plausibility::LOSS) || all(&plausibility::LOSSES);
    for entry in view["places"]["asked"].as_array_mut().into_iter().flatten() {
        if let Some(questions) = entry["questions"].as_array_mut() {
            questions.retain(is_open);
            questions.retain(|question| question["message"].as_str().is_some_and(|text| indicators(text).all(allowed)));
        }
    }
}

/// Extracts the disaster indicator codes, such as `A03`, from a message. Any three-character word that starts with a capital
/// counts as a code.
fn indicators(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|character: char| !character.is_ascii_alphanumeric());
    words.filter(|word| word.len() == 3 && word.starts_with(|first: char| first.is_ascii_uppercase()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::agreements::{Agreements, example, keys::AgreementKeys};

    #[test]
    fn removes_indicators_outside_the_agreement() {
        let mut view = json!({
            "totals": { "A02": 5, "A03": 1 }, "not_stated": { "A03": 2 }, "below": [{ "totals": { "A02": 5, "A03": 1 } }],
            "published": [{ "source": "x", "figures": { "A03": 2, "counties": 4 } }], "conflicts": ["A03"],
            "places": { "asked": [{ "questions": [{ "message": "A03 is 9, A02 is 5" }, { "message": "A02 was 50 and is 5" }] }] },
        });
        retain_indicators(&mut view, &|code| code == "A02");
        let text = view.to_string();
        assert!(!text.contains("A03") && !text.contains("counties"), "{text}");
        assert_eq!((&view["totals"], &view["below"][0]["totals"]), (&json!({ "A02": 5 }), &json!({ "A02": 5 })));
        assert_eq!(view["places"]["asked"][0]["questions"].as_array().unwrap().len(), 1);
    }

    /// A sum by county would reveal the withheld numbers of dead and missing.
    #[test]
    fn removes_values_derived_from_withheld_indicators() {
        let whole = json!({
            "direct": [{ "county": "220221000000", "dead_and_missing": 23 }], "emergency_level": "IV",
            "places": { "asked": [{ "questions": [{ "code": plausibility::LOSS, "message": "D01 is 5, but its parts add up to 9" }] }] },
        });
        let without = |withheld: &str| {
            let mut view = whole.clone();
            retain_indicators(&mut view, &|code| code != withheld);
            let questions = &view["places"]["asked"][0]["questions"];
            [view["direct"] != json!([]), view.get("emergency_level").is_some(), *questions != json!([])]
        };
        assert_eq!(without("A02"), [true, true, true]);
        assert_eq!(without("A03"), [false, false, true]);
        assert_eq!(without("A04"), [false, true, true]);
        assert_eq!(without("D02"), [true, true, false]);
    }

    /// A partner whose events name only the prefecture must not see figures by township.
    #[test]
    fn shows_no_finer_division_than_the_agreement_discloses() {
        let dir = tempfile::tempdir().unwrap();
        let shown = |field: &str| {
            let file = example::renewed(include_str!("../../../../config/partners/mca.toml"));
            let file = file.replacen(r#"divisions = ["22"]"#, "divisions = ['22']\ndivision_digits = 4", 1);
            std::fs::write(dir.path().join("mca.toml"), file.replace(r#"division_code = "plain""#, field)).unwrap();
            let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap();
            ["2202", "220221", "220221100"]
                .map(|division| disclosed_digits(&agreements.partners()[0].agreements[0], division).is_some())
        };
        assert_eq!(shown(""), [true, false, false]);
        assert_eq!(shown("division_code = 'coarse'"), [true, true, false]);
        assert_eq!(shown("division_code = 'plain'"), [true, true, true]);
        let remaining = |digits: usize| {
            let mut view = json!({ "below": [{ "division": "220221000000" }], "direct": [{ "county": "220221000000" }],
                "places": { "counted": 3, "silent": ["220221100000"] } });
            retain_divisions(&mut view, digits);
            assert_eq!(view["places"]["counted"], 3);
            [&view["below"], &view["direct"], &view["places"]["silent"]].map(|list| *list != json!([]))
        };
        assert_eq!([4, 6, 9].map(remaining), [[false; 3], [true, true, false], [true; 3]]);
    }
}
