//! `civilhub settle opening`. After a mid-year takeover, patients must not get a fresh cap or pay their deductible again.

use serde_json::{Value, json};

use super::production::{PATIENT, Production, days_ago, officer_request};
use crate::store::{Db, on_both};

on_both! {
    imported_balances_count_against_cap_and_deductible
    a_hub_that_is_settling_already_needs_no_import
}

const HEADER: &str = "id_number,service,aid_paid,deductible_used";
const DAY: &str = "2017-07-03";

fn import(hub: &Production, content: impl AsRef<[u8]>) -> Value {
    hub.json(&["settle", "opening", "--year", "2017", "--input", &hub.write("balances.csv", content)])
}

/// The aid for an outpatient bill of 1,000 yuan, or the error code. The ratio is 60 % and the cap is 2,000 yuan.
fn outpatient(hub: &Production, op: &str, visit: &str, date: &str) -> String {
    let line = hub.run_request(&officer_request(op, visit, "outpatient_chronic", date));
    line["answer"]["aid_pay"].as_str().or_else(|| line["error"]["code"].as_str()).unwrap().to_owned()
}

async fn imported_balances_count_against_cap_and_deductible(db: Db) {
    let hub = Production::new(&db.url);
    hub.supply_policy();
    assert_eq!(outpatient(&hub, "settle", "M1", DAY), "CH-7233");

    // The hub knows no persons at all. The file is GBK, with a title, Chinese names and an extra column.
    let file = format!(
        "2017年医疗救助累计\r\n姓名,身份证号,医疗类别,已救助金额（元）,已用起付线\r\n\
         王建国,'{PATIENT},outpatient_chronic,\"1,750.00\",\r\n王建国,{PATIENT},住院,0,1500\r\n,,,,\r\n"
    );
    let file = encoding_rs::GBK.encode(&file).0;
    let report =
        json!({ "year": 2017, "rows": 2, "added": 2, "corrected": 0, "aid_paid": "1750.00", "deductible_used": "1500.00" });
    assert_eq!(import(&hub, &file), report);
    assert_eq!(outpatient(&hub, "settle", "M1", DAY), "250.00");
    let mut stay = officer_request("quote", "Z1", "inpatient", DAY);
    stay["category"] = "LI".into();
    assert_eq!(
        hub.run_request(&stay)["answer"]["aid_pay"],
        "300.00",
        "60 % of what exceeds the remaining deductible of 500 yuan"
    );

    let again = import(&hub, &file);
    assert_eq!([&again["added"], &again["corrected"]], [0, 0]);
    assert_eq!(import(&hub, format!("{HEADER}\n{PATIENT},outpatient_chronic,1400,0\n"))["corrected"], 1);
    assert_eq!(outpatient(&hub, "quote", "M2", DAY), "350.00", "1,400 imported and 250 settled");
    assert_eq!(hub.run_request(&stay)["answer"]["aid_pay"], "300.00", "a row that the correction omits stays");
    assert_eq!(outpatient(&hub, "quote", "M2", "2018-07-03"), "CH-7233", "the hub was not in charge of that year either");

    let statements = hub.json(&["settle", "clearing", "--month", &days_ago(0)[..7], "-o", "json"]);
    assert_eq!(statements.as_array().unwrap().len(), 1);
    assert_eq!([&statements[0]["payable"], &statements[0]["waiting_aid"]], ["0.00", "250.00"]);
    let ledger = hub.run(&["ledger", "export", "--written", &days_ago(0)]).stdout;
    assert!(ledger.matches("settle-opening").count() == 2 && ledger.contains("1750.00") && !ledger.contains(PATIENT), "{ledger}");
}

async fn a_hub_that_is_settling_already_needs_no_import(db: Db) {
    let hub = Production::new(&db.url);
    hub.supply_policy();
    hub.open_year_of(DAY);
    assert_eq!(outpatient(&hub, "settle", "M1", DAY), "600.00");
    let store = db.open().await;

    // As if that settlement had been made in 2017: the following years are the hub's from their first day.
    store.write("UPDATE settlement SET settled_on = '2017-07-03', settled_at = 1499040000000", &[]).await.unwrap();
    assert_eq!(["2018-01-01", "2016-12-31"].map(|date| outpatient(&hub, "quote", "M2", date)), ["600.00", "CH-7233"]);

    // As if version 0.2 had made it.
    for sql in [
        "DROP TABLE aid_opening",
        "ALTER TABLE aid_year DROP COLUMN opening_aid",
        "ALTER TABLE aid_year DROP COLUMN opening_deductible",
        "DELETE FROM _sqlx_migrations WHERE version = 1320",
    ] {
        store.write(sql, &[]).await.unwrap();
    }
    assert_eq!(outpatient(&hub, "settle", "M2", DAY), "600.00");
}

#[test]
fn one_invalid_row_stops_the_whole_import_and_every_error_names_its_row() {
    let hub = Production::new("");
    hub.supply_policy();
    let good = hub.write("good.csv", format!("{HEADER}\n{PATIENT},outpatient_chronic,1900,0\n"));
    let other = "220171197001019015";
    let rows = [
        ("2.20171E+17,inpatient,1,0,2017".to_owned(), "[id_number]"),
        (format!("{other},dentist,1,0,2017"), "[service]"),
        (format!("{other},inpatient,-1,0,2017"), "[aid_paid]"),
        (format!("{other},inpatient,,0,2017"), "[aid_paid]"),
        (format!("{other},inpatient,1,0.005,2017"), "[deductible_used]"),
        (format!("{other},inpatient,1,200.00,0,2017"), "6 cells"),
        (format!("{other},inpatient,1,0,2016"), "[year]"),
        (format!("{PATIENT},outpatient_chronic,1,0,2017"), "good.csv:2"),
    ];
    let lines: Vec<&str> = rows.iter().map(|(row, _)| row.as_str()).collect();
    let bad = hub.write("bad.csv", format!("\u{feff}{HEADER},year\r\n\r\n{}", lines.join("\r\n")));
    let done = hub.run(&["settle", "opening", "--year", "2017", "--input", &good, &bad]);
    assert_eq!(done.code, Some(1), "{}", done.stderr);
    for (line, (_, cause)) in (3..).zip(&rows) {
        let error = done.stderr.lines().find(|error| error.contains(&format!("bad.csv:{line}")));
        assert!(error.is_some_and(|error| error.contains("CH-7235") && error.contains(cause)), "{line}: {}", done.stderr);
    }
    assert!(!done.stderr.contains(PATIENT) && !done.stderr.contains(other));

    for unusable in
        [HEADER.to_owned(), format!("id_number,service,aid_paid\n{PATIENT},inpatient,1"), format!("{PATIENT},inpatient,1,0")]
    {
        let done = hub.run(&["settle", "opening", "--year", "2017", "--input", &hub.write("unusable.csv", unusable)]);
        assert!(done.code == Some(1) && done.stderr.contains("CH-7234"), "{}", done.stderr);
    }
    assert_eq!(outpatient(&hub, "quote", "M1", DAY), "CH-7233");
    hub.open_year_of(DAY);
    assert_eq!(outpatient(&hub, "quote", "M1", DAY), "600.00", "the valid file was not imported either");
}
