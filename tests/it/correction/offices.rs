//! An office finds its pending work by division.

use std::time::Duration;

use disputes::list::{Filter, list};
use identity::index::{IdentityKeys, StoreIndex};
use serde_json::json;

use super::{World, backends};
use crate::support::{console, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn disputes_and_reviews_go_to_the_county_of_their_record() {
    for backend in backends().await {
        let world = World::new(backend).await;
        let store = &world.hub.store;
        let old = world.publish_version(1, "220171000000", json!({})).await;
        world.mail(0, 1).await;
        world.archive_ledger().await;
        let new = world.publish_version(2, "220171000000", json!({ "amount": "500.00" })).await;
        let claim = json!({ "delivery_id": world.mail(0, 2).await[1]["deliveryid"], "pointer": "/amount", "problem": "有误" });
        let (status, opened) = world.dispute(0, claim, "d1").await;
        assert_eq!(status, 201);
        let (archive, moved) = (world.dir.path().join("archive"), world.dir.path().join("away"));
        std::fs::rename(&archive, &moved).unwrap();
        let insert = "INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision, opened_at, \
                   closed_at, tenths) VALUES ($1, 'ambiguous', 'open', 'a', 'b', 'fund-payment', $1, '', '', 1, 0, 1)";
        for event in [old, new] {
            store.write(insert, &[event.into()]).await.unwrap();
        }
        let index = StoreIndex::new(store.clone(), IdentityKeys::new([2; 32], [3; 32])).unwrap();
        let work = async |division: &str| {
            let disputes = list(store, &Filter { division: division.to_owned(), limit: 10, ..Filter::default() }).await.unwrap();
            (disputes.len(), index.reviews_in(division, 10).await.unwrap().len())
        };
        eventually(Duration::from_secs(20), "the missing archive blocks only the archived record's review", async || {
            work("220171").await == (1, 1)
        })
        .await;
        std::fs::rename(&moved, &archive).unwrap();
        eventually(Duration::from_secs(20), "the archived record's review appears too", async || work("220171").await == (1, 2))
            .await;
        assert_eq!([work("").await, work("2201").await, work("220172").await], [(1, 2), (1, 2), (0, 0)]);
        // The console search finds a dispute by its ID.
        let (id, listen) = (opened["id"].as_str().unwrap(), world.called.api.listen.unwrap());
        for division in ["", "220171"] {
            assert_eq!(console::search(store, listen, ("viewer", division), id).await, [format!("/console/disputes/{id}")]);
        }
        assert!(console::search(store, listen, ("administrator", "220172"), id).await.is_empty());
        world.end(&["480.00"]).await;
    }
}
