//! Reads, decrypts and decompresses the next rows of a queue.

use bytes::Bytes;

use crate::repository::{self, MAX_ROWS, Selection, StoredRow};
use bus::pack;
use db::{Error, Store, process, sealed};
use settings::keys::Keys;

/// Soft limit on the size of one read, in bytes before compression.
const MAX_BYTES: usize = 8 << 20;

/// A row with the id and body of each of its messages, including the acknowledged ones.
pub(crate) struct OpenedRow {
    pub id: i64,
    /// One bit for each acknowledged message.
    pub done: u128,
    pub messages: Vec<(String, Bytes)>,
}

/// The result of one read.
pub(crate) struct Page {
    pub rows: Vec<OpenedRow>,
    /// Whether the read stopped before the end of the queue.
    pub has_more: bool,
}

/// Reads about `messages` of the oldest selected messages, except the rows in `held`.
pub(crate) async fn oldest(
    store: &Store,
    keys: &Keys,
    selection: &Selection,
    held: &[i64],
    messages: usize,
) -> Result<Page, Error> {
    let stored = repository::oldest(store, selection, held, messages, MAX_BYTES).await?;
    let has_more = stored.len() >= MAX_ROWS
        || stored.iter().map(|row| row.messages).sum::<usize>() >= messages
        || stored.iter().map(|row| row.bytes).sum::<usize>() >= MAX_BYTES;
    let mut rows = Vec::with_capacity(stored.len());
    for row in stored {
        match open(keys, &row) {
            Some(opened) => rows.push(opened),
            None if process::is_damaged(&process::list(store).await?, &process::digest_of(keys), row.at) => {
                rows.push(damaged(row))
            }
            // It may be encrypted with newer keys. Nothing overtakes it while it waits for a process that has them.
            None if rows.is_empty() => return Err(sealed::decryption_error()),
            None => return Ok(Page { rows, has_more: true }),
        }
    }
    Ok(Page { rows, has_more })
}

/// Returns `None` if the row cannot be decrypted with these keys, or is damaged.
pub(crate) fn open(keys: &Keys, row: &StoredRow) -> Option<OpenedRow> {
    let messages = pack::decode(&keys.open(&row.body)?, row.bytes).filter(|messages| messages.len() == row.messages)?;
    Some(OpenedRow { id: row.id, done: row.done, messages })
}

/// Turns a damaged row into one invalid message. Its consumer dead-letters it, which keeps the data and frees the queue.
fn damaged(row: StoredRow) -> OpenedRow {
    tracing::error!(code = %sealed::UNDECRYPTABLE, records = row.messages, "a row of the outbox is damaged and becomes a dead letter");
    OpenedRow { id: row.id, done: 0, messages: vec![(format!("outbox-{}", row.id), row.body.into())] }
}
