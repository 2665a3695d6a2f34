//! Configuration and safety checks for demos and sandboxes. They use fictional people and stub partners, so they must never
//! touch a real hub's data or endpoints.

use std::path::{Path, PathBuf};

use super::Global;
use db::Store;
use errors::{Code, Fault};
use identity::index::IdentityKeys;
use settings::{ANY_HOST, BusKind, Config, SYSTEM, keys::Keys};

/// A demo, sandbox or benchmark was about to use a real hub's resources.
const REAL_HUB: Code = Code::new(1045);

/// The lock file that every demo leaves in its data folder.
pub(super) const DEMO_LOCK: &str = "demo.lock";

/// Loads the configuration for a demo or sandbox, with `folder` as the default data folder. Fails if it would use the database,
/// bus, lake, archive, inbox or keys of a real hub that has run, or overwrite a hub's partner files.
pub(super) async fn config(global: &Global, folder: &str) -> anyhow::Result<Config> {
    let mut config = global.config()?;
    if global.data.is_none() && config.hub.data == Path::new("data") {
        config.hub.data = PathBuf::from(folder);
    }
    // Accept any host name. The data is fictional, and partners connect through port forwards or test networks.
    if config.http.hosts.is_empty() {
        config.http.hosts.push(ANY_HOST.to_owned());
    }
    // Even with its own data folder, a trial may share the bus, lake, archive, inbox or keys with the configured hub.
    let shares = config.bus.kind != BusKind::Embedded
        || !config.lake.url.is_empty()
        || !config.retention.archive.is_empty()
        || config.paths.inbox != Path::new("")
        || !config.key_file().starts_with(&config.hub.data);
    let other = configured_hub(global, &config).filter(|_| shares);
    let mut has_run = Box::pin(has_real_hub_run(&config)).await.map_err(|error| error.fault())?;
    if !has_run && let Some(other) = &other {
        has_run = Box::pin(has_real_hub_run(other)).await.map_err(|error| unverifiable_hub_error(&error))?;
    }
    if has_run {
        return Err(real_hub_error(
            "the settings point to a hub that has already run, and fictional records would be mixed with its data",
        )
        .into());
    }
    // Check the folder too, because the configuration may not name that hub's database.
    let (data, partners) = (&config.hub.data, config.hub.data.join("partners"));
    let is_of_a_hub = data.join("keys.toml").exists() || is_same(&config.paths.partners, &partners);
    if !was_used_by_trial(data) && is_of_a_hub && has_partners(&partners) {
        return Err(real_hub_error("the data folder contains the partner files of a hub, which would be overwritten").into());
    }
    config.settlement.is_trial = true;
    Ok(config)
}

/// Loads the configuration for a demo or sandbox like [`config`], but also fails if its source or partner endpoints belong to a
/// real hub. Use it for a demo or sandbox that connects to every endpoint in its files and variables.
pub(super) async fn config_with_partners(global: &Global, folder: &str) -> anyhow::Result<Config> {
    let mut config = Box::pin(config(global, folder)).await?;
    Box::pin(no_real_addresses(global, &config)).await?;
    choose_files(&mut config, Path::new(SYSTEM))?;
    Ok(config)
}

/// Points a demo's or sandbox's `config` at the built-in example files if it has no partner files. Also replaces partners or
/// adapters that come from `machine`, the system-wide configuration folder. Even an empty configuration finds those files, and
/// a real hub may be using them.
fn choose_files(config: &mut Config, machine: &Path) -> Result<(), Fault> {
    if is_same(&config.paths.partners, &machine.join("partners")) {
        config.paths.partners = assets::examples()?;
    }
    if is_same(config.paths.own(&config.paths.adapters), &machine.join("adapters")) {
        config.paths.adapters = assets::embedded_adapters()?;
    }
    assets::with_examples(config)
}

/// Fails if the partner files or variables in a demo's or sandbox's `config` belong to an installed hub that has run, because
/// they point to real systems. A developer's own files and variables are allowed.
async fn no_real_addresses(global: &Global, config: &Config) -> Result<(), Fault> {
    let has_addresses = !config.env.is_empty() || has_partners(&config.paths.partners);
    // The data that `serve` leaves in a source checkout does not count as an installation.
    let is_installed = |hub: &Config| hub.hub.data != Path::new("data") || Path::new("civilhub.toml").exists();
    if let Some(hub) = configured_hub(global, config).filter(|hub| has_addresses && is_installed(hub))
        && Box::pin(has_real_hub_run(&hub)).await.map_err(|error| unverifiable_hub_error(&error))?
    {
        return Err(real_hub_error(
            "the settings belong to a hub that has already run, and its systems and partners would be called",
        ));
    }
    Ok(())
}

/// Fails if a hub has already run on this database. Benchmarks call it before they write.
pub(super) async fn require_unused_database(url: &str) -> Result<(), Fault> {
    if doctor::has_run(url).await.map_err(|error| error.fault())? {
        let fault = Fault::new(
            REAL_HUB,
            "a hub or a benchmark has already run on this database, and fictional records would be mixed with its data",
        );
        return Err(fault.hint("pass an empty database with --store"));
    }
    Ok(())
}

fn real_hub_error(message: &str) -> Fault {
    Fault::new(REAL_HUB, message).hint(
        "start it in an empty working directory, with an empty file as --config and without the hub's environment variables",
    )
}

/// Builds the error that stops a demo or sandbox when the configured hub's database cannot be checked for earlier runs. The
/// demo or sandbox never opens that database itself, so nothing else would stop it.
fn unverifiable_hub_error(error: &db::Error) -> Fault {
    real_hub_error(&format!("the settings belong to a hub whose database cannot be checked for earlier runs ({error})"))
}

/// Returns the configuration that `civilhub serve` would use. Returns `None` if it cannot be loaded, or if it has the same
/// database as `trial`, the configuration of a demo or sandbox.
fn configured_hub(global: &Global, trial: &Config) -> Option<Config> {
    Config::load(global.config.as_deref(), None).ok().filter(|other| other.store_url() != trial.store_url())
}

fn is_same(one: &Path, other: &Path) -> bool {
    one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

fn has_partners(folder: &Path) -> bool {
    files::text_file::tomls(folder).is_ok_and(|files| !files.is_empty())
}

/// Returns whether a real hub, rather than a demo or sandbox, has run on the configured database. The database is a demo's or
/// sandbox's if one of them has used the data folder, and that folder holds either the database or a key file that matches it.
async fn has_real_hub_run(config: &Config) -> Result<bool, db::Error> {
    let is_marked = was_used_by_trial(&config.hub.data);
    if (is_marked && config.store.url.is_empty()) || !doctor::has_run(&config.store_url()).await? {
        return Ok(false);
    }
    Ok(!(is_marked && config.key_file().starts_with(&config.hub.data) && keys_match(config).await))
}

/// Checks, without writing, whether the key file matches the database. Opening a hub checks this too, but only after changing
/// tables and queues.
async fn keys_match(config: &Config) -> bool {
    let Ok(keys) = Keys::load(&config.key_file()) else { return false };
    let Ok(store) = Store::open(&config.store_url()).await else { return false };
    let matches = IdentityKeys::of(&keys).verify_against(&store).await.is_ok();
    store.close().await;
    matches
}

/// Points `config` at the partner files in the data folder, if `--data` names a sandbox's folder and no database URL is
/// configured. Without `--data` nothing changes, because the configured data folder belongs to the real hub, even if a sandbox
/// once ran there.
pub(super) fn follow_sandbox(global: &Global, config: &mut Config) {
    let sandbox_partners = config.hub.data.join("partners");
    if global.data.is_some()
        && config.store.url.is_empty()
        && is_sandbox(&config.hub.data)
        && !is_same(&config.paths.partners, &sandbox_partners)
    {
        config.paths.partners = sandbox_partners;
        config.hub.partners.clear();
    }
}

/// Returns whether `--data` names a folder that a demo or sandbox has used and that contains the configured key file. The
/// caller checks that those keys match the database, so the settings cannot lead to the database of a real hub.
pub(super) fn is_trial_folder(global: &Global, config: &Config) -> bool {
    global.data.is_some() && was_used_by_trial(&config.hub.data) && config.key_file().starts_with(&config.hub.data)
}

/// Returns whether a demo or sandbox has used this data folder.
fn was_used_by_trial(data: &Path) -> bool {
    data.join(DEMO_LOCK).exists() || is_sandbox(data)
}

/// Returns whether `data` is the data folder of a sandbox, recognised by a `partners` folder and an empty `adapters` folder.
/// Partner files alone are not enough, because a real hub may keep them there too.
fn is_sandbox(data: &Path) -> bool {
    let has_no_adapter = std::fs::read_dir(data.join("adapters")).is_ok_and(|mut entries| entries.next().is_none());
    data.join("partners").is_dir() && has_no_adapter
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Creates the database of a hub that has run but has no records yet.
    async fn has_run_in(folder: &Path) -> Store {
        let store = Store::open(&settings::sqlite::url(&folder.join("hub.db"))).await.unwrap();
        store.migrate().await.unwrap();
        store.write("INSERT INTO queue_depth (queue, messages, at) VALUES ('records.0', 0, 0)", &[]).await.unwrap();
        store
    }

    fn global(folder: &Path, settings: &str) -> Global {
        let file = folder.join("settings.toml");
        fs::write(&file, settings).unwrap();
        Global { config: Some(file), data: Some(folder.join("own")) }
    }

    async fn is_rejected(global: &Global) -> bool {
        Box::pin(config(global, "")).await.is_err_and(|error| error.downcast_ref::<Fault>().unwrap().code == REAL_HUB)
    }

    /// A demo folder alone must not allow filling a real hub's drop folders or migrating its database.
    #[tokio::test]
    async fn configured_database_is_the_demos_only_if_its_keys_match() {
        let dir = tempfile::tempdir().unwrap();
        let (store, data) = (Box::pin(has_run_in(dir.path())).await, dir.path().join("own"));
        let global = global(dir.path(), &format!("store.url = '{}'", settings::sqlite::url(&dir.path().join("hub.db"))));
        fs::create_dir(&data).unwrap();
        fs::write(data.join(DEMO_LOCK), "").unwrap();
        let keys = Keys::load_or_create(&data.join("keys.toml"), settings::Suite::Aes).unwrap();
        IdentityKeys::of(&keys).begin_rotation(&store).await.unwrap();
        assert!(!is_rejected(&global).await);
        fs::remove_file(data.join("keys.toml")).unwrap();
        Keys::load_or_create(&data.join("keys.toml"), settings::Suite::Aes).unwrap();
        assert!(is_rejected(&global).await);
    }

    /// A sandbox must not sign fictional queries with a real hub's keys or export its partners' data keys.
    #[tokio::test]
    async fn rejects_the_key_file_of_a_real_hub() {
        let dir = tempfile::tempdir().unwrap();
        Box::pin(has_run_in(dir.path())).await.close().await;
        let data = format!("hub.data = '{}'", dir.path().display());
        assert!(!is_rejected(&global(dir.path(), &data)).await, "the trial creates its own keys");
        let named = format!("{data}\nkeys.file = '{}'", dir.path().join("keys.toml").display());
        assert!(is_rejected(&global(dir.path(), &named)).await);
    }

    /// A database that cannot be checked must not count as unused.
    #[tokio::test]
    async fn only_an_empty_or_missing_database_counts_as_unused() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("hub.db");
        let url = settings::sqlite::url(&file);
        let global = global(dir.path(), &format!("hub.data = '{0}'\nkeys.file = '{0}/keys.toml'", dir.path().display()));
        assert!(Box::pin(config(&global, "")).await.is_ok(), "a first installation");
        fs::write(&file, [7_u8; 8_192]).unwrap();
        assert!(is_rejected(&global).await);
        assert!(Box::pin(require_unused_database(&url)).await.is_err());
        let empty = dir.path().join("empty.db");
        fs::write(&empty, "").unwrap();
        assert!(Box::pin(require_unused_database(&settings::sqlite::url(&empty))).await.is_ok(), "it has no tables yet");
    }

    /// A hub may keep its partner files in its data folder, like a sandbox.
    #[tokio::test]
    async fn does_not_overwrite_the_partner_files_of_a_hub() {
        let dir = tempfile::tempdir().unwrap();
        let (global, data) = (global(dir.path(), ""), dir.path().join("own"));
        fs::create_dir_all(data.join("partners")).unwrap();
        fs::write(data.join("partners/finance.toml"), "").unwrap();
        assert!(!is_rejected(&global).await, "no hub has used this folder");
        fs::write(dir.path().join("settings.toml"), format!("paths.partners = '{}'", data.join("partners").display())).unwrap();
        assert!(is_rejected(&global).await, "the files belong to a hub that has not started yet");
        fs::write(dir.path().join("settings.toml"), "").unwrap();
        fs::write(data.join("keys.toml"), "").unwrap();
        assert!(is_rejected(&global).await);
        fs::create_dir(data.join("adapters")).unwrap();
        assert!(!is_rejected(&global).await, "a sandbox folder is accepted");
    }

    /// Even with the empty configuration that CH-1045 advises, a demo would find the partners of an installed package.
    #[test]
    fn demo_never_uses_the_machine_wide_partners() {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::load(None, None).unwrap());
        let (machine, custom) = (dir.path().join("etc"), dir.path().join("own"));
        for folder in [&machine.join("partners"), &machine.join("adapters"), &custom] {
            fs::create_dir_all(folder).unwrap();
        }
        // The service's working directory has such a symlink.
        std::os::unix::fs::symlink(&machine, dir.path().join("config")).unwrap();
        for (found, used) in [(dir.path().join("config/partners"), assets::examples().unwrap()), (custom.clone(), custom)] {
            config.paths.partners = found;
            choose_files(&mut config, &machine).unwrap();
            assert_eq!(config.paths.partners, used);
        }
        config.paths.adapters = machine.join("adapters");
        choose_files(&mut config, &machine).unwrap();
        assert_eq!(config.paths.adapters, assets::embedded_adapters().unwrap(), "real systems would be read");
    }

    /// With a department's settings, a demo would put fictional payments into its finance office's folder.
    #[tokio::test]
    async fn configured_endpoints_are_rejected_once_a_hub_has_run() {
        let dir = tempfile::tempdir().unwrap();
        let global = global(dir.path(), &format!("hub.data = '{}'\nenv.OWN_URL = 'own'", dir.path().display()));
        let trial = Box::pin(config(&global, "")).await.unwrap();
        assert!(Box::pin(no_real_addresses(&global, &trial)).await.is_ok());
        Box::pin(has_run_in(dir.path())).await.close().await;
        assert!(Box::pin(no_real_addresses(&global, &trial)).await.is_err_and(|fault| fault.code == REAL_HUB));
    }

    /// For example, `verify request` must find the sandbox's 17 banks.
    #[tokio::test]
    async fn command_on_a_sandbox_database_uses_its_partners() {
        let dir = tempfile::tempdir().unwrap();
        let (data, global) = (dir.path().join("own"), global(dir.path(), ""));
        fs::create_dir_all(data.join("partners")).unwrap();
        let _store = has_run_in(&data).await;
        let (of_hub, _) = Box::pin(global.store()).await.unwrap();
        assert!(!is_same(&of_hub.paths.partners, &data.join("partners")));
        fs::create_dir(data.join("adapters")).unwrap();
        let (of_sandbox, _) = Box::pin(global.store()).await.unwrap();
        assert!(is_same(&of_sandbox.paths.partners, &data.join("partners")));
        fs::write(dir.path().join("settings.toml"), format!("hub.data = '{}'", data.display())).unwrap();
        let unnamed = Global { data: None, ..global };
        let (of_settings, _) = Box::pin(unnamed.store()).await.unwrap();
        assert!(!is_same(&of_settings.paths.partners, &data.join("partners")), "a hub keeps its configured partners");
    }
}
