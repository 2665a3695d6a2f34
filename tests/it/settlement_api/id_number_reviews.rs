//! Review tasks about a cleared or changed ID number, as a reviewer sees them.

use serde_json::json;

use super::harness::{Harness, number, publish};
use crate::{
    store::{Db, on_both},
    support::console,
};

on_both! {
    reviewer_is_asked_whether_a_cleared_number_was_right
    accepting_a_new_number_needs_confirmation
}

async fn reviewer_is_asked_whether_a_cleared_number_was_right(db: Db) {
    let harness = Harness::start(&db, 0).await;
    let (hub, listen) = (&harness.running.hub, harness.running.listen.unwrap());
    let emptied = json!({ "cremation_no": "H001", "name": "孙玉兰", "died_on": "2017-05-20",
        "cremated_at": "2017-05-23T10:00:00+08:00", "home_code": "220171" });
    let mut first = emptied.clone();
    first["id_number"] = number(1).into();
    for record in [first, emptied] {
        publish(hub, "funeral-record", "H001", record).await;
        harness.running.wait_until_drained().await;
    }
    let tasks = hub.store.read("SELECT id FROM review_item WHERE reason = 'number-emptied'", &[]).await.unwrap();
    let page = console::page(&hub.store, listen, ("reviewer", "220171"), &format!("/console/reviews/{}", tasks[0].str(0))).await;
    let buttons = page.split("name=\"answer\" value=\"").skip(1).map(|rest| rest.split('<').next().unwrap());
    let buttons: Vec<_> = buttons.map(|rest| (rest.split('"').next().unwrap(), rest.rsplit('>').next().unwrap())).collect();
    assert_eq!(buttons, [("later", "暂缓处理"), ("correct", "原证件号有误"), ("reject", "原证件号无误")]);
    assert!(!page.contains(&number(1)), "masked until unmasking is requested");
    harness.running.stop().await;
}

/// One click must not merge the person with a new holder of the number, or permanently give them both numbers.
async fn accepting_a_new_number_needs_confirmation(db: Db) {
    let harness = Harness::start(&db, 0).await;
    let (hub, listen) = (&harness.running.hub, harness.running.listen.unwrap());
    for serial in [1, 2] {
        let record = json!({ "cremation_no": "H001", "name": "孙玉兰", "id_number": number(serial), "died_on": "2017-05-20",
            "cremated_at": "2017-05-23T10:00:00+08:00", "home_code": "220171" });
        publish(hub, "funeral-record", "H001", record).await;
        harness.running.wait_until_drained().await;
    }
    let sql = "SELECT id FROM review_item WHERE reason = 'two-valid-numbers' AND state = 'open'";
    let path = format!("/console/reviews/{}", hub.store.read(sql, &[]).await.unwrap()[0].str(0));
    for (answer, confirmed, status, open) in [("accept", "", 200, 1), ("correct", "", 200, 1), ("correct", "yes", 303, 0)] {
        let fields = [("answer", answer), ("reason", "saw the card"), ("confirmed", confirmed)];
        let actual = console::post(&hub.store, listen, ("reviewer", "220171"), &path, &fields).await.0;
        assert_eq!((actual, hub.store.read(sql, &[]).await.unwrap().len()), (status, open), "{answer}");
    }
    harness.running.stop().await;
}
