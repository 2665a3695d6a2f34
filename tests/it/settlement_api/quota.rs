//! The daily limit of eligibility checks when the partner file sets none.

use serde_json::json;

use super::harness::{FIRST, Harness, number};
use crate::store::{Db, on_both};

on_both! {
    the_default_limit_is_twenty_thousand_persons
}

/// The limit applies even without `persons_per_day`.
async fn the_default_limit_is_twenty_thousand_persons(db: Db) {
    let harness = Harness::with(&db, 2, |text| text.replace("persons_per_day = ", "# ")).await;
    let check = async |person: usize| {
        harness.post(FIRST, "/v1/aid/eligibility", json!({ "id_number": number(person) }), &format!("check-{person}")).await
    };
    assert_eq!(check(0).await.0, 200);
    // Advances today's counter instead of making 19,998 more calls.
    let advance = "UPDATE question SET at = 19999 WHERE id LIKE 'sum %'";
    assert_eq!(harness.running.hub.store.write(advance, &[]).await.unwrap(), 1);
    assert_eq!(check(1).await.0, 200);
    let (status, problem) = check(2).await;
    assert_eq!((status, &problem["code"]), (429, &json!("CH-7230")));
    harness.running.stop().await;
}
