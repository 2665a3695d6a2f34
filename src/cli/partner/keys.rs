//! `civilhub partner keygen` and `civilhub partner key add|list|retire|data`

use std::{
    fs,
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    process::ExitCode,
};

use secrecy::{ExposeSecret, SecretString};
use serde_json::{Value, json};

use super::{Global, conformance, ensure_partner_exists, load_definitions, no_such_partner, output, sandbox};
use crate::cli::{audit, control::user};
use api::v1::keys;
use crypto::signature::algorithm::{self, Algorithm, BAD_KEY};
use db::Store;
use errors::Fault;
use ledger::actor::Actor;
use model::clock;

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    #[command(flatten)]
    Public(Public),
    /// Export the secret key with which a partner decrypts its `encrypted` fields. The export is recorded in the ledger.
    Data {
        partner: String,
        /// File to write the base64 key to. An existing file is not overwritten.
        #[arg(long)]
        out: PathBuf,
    },
}

#[derive(clap::Subcommand)]
enum Public {
    /// Register a public key. Previous keys stay valid for seven days.
    Add {
        partner: String,
        /// The key itself (ed25519:…), or a file that contains the key in that form or as PEM.
        #[arg(long)]
        public: String,
        /// Certificate from `partner conformance`. Required if the partner file names a certificate signer.
        #[arg(long)]
        certificate: Option<PathBuf>,
        #[command(flatten)]
        format: output::Format,
    },
    /// List a partner's keys, including expired ones.
    List {
        partner: String,
        #[command(flatten)]
        format: output::Format,
    },
    /// Retire a key immediately.
    Retire { partner: String, serial: i64 },
}

pub(super) fn generate(out: &Path, name: &str) -> anyhow::Result<ExitCode> {
    let known = Algorithm::ALL.map(Algorithm::as_str).join(", ");
    let algorithm = Algorithm::parse(name)
        .ok_or_else(|| Fault::new(BAD_KEY, "there is no such algorithm").expected(format!("one of {known}")))?;
    let (mut secret, public) = algorithm::generate(algorithm)?;
    if out.extension().is_some_and(|ending| ending == "pem") {
        secret = algorithm::as_pem(&secret)?;
    }
    write(&create(out)?, out, &secret)?;
    output::say!("{}", public.write());
    Ok(ExitCode::SUCCESS)
}

fn unwritable(out: &Path, error: &std::io::Error) -> Fault {
    let fault = Fault::new(BAD_KEY, format!("the secret key cannot be written: {}", error.kind()));
    fault.in_file(out.display().to_string()).hint("pass --out a new file in a writable folder")
}

/// Creates a new file that only its owner can access.
fn create(out: &Path) -> Result<fs::File, Fault> {
    fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(out).map_err(|error| unwritable(out, &error))
}

fn write(mut file: &fs::File, out: &Path, secret: &SecretString) -> Result<(), Fault> {
    writeln!(file, "{}", secret.expose_secret().trim_end()).map_err(|error| unwritable(out, &error))
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    match args.command {
        Command::Public(command) => Box::pin(public_keys(global, command)).await,
        Command::Data { partner, out } => Box::pin(data_key(global, &partner, &out)).await,
    }
}

/// Writes to `out` the key with which a partner decrypts its encrypted fields. It creates the file, logs the export in the
/// audit log, and only then writes the key. So a file that cannot be created leaves no audit entry, and no key is exported
/// without an entry.
async fn data_key(global: &Global, partner: &str, out: &Path) -> anyhow::Result<ExitCode> {
    // Opening the identity service rejects another hub's key file, which would yield a key that decrypts nothing.
    let (service, mut config) = (global.identity_service().await?, global.config()?);
    sandbox::use_sandbox_partners(&mut config);
    let definitions = load_definitions(&config, partner)?;
    let cipher = definitions.agreements.partner(partner).ok_or_else(|| no_such_partner(partner, &definitions.agreements))?.cipher;
    let (file, operator) = (create(out)?, user());
    let recorded =
        record_key_export(&service.store, Actor::new(&operator, &service.keys), partner).await.map_err(|error| error.fault());
    let written =
        recorded.and_then(|()| write(&file, out, &runtime::agreement_keys(&service.keys).with_suite(cipher).data_key(partner)));
    if written.is_err() {
        // Remove the file, because it would block a retry.
        let _ = fs::remove_file(out);
    }
    written?;
    Ok(ExitCode::SUCCESS)
}

async fn record_key_export(store: &Store, by: Actor<'_>, partner: &str) -> Result<(), db::Error> {
    let mut tx = store.begin().await?;
    by.record_decision(&mut tx, "", json!({ "decision": "key-data", "partner": partner })).await?;
    tx.commit().await
}

async fn public_keys(global: &Global, command: Public) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let partner = match &command {
        Public::Add { partner, .. } | Public::List { partner, .. } | Public::Retire { partner, .. } => partner.clone(),
    };
    // Check the partner's name only if it has no keys. A stolen key must be revocable even if the partner file is invalid or
    // gone.
    if keys::load_all(&store, &partner).await.map_err(|error| error.fault())?.is_empty() {
        ensure_partner_exists(global, &partner)?;
    }
    let (operator, signing) = (user(), audit::keys(&config, &store).await?);
    let by = Actor { name: &operator, keys: signing.as_ref() };
    match command {
        Public::Add { public, certificate, format, .. } => {
            let definitions = load_definitions(&config, &partner)?;
            let settings =
                definitions.agreements.partner(&partner).ok_or_else(|| no_such_partner(&partner, &definitions.agreements))?;
            let text = files::text_file::read(&public).unwrap_or(public);
            let key = algorithm::public(&text)?;
            if let Some(signer) = &settings.conformance {
                conformance::check(&certificate.unwrap_or_default(), &partner, &key.write(), signer)?;
            }
            let added = keys::add(&store, &partner, key.as_ref(), by).await.map_err(|error| error.fault())?;
            let added = added.ok_or_else(|| {
                Fault::new(BAD_KEY, "the key was retired earlier, or four keys are already valid").hint("retire one of them")
            })?;
            audit::warn_if_unaudited(by.keys);
            if format.is_json() {
                output::json(&json!({ "keyid": added.id(), "serial": added.serial }))?;
            } else {
                output::say!("{}", added.id());
            }
        }
        Public::List { format, .. } => {
            let found = keys::load_all(&store, &partner).await.map_err(|error| error.fault())?;
            list(&found, format)?;
        }
        Public::Retire { serial, .. } => {
            let retired = keys::retire(&store, &partner, serial, by).await.map_err(|error| error.fault())?;
            if !retired {
                let fault = Fault::new(BAD_KEY, format!("`{partner}` has no valid key {serial}, so nothing was retired"));
                return Err(fault.hint("`civilhub partner key list` shows its keys").into());
            }
            audit::warn_if_unaudited(by.keys);
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn list(found: &[keys::Key], format: output::Format) -> anyhow::Result<()> {
    let now = clock::millis();
    let end = |key: &keys::Key| if key.valid_to == 0 { String::new() } else { clock::rfc3339_of(key.valid_to) };
    if format.is_json() {
        let rows: Vec<Value> = found
            .iter()
            .map(|key| {
                json!({ "keyid": key.id(), "public_key": key.public, "added_at": clock::rfc3339_of(key.added_at),
                    "valid_to": Some(end(key)).filter(|end| !end.is_empty()), "valid": key.is_valid(now) })
            })
            .collect();
        return output::json(&rows);
    }
    let rows = found.iter().map(|key| {
        [
            key.id(),
            key.public.clone(),
            clock::rfc3339_of(key.added_at),
            end(key),
            if key.is_valid(now) { "good" } else { "over" }.to_owned(),
        ]
    });
    output::say!("{}", output::table(["keyid", "public key", "added", "valid until", "state"], rows));
    Ok(())
}
