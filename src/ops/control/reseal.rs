//! Key rotation: re-encrypts and re-signs everything that the previous keys encrypted or signed.
//!
//! There is no list of encrypted columns, which could become outdated. Every text column is scanned, including the strings
//! inside JSON, and only values that the old key decrypts are rewritten. The job can be interrupted and restarted while the
//! hub runs.

mod tables;

use ed25519_dalek::{Signature, Signer, Verifier};
use serde_json::{Value, json};

use self::tables::{KeyColumnType, Table, tables};
use db::{Arg, Error, Row, Store};
use errors::Code;
use ledger::{chain::head_text, root};
use settings::keys::Keys;

/// The key rotation is unfinished or cannot continue yet.
pub const NOT_ROTATED: Code = Code::new(1044);

/// The number of rows per query. Some rows hold a hundred records each.
const PAGE: i64 = 200;
/// The number of disk pages per query, for tables without a key.
const BLOCKS: i64 = 32;
/// The maximum number of passes over a table.
const PASSES: u32 = 10;
/// Tables in which a running hub changes the key of a row with an encrypted value.
const RENAMED: &[&str] = &["api_answer"];

/// Re-encrypts all values that the previous keys encrypted, and returns their number. `purposes` lists the associated data to
/// try. `on_progress` is called with each table's count.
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
    for table in tables(store).await? {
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

/// Re-encrypts one table. If concurrent updates can move rows past the scan, repeats until a pass finds no old value.
async fn reseal_table(store: &Store, table: &Table, keys: &Keys, purposes: &[&str]) -> Result<u64, Error> {
    let rows_move = table.is_keyed_by_ctid() || RENAMED.contains(&table.name.as_str());
    let mut count = 0;
    for _ in 0..PASSES {
        let (mut last, mut is_clean) = (None::<Vec<String>>, true);
        loop {
            let (rows, next) = page(store, table, last.as_deref()).await?;
            let Some(next) = next else { break };
            let written = rewrite(store, table, &rows, |text| reencrypt_text(keys, text, purposes)).await?;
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

/// The keys and text columns of a page of rows, and the position to continue from.
type Page = (Vec<(Vec<String>, Vec<String>)>, Option<Vec<String>>);

async fn page(store: &Store, table: &Table, last: Option<&[String]>) -> Result<Page, Error> {
    // Qualify the columns, or `ORDER BY` would use the selected text cast, which sorts differently from a number.
    let names = table.key.iter().map(|(name, _)| format!("\"{}\".\"{name}\"", table.name)).collect::<Vec<_>>().join(", ");
    let shown = table.key.iter().map(|(name, _)| format!("CAST(\"{name}\" AS TEXT)"));
    let columns = shown.chain(table.texts.iter().map(|name| format!("\"{name}\""))).collect::<Vec<_>>().join(", ");
    let select = format!("SELECT {columns} FROM \"{}\"", table.name);
    let width = table.key.len();
    let read = |row: &Row| {
        let key = (0..width).map(|at| row.text(at)).collect();
        (key, (width..width + table.texts.len()).map(|at| row.text(at)).collect())
    };
    if table.is_keyed_by_ctid() {
        // Scan a few disk pages at a time. Rewritten rows move further on and are seen again.
        let first: i64 = last.and_then(|last| last.first()?.parse().ok()).unwrap_or_default();
        let size = format!(
            "SELECT CAST(pg_relation_size('\"{}\"') / CAST(current_setting('block_size') AS BIGINT) AS BIGINT)",
            table.name
        );
        if store.read(&size, &[]).await?.first().is_none_or(|row| row.int(0) <= first) {
            return Ok((Vec::new(), None));
        }
        let next = first + BLOCKS;
        let sql = format!("{select} WHERE ctid >= CAST($1 AS tid) AND ctid < CAST($2 AS tid)");
        let rows = store.read(&sql, &[format!("({first},0)").into(), format!("({next},0)").into()]).await?;
        return Ok((rows.iter().map(read).collect(), Some(vec![next.to_string()])));
    }
    let value = |(at, (_, column_type)): (usize, &(String, KeyColumnType))| column_type.of(&format!("${}", at + 1));
    let after = match last {
        Some(_) => format!("WHERE ({names}) > ({})", table.key.iter().enumerate().map(value).collect::<Vec<_>>().join(", ")),
        None => String::new(),
    };
    let args: Vec<Arg> = last.into_iter().flatten().map(|text| text.as_str().into()).collect();
    let rows = store.read(&format!("{select} {after} ORDER BY {names} LIMIT {PAGE}"), &args).await?;
    let rows: Vec<(Vec<String>, Vec<String>)> = rows.iter().map(read).collect();
    let next = rows.last().map(|(key, _)| key.clone());
    Ok((rows, next))
}

/// Writes the re-encrypted values, unless they changed meanwhile. Returns their number, or `None` if no old value was found.
async fn rewrite(
    store: &Store,
    table: &Table,
    rows: &[(Vec<String>, Vec<String>)],
    reencrypt: impl Fn(&str) -> Option<String>,
) -> Result<Option<u64>, Error> {
    let mut count: Option<u64> = None;
    for (at, column) in table.texts.iter().enumerate() {
        let changed: Value = rows
            .iter()
            .filter_map(|(key, texts)| {
                let mut row = vec![json!(texts[at]), json!(reencrypt(&texts[at])?)];
                row.extend(key.iter().map(|part| json!(part)));
                Some(Value::Array(row))
            })
            .collect();
        if changed.as_array().is_none_or(Vec::is_empty) {
            continue;
        }
        // Qualify the columns, because `{rows}` has its own columns `id` and `key`.
        let name = &table.name;
        let key_condition = |(at, (column, column_type)): (usize, &(String, KeyColumnType))| {
            format!("\"{name}\".\"{column}\" = {}", column_type.of(&format!("(value ->> {})", at + 2)))
        };
        let key = table.key.iter().enumerate().map(key_condition).collect::<Vec<_>>().join(" AND ");
        let sql = format!(
            "UPDATE \"{name}\" SET \"{column}\" = value ->> 1 FROM {{rows}} WHERE {key} AND \"{name}\".\"{column}\" = value ->> 0"
        );
        count = Some(count.unwrap_or_default() + store.write(&sql, &[(&changed).into()]).await?);
    }
    Ok(count)
}

/// Re-signs the roots, heads and checkpoints that the previous key signed, and returns their number. Invalid signatures are
/// left for `ledger verify` to report.
///
/// # Errors
/// The database failed. Signatures already replaced stay so.
pub async fn resign_ledger(store: &Store, keys: &Keys) -> Result<u64, Error> {
    let Some(old_keys) = &keys.previous else { return Ok(0) };
    let mut count = root::resign_roots(store, &old_keys.ledger, &keys.ledger).await?;
    for table in ["ledger_head", "ledger_checkpoint"] {
        let rows = store.read(&format!("SELECT chain, seq, hash, signature FROM {table}"), &[]).await?;
        let changed: Vec<Value> = rows
            .iter()
            .filter_map(|row| {
                let text = head_text(&row.text(0), row.int(1), &row.text(2));
                let signature = Signature::from_slice(&hex::decode(row.text(3)).ok()?).ok()?;
                old_keys.ledger.verify(text.as_bytes(), &signature).ok()?;
                Some(json!([row.text(0), row.int(1), row.text(3), hex::encode(keys.ledger.sign(text.as_bytes()).to_bytes())]))
            })
            .collect();
        for part in changed.chunks(500) {
            let sql = format!(
                "UPDATE {table} SET signature = value ->> 3 FROM {{rows}} WHERE chain = value ->> 0 AND seq = CAST(value ->> 1 AS BIGINT) \
                 AND signature = value ->> 2"
            );
            count += store.write(&sql, &[Value::Array(part.to_vec()).to_string().into()]).await?;
        }
    }
    Ok(count)
}
