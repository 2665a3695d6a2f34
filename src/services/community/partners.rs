//! Maps departments and platforms to partners, using `may` and `codes` in the partner files.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use time::Date;

use model::{
    agreements::{Agreements, agreement::DisclosureMode, partner::Partner},
    clock,
    event::Event,
};

/// The `may` permission of a department that handles service items. Its `codes` are department numbers.
pub const WORK: &str = "service-work";
/// The `may` permission of a platform on which citizens apply. Its `codes` are source systems. If several platforms share a
/// system, a code also has a request number prefix, as in `smart-community/DZ-`.
pub const PLATFORM: &str = "service-platform";

/// The request fields that every status update of a service request contains.
const MATTER_FIELDS: [&str; 4] = ["item_code", "dept", "division_code", "status"];

/// Finds the partner that handles the service requests of department number `no` in an administrative division. The most
/// specific division wins, so a county office takes precedence over the province. Returns `None` if no active agreement covers
/// it.
pub fn department<'a>(agreements: &'a Agreements, no: &str, division: &str, today: Date) -> Option<&'a Partner> {
    let offices = department_coverage(agreements, today).filter(|(_, code, prefix)| *code == no && division.starts_with(prefix));
    offices.min_by_key(|(_, _, prefix)| Reverse(prefix.len())).map(|(partner, ..)| partner)
}

/// Lists each `(partner, department number, division prefix)` for which the partner handles service requests under an active
/// agreement.
pub(super) fn department_coverage(agreements: &Agreements, today: Date) -> impl Iterator<Item = (&Partner, &str, &str)> {
    agreements.partners().iter().filter(|one| one.may(WORK)).flat_map(move |partner| {
        let agreed = partner.agreements.iter().filter(move |one| one.dataset == "service-request" && one.is_valid(today));
        let prefixes = agreed.flat_map(|one| &one.divisions);
        prefixes.flat_map(move |prefix| partner.codes.iter().map(move |no| (partner, no.as_str(), prefix.as_str())))
    })
}

/// Lists the slugs of the departments and citizen-facing platforms that have a partner file but no active `service-request`
/// agreement.
pub fn lapsed(agreements: &Agreements, today: Date) -> impl Iterator<Item = &str> {
    let partners = agreements.partners().iter().filter(|one| one.may(WORK) || one.may(PLATFORM));
    partners.filter(move |one| is_lapsed(one, today)).map(|one| one.slug.as_str())
}

fn is_lapsed(partner: &Partner, today: Date) -> bool {
    !partner.agreements.iter().any(|one| one.dataset == "service-request" && one.is_valid(today))
}

/// Returns whether `partner` is a citizen-facing service platform and the event is a service request that it did not submit. A
/// platform's agreement only covers its own requests.
pub fn is_other_platforms_request(agreements: &Agreements, partner: &str, event: &Event) -> bool {
    let number = event.data.record["request_no"].as_str().unwrap_or_default();
    event.dataset_name() == "service-request"
        && agreements.partner(partner).is_some_and(|one| one.may(PLATFORM))
        && platform(agreements, event.system_name(), number).is_none_or(|own| own.slug != partner)
}

/// Finds the partner for the citizen-facing platform that issued the request `number` in a source system. The longest matching
/// entry of a partner's `codes` wins, and then a partner with an active agreement.
pub fn platform<'a>(agreements: &'a Agreements, system: &str, number: &str) -> Option<&'a Partner> {
    let is_own = |code: &str| match code.split_once('/') {
        Some((code_system, prefix)) => code_system == system && number.starts_with(prefix),
        None => code == system,
    };
    let platforms = agreements.partners().iter().filter(|one| one.may(PLATFORM));
    let codes = platforms.flat_map(|one| one.codes.iter().map(move |code| (one, code.as_str())));
    let today = clock::today();
    let matching = codes.filter(|(_, code)| is_own(code));
    matching.min_by_key(|(one, code)| (Reverse(code.len()), is_lapsed(one, today))).map(|(one, _)| one)
}

/// Returns a warning for each department and division, or platform code, whose service requests several partners claim. Only
/// the partner file name would decide which one receives them.
pub fn ambiguous_assignment_warnings(agreements: &Agreements, today: Date) -> Vec<String> {
    let mut claims: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for (partner, no, prefix) in department_coverage(agreements, today) {
        claims
            .entry(format!("the service requests of department `{no}` in `{prefix}`"))
            .or_default()
            .insert(partner.slug.as_str());
    }
    for partner in agreements.partners().iter().filter(|one| one.may(PLATFORM) && !is_lapsed(one, today)) {
        for code in &partner.codes {
            claims.entry(format!("the requests of `{code}`")).or_default().insert(partner.slug.as_str());
        }
    }
    let warning = |(scope, slugs): (String, BTreeSet<&str>)| {
        format!(
            "`{}` claim {scope}, but only one partner receives them: distinguish the partners by `codes` or `divisions`",
            Vec::from_iter(slugs).join("` and `")
        )
    };
    claims.into_iter().filter(|(_, slugs)| slugs.len() > 1).map(warning).collect()
}

/// Returns warnings about `service-request` agreements whose `where` or `own` uses a field that status updates do not contain.
///
/// Notifications and read access are evaluated without the application's fields. With such an agreement, a citizen-facing
/// platform would get no updates, and a department would be assigned service requests that are never sent to it.
pub fn unsupported_filter_warnings(agreements: &Agreements) -> Vec<String> {
    let mut warnings = Vec::new();
    for partner in agreements.partners().iter().filter(|one| one.may(WORK) || one.may(PLATFORM)) {
        for one in
            partner.agreements.iter().filter(|one| one.dataset == "service-request" && one.when == DisclosureMode::Requested)
        {
            let fields = one.filter.iter().map(|(field, _)| field).chain(&one.own);
            warnings.extend(fields.filter(|field| !MATTER_FIELDS.contains(&field.as_str())).map(|field| {
                format!(
                    "`{}`: agreement `{}` filters by `{field}`, which status updates do not contain: filter by \
                     `item_code`, `dept` or `divisions`",
                    partner.slug, one.id
                )
            }));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::agreements::keys::AgreementKeys;

    const OFFICE: &str = include_str!("../../../config/partners/dept-civil-affairs.toml");
    const DONGZHAN: &str = include_str!("../../../config/partners/platform-dongzhan.toml");

    /// File name order must not decide, or one platform would receive another's requests and a county office would receive none.
    #[test]
    fn the_more_specific_partner_wins_regardless_of_file_name() {
        for (wide, narrow) in [("aa", "bb"), ("bb", "aa")] {
            let folder = tempfile::tempdir().unwrap();
            for (slug, division, code) in [(wide, "22", "smart-community"), (narrow, "220105", "smart-community/DZ-")] {
                let office = OFFICE.replace("civil-affairs", slug).replace(r#"["22"]"#, &format!("[{division:?}]"));
                let platform = DONGZHAN.replace("dongzhan", slug).replace("smart-community/DZ-", code);
                std::fs::write(folder.path().join(format!("dept-{slug}.toml")), office).unwrap();
                std::fs::write(folder.path().join(format!("platform-{slug}.toml")), platform).unwrap();
            }
            let agreements = Agreements::load(folder.path(), &AgreementKeys::new([7; 32])).unwrap();
            let day = time::macros::date!(2018 - 01 - 02);
            assert!(ambiguous_assignment_warnings(&agreements, day).is_empty());
            for (slug, division, number) in [(wide, "220171001001", "CY-1"), (narrow, "220105004001", "DZ-1")] {
                assert_eq!(department(&agreements, "01", division, day).unwrap().slug, format!("dept-{slug}"));
                assert_eq!(platform(&agreements, "smart-community", number).unwrap().slug, format!("platform-{slug}"));
            }
        }
    }

    /// The old partner file often stays in place for a while.
    #[test]
    fn a_platform_with_an_active_agreement_wins_over_an_expired_one() {
        for (old, new) in [("aa", "bb"), ("bb", "aa")] {
            let folder = tempfile::tempdir().unwrap();
            for (slug, until) in [(old, "2017-12-31"), (new, "2099-12-31")] {
                let platform = DONGZHAN.replace("dongzhan", slug).replace("valid_to = ", &format!("valid_to = \"{until}\" # "));
                std::fs::write(folder.path().join(format!("platform-{slug}.toml")), platform).unwrap();
            }
            let agreements = Agreements::load(folder.path(), &AgreementKeys::new([7; 32])).unwrap();
            assert_eq!(platform(&agreements, "smart-community", "DZ-1").unwrap().slug, format!("platform-{new}"));
            assert_eq!(Vec::from_iter(lapsed(&agreements, clock::today())), [format!("platform-{old}")]);
            assert!(ambiguous_assignment_warnings(&agreements, clock::today()).is_empty());
        }
    }

    /// Such a platform would receive no status updates.
    #[test]
    fn warns_of_a_filter_on_a_request_only_field() {
        let folder = tempfile::tempdir().unwrap();
        for (choice, warnings) in [("channel = 'web'", 1), ("item_code = '0101'", 0)] {
            let file = DONGZHAN.replacen("when = ", &format!("where = {{ {choice} }}\nwhen = "), 1);
            std::fs::write(folder.path().join("platform-dongzhan.toml"), file).unwrap();
            let agreements = Agreements::load(folder.path(), &AgreementKeys::new([7; 32])).unwrap();
            assert_eq!(unsupported_filter_warnings(&agreements).len(), warnings, "{choice}");
        }
    }

    #[test]
    fn warns_of_partners_with_the_same_responsibility() {
        let folder = tempfile::tempdir().unwrap();
        for slug in ["aa", "bb"] {
            std::fs::write(folder.path().join(format!("dept-{slug}.toml")), OFFICE.replace("civil-affairs", slug)).unwrap();
            std::fs::write(folder.path().join(format!("platform-{slug}.toml")), DONGZHAN.replace("dongzhan", slug)).unwrap();
        }
        let agreements = Agreements::load(folder.path(), &AgreementKeys::new([7; 32])).unwrap();
        let warnings = ambiguous_assignment_warnings(&agreements, time::macros::date!(2018 - 01 - 02));
        let names: Vec<_> = warnings.iter().filter_map(|warning| warning.split(" claim ").next()).collect();
        assert_eq!(names, ["`platform-aa` and `platform-bb`", "`dept-aa` and `dept-bb`"]);
    }
}
