//! Global CLI options, and helpers that use them to open the configuration, database, keys and identity service.

use std::{io::IsTerminal, path::PathBuf, time::Duration};

use super::output;
use db::Store;
use errors::{Fault, Faults};
use identity::stewardship::StewardshipService;
use runtime::person_index;
use settings::{Config, keys::Keys};

/// How long a command waits for the database before it prints a notice.
const WAIT_NOTICE_DELAY: Duration = Duration::from_secs(3);

/// Options shared by all commands.
#[derive(clap::Args, Clone)]
pub(crate) struct Global {
    /// Configuration file. Its values override the built-in defaults.
    #[arg(long, global = true, env = "CIVILHUB_CONFIG")]
    pub(super) config: Option<PathBuf>,
    /// Data folder of the hub (overrides hub.data).
    #[arg(long, global = true)]
    pub(super) data: Option<PathBuf>,
}

impl Global {
    pub(crate) fn config(&self) -> Result<Config, Faults> {
        let mut config = Config::load(self.config.as_deref(), self.data.as_deref()).map_err(Faults)?;
        assets::use_embedded_defaults(&mut config).map_err(|fault| Faults(vec![fault]))?;
        Ok(config)
    }

    /// Loads the configuration and opens its database. Fails if the database does not exist yet.
    pub(crate) async fn store(&self) -> anyhow::Result<(Config, Store)> {
        let mut config = self.config()?;
        super::trial::follow_sandbox(self, &mut config);
        let url = config.store_url();
        if let Some(file) = settings::sqlite::file(&url)
            && !file.is_file()
        {
            // The file may exist in a folder that this user has no permission to read.
            if let Err(error) = file.try_exists()
                && error.kind() == std::io::ErrorKind::PermissionDenied
            {
                return Err(files::permissions::data_dir_error(file.parent().unwrap_or(&file), &error).into());
            }
            let fault = Fault::new(output::NO_STORE, format!("there is no database at `{}`", file.display()))
                .hint("pass the data folder of a hub with --data, or start one with `civilhub demo`");
            return Err(fault.into());
        }
        let archive = runtime::archive(&config)?;
        let opening = Store::open_with(&url, config.store.connections);
        let store = notify_if_slow(opening, WAIT_NOTICE_DELAY, print_wait_notice)
            .await
            .map_err(|error| error.fault())?
            .with_archive(archive);
        Ok((config, store))
    }
}

/// Awaits `work`, and calls `notify` once if it takes longer than `delay`. There is no timeout, because a slow or restarting
/// server is worth waiting for.
async fn notify_if_slow<T>(mut work: impl Future<Output = T> + Unpin, delay: Duration, notify: impl FnOnce()) -> T {
    if let Ok(done) = tokio::time::timeout(delay, &mut work).await {
        return done;
    }
    notify();
    work.await
}

/// Prints on standard error that the command is waiting for the database. It does so only on a terminal, because scripts parse
/// standard error for errors.
fn print_wait_notice() {
    if std::io::stderr().is_terminal() {
        eprintln!("waiting for the database. `civilhub doctor` checks whether it is reachable");
    }
}

/// Loads the keys for a command that encrypts or signs, and checks that they match the database. A machine may still have a
/// key file from before a key rotation.
pub(crate) async fn load_checked_keys(config: &Config, store: &Store) -> Result<Keys, Fault> {
    let keys = Keys::load(&config.key_file())?;
    identity::index::IdentityKeys::of(&keys).verify_against(store).await.map_err(|error| error.fault())?;
    Ok(keys)
}

impl Global {
    /// Applies database migrations, then opens the service for manual work on person identities: merging, splitting and
    /// deciding review tasks. Fails if the key file does not match the database.
    pub(crate) async fn identity_service(&self) -> anyhow::Result<StewardshipService> {
        let (config, store) = self.store().await?;
        let keys = Keys::load(&config.key_file())?;
        store.migrate().await.map_err(|error| error.fault())?;
        let index = person_index(&config, &store, &keys)?;
        index.check_keys().await.map_err(|error| error.fault())?;
        runtime::upgrade::run_for_stewardship(&store, &index).await.map_err(|error| error.fault())?;
        Ok(StewardshipService { store, index, keys })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// While the database is unavailable, commands must not stay silent for 30 s.
    #[tokio::test]
    async fn slow_work_triggers_a_notice_and_still_completes() {
        let (answer, answered) = tokio::sync::oneshot::channel();
        let late = notify_if_slow(answered, Duration::from_millis(1), move || answer.send(7).unwrap());
        assert_eq!(late.await, Ok(7));
        let mut notified = false;
        notify_if_slow(std::future::ready(()), WAIT_NOTICE_DELAY, || notified = true).await;
        assert!(!notified);
    }
}
