//! `civilhub bench connectors`

use std::{path::Path, process::ExitCode};

use crate::{
    bench::connectors::Load,
    cli::{Global, bench, output},
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// URL of a scratch server on this machine: postgres://…, mysql://…, sqlite://…, amqp://… or kafka://…. May be repeated.
    #[arg(long)]
    server: Vec<String>,
    /// The sizes of the loads.
    #[arg(long, value_delimiter = ',', default_value = "1000,100000", value_parser = clap::value_parser!(u32).range(1..))]
    rows: Vec<u32>,
    #[command(flatten)]
    format: output::Format,
}

pub(super) async fn run(global: &Global, args: &Args, folder: &Path) -> anyhow::Result<ExitCode> {
    let hub = bench::open(&global.config()?, &folder.join("hub"), None, "sqlite").await?;
    let mut found = Vec::new();
    for rows in &args.rows {
        let load = Load::new(&hub, *rows as usize);
        found.extend(load.in_folder(folder).await?);
        for url in &args.server {
            found.extend(Box::pin(load.on_server(url)).await?);
        }
    }
    hub.bus.close().await;
    if args.format.is_json() {
        output::json(&found)?;
    } else {
        let cells = found.iter().map(|one| {
            [
                one.connector.clone(),
                one.rows.to_string(),
                format!("{:.0}", one.hub),
                format!("{:.0}", one.bare),
                format!("{:.2}", one.hub / one.bare),
            ]
        });
        output::say!("{}", output::table(["connector", "rows", "hub, rows/s", "bare client, rows/s", "ratio"], cells));
    }
    Ok(ExitCode::SUCCESS)
}
