//! Checks the hub's definitions: schemas, adapters, partners and agreements. Each kind is loaded separately, so that an error
//! in one does not hide findings about the others.

use std::{path::Path, sync::Arc};

use time::Date;

use super::{
    Category::{Adapters, Agreements, Configuration, Schemas},
    Finding, Status,
    ineffective_settings::ineffective_settings,
    masking_forms::unsupported_forms,
    queries::unanswerable,
    shared_resources::shared,
    unmet::{NEVER_MET, unmet},
    withheld::withheld,
};
use adapter::spec::{self, AdapterSpec};
use errors::Code;
use model::{
    agreements::{agreement::Agreement, partner::Partner, reidentification},
    clock,
    schema::SchemaRegistry,
};
use runtime::{SecretsPolicy, catalog::tables};
use settings::{Config, keys::Keys};
use supervision::rule;

/// No partner has an agreement.
pub const NO_AGREEMENTS: Code = Code::new(8280);
/// There is no schema in the folder.
pub const NO_SCHEMAS: Code = Code::new(8281);
/// There is no adapter in the folder.
pub const NO_ADAPTERS: Code = Code::new(8282);
/// A subfolder of the adapters folder has no `adapter.toml`.
pub const NOT_AN_ADAPTER: Code = Code::new(8283);
/// An agreement has expired without a successor.
pub const AGREEMENT_EXPIRED: Code = Code::new(8284);
/// An agreement expires soon.
pub const AGREEMENT_EXPIRING: Code = Code::new(8285);
/// Other fields delivered to a partner reveal an ID number that an agreement masks.
pub const ID_NUMBER_REVEALED: Code = Code::new(8289);

/// Number of days before an agreement or a medical assistance rule expires at which warnings start.
pub(super) const SOON_DAYS: i64 = 30;

/// The adapters and partners that could be loaded, with the findings from loading them.
#[derive(Default)]
pub(super) struct LoadedDefinitions {
    pub adapters: Vec<Arc<AdapterSpec>>,
    pub partners: Vec<Partner>,
    pub findings: Vec<Finding>,
}

pub(super) fn read(config: &Config, file: Option<&Path>) -> LoadedDefinitions {
    let mut loaded = LoadedDefinitions::default();
    let registry = schemas(config, &mut loaded.findings);
    adapters(config, file, &mut loaded);
    if let Some(registry) = registry {
        let wrong = loaded
            .adapters
            .iter()
            .flat_map(|spec| [spec.missing_schemas(&registry), tables::version_faults(spec, &registry)].concat());
        loaded.findings.extend(wrong.map(|fault| Finding::fault(Adapters, &fault)));
        partners(config, &registry, &mut loaded);
        loaded
            .findings
            .extend(tables::lake_faults(&loaded.partners, &registry).iter().map(|fault| Finding::fault(Schemas, fault)));
        // Rules that fail to load are reported by the startup check.
        let rules = rule::load(&config.paths.rules).unwrap_or_default();
        let misspelt = rules.iter().flat_map(|rule| rule.warnings(&registry));
        loaded.findings.extend(misspelt.map(|fault| Finding::warn_from(Configuration, &fault)));
    }
    let mut warnings = ineffective_settings(config, &loaded.adapters, &loaded.partners);
    warnings.extend(shared(config, &loaded.adapters, &loaded.partners));
    loaded.findings.extend(warnings.iter().map(|fault| Finding::warn_from(Configuration, fault)));
    loaded
}

fn schemas(config: &Config, findings: &mut Vec<Finding>) -> Option<SchemaRegistry> {
    match runtime::registry(config) {
        Ok(registry) if registry.iter().next().is_none() => {
            let message = format!("the folder `{}` contains no schema", config.paths.schemas.display());
            findings.push(Finding::fail(
                Schemas,
                NO_SCHEMAS,
                message,
                "check `paths.schemas` and what is mounted there: without schemas every record is rejected",
            ));
            None
        }
        Ok(registry) => {
            findings.push(Finding::ok(Schemas, format!("{} schemas are valid", registry.iter().count())));
            findings.extend(registry.warnings().iter().map(|fault| Finding::warn_from(Schemas, fault)));
            Some(registry)
        }
        Err(faults) => {
            findings.extend(faults.iter().map(|fault| Finding::fault(Schemas, fault)));
            None
        }
    }
}

fn adapters(config: &Config, file: Option<&Path>, loaded: &mut LoadedDefinitions) {
    let folder = &config.paths.adapters;
    let (found, faults) = spec::load_named(folder, &[], runtime::AT_START);
    loaded.findings.extend(faults.iter().map(|fault| Finding::fault(Adapters, fault)));
    loaded.findings.extend(non_adapter_folders(folder));
    let all: Vec<Arc<AdapterSpec>> = found.into_iter().map(Arc::new).collect();
    if all.is_empty() && faults.is_empty() {
        let message = format!("the folder `{}` contains no adapter", folder.display());
        loaded.findings.push(Finding::warn(
            Adapters,
            NO_ADAPTERS,
            message,
            "check `paths.adapters` and what is mounted there: nothing will be read",
        ));
        return;
    }
    match runtime::select_adapters(all.clone(), &config.hub.systems, file) {
        Ok(connected) => {
            let message = format!("{} adapters are valid, {} of them connected", all.len(), connected.len());
            loaded.findings.push(Finding::ok(Adapters, message));
            loaded.adapters = connected;
        }
        Err(faults) => {
            loaded.findings.extend(faults.iter().map(|fault| Finding::fault(Adapters, fault)));
            loaded.adapters =
                all.into_iter().filter(|spec| config.hub.systems.iter().any(|name| name == spec.slug.as_str())).collect();
        }
    }
}

/// Reports subfolders without an `adapter.toml`, which the hub silently skips.
fn non_adapter_folders(folder: &Path) -> Vec<Finding> {
    let Ok(entries) = std::fs::read_dir(folder) else { return Vec::new() };
    let mut folders: Vec<_> = entries.filter_map(|entry| Some(entry.ok()?.path())).filter(|path| path.is_dir()).collect();
    // Names with a leading dot are internals of a mounted volume.
    folders
        .retain(|path| !spec::is_adapter(path) && !path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.')));
    folders.sort();
    let finding = |path: &std::path::PathBuf| {
        let message = format!("the folder `{}` has no `adapter.toml` and is skipped", path.display());
        Finding::fail(
            Adapters,
            NOT_AN_ADAPTER,
            message,
            "restore the file (`civilhub adapter test` checks it), or remove the folder",
        )
    };
    folders.iter().map(finding).collect()
}

fn partners(config: &Config, registry: &SchemaRegistry, loaded: &mut LoadedDefinitions) {
    let keys = Keys::load(&config.key_file()).unwrap_or_else(|_| Keys::dry_run());
    let read = runtime::agreements(config, &keys, SecretsPolicy::Required, registry).or_else(|faults| {
        loaded.findings.extend(faults.iter().map(|fault| Finding::fault(Agreements, fault)));
        // Fall back to loading without secrets and skipping bad files, so that the remaining partners are still checked.
        runtime::valid_agreements(config, &keys, SecretsPolicy::Optional, registry, None).map(|(good, _)| good)
    });
    let Ok(read) = read else { return };
    loaded.partners = read.partners().to_vec();
    let before = loaded.findings.len();
    for partner in &loaded.partners {
        loaded.findings.extend(validity(partner, clock::today()));
    }
    if loaded.findings.len() == before {
        loaded.findings.push(summary(&loaded.partners, clock::today()));
    }
    let hint = "deliver the number as `hashed`, or remove the other field or change its form";
    let revealing = loaded.partners.iter().flat_map(reidentification::warnings);
    loaded.findings.extend(revealing.map(|message| Finding::warn(Agreements, ID_NUMBER_REVEALED, message, hint)));
    let hint = "write the value as the schema defines it, with codes in quotes. For a division, correct the code or add the new \
         division";
    let unmatchable = loaded.partners.iter().flat_map(|partner| unmet(partner, registry));
    loaded.findings.extend(unmatchable.map(|message| Finding::warn(Agreements, NEVER_MET, message, hint)));
    let ineffective =
        loaded.partners.iter().flat_map(|partner| [withheld(partner, registry), unsupported_forms(partner, registry)].concat());
    loaded.findings.extend(ineffective.map(|fault| Finding::warn_from(Agreements, &fault)));
    loaded.findings.extend(loaded.partners.iter().flat_map(unanswerable).map(|fault| Finding::warn_from(Agreements, &fault)));
}

/// Returns a finding that counts the partners' sharing agreements. Having none is only a warning, because a hub may be
/// installed before its first partner.
fn summary(partners: &[Partner], today: Date) -> Finding {
    if partners.iter().all(|partner| partner.agreements.is_empty()) {
        let hint = "check `paths.partners` and what is mounted there. `civilhub init` writes examples";
        return Finding::warn(Agreements, NO_AGREEMENTS, "no partner has an agreement: every record is dead-lettered", hint);
    }
    Finding::ok(Agreements, in_force(partners, today))
}

/// Describes how many agreements are in force. Future and superseded agreements are not errors, but are not counted as in
/// force.
fn in_force(partners: &[Partner], today: Date) -> String {
    let all: Vec<&Agreement> = partners.iter().flat_map(|partner| &partner.agreements).collect();
    let valid = all.iter().filter(|agreement| agreement.is_valid(today)).count();
    let share = if valid == all.len() { "all".to_owned() } else { format!("{valid} of them") };
    format!("{} partners have {} agreements, {share} in force", partners.len(), all.len())
}

fn validity(partner: &Partner, today: Date) -> Vec<Finding> {
    let hint = "renew the agreement and update `valid_to` in the partner file, or remove the agreement if another partner \
         receives the dataset";
    let followed = |agreement: &Agreement, day: Date| {
        partner.agreements.iter().any(|other| other.is_valid(day) && follows(other, agreement))
    };
    let finding_for = |agreement: &Agreement| {
        let name = format!("agreement `{}` of `{}` for `{}`", agreement.id, partner.slug, agreement.dataset);
        let last = clock::iso_date(agreement.valid_to);
        let days = (agreement.valid_to - today).whole_days();
        if days < 0 {
            // If another agreement on the dataset is valid, this one may have been meant to end, so only warn.
            let is_alone = !partner.agreements.iter().any(|other| other.dataset == agreement.dataset && other.is_valid(today));
            let status = if is_alone { Status::Fail } else { Status::Warn };
            let message = format!("{name} expired on {last}: nothing is delivered under it");
            return (!followed(agreement, today)).then(|| Finding::new(Agreements, status, AGREEMENT_EXPIRED, message, hint));
        }
        let next = agreement.valid_to.next_day().unwrap_or(agreement.valid_to);
        (days < SOON_DAYS && !followed(agreement, next))
            .then(|| Finding::warn(Agreements, AGREEMENT_EXPIRING, format!("{name} expires in {days} days, on {last}"), hint))
    };
    partner.agreements.iter().filter_map(finding_for).collect()
}

/// Returns whether the agreement `next` can replace the agreement `ended`: it has the same dataset and delivery mode, an
/// overlapping division and no additional `where` filter.
fn follows(next: &Agreement, ended: &Agreement) -> bool {
    let overlaps = |one: &String| ended.divisions.iter().any(|other| one.starts_with(other) || other.starts_with(one));
    let has_no_extra_filter = next.filter.iter().all(|wanted| ended.filter.contains(wanted));
    next.dataset == ended.dataset && next.when == ended.when && has_no_extra_filter && next.divisions.iter().any(overlaps)
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;
    use model::agreements::{self, keys::AgreementKeys};

    /// An agreement for lookups does not replace an expired agreement for deliveries.
    #[test]
    fn a_successor_agreement_must_cover_the_same_records() {
        let dir = tempfile::tempdir().unwrap();
        let agreement = |year: u32, when: &str, division: &str, filter: &str| {
            format!(
                "[[agreement]]\nid = 'until-{year}'\ndataset = 'person'\nwhen = '{when}'\npurpose = 'p'\nlegal_basis = 'law'\n\
                 valid_from = '2017-01-01'\nvalid_to = '{year}-12-31'\ndivisions = ['{division}']\n{filter}\n[agreement.fields]\nname = 'plain'\n"
            )
        };
        let (men, women) = ("where = { sex = '1' }", "where = { sex = '2' }");
        for (when, division, filter, is_reported) in [
            ("recorded", "22", "", false),
            ("recorded", "22", men, false),
            ("recorded", "22", women, true),
            ("requested", "22", "", true),
            ("recorded", "2202", "", true),
        ] {
            let (ends, next) = (agreement(2017, "recorded", "2201", men), agreement(2018, when, division, filter));
            let text = format!("slug = 'bank'\nname = 'Bank'\n[transport]\nkind = 'mailbox'\n{ends}{next}");
            std::fs::write(dir.path().join("bank.toml"), text).unwrap();
            let read = agreements::Agreements::load(dir.path(), &AgreementKeys::new([1; 32])).unwrap();
            for (day, code) in [(date!(2017 - 12 - 20), AGREEMENT_EXPIRING), (date!(2018 - 01 - 02), AGREEMENT_EXPIRED)] {
                let found: Vec<_> = validity(&read.partners()[0], day).iter().map(|one| (one.code, one.status)).collect();
                assert_eq!(
                    found,
                    Vec::from_iter(is_reported.then_some((code, Status::Warn))),
                    "{when} {division} {filter} {day}"
                );
            }
        }
    }

    #[test]
    fn an_agreement_that_has_not_begun_is_not_in_force() {
        let dir = tempfile::tempdir().unwrap();
        let text = "slug = 'bank'\nname = 'Bank'\n[transport]\nkind = 'mailbox'\n[[agreement]]\nid = 'a'\ndataset = 'person'\n\
                    purpose = 'p'\nlegal_basis = 'law'\nvalid_from = '2017-01-01'\nvalid_to = '2017-12-31'\ndivisions = ['22']\n\
                    [agreement.fields]\nname = 'plain'\n";
        std::fs::write(dir.path().join("bank.toml"), text).unwrap();
        let read = agreements::Agreements::load(dir.path(), &AgreementKeys::new([1; 32])).unwrap();
        assert!(in_force(read.partners(), date!(2016 - 12 - 31)).ends_with("0 of them in force"));
        assert!(in_force(read.partners(), date!(2017 - 01 - 01)).ends_with("all in force"));
        assert_eq!(summary(read.partners(), date!(2017 - 01 - 01)).status, Status::Ok);
    }

    #[test]
    fn warns_if_there_is_no_agreement() {
        let finding = summary(&[], date!(2017 - 01 - 01));
        assert_eq!((finding.code, finding.status), (NO_AGREEMENTS, Status::Warn));
    }
}
