//! `civilhub partner sandbox`: a separate hub with fictional citizens, where a partner can test its integration before it has
//! a production key.

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

use serde_json::json;
use toml::{Table, Value};

use super::{Global, no_such_partner, output};
use crate::roles::{Role, RunningHub};
use api::v1::keys;
use crypto::signature::algorithm;
use errors::{Code, Fault, Faults};
use runtime::{
    Hub, HubDefinitions, SecretsPolicy,
    sandbox::{self, Sandbox},
};
use settings::Config;
use simulate::serve::mock_banks::{self, BankBehaviour, BankProtocol};
use verification::providers::ProviderRegistry;

/// The sandbox could not write its folder or start its banks.
pub const NO_SANDBOX: Code = Code::new(6605);

#[derive(clap::Args)]
pub(super) struct Args {
    /// The partner under test: its name, or the agreement file that the department provided.
    #[arg(default_value = "bank-icbc")]
    partner: String,
    /// The partner's public key as printed by `partner keygen`, or a file that contains it.
    #[arg(long)]
    public: String,
    /// Address and port to listen on.
    #[arg(long, default_value = "127.0.0.1:8090")]
    listen: String,
}

fn failed(error: &dyn std::fmt::Display) -> Fault {
    Fault::new(NO_SANDBOX, format!("the sandbox cannot start: {error}"))
        .hint("pass an empty folder with --data and a free address with --listen")
}

pub(super) async fn run(global: &Global, mut args: Args) -> anyhow::Result<ExitCode> {
    let mut config = crate::cli::trial::config(global, "data/sandbox").await?;
    telemetry::log::init(&config.log)?;
    let banks = prepare(&mut config, &mut args).await?;
    let text = files::text_file::read(&args.public).unwrap_or_else(|_| args.public.clone());
    let public = algorithm::public(&text)?;
    let hub = Hub::open(config, None).await.map_err(Faults)?;
    let _ = hub.sandbox.set(banks);
    let key = keys::add(&hub.store, &args.partner, public.as_ref(), ledger::actor::Actor::unrecorded("sandbox"))
        .await
        .map_err(|error| error.fault())?;
    let key = key.ok_or_else(|| failed(&"the key was retired, or four keys are already valid"))?;
    let running = RunningHub::start(&hub, Role::All).await.map_err(Faults)?;
    sandbox::seed_household(&hub, &args.partner).await?;
    sandbox::records(&hub, &args.partner).await;
    let listen = running.listen.map(|listen| listen.to_string()).unwrap_or_default();
    output::say!(
        "{}",
        json!({ "url": format!("http://{listen}"), "keyid": key.id(), "docs": format!("http://{listen}/v1/docs") })
    );
    crate::cli::serve::stop_signal().await;
    running.stop().await;
    Ok(ExitCode::SUCCESS)
}

/// Points `config` at the `partners` folder inside the data folder, if it exists. A sandbox keeps its partner files there.
pub(super) fn use_sandbox_partners(config: &mut Config) {
    let folder = config.hub.data.join("partners");
    if folder.is_dir() {
        config.paths.partners = folder;
    }
}

/// Copies the partner files into the sandbox folder `partners`. Configured files override the built-in examples, and a file
/// named in `args.partner` overrides both. Partners not under test lose their real endpoints. The partner under test gets
/// permission to request asset verifications, unless its file lists its permissions in `may`.
fn copy_partner_files(config: &Config, partners: &Path, args: &mut Args) -> anyhow::Result<()> {
    let files = |folder: &Path| files::text_file::tomls(folder).unwrap_or_default();
    let examples = assets::examples()?;
    let mut all = files(&examples);
    all.extend(files(&config.paths.partners));
    if Path::new(&args.partner).extension().is_some_and(|ending| ending == "toml") {
        let file = PathBuf::from(&args.partner);
        args.partner = file.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default().to_owned();
        all.push(file);
    }
    for file in all {
        let mut text = model::agreements::example::renewed(&files::text_file::read(&file).map_err(|error| failed(&error))?);
        let is_under_test = file.file_stem().is_some_and(|stem| stem == args.partner.as_str());
        if is_under_test && text.parse::<Table>().is_ok_and(|file| !file.contains_key("may")) {
            text = format!("may = [\"verification\"]\n{text}");
        }
        let name = file.file_name().unwrap_or_default();
        if !is_under_test {
            let example = files::text_file::read(examples.join(name)).unwrap_or_default();
            text = strip_real_endpoints(&text, &example).unwrap_or(text);
        }
        std::fs::write(partners.join(name), text).map_err(|error| failed(&error))?;
    }
    Ok(())
}

/// Rewrites the partner file `text` so that a sandbox cannot reach that partner's real endpoints. It would otherwise deliver
/// fictional records there, overwrite real queries and delete real answers.
///
/// A transport with a URL becomes a mailbox. A bank's `query` table is replaced by the one in `example`, the text of its
/// example file, which points to its simulator. Returns `None` if `text` is not valid TOML.
fn strip_real_endpoints(text: &str, example: &str) -> Option<String> {
    let mut file: Table = text.parse().ok()?;
    let simulated = example.parse::<Table>().ok().and_then(|mut example| example.remove("query"));
    if let (Some(_), Some(query)) = (file.remove("query"), simulated) {
        file.insert("query".to_owned(), query);
    }
    if file.get("transport").is_some_and(|transport| transport.get("url").is_some()) {
        let mut mailbox = Table::new();
        mailbox.insert("kind".to_owned(), Value::from("mailbox"));
        file.insert("transport".to_owned(), Value::Table(mailbox));
    }
    Some(file.to_string())
}

/// Prepares the partner sandbox: creates its adapter and partner folders, copies the partner files, and points `config` at
/// them. Starts simulators for all banks except the partner under test. Fails if that partner is unknown.
async fn prepare(config: &mut Config, args: &mut Args) -> anyhow::Result<Sandbox> {
    let data = std::path::absolute(&config.hub.data).map_err(|error| failed(&error))?;
    let (adapters, partners) = (data.join("adapters"), data.join("partners"));
    for folder in [&adapters, &partners] {
        std::fs::create_dir_all(folder).map_err(|error| failed(&error))?;
    }
    config.paths.adapters = adapters;
    copy_partner_files(config, &partners, args)?;
    config.paths.partners.clone_from(&partners);
    let definitions =
        HubDefinitions::load_with(config, &settings::keys::Keys::dry_run(), SecretsPolicy::Optional, runtime::AT_START)
            .map_err(Faults)?;
    if definitions.agreements.partner(&args.partner).is_none() {
        return Err(no_such_partner(&args.partner, &definitions.agreements).into());
    }
    config.hub.systems.clear();
    // The other partners have no URL here, which would prevent the hub from starting.
    config.hub.partners.retain(|slug| *slug == args.partner);
    config.http.listen.clone_from(&args.listen);
    let mut sandbox = Sandbox::default();
    let providers = ProviderRegistry::new(&definitions.agreements);
    let tested_code = providers.of_partner(&args.partner).map(|source| source.code().to_owned());
    for bank in mock_banks::banks().into_iter().filter(|bank| tested_code.as_deref() != Some(bank.code.as_str())) {
        let (folder, protocol) = (data.join("banks"), BankProtocol::of(&bank.transport));
        let behaviour: Arc<BankBehaviour> = Arc::default();
        let started = mock_banks::start(&folder, &bank.code, protocol, Arc::clone(&behaviour)).await;
        // The lower-case name replaces the bank's real URL under `[env]`.
        config.env.insert(format!("BANK_{}_QUERY_URL", bank.code).to_lowercase(), started.map_err(|error| failed(&error))?);
        sandbox.banks.insert(bank.code, Box::new(move |name| behaviour.set_mode(name)));
    }
    Ok(sandbox)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With the department's files, the sandbox would otherwise overwrite a real bank's queries and delete its answers.
    #[tokio::test]
    async fn only_the_partner_under_test_keeps_its_real_url() {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::load(None, None).unwrap());
        let real = format!("file://{}/real", dir.path().display());
        let department = dir.path().join("department");
        std::fs::create_dir(&department).unwrap();
        let changes = [
            ("bank-citic", "${BANK_CITIC_QUERY_URL}", real.clone()),
            ("bank-ceb", "${BANK_CEB_QUERY_URL}", real.clone()),
            ("finance", "kind = \"mailbox\"", format!("kind = \"file\"\nurl = \"{real}\"")),
        ];
        for (slug, from, to) in changes {
            let name = format!("{slug}.toml");
            let text = files::text_file::read(assets::examples().unwrap().join(&name)).unwrap();
            assert!(text.contains(from), "{slug}");
            std::fs::write(department.join(name), text.replace(from, &to)).unwrap();
        }
        config.env.insert("bank_cib_query_url".to_owned(), real.clone());
        (config.hub.data, config.paths.partners) = (dir.path().join("data"), department);
        config.hub.partners = vec!["finance".to_owned()];
        let mut args = Args { partner: "bank-ceb".to_owned(), public: String::new(), listen: String::new() };
        prepare(&mut config, &mut args).await.unwrap();

        let definitions =
            HubDefinitions::load_with(&config, &settings::keys::Keys::dry_run(), SecretsPolicy::Required, runtime::AT_START)
                .unwrap();
        let partner = |slug: &str| definitions.agreements.partner(slug).unwrap();
        for (slug, is_real) in [("bank-citic", false), ("bank-cib", false), ("bank-ceb", true)] {
            assert_eq!(partner(slug).query.as_ref().unwrap().url == real, is_real, "{slug}");
        }
        std::assert_matches!(partner("finance").transport, model::agreements::partner::Transport::Mailbox(_));
    }

    /// A second `may` key would make the file invalid TOML.
    #[test]
    fn existing_may_is_kept_whatever_its_spacing() {
        let (dir, config) = (tempfile::tempdir().unwrap(), Config::load(None, None).unwrap());
        let (file, partners) = (dir.path().join("new.toml"), dir.path().join("partners"));
        std::fs::create_dir(&partners).unwrap();
        for (text, permission) in [
            ("may = ['settlement']", "settlement"),
            ("slug = 'new'\nmay  = ['settlement']", "settlement"),
            ("slug = 'new'", "verification"),
        ] {
            std::fs::write(&file, text).unwrap();
            let mut args = Args { partner: file.display().to_string(), public: String::new(), listen: String::new() };
            copy_partner_files(&config, &partners, &mut args).unwrap();
            let written: Table = std::fs::read_to_string(partners.join("new.toml")).unwrap().parse().unwrap();
            assert_eq!(written["may"][0].as_str(), Some(permission), "{text}");
        }
    }
}
