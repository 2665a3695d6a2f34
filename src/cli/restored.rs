//! `civilhub restored`

use std::process::ExitCode;

use super::{Global, output};

pub(super) async fn run(global: &Global) -> anyhow::Result<ExitCode> {
    let (_, store) = global.store().await?;
    store.migrate().await.map_err(|error| error.fault())?;
    let moved = store::restored::note(&store).await.map_err(|error| error.fault())?;
    output::say!(
        "cursors of mailboxes and numbers of today's files go on beyond any that partners know; {moved} deliveries wait in mailboxes"
    );
    Ok(ExitCode::SUCCESS)
}
