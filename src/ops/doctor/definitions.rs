//! Checks the hub's definitions: schemas, adapters, partners and agreements. Each kind is loaded separately, so that an error
//! in one does not hide findings about the others.

use std::{path::Path, sync::Arc};

use time::Date;

use super::{
    Category::{Adapters, Agreements, Configuration, Schemas},
    Finding, Status,
    ineffective_settings::moot,
    masking_forms::unfit,
    queries::unanswerable,
    shared_resources::shared,
    unmet::{NEVER_MET, unmet},
    withheld::withheld,
};
use adapter::spec::{self, AdapterSpec};
use bus::Queue;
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

impl LoadedDefinitions {
    /// Returns the queues that a running hub should have.
    pub fn queues(&self, config: &Config) -> Vec<Queue> {
        let deliver = self.partners.iter().map(|partner| Queue::Deliver(partner.slug.as_str().into()));
        Queue::records(config.bus.partitions).chain(deliver).chain([Queue::Dead]).collect()
    }
}

pub(super) fn read(config: &Config, file: Option<&Path>) -> LoadedDefinitions {
    let mut plans = LoadedDefinitions::default();
    let registry = schemas(config, &mut plans.findings);
    adapters(config, file, &mut plans);
    if let Some(registry) = registry {
        let wrong = plans
            .adapters
            .iter()
            .flat_map(|spec| [spec.missing_schemas(&registry), tables::version_faults(spec, &registry)].concat());
        plans.findings.extend(wrong.map(|fault| Finding::fault(Adapters, &fault)));
        partners(config, &registry, &mut plans);
        plans.findings.extend(tables::lake_faults(&plans.partners, &registry).iter().map(|fault| Finding::fault(Schemas, fault)));
        // Rules that fail to load are reported by the startup check.
        let rules = rule::load(&config.paths.rules).unwrap_or_default();
        let misspelt = rules.iter().flat_map(|rule| rule.warnings(&registry));
        plans.findings.extend(misspelt.map(|fault| Finding::warn_from(Configuration, &fault)));
    }
    let mut doubtful = moot(config, &plans.adapters, &plans.partners);
    doubtful.extend(shared(config, &plans.adapters, &plans.partners));
    plans.findings.extend(doubtful.iter().map(|fault| Finding::warn_from(Configuration, fault)));
    plans
}

fn schemas(config: &Config, findings: &mut Vec<Finding>) -> Option<SchemaRegistry> {
    match runtime::registry(config) {
        Ok(registry) if registry.iter().next().is_none() => {
            let message = format!("the folder `{}` holds no schema", config.paths.schemas.display());
            findings.push(Finding::fail(
                Schemas,
                NO_SCHEMAS,
                message,
                "check `paths.schemas` and what is mounted there: without schemas every record is refused",
            ));
            None
        }
        Ok(registry) => {
            findings.push(Finding::ok(Schemas, format!("{} schemas are understood", registry.iter().count())));
            findings.extend(registry.warnings().iter().map(|fault| Finding::warn_from(Schemas, fault)));
            Some(registry)
        }
        Err(faults) => {
            findings.extend(faults.iter().map(|fault| Finding::fault(Schemas, fault)));
            None
        }
    }
}

fn adapters(config: &Config, file: Option<&Path>, plans: &mut LoadedDefinitions) {
    let folder = &config.paths.adapters;
    let (found, faults) = spec::load_named(folder, &[], runtime::AT_START);
    plans.findings.extend(faults.iter().map(|fault| Finding::fault(Adapters, fault)));
    plans.findings.extend(non_adapter_folders(folder));
    let all: Vec<Arc<AdapterSpec>> = found.into_iter().map(Arc::new).collect();
    if all.is_empty() && faults.is_empty() {
        let message = format!("the folder `{}` holds no adapter", folder.display());
        plans.findings.push(Finding::warn(
            Adapters,
            NO_ADAPTERS,
            message,
            "check `paths.adapters` and what is mounted there: nothing will be read",
        ));
        return;
    }
    match runtime::connected(all.clone(), &config.hub.systems, file) {
        Ok(connected) => {
            let message = format!("{} adapters are understood, {} of them connected", all.len(), connected.len());
            plans.findings.push(Finding::ok(Adapters, message));
            plans.adapters = connected;
        }
        Err(faults) => {
            plans.findings.extend(faults.iter().map(|fault| Finding::fault(Adapters, fault)));
            plans.adapters =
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
        let message = format!("the folder `{}` has no `adapter.toml` and is passed over", path.display());
        Finding::fail(
            Adapters,
            NOT_AN_ADAPTER,
            message,
            "put the file back (`civilhub adapter test` tries it), or take the folder away",
        )
    };
    folders.iter().map(finding).collect()
}

fn partners(config: &Config, registry: &SchemaRegistry, plans: &mut LoadedDefinitions) {
    let keys = Keys::load(&config.key_file()).unwrap_or_else(|_| Keys::dry_run());
    let read = runtime::agreements(config, &keys, SecretsPolicy::Required, registry).or_else(|faults| {
        plans.findings.extend(faults.iter().map(|fault| Finding::fault(Agreements, fault)));
        // Fall back to loading without secrets and skipping bad files, so that the remaining partners are still checked.
        runtime::valid_agreements(config, &keys, SecretsPolicy::Optional, registry, None).map(|(good, _)| good)
    });
    let Ok(read) = read else { return };
    plans.partners = read.partners().to_vec();
    let before = plans.findings.len();
    for partner in &plans.partners {
        plans.findings.extend(validity(partner, clock::today()));
    }
    if plans.findings.len() == before {
        plans.findings.push(summary(&plans.partners, clock::today()));
    }
    let hint = "make the number `hashed`, or take the other field out or give it another form";
    let halves = plans.partners.iter().flat_map(reidentification::warnings);
    plans.findings.extend(halves.map(|message| Finding::warn(Agreements, ID_NUMBER_REVEALED, message, hint)));
    let hint = "write the value as the schema has it: a code in quotes; correct a division, or add a new one";
    let never = plans.partners.iter().flat_map(|partner| unmet(partner, registry));
    plans.findings.extend(never.map(|message| Finding::warn(Agreements, NEVER_MET, message, hint)));
    let in_vain = plans.partners.iter().flat_map(|partner| [withheld(partner, registry), unfit(partner, registry)].concat());
    plans.findings.extend(in_vain.map(|fault| Finding::warn_from(Agreements, &fault)));
    plans.findings.extend(plans.partners.iter().flat_map(unanswerable).map(|fault| Finding::warn_from(Agreements, &fault)));
}

/// Summarizes the agreements. Having none is only a warning, because a hub may be installed before its first partner.
fn summary(partners: &[Partner], today: Date) -> Finding {
    if partners.iter().all(|partner| partner.agreements.is_empty()) {
        let hint = "check `paths.partners` and what is mounted there; `civilhub init` writes examples";
        return Finding::warn(Agreements, NO_AGREEMENTS, "no partner has an agreement: every record is set aside", hint);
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
    let hint = "agree on a new term and set `valid_to` in the partner's file, or take the agreement out if another partner receives the dataset";
    let followed = |agreement: &Agreement, day: Date| {
        partner.agreements.iter().any(|other| other.is_valid(day) && follows(other, agreement))
    };
    let one = |agreement: &Agreement| {
        let name = format!("agreement `{}` of `{}` for `{}`", agreement.id, partner.slug, agreement.dataset);
        let last = clock::iso_date(agreement.valid_to);
        let days = (agreement.valid_to - today).whole_days();
        if days < 0 {
            // If another agreement on the dataset is valid, this one may have been meant to end, so only warn.
            let is_alone = !partner.agreements.iter().any(|other| other.dataset == agreement.dataset && other.is_valid(today));
            let status = if is_alone { Status::Fail } else { Status::Warn };
            let message = format!("{name} ran out on {last}: nothing is delivered under it");
            return (!followed(agreement, today)).then(|| Finding::new(Agreements, status, AGREEMENT_EXPIRED, message, hint));
        }
        let next = agreement.valid_to.next_day().unwrap_or(agreement.valid_to);
        (days < SOON_DAYS && !followed(agreement, next))
            .then(|| Finding::warn(Agreements, AGREEMENT_EXPIRING, format!("{name} runs out in {days} days, on {last}"), hint))
    };
    partner.agreements.iter().filter_map(one).collect()
}

/// Returns whether `next` can succeed `ended`: it has the same dataset and delivery mode, an overlapping division and no
/// additional filter.
fn follows(next: &Agreement, ended: &Agreement) -> bool {
    let meets = |one: &String| ended.divisions.iter().any(|other| one.starts_with(other) || other.starts_with(one));
    let asks_no_more = next.filter.iter().all(|wanted| ended.filter.contains(wanted));
    next.dataset == ended.dataset && next.when == ended.when && asks_no_more && next.divisions.iter().any(meets)
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;
    use model::agreements::{self, keys::AgreementKeys};

    /// The deliveries of a partner had ended, and its agreements were "all in force" because it might still ask.
    #[test]
    fn only_an_agreement_for_the_same_records_follows_one_that_ends() {
        let dir = tempfile::tempdir().unwrap();
        let agreement = |year: u32, when: &str, division: &str, filter: &str| {
            format!(
                "[[agreement]]\nid = 'until-{year}'\ndataset = 'person'\nwhen = '{when}'\npurpose = 'p'\nlegal_basis = 'law'\n\
                 valid_from = '2017-01-01'\nvalid_to = '{year}-12-31'\ndivisions = ['{division}']\n{filter}\n[agreement.fields]\nname = 'plain'\n"
            )
        };
        let (men, women) = ("where = { sex = '1' }", "where = { sex = '2' }");
        for (when, division, filter, is_told) in [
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
                assert_eq!(found, Vec::from_iter(is_told.then_some((code, Status::Warn))), "{when} {division} {filter} {day}");
            }
        }
    }

    /// They were "all in force", and nothing was delivered.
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

    /// An empty folder of partners was in order: "0 partners have 0 agreements, all in force".
    #[test]
    fn a_hub_without_any_agreement_is_warned() {
        let finding = summary(&[], date!(2017 - 01 - 01));
        assert_eq!((finding.code, finding.status), (NO_AGREEMENTS, Status::Warn));
    }
}
