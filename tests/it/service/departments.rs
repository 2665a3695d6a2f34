//! Which department gets a matter.

use std::sync::Arc;

use community::{
    CommunityServices,
    actions::{MatterActor, StepInput, act},
    matter::Matter,
    worker,
};
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    clock,
};
use serde_json::json;

use super::{World, backends};

/// More than a page of older matters from an uncovered city must not hide the department's own.
#[tokio::test(flavor = "multi_thread")]
async fn department_that_joins_for_one_city_gets_its_waiting_matters() {
    for backend in backends().await {
        let elsewhere =
            |slug: &str, text: String| if slug == "dept-housing" { text.replace("[\"22\"]", "[\"2203\"]") } else { text };
        let world = World::with(backend, elsewhere).await;
        world.submit_request("community-platform", "SQ1", "04001", (0, "ACCEPTED"), json!({})).await;
        world.settle().await;
        let matter = world.matters().await.remove(0);
        let sql = "INSERT INTO service_matter (id, version, item, dept, division, person, system, state, partner, claim, opened_at, ended_at, \
            yellow_on, due_on, escalated_at, score, auto, body) \
            SELECT value ->> 0, 1, '04001', '04', '220202001001', '', '', 'DISPATCHED', '', '', 1, 0, '', '', 0, 0, 0, value ->> 1 FROM {rows}";
        let older =
            |number| Matter { id: format!("m{number}"), version: 1, division: "220202001001".to_owned(), ..matter.clone() };
        let rows = db::Arg::rows((0..200).map(older).map(|one| (one.id.clone(), json!(one).to_string())));
        world.hub.store.write(sql, &[rows]).await.unwrap();
        let folder = world.dir.path().join("partners");
        let file = folder.join("dept-housing.toml");
        std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("2203", "2201")).unwrap();
        let agreements = Arc::new(Agreements::load(&folder, &AgreementKeys::new([7; 32]).with_lookup(|_| None)).unwrap());
        let services = CommunityServices { agreements, ..world.hub.services() };
        for changed in [1, 0] {
            assert_eq!(worker::apply_deadlines(&services, clock::millis()).await.unwrap(), changed);
        }
        let given = world.matters().await.into_iter().filter(|one| one.partner == "dept-housing");
        assert_eq!(given.map(|one| one.id).collect::<Vec<_>>(), [matter.id]);
        world.end().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_department_cannot_give_a_matter_back_to_itself() {
    let world = World::new(None).await;
    world.submit_request("community-platform", "SQ1", "04001", (0, "ACCEPTED"), json!({})).await;
    world.settle().await;
    let id = world.matters().await.remove(0).id;
    let (status, problem) = world.step("dept-housing", &id, json!({ "step": "wrong_dept", "dept": "04" }), "b1").await;
    assert_eq!((status, &problem["pointer"]), (422, &json!("/dept")), "{problem}");
    world.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn corrected_division_and_applicant_reach_the_department() {
    let one_city = |slug: &str, text: String| if slug == "dept-housing" { text.replace("[\"22\"]", "[\"2201\"]") } else { text };
    let world = World::with(None, one_city).await;
    let another = json!({ "applicant_name": "王芳", "applicant_id_number": "220171197001010280", "applicant_ref": "person:2" });
    let mut moved = another.clone();
    moved["division_code"] = json!("220202001000");
    for (hour, change) in (0..).zip([json!({}), another, moved]) {
        world.submit_request("community-platform", "SQ1", "04001", (hour, "ACCEPTED"), change).await;
        world.settle().await;
    }
    let mail = world.mail("dept-housing", 3).await;
    let names: Vec<_> = mail.iter().map(|one| one["data"]["record"]["applicant_name"].as_str()).collect();
    assert_eq!((names, &mail[2]["type"]), (vec![Some("王建国"), Some("王芳"), None], &json!("service-request.delete")));
    let matter = world.matters().await.remove(0);
    assert_eq!((matter.division.as_str(), matter.partner.as_str()), ("220202001000", ""));
    world.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn department_cannot_access_a_matter_outside_its_agreement() {
    let world = World::new(None).await;
    world.submit_request("community-platform", "SQ1", "04001", (0, "ACCEPTED"), json!({})).await;
    world.settle().await;
    let elsewhere = Matter { division: "230102000000".to_owned(), ..world.matters().await.remove(0) };
    world.hub.store.write("UPDATE service_matter SET body = $1", &[json!(elsewhere).to_string().into()]).await.unwrap();
    assert_eq!(world.get("dept-housing", "/v1/matters").await.1["matters"], json!([]));
    assert_eq!(world.get("dept-housing", &format!("/v1/matters/{}", elsewhere.id)).await.0, 404);
    assert_eq!(world.step("dept-housing", &elsewhere.id, json!({ "step": "take" }), "t1").await.0, 404);
    assert_eq!(world.get("platform-community", "/v1/service-requests/SQ1").await.0, 404);
    world.end().await;
}

/// The API must not show a finer division or a decision that the agreement withholds.
#[tokio::test(flavor = "multi_thread")]
async fn matter_api_applies_the_agreement() {
    let coarse = |slug: &str, text: String| match slug {
        "dept-housing" => text.replace(r#"division_code = "plain""#, r#"division_code = "coarse""#),
        "platform-community" => text.replace("when = ", "division_digits = 4\nwhen = "),
        _ => text,
    };
    let world = World::with(None, coarse).await;
    for (number, person) in [("SQ1", "220171197001010053"), ("SQ2", "220171197001010280")] {
        world
            .submit_request("community-platform", number, "04001", (0, "ACCEPTED"), json!({ "applicant_id_number": person }))
            .await;
    }
    world.settle().await;
    let matters = world.matters().await;
    let decided = json!({ "step": "complete", "result": { "decision": "同意" } });
    for matter in &matters {
        assert_eq!(world.step("dept-housing", &matter.id, json!({ "step": "take" }), &matter.id).await.0, 200);
    }
    assert_eq!(world.step("dept-housing", &matters[0].id, decided, "own").await.1["result"]["decision"], "同意");
    let input = StepInput { step: "complete".to_owned(), decision: "认定为重度残疾".to_owned(), ..StepInput::default() };
    act(&world.hub.services(), &matters[1].id, &MatterActor::Office("street".to_owned()), &input).await.unwrap();
    let (_, seen) = world.get("dept-housing", &format!("/v1/matters/{}", matters[1].id)).await;
    assert_eq!(
        [&seen["status"], &seen["division_code"], &seen["result"]],
        [&json!("COMPLETED"), &json!("220171000000"), &json!(null)]
    );
    assert_eq!(world.get("dept-housing", "/v1/matters").await.1["matters"][0]["division_code"], "220171000000");
    assert_eq!(world.get("platform-community", "/v1/service-requests/SQ1").await.1["division_code"], "220100000000");
    world.end().await;
}
