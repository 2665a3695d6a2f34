//! `civilhub partner rekey`: moves a partner from the source's keys to opaque keys.

use std::{collections::BTreeMap, process::ExitCode};

use clap::builder::NonEmptyStringValueParser;
use serde_json::{Value, json};

use super::{Global, load_definitions, no_such_partner, output};
use crate::cli::control::By;
use backfill::rekey::{self, Counts};

#[derive(clap::Args)]
pub(super) struct Args {
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    partner: String,
    /// Only count the deletes and upserts that would be sent. Does not need a running hub.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    by: By,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(global: &Global, args: Args) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let slug = args.partner.as_str();
    let (keys, definitions) = (crate::cli::load_checked_keys(&config, &store).await?, load_definitions(&config, slug)?);
    let partner = definitions.agreements.partner(slug).ok_or_else(|| no_such_partner(slug, &definitions.agreements))?;
    let hash_only = versions::latest::count_hash_only(&store).await.map_err(|error| error.fault())?;
    let (result, has_work) = if args.dry_run {
        let counts =
            Box::pin(rekey::preview(&store, &keys, &definitions.agreements, partner)).await.map_err(|error| error.fault())?;
        if !args.format.is_json() && !counts.is_empty() {
            let rows =
                counts.iter().map(|(dataset, counts)| [dataset.clone(), counts.deletes.to_string(), counts.upserts.to_string()]);
            output::say!("{}", output::table(["dataset", "deletes under the old key", "upserts under the new key"], rows));
        }
        (json!({ "partner": slug, "records": json_rows(&counts), "known_by_hash_only": hash_only }), !counts.is_empty())
    } else {
        let operator = args.by.operator_name();
        let started =
            Box::pin(rekey::start(&store, &keys, partner, hash_only == 0, &operator)).await.map_err(|error| error.fault())?;
        if let Some(id) = started.backfill.as_ref().filter(|_| !args.format.is_json()) {
            output::say!(
                "{id}: a running hub moves `{slug}` to opaque keys for {}; `civilhub partner backfill {slug} --status` shows the progress",
                started.datasets.join(", ")
            );
        }
        let result = json!({ "partner": slug, "backfill": started.backfill, "datasets": started.datasets, "known_by_hash_only": hash_only });
        (result, started.backfill.is_some())
    };
    if args.format.is_json() {
        output::json(&result)?;
    } else if !has_work {
        output::say!("`{slug}` receives no key that reveals a withheld value, so there is nothing to move");
    } else if hash_only > 0 {
        output::say!(
            "The hub has only a hash of {hash_only} records. They move with their next change, or when you run \
             `civilhub adapter reread <system>` and then this command again."
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn json_rows(counts: &BTreeMap<String, Counts>) -> Vec<Value> {
    counts
        .iter()
        .map(|(dataset, counts)| json!({ "dataset": dataset, "deletes": counts.deletes, "upserts": counts.upserts }))
        .collect()
}
