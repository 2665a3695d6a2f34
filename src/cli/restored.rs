//! `civilhub restored`

use std::process::ExitCode;

use super::{Global, output};
use errors::Fault;
use identity::index::keys::WRONG_KEY;

pub(super) async fn run(global: &Global) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    // Reject an empty database. Migrating it would create tables that block the restore.
    let steps = store.read_if_there("_sqlx_migrations", "SELECT version FROM _sqlx_migrations LIMIT 1", &[]).await;
    if steps.map_err(|error| error.fault())?.is_empty() {
        let fault = Fault::new(output::NO_STORE, "the store is empty: no copy has been put there");
        return Err(fault.hint("put the copy in its place first; is `store.url` that of the service?").into());
    }
    store.migrate().await.map_err(|error| error.fault())?;
    let moved = db::restored::record_restore(&store).await.map_err(|error| error.fault())?;
    output::say!("cursors, names of files, sequences and versions of reports jump ahead; {moved} deliveries wait in mailboxes");
    output::say!("every system is read again at the start: `civilhub adapter reread <system> --status`");
    output::say!("ask pushing systems to send again, and senders of files for those that the drop folders have lost");
    output::say!("before the start, go through \"What to repeat\" in docs/backup.md:");
    output::say!("  authorisations, keys, endpoints and accounts that were ended hold again; pauses are gone");
    output::say!("  medical assistance would be paid twice: keep the institutions out, issue no statement");
    // Check the keys last. If this fails, an operator may simply replace the key file and start the hub, so the cursors must
    // already be advanced.
    if config.key_file().exists() {
        let hint =
            "put the key file of the copy's time in its place: after a change of keys, the `keys.until-….toml` of that change";
        super::load_checked_keys(&config, &store)
            .await
            .map_err(|fault| if fault.code == WRONG_KEY { fault.hint(hint) } else { fault })?;
    } else {
        output::print_stderr(format_args!(
            "there is no key file here: `civilhub doctor` beside it says whether it fits the copy"
        ));
    }
    Ok(ExitCode::SUCCESS)
}
