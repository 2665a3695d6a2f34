//! `civilhub restored`

use std::process::ExitCode;

use super::{Global, output};
use crate::repository;
use errors::Fault;
use identity::index::keys::WRONG_KEY;

pub(super) async fn run(global: &Global) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    // Reject an empty database. Migrating it would create tables that block the restore.
    if !repository::has_migrations(&store).await.map_err(|error| error.fault())? {
        let fault = Fault::new(output::NO_STORE, "the database is empty: no backup has been restored into it");
        return Err(fault.hint("restore the backup first, and check that `store.url` is the one that the service uses").into());
    }
    store.migrate().await.map_err(|error| error.fault())?;
    let moved = dispatcher::mailbox::restore::record_restore(&store).await.map_err(|error| error.fault())?;
    output::say!("cursors, file names, sequences and report versions were advanced. {moved} deliveries are waiting in mailboxes");
    output::say!("every system is read again at the next start: see `civilhub adapter reread <system> --status`");
    output::say!(
        "ask pushing systems to send their data again, and ask file senders for any files that the drop folders have lost"
    );
    output::say!("before starting the hub, go through \"What to repeat\" in docs/backup.md:");
    output::say!(
        "  authorisations, keys, endpoints and accounts that were ended after the backup are valid again, and pauses are lost"
    );
    output::say!("  medical assistance could be paid twice: block the institutions' access and issue no statements");
    // Check the keys last. If this fails, an operator may simply replace the key file and start the hub, so the cursors must
    // already be advanced.
    if config.key_file().exists() {
        let hint = "restore the key file from the time of the backup. After a key rotation, that is the `keys.until-….toml` of \
             that rotation";
        super::load_checked_keys(&config, &store)
            .await
            .map_err(|fault| if fault.code == WRONG_KEY { fault.hint(hint) } else { fault })?;
    } else {
        output::print_stderr(format_args!(
            "there is no key file here: run `civilhub doctor` where the key file is, to check that it matches the backup"
        ));
    }
    Ok(ExitCode::SUCCESS)
}
