//! Backfill for partners that join later: the latest version of each record, once, filtered by the agreement.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use backfill::BackfillRequest;
use control::PauseTarget;
use ledger::{Kind, books, line};
use model::event::DeliveryId;
use settings::BusKind;
use versions::latest;

use super::*;
use crate::support::{broker::Broker, lock_order::overlap, once::without_retry, postgres::Postgres, unique};

const LATE: &str = "audit-office";

/// One version of a payment. Without an amount it is a deletion.
pub(super) fn payment(number: usize, sequence: i64, amount: Option<&str>) -> Event {
    payment_to(["220171197001010053", "6228650220171234568"], number, sequence, amount)
}

/// Each payee gets ten payments. The rules read all of a payee's payments for each new one, so one payee for 100,000 would be too
/// slow.
fn one_of_ten(number: usize, amount: &str) -> Event {
    let payee = number / 10;
    let digits = format!("220171{}{:02}{:02}005", 1930 + payee / 336, 1 + payee / 28 % 12, 1 + payee % 28);
    let id_number = format!("{digits}{}", simulate::numbers::resident_check(&digits));
    payment_to([&id_number, &format!("0220171{payee:08}")], number, 1, Some(amount))
}

fn payment_to([id_number, account]: [&str; 2], number: usize, sequence: i64, amount: Option<&str>) -> Event {
    let subject = format!("220171UD{number:08}");
    let mut record = json!({ "payment_no": subject, "batch_no": "220171UD20170701", "purpose": "UD", "period": "201707", "payee_name": "王建国",
        "payee_id_number": id_number, "case_no": format!("C{}", number / 10), "account_no": account,
        "bank_code": "JLBANK", "status": "SENT", "sent_at": "2017-07-10T09:00:00+08:00" });
    match amount {
        Some(amount) => record["amount"] = amount.into(),
        None => record = json!({ "payment_no": subject }),
    }
    let content = ContentHash::of(&record);
    let id = EventId::derive(&"fund-payment".into(), "assistance-payment", &subject, &content, sequence);
    Event {
        kind: format!("assistance-payment.{}", if amount.is_some() { "upsert" } else { "delete" }),
        subject: subject.clone(),
        division: "220171000000".to_owned(),
        partitionkey: subject.into(),
        sequence,
        ..Event::new("fund-payment", id, "assistance-payment", record)
    }
}

pub(super) async fn publish_events(hub: &Hub, events: impl Iterator<Item = Event>) {
    let messages: Vec<Message> = events.map(|event| Message::record(&event)).collect();
    for part in messages.chunks(500) {
        let confirms = hub.bus.publish(part.to_vec()).await;
        assert!(confirms.iter().all(|confirm| *confirm == Confirm::Stored), "{confirms:?}");
    }
}

/// The payment number, amount, delivery ID and backfill marker of each mailbox entry, in order.
async fn mailbox_entries(hub: &Hub, partner: &str) -> Vec<(String, String, DeliveryId, Option<String>)> {
    let (mut found, mut after) = (Vec::new(), 0);
    loop {
        let page = hub.mailboxes().read(partner, after, 500).await.unwrap();
        for entry in &page.entries {
            let event: Event = serde_json::from_str(&entry.body).unwrap();
            let text = |name: &str| event.data.record[name].as_str().unwrap_or_default().to_owned();
            found.push((text("payment_no"), text("amount"), event.deliveryid.clone().unwrap(), event.backfill.clone()));
            after = entry.cursor;
        }
        if !page.more {
            return found;
        }
    }
}

fn late_partner() -> String {
    PARTNER.replace("slug = \"finance\"", &format!("slug = \"{LATE}\""))
}

async fn backfill_delivers_latest_versions(change: impl Fn(&mut Config)) {
    let dir = tempfile::tempdir().unwrap();
    let (hub, running) = start_with(dir.path(), &[("finance", PARTNER)], &change).await;
    let all = 700;
    publish_events(&hub, (0..all).map(|number| payment(number, 1, Some("1.00")))).await;
    publish_events(&hub, (0..all).step_by(3).map(|number| payment(number, 2, Some("2.00")))).await;
    publish_events(&hub, (0..all).step_by(10).map(|number| payment(number, 3, None))).await;
    running.wait_until_drained().await;
    let before = mailbox_entries(&hub, "finance").await.len();
    running.stop().await;
    // A partner that is added later gets no earlier records by itself.
    let (hub, running) = start_with(dir.path(), &[(LATE, &late_partner())], &change).await;
    running.wait_until_drained().await;
    assert!(mailbox_entries(&hub, LATE).await.is_empty());
    let request = BackfillRequest { partner: LATE.to_owned(), ..BackfillRequest::default() };
    let (counts, hash_only) = backfill::preview(&hub.store, &hub.keys, &hub.agreements, &request).await.unwrap();
    let expected = all - all.div_ceil(10);
    assert_eq!((counts.values().sum::<u64>(), hash_only), (expected as u64, 0));
    assert!(backfill::create_job(&hub.store, &hub.keys, &request, "li").await.unwrap().is_some());
    assert!(
        backfill::create_job(&hub.store, &hub.keys, &request, "li").await.unwrap().is_none(),
        "the same backfill is already running"
    );
    // Meanwhile some payments change.
    let changed: Vec<usize> = (1..all).step_by(7).filter(|number| !number.is_multiple_of(10)).collect();
    publish_events(&hub, changed.iter().map(|number| payment(*number, 4, Some("4.00")))).await;
    running.wait_until_drained().await;
    let found = mailbox_entries(&hub, LATE).await;
    let mut last: BTreeMap<&str, &str> = BTreeMap::new();
    let mut late = BTreeSet::new();
    for (number, amount, _, backfill) in &found {
        last.insert(number, amount);
        assert!(backfill.is_none() || late.insert(number), "{number} was backfilled twice");
    }
    let amount = |number: usize| match number {
        _ if changed.contains(&number) => "4.00",
        _ if number.is_multiple_of(3) => "2.00",
        _ => "1.00",
    };
    let expected: BTreeMap<String, &str> = (0..all)
        .filter(|number| !number.is_multiple_of(10))
        .map(|number| (format!("220171UD{number:08}"), amount(number)))
        .collect();
    assert_eq!(last, expected.iter().map(|(number, amount)| (number.as_str(), *amount)).collect(), "the newest comes last");
    assert_eq!(mailbox_entries(&hub, "finance").await.len(), before + changed.len(), "other partners get no backfill");
    let lines = books::confirmed_books(&hub.store, None).await.unwrap();
    let backfill_lines: Vec<_> = lines.iter().filter(|line| line.system == "backfill").collect();
    assert!(lines.iter().all(|line| line.gap == 0 && line.in_flight == 0), "{lines:?}");
    assert_eq!((backfill_lines.len(), backfill_lines[0].delivered), (1, late.len() as i64), "{backfill_lines:?}");
    let jobs = backfill::list(&hub.store, Some(LATE)).await.unwrap();
    assert_eq!((jobs.len(), jobs[0].state.as_str(), jobs[0].sent), (1, "done", backfill_lines[0].received));
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_partner_is_backfilled_once_on_the_embedded_bus() {
    backfill_delivers_latest_versions(|_| {}).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_partner_is_backfilled_once_on_rabbitmq_and_postgresql() {
    let (bus, store, prefix) = (Broker::shared().await, Postgres::for_store().await, unique("late"));
    backfill_delivers_latest_versions(|config| {
        (config.bus.kind, config.bus.url, config.bus.prefix) = (BusKind::Rabbitmq, bus.clone(), prefix.clone());
        config.store.url.clone_from(&store);
    })
    .await;
}

/// An unchanged record that its source resends is not delivered, so the backfill must still include it.
#[tokio::test(flavor = "multi_thread")]
async fn record_resent_during_a_backfill_is_still_backfilled() {
    let dir = tempfile::tempdir().unwrap();
    let (hub, running) = start(dir.path(), &[("finance", PARTNER)]).await;
    publish_events(&hub, (0..300).map(|number| payment(number, 1, Some("1.00")))).await;
    running.wait_until_drained().await;
    running.stop().await;
    let (hub, running) = start(dir.path(), &[(LATE, &late_partner())]).await;
    let request = BackfillRequest { partner: LATE.to_owned(), ..BackfillRequest::default() };
    backfill::create_job(&hub.store, &hub.keys, &request, "li").await.unwrap();
    let has_begun = async || backfill::list(&hub.store, None).await.unwrap()[0].sent > 0;
    eventually(Duration::from_secs(30), "it has begun", has_begun).await;
    publish_events(&hub, (0..300).map(|number| payment(number, 2, Some("1.00")))).await;
    running.wait_until_drained().await;
    assert_eq!(mailbox_entries(&hub, LATE).await.len(), 300);
    running.stop().await;
}

/// Under the old partner file, the backfill would lack the field that it was requested for.
#[tokio::test(flavor = "multi_thread")]
async fn backfill_waits_until_the_changed_partner_file_is_reloaded() {
    let dir = tempfile::tempdir().unwrap();
    let narrow = late_partner().replace("amount = \"plain\"\n", "");
    let (hub, running) = start(dir.path(), &[("finance", PARTNER), (LATE, &narrow)]).await;
    publish_events(&hub, std::iter::once(payment(1, 1, Some("1.00")))).await;
    running.wait_until_drained().await;
    let mut watcher = runtime::reload::ReloadWatcher::of(&hub.config);
    std::fs::write(hub.config.paths.partners.join(format!("{LATE}.toml")), late_partner()).unwrap();
    // Jobs are checked oldest first, so once the second is done, the first has been checked.
    for partner in [LATE, "finance"] {
        backfill::create_job(
            &hub.store,
            &hub.keys,
            &BackfillRequest { partner: partner.to_owned(), ..BackfillRequest::default() },
            "li",
        )
        .await
        .unwrap();
    }
    let is_done = async || backfill::list(&hub.store, Some("finance")).await.unwrap()[0].state == "done";
    eventually(Duration::from_secs(30), "that of another partner is done", is_done).await;
    // An invalid adapter must not block reloading agreements.
    let unfinished = hub.config.paths.adapters.join("unfinished");
    std::fs::create_dir(&unfinished).unwrap();
    std::fs::write(unfinished.join("adapter.toml"), "slug = ").unwrap();
    let hub = tokio::time::timeout(Duration::from_secs(60), Box::pin(watcher.next(&hub))).await.unwrap();
    assert!(watcher.is_partial);
    let running = Box::pin(running.reload(&hub)).await.unwrap();
    eventually(Duration::from_secs(30), "it comes under the new file", async || mailbox_entries(&hub, LATE).await.len() > 1)
        .await;
    let amounts: Vec<String> = mailbox_entries(&hub, LATE).await.into_iter().map(|(_, amount, ..)| amount).collect();
    assert_eq!(amounts, ["", "1.00"]);
    running.stop().await;
}

/// An earlier version stored only hashes. A resent record is stored, but not delivered again.
#[tokio::test(flavor = "multi_thread")]
async fn hash_only_record_is_stored_when_resent() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    let hub = &side.running.hub;
    publish_events(hub, (0..20).map(|number| payment(number, 1, Some("1.00")))).await;
    side.running.wait_until_drained().await;
    hub.store.write("UPDATE fence SET pack = 0, slot = 0", &[]).await.unwrap();
    assert_eq!(latest::count_hash_only(&hub.store).await.unwrap(), 20);
    let again = |event: Event| Event { occurrence: Occurrence::derive(&event.id, "again"), ..event };
    publish_events(hub, (0..20).map(|number| again(payment(number, 1, Some("1.00"))))).await;
    side.running.wait_until_drained().await;
    assert_eq!((latest::count_hash_only(&hub.store).await.unwrap(), mailbox_entries(hub, "finance").await.len()), (0, 20));
    let objects: Vec<String> = (0..20).map(|number| payment(number, 1, None).object_id()).collect();
    assert_eq!(latest::of(&hub.store, &hub.keys, &objects).await.unwrap().len(), 20);
    // The same applies to records in a damaged pack.
    hub.store.write("UPDATE latest SET records = 0, body = 'damaged'", &[]).await.unwrap();
    let third = |event: Event| Event { occurrence: Occurrence::derive(&event.id, "third"), ..event };
    publish_events(hub, (0..20).map(|number| third(payment(number, 1, Some("1.00"))))).await;
    side.running.wait_until_drained().await;
    assert_eq!(
        (latest::of(&hub.store, &hub.keys, &objects).await.unwrap().len(), mailbox_entries(hub, "finance").await.len()),
        (20, 20)
    );
    side.running.stop().await;
}

/// The p99 latency in milliseconds from publishing a record to its delivery.
async fn p99_latency(hub: &Hub, first: usize, count: usize) -> u128 {
    let mut times = Vec::new();
    for number in first..first + count {
        let (event, began) = (one_of_ten(number, "9.00"), Instant::now());
        let id = event.id.clone();
        publish_events(hub, std::iter::once(event)).await;
        while !line::of(&hub.store, [id.as_str()]).await.unwrap().iter().any(|line| line.is(Kind::Delivered)) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        times.push(began.elapsed().as_millis());
    }
    times.sort_unstable();
    println!("median {} ms, slowest {} ms", times[count / 2], times[count - 1]);
    times[count * 99 / 100]
}

/// `make bench NAME=backfill` sends 100,000 records and prints both latencies.
#[tokio::test(flavor = "multi_thread")]
async fn live_records_go_before_backfilled_ones() {
    let long = std::env::var_os("CIVILHUB_LONG").is_some();
    let (all, samples) = if long { (100_000, 400) } else { (3_000, 20) };
    let dir = tempfile::tempdir().unwrap();
    let (hub, running) = start_with(dir.path(), &[("finance", PARTNER), (LATE, &late_partner())], |_| {}).await;
    publish_events(&hub, (0..all).map(|number| one_of_ten(number, "1.00"))).await;
    running.wait_until_drained().await;
    // The rules lag behind a load and then use a full core to catch up, so wait for them.
    let is_all_seen = async || hub.store.read("SELECT object_id FROM fact WHERE due > 0 LIMIT 1", &[]).await.unwrap().is_empty();
    eventually(Duration::from_secs(if long { 600 } else { 60 }), "the rules have seen all", is_all_seen).await;
    let quiet = p99_latency(&hub, all, samples).await;
    let request = BackfillRequest { partner: LATE.to_owned(), ..BackfillRequest::default() };
    backfill::create_job(&hub.store, &hub.keys, &request, "li").await.unwrap();
    eventually(Duration::from_secs(20), "it has begun", async || {
        backfill::list(&hub.store, Some(LATE)).await.unwrap()[0].sent > 0
    })
    .await;
    let beside = p99_latency(&hub, all + samples, samples).await;
    let began = Instant::now();
    let job = || async { backfill::list(&hub.store, Some(LATE)).await.unwrap().remove(0) };
    println!("99 of 100 live records within {quiet} ms alone, {beside} ms beside {} that come late", job().await.sent);
    running.wait_until_drained().await;
    println!("the rest took {} s", began.elapsed().as_secs());
    assert_eq!(job().await.state, "done");
    let found = mailbox_entries(&hub, LATE).await;
    let late: Vec<&String> = found.iter().filter(|(.., backfill)| backfill.is_some()).map(|(number, ..)| number).collect();
    let once = late.iter().collect::<BTreeSet<_>>().len();
    without_retry(async {
        assert!(once == late.len() && once >= all, "{} came late, of {once} payments", late.len());
        assert!(books::confirmed_books(&hub.store, None).await.unwrap().iter().all(|line| line.gap == 0));
    })
    .await;
    assert!(beside <= quiet * 3 / 2 + if long { 0 } else { 100 }, "{beside} ms beside {quiet} ms");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_or_removed_partner_does_not_block_other_backfills() {
    let dir = tempfile::tempdir().unwrap();
    let partners = [("finance", PARTNER), (LATE, &late_partner())];
    let (hub, running) = start_with(dir.path(), &partners, |_| {}).await;
    publish_events(&hub, (0..20).map(|number| payment(number, 1, Some("1.00")))).await;
    running.wait_until_drained().await;
    control::pause(&hub.store, &hub.keys.ledger, PauseTarget::Partner, "finance", ("li", "call 13904310000")).await.unwrap();
    let noted = hub.store.read("SELECT body FROM ledger WHERE chain = 'operator'", &[]).await.unwrap();
    assert!(noted[0].str(0).contains("call ***"));
    running.stop().await;
    let (hub, running) = start_with(dir.path(), &partners, |_| {}).await;
    let ask = async |partner: &str| {
        backfill::create_job(
            &hub.store,
            &hub.keys,
            &BackfillRequest { partner: partner.to_owned(), ..BackfillRequest::default() },
            "li",
        )
        .await
        .unwrap();
    };
    let job = async |partner: &str| backfill::list(&hub.store, Some(partner)).await.unwrap().remove(0);
    ask("finance").await;
    eventually(Duration::from_secs(30), "the first has begun", async || job("finance").await.sent > 0).await;
    ask("gone").await;
    ask(LATE).await;
    eventually(Duration::from_secs(40), "the last is done", async || job(LATE).await.state == "done").await;
    assert_eq!((mailbox_entries(&hub, LATE).await.len(), mailbox_entries(&hub, "finance").await.len()), (40, 20));
    control::resume(&hub.store, &hub.keys.ledger, PauseTarget::Partner, "finance", ("li", "test")).await.unwrap();
    eventually(Duration::from_secs(40), "the first goes on", async || job("finance").await.state == "done").await;
    assert_eq!(mailbox_entries(&hub, "finance").await.len(), 40);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_concurrent_backfill_requests_create_one_job() {
    let db = crate::store::Db::new(db::Backend::Postgres).await;
    let (store, keys) = (db.open().await, settings::keys::Keys::dry_run());
    let ask = async |partner: &str| {
        backfill::create_job(&store, &keys, &BackfillRequest { partner: partner.to_owned(), ..BackfillRequest::default() }, "li")
            .await
            .unwrap()
    };
    ask("finance").await;
    let (one, other) =
        Box::pin(overlap(&store, "SELECT 1 FROM ledger_head WHERE chain = 'operator'", ask(LATE), ask(LATE))).await;
    assert_eq!((one.is_some(), other), (true, None));
}
