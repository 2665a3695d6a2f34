//! A settlement whose message is lost between the desk and the router.

use std::time::Duration;

use affairs::settle::desk::tell::tell;
use base::config::keys::Keys;
use bus::{Bus, embedded::EmbeddedBus};
use serde_json::json;
use store::{Backend, ledger::books};

use super::side::{FIRST, Side, number};
use crate::{store::Db, support::eventually};

/// It stayed a gap in the books, and no receiver heard of it. The unit tests have SQLite.
#[tokio::test(flavor = "multi_thread")]
async fn a_state_that_no_router_got_is_sent_again() {
    let db = Db::new(Backend::Postgres).await;
    let side = Side::start(&db, 1).await;
    let (hub, store) = (&side.running.hub, &side.running.hub.store);
    let count = async |sql: &str| store.read(sql, &[]).await.unwrap()[0].int(0);
    let has_routed = async |records: i64| {
        count("SELECT COUNT(*) FROM handed_over WHERE system = 'settlement'").await == 1
            && count("SELECT COUNT(*) FROM arrival WHERE system = 'settlement' AND state = 'dispatched'").await == records
    };
    let bill = json!({ "visit_no": "M1", "id_number": number(0), "service": "outpatient_chronic", "admit_date": "2017-07-03",
        "total": "333.33", "in_scope": "333.33" });
    assert_eq!(side.post(FIRST, "/v1/aid/settlements", bill, "m1").await.0, 201);
    eventually(Duration::from_secs(60), "the first state is routed", async || has_routed(1).await).await;

    // The next state goes to a bus that nobody reads. The hub's own desk cannot be quicker: it cannot open the row.
    let other = Keys { aes: [9; 32], ..hub.keys.clone() };
    let both = Keys { before: other.next().unwrap().before, ..hub.keys.clone() };
    let body = hub.keys.open(store.read("SELECT body FROM settlement", &[]).await.unwrap()[0].str(0)).unwrap();
    store.write("UPDATE settlement SET status = 'RECONCILED', body = $1", &[other.seal(&body).into()]).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let unread = EmbeddedBus::open(dir.path()).unwrap();
    unread.declare(&hub.topology()).await.unwrap();
    assert_eq!(tell(unread.as_ref(), store, &both).await.unwrap(), 1);

    // A whole window of looks, forty seconds, has to lie behind it: so the one that began with the hub will do.
    store.write("UPDATE unrouted SET at = 1", &[]).await.unwrap();
    eventually(Duration::from_secs(180), "the second state is routed", async || has_routed(2).await).await;
    assert!(count("SELECT COUNT(*) FROM unrouted").await < 2, "the first is forgotten");
    let lines = books::look(store, None).await.unwrap();
    let line = lines.iter().find(|line| line.system == "settlement").unwrap();
    assert_eq!((line.received, line.gap), (2, 0), "{line:?}");
    side.running.stop().await;
}
