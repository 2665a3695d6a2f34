//! `civilhub settle site connect|list|end`

use std::{io::Write, process::ExitCode};

use serde_json::{Value, json};

use super::super::{Global, control::user, output};
use crate::repository;
use api::v1::keys;
use crypto::signature::algorithm;
use errors::{Code, Fault, Faults};
use ledger::actor::Actor;
use model::{agreements::network::Network, clock};
use runtime::HubDefinitions;
use settlement::site::{InstitutionConnections, fresh_secret};

/// An institution cannot be connected as requested.
pub(in crate::cli) const NOT_CONNECTED: Code = Code::new(7229);

#[derive(clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Connect an institution, or rotate its secret. The previous secret stays valid for seven days.
    Connect {
        /// Institution code, such as 220105H00001.
        institution: String,
        /// The partner whose agreement applies: hospitals or pharmacies.
        #[arg(long)]
        partner: String,
        /// Network from which the institution may call the SOAP service. Can be repeated. Give all networks again when
        /// rotating the secret.
        #[arg(long)]
        network: Vec<Network>,
        /// The institution's public key for the partner API, as printed by `partner keygen`, or a file that contains it.
        #[arg(long)]
        public: Option<String>,
    },
    /// List all current and former connections.
    List(output::Format),
    /// Disconnect an institution immediately and retire all its keys.
    End { institution: String },
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let keys = crate::cli::load_checked_keys(&config, &store).await?;
    let sites = InstitutionConnections { store, keys };
    match args.command {
        Command::Connect { institution, partner, network, public } => {
            let definitions = HubDefinitions::of_partner(&config, &sites.keys, &partner).map_err(Faults)?;
            if !definitions.agreements.partner(&partner).is_some_and(|one| one.may("settlement")) {
                let fault = Fault::new(NOT_CONNECTED, format!("`{partner}` is not a partner that may settle"));
                return Err(fault.expected("hospitals, pharmacies or a partner whose file has `may = [\"settlement\"]`").into());
            }
            // Query first, because an error after the secret is stored would force another rotation.
            let others = keys_elsewhere(&sites, &institution, &partner).await?;
            connect(&sites, &institution, &partner, &network, public.as_deref(), show).await?;
            for (holder, serial) in others {
                output::print_stderr(format_args!(
                    "the key {holder}/{serial} stays valid. Retire it with `civilhub partner key retire {holder} {serial}`"
                ));
            }
        }
        Command::List(format) => list(&sites, format).await?,
        Command::End { institution } => return end(&sites, &institution).await,
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the holder name and serial number of each non-expiring public key that the hospital or pharmacy has under a partner
/// other than `partner`. Key rotation does not retire these keys, because the institution may still need them alongside the new
/// key.
async fn keys_elsewhere(sites: &InstitutionConnections, institution: &str, partner: &str) -> Result<Vec<(String, i64)>, Fault> {
    repository::keys_under_other_partners(&sites.store, institution, partner).await.map_err(|error| error.fault())
}

/// Prints an institution's new credentials as JSON and, unlike [`output::json`], fails if standard output is closed. It uses a
/// single write, because a reader may exit after the line it needs.
fn show(answer: &Value) -> std::io::Result<()> {
    std::io::stdout().lock().write_all(format!("{answer:#}\n").as_bytes())
}

/// Gives a hospital or pharmacy access to the settlement service: generates its secret, registers the `public` key if given,
/// and returns the credentials as JSON. The credentials are passed to `show` first, and the secret is stored only if that
/// succeeds.
pub(super) async fn connect(
    sites: &InstitutionConnections,
    institution: &str,
    partner: &str,
    networks: &[Network],
    public: Option<&str>,
    show: fn(&Value) -> std::io::Result<()>,
) -> anyhow::Result<Value> {
    let is_valid_code =
        (2..=32).contains(&institution.len()) && institution.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'_');
    if !is_valid_code {
        return Err(Fault::new(NOT_CONNECTED, "this is not an institution code").expected("2 to 32 letters and digits").into());
    }
    let networks: Vec<String> = networks.iter().map(ToString::to_string).collect();
    let mut credentials = json!({ "institution": institution, "partner": partner, "networks": networks });
    if let Some(public) = public {
        let text = files::text_file::read(public).unwrap_or_else(|_| public.to_owned());
        let key = algorithm::public(&text)?;
        let added = add(sites, &format!("{partner}:{institution}"), key.as_ref()).await?;
        credentials["keyid"] = added.id().into();
    }
    let secret = fresh_secret();
    credentials["secret"] = secret.as_str().into();
    show(&credentials).map_err(|error| {
        Fault::new(NOT_CONNECTED, format!("the secret cannot be shown: {}", error.kind())).hint("run the command again")
    })?;
    // Store the secret last. If nobody saw it, another rotation would be needed, which would immediately invalidate the
    // secret in use.
    sites.connect(institution, partner, &networks, &secret, &user()).await.map_err(|error| {
        output::print_stderr(format_args!("{}", after_failure(&error)));
        error.fault()
    })?;
    Ok(credentials)
}

/// Returns advice on whether to keep a hospital's or pharmacy's new secret, after storing it failed with `error`. If the
/// database was unreachable, the operator must check the audit log before retrying. The secret may have been committed, and
/// another rotation would immediately invalidate the secret in use. For other errors the advice is to retry.
fn after_failure(error: &db::Error) -> &'static str {
    match error {
        db::Error::Unreachable(_) => {
            "keep this secret: it is valid if the ledger has a `site-connect` entry for this time. Run the command again \
             only if it has none"
        }
        _ => "do not pass this secret on: run the command again",
    }
}

async fn add(sites: &InstitutionConnections, holder: &str, key: &dyn algorithm::Verify) -> anyhow::Result<keys::Key> {
    let added = keys::add(&sites.store, holder, key, Actor::new(&user(), &sites.keys)).await.map_err(|error| error.fault())?;
    let full =
        Fault::new(NOT_CONNECTED, "the key was retired earlier, or four keys are already valid").hint("retire one of them");
    Ok(added.ok_or(full)?)
}

async fn list(sites: &InstitutionConnections, format: output::Format) -> anyhow::Result<()> {
    let found = sites.list().await.map_err(|error| error.fault())?;
    if format.is_json() {
        return output::json(&found);
    }
    let rows = found.into_iter().map(|site| {
        let ended = if site.ended_at == 0 { String::new() } else { clock::rfc3339_of(site.ended_at) };
        [site.institution, site.partner, site.networks.join(" "), clock::rfc3339_of(site.added_at), ended]
    });
    output::say!("{}", output::table(["institution", "partner", "networks", "connected", "ended"], rows));
    Ok(())
}

async fn end(sites: &InstitutionConnections, institution: &str) -> anyhow::Result<ExitCode> {
    // Retire the keys even if the institution is not connected, because the partner API checks only the key.
    let operator = user();
    let retired = keys::retire_institution(&sites.store, institution, Actor::new(&operator, &sites.keys))
        .await
        .map_err(|error| error.fault())?;
    let ended = sites.end(institution, &operator).await.map_err(|error| error.fault())?;
    if !ended && !retired {
        let fault = Fault::new(NOT_CONNECTED, "no institution with this code is connected, so nothing was ended");
        return Err(fault.hint("`civilhub settle site list` shows them").into());
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use crypto::signature::algorithm::Algorithm;
    use db::Store;
    use settings::keys::Keys;

    use super::*;

    /// A failed `connect` must keep the hospital's secret valid. A repeated `end` must retire its keys.
    #[tokio::test]
    async fn command_that_fails_halfway_can_be_retried() {
        let dir = tempfile::tempdir().unwrap();
        let sites = InstitutionConnections { store: Store::scratch(dir.path()).await.unwrap(), keys: Keys::dry_run() };
        let public = algorithm::generate(Algorithm::Ed25519).unwrap().1.write();
        let first = connect(&sites, "H1", "hospitals", &[], Some(&public), |_| Ok(())).await.unwrap();
        assert!(connect(&sites, "H1", "hospitals", &[], None, |_| Err(std::io::ErrorKind::BrokenPipe.into())).await.is_err());
        sites.store.write("ALTER TABLE partner_key RENAME TO away", &[]).await.unwrap();
        assert!(connect(&sites, "H1", "hospitals", &[], Some(&public), |_| Ok(())).await.is_err());
        assert_eq!(json!(sites.find("H1").await.unwrap().unwrap().secrets), json!([first["secret"]]));
        assert!(end(&sites, "H1").await.is_err());
        sites.store.write("ALTER TABLE away RENAME TO partner_key", &[]).await.unwrap();
        assert_eq!(end(&sites, "H1").await.unwrap(), ExitCode::SUCCESS);
        assert_ne!(keys::load_all(&sites.store, "hospitals:H1").await.unwrap()[0].valid_to, 0);
        let rows = sites.store.read("SELECT body FROM ledger WHERE chain = 'operator' ORDER BY seq", &[]).await.unwrap();
        assert!(rows.iter().all(|row| !row.str(0).contains(first["secret"].as_str().unwrap())));
        let decisions: Vec<Value> =
            rows.iter().map(|row| serde_json::from_str::<Value>(row.str(0)).unwrap()["decision"].take()).collect();
        assert_eq!(decisions, ["key-add", "site-connect", "key-retire", "site-end"]);
    }

    /// A key registered under the wrong partner can still settle, so the operator must learn about it.
    #[tokio::test]
    async fn keys_under_other_partners_are_reported_and_stay_valid() {
        let dir = tempfile::tempdir().unwrap();
        let sites = InstitutionConnections { store: Store::scratch(dir.path()).await.unwrap(), keys: Keys::dry_run() };
        let public = algorithm::generate(Algorithm::Ed25519).unwrap().1.write();
        for (institution, partner) in [("XH1", "pharmacies"), ("H1", "pharmacies"), ("H1", "hospitals")] {
            connect(&sites, institution, partner, &[], Some(&public), |_| Ok(())).await.unwrap();
        }
        assert_eq!(keys_elsewhere(&sites, "H1", "hospitals").await.unwrap(), [("pharmacies:H1".to_owned(), 1)]);
        keys::retire(&sites.store, "pharmacies:H1", 1, Actor::new("li", &sites.keys)).await.unwrap();
        assert!(keys_elsewhere(&sites, "H1", "hospitals").await.unwrap().is_empty());
    }

    /// This includes keys from a failed `connect` and keys under an earlier partner.
    #[tokio::test]
    async fn end_retires_every_key_of_the_institution_and_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let sites = InstitutionConnections { store: Store::scratch(dir.path()).await.unwrap(), keys: Keys::dry_run() };
        let public = algorithm::generate(Algorithm::Ed25519).unwrap().1;
        let holders =
            [("hospitals:H1", true), ("pharmacies:H1", true), ("hospitals:XH1", false), ("hospitals:H10", false), ("H1", false)];
        for (holder, _) in holders {
            add(&sites, holder, public.as_ref()).await.unwrap();
        }
        assert!(end(&sites, "H2").await.is_err(), "a mistyped code must be an error");
        assert_eq!(end(&sites, "H1").await.unwrap(), ExitCode::SUCCESS);
        for (holder, is_ended) in holders {
            assert_eq!(keys::load_all(&sites.store, holder).await.unwrap()[0].valid_to != 0, is_ended, "{holder}");
        }
    }
}
