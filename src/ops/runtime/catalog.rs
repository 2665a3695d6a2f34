//! Loads the hub's definitions (schemas, partners and adapters) and collects all their errors.

pub mod digest;
pub mod policies;
pub(crate) mod shipped_programs;
pub mod tables;

use std::{path::Path, sync::Arc};

use adapter::spec::{self, AdapterSpec, CompileMode};
use errors::Fault;
use model::{
    agreements::{Agreements, ValidationContext, keys::AgreementKeys, last_known_good::LastKnownGood},
    china::codes,
    schema::SchemaRegistry,
};
use settings::{BAD_CONFIG, Config, keys::Keys};

/// The compile policy at startup: skip the mapping scripts shipped with the product, which would take most of the startup
/// time.
pub const AT_START: CompileMode = CompileMode::Unless(shipped_programs::is_shipped);

/// Whether the partners in `hub.partners` must have their URLs and secrets set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecretsPolicy {
    /// They are required, as for a running hub.
    Required,
    /// They may be missing, as for inspecting the configuration offline.
    Optional,
}

/// The schemas, agreements and adapters, which can be loaded without a database or bus.
pub struct HubDefinitions {
    pub registry: SchemaRegistry,
    pub agreements: Agreements,
    pub adapters: Vec<Arc<AdapterSpec>>,
}

impl HubDefinitions {
    /// Loads schemas, partners and adapters, and reports all their errors. With [`SecretsPolicy::Required`], as at startup, invalid
    /// partners and adapters are logged and skipped.
    pub fn load(config: &Config, keys: &Keys, secrets: SecretsPolicy) -> Result<Self, Vec<Fault>> {
        Self::load_with(config, keys, secrets, CompileMode::Eager)
    }

    /// Like [`Self::load`], with `compile` choosing when mapping scripts are compiled. A caller that maps no rows can skip
    /// compiling, and then does not see their errors.
    pub fn load_with(config: &Config, keys: &Keys, secrets: SecretsPolicy, compile: CompileMode) -> Result<Self, Vec<Fault>> {
        let skip_invalid = secrets == SecretsPolicy::Required;
        let mut faults = Vec::new();
        let registry = registry(config).map_err(|found| faults.extend(found)).ok();
        let agreements = registry.as_ref().and_then(|registry| {
            let read = if skip_invalid {
                // Starting in a different working directory does not mean that the partner files were removed, so leave the
                // last-known-good copies alone.
                let last_good = (!assets::has_no_partners(config)).then(|| LastKnownGood::in_data(&config.hub.data));
                let good = valid_agreements(config, keys, secrets, registry, last_good.as_ref());
                good.map(|(agreements, faults)| log_and_keep(agreements, &faults))
            } else {
                agreements(config, keys, secrets, registry)
            };
            read.map_err(|found| faults.extend(found)).ok()
        });
        let systems = if skip_invalid { &config.hub.systems[..] } else { &[] };
        let (adapters, found) = adapters(config, systems, registry.as_ref(), compile);
        if skip_invalid && !adapters.is_empty() {
            // In a running hub, a broken adapter disables only itself.
            found.iter().for_each(|fault| tracing::error!(reason = %fault, "skipping an invalid adapter"));
        } else {
            faults.extend(found);
        }
        match (registry, agreements) {
            (Some(registry), Some(agreements)) if faults.is_empty() => Ok(Self { registry, agreements, adapters }),
            _ => Err(faults),
        }
    }

    /// Loads only the dataset schemas and partner files, and fails if any is invalid. CLI commands about partners use this, so
    /// that they neither wait for adapters nor fail because of them.
    pub fn of_partners(config: &Config, keys: &Keys) -> Result<Self, Vec<Fault>> {
        let (definitions, faults) = Self::of_good_partners(config, keys)?;
        if faults.is_empty() { Ok(definitions) } else { Err(faults) }
    }

    /// Loads the dataset schemas and the valid partner files, for a command about the partner `slug`. Errors in partner files
    /// are returned only if `slug` is not found, since they may explain why.
    pub fn of_partner(config: &Config, keys: &Keys, slug: &str) -> Result<Self, Vec<Fault>> {
        let (definitions, faults) = Self::of_good_partners(config, keys)?;
        if faults.is_empty() || definitions.agreements.partner(slug).is_some() { Ok(definitions) } else { Err(faults) }
    }

    /// Loads the dataset schemas and the valid partner files, without adapters. The `Ok` value includes the errors of invalid
    /// or missing partner files. Fails if the schemas or the partner folder cannot be loaded.
    pub fn of_good_partners(config: &Config, keys: &Keys) -> Result<(Self, Vec<Fault>), Vec<Fault>> {
        let registry = registry(config)?;
        let load = |agreement_keys: &AgreementKeys, context: &ValidationContext<'_>| {
            Agreements::load_good(&config.paths.partners, agreement_keys, context, None)
        };
        let (agreements, faults) =
            with_validation_context(config, keys, SecretsPolicy::Optional, &registry, load).map_err(|fault| vec![fault])?;
        let faults = if faults.is_empty() { missing(config, &agreements) } else { faults };
        Ok((Self { registry, agreements, adapters: Vec::new() }, faults))
    }
}

/// Loads the adapters of the source systems named in `systems` (all, if empty). Returns the valid adapters and the errors of
/// the invalid ones. With a `registry`, an adapter that writes an incompatible schema version is invalid too.
pub(super) fn adapters(
    config: &Config,
    systems: &[String],
    registry: Option<&SchemaRegistry>,
    compile: CompileMode,
) -> (Vec<Arc<AdapterSpec>>, Vec<Fault>) {
    let (mut adapters, mut found) = spec::load_named(&config.paths.adapters, systems, compile);
    if let Some(registry) = registry {
        adapters.retain(|spec| {
            let errors = tables::version_faults(spec, registry);
            let is_good = errors.is_empty();
            found.extend(errors);
            is_good
        });
    }
    (adapters.into_iter().map(Arc::new).collect(), found)
}

/// Logs the partner file errors in `faults`, warns if there are no partners, and returns `agreements` unchanged. An invalid
/// file affects only its own partner, whose last valid version stays in force.
fn log_and_keep(agreements: Agreements, faults: &[Fault]) -> Agreements {
    log_partner_errors(faults);
    if agreements.partners().is_empty() {
        tracing::warn!("no partner has an agreement, so nothing is delivered: `civilhub init` writes examples");
    }
    agreements
}

/// Logs each error found in a partner file, noting that the hub uses the file's last valid version if there is one.
pub(super) fn log_partner_errors(faults: &[Fault]) {
    for fault in faults {
        tracing::error!(error = %fault, "invalid partner file: its last valid version stays in force, or the partner is unavailable if there is none");
    }
}

/// Loads the dataset schemas and validates them against the built-in code lists.
pub fn registry(config: &Config) -> Result<SchemaRegistry, Vec<Fault>> {
    SchemaRegistry::load(&config.paths.schemas, Arc::new(codes::has))
}

/// Keeps the adapters of the source systems named in `systems`, or all if the list is empty. Fails if a named system has no
/// adapter, with an error that points to the configuration `file`.
pub fn select_adapters(
    adapters: Vec<Arc<AdapterSpec>>,
    systems: &[String],
    file: Option<&Path>,
) -> Result<Vec<Arc<AdapterSpec>>, Vec<Fault>> {
    let exists = |name: &str| adapters.iter().any(|spec| spec.slug.as_str() == name);
    let unknown = systems.iter().filter(|name| !exists(name));
    let faults: Vec<Fault> = unknown.map(|name| no_such_system(name, &adapters, file)).collect();
    if !faults.is_empty() {
        return Err(faults);
    }
    let named = |spec: &Arc<AdapterSpec>| systems.is_empty() || systems.iter().any(|name| spec.slug.as_str() == name);
    Ok(adapters.into_iter().filter(named).collect())
}

fn no_such_system(name: &str, adapters: &[Arc<AdapterSpec>], file: Option<&Path>) -> Fault {
    let fault = Fault::new(BAD_CONFIG, format!("`hub.systems` names `{name}`, which has no adapter"));
    let fault = match file {
        Some(file) => fault.in_file(file.display().to_string()),
        None => fault,
    };
    fault.suggest_closest(name, adapters.iter().map(|spec| spec.slug.as_str()), "`civilhub adapter list` shows the adapters")
}

/// Derives the master key from which each partner's hash and data keys are derived.
pub fn agreement_keys(keys: &Keys) -> AgreementKeys {
    AgreementKeys::new(keys.derive("govern")).with_suite(keys.encryption.suite())
}

pub fn agreements(
    config: &Config,
    keys: &Keys,
    secrets: SecretsPolicy,
    registry: &SchemaRegistry,
) -> Result<Agreements, Vec<Fault>> {
    let (agreements, faults) = valid_agreements(config, keys, secrets, registry, None)?;
    if faults.is_empty() { Ok(agreements) } else { Err(faults) }
}

/// Loads the sharing agreements from the partner files, and returns them with the errors of the invalid files. With
/// `last_good`, an invalid file is replaced by its last valid copy.
///
/// # Errors
/// The folder cannot be read, or a partner named in `hub.partners` has no valid file.
pub fn valid_agreements(
    config: &Config,
    keys: &Keys,
    secrets: SecretsPolicy,
    registry: &SchemaRegistry,
    last_good: Option<&LastKnownGood>,
) -> Result<(Agreements, Vec<Fault>), Vec<Fault>> {
    let load = |agreement_keys: &AgreementKeys, context: &ValidationContext<'_>| {
        Agreements::load_good(&config.paths.partners, agreement_keys, context, last_good)
    };
    let (agreements, faults) = with_validation_context(config, keys, secrets, registry, load).map_err(|fault| vec![fault])?;
    let missing = missing(config, &agreements);
    match (missing.is_empty(), faults.is_empty()) {
        (true, _) => Ok((agreements, faults)),
        // Its file may be one of the invalid ones, whose errors are more informative.
        (false, false) => Err(faults),
        (false, true) => Err(missing),
    }
}

/// Reloads the agreements of a running hub. Also returns the errors of invalid files, whose partners stay unchanged. A
/// partner whose file is gone is removed, even if `hub.partners` named it at startup, since that setting may have been
/// corrected.
///
/// # Errors
/// The folder cannot be read.
pub(super) fn changed_agreements(
    config: &Config,
    keys: &Keys,
    registry: &SchemaRegistry,
    current: &Agreements,
) -> Result<(Agreements, Vec<Fault>), Vec<Fault>> {
    let last_good = LastKnownGood::in_data(&config.hub.data);
    let load = |agreement_keys: &AgreementKeys, context: &ValidationContext<'_>| {
        current.reload(&config.paths.partners, agreement_keys, context, &last_good)
    };
    with_validation_context(config, keys, SecretsPolicy::Required, registry, load).map_err(|fault| vec![fault])
}

/// Builds the master key for partner keys and the context that partner files are validated against (datasets, fields and
/// required partners). Calls `load` with both and returns its result.
fn with_validation_context<T>(
    config: &Config,
    keys: &Keys,
    secrets: SecretsPolicy,
    registry: &SchemaRegistry,
    load: impl FnOnce(&AgreementKeys, &ValidationContext<'_>) -> T,
) -> T {
    let env = config.env.clone();
    let govern = agreement_keys(keys).with_lookup(move |name| settings::variable(&env, name));
    let fields = |dataset: &str| {
        let schema = registry.get(dataset).or_else(|| registry.latest(&dataset.into()))?;
        let values = registry.unchanged(schema).into_iter().filter(|field| !schema.structures.contains(&field.pointer));
        let pointers = values.map(|field| field.pointer.trim_start_matches('/'));
        Some(pointers.map(|pointer| pointer.replace("/*/", ".").replace('/', ".")).collect())
    };
    let required = match secrets {
        SecretsPolicy::Required => config.hub.partners.iter().map(String::as_str).collect(),
        SecretsPolicy::Optional => Vec::new(),
    };
    let datasets = registry.newest().map(|schema| schema.dataset.as_str()).collect();
    let context = ValidationContext { datasets, fields: &fields, required, schemas: config.schemas_url() };
    load(&govern, &context)
}

/// Returns an error for each partner that `hub.partners` names but that is not loaded.
pub(super) fn missing(config: &Config, agreements: &Agreements) -> Vec<Fault> {
    let missing = config.hub.partners.iter().filter(|name| agreements.partner(name).is_none());
    missing.map(|name| no_such_partner(name, agreements)).collect()
}

fn no_such_partner(name: &str, agreements: &Agreements) -> Fault {
    let slugs = agreements.partners().iter().map(|partner| partner.slug.as_str());
    Fault::new(BAD_CONFIG, format!("`hub.partners` names `{name}`, which has no partner file")).suggest_closest(
        name,
        slugs,
        "`civilhub partner list` shows the partners",
    )
}
