//! Public notices: the feed of a running hub, and the CLI on a simulated province.

use std::collections::BTreeSet;

use civilhub::roles::{Role, RunningHub};
use model::{
    clock,
    event::{Event, cloud_event::placeholder_event},
};
use runtime::Hub;
use serde_json::{Value, json};
use settings::Config;
use time::Duration;

use crate::support::{api_contract, http, program};

fn notice(no: &str, kind: &str, days: (i64, Option<i64>), head: &str) -> Event {
    let day = |days: i64| clock::iso_date(clock::today() + Duration::days(days));
    let mut record = json!({
        "notice_no": no, "kind": kind, "division_code": "220171001001", "title": "王小明尿毒症救助公示", "from_date": day(days.0),
        "places": ["web"], "hotline": "0431-88880001", "case_nos": ["220171UD20170105000001"],
        "items": [{ "head_name": head, "covered_count": 2, "per_capita_income": "310.50", "amount_month": "660.00" }]
    });
    if let Some(to) = days.1 {
        record["to_date"] = json!(day(to));
    }
    let mut event = placeholder_event(b"");
    (event.kind, event.subject, event.sequence) = ("disclosure-notice.upsert".to_owned(), no.to_owned(), 1);
    event.data.record = record;
    event
}

#[tokio::test(flavor = "multi_thread")]
async fn feed_shows_only_current_notices_without_private_data() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::load(None, Some(dir.path())).unwrap();
    config.http.listen = "127.0.0.1:0".to_owned();
    config.paths.schemas = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("schemas");
    config.paths.adapters = dir.path().join("adapters");
    config.paths.partners = dir.path().join("partners");
    for folder in [&config.paths.adapters, &config.paths.partners] {
        std::fs::create_dir_all(folder).unwrap();
    }
    crate::support::tables::for_hub(&config);
    let hub = Hub::open(config, None).await.unwrap();
    let running = RunningHub::start(&hub, Role::Api).await.unwrap();
    let notices = [
        notice("a-last-day", "REVIEW", (-7, Some(0)), "王建国"),
        notice("b-over", "REVIEW", (-8, Some(-1)), "金哲洙"),
        notice("c-to-come", "APPROVAL", (1, Some(8)), "孙玉兰"),
        notice("d-list", "LIST", (-100, None), "李桂芝之女李小红220171197001010053"),
        notice("e-approval", "APPROVAL", (0, Some(6)), "赵铁柱"),
    ];
    let mut tx = hub.store.begin().await.unwrap();
    disclosure::store_notices(&mut tx, &hub.keys, notices.iter()).await.unwrap();
    tx.commit().await.unwrap();
    let base = format!("http://{}", running.listen.unwrap());
    let response = http::get(format!("{base}/v1/disclosures")).await.unwrap();
    assert_eq!(response.headers()["content-type"], "application/feed+json");
    assert_eq!(response.headers()["cache-control"], "public, no-cache");
    let etag = response.headers()["etag"].to_str().unwrap().to_owned();
    let text = response.text().await.unwrap();
    for secret in ["王小明", "尿毒症", "李小红", "2201711970", "金哲洙", "孙玉兰", "case_nos", "UD20170105"] {
        assert!(!text.contains(secret), "{secret}: {text}");
    }
    let feed: Value = serde_json::from_str(&text).unwrap();
    api_contract::check("GET", "/v1/disclosures", b"", 200, &feed);
    let ids = |feed: &Value| {
        feed["items"].as_array().unwrap().iter().map(|one| one["id"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    let mut current = [0, 3, 4].map(|index: usize| notices[index].object_id());
    current.sort();
    assert_eq!(ids(&feed), current, "the one of the last day, the list and the approval");
    let list = feed["items"].as_array().unwrap().iter().find(|one| one["id"] == notices[3].object_id().as_str()).unwrap();
    assert_eq!(list["_notice"]["items"][0]["head_name"], "***");
    let get = async |path: String, etag: &str| {
        http::client().get(format!("{base}{path}")).header("if-none-match", etag).send().await.unwrap()
    };
    assert_eq!(get("/v1/disclosures".to_owned(), &etag).await.status(), 304);
    // Paging returns the same notices.
    let (mut path, mut paged) = ("/v1/disclosures?division=220171&limit=2".to_owned(), Vec::new());
    loop {
        let page: Value = get(path, "").await.json().await.unwrap();
        paged.extend(ids(&page));
        let Some(next) = page["next_url"].as_str() else { break };
        path = next.to_owned();
    }
    assert_eq!(paged, ids(&feed));
    let other: Value = get("/v1/disclosures?division=220172".to_owned(), "").await.json().await.unwrap();
    assert_eq!(ids(&other), Vec::<String>::new());
    // A province or prefecture can be given by its short code.
    for (division, all) in [("22", true), ("2201", true), ("220100", true), ("2202", false)] {
        let response = get(format!("/v1/disclosures?division={division}"), "").await;
        assert_eq!(response.status(), 200, "{division}");
        let page: Value = response.json().await.unwrap();
        assert_eq!(ids(&page), if all { ids(&feed) } else { Vec::new() }, "{division}");
    }
    for wrong in ["on=2017-07-05", "division=99", "division=2201710010010", "division=x", "after=x", "limit=0"] {
        let response = get(format!("/v1/disclosures?{wrong}"), "").await;
        assert_eq!(response.status(), 400, "{wrong}");
        let problem: Value = response.json().await.unwrap();
        api_contract::check("GET", "/v1/disclosures", b"", 400, &problem);
        assert_eq!(problem["code"], "CH-6623", "{problem}");
    }
    running.stop().await;
}

#[test]
fn notices_are_listed_until_their_last_day() {
    let data = crate::support::demo::demo();
    let on = |day: &str| -> Vec<Value> {
        serde_json::from_str(&program::expect(0, &["disclosure", "list", "--on", day, "-o", "json", "--data", data]).stdout)
            .unwrap()
    };
    let current = on(&clock::iso_date(clock::today()));
    assert!(!current.is_empty(), "the province has notices");
    let last = current.iter().filter_map(|one| one["to"].as_str()).min().unwrap();
    let parts = time::macros::format_description!("[year]-[month]-[day]");
    let after = clock::iso_date(time::Date::parse(last, &parts).unwrap() + Duration::days(1));
    let ids = |notices: &[Value]| notices.iter().map(|one| one["id"].to_string()).collect::<BTreeSet<_>>();
    let ending: Vec<Value> = current.iter().filter(|one| one["to"] == last).cloned().collect();
    assert!(ids(&ending).is_subset(&ids(&on(last))), "the last day counts");
    assert!(ids(&ending).is_disjoint(&ids(&on(&after))), "withdrawn on the next");
    for one in &current {
        let fields: BTreeSet<&String> =
            one["items"].as_array().unwrap().iter().flat_map(|item| item.as_object().unwrap().keys()).collect();
        assert!(
            fields
                .iter()
                .all(|field| ["head_name", "covered_count", "per_capita_income", "amount_month"].contains(&field.as_str())),
            "{one}"
        );
        let text = one["items"].to_string();
        assert!(text.split(|c: char| !c.is_ascii_digit()).all(|run| run.len() < 15), "{text}");
    }
    let err = program::expect(1, &["disclosure", "list", "--division", "990000", "--data", data]).stderr;
    assert!(err.contains("CH-7650"), "{err}");
}
