//! `civilhub partner dataschema`: shows or changes the prefix of `dataschema` in a partner's events.

use std::process::ExitCode;

use serde_json::json;

use super::{Global, load_definitions, no_such_partner, output};
use crate::cli::control::By;
use control::dataschema;
use ledger::actor::Actor;
use runtime::former_prefix::FormerFiles;

#[derive(clap::Args)]
pub(super) struct Args {
    partner: String,
    /// Move the partner to its own schemas at the hub's current URL. Agree on this with the partner first.
    #[arg(long = "move", conflicts_with = "set")]
    move_to_current: bool,
    /// Send this prefix, such as http://0.0.0.0:8080/v1/schemas. An empty one sends the bare dataset and version.
    #[arg(long, value_name = "PREFIX", value_parser = prefix)]
    set: Option<String>,
    #[command(flatten)]
    by: By,
    #[command(flatten)]
    format: output::Format,
}

fn prefix(text: &str) -> Result<String, String> {
    let text = text.trim_end_matches('/');
    let is_url = (text.starts_with("http://") || text.starts_with("https://")) && !text.contains(char::is_whitespace);
    if text.is_empty() || is_url && text.contains("/v1/schemas") {
        return Ok(text.to_owned());
    }
    Err("expected the part of `dataschema` before the dataset, such as https://hub.example/v1/schemas".to_owned())
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let failed = |error: db::Error| error.fault();
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(failed)?;
    let keys = crate::cli::load_checked_keys(&config, &store).await?;
    let (slug, definitions) = (args.partner.as_str(), load_definitions(&config, &args.partner)?);
    let current =
        &definitions.agreements.partner(slug).ok_or_else(|| no_such_partner(slug, &definitions.agreements))?.schemas_url;
    FormerFiles::read(&config).store_prefixes(&config, &store).await.map_err(failed)?;
    let wanted = if args.move_to_current { Some(current) } else { args.set.as_ref() };
    if let Some(prefix) = wanted {
        let operator = args.by.operator_name();
        dataschema::set(&store, slug, prefix, Actor::new(&operator, &keys)).await.map_err(failed)?;
    }
    let stored = dataschema::stored(&store, slug).await.map_err(failed)?;
    if args.format.is_json() {
        output::json(&json!({ "partner": slug, "prefix": stored, "current": current }))?;
        return Ok(ExitCode::SUCCESS);
    }
    match stored.as_deref() {
        None => output::say!("receives: nothing yet"),
        Some("") => output::say!("receives: <dataset>/v<major>"),
        Some(prefix) => output::say!("receives: {prefix}/<dataset>/v<major>"),
    }
    output::say!("current:  {current}/<dataset>/v<major>");
    Ok(ExitCode::SUCCESS)
}
