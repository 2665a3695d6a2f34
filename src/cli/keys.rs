//! `civilhub keys rotate`: rotates the encryption and signing keys while the hub keeps running.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use serde_json::json;

use super::{Global, control::user, load_checked_keys, output};
use control::reseal::{self, NOT_ROTATED};
use db::{Store, process};
use errors::Fault;
use identity::index::{IdentityKeys, keys::PURPOSES};
use ledger::actor::Actor;
use settings::keys::{BAD_KEYS, Keys};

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
    },
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let Command::Rotate { finish, out } = args.command;
    let (config, store) = global.store().await?;
    let file = config.key_file();
    // Check that the keys match the database. The new file is copied to every machine, so deriving it from the wrong file
    // would overwrite the only correct keys.
    let keys = load_checked_keys(&config, &store).await?;
    let out = out.unwrap_or_else(|| file.clone());
    if !finish {
        if keys.before.is_some() {
            let fault = Fault::new(NOT_ROTATED, "the keys were changed, and the change is not finished")
                .in_file(file.display().to_string());
            return Err(fault.hint("start all processes again, then `civilhub keys rotate --finish`").into());
        }
        keys.next()?.replace(&out)?;
        output::say!(
            "{}: new keys for sealing and signing. Copy the file to every machine and to where the keys are kept, start all processes again, one by one; then `civilhub keys rotate --finish`",
            out.display()
        );
        return Ok(ExitCode::SUCCESS);
    }
    if keys.before.is_none() {
        return Err(Fault::new(BAD_KEYS, "no keys are on their way out").hint("`civilhub keys rotate` makes new ones").into());
    }
    store.migrate().await.map_err(|error| error.fault())?;
    let running = process::list(&store).await.map_err(|error| error.fault())?;
    let here = runtime::digests(&config, &keys);
    let has_these = |process: &process::Process| process.plans.get(runtime::KEYS) == here.get(runtime::KEYS);
    if let Some(other) = running.iter().find(|process| !process.ended && process.silent_ms < GONE_MS && !has_these(process)) {
        let fault =
            Fault::new(NOT_ROTATED, format!("a process runs with other keys: `{}` on {}, {}", other.role, other.host, other.pid));
        return Err(fault.hint("start it again first: what it seals with the old key could not be read any more. One that was killed counts for five minutes").into());
    }
    // Guard against an obsolete SQLite file left by a migration. Re-encrypting that file would discard the key of the
    // database that is really in use.
    if !running.iter().any(has_these) {
        let fault = Fault::new(NOT_ROTATED, "no process has run on this store with the new keys");
        let hint = "start the hub again, or wait if it is starting: until `civilhub top` misses no role; is `store.url` that of the service?";
        return Err(fault.hint(hint).into());
    }
    let tell = |table: &str, texts: u64| {
        if texts > 0 {
            eprintln!("{table}: {texts} texts sealed anew");
        }
    };
    IdentityKeys::of(&keys).begin_rotation(&store).await.map_err(|error| error.fault())?;
    // Re-sign first, because once everything is re-encrypted, the new keys pass the check without the old ones.
    let signed = reseal::resign_ledger(&store, &keys).await.map_err(|error| error.fault())?;
    let sealed = reseal::reseal(&store, &keys, &PURPOSES, &tell).await.map_err(|error| error.fault())?;
    IdentityKeys::of(&Keys { before: None, ..keys.clone() }).verify_against(&store).await.map_err(|error| error.fault())?;
    let both = out.with_extension(format!("until-{}.toml", model::clock::millis()));
    keys.replace(&both)?;
    retire_old_keys(&store, &keys, &out).await?;
    output::say!(
        "{sealed} texts and {signed} signatures are made anew. {} opens copies of the store from before: take it to where the keys are kept",
        both.display()
    );
    Ok(ExitCode::SUCCESS)
}

/// Records the finished rotation in the ledger, then writes the key file without the old keys. The command can be rerun until
/// the file is written, so the ledger entry cannot be lost. A rerun recognises its entry by the public key.
async fn retire_old_keys(store: &Store, keys: &Keys, out: &Path) -> Result<(), Fault> {
    let failed = |error: db::Error| error.fault();
    let key = hex::encode(keys.ledger.verifying_key().as_bytes());
    let sql = "SELECT seq FROM ledger WHERE chain = 'operator' AND kind = 'decided' AND body LIKE $1";
    if store.read(sql, &[format!("%\"signer\":\"{key}\"%").into()]).await.map_err(failed)?.is_empty() {
        let mut tx = store.begin().await.map_err(failed)?;
        let body = json!({ "decision": "keys-rotate", "signer": key });
        Actor::new(&user(), keys).record_decision(&mut tx, "", body).await.map_err(failed)?;
        tx.commit().await.map_err(failed)?;
    }
    Keys { before: None, ..keys.clone() }.replace(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::index::keys::WRONG_KEY;

    /// A machine that had kept the file from before a change made new keys of it, and said to copy them over the good ones.
    #[tokio::test]
    async fn no_keys_are_made_of_a_file_that_does_not_fit_the_store() {
        let dir = tempfile::tempdir().unwrap();
        let global = Global { config: None, data: Some(dir.path().to_owned()) };
        let config = global.config().unwrap();
        let store = Box::pin(Store::scratch(dir.path())).await.unwrap();
        let new = Keys::load_or_create(&config.key_file()).unwrap().next().unwrap();
        IdentityKeys::of(&new).begin_rotation(&store).await.unwrap();
        let args = Args { command: Command::Rotate { finish: false, out: None } };
        let refused = Box::pin(run(&global, args)).await.unwrap_err();
        assert_eq!(refused.downcast_ref::<Fault>().unwrap().code, WRONG_KEY);
        assert!(Keys::load(&config.key_file()).unwrap().before.is_none());
    }

    /// A kill just after the file was written lost the row. A file that cannot be written stands for one between the two.
    #[tokio::test]
    async fn each_change_has_one_row_before_the_old_keys_are_gone() {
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
            assert!(Keys::load(&file).unwrap().before.is_none());
            assert_eq!(rows().await, change);
        }
    }
}
