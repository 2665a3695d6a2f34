//! Citizens' requests become matters of departments: the round trip, duplicate requests, and a whole province.

use std::time::Duration;

use community::worker;
use model::clock;
use serde_json::{Value, json};

use super::{World, backends};
use crate::support::{api_contract, eventually, program};

#[tokio::test(flavor = "multi_thread")]
async fn a_matter_goes_from_the_platform_to_the_department_and_back() {
    for backend in backends().await {
        let world = World::new(backend).await;
        world.submit_request("community-platform", "SQ1", "02001", (0, "SUBMITTED"), json!({})).await;
        // Most steps name no applicant.
        let unnamed = json!({ "applicant_name": null, "applicant_id_number": null, "applicant_mobile": null });
        world.submit_request("community-platform", "SQ1", "02001", (1, "ACCEPTED"), unnamed).await;
        world.settle().await;
        let work = world.mail("dept-hrss", 1).await.remove(0);
        let (id, record) = (work["subject"].as_str().unwrap().to_owned(), &work["data"]["record"]);
        assert_eq!(
            (&work["type"], &record["request_no"], &record["status"]),
            (&json!("service-request.upsert"), &json!("SQ1"), &json!("DISPATCHED"))
        );
        assert_eq!((&record["applicant_name"], &record["applicant_ref"]), (&json!("王建国"), &Value::Null), "{record}");
        assert!(record["due_at"].is_string() && record["applicant_id_number"] != "220171197001010053", "{record}");
        assert_eq!(world.statuses("platform-community", 1).await, ["DISPATCHED"]);
        // Each department sees only its own items.
        world.mail("dept-health", 0).await;
        let path = format!("/v1/matters/{id}");
        assert_eq!(world.get("dept-health", &path).await.0, 404);
        assert_eq!(world.step("dept-health", &id, json!({ "step": "take" }), "h1").await.0, 404);
        // A premature step is rejected. It succeeds later with the same idempotency key.
        let complete = json!({ "step": "complete", "result": { "decision": "同意", "document_no": "长人社〔2017〕7号" } });
        let (status, problem) = world.step("dept-hrss", &id, complete.clone(), "c1").await;
        assert_eq!((status, &problem["code"]), (409, &json!("CH-7702")));
        assert!(problem["detail"].as_str().unwrap().contains("take, wrong_dept"), "{problem}");
        let (status, taken) = world.step("dept-hrss", &id, json!({ "step": "take" }), "t1").await;
        assert_eq!((status, &taken["status"], &taken["repeated"]), (200, &json!("PROCESSING"), &json!(false)), "{taken}");
        let (_, again) = world.step("dept-hrss", &id, json!({ "step": "take" }), "t2").await;
        assert_eq!((&again["status"], &again["repeated"]), (&json!("PROCESSING"), &json!(true)));
        for (step, key) in [("suspend", "s1"), ("resume", "r1")] {
            assert_eq!(world.step("dept-hrss", &id, json!({ "step": step, "reason": "入户调查" }), key).await.0, 200);
        }
        let (status, done) = world.step("dept-hrss", &id, complete, "c1").await;
        assert_eq!((status, &done["status"], &done["legal_steps"]), (200, &json!("COMPLETED"), &json!([])), "{done}");
        assert_eq!(
            world.statuses("platform-community", 5).await,
            ["DISPATCHED", "PROCESSING", "SUSPENDED", "PROCESSING", "COMPLETED"]
        );
        let last = world.mail("platform-community", 5).await.pop().unwrap();
        assert_eq!(
            (&last["data"]["record"]["request_no"], &last["data"]["record"]["result"]["decision"]),
            (&json!("SQ1"), &json!("同意")),
            "{last}"
        );
        assert!(last["data"]["record"]["applicant_name"].is_null());
        // A result that cannot be decrypted is an error, not an empty result.
        let original = world.hub.store.read("SELECT body FROM service_matter", &[]).await.unwrap()[0].text(0);
        let mut newer: Value = serde_json::from_str(&original).unwrap();
        newer["result"] = json!(world.hub.keys.next().unwrap().seal(b"{}"));
        for (body, expected) in [(newer.to_string(), (503, Value::Null)), (original, (200, json!("同意")))] {
            world.hub.store.write("UPDATE service_matter SET body = $1", &[body.into()]).await.unwrap();
            for (partner, path) in [("dept-hrss", path.as_str()), ("platform-community", "/v1/service-requests/SQ1")] {
                let (status, told) = world.get(partner, path).await;
                assert_eq!((status, told["result"]["decision"].clone()), expected, "{told}");
            }
        }
        let (_, mut told) = world.get("platform-community", "/v1/service-requests/SQ1").await;
        assert!(told["deliveryid"].is_string(), "the delivery ID is needed to decrypt the result: {told}");
        // The OpenAPI description allows a result without a decision, and an encrypted document number.
        told["result"] = json!({ "document_no": "A".repeat(72) });
        api_contract::check_response("GET", "/v1/service-requests/SQ1", 200, &told);
        // The citizen rates the matter on the platform where it was requested.
        let path = "/v1/service-requests/SQ1/evaluation";
        let (status, evaluated) = world.call("platform-community", "POST", path, &json!({ "score": 4 }), "e1").await;
        assert_eq!((status, &evaluated["status"]), (200, &json!("EVALUATED")), "{evaluated}");
        assert_eq!(world.call("platform-hall", "POST", path, &json!({ "score": 1 }), "e2").await.0, 404);
        let (code, view) = world.program(&["service", "view"]).await;
        assert_eq!(
            (code, &view[1]["ended"], &view[1]["average_score"], &view[0]["average_score"]),
            (Some(0), &json!(1), &json!("4.00"), &Value::Null),
            "{view}"
        );
        let stored = world.hub.store.read("SELECT record FROM service_request", &[]).await.unwrap();
        assert_eq!(stored[0].text(0), "", "the applicant's data is deleted when the matter ends");
        // No notification was sent twice.
        world.settle().await;
        world.mail("dept-hrss", 1).await;
        world.end().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn same_request_on_several_platforms_is_one_matter() {
    for backend in backends().await {
        let world = World::new(backend).await;
        let nobody = json!({ "applicant_name": "金哲洙", "applicant_id_number": null, "applicant_mobile": null });
        world.submit_request("assist-hall", "SL1", "01008", (0, "ACCEPTED"), json!({})).await;
        world.submit_request("smart-community", "DZ-7", "01008", (2, "SUBMITTED"), json!({})).await;
        // The community platform names another person, and the number at the hall.
        let mut stated = nobody.clone();
        stated["origin_no"] = json!("SL1");
        world.submit_request("community-platform", "SQ1", "01008", (3, "ACCEPTED"), stated).await;
        // Two requests on one platform are two matters, and so are requests for different items.
        world.submit_request("assist-hall", "SL2", "01008", (4, "ACCEPTED"), json!({})).await;
        world.submit_request("assist-hall", "SL3", "01016", (5, "ACCEPTED"), json!({})).await;
        // Several workers process them concurrently.
        let (services, outbox) = (world.hub.services(), world.hub.outbox());
        while worker::pending(&world.hub.store).await.unwrap() {
            // A worker that loses a conflict retries.
            let _ = tokio::join!(
                worker::step(&outbox, &services),
                worker::step(&outbox, &services),
                worker::step(&outbox, &services)
            );
        }
        assert_eq!(world.mail("dept-civil-affairs", 3).await.len(), 3, "one for SL1, SL2 and SL3 each");
        let (_, one) = world.program(&["service", "show", "SQ1"]).await;
        let numbers = |one: &Value| {
            one["requests"]
                .as_array()
                .unwrap()
                .iter()
                .map(|one| one["request_no"].as_str().unwrap().to_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(numbers(&one), ["SL1", "DZ-7", "SQ1"], "{one}");
        assert_eq!(world.statuses("platform-dongzhan", 1).await, ["DISPATCHED"]);
        // Internet+ submits the same request through the API.
        let online = json!({ "request_no": "WW1", "at": clock::rfc3339(clock::now()), "item_code": "01008", "division_code": "220171001001",
            "applicant_name": "王建国", "applicant_id_number": "220171197001010053", "status": "ACCEPTED" });
        for key in ["w1", "w2"] {
            let (status, response) = world.call("internet-plus", "POST", "/v1/service-requests", &online, key).await;
            assert_eq!(status, 202, "{response}");
        }
        let (status, problem) = world
            .call(
                "internet-plus",
                "POST",
                "/v1/service-requests",
                &json!({ "request_no": "WW2", "at": clock::rfc3339(clock::now()), "item_code": "01008" }),
                "w3",
            )
            .await;
        assert_eq!((status, &problem["code"]), (422, &json!("CH-6644")), "{problem}");
        eventually(Duration::from_secs(20), "the on-line application is a request", async || {
            world.settle().await;
            world.get("internet-plus", "/v1/service-requests/WW1").await.1["status"] == "DISPATCHED"
        })
        .await;
        assert_eq!(world.get("platform-hall", "/v1/service-requests/WW1").await.0, 404);
        world.mail("dept-civil-affairs", 3).await;
        // A wrong link is undone with a reason, and made again.
        let refused = world.program(&["service", "separate", "SQ1", "--by", "220105", "--reason", " "]).await;
        assert!(refused.1.to_string().contains("CH-7703"), "{}", refused.1);
        let (code, separated) =
            world.program(&["service", "separate", "SQ1", "--by", "220105", "--reason", "another person"]).await;
        assert_eq!(
            (code, &separated["request_no"], &separated["status"]),
            (Some(0), &json!("SQ1"), &json!("DISPATCHED")),
            "{separated}"
        );
        world.settle().await;
        world.mail("dept-civil-affairs", 4).await;
        // A later version from the platform does not undo the manual decision.
        world.submit_request("community-platform", "SQ1", "01008", (6, "DISPATCHED"), nobody).await;
        world.settle().await;
        assert_eq!(numbers(&world.program(&["service", "show", "SQ1"]).await.1), ["SQ1"]);
        let (code, joined) = world
            .program(&["service", "hand-over", "SQ1", "--to", "SL1", "--by", "220105", "--reason", "the same after all"])
            .await;
        assert_eq!((code, &joined["id"]), (Some(0), &one["id"]), "{joined}");
        world.settle().await;
        let gone = world.mail("dept-civil-affairs", 5).await.pop().unwrap();
        assert_eq!((&gone["type"], &gone["subject"]), (&json!("service-request.delete"), &separated["id"]));
        assert_eq!(gone["data"]["record"], json!({ "request_no": "SQ1" }));
        world.end().await;
    }
}

#[test]
fn the_requests_of_a_province_become_matters_of_departments() {
    let data = crate::support::demo::demo();
    let json = |arguments: &[&str]| -> Value {
        let done = program::run(&[arguments, &["-o", "json", "--data", data]].concat());
        serde_json::from_str(&done.stdout).unwrap_or_else(|_| panic!("{}", done.stderr))
    };
    let view = json(&["service", "view"]);
    let sum = |column: &str| view.as_array().unwrap().iter().map(|line| line[column].as_i64().unwrap()).sum::<i64>();
    let matters = json(&["service", "list", "--state", "all", "--limit", "100000"]);
    let matters = matters.as_array().unwrap();
    assert!(sum("open") > 10 && sum("ended") > 10, "{view}");
    assert_eq!(sum("open") + sum("ended"), i64::try_from(matters.len()).unwrap());
    assert!(json(&["service", "list", "--stranded"]).as_array().unwrap().is_empty(), "every department has a partner file");
    // A request made in a hall and on the community platform is one matter.
    let province = std::fs::read_dir(data).unwrap().map(|entry| entry.unwrap().path()).find(|path| path.join("truth").is_dir());
    let mut truth = csv::Reader::from_path(province.unwrap().join("truth/handovers.csv")).unwrap();
    let pairs: Vec<Vec<String>> = truth.records().map(|row| row.unwrap().iter().map(str::to_owned).collect()).collect();
    assert!(!pairs.is_empty(), "nobody asked twice");
    for pair in &pairs {
        let one = json(&["service", "show", &pair[1]]);
        let numbers: Vec<&Value> = one["requests"].as_array().unwrap().iter().map(|one| &one["request_no"]).collect();
        assert!(numbers.contains(&&json!(pair[1])) && numbers.contains(&&json!(pair[3])), "{pair:?}: {one}");
    }
    // Accepted requests that nobody has started are with a department.
    let waits = |one: &&Value| one["status"] == "DISPATCHED";
    assert!(matters.iter().any(|one| waits(&one)));
    let one = matters.iter().find(waits).unwrap();
    let whole = json(&["service", "show", one["id"].as_str().unwrap()]);
    assert!(whole["partner"].as_str().unwrap().starts_with("dept-"), "{whole}");
    assert!(whole["told"].as_array().unwrap().iter().all(|told| told["state"] == "sent"), "{whole}");
}
