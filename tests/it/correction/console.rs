//! What the console says about records and disputes while receivers fetch their mailboxes.

use std::time::Duration;

use disputes::list;
use serde_json::json;

use super::{World, backends};
use crate::support::{console, eventually};

const REVIEWER: (&str, &str) = ("reviewer", "");
const COUNTY: &str = "220171000000";

impl World {
    async fn page(&self, path: &str) -> String {
        console::page(&self.hub.store, self.called.api.listen.unwrap(), REVIEWER, path).await
    }

    /// Reads a partner's mailbox and acknowledges all of it, as the partner's client does.
    async fn fetch_mailbox(&self, partner: usize, key: &str) {
        let (_, page) = self.call(partner, "GET", "/v1/events", "", "").await;
        let (status, body) =
            self.call(partner, "POST", "/v1/events/ack", &json!({ "cursor": page["next"] }).to_string(), key).await;
        assert_eq!(status, 200, "{body}");
    }

    /// Publishes a payment, and has the first partner dispute its amount. Returns the dispute's ID.
    async fn dispute_the_amount(&self) -> String {
        self.publish_version(1, COUNTY, json!({ "amount": "360.00" })).await;
        let delivery = self.mail(0, 1).await[0]["deliveryid"].clone();
        self.mail(1, 1).await;
        let claim = json!({ "delivery_id": delivery, "pointer": "/amount", "problem": "金额有误", "proposed": "410.00" });
        let id = self.dispute(0, claim, "d1").await.1["id"].as_str().unwrap().to_owned();
        self.step().await;
        id
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_is_received_only_by_the_partners_that_fetched_it() {
    let world = World::new(None).await;
    let path = format!("/console/records/{}", world.publish_version(1, COUNTY, json!({})).await);
    for partner in 0..3 {
        world.mail(partner, 1).await;
    }
    world.fetch_mailbox(0, "a1").await;
    let page = world.page(&path).await;
    assert!(page.contains("3 个单位中 1 个已接收，2 个待领取"), "{page}");
    world.end(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correction_counts_as_received_once_the_mailbox_is_fetched() {
    for backend in backends().await {
        let world = World::new(backend).await;
        let id = world.dispute_the_amount().await;
        world.publish_version(2, COUNTY, json!({ "amount": "410.00" })).await;
        world.mail(0, 2).await;
        world.mail(1, 2).await;
        eventually(Duration::from_secs(20), "the dispute is closed", async || {
            world.step().await;
            list::find(&world.hub.store, &id).await.unwrap().state == "closed"
        })
        .await;
        let states = async || {
            let rows = console::rows(&world.page(&format!("/console/disputes/{id}")).await);
            ["待领取", "已收到更正数据"].map(|state| rows.iter().filter(|row| row.contains(state)).count())
        };
        assert_eq!(states().await, [2, 0]);
        world.fetch_mailbox(0, "a1").await;
        assert_eq!(states().await, [1, 1]);
        world.end(&["360.00", "410.00"]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_other_than_the_proposed_one_waits_for_confirmation() {
    let world = World::new(None).await;
    let id = world.dispute_the_amount().await;
    world.publish_version(2, COUNTY, json!({ "amount": "41.00" })).await;
    world.mail(0, 2).await;
    world.step().await;
    let state = async || {
        let dispute = list::find(&world.hub.store, &id).await.unwrap();
        (dispute.outcome, dispute.newer_record)
    };
    assert_eq!(state().await, (String::new(), "not-as-proposed".to_owned()));
    let page = world.page(&format!("/console/disputes/{id}")).await;
    assert!(["360.00", "410.00", "41.00", "与建议的值不同"].iter().all(|text| page.contains(text)), "{page}");

    world.publish_version(3, COUNTY, json!({ "amount": "410.00" })).await;
    world.mail(0, 3).await;
    world.step().await;
    assert_eq!(state().await.0, "corrected");
    world.mail(1, 3).await;
    world.end(&["360.00", "410.00"]).await;
}
