//! The ledger's hash chains on both backends: appending, and what verification detects.

use std::sync::Arc;

use db::{Error, Store};
use ed25519_dalek::SigningKey;
use ledger::{
    Entry, Kind,
    chain::{Chain, append_shared},
    root::{self, Root},
    verify::{self, Report},
};
use serde_json::json;
use settings::keys::{Keys, PreviousKeys};

use crate::store::{Db, on_both};

on_both! {
    chain_continues_across_transactions_and_restarts
    rollback_leaves_the_chain_intact
    chain_starts_at_row_one_after_a_failed_first_commit
    two_writers_do_not_fork_a_chain
    every_tampering_is_found_at_its_row
    detects_a_truncated_chain
    detects_a_chain_removed_with_its_head
    root_does_not_override_a_mismatching_head
    root_omits_only_forged_heads
    next_writer_does_not_legitimise_a_forged_head
    writers_with_old_and_new_keys_can_alternate
    stored_roots_survive_a_key_rotation
    verification_during_writes_finds_no_faults
}

pub fn key() -> Arc<SigningKey> {
    Arc::new(SigningKey::from_bytes(&[7; 32]))
}

pub fn keys() -> Keys {
    Keys { ledger: key(), ..Keys::dry_run() }
}

fn entries(from: usize, count: usize) -> Vec<Entry> {
    let entry = |n| Entry {
        kind: Kind::Received,
        event_id: format!("event{n}"),
        system: "tekun".into(),
        bookdate: "2017-07-03".into(),
        dataset: "person".into(),
        body: json!({ "n": n, "text": "\"张伟\"" }),
    };
    (from..from + count).map(entry).collect()
}

pub async fn append(store: &Store, chain: &mut Chain, entries: &[Entry]) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    let result = chain.append(&mut tx, entries).await;
    let result = match result {
        Ok(()) => tx.commit().await,
        Err(error) => Err(error),
    };
    match result {
        Ok(()) => chain.committed(),
        Err(_) => chain.reload(store).await?,
    }
    result
}

pub async fn verified(store: &Store) -> Report {
    verify::verify(store, &key().verifying_key()).await.unwrap()
}

/// Code, chain and row of each fault.
pub fn found(report: &Report) -> Vec<String> {
    let fault = |fault: &errors::Fault| {
        format!("{} {}:{}", fault.code, fault.place.file.as_deref().unwrap_or(""), fault.place.row.unwrap_or(0))
    };
    report.faults.iter().map(fault).collect()
}

async fn chain_continues_across_transactions_and_restarts(db: Db) {
    let store = db.open().await;
    let mut chain = Chain::open(&store, "router.0", key()).await.unwrap();
    append(&store, &mut chain, &entries(0, 3)).await.unwrap();
    append(&store, &mut chain, &[]).await.unwrap();
    // Two appends in one transaction.
    let mut tx = store.begin().await.unwrap();
    chain.append(&mut tx, &entries(3, 2)).await.unwrap();
    chain.append(&mut tx, &entries(5, 1)).await.unwrap();
    tx.commit().await.unwrap();
    chain.committed();
    let mut chain = Chain::open(&store, "router.0", key()).await.unwrap();
    append(&store, &mut chain, &entries(6, 2500)).await.unwrap();
    append(&store, &mut Chain::open(&store, "deliver.bank", key()).await.unwrap(), &entries(0, 1)).await.unwrap();
    let report = verified(&store).await;
    assert_eq!((report.chains, report.rows, found(&report)), (2, 2507, vec![]));
    let rows = store.read("SELECT seq FROM ledger WHERE chain = 'router.0' ORDER BY seq", &[]).await.unwrap();
    assert!(rows.iter().map(|row| row.int(0)).eq(1..=2506));
    assert_eq!(store.read("SELECT seq FROM ledger_checkpoint", &[]).await.unwrap().len(), 1);
    let other = SigningKey::from_bytes(&[8; 32]).verifying_key();
    let report = verify::verify(&store, &other).await.unwrap();
    assert_eq!(report.faults.len(), 3, "two heads and a checkpoint are not signed with another hub's key");
}

async fn rollback_leaves_the_chain_intact(db: Db) {
    let store = db.open().await;
    let mut chain = Chain::open(&store, "c", key()).await.unwrap();
    append(&store, &mut chain, &entries(0, 2)).await.unwrap();
    let mut tx = store.begin().await.unwrap();
    chain.append(&mut tx, &entries(2, 1500)).await.unwrap();
    drop(tx);
    chain.reload(&store).await.unwrap();
    append(&store, &mut chain, &entries(2, 1500)).await.unwrap();
    let report = verified(&store).await;
    assert_eq!((report.rows, found(&report)), (1502, vec![]));
    // A writer that is cancelled mid-transaction recovers after one failed append.
    let mut tx = store.begin().await.unwrap();
    chain.append(&mut tx, &entries(1502, 1)).await.unwrap();
    drop(tx);
    assert!(append(&store, &mut chain, &entries(1502, 1)).await.is_err());
    append(&store, &mut chain, &entries(1502, 1)).await.unwrap();
    assert_eq!((verified(&store).await.rows, found(&verified(&store).await)), (1503, vec![]));
}

/// The database fails during the first commit, so the head cannot be reloaded either. The chain must not continue after rows that
/// were never stored.
async fn chain_starts_at_row_one_after_a_failed_first_commit(db: Db) {
    let store = db.open().await;
    let mut chain = Chain::open(&store, "c", key()).await.unwrap();
    let mut tx = store.draft();
    chain.append(&mut tx, &entries(0, 27)).await.unwrap();
    store.write("ALTER TABLE ledger_head RENAME TO away", &[]).await.unwrap();
    assert!(tx.commit().await.is_err() && chain.reload(&store).await.is_err());
    store.write("ALTER TABLE away RENAME TO ledger_head", &[]).await.unwrap();
    append(&store, &mut chain, &entries(0, 27)).await.unwrap();
    let report = verified(&store).await;
    assert_eq!((report.rows, found(&report)), (27, vec![]));
}

async fn two_writers_do_not_fork_a_chain(db: Db) {
    let store = db.open().await;
    for first_row in [0, 2] {
        let mut one = Chain::open(&store, "c", key()).await.unwrap();
        let mut two = Chain::open(&store, "c", key()).await.unwrap();
        append(&store, &mut one, &entries(first_row, 1)).await.unwrap();
        let lost = append(&store, &mut two, &entries(90, 1)).await.unwrap_err();
        std::assert_matches!(lost, Error::Conflict(_), "{lost}");
        append(&store, &mut two, &entries(first_row + 1, 1)).await.unwrap();
        assert!(append(&store, &mut one, &entries(91, 1)).await.is_err());
    }
    let report = verified(&store).await;
    assert_eq!((report.rows, found(&report)), (4, vec![]));
}

/// Twelve rows in three transactions, signed at 12.
async fn good(store: &Store) {
    let mut chain = Chain::open(store, "c", key()).await.unwrap();
    for part in 0..3 {
        append(store, &mut chain, &entries(part * 4, 4)).await.unwrap();
    }
}

async fn every_tampering_is_found_at_its_row(db: Db) {
    let store = db.open().await;
    let insert = "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
                  SELECT chain, 13, at, kind, event_id, system, bookdate, dataset, body, hash FROM ledger WHERE seq = 12";
    for (what, tampering, expected) in [
        ("body", vec!["UPDATE ledger SET body = '{}' WHERE seq = 5"], "CH-8101 c:5"),
        ("time", vec!["UPDATE ledger SET at = at + 1 WHERE seq = 5"], "CH-8101 c:5"),
        ("kind", vec!["UPDATE ledger SET kind = 'delivered' WHERE seq = 1"], "CH-8101 c:1"),
        ("event", vec!["UPDATE ledger SET event_id = 'x' WHERE seq = 12"], "CH-8101 c:12"),
        (
            "text moved to the next column",
            vec!["UPDATE ledger SET system = 'teku', bookdate = 'n2017-07-03' WHERE seq = 5"],
            "CH-8101 c:5",
        ),
        ("hash", vec!["UPDATE ledger SET hash = '00' WHERE seq = 5"], "CH-8101 c:5"),
        ("removed", vec!["DELETE FROM ledger WHERE seq = 5"], "CH-8101 c:5"),
        (
            "removed and closed up",
            vec![
                "DELETE FROM ledger WHERE seq = 5",
                "UPDATE ledger SET seq = -seq WHERE seq > 5",
                "UPDATE ledger SET seq = -seq - 1 WHERE seq < 0",
            ],
            "CH-8101 c:5, CH-8102 c:11",
        ),
        ("two places", vec!["UPDATE ledger SET body = '{}' WHERE seq IN (3, 4, 9)"], "CH-8101 c:3, CH-8101 c:9"),
        ("first removed", vec!["DELETE FROM ledger WHERE seq = 1"], "CH-8101 c:1"),
        (
            "swapped",
            vec![
                "UPDATE ledger SET seq = -3 WHERE seq = 3",
                "UPDATE ledger SET seq = 3 WHERE seq = 4",
                "UPDATE ledger SET seq = 4 WHERE seq = -3",
            ],
            "CH-8101 c:3",
        ),
        (
            "inserted",
            vec![
                "UPDATE ledger SET seq = -seq WHERE seq > 5",
                "UPDATE ledger SET seq = -seq + 1 WHERE seq < 0",
                "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) SELECT chain, 6, at, kind, 'x', system, bookdate, dataset, body, hash FROM ledger WHERE seq = 5",
            ],
            "CH-8101 c:6, CH-8102 c:13",
        ),
        ("appended", vec![insert], "CH-8102 c:13"),
        ("moved to another chain", vec!["UPDATE ledger SET chain = 'd'"], "CH-8102 c:0, CH-8102 d:1"),
        ("signature", vec!["UPDATE ledger_head SET signature = '00'"], "CH-8103 c:12"),
        ("signature of another end", vec!["UPDATE ledger_head SET seq = 11"], "CH-8103 c:11, CH-8101 c:11, CH-8102 c:12"),
        ("head removed", vec!["DELETE FROM ledger_head"], "CH-8102 c:1"),
    ] {
        good(&store).await;
        assert_eq!(found(&verified(&store).await), [""; 0], "before: {what}");
        let mut tx = store.begin().await.unwrap();
        for sql in tampering {
            assert!(tx.execute(sql, &[]).await.unwrap() > 0, "{sql}");
        }
        tx.commit().await.unwrap();
        assert_eq!(found(&verified(&store).await).join(", "), expected, "{what}");
        for table in ["ledger", "ledger_head", "ledger_checkpoint"] {
            store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
        }
    }
}

async fn detects_a_truncated_chain(db: Db) {
    let store = db.open().await;
    let mut chain = Chain::open(&store, "c", key()).await.unwrap();
    append(&store, &mut chain, &entries(0, 600)).await.unwrap();
    let old = store.read("SELECT seq, hash, signature FROM ledger_head", &[]).await.unwrap();
    append(&store, &mut chain, &entries(600, 600)).await.unwrap();
    let mut saved_root = Root::take(&store, &keys()).await.unwrap().0;
    assert_eq!(saved_root.key, hex::encode(key().verifying_key().as_bytes()), "others verify the signature with this key");
    assert_eq!(
        found(&Report {
            faults: ledger::root::compare(std::slice::from_ref(&saved_root), &store, &[key().verifying_key()]).await.unwrap(),
            ..Report::default()
        }),
        [""; 0]
    );
    store.write("DELETE FROM ledger WHERE seq > 600", &[]).await.unwrap();
    assert_eq!(found(&verified(&store).await), ["CH-8102 c:600"], "the head lies beyond");
    // Roll the head back to a genuinely signed one. The checkpoint at 1200 still reveals the cut.
    let args = [old[0].int(0).into(), old[0].text(1).into(), old[0].text(2).into()];
    store.write("UPDATE ledger_head SET seq = $1, hash = $2, signature = $3", &args).await.unwrap();
    assert_eq!(found(&verified(&store).await), ["CH-8102 c:600"]);
    // With the checkpoint gone too, only a root stored elsewhere reveals the cut.
    store.write("DELETE FROM ledger_checkpoint", &[]).await.unwrap();
    assert_eq!(found(&verified(&store).await), [""; 0]);
    let against = async |root: &Root| Report {
        faults: ledger::root::compare(std::slice::from_ref(root), &store, &[key().verifying_key()]).await.unwrap(),
        ..Report::default()
    };
    assert_eq!(found(&against(&saved_root).await), ["CH-8102 c:1200"]);
    store.write("DELETE FROM ledger", &[]).await.unwrap();
    store.write("DELETE FROM ledger_head", &[]).await.unwrap();
    assert_eq!(found(&verified(&store).await), [""; 0]);
    assert_eq!(found(&against(&saved_root).await), ["CH-8102 c:1200"], "a chain that was taken away whole");
    saved_root.chains.clear();
    assert_eq!(found(&against(&saved_root).await), ["CH-8103 :0"], "a root that was changed");
}

async fn detects_a_chain_removed_with_its_head(db: Db) {
    let store = db.open().await;
    let write = async |name: &str, from: usize| {
        append(&store, &mut Chain::open(&store, name, key()).await.unwrap(), &entries(from, 3)).await.unwrap();
    };
    let after = async |statements: &[&str]| {
        for sql in statements {
            store.write(sql, &[]).await.unwrap();
        }
        root::store_if_due(&store, &keys()).await.unwrap();
        found(&verified(&store).await).join(", ")
    };
    write("deliver.bank", 0).await;
    let receipt = "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ('d', 'bank', 1, 'ok')";
    assert_eq!(after(&[receipt]).await, "");
    write("router.0", 0).await;
    assert_eq!(after(&[]).await, "");
    assert_eq!(after(&[]).await, "");
    let roots = store.read("SELECT seq FROM ledger_root", &[]).await.unwrap();
    assert_eq!(roots.len(), 2, "one for each new chain, none while nothing happens");
    let removed = ["DELETE FROM ledger WHERE chain = 'router.0'", "DELETE FROM ledger_head WHERE chain = 'router.0'"];
    assert_eq!(after(&removed).await, "CH-8102 router.0:0");
    write("router.0", 9).await;
    write("router.1", 0).await;
    assert_eq!(after(&[]).await, "CH-8101 router.0:3", "neither a chain in its place nor a later root hides it");
    let all = ["DELETE FROM ledger", "DELETE FROM ledger_head", "DELETE FROM ledger_root"];
    assert_eq!(after(&all).await, "CH-8102 deliver.bank:0", "its receipts reveal the missing chain");
    store.write("DROP TABLE ledger_root", &[]).await.unwrap();
    assert_eq!(found(&verified(&store).await), ["CH-8102 deliver.bank:0"], "in a store of data format 1 too");
}

/// Forged rows must be detected even if a valid root covers them and the genuine head is put back.
async fn root_does_not_override_a_mismatching_head(db: Db) {
    let store = db.open().await;
    good(&store).await;
    let head = store.read("SELECT hash, signature FROM ledger_head", &[]).await.unwrap();
    for sql in ["DELETE FROM ledger", "DELETE FROM ledger_head"] {
        store.write(sql, &[]).await.unwrap();
    }
    let other = Arc::new(SigningKey::from_bytes(&[8; 32]));
    let before = Some(PreviousKeys { encryption: crypto::cipher::CipherKey::Aes([0; 32]), ledger: other.verifying_key() });
    append(&store, &mut Chain::open(&store, "c", other).await.unwrap(), &entries(50, 12)).await.unwrap();
    assert_eq!(root::store_if_due(&store, &Keys { previous: before, ..keys() }).await.unwrap(), [], "the key before is ours");
    let args = [head[0].text(0).into(), head[0].text(1).into()];
    store.write("UPDATE ledger_head SET hash = $1, signature = $2", &args).await.unwrap();
    assert_eq!(found(&verified(&store).await), ["CH-8101 c:12"]);
}

async fn root_omits_only_forged_heads(db: Db) {
    let store = db.open().await;
    for (name, key) in [("forged", Arc::new(SigningKey::from_bytes(&[8; 32]))), ("true", key())] {
        append(&store, &mut Chain::open(&store, name, key).await.unwrap(), &entries(0, 3)).await.unwrap();
    }
    for _ in 0..2 {
        let faults = root::store_if_due(&store, &keys()).await.unwrap();
        assert_eq!(found(&Report { faults, ..Report::default() }), ["CH-8103 forged:3"]);
    }
    let stored = store.read("SELECT root FROM ledger_root", &[]).await.unwrap();
    let root: Root = serde_json::from_str(stored[0].str(0)).unwrap();
    assert_eq!((stored.len(), root.chains.len(), root.chains[0].chain.as_str()), (1, 1, "true"));
}

/// Appends one row to a chain that several processes share.
async fn append_one_shared(store: &Store, chain: &str, key: &Arc<SigningKey>) {
    let mut tx = store.begin().await.unwrap();
    append_shared(key, &mut tx, chain, &entries(0, 1)).await.unwrap();
    tx.commit().await.unwrap();
}

/// The next writer's signature must not make forged rows verify.
async fn next_writer_does_not_legitimise_a_forged_head(db: Db) {
    let store = db.open().await;
    let forger = Arc::new(SigningKey::from_bytes(&[8; 32]));
    for name in ["own", "shared"] {
        append(&store, &mut Chain::open(&store, name, Arc::clone(&forger)).await.unwrap(), &entries(0, 3)).await.unwrap();
    }
    let mut own = Chain::open(&store, "own", key()).await.unwrap().packing(true);
    // An attempt that is rolled back must not clear the pending forgery marker.
    own.append(&mut store.draft(), &entries(3, 40)).await.unwrap();
    own.rolled_back();
    for _ in 0..2 {
        append(&store, &mut own, &entries(3, 40)).await.unwrap();
        append_one_shared(&store, "shared", &key()).await;
    }
    assert_eq!(root::store_if_due(&store, &keys()).await.unwrap(), [], "the hub has gone on");
    for _ in 0..2 {
        let report = verified(&store).await;
        let mut faults = found(&report);
        faults.sort();
        assert_eq!((report.rows, faults.join(", ").as_str()), (84 + 6, "CH-8103 own:3, CH-8103 shared:3"));
        // The forger then deletes the checkpoints that record the forged head.
        store.write("DELETE FROM ledger_checkpoint", &[]).await.unwrap();
    }
}

async fn writers_with_old_and_new_keys_can_alternate(db: Db) {
    let store = db.open().await;
    let (old, new) = (keys(), keys().next().unwrap());
    for signer in [&old, &new, &old, &new] {
        append_one_shared(&store, "shared", &signer.ledger).await;
    }
    good(&store).await;
    let mut idle = Chain::open(&store, "c", Arc::clone(&new.ledger)).await.unwrap();
    assert_eq!(found(&verify::verify_by(&store, &new.signers()).await.unwrap()), [""; 0]);
    control::reseal::resign_ledger(&store, &new).await.unwrap();
    // This writer loaded its head before the head was re-signed.
    append(&store, &mut idle, &entries(12, 1)).await.unwrap();
    let only = new.ledger.verifying_key();
    assert_eq!(found(&verify::verify(&store, &only).await.unwrap()), [""; 0]);
    for signer in [&old, &new] {
        append_one_shared(&store, "shared", &signer.ledger).await;
    }
    assert_eq!(found(&verify::verify(&store, &only).await.unwrap()), ["CH-8103 shared:9"], "the old key is no longer accepted");
}

async fn stored_roots_survive_a_key_rotation(db: Db) {
    let store = db.open().await;
    good(&store).await;
    root::store_if_due(&store, &keys()).await.unwrap();
    let before = Some(PreviousKeys { encryption: crypto::cipher::CipherKey::Aes([0; 32]), ledger: key().verifying_key() });
    let keys = Keys { ledger: Arc::new(SigningKey::from_bytes(&[8; 32])), previous: before, ..Keys::dry_run() };
    assert_eq!(control::reseal::resign_ledger(&store, &keys).await.unwrap(), 2, "the head and the root");
    let new = keys.ledger.verifying_key();
    assert_eq!(found(&verify::verify(&store, &new).await.unwrap()), [""; 0]);
    store.write(r#"UPDATE ledger_root SET root = replace(root, '"c"', '"d"')"#, &[]).await.unwrap();
    assert_eq!(found(&verify::verify(&store, &new).await.unwrap()), ["CH-8103 ledger_root:1"]);
}

async fn verification_during_writes_finds_no_faults(db: Db) {
    let store = db.open().await;
    let writer = store.clone();
    let writing = tokio::spawn(async move {
        let mut chain = Chain::open(&writer, "c", key()).await.unwrap();
        for n in 0..150 {
            append(&writer, &mut chain, &entries(n * 20, 20)).await.unwrap();
        }
    });
    let mut rounds = 0;
    while !writing.is_finished() || rounds == 0 {
        assert_eq!(found(&verified(&store).await), [""; 0]);
        rounds += 1;
    }
    writing.await.unwrap();
    assert_eq!(verified(&store).await.rows, 3000);
}

#[tokio::test(flavor = "multi_thread")]
async fn memory_does_not_grow_with_the_ledger() {
    let db = Db::new(db::Backend::Sqlite).await;
    let store = db.open().await;
    let mut chain = Chain::open(&store, "c", key()).await.unwrap();
    let mut part = entries(0, 5000);
    // About 1 KB a row: 100,000 rows would be 100 MB and more in memory.
    for entry in &mut part {
        entry.body = json!({ "persons": "p".repeat(900) });
    }
    for _ in 0..20 {
        append(&store, &mut chain, &part).await.unwrap();
    }
    let before = resident_mib();
    let report = verified(&store).await;
    assert_eq!((report.rows, found(&report)), (100_000, vec![]));
    // Only nextest runs each test in its own process. In a shared process, other tests affect the memory.
    let grown = resident_mib().saturating_sub(before);
    assert!(grown < 60 || std::env::var_os("NEXTEST").is_none(), "{grown} MiB");
}

/// Highest resident memory so far.
fn resident_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().split(' ').next().unwrap().parse::<u64>().unwrap() / 1024
}
