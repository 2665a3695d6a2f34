//! Key rotation: re-encrypts and re-signs everything that the previous keys encrypted or signed.
//!
//! There is no list of encrypted columns, which could become outdated. Every text column is scanned, including the strings
//! inside JSON, and only values that the old key decrypts are rewritten. The job can be interrupted and restarted while the
//! hub runs.

use ed25519_dalek::{Signature, Signer, Verifier};

use crate::repository::reseal::{self as repository, NewSignature, Page, SignedTable, Table};
use db::{Error, Store};
use errors::Code;
use ledger::{chain::head_text, root};
use settings::keys::Keys;

/// The key rotation is unfinished or cannot continue yet.
pub const NOT_ROTATED: Code = Code::new(1044);

/// The maximum number of passes over a table.
const PASSES: u32 = 10;
/// Tables in which a running hub changes the key of a row with an encrypted value.
const RENAMED: &[&str] = &["api_answer"];

/// Re-encrypts with the current keys all database values that the previous keys encrypted, and returns their number. `purposes`
/// lists the associated data to try. `on_progress` is called with each table's name and count.
///
/// # Errors
/// The database failed. Values already re-encrypted stay so.
pub async fn reseal(
    store: &Store,
    keys: &Keys,
    purposes: &[&str],
    on_progress: &(dyn Fn(&str, u64) + Sync),
) -> Result<u64, Error> {
    let mut total = 0;
    for table in repository::tables(store).await? {
        let count = reseal_table(store, &table, keys, purposes).await?;
        on_progress(&table.name, count);
        total += count;
    }
    Ok(total)
}

/// Re-encrypts a value, or the strings in a JSON text, with the current keys. Returns `None` if nothing in it uses the
/// previous keys.
///
/// Code that reads such JSON and writes it back must call this, because a rotation may have run in between.
pub fn reencrypt_text(keys: &Keys, text: &str, purposes: &[&str]) -> Option<String> {
    if keys.previous.is_none() || !text.starts_with(['{', '[']) {
        return keys.reseal(text, purposes);
    }
    // Base64 needs no escapes, so an encrypted string is everything between two quotes. The rest is left unchanged.
    let parts: Vec<String> = text.split('"').map(|part| keys.reseal(part, purposes).unwrap_or_else(|| part.to_owned())).collect();
    Some(parts.join("\"")).filter(|reencrypted| reencrypted != text)
}

/// Re-encrypts one table with the current keys, and returns the number of values rewritten. If concurrent updates can move rows
/// past the scan, repeats until a pass finds no old value, and fails after ten passes.
async fn reseal_table(store: &Store, table: &Table, keys: &Keys, purposes: &[&str]) -> Result<u64, Error> {
    let rows_move = table.is_keyed_by_ctid() || RENAMED.contains(&table.name.as_str());
    let mut count = 0;
    for _ in 0..PASSES {
        let (mut last, mut is_clean) = (None::<Vec<String>>, true);
        loop {
            let Page { rows, next } = repository::page(store, table, last.as_deref()).await?;
            let Some(next) = next else { break };
            let written = repository::rewrite(store, table, &rows, |text| reencrypt_text(keys, text, purposes)).await?;
            is_clean &= written.is_none();
            count += written.unwrap_or_default();
            last = Some(next);
        }
        if is_clean || !rows_move {
            return Ok(count);
        }
    }
    Err(Error::Conflict(format!("values encrypted with the old key keep being written to `{}`", table.name)))
}

/// Re-signs the audit ledger's roots, chain heads and checkpoints that the previous key signed, and returns their number.
/// Invalid signatures are left for `ledger verify` to report.
///
/// # Errors
/// The database failed. Signatures already replaced stay so.
pub async fn resign_ledger(store: &Store, keys: &Keys) -> Result<u64, Error> {
    let Some(old_keys) = &keys.previous else { return Ok(0) };
    let mut count = root::resign_roots(store, &old_keys.ledger, &keys.ledger).await?;
    for table in [SignedTable::Head, SignedTable::Checkpoint] {
        let heads = repository::signed_heads(store, table).await?;
        let changed: Vec<NewSignature<'_>> = heads
            .iter()
            .filter_map(|head| {
                let text = head_text(&head.chain, head.seq, &head.hash);
                let signature = Signature::from_slice(&hex::decode(&head.signature).ok()?).ok()?;
                old_keys.ledger.verify(text.as_bytes(), &signature).ok()?;
                Some(NewSignature { head, signature: hex::encode(keys.ledger.sign(text.as_bytes()).to_bytes()) })
            })
            .collect();
        for part in changed.chunks(500) {
            count += repository::replace_signatures(store, table, part).await?;
        }
    }
    Ok(count)
}
