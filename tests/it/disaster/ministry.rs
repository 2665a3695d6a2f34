//! The figures that the ministry has, and will get next, while a township corrects its report.

use std::{collections::BTreeMap, time::Duration};

use super::{Body, EVENT, Fixture, LatencyTracker, body, send};
use crate::support::{console, eventually, hub::Backends};

const TOWNS: [&str; 2] = ["220102001000", "220102002000"];
/// The indicator of persons killed.
const DEAD: &str = "A03";

/// Sends a township's first report, and waits until the hub has it with these figures.
async fn enter(hub: &Fixture, town: &str, submitted: &str, dead: i64) -> String {
    let report: Body = body(town, 1, "CB", submitted, &BTreeMap::from([("A02", 500), (DEAD, dead)]));
    send(&hub.client, &hub.url, usize::try_from(dead).unwrap(), &report, &LatencyTracker::default()).await;
    eventually(Duration::from_secs(30), "the report is stored", async || {
        let sql = "SELECT 1 FROM disaster_report WHERE report_key = $1 AND status = 'ENTERED'";
        !hub.store.read(sql, &[report.key.as_str().into()]).await.unwrap().is_empty()
    })
    .await;
    report.key
}

fn act(hub: &Fixture, action: &str, report: &str, office: &str) {
    let config = hub.path("civilhub.toml");
    let arguments = ["disaster", action, report, "--by", office, "--reason", "核对过", "--config", config.to_str().unwrap()];
    crate::support::program::expect(0, &arguments);
}

fn check(hub: &Fixture, report: &str) {
    for office in ["220102", "2201", "22"] {
        act(hub, "check", report, office);
    }
}

/// Returns the number of dead on the ministry page, as `verified|already reported`.
async fn dead(hub: &Fixture) -> String {
    let (listen, path) = (hub.url.trim_start_matches("http://").parse().unwrap(), format!("/console/disasters/{EVENT}/ministry"));
    let rows = console::rows(&console::page(&hub.store, listen, ("reviewer", ""), &path).await);
    rows.iter().find_map(|row| row.strip_prefix("因灾死亡人口|人|")).unwrap_or_else(|| panic!("{rows:?}")).to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn verified_figures_stand_until_their_correction_is_checked() {
    let hub = Fixture::start(&Backends::Embedded).await;
    for (town, count) in TOWNS.into_iter().zip([9, 3]) {
        let report = enter(&hub, town, "2017-07-13 19:10:00", count).await;
        check(&hub, &report);
        act(&hub, "report", &report, "22");
    }
    assert_eq!(dead(&hub).await, "12|12");

    let report = enter(&hub, TOWNS[1], "2017-07-14 09:00:00", 40).await;
    assert_eq!(dead(&hub).await, "12|12", "the correction is not checked yet");
    act(&hub, "return", &report, "220102");
    assert_eq!(dead(&hub).await, "12|12", "the correction is returned");

    enter(&hub, TOWNS[1], "2017-07-14 10:00:00", 4).await;
    check(&hub, &report);
    assert_eq!(dead(&hub).await, "13|12");
    act(&hub, "report", &report, "22");
    assert_eq!(dead(&hub).await, "13|13");
}
