//! What looks like a hit and is none.

use serde_json::json;

use super::{World, payment};

#[tokio::test]
async fn a_funeral_benefit_a_cut_name_a_new_code_and_a_neighbours_fraud_accuse_nobody() {
    let world = World::new().await;
    world.tell("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2016-02-29" })).await;
    for purpose in ["FU", "UD"] {
        let mut line = payment("201603", "PAID", "622", "王丽");
        line["purpose"] = json!(purpose);
        world.tell("fund-payment", "assistance-payment", purpose, &["p1"], line).await;
    }
    let mut due = payment("201603", "PAID", "623", "阿卜杜热合曼·阿卜杜克热木·买买提");
    due["case_no"] = json!("220105UD20160105000007");
    world.tell("urban-dibao", "assistance-payment", "due", &["p2"], due).await;
    let cut = payment("201603", "PAID", "623", "阿卜杜热合曼·阿卜杜克热木·买");
    world.tell("fund-payment", "assistance-payment", "cut", &["a2"], cut).await;
    // Jiutai and Gongzhuling have new codes; the county of Tonghua is not the prefecture.
    for (old, now) in [("220181", "220113"), ("220381", "220184"), ("220102", "220105"), ("220521", "220500")] {
        let org = json!({ "uscc": format!("51{now}MJ0000000X"), "type": "1", "old_reg_no": format!("吉{old}社证字第000001号") });
        world.tell("social-org", "social-organization", old, &[], org).await;
    }
    for category in ["04", "05"] {
        let complaint =
            json!({ "category": category, "assigned_to": "220105004000", "target": { "division_code": "220105004000" } });
        world.tell("hotline", "complaint", category, &[], complaint).await;
    }
    // No cut makes a name longer, and an office may cheat too.
    let mut short = payment("201603", "PAID", "624", "阿卜杜热合曼");
    short["case_no"] = json!("220105UD20160105000008");
    world.tell("urban-dibao", "assistance-payment", "short", &["p3"], short).await;
    let longer = payment("201603", "PAID", "624", "阿卜杜热合曼江·阿卜杜克热木");
    world.tell("fund-payment", "assistance-payment", "longer", &["a3"], longer).await;
    let target = json!({ "division_code": "220105004000", "name": "某街道民政办" });
    let complaint = json!({ "category": "04", "assigned_to": "220105004000", "target": target });
    world.tell("hotline", "complaint", "office", &[], complaint).await;
    assert_eq!(world.open().await, ["R1 UD", "R10 05", "R10 office", "R8 longer", "R9 220102", "R9 220521"]);
}
