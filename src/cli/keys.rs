//! `civilhub keys`: rotates the encryption and signing keys while the hub keeps running, and wraps the key file.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use serde_json::json;

use super::{Global, control::user, load_checked_keys, output};
use crate::repository;
use control::reseal::{self, NOT_ROTATED};
use crypto::pkcs11::DeviceKey;
use db::{Store, process};
use errors::{Fault, Faults};
use identity::index::{IdentityKeys, keys::PURPOSES};
use ledger::actor::Actor;
use model::agreements::{masking::Form, partner::Partner};
use runtime::HubDefinitions;
use settings::{
    Config, Suite,
    keys::{BAD_KEYS, Keys},
};

/// Milliseconds without a heartbeat after which a process counts as gone. Before that, it may just be stalled.
const GONE_MS: i64 = 300_000;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Generate new encryption and signing keys. The old keys are kept until all data has been re-encrypted and re-signed.
    Rotate {
        /// Re-encrypt and re-sign all data, then remove the old keys. Run this once every process uses the new keys.
        #[arg(long)]
        finish: bool,
        /// Write the new key file here instead, for example if `keys.file` is a mounted secret.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// Change the cipher to `aes` or `sm4`. Default: keep it.
        #[arg(long, conflicts_with = "finish")]
        suite: Option<Suite>,
    },
    /// Encrypt the key file with an AES key in a PKCS#11 device. The PIN is read from CIVILHUB_PKCS11_PIN.
    Wrap {
        /// The device's PKCS#11 library.
        #[arg(long, value_name = "FILE")]
        module: PathBuf,
        /// The label of the token.
        #[arg(long)]
        token: String,
        /// The label of the key.
        #[arg(long)]
        key: String,
        /// Write the wrapped file here instead of replacing the key file.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Write an unencrypted copy of a wrapped key file, for an offline backup or to stop using the device.
    Unwrap {
        /// The file to write.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    match args.command {
        Command::Rotate { finish, out, suite } => return Box::pin(rotate(global, finish, out, suite)).await,
        Command::Wrap { module, token, key, out } => {
            let config = global.config()?;
            let wrapping = Some(Arc::new(DeviceKey { module, token, key }));
            let out = out.unwrap_or_else(|| config.key_file());
            Keys { wrapping, ..Keys::load(&config.key_file())? }.replace(&out)?;
            output::say!("{}: wrapped. Every process now needs the device and its PIN", out.display());
        }
        Command::Unwrap { out } => {
            Keys { wrapping: None, ..Keys::load(&global.config()?.key_file())? }.replace(&out)?;
            output::say!("{}: contains the keys in plain text", out.display());
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Rejects a rotation that would change the cipher of a partner's `encrypted` fields, because that partner could no longer
/// decrypt its deliveries.
fn check_partner_ciphers(config: &Config, current: &Keys, next: &Keys) -> Result<(), Faults> {
    let suite = current.encryption.suite();
    if suite == next.encryption.suite() {
        return Ok(());
    }
    let before = HubDefinitions::of_partners(config, current).map_err(Faults)?.agreements;
    let after = HubDefinitions::of_partners(config, next).map_err(Faults)?.agreements;
    let is_affected = |partner: &&Partner| {
        partner.agreements.iter().flat_map(|agreement| agreement.fields.values()).any(|form| *form == Form::Encrypted)
            && after.partner(&partner.slug).is_some_and(|changed| changed.cipher != partner.cipher)
    };
    let error = |partner: &Partner| {
        Fault::new(NOT_ROTATED, format!("partner `{}` receives encrypted fields and would need a new data key", partner.slug))
            .hint(format!("add `cipher = \"{suite}\"` at the top of its file, and change that line when the partner is ready"))
    };
    let errors: Vec<Fault> = before.partners().iter().filter(is_affected).map(error).collect();
    if errors.is_empty() { Ok(()) } else { Err(Faults(errors)) }
}

async fn rotate(global: &Global, finish: bool, out: Option<PathBuf>, suite: Option<Suite>) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    let file = config.key_file();
    // Check that the keys match the database. The new file is copied to every machine, so deriving it from the wrong file
    // would overwrite the only correct keys.
    let keys = load_checked_keys(&config, &store).await?;
    let out = out.unwrap_or_else(|| file.clone());
    if !finish {
        if keys.previous.is_some() {
            let fault =
                Fault::new(NOT_ROTATED, "a key rotation was started and is not finished").in_file(file.display().to_string());
            return Err(fault.hint("restart all processes, then run `civilhub keys rotate --finish`").into());
        }
        let next = suite.map_or_else(|| keys.next(), |suite| keys.next_with(suite))?;
        check_partner_ciphers(&config, &keys, &next)?;
        next.replace(&out)?;
        output::say!(
            "{}: new encryption and signing keys. Copy the file to every machine and to your key backup, restart all \
             processes one by one, then run `civilhub keys rotate --finish`",
            out.display()
        );
        return Ok(ExitCode::SUCCESS);
    }
    if keys.previous.is_none() {
        return Err(Fault::new(BAD_KEYS, "no key rotation is in progress").hint("`civilhub keys rotate` starts one").into());
    }
    store.migrate().await.map_err(|error| error.fault())?;
    let running = process::list(&store).await.map_err(|error| error.fault())?;
    let local = runtime::digests(&config, &keys);
    let has_new_keys = |process: &process::Process| process.plans.get(runtime::KEYS) == local.get(runtime::KEYS);
    if let Some(other) = running.iter().find(|process| !process.ended && process.silent_ms < GONE_MS && !has_new_keys(process)) {
        let fault = Fault::new(
            NOT_ROTATED,
            format!("a process is running with other keys: `{}` on {}, {}", other.role, other.host, other.pid),
        );
        return Err(fault
            .hint(
                "restart it first, because data that it encrypts with the old key would become unreadable. A killed process \
             counts as running for five minutes",
            )
            .into());
    }
    // Guard against an obsolete SQLite file left by a migration. Re-encrypting that file would discard the key of the
    // database that is really in use.
    if !running.iter().any(has_new_keys) {
        let fault = Fault::new(NOT_ROTATED, "no process has run on this database with the new keys");
        let hint = "restart the hub, or wait for it to start, until `civilhub top` shows no missing role. Check that `store.url` \
             is the one that the service uses";
        return Err(fault.hint(hint).into());
    }
    let on_progress = |table: &str, count: u64| {
        if count > 0 {
            eprintln!("{table}: {count} values re-encrypted");
        }
    };
    IdentityKeys::of(&keys).begin_rotation(&store).await.map_err(|error| error.fault())?;
    // Re-sign first, because once everything is re-encrypted, the new keys pass the check without the old ones.
    let signed = reseal::resign_ledger(&store, &keys).await.map_err(|error| error.fault())?;
    let reencrypted = reseal::reseal(&store, &keys, &PURPOSES, &on_progress).await.map_err(|error| error.fault())?;
    IdentityKeys::of(&Keys { previous: None, ..keys.clone() }).verify_against(&store).await.map_err(|error| error.fault())?;
    let backup_file = out.with_extension(format!("until-{}.toml", model::clock::millis()));
    keys.replace(&backup_file)?;
    retire_old_keys(&store, &keys, &out).await?;
    output::say!(
        "{reencrypted} values were re-encrypted and {signed} signatures renewed. {} is needed to read earlier database backups: \
         add it to your key backup",
        backup_file.display()
    );
    Ok(ExitCode::SUCCESS)
}

/// Finishes a rotation of the hub's keys: logs it in the audit log, then writes the key file to `out` without the old keys. The
/// command can be rerun until the file is written, so the log entry cannot be lost. A rerun finds its entry by the new public
/// key and adds no second entry.
async fn retire_old_keys(store: &Store, keys: &Keys, out: &Path) -> Result<(), Fault> {
    let failed = |error: db::Error| error.fault();
    let key = hex::encode(keys.ledger.verifying_key().as_bytes());
    if !repository::is_rotation_recorded(store, &key).await.map_err(failed)? {
        let mut tx = store.begin().await.map_err(failed)?;
        let body = json!({ "decision": "keys-rotate", "signer": key });
        Actor::new(&user(), keys).record_decision(&mut tx, "", body).await.map_err(failed)?;
        tx.commit().await.map_err(failed)?;
    }
    Keys { previous: None, ..keys.clone() }.replace(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::index::keys::WRONG_KEY;

    /// A machine may still have the key file from before a rotation. Keys derived from it would be copied over the correct ones.
    #[tokio::test]
    async fn rotate_rejects_a_key_file_that_does_not_match_the_database() {
        let dir = tempfile::tempdir().unwrap();
        let global = Global { config: None, data: Some(dir.path().to_owned()) };
        let config = global.config().unwrap();
        let store = Box::pin(Store::scratch(dir.path())).await.unwrap();
        let new = Keys::load_or_create(&config.key_file(), Suite::Aes).unwrap().next().unwrap();
        IdentityKeys::of(&new).begin_rotation(&store).await.unwrap();
        let args = Args { command: Command::Rotate { finish: false, out: None, suite: None } };
        let error = Box::pin(run(&global, args)).await.unwrap_err();
        assert_eq!(error.downcast_ref::<Fault>().unwrap().code, WRONG_KEY);
        assert!(Keys::load(&config.key_file()).unwrap().previous.is_none());
    }

    /// The ledger entry must survive a kill. An unwritable file simulates a kill between the entry and the file.
    #[tokio::test]
    async fn each_rotation_is_logged_once_before_the_old_keys_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let file = dir.path().join("keys.toml");
        let rows = async || store.read("SELECT seq FROM ledger WHERE chain = 'operator'", &[]).await.unwrap().len();
        for change in 1..=2 {
            keys = keys.next().unwrap();
            keys.replace(&file).unwrap();
            reseal::resign_ledger(&store, &keys).await.unwrap();
            assert_eq!(retire_old_keys(&store, &keys, &file.join("below-a-file.toml")).await.unwrap_err().code, BAD_KEYS);
            assert_eq!(rows().await, change);
            retire_old_keys(&store, &keys, &file).await.unwrap();
            assert!(Keys::load(&file).unwrap().previous.is_none());
            assert_eq!(rows().await, change);
        }
    }
}
