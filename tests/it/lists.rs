//! CLI lists with a fixed limit that no option can raise.

use db::Store;
use settings::keys::Keys;

use crate::support::{program::expect, tables};

/// The command, its limit, its table, and the SQL values of row `n`.
const LISTS: [(&str, i64, &str, &str); 3] = [
    (
        "partner backfill bank --status",
        100,
        "backfill (id, partner, agreement, since, state, last, pack, slot, seen, sent, asked_at, at)",
        "'b' || n, 'bank', '', '', 'done', 0, 0, 0, 0, 0, n, n",
    ),
    (
        "adapter reread shelter --status",
        50,
        "reread (id, object, system, turn, since, file, deliver, listing, state, position, seen, sent, mended, refused, reason, asked_at, at)",
        "'r' || n, 'o', 'shelter', 0, '', '', 0, 0, 'done', '', 0, 0, 0, 0, '', n, n",
    ),
    (
        "verify appeals",
        500,
        "verification_appeal (id, request_no, provider, state, reason, asked_by, decided_by, at, decided_at)",
        "'a' || n, 'HD-1', 'bank', 'REFUSED', '', '', '', n, n",
    ),
];

#[tokio::test]
async fn truncated_list_warns_on_stderr() {
    let dir = tempfile::tempdir().unwrap();
    Keys::load_or_create(&dir.path().join("keys.toml"), settings::Suite::Aes).unwrap();
    let store = Store::open(&tables::sqlite(&dir.path().join("hub.db"))).await.unwrap();
    for (arguments, limit, table, row) in LISTS {
        let sql = format!(
            "WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < $1) INSERT OR IGNORE INTO {table} SELECT {row} FROM s"
        );
        for rows in [limit - 1, limit + 1] {
            store.write(&sql, &[rows.into()]).await.unwrap();
            let words: Vec<&str> = arguments.split(' ').chain(["-o", "json", "--data", dir.path().to_str().unwrap()]).collect();
            let done = expect(0, &words);
            let listed: Vec<serde_json::Value> = serde_json::from_str(&done.stdout).unwrap();
            let is_warned = done.stderr.contains(&format!("the list ends at {limit} and there may be more"));
            assert_eq!((i64::try_from(listed.len()).unwrap(), is_warned), (rows.min(limit), rows > limit), "{arguments}");
        }
    }
}
