//! A third partner, which fetches its deliveries from a mailbox.

use std::{path::Path, time::Duration};

use serde_json::Value;

use crate::support::{http, hub::HubFolder};

const TOKEN: &str = "a-token-of-the-mailbox-partner-0123456789";

/// Fetches and acknowledges one page of up to `limit` entries. Returns the delivery IDs and the next cursor.
pub async fn fetch(address: &str, cursor: i64, limit: usize) -> Result<(Vec<String>, i64), String> {
    let client = http::builder().timeout(Duration::from_secs(30)).build().unwrap();
    let base = format!("http://{address}/v1/mailbox/box");
    let page = client
        .get(format!("{base}/events?after={cursor}&limit={limit}"))
        .bearer_auth(TOKEN)
        .send()
        .await
        .map_err(|error| format!("{error:?}"))?;
    if page.status() != 200 {
        return Err(format!("{} when fetching", page.status()));
    }
    let page: Value = page.json().await.map_err(|error| error.to_string())?;
    let next = page["next"].as_i64().unwrap();
    if next > cursor {
        let ack = client.post(format!("{base}/ack")).bearer_auth(TOKEN).json(&serde_json::json!({ "cursor": next }));
        let ack = ack.send().await.map_err(|error| format!("{error:?}"))?;
        if !ack.status().is_success() {
            return Err(format!("{} when acknowledging", ack.status()));
        }
    }
    let events = page["events"].as_array().unwrap();
    Ok((events.iter().map(|one| one["event"]["deliveryid"].as_str().unwrap().to_owned()).collect(), next))
}

/// Adds the partner, with every dataset, to the hub in the folder `dir`.
pub fn add(hub: &mut HubFolder, dir: &Path) {
    hub.set("BOX_TOKEN", TOKEN);
    let lake = std::fs::read_to_string(dir.join("partners/bigdata-platform.toml")).unwrap();
    let transport = "kind = \"mailbox\"\ntoken = \"${BOX_TOKEN}\"\ncapacity = 1000000\n";
    let file = lake.replace("slug = \"bigdata-platform\"", "slug = \"box\"").replace("kind = \"lake\"\n", transport);
    std::fs::write(dir.join("partners/box.toml"), file).unwrap();
}
