//! What fills the store though nobody has asked for it for long.

use std::time::Duration;

use super::{Category::Database, Check, Finding, orders::opened};
use base::{clock, config::Config, error::Code};
use store::ledger::archive::close;

/// Old rows of the ledger fill the store.
pub const FILLS: Code = Code::new(8209);

const LIMIT: Duration = Duration::from_secs(10);
/// As new hubs have it.
const AGE_MS: i64 = 400 * 86_400_000;
/// Fewer are not worth a word.
const MANY: i64 = 1_000_000;
/// Bytes that a row takes with its indexes.
const ROW: i64 = 480;

pub(super) fn check(config: &Config) -> Check {
    let (url, kept) = (config.store_url(), config.retention.ledger.is_none());
    Check::new(Database, "the age of the ledger", 20, async move {
        if !kept {
            return Vec::new();
        }
        // A store that is away, not there or older than the program is a finding of its own check.
        let rows = tokio::time::timeout(LIMIT, old(&url)).await;
        rows.ok().and_then(Result::ok).and_then(advice).into_iter().collect()
    })
}

async fn old(url: &str) -> Result<i64, store::Error> {
    let Some(store) = opened(url).await? else { return Ok(0) };
    let rows = close::older(&store, clock::millis() - AGE_MS).await;
    store.close().await;
    rows
}

fn advice(rows: i64) -> Option<Finding> {
    let message = || format!("{rows} rows of the ledger are older than 400 days: some {} GB of the store", (rows * ROW) >> 30);
    let hint =
        "`retention.ledger = \"400d\"` moves them to the archive, where they are still found; `retention.receipts` frees more";
    (rows >= MANY).then(|| Finding::warn(Database, FILLS, message(), hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_says_what_would_be_saved() {
        assert!(advice(MANY - 1).is_none());
        assert!(advice(90_000_000).unwrap().message.contains("some 40 GB"));
    }
}
