//! The options of every command, and what commands open by them: configuration, store, keys and desk.

use std::{io::IsTerminal, path::PathBuf, time::Duration};

use super::output;
use base::{
    config::{self as settings, Config, keys::Keys},
    error::{Fault, Faults},
};
use hub::person_index;
use people::desk::Desk;
use store::Store;

/// How long a command waits for the store without a word.
const QUIET: Duration = Duration::from_secs(3);

/// Options of every command.
#[derive(clap::Args, Clone)]
pub(crate) struct Global {
    /// Configuration file, above the built-in defaults.
    #[arg(long, global = true, env = "CIVILHUB_CONFIG")]
    pub(super) config: Option<PathBuf>,
    /// Folder of the hub's own data (overrides hub.data).
    #[arg(long, global = true)]
    pub(super) data: Option<PathBuf>,
}

impl Global {
    pub(crate) fn config(&self) -> Result<Config, Faults> {
        let mut config = Config::load(self.config.as_deref(), self.data.as_deref()).map_err(Faults)?;
        shipped::fill_in(&mut config).map_err(|fault| Faults(vec![fault]))?;
        Ok(config)
    }

    /// The store of the configuration, for reading commands: it must exist already.
    pub(crate) async fn store(&self) -> anyhow::Result<(Config, Store)> {
        let mut config = self.config()?;
        super::trial::follow_sandbox(self, &mut config);
        let url = config.store_url();
        if let Some(file) = settings::sqlite::file(&url)
            && !file.is_file()
        {
            // In a closed folder it may well be there.
            if let Err(error) = file.try_exists()
                && error.kind() == std::io::ErrorKind::PermissionDenied
            {
                return Err(base::private::unusable(file.parent().unwrap_or(&file), &error).into());
            }
            let fault = Fault::new(output::NO_STORE, format!("there is no store at `{}`", file.display()))
                .hint("give the folder of a hub with --data, or start one with `civilhub demo`");
            return Err(fault.into());
        }
        let archive = hub::retention::archive(&config)?;
        let opening = Store::open_with(&url, config.store.connections);
        let store = telling_if_slow(opening, QUIET, say_waiting).await.map_err(|error| error.fault())?.with_archive(archive);
        Ok((config, store))
    }
}

/// Work that takes longer than `quiet` is told of, and goes on: a server that restarts or is slow is worth waiting for.
async fn telling_if_slow<T>(mut work: impl Future<Output = T> + Unpin, quiet: Duration, tell: impl FnOnce()) -> T {
    if let Ok(done) = tokio::time::timeout(quiet, &mut work).await {
        return done;
    }
    tell();
    work.await
}

/// To a person only: scripts read faults there.
fn say_waiting() {
    if std::io::stderr().is_terminal() {
        eprintln!("waiting for the store; `civilhub doctor` tells whether it can be reached");
    }
}

/// The keys of the configuration, for a command that seals or signs: a machine may have kept a file from before their change.
pub(crate) async fn keys_of(config: &Config, store: &Store) -> Result<Keys, Fault> {
    let keys = Keys::load(&config.key_file())?;
    people::identity::IdentityKeys::of(&keys).fit(store).await.map_err(|error| error.fault())?;
    Ok(keys)
}

impl Global {
    /// The desk over the store of the configuration, its tables up to date.
    pub(crate) async fn desk(&self) -> anyhow::Result<Desk> {
        let (config, store) = self.store().await?;
        let keys = Keys::load(&config.key_file())?;
        store.migrate().await.map_err(|error| error.fault())?;
        let index = person_index(&config, &store, &keys)?;
        index.check_keys().await.map_err(|error| error.fault())?;
        Ok(Desk { store, index, keys })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the database away, `books` and `top` were silent for 30 s.
    #[tokio::test]
    async fn slow_work_is_told_of_and_not_given_up() {
        let (answer, answered) = tokio::sync::oneshot::channel();
        let late = telling_if_slow(answered, Duration::from_millis(1), move || answer.send(7).unwrap());
        assert_eq!(late.await, Ok(7));
        let mut is_told = false;
        telling_if_slow(std::future::ready(()), QUIET, || is_told = true).await;
        assert!(!is_told);
    }
}
