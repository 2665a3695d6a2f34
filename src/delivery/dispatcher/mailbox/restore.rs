//! Advances mailbox cursors after a restore, beyond any that the backup does not know of.

use crate::repository::mailbox::{self as repository, MailboxCursors};
use db::{Error, Store};

/// The number of mailbox deliveries moved per statement.
const STEP: i64 = 10_000;

/// Records that the database was restored from a backup, and renumbers the unacknowledged mailbox entries. Their new cursors
/// are higher than any that partners received between the backup and the restore. Returns the number of entries renumbered.
/// Safe to repeat.
///
/// # Errors
/// The database failed. Nothing was changed.
pub async fn record_restore(store: &Store) -> Result<i64, Error> {
    let (mut tx, at) = db::restored::begin_restore(store).await?;
    let mut moved = 0;
    for MailboxCursors { partner, last, acknowledged } in repository::lock_mailbox_heads(&mut tx).await? {
        let offset = at.max(last) - acknowledged;
        for from in (0..).map(|step| acknowledged + step * STEP).take_while(|from| *from < last) {
            repository::shift_mailbox_entries(&mut tx, &partner, offset, from, last.min(from + STEP)).await?;
        }
        repository::shift_mailbox_head(&mut tx, &partner, offset).await?;
        moved += last - acknowledged;
    }
    tx.commit().await.map(|()| moved)
}
