//! `civilhub check`: validates the configuration, schemas, adapters and partners offline, and reports all errors at once.

use std::process::ExitCode;

use serde_json::json;

use super::{Global, output};
use adapter::spec::AdapterSpec;
use adapter_tools::lint;
use crypto::signature::algorithm;
use db::Store;
use dispatcher::webhook::Webhook;
use errors::Fault;
use model::{
    agreements::partner::{Partner, Transport},
    clock,
};
use runtime::{HubDefinitions, SecretsPolicy};
use settings::keys::Keys;
use supervision::rule;

/// Returns a warning if the adapter name `slug` is one that the hub uses for its own records, such as `console` or
/// `settlement`. It is not an error, because an adapter that has already delivered records cannot simply be renamed.
pub(super) fn reserved_name_warning(slug: &str) -> Option<String> {
    crate::roles::RESERVED_SYSTEMS.contains(&slug).then(|| {
        format!(
            "`{slug}` is also the name of a part of the hub, whose records could not be distinguished from this adapter's: \
             rename the adapter before its first run"
        )
    })
}

/// Returns configuration errors in the medical assistance policy, the person matching model, the supervision rules, and the
/// log, trace and console login settings. Returns nothing if the configuration cannot be loaded.
fn settings_errors(global: &Global) -> Vec<Fault> {
    let Ok(config) = global.config() else { return Vec::new() };
    [doctor::degrading_errors(&config), auth::oidc::faults(&config), doctor::startup_errors(&config)].concat()
}

pub(super) async fn run(global: &Global, format: output::Format) -> anyhow::Result<ExitCode> {
    let store = Store::open("sqlite::memory:").await.map_err(|error| error.fault())?;
    let mut warnings = Vec::new();
    let (summary, faults) = match global.config() {
        Err(faults) => (json!({}), faults.0),
        // Use fixed keys, so that the check creates no key file.
        Ok(config) => match HubDefinitions::load_with(&config, &Keys::dry_run(), SecretsPolicy::Optional, runtime::AT_START) {
            Err(faults) => (json!({}), faults),
            Ok(definitions) => {
                warnings = self::warnings(&definitions);
                // These are only warnings, because someone who checks files on another machine uses placeholder secrets.
                let suspicious =
                    [doctor::malformed_addresses(&config), doctor::misleading(&config), doctor::misnamed(&config)].concat();
                warnings.extend(suspicious.iter().map(ToString::to_string));
                let ineffective = doctor::ineffective_settings(&config, &definitions.adapters, definitions.agreements.partners());
                let shared = doctor::shared(&config, &definitions.adapters, definitions.agreements.partners());
                warnings.extend(ineffective.iter().chain(&shared).map(ToString::to_string));
                let rules = rule::load(&config.paths.rules).unwrap_or_default();
                warnings
                    .extend(rules.iter().flat_map(|rule| rule.warnings(&definitions.registry)).map(|fault| fault.to_string()));
                let mut errors = webhook_errors(&definitions);
                errors.extend(definitions.adapters.iter().flat_map(|spec| spec.missing_schemas(&definitions.registry)));
                errors.extend(runtime::lake_faults(definitions.agreements.partners(), &definitions.registry));
                match runtime::select_adapters(definitions.adapters.clone(), &config.hub.systems, global.config.as_deref()) {
                    Ok(adapters) => warnings.extend(adapters.iter().flat_map(|spec| source_warnings(spec, &store))),
                    Err(faults) => errors.extend(faults),
                }
                let counts = json!({ "schemas": definitions.registry.iter().count(), "adapters": definitions.adapters.len(), "partners": definitions.agreements.partners().len() });
                (counts, errors)
            }
        },
    };
    let faults: Vec<Fault> = faults.into_iter().chain(settings_errors(global)).collect();
    if format.is_json() {
        output::json(&json!({ "checked": summary, "faults": faults, "warnings": warnings }))?;
    } else if faults.is_empty() {
        output::say!("good: {summary}");
    } else {
        output::report(&faults);
    }
    if !format.is_json() {
        warnings.iter().for_each(|warning| eprintln!("warning {warning}"));
    }
    Ok(output::exit_code_for(!faults.is_empty()))
}

/// Returns a warning for each invalid option that prevents this adapter's source system from being read. These are not errors,
/// because the hub still starts and reads the other sources.
fn source_warnings(spec: &AdapterSpec, store: &Store) -> Vec<String> {
    lint::source_option_errors(spec, store).iter().map(|fault| format!("`{}` will not be read: {fault}", spec.slug)).collect()
}

/// Returns errors for the URLs, keys and certificates of webhooks and connectors that a running hub would reject.
fn webhook_errors(definitions: &HubDefinitions) -> Vec<Fault> {
    let webhook = |partner: &Partner| match &partner.transport {
        Transport::Webhook(settings) => Webhook::new(settings).err(),
        Transport::Connector(settings) => connectors::check(settings).err().map(|fault| vec![fault]),
        _ => None,
    };
    let of = |partner: &Partner| {
        webhook(partner).unwrap_or_default().into_iter().map(|fault| with_partner_file(fault, &partner.slug)).collect::<Vec<_>>()
    };
    definitions.agreements.partners().iter().flat_map(of).collect()
}

fn with_partner_file(fault: Fault, slug: &str) -> Fault {
    if fault.place.file.is_some() { fault } else { fault.in_file(format!("{slug}.toml")) }
}

/// Returns the warnings that `civilhub check` prints about the adapters, schemas and partner files. Examples are expiring
/// sharing agreements, partners that would receive nothing, and record keys that reveal a person.
fn warnings(definitions: &HubDefinitions) -> Vec<String> {
    let (today, partners) = (clock::today(), definitions.agreements.partners());
    let keys = definitions
        .adapters
        .iter()
        .flat_map(|spec| lint::key_warnings(spec, &definitions.registry))
        .map(|fault| fault.to_string());
    let unmet = partners.iter().flat_map(|partner| doctor::unmet(partner, &definitions.registry));
    let of_partners = partners.iter().flat_map(|partner| super::partner::warnings(partner, today));
    let withheld = partners.iter().flat_map(|partner| doctor::withheld(partner, &definitions.registry));
    let unfit = partners.iter().flat_map(|partner| doctor::unsupported_forms(partner, &definitions.registry));
    let of_schemas = definitions.registry.warnings().into_iter().chain(withheld).chain(unfit).map(|fault| fault.to_string());
    let assignment = [
        community::partners::ambiguous_assignment_warnings(&definitions.agreements, today),
        community::partners::unsupported_filter_warnings(&definitions.agreements),
    ]
    .concat();
    let unreachable = partners.iter().flat_map(|partner| [provider_warnings(partner), file_transport_warnings(partner)].concat());
    let names = definitions.adapters.iter().filter_map(|spec| reserved_name_warning(spec.slug.as_str()));
    of_partners.chain(unreachable).chain(unmet).chain(assignment).chain(names).chain(keys).chain(of_schemas).collect()
}

/// Returns warnings that explain why asset verification queries cannot be sent to this partner, a data provider such as a bank.
/// These are not errors, because the hub still starts.
fn provider_warnings(partner: &Partner) -> Vec<String> {
    let faults = exchange::provider_at_url(&Keys::dry_run(), partner).err().unwrap_or_default();
    faults.iter().map(|fault| format!("`{}` will not be queried: {fault}", partner.slug)).collect()
}

/// Returns a warning for each unreadable public key of a partner that receives its deliveries as files. The keys verify the
/// partner's responses, and with an unreadable key the partner gets no files.
fn file_transport_warnings(partner: &Partner) -> Vec<String> {
    let Transport::Files(files) = &partner.transport else { return Vec::new() };
    let keys = files.folder.public_key.iter().chain(&files.folder.next_public_key);
    let faults = keys.filter_map(|key| algorithm::public(key).err());
    faults.map(|fault| format!("`{}` will get no files: {fault}", partner.slug)).collect()
}

#[cfg(test)]
mod tests {
    use model::agreements::{Agreements, keys::AgreementKeys};

    use super::*;

    /// With a mistyped key, the partner would silently get no files.
    #[test]
    fn warns_about_an_unusable_file_transport_key() {
        let (dir, good) = (tempfile::tempdir().unwrap(), exchange::public_key(&Keys::dry_run(), "finance"));
        for (keys, expected) in [
            (format!("public_key = '{good}'\nnext_public_key = '{good}'"), Some(0)),
            (format!("public_key = '{good}'\nnext_public_key = 'ed25519:short'"), Some(1)),
            (format!("next_public_key = '{good}'"), None),
        ] {
            let text = format!(
                "slug = 'finance'\nname = 'P'\n[transport]\nkind = 'file'\nurl = 'file:///finance'\n{keys}\n[[agreement]]\nid = 'x'\n\
                 dataset = 'person'\npurpose = 'p'\nlegal_basis = 'law'\nvalid_from = '2017-07-01'\nvalid_to = '2017-12-31'\n\
                 divisions = ['22']\n[agreement.fields]\nname = 'masked'\n"
            );
            std::fs::write(dir.path().join("finance.toml"), text).unwrap();
            let agreements = Agreements::load(dir.path(), &AgreementKeys::new([7; 32])).ok();
            assert_eq!(agreements.map(|all| file_transport_warnings(&all.partners()[0]).len()), expected, "{keys}");
        }
    }

    /// The records of an adapter named `person-index` would be mistaken for merges and splits.
    #[test]
    fn warns_about_an_adapter_with_a_reserved_name() {
        let (dir, root) = (tempfile::tempdir().unwrap(), std::path::Path::new(env!("CARGO_MANIFEST_DIR")));
        let mut config = settings::Config::load(None, None).unwrap();
        (config.paths.schemas, config.paths.partners) = (root.join("schemas"), dir.path().to_owned());
        let (mut definitions, _) = HubDefinitions::of_good_partners(&config, &Keys::dry_run()).unwrap();
        for (slug, expected) in [("funeral", false), ("console", true), ("person-index", true), ("community-services", true)] {
            let mut spec = AdapterSpec::load(&root.join("adapters/funeral")).unwrap();
            spec.slug = slug.into();
            definitions.adapters = vec![std::sync::Arc::new(spec)];
            assert_eq!(warnings(&definitions).iter().any(|warning| warning.contains("part of the hub")), expected, "{slug}");
        }
    }
}
