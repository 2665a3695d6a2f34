//! Matters of community services whose citizens turn out to be one, or two.

use std::time::Duration;

use affairs::service::{self, drive};
use base::config::keys::Keys;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::{Town, Word, merge, namesakes};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    matters_follow_a_merge_and_its_undoing
    a_namesakes_request_gets_a_matter_of_its_own
}

fn request(system: &'static str) -> Word {
    let record = json!({"request_no": format!("JZ000{system}"), "item_code": "01008", "dept": "01", "channel": "window",
        "division_code": "220171001001", "applicant_ref": "m:1", "applicant_name": "王芳", "status": "ACCEPTED",
        "steps": [{"step": "ACCEPTED", "at": "2017-07-03T09:00:00+08:00"}]});
    (system, "service-request", record)
}

/// Runs the task until there are so many open matters, and each request is in one of its own citizen.
async fn come_to(town: &Town, matters: usize) {
    let desk = service::Desk { store: town.desk.store.clone(), keys: Keys::dry_run(), agreements: town.agreements.clone() };
    let cancel = CancellationToken::new();
    let task = tokio::spawn(drive::run(town.bus.clone(), desk, cancel.clone()));
    let owners = [town.owner("a/m:1").await.to_string(), town.owner("b/m:1").await.to_string()];
    let persons =
        "SELECT m.person FROM service_request r JOIN service_matter m ON m.id = r.matter WHERE r.news = 0 ORDER BY r.system";
    eventually(Duration::from_secs(20), "matters are their citizens'", async || {
        town.texts(persons, &[]).await == owners
            && town.texts("SELECT id FROM service_matter WHERE ended_at = 0", &[]).await.len() == matters
    })
    .await;
    cancel.cancel();
    task.await.unwrap();
}

async fn matters_follow_a_merge_and_its_undoing(db: Db) {
    let town = namesakes(db).await;
    town.say(vec![request("a"), request("b")]).await;
    come_to(&town, 2).await;
    let merged = merge(&town).await;
    come_to(&town, 1).await;
    town.desk.undo(&merged, "namesakes").await.unwrap();
    come_to(&town, 2).await;
}

/// No department ever got it, and her platform was told the other's result. Here the matter itself goes with the split.
async fn a_namesakes_request_gets_a_matter_of_its_own(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    town.say(vec![request("b")]).await;
    town.say(vec![request("a")]).await;
    come_to(&town, 1).await;
    town.desk.undo(&merged, "namesakes").await.unwrap();
    come_to(&town, 2).await;
}
