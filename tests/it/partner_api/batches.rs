//! Batch files that partners upload, in the forms that their software produces.

use super::*;

/// A partner whose payments are keyed by a field that the schema does not require.
async fn sender() -> Side {
    side(Algorithm::Ed25519, &PARTNER.replace("[transport]", "[sends]\nassistance-payment = \"case_no\"\n[transport]")).await
}

fn payment() -> Value {
    json!({ "payment_no": "220171UD2017070100000001", "batch_no": "220171UD20170701", "purpose": "UD", "period": "201707",
        "payee_name": "王建国", "account_no": "6228650220171234568", "bank_code": "JLBANK", "amount": "480.00", "status": "SENT",
        "sent_at": "2017-07-10T09:00:00+08:00", "case_no": "220171UD20170601000001" })
}

async fn submit_batch(side: &Side, line: &str) -> Value {
    let sha256 = digest::sha256_hex(line.as_bytes());
    let (_, batch) =
        side.post("/v1/batches", json!({ "dataset": "assistance-payment", "rows": 1, "sha256": sha256 }), &sha256).await;
    // Upload concurrently, like a client that retries after a timeout. No upload may get a conflict.
    let puts = (0..4).map(|_| side.signed("PUT", batch["upload"].as_str().unwrap(), line, &[]).send());
    let mut responses = futures_util::future::join_all(puts).await;
    assert!(responses.iter().all(|answer| answer.0 == 200), "{responses:?}");
    responses.remove(0).1
}

async fn arrives(side: Side) {
    let has_come = async || side.get("/v1/events").await["events"].as_array().unwrap().len() == 1;
    eventually(Duration::from_secs(30), "the record is delivered", has_come).await;
    side.running.stop().await;
}

/// Otherwise all such rows would be versions of one object.
#[tokio::test(flavor = "multi_thread")]
async fn rejects_a_row_without_its_key() {
    let (side, mut row) = (sender().await, payment());
    row.as_object_mut().unwrap().remove("case_no");
    let batch = submit_batch(&side, &row.to_string()).await;
    assert_eq!([&batch["state"], &batch["faults"][0]["pointer"]], ["refused", "/case_no"], "{batch}");
}

/// A batch that was only stored must be checked once `[sends]` is added.
#[tokio::test(flavor = "multi_thread")]
async fn rejects_a_keyless_row_accepted_before_the_key_was_configured() {
    let (side, mut row) = (sender().await, payment());
    row.as_object_mut().unwrap().remove("case_no");
    let sql = "INSERT INTO partner_batch (id, partner, dataset, manifest, state, faults, body, at) \
               VALUES ('old', 'finance', 'assistance-payment', $2, 'accepted', '[]', $1, 1)";
    let (hub, file) = (&side.running.hub, format!("{}\n{row}", payment()));
    let manifest = json!({ "dataset": "assistance-payment", "rows": 2, "sha256": digest::sha256_hex(file.as_bytes()) });
    hub.store.write(sql, &[hub.keys.seal(file.as_bytes()).into(), (&manifest).into()]).await.unwrap();
    let is_processed = async || side.get("/v1/batches/old").await["state"] != "accepted";
    eventually(Duration::from_secs(30), "the batch is processed", is_processed).await;
    let batch = side.get("/v1/batches/old").await;
    assert_eq!((&batch["state"], &batch["faults"][0]["row"]), (&json!("refused"), &json!(2)), "{batch}");
    submit_batch(&side, &payment().to_string()).await;
    arrives(side).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_a_row_with_a_duplicate_field() {
    let batch = submit_batch(&sender().await, &payment().to_string().replace('}', r#","amount":"4800.00"}"#)).await;
    assert_eq!([&batch["state"], &batch["faults"][0]["pointer"]], ["refused", "/amount"], "{batch}");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_sm3_and_utf16_files_get_specific_errors() {
    let side = sender().await;
    let file: Vec<u8> = format!("\u{feff}{}\r\n", payment()).encode_utf16().flat_map(u16::to_le_bytes).collect();
    let mut manifest = json!({ "dataset": "assistance-payment", "rows": 1, "sha256": digest::sha256_hex(&file) });
    let (_, batch) = side.post("/v1/batches", manifest.clone(), "1").await;
    let (url, mut headers) = (side.base.join(batch["upload"].as_str().unwrap()).unwrap(), HeaderMap::new());
    let signer = Signer { key: side.key.as_ref(), keyid: &side.keyid };
    signer.sign(&url, "PUT", &file, clock::now().unix_timestamp(), &mut headers).unwrap();
    let (_, result, _) = Call { method: "PUT", url, headers, body: file }.send().await;
    assert_eq!([&result["state"], &result["faults"][0]["code"]], ["refused", "CH-2055"], "{result}");
    manifest["sm3"] = json!("ab");
    assert_eq!(side.post("/v1/batches", manifest, "2").await.1["pointer"], "/sm3");
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_a_file_with_a_bom_and_crlf() {
    let side = sender().await;
    assert_eq!(submit_batch(&side, &format!("\u{feff}{}\r\n\r\n", payment())).await["faults"], json!([]));
    arrives(side).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn undecryptable_batch_does_not_block_later_ones() {
    let side = sender().await;
    let sql = "INSERT INTO partner_batch (id, partner, dataset, manifest, state, faults, body, at) \
               VALUES ('old', 'finance', 'assistance-payment', '{}', 'accepted', '[]', 'damaged', 1)";
    side.running.hub.store.write(sql, &[]).await.unwrap();
    submit_batch(&side, &payment().to_string()).await;
    arrives(side).await;
}

/// Scripts often hard-code their idempotency key, or count from 1 on each start.
#[tokio::test(flavor = "multi_thread")]
async fn expired_idempotency_key_can_be_reused() {
    let side = sender().await;
    let later = async |path: &str, body: Value| {
        side.running.hub.store.write("DELETE FROM api_answer", &[]).await.unwrap();
        side.post(path, body, "1").await.1
    };
    for rows in [1, 2] {
        let batch =
            later("/v1/batches", json!({ "dataset": "assistance-payment", "rows": rows, "sha256": "ab".repeat(32) })).await;
        assert_eq!(batch["manifest"]["rows"], rows);
    }
    for path in ["old", "new", "old"] {
        let url = side.base.join(path).unwrap().to_string();
        assert_eq!(later("/v1/endpoints", json!({ "url": url })).await["url"], url);
    }
    side.running.stop().await;
}
