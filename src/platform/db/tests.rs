//! Tests with a damaged database file or a full disk.

use super::*;

/// The error must name the damage, not an unreachable server.
#[tokio::test]
async fn reports_a_damaged_file_as_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("hub.db");
    std::fs::write(&file, [7_u8; 8_192]).unwrap();
    let fault = Store::open(&settings::sqlite::url(&file)).await.err().unwrap().fault();
    assert!(fault.code == FAILED && fault.to_string().contains("damaged"), "{fault}");
}

/// On a full disk SQLite rolls back by itself and rejects the following ROLLBACK. The connection must not then count as inside a
/// transaction, which would block all later writes.
#[tokio::test]
async fn a_full_disk_leaves_no_connection_inside_a_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::scratch(dir.path()).await.unwrap();
    let row = "INSERT INTO push_counted (occurrence, at) VALUES ($1, 1)";
    assert!(store.check_writable().await.is_ok());
    for _ in 0..3 {
        let mut tx = store.begin().await.unwrap();
        // Limit the file to its current size for this connection.
        tx.read("PRAGMA max_page_count = 1", &[]).await.unwrap();
        let full = tx.execute(row, &["x".repeat(1 << 20).into()]).await;
        std::assert_matches!(full, Err(Error::NoRoom(_)));
        drop(tx);
        assert_eq!(store.check_writable().await.unwrap_err().fault().code, NO_ROOM);
    }
    store.write(row, &["small".into()]).await.unwrap();
    assert!(store.check_writable().await.is_err(), "one small write does not prove that there is free space again");
    let mut tx = store.begin().await.unwrap();
    tx.read("PRAGMA max_page_count = 1000000", &[]).await.unwrap();
    tx.execute(row, &["dropped".into()]).await.unwrap();
    drop(tx);
    store.write(row, &["x".repeat(1 << 20).into()]).await.unwrap();
    assert_eq!(store.read("SELECT COUNT(*) FROM push_counted", &[]).await.unwrap()[0].int(0), 2);
}

/// Mapping a large push right after a commit must not block the other writers of the process.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn computing_after_a_commit_blocks_no_writer() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::scratch(dir.path()).await.unwrap();
    let first = tokio::spawn(async move {
        let (tx, (sender, receiver)) = (store.begin().await.unwrap(), std::sync::mpsc::channel());
        tokio::spawn(async move { sender.send(store.write("CREATE TABLE later (a TEXT)", &[]).await.is_ok()) });
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        tx.commit().await.unwrap();
        receiver.recv_timeout(std::time::Duration::from_secs(10))
    });
    assert_eq!(first.await.unwrap(), Ok(true));
}
