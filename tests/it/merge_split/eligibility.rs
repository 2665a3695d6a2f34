//! Eligibility and alerts when an ID number belongs to someone else or a household has changed.

use identity::index::{household, review::Answer};
use serde_json::json;
use settings::keys::Keys;
use supervision::{engine::RuleEngine, rule};

use super::{
    HOMES, NUMBERS, SourceRecord, Town, dibao, eligibility, family, grant, merge, namesakes, payment, person, with_fields,
};
use crate::store::{Db, on_both};

on_both! {
    newborns_death_under_the_mothers_number_raises_no_alert
    death_under_another_name_alerts_while_its_review_is_open
    splitting_off_a_namesakes_death_ends_the_alert
    death_alerts_while_a_match_by_a_15_digit_number_is_in_review
    review_stake_includes_facts_under_retired_keys
    number_finds_the_eligibility_of_its_real_owner
    a_deleted_household_covers_nobody
    an_old_case_does_not_keep_its_applicant_in_the_household
    deleted_household_is_no_longer_listed
    reentered_family_with_one_member_less_keeps_its_household
    rereading_an_old_version_changes_no_household
    wards_car_is_not_attributed_to_the_guardian
}

const MOTHERS: &str = "220171197001010061";

async fn alerts(town: &Town, of: &str) -> usize {
    let rules = rule::Rule::parse(&std::fs::read_to_string(format!("config/rules/{of}.toml")).unwrap(), of).unwrap();
    RuleEngine::new(town.stewardship.store.clone(), Keys::dry_run(), vec![rules]).drain().await.unwrap();
    town.texts("SELECT id FROM alert WHERE state = 'open' AND rule = $1", &[of]).await.len()
}

fn death(of: &str, name: &str, number: &str) -> SourceRecord {
    let record = json!({"_of": of, "cremation_no": "220171000124", "name": name, "id_number": number, "died_on": "2017-05-20",
        "cremated_at": "2017-05-23T10:00:00+08:00", "home_code": "220171"});
    ("funeral", "funeral-record", record)
}

async fn paid(db: Db) -> Town {
    let town = Town::new(db).await;
    town.route(vec![with_fields(payment("a", "m:1"), &json!({"payee_id_number": MOTHERS}))]).await;
    town
}

async fn newborns_death_under_the_mothers_number_raises_no_alert(db: Db) {
    let town = paid(db).await;
    town.route(vec![death("1", "王芳之子", MOTHERS), death("2", "王芳(夫)", MOTHERS), death("3", "弃婴", MOTHERS)]).await;
    assert_eq!(alerts(&town, "R1").await, 0);
    town.route(vec![death("4", "王芳", MOTHERS)]).await;
    assert_eq!(alerts(&town, "R1").await, 1);
}

/// A correction or a rejected review ends the alert.
async fn death_under_another_name_alerts_while_its_review_is_open(db: Db) {
    let town = paid(db).await;
    let open = async || town.stewardship.index.reviews(Some("open"), None, 9).await.unwrap();
    town.route(vec![death("1", "王雪梅", MOTHERS)]).await;
    assert_eq!(alerts(&town, "R1").await, 1);
    town.route(vec![death("1", "王雪梅", NUMBERS[0])]).await;
    assert_eq!((alerts(&town, "R1").await, open().await.len()), (0, 0));
    town.route(vec![death("2", "王桂兰", MOTHERS)]).await;
    assert_eq!(alerts(&town, "R1").await, 1);
    town.stewardship.answer(&open().await[0].id, Answer::Reject, "her sister").await.unwrap();
    assert_eq!(alerts(&town, "R1").await, 0);
}

async fn death_alerts_while_a_match_by_a_15_digit_number_is_in_review(db: Db) {
    let town = Town::new(db).await;
    let old =
        with_fields(person("a", "m:1", ["220171700101006", HOMES[0], ""]), &json!({"id_type": "99", "birth_date": "1970-01-01"}));
    town.route(vec![death("1", "王淑珍", MOTHERS), old, payment("a", "m:1")]).await;
    assert_eq!(town.texts("SELECT reason FROM review_item", &[]).await, ["uncertain-match"]);
    assert_eq!(alerts(&town, "R1").await, 1);
}

async fn review_stake_includes_facts_under_retired_keys(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![payment("b", "m:1")]).await;
    merge(&town).await;
    town.route(vec![with_fields(person("a", "m:9", [NUMBERS[0], HOMES[2], ""]), &json!({"name": "李强", "sex": "1"}))]).await;
    assert_eq!(town.stewardship.index.reviews(Some("open"), None, 9).await.unwrap()[0].stake, 1);
}

async fn splitting_off_a_namesakes_death_ends_the_alert(db: Db) {
    let town = paid(db).await;
    let (living, service) = (town.owner("a/m:1").await, &town.stewardship);
    for number in [MOTHERS, NUMBERS[0]] {
        town.route(vec![death("1", "王芳", number)]).await;
    }
    assert_eq!(alerts(&town, "R1").await, 1);
    let record = town.texts("SELECT reference_id FROM source_record WHERE system = 'funeral'", &[]).await;
    let dead = service.split(&living, &record, "a namesake").await.unwrap().split_key;
    let reviews = service.index.reviews(Some("open"), None, 9).await.unwrap();
    service.answer(&reviews[0].id, Answer::Accept, "the new number is right").await.unwrap();
    let holder = async |number| service.index.by_number(number).await.unwrap().unwrap();
    assert_eq!((holder(MOTHERS).await, holder(NUMBERS[0]).await, alerts(&town, "R1").await), (living, dead, 0));
}

/// Her father's record had the number first, but the eligibility check must find her.
async fn number_finds_the_eligibility_of_its_real_owner(db: Db) {
    let town = Town::new(db).await;
    town.route(vec![with_fields(person("a", "m:9", [NUMBERS[1], HOMES[1], ""]), &json!({"name": "王大山", "sex": "1"}))]).await;
    town.route(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    grant(&town, true).await;
    assert_eq!(eligibility(&town).await, [false, true]);
}

fn home(members: usize, covered: bool) -> SourceRecord {
    with_fields(family("b", &[("王建国", "m:2", true), ("王芳", "m:1", covered)][..members]), &json!({"_of": "home"}))
}

/// Neither its covered nor its uncovered members are eligible afterwards.
async fn a_deleted_household_covers_nobody(db: Db) {
    let town = namesakes(db).await;
    let gone = |covered| with_fields(home(2, covered), &json!({"_gone": true}));
    town.route(vec![home(2, false), dibao()]).await;
    town.route(vec![gone(false)]).await;
    assert_eq!(eligibility(&town).await, [false, false]);
    let hers = json!({"applicant_ref": "m:1", "applicant_name": "王芳", "household_ref": "family:2", "case_no": "220171UD20170601000124"});
    town.route(vec![home(2, true), with_fields(dibao(), &hers)]).await;
    assert_eq!(alerts(&town, "R2").await, 1);
    town.route(vec![gone(true)]).await;
    assert_eq!(alerts(&town, "R2").await, 0);
}

async fn an_old_case_does_not_keep_its_applicant_in_the_household(db: Db) {
    let town = namesakes(db).await;
    let hers =
        json!({"applicant_ref": "m:1", "applicant_name": "王芳", "status": "SUBMITTED", "case_no": "220171UD20170601000124"});
    town.route(vec![with_fields(dibao(), &hers), dibao()]).await;
    assert_eq!(eligibility(&town).await, [false, true], "nothing else tells who lives there");
    town.route(vec![home(1, true)]).await;
    assert_eq!(eligibility(&town).await, [false, false]);
}

/// Keys of the households of the second namesake.
async fn homes(town: &Town) -> Vec<String> {
    let homes = household::of_person(&town.stewardship.store, &town.owner("b/m:1").await).await.unwrap();
    homes.into_iter().map(|home| home.household_key).collect()
}

async fn deleted_household_is_no_longer_listed(db: Db) {
    let town = namesakes(db).await;
    // The deletion that the hub generates for a vanished row.
    let gone = || ("b", "household", json!({"_of": "home", "_gone": true, "household_ref": "family:1"}));
    town.route(vec![home(2, true)]).await;
    let before = homes(&town).await;
    town.route(vec![gone(), home(2, false)]).await;
    assert_eq!(homes(&town).await, before);
    town.route(vec![gone()]).await;
    assert!(homes(&town).await.is_empty() && household::one(&town.stewardship.store, &before[0]).await.unwrap().is_none());

    let step = include_str!("../../../migrations/0390_homes.sql").lines().last().unwrap();
    for sql in ["UPDATE household_source SET deleted = 0", step] {
        town.stewardship.store.write(sql, &[]).await.unwrap();
    }
    assert!(homes(&town).await.is_empty(), "nor one that an earlier version has kept");
    town.route(vec![with_fields(home(2, true), &json!({"_of": "new", "household_ref": "family:2"}))]).await;
    assert_eq!(homes(&town).await, before, "the same people under a new number");
}

/// The deletion and the new family are in one batch. The remaining members must not look as if they had left.
async fn reentered_family_with_one_member_less_keeps_its_household(db: Db) {
    let town = namesakes(db).await;
    let members = [("王芳", "m:1", true), ("王小虎", "m:3", true), ("王建国", "m:2", true)];
    town.route(vec![with_fields(family("b", &members), &json!({"_of": "home"}))]).await;
    let before = homes(&town).await;
    let gone = ("b", "household", json!({"_of": "home", "_gone": true, "household_ref": "family:1"}));
    let reentered = json!({"_of": "new", "household_ref": "family:2", "division_code": "220171002000"});
    town.route(vec![gone, with_fields(family("b", &members[..2]), &reentered)]).await;
    assert_eq!((before.len(), homes(&town).await), (1, before));
}

async fn rereading_an_old_version_changes_no_household(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![home(2, true)]).await;
    let before = homes(&town).await;
    town.route(vec![home(1, true)]).await;
    assert_eq!(town.recall(home(2, true)).await.0["household_key"], before[0]);
    assert!(homes(&town).await.is_empty());
}

/// The guardian's dibao must not be flagged, and lookups about him must not show her assets.
async fn wards_car_is_not_attributed_to_the_guardian(db: Db) {
    let town = namesakes(db).await;
    let found = |of: &str, name: &str, number: &str| {
        let record = json!({"_of": of, "query_no": of, "request_no": "HD1", "purpose": "UD-NEW", "provider": "POLICE", "kinds": ["VEHICLE"],
            "authorisation": {"no": "SQ1", "signed_at": "2017-06-28", "signer_ref": "m:2", "signer_name": "王建国",
                "guardian_ref": "m:2", "guardian_name": "王建国"},
            "subject": {"name": name, "id_type": "01", "id_number": number}, "as_of": "2017-06-30", "due_at": "2017-07-07T17:00:00+08:00",
            "status": "ANSWERED", "outcome": "FOUND", "answered_at": "2017-07-03T10:00:00+08:00"});
        ("b", "asset-query", record)
    };
    let (his, hers) = ("220171197001010053", found("1", "王芳", NUMBERS[0]));
    town.route(vec![with_fields(dibao(), &json!({"applicant_id_number": his})), hers.clone()]).await;
    assert_eq!(alerts(&town, "review-vehicle").await, 0);
    assert_eq!(town.recall(hers).await.1, [town.owner("a/m:1").await.as_str()]);
    town.route(vec![found("2", "王建国", his)]).await;
    assert_eq!(alerts(&town, "review-vehicle").await, 1);
}
