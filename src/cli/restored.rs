//! `civilhub restored`

use std::process::ExitCode;

use super::{Global, output};
use base::error::Fault;
use people::identity::keys::WRONG_KEY;

pub(super) async fn run(global: &Global) -> anyhow::Result<ExitCode> {
    let (config, store) = global.store().await?;
    // Its tables would be made now, and stand in the way of the copy.
    let steps = store.read_if_there("_sqlx_migrations", "SELECT version FROM _sqlx_migrations LIMIT 1", &[]).await;
    if steps.map_err(|error| error.fault())?.is_empty() {
        let fault = Fault::new(output::NO_STORE, "the store is empty: no copy has been put there");
        return Err(fault.hint("put the copy in its place first; is `store.url` that of the service?").into());
    }
    store.migrate().await.map_err(|error| error.fault())?;
    let moved = store::restored::note(&store).await.map_err(|error| error.fault())?;
    output::say!(
        "cursors of mailboxes and numbers of today's files go on beyond any that partners know; {moved} deliveries wait in mailboxes"
    );
    output::say!(
        "the hub reads every system again when it starts; `civilhub adapter reread <system> --status` tells how far it is"
    );
    output::say!(
        "if this hub settles medical assistance: caps that were used since the copy are free again, and what was paid since would be paid twice. Keep the institutions out before the start, and issue no statement until all is repeated: \"After a restore\" in docs/settlement.md"
    );
    output::say!(
        "authorisations, keys, endpoints and accounts that were ended since the copy hold again, and pauses are gone. Repeat that before the start: \"What to repeat\" in docs/backup.md"
    );
    // Only now: who puts the right file in its place and starts the hub must not find the cursors left behind.
    if config.key_file().exists() {
        let hint =
            "put the key file of the copy's time in its place: after a change of keys, the `keys.until-….toml` of that change";
        super::keys_of(&config, &store).await.map_err(|fault| if fault.code == WRONG_KEY { fault.hint(hint) } else { fault })?;
    } else {
        output::remark(format_args!("there is no key file here: `civilhub doctor` beside it says whether it fits the copy"));
    }
    Ok(ExitCode::SUCCESS)
}
