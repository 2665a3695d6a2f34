//! Tampering with archive files or with their metadata in the database.

use super::*;

on_both! {
    reports_modified_and_missing_parts
    reports_truncated_and_swapped_parts
    verifies_the_metadata_of_a_part
    the_bounds_of_parts_are_verified
    pack_row_with_an_event_id_fails_verification
}

async fn reports_modified_and_missing_parts(db: Db) {
    let (store, folder) = store_with_history(&db).await;
    keep_400_days(&store).await.unwrap();
    let parts = archive::parts(&store).await.unwrap();
    let files = parts.iter().map(|part| folder.path().join("archive").join(&part.file)).collect::<Vec<_>>();
    change(&files[0], "\"system\":\"fund-payment\"", "\"system\":\"fund-paymant\"");
    std::fs::remove_file(&files[1]).unwrap();
    let report = verified(&store).await;
    let faults: Vec<String> = report.faults.iter().map(ToString::to_string).collect();
    assert_eq!(faults.len(), 2, "{faults:#?}");
    assert!(faults[0].contains("CH-8101") && faults[0].contains("deliver.bank"), "{faults:#?}");
    assert!(faults[1].contains("CH-8105") && faults[1].contains(&parts[1].file), "{faults:#?}");
    assert_eq!(report.rows, 2_499 + 10, "all others are verified");
    let error = trace::trace(&store, ids(5).0.as_str()).await.unwrap_err();
    assert!(error.to_string().contains("CH-8105"), "the trace must fail instead of omitting entries: {error}");
}

async fn reports_truncated_and_swapped_parts(db: Db) {
    let (store, folder) = store_with_history(&db).await;
    keep_400_days(&store).await.unwrap();
    let parts = archive::parts(&store).await.unwrap();
    let [lane, router] = [0, 1].map(|at| folder.path().join("archive").join(&parts[at].file));
    let text = zstd::decode_all(std::fs::read(&lane).unwrap().as_slice()).unwrap();
    let first = text.split_inclusive(|byte| *byte == b'\n').next().unwrap();
    for (bytes, code) in [(zstd::encode_all(first, 1).unwrap(), "CH-8105"), (std::fs::read(router).unwrap(), "CH-8101")] {
        std::fs::write(&lane, bytes).unwrap();
        let faults = faults(&store).await;
        assert!(faults.contains(code) && faults.contains("deliver.bank"), "{faults}");
        assert!(trace::trace(&store, ids(5).0.as_str()).await.unwrap_err().to_string().contains("CH-8105"));
    }
}

/// Each change would add or remove a receiver in a citizen's disclosure report.
async fn verifies_the_metadata_of_a_part(db: Db) {
    let (store, _folder) = store_with_history(&db).await;
    keep_400_days(&store).await.unwrap();
    let row = |seq: i64| {
        format!(
            "INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
             VALUES ('deliver.bank', {seq}, 0, 'delivered', 'e', 's', 'd', 'd', '{{}}', '00')"
        )
    };
    let changed = [
        "DELETE FROM ledger_shelf WHERE chain = 'deliver.bank'",
        "DELETE FROM ledger_mark WHERE chain = 'router.0' AND place = 3",
        "UPDATE ledger_part SET until = 1 WHERE chain = 'deliver.bank'",
        "UPDATE ledger_part SET since = since + 1 WHERE chain = 'router.0'",
    ];
    for (count, sql) in (1..).zip([row(0).as_str(), row(5).as_str()].into_iter().chain(changed)) {
        store.write(sql, &[]).await.unwrap();
        assert_eq!(faults(&store).await.matches("CH-8101").count(), count, "{sql}");
    }
}

/// Wrong bounds would make a trace miss the archive or a search return rows twice.
async fn the_bounds_of_parts_are_verified(db: Db) {
    let (store, _folder) = store_with_history(&db).await;
    keep_400_days(&store).await.unwrap();
    let twice = "INSERT INTO ledger_part (chain, first, last, before, hash, since, until, file, bytes, digest, mark_rows) \
                 SELECT chain, 2, last, before, hash, since, until, file, bytes, digest, mark_rows FROM ledger_part \
                 WHERE chain = 'router.0' AND first = 1";
    for (count, sql) in (1..).zip([twice, "UPDATE ledger_part SET first = 2 WHERE chain = 'deliver.bank' AND first = 1"]) {
        store.write(sql, &[]).await.unwrap();
        assert_eq!(faults(&store).await.matches("CH-8101").count(), count, "{sql}");
    }
}

/// No hash covers these columns. A forged event ID would make a trace show the whole pack as steps of that event.
async fn pack_row_with_an_event_id_fails_verification(db: Db) {
    let (store, _folder) = store_with_history(&db).await;
    assert_eq!(store.write("UPDATE ledger SET event_id = 'e' WHERE kind = 'pack' AND seq = 128", &[]).await.unwrap(), 1);
    assert!(faults(&store).await.contains("CH-8101"));
}
