//! Lists that are longer than a page.

use super::*;
use crate::store::{Db, on_both};

on_both! {
    every_list_can_be_paged_to_its_end
}

/// ID, partner, and a second in the year 2100 so that no row expires. Three rows share a timestamp, so a page of two ends among
/// them.
const ROWS: &str = "(SELECT column1, column2, 4102444800000 + column3 * 1000 AS at FROM (VALUES ('a', 'finance', 1), \
    ('d', 'finance', 2), ('b', 'finance', 2), ('c', 'finance', 2), ('x', 'other', 2), ('e', 'finance', 3)) AS given) AS v";

/// The ids on each page, with a space between pages.
async fn pages(side: &Side, path: &str, list: &str, id: &str) -> String {
    let (mut pages, mut after) = (Vec::new(), String::new());
    for _ in 0..5 {
        let page = side.get(&format!("{path}{after}")).await;
        pages.push(page[list].as_array().unwrap().iter().map(|one| one[id].as_str().unwrap()).collect::<String>());
        let Some(next) = page["next"].as_str() else { break };
        after = format!("&after={next}");
    }
    pages.join(" ")
}

async fn every_list_can_be_paged_to_its_end(db: Db) {
    let side = side_with(Algorithm::Ed25519, PARTNER, |config| config.store.url.clone_from(&db.url)).await;
    let manifest = json!({ "dataset": "assistance-payment", "rows": 1, "sha256": "ab".repeat(32) });
    for sql in [
        format!(
            "INSERT INTO partner_batch (id, partner, at, dataset, manifest, state, faults, body) \
             SELECT v.*, 'assistance-payment', '{manifest}', 'announced', '[]', '' FROM {ROWS}"
        ),
        format!(
            "INSERT INTO verification (request_no, asked_by, at, state, version, authorisation, purpose, division, operator, as_of, \
             kinds, members, declared) SELECT v.*, 'REFUSED', 0, '', '', '', '', '', '', '', '' FROM {ROWS}"
        ),
        format!("INSERT INTO partner_resend (id, partner, at, delivery_id, state) SELECT v.*, 'd1', 'sent' FROM {ROWS}"),
        format!(
            "INSERT INTO receipt (delivery_id, subscription, receipt, at) VALUES ('d1', 'finance', '204', {})",
            clock::millis()
        ),
    ] {
        side.running.hub.store.write(&sql, &[]).await.unwrap();
    }
    for (list, id) in [("batches", "id"), ("requests", "request_no")] {
        for (query, expected) in
            [("", "ebcda"), ("?limit=2", "eb cd a"), ("?limit=1&from=2100-01-01T00:00:02Z&to=2100-01-01T00:00:03Z", "b c d")]
        {
            assert_eq!(pages(&side, &format!("/v1/{list}{query}"), list, id).await, expected, "{list}{query}");
        }
    }
    // This route ignores unknown parameters, for compatibility.
    for (query, expected) in [("?_=1", "abcde"), ("?limit=2", "ab cd e")] {
        assert_eq!(pages(&side, &format!("/v1/deliveries/d1{query}"), "resends", "id").await, expected, "{query}");
    }
    side.running.stop().await;
}
