//! `civilhub adapter docs|play`

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use rand::Rng;

use super::{find, lint::registry};
use crate::cli::{Global, output};
use adapter::spec::AdapterSpec;
use adapter_tools::{docs, play, scaffold::write_error};
use errors::Faults;
use runtime::{HubDefinitions, SecretsPolicy};
use settings::keys::Keys;

#[derive(clap::Args)]
pub(super) struct DocsArgs {
    /// Folder to write the pages to.
    #[arg(long, default_value = "data/docs")]
    out: PathBuf,
}

pub(super) fn docs(global: &Global, args: &DocsArgs) -> anyhow::Result<ExitCode> {
    let definitions = HubDefinitions::load(&global.config()?, &Keys::dry_run(), SecretsPolicy::Optional).map_err(Faults)?;
    let specs: Vec<AdapterSpec> = definitions.adapters.iter().map(|spec| AdapterSpec::clone(spec)).collect();
    let pages = docs::pages(&specs, &definitions.registry, &definitions.agreements);
    std::fs::create_dir_all(&args.out).map_err(|error| write_error(&args.out, &error))?;
    for (name, text) in &pages {
        let path = args.out.join(name);
        std::fs::write(&path, text).map_err(|error| write_error(&path, &error))?;
    }
    output::say!("{} pages in {}", pages.len(), args.out.display());
    Ok(ExitCode::SUCCESS)
}

#[derive(clap::Args)]
pub(super) struct PlayArgs {
    pub system: String,
    /// Port to listen on at 127.0.0.1. Use 0 for any free port.
    #[arg(long, default_value_t = 0)]
    port: u16,
}

pub(super) async fn play(global: &Global, dir: &Path, args: &PlayArgs) -> anyhow::Result<ExitCode> {
    let folder = dir.join(&args.system);
    // The playground accepts a mapping script that does not compile yet, but not an unknown adapter name.
    if !folder.join("adapter.toml").is_file() {
        find(dir, &args.system)?;
    }
    let listener = play::listen(args.port).await?;
    let port = listener.local_addr()?.port();
    let mut token = [0_u8; 24];
    rand::rng().fill_bytes(&mut token);
    let routes = play::routes(&folder, registry(global)?, port, &hex::encode(token));
    output::say!("serving `{}` at http://127.0.0.1:{port}/ (press Ctrl-C to stop)", args.system);
    output::exit_if_stdout_closed(false);
    let ended = async {
        let _ = tokio::signal::ctrl_c().await;
    };
    axum::serve(listener, routes).with_graceful_shutdown(ended).await?;
    Ok(ExitCode::SUCCESS)
}
