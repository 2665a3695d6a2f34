//! Deliveries in files, and batches that come in.

use verification::files::{
    BatchFileName,
    line::{self, LineFormat},
    pack,
};

use super::*;

fn listed(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn delivery_files_are_acknowledged_or_resent_on_request() {
    let folder = tempfile::tempdir().unwrap();
    let (out, back) = (folder.path().join("out"), folder.path().join("in"));
    std::fs::create_dir(&back).unwrap();
    let transport = format!("kind = \"file\"\nurl = \"file://{}\"\nlinger = \"1s\"\n", folder.path().display());
    let side = side(Algorithm::Ed25519, &PARTNER.replace("kind = \"mailbox\"\n", &transport)).await;
    for number in 1..=3 {
        side.publish(&format!("220171UD201707010000000{number}")).await;
    }
    let store = &side.running.hub.store;
    let delivered = async || {
        assert_eq!(side.dead().await, "");
        store.read("SELECT COUNT(*) FROM receipt WHERE subscription = 'finance'", &[]).await.unwrap()[0].int(0) == 3
    };
    eventually(Duration::from_secs(30), "all have a receipt", delivered).await;
    let key = algorithm::public(side.get("/v1/keys").await["hub_key"].as_str().unwrap()).unwrap();
    let signed = |content: &[u8], text: &str| {
        use base64::Engine;
        base64::engine::general_purpose::STANDARD.decode(text).is_ok_and(|signature| key.verify(content, &signature))
    };
    let mut ids = std::collections::BTreeSet::new();
    let read = |file: &str| {
        let parts: Vec<&str> = file.trim_end_matches(".REQ").split('_').collect();
        let name = BatchFileName { bank: parts[1].to_owned(), day: parts[2].to_owned(), seq: parts[3].parse().unwrap() };
        (name, std::fs::read(out.join(file)).unwrap())
    };
    for file in listed(&out) {
        let (name, bytes) = read(&file);
        for detail in pack::unpack(LineFormat::Csv, &name, &bytes, signed).unwrap() {
            let event: Value = serde_json::from_slice(detail).unwrap();
            assert_eq!(event["data"]["record"]["amount"], "480.00");
            assert!(ids.insert(event["deliveryid"].to_string()), "one delivery, one file");
        }
    }
    assert_eq!(ids.len(), 3);
    // The partner rejects the first file, then requests it again and gets the same bytes. Then it acknowledges the file.
    let file = listed(&out)[0].clone();
    let (name, whole) = read(&file);
    std::fs::remove_file(out.join(&file)).unwrap();
    let answer = |ending: &str, details: &[Vec<u8>]| {
        let bytes = pack::pack(LineFormat::Csv, &name, details, |_| String::new()).unwrap();
        let part = back.join(".part");
        // As Notepad saves it.
        std::fs::write(&part, ["\u{feff}".as_bytes(), bytes.as_slice()].concat()).unwrap();
        std::fs::rename(part, back.join(file.replace("REQ", ending))).unwrap();
    };
    answer("ERR", &[line::write(LineFormat::Csv, line::ERROR, &["E", "CH-6805", "another key"]).unwrap()]);
    eventually(Duration::from_secs(10), "its refusal is taken", async || listed(&back).is_empty()).await;
    assert_eq!(store.read("SELECT name FROM partner_file WHERE state = 'REFUSED'", &[]).await.unwrap().len(), 1);
    answer("ERR", &[line::write(LineFormat::Csv, line::ERROR, &["E", "CH-6801", "half a file"]).unwrap()]);
    eventually(Duration::from_secs(10), "it is put again", async || out.join(&file).exists()).await;
    assert_eq!(std::fs::read(out.join(&file)).unwrap(), whole);
    answer("ack", &[]);
    let state = "SELECT COUNT(*) FROM partner_file WHERE state = 'ACKED' AND body = ''";
    eventually(Duration::from_secs(10), "it is acknowledged", async || store.read(state, &[]).await.unwrap()[0].int(0) == 1)
        .await;
    eventually(Duration::from_secs(5), "the acknowledgement file is removed", async || listed(&back).is_empty()).await;
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deliveries_wait_while_the_partners_share_is_not_mounted() {
    let dir = tempfile::tempdir().unwrap();
    let (folder, share) = (dir.path().join("partner"), dir.path().join("share"));
    let transport = format!("kind = \"file\"\nurl = \"file://{}\"\nlinger = \"1s\"\n", folder.display());
    let side = side(Algorithm::Ed25519, &PARTNER.replace("kind = \"mailbox\"\n", &transport)).await;
    let count = async |sql: &str| side.running.hub.store.read(sql, &[]).await.unwrap()[0].int(0);
    let receipts = "SELECT COUNT(*) FROM receipt WHERE subscription = 'finance'";
    side.publish("220171UD2017070100000001").await;
    eventually(Duration::from_secs(30), "the first file is delivered", async || count(receipts).await == 1).await;

    std::fs::rename(&folder, &share).unwrap();
    std::fs::create_dir(&folder).unwrap();
    side.publish("220171UD2017070100000002").await;
    let files = "SELECT COUNT(*) FROM partner_file";
    eventually(Duration::from_secs(30), "the second file is made", async || count(files).await == 2).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!((listed(&folder).len(), count(receipts).await), (0, 1));

    std::fs::rename(&share, &folder).unwrap();
    eventually(Duration::from_secs(60), "the second file is delivered", async || count(receipts).await == 2).await;
    assert_eq!(listed(&folder.join("out")).len(), 2);
    side.running.stop().await;
}

/// A partner file whose outbound folder cannot be written.
fn blocked(folder: &std::path::Path) -> String {
    std::fs::write(folder.join("out"), "in the way").unwrap();
    let transport = format!("kind = \"file\"\nurl = \"file://{}\"\nlinger = \"1s\"\n", folder.display());
    // With these fields the partner gets the real `payment_no`.
    PARTNER.replace("kind = \"mailbox\"\n", &transport) + "purpose = \"plain\"\nperiod = \"plain\"\n"
}

/// A file built during a folder outage must be checked against the current agreement before it is uploaded.
#[tokio::test(flavor = "multi_thread")]
async fn pending_file_is_rebuilt_when_its_agreement_narrows() {
    let folder = tempfile::tempdir().unwrap();
    let (text, out) = (blocked(folder.path()), folder.path().join("out"));
    let side = side(Algorithm::Ed25519, &text).await;
    side.publish("220171UD2017070100000001").await;
    let is_made = async || !side.running.hub.store.read("SELECT name FROM partner_file", &[]).await.unwrap().is_empty();
    eventually(Duration::from_secs(30), "the file is made", is_made).await;
    let first = side.running.hub.store.read("SELECT body FROM partner_file", &[]).await.unwrap()[0].text(0);
    side.running.stop().await;
    std::fs::remove_file(&out).unwrap();
    let (_, running) = start(side.dir.path(), &[("finance", &text.replace("amount = \"plain\"", ""))]).await;
    running.wait_until_drained().await;
    // The same applies to a file that the partner requests again. The first file simulates one.
    let store = &running.hub.store;
    let sql = "UPDATE partner_file SET state = 'MADE', tries = 1, body = $1 WHERE state = 'VOID'";
    assert_eq!(store.write(sql, &[first.into()]).await.unwrap(), 1);
    let sql = "SELECT name FROM partner_file WHERE state = 'REFUSED'";
    eventually(Duration::from_secs(20), "it is given up", async || store.read(sql, &[]).await.unwrap().len() == 1).await;
    running.stop().await;
    let files: Vec<String> = listed(&out).iter().map(|name| std::fs::read_to_string(out.join(name)).unwrap()).collect();
    std::assert_matches!(&files[..], [file] if file.contains("220171UD2017070100000001") && !file.contains("480.00"), "{files:?}");
}

/// A file that waited a month must not expire or be duplicated before it is uploaded.
#[tokio::test(flavor = "multi_thread")]
async fn file_retention_starts_when_it_is_uploaded() {
    let folder = tempfile::tempdir().unwrap();
    let side = side(Algorithm::Ed25519, &blocked(folder.path())).await;
    let store = &side.running.hub.store;
    let found = async |sql: &str| store.read(sql, &[]).await.unwrap().len();
    let cancel = tokio_util::sync::CancellationToken::new();
    side.publish("220171UD2017070100000001").await;
    eventually(Duration::from_secs(30), "the file is made", async || found("SELECT name FROM partner_file").await == 1).await;
    for table in ["partner_file", "partner_file_item"] {
        store.write(&format!("UPDATE {table} SET at = at - $1"), &[(31 * clock::DAY_MS).into()]).await.unwrap();
    }
    retention::expiry::delete_expired(store, clock::millis(), &cancel).await;
    std::fs::remove_file(folder.path().join("out")).unwrap();
    let is_put = async || found("SELECT name FROM partner_file WHERE state = 'PUT'").await == 1;
    eventually(Duration::from_secs(30), "it is put", is_put).await;
    for (days, left) in [(0, 1), (31, 0)] {
        retention::expiry::delete_expired(store, clock::millis() + days * clock::DAY_MS, &cancel).await;
        assert_eq!(found("SELECT name FROM partner_file WHERE body <> ''").await, left);
        assert_eq!(found("SELECT name FROM partner_file_item").await, left);
    }
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_file_does_not_block_later_deliveries() {
    let folder = tempfile::tempdir().unwrap();
    let (text, out) = (blocked(folder.path()), folder.path().join("out"));
    let side = side(Algorithm::Ed25519, &text).await;
    let store = &side.running.hub.store;
    crate::support::process::runs_with(store, &side.running.hub.keys).await;
    side.publish("220171UD2017070100000001").await;
    let damage = "UPDATE partner_file SET state = 'MADE', body = 'damaged', at = 1 WHERE state = $1";
    let damages = async |state: &str| store.write(damage, &[state.into()]).await.unwrap() == 1;
    eventually(Duration::from_secs(30), "the file is made", async || damages("MADE").await).await;
    std::fs::remove_file(&out).unwrap();
    // Damage the next file as if its partner had requested it again.
    eventually(Duration::from_secs(30), "another is put", async || damages("PUT").await).await;
    let sql = "SELECT name FROM partner_file WHERE state = 'REFUSED'";
    eventually(Duration::from_secs(10), "it is given up", async || store.read(sql, &[]).await.unwrap().len() == 1).await;
    let files: Vec<String> = listed(&out).iter().map(|name| std::fs::read_to_string(out.join(name)).unwrap()).collect();
    std::assert_matches!(&files[..], [file] if file.contains("220171UD2017070100000001"), "{files:?}");
    side.running.stop().await;
}

/// The file may have arrived despite the error, so a new name would duplicate its deliveries. An acknowledgement that comes after
/// the file was voided is still written to the ledger.
#[tokio::test(flavor = "multi_thread")]
async fn pending_file_keeps_its_name_while_its_agreement_is_valid() {
    let folder = tempfile::tempdir().unwrap();
    let text = blocked(folder.path());
    let side = side(Algorithm::Ed25519, &text).await;
    super::backfills::publish_events(&side.running.hub, (1..=3).map(|number| super::backfills::payment(number, 1, Some("1.00"))))
        .await;
    let count = async |hub: &Hub, which: &str| {
        hub.store.read(&format!("SELECT COUNT(*) FROM partner_file WHERE {which}"), &[]).await.unwrap()[0].int(0)
    };
    eventually(Duration::from_secs(30), "the file is made", async || count(&side.running.hub, "true").await > 0).await;
    side.running.stop().await;
    let (hub, running) = start(side.dir.path(), &[("finance", &text)]).await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(count(&hub, "state = 'VOID'").await, 0);
    let first = hub.store.read("SELECT name, day, seq, deliveries FROM partner_file ORDER BY name", &[]).await.unwrap().remove(0);
    running.stop().await;
    let (hub, running) = start(side.dir.path(), &[("finance", &text.replace("2099-", "2018-"))]).await;
    eventually(Duration::from_secs(30), "it is given up", async || count(&hub, "state <> 'VOID'").await == 0).await;
    assert_eq!(count(&hub, "body LIKE '%amount%'").await, 0, "no record of it is kept");
    let (back, name) =
        (folder.path().join("in"), BatchFileName { bank: "finance".to_owned(), day: first.text(1), seq: first.int(2) });
    let answer = pack::pack(LineFormat::Csv, &name, &[], |_| String::new()).unwrap();
    std::fs::create_dir(&back).unwrap();
    for _ in 0..2 {
        let sql = "SELECT COUNT(*) FROM ledger WHERE kind = 'delivered' AND body LIKE '%' || $1 || '%'";
        std::fs::write(back.join(format!("{}.ACK", first.text(0))), &answer).unwrap();
        eventually(Duration::from_secs(30), "the acknowledgement is processed", async || listed(&back).is_empty()).await;
        assert_eq!(hub.store.read(sql, &[first.text(0).into()]).await.unwrap()[0].int(0), first.int(3));
    }
    assert_eq!(count(&hub, "state <> 'VOID'").await, 0);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn accepted_batch_is_routed_like_any_other_record() {
    let text = PARTNER.replace("[transport]", "[sends]\nassistance-payment = \"payment_no\"\n[transport]");
    let side = side(Algorithm::Ed25519, &text).await;
    let record = |number: usize| {
        json!({ "payment_no": format!("220171UD201707010000000{number}"), "batch_no": "220171UD20170701", "purpose": "UD", "period": "201707",
            "payee_name": "王建国", "account_no": "6228650220171234568", "bank_code": "JLBANK", "amount": "480.00", "status": "SENT",
            "sent_at": "2017-07-10T09:00:00+08:00" })
    };
    // The file is larger than the limit for other request bodies.
    let file = format!("{}{}\n{}\n", record(1), " ".repeat(3 << 20), record(2));
    let manifest = json!({ "dataset": "assistance-payment", "rows": 2, "sha256": digest::sha256_hex(file.as_bytes()) });
    let (status, batch) = side.post("/v1/batches", manifest, "b1").await;
    assert_eq!(status, 201, "{batch}");
    let path = batch["upload"].as_str().unwrap().to_owned();
    let (status, value, _) = side.signed("PUT", &path, &file, &[]).send().await;
    assert_eq!((status, &value["state"]), (200, &json!("accepted")), "{value}");
    eventually(Duration::from_secs(30), "both records come back as deliveries", async || {
        assert_eq!(side.dead().await, "");
        side.get("/v1/events").await["events"].as_array().unwrap().len() == 2
    })
    .await;
    eventually(Duration::from_secs(5), "the batch says so", async || {
        side.get(path.trim_end_matches("/file")).await["state"] == "handed over"
    })
    .await;
    let sql = "SELECT records FROM handed_over WHERE system = 'finance'";
    assert_eq!(side.running.hub.store.read(sql, &[]).await.unwrap()[0].int(0), 2, "both records are counted for reconciliation");

    // A batch encrypted with newer keys must wait instead of being marked done without its records.
    let (hub, third) = (&side.running.hub, record(3).to_string());
    let newer = hub.keys.next().unwrap().seal(third.as_bytes());
    hub.store.write("UPDATE partner_batch SET state = 'accepted', body = $1", &[newer.into()]).await.unwrap();
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let sql = "UPDATE partner_batch SET body = $1 WHERE state = 'accepted'";
    assert_eq!(hub.store.write(sql, &[hub.keys.seal(third.as_bytes()).into()]).await.unwrap(), 1, "it waits");
    let has_come = async || side.get("/v1/events").await["events"].as_array().unwrap().len() == 3;
    eventually(Duration::from_secs(30), "its record comes", has_come).await;
    side.running.stop().await;
}

/// The server forbids removing files. A reply that cannot be removed must not block later ones.
#[tokio::test(flavor = "multi_thread")]
async fn delivery_files_work_over_sftp() {
    let flags = tempfile::NamedTempFile::new().unwrap();
    let sshd = crate::support::sshd::Sshd::with_flags(flags.path()).await;
    let server: toml::Table = sshd.source().parse().unwrap();
    let text = |name: &str| server[name].as_str().unwrap().to_owned();
    for folder in ["out", "in"] {
        std::fs::create_dir_all(sshd.files().join("finance").join(folder)).unwrap();
    }
    let transport = format!(
        "kind = \"file\"\nurl = '{}/finance'\nkey_file = '{}'\nhost_key = '{}'\nevery = \"50ms\"\nlinger = \"1s\"\n",
        text("sftp"),
        text("sftp_key"),
        text("sftp_host_key")
    );
    let side = side(Algorithm::Ed25519, &PARTNER.replace("kind = \"mailbox\"\n", &transport)).await;
    side.publish("220171UD2017070100000001").await;
    let out = sshd.files().join("finance/out");
    eventually(Duration::from_secs(30), "the file is there", async || listed(&out).iter().any(|name| name.ends_with(".REQ")))
        .await;
    let file = listed(&out).into_iter().find(|name| name.ends_with(".REQ")).unwrap();
    let parts: Vec<&str> = file.trim_end_matches(".REQ").split('_').collect();
    let name = BatchFileName { bank: parts[1].to_owned(), day: parts[2].to_owned(), seq: parts[3].parse().unwrap() };
    let answer = |ending: &str, details: &[Vec<u8>]| {
        let part = sshd.files().join("finance/in/.part");
        std::fs::write(&part, pack::pack(LineFormat::Csv, &name, details, |_| String::new()).unwrap()).unwrap();
        std::fs::rename(&part, part.with_file_name(file.replace("REQ", ending))).unwrap();
    };
    let store = &side.running.hub.store;
    let is_put = async |tries: i64| {
        let sql = "SELECT name FROM partner_file WHERE state = 'PUT' AND tries = $1";
        store.read(sql, &[tries.into()]).await.unwrap().len() == 1
    };
    eventually(Duration::from_secs(20), "it is noted", async || is_put(1).await).await;
    std::fs::remove_file(out.join(&file)).unwrap();
    answer("ERR", &[line::write(LineFormat::Csv, line::ERROR, &["E", "CH-6801", "half a file"]).unwrap()]);
    eventually(Duration::from_secs(20), "it is put again", async || is_put(2).await).await;
    std::fs::remove_file(out.join(&file)).unwrap();
    // The reply that is finally removed may be about the second copy. It must take effect even if the database fails then.
    let fails = "CREATE TRIGGER fails BEFORE UPDATE ON partner_file BEGIN SELECT RAISE(ABORT, 'away'); END";
    store.write(fails, &[]).await.unwrap();
    std::fs::write(flags.path(), "").unwrap();
    eventually(Duration::from_secs(20), "it is removed", async || listed(&out.with_file_name("in")).is_empty()).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    store.write("DROP TRIGGER fails", &[]).await.unwrap();
    eventually(Duration::from_secs(20), "it is put once more", async || is_put(3).await).await;
    std::fs::write(flags.path(), "-P remove").unwrap();
    std::fs::remove_file(out.join(&file)).unwrap();
    answer("ERR", &[line::write(LineFormat::Csv, line::ERROR, &["E", "CH-6801", "half a file"]).unwrap()]);
    eventually(Duration::from_secs(20), "and again", async || is_put(4).await).await;
    // In lower case, it sorts after the reply that cannot be removed.
    answer("ack", &[]);
    let state = "SELECT COUNT(*) FROM partner_file WHERE state = 'ACKED' AND tries = 4";
    eventually(Duration::from_secs(20), "it is acknowledged", async || store.read(state, &[]).await.unwrap()[0].int(0) == 1)
        .await;
    side.running.stop().await;
}
