//! A user adds a system with its own dataset, code list and partner, without a copy of the built-in files.

use std::{fs, path::Path};

use serde_json::Value;

use crate::{
    connectors::receivers::{execute, select},
    support::{mariadb::MariaDb, postgres::Postgres, program},
};

const SAMPLE: &str = "编号,姓名,身份证号,区划代码,入住日期,床位\n\
    A001,周立冬,220171194101101012,220102,2017-07-03,东屋\n\
    A002,杜长海,220171195305141053,220103,2017-07-04,西屋\n\
    A003,高福生,22017119480612103X,220104,2017-07-05,东屋\n";

fn try_in(dir: &Path, arguments: &[&str]) -> program::CommandOutput {
    program::command(arguments).current_dir(dir).env("NO_COLOR", "1").output().unwrap().into()
}

fn run_in(dir: &Path, arguments: &[&str]) -> String {
    let done = try_in(dir, arguments);
    assert_eq!(done.code, Some(0), "{arguments:?}\n{}{}", done.stdout, done.stderr);
    done.stdout
}

fn count(dir: &Path, kind: &str) -> usize {
    serde_json::from_str::<Vec<Value>>(&run_in(dir, &[kind, "list", "-o", "json"])).unwrap().len()
}

fn write(dir: &Path, name: &str, text: &str) {
    fs::create_dir_all(dir.join(name).parent().unwrap()).unwrap();
    fs::write(dir.join(name), text).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn sample_becomes_a_dataset_an_adapter_and_a_partners_table() {
    let temp = tempfile::tempdir().unwrap();
    let (dir, schemas) = (temp.path(), count(temp.path(), "schema"));
    write(dir, "stay.csv", SAMPLE);
    run_in(dir, &["schema", "new", "night-stay", "--name", "夜间借宿", "--from", "stay.csv"]);
    run_in(dir, &["adapter", "new", "night-shelter", "--dataset", "night-stay", "--from", "stay.csv"]);
    assert_eq!([count(dir, "schema"), count(dir, "adapter")], [schemas + 1, 29]);
    assert_eq!(
        ["schemas", "adapters"].map(|folder| fs::read_dir(dir.join(folder)).unwrap().count()),
        [2, 2],
        "one folder and the marker"
    );
    assert_eq!(
        try_in(dir, &["schema", "new", "person", "--from", "stay.csv"]).code,
        Some(1),
        "a built-in dataset is not replaced"
    );

    let agreement = run_in(dir, &["partner", "agreement", "night-stay", "--purpose", "statistics", "--legal-basis", "协议"]);
    let url = format!("sqlite://{}/front.db", dir.display());
    let partner = format!("slug = 'county'\nname = '县'\n[transport]\nkind = 'sql'\nurl = '{url}'\n{agreement}");
    write(dir, "config/partners/county.toml", &partner);
    write(dir, "civilhub.toml", "[hub]\ndata = 'data'\nsystems = ['night-shelter']\n[http]\nlisten = '127.0.0.1:0'\n");
    write(dir, "data/inbox/night-shelter/stay.csv", SAMPLE);
    run_in(dir, &["--config", "civilhub.toml", "serve", "--once"]);
    assert_eq!(select(&url, ["count(DISTINCT person_key)", "min(division_code)"], "night_stay").await, [["3", "220102000000"]]);
    let columns = select(&url, ["name"], "pragma_table_info('night_stay') WHERE name NOT LIKE 'hub%' ORDER BY name").await;
    assert_eq!(columns, [["division_code"], ["person_key"]], "the draft agreement shares no personal data");

    fs::remove_file(dir.join("adapters/OVERLAY")).unwrap();
    assert_eq!(count(dir, "adapter"), 1, "a folder without the marker replaces the built-in adapters");
}

#[test]
fn own_code_lists_rules_and_schema_versions_join_the_built_in_ones() {
    let temp = tempfile::tempdir().unwrap();
    let (dir, rules) = (temp.path(), |dir: &Path| run_in(dir, &["supervise", "list", "-o", "json"]));
    let shipped = |name: &str| fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(name)).unwrap();
    let mut schema: Value = serde_json::from_str(&shipped("schemas/person/v1.json")).unwrap();
    schema["$id"] = "person/v2".into();
    schema["properties"]["bed"] = serde_json::json!({ "x-name": "床位", "x-sensitivity": 1, "type": "string", "x-codes": "bed" });
    write(dir, "schemas/person/v2.json", &schema.to_string());
    assert!(try_in(dir, &["schema", "list"]).stderr.contains("CH-4007"));

    write(dir, "config/codes/bed.csv", "\u{feff}code,name_zh\r\nE,东屋\r\n");
    write(dir, "config/codes/sex.csv", "code,name_zh\n1,男性\n7,待核实\n");
    let is_valid = |version: &str, fields: &str| {
        write(
            dir,
            "record.json",
            &format!(r#"{{"person_ref": "card:1", "id_type": "99", "name": "王一", "birth_date": "1950-01-01", {fields}}}"#),
        );
        try_in(dir, &["schema", "validate", version, "record.json"]).code == Some(0)
    };
    let cases =
        [("person/v1", r#""sex": "7""#), ("person/v2", r#""sex": "2", "bed": "E""#), ("person/v2", r#""sex": "2", "bed": "W""#)];
    assert_eq!(cases.map(|(version, fields)| is_valid(version, fields)), [true, true, false]);

    run_in(dir, &["migrate"]);
    let built_in = serde_json::from_str::<Vec<Value>>(&rules(dir)).unwrap().len();
    write(dir, "config/rules/OVERLAY", "");
    write(dir, "config/rules/R99.toml", &shipped("config/rules/R1.toml").replace("id = \"R1\"", "id = \"R99\""));
    assert_eq!(serde_json::from_str::<Vec<Value>>(&rules(dir)).unwrap().len(), built_in + 1);

    write(dir, "config/codes/sex.csv", "code,name_zh\n1,女性\n");
    assert!(try_in(dir, &["schema", "list"]).stderr.contains("CH-1048"), "a built-in code keeps its meaning");
}

#[tokio::test(flavor = "multi_thread")]
async fn drafts_use_foreign_keys_and_column_comments() {
    let comments = [
        "COMMENT ON COLUMN hu.c1 IS '姓名'; COMMENT ON COLUMN hu.c2 IS '性别：1男 2女'",
        "ALTER TABLE hu MODIFY c1 VARCHAR(9) COMMENT '姓名', MODIFY c2 VARCHAR(1) COMMENT '性别：1男 2女'",
    ];
    for (url, comments) in [Postgres::database().await, MariaDb::database().await].into_iter().zip(comments) {
        let charset = if url.starts_with("mariadb") { "DEFAULT CHARSET = utf8mb4" } else { "" };
        let tables = format!(
            "CREATE TABLE hu (id INT PRIMARY KEY, c1 VARCHAR(9), c2 VARCHAR(1), c3 VARCHAR(18), update_time TIMESTAMP) {charset};
             CREATE TABLE cy (id INT PRIMARY KEY, hu_id INT, gx VARCHAR(2), update_time TIMESTAMP, FOREIGN KEY (hu_id) REFERENCES hu (id));
             INSERT INTO hu VALUES (1, '周立冬', '1', '220171194101101012', '2017-07-03 09:00:00'), (2, '杜长海', '1', '220171195305141053', '2017-07-04 09:00:00');
             INSERT INTO cy VALUES (7, 1, '20', '2017-07-03 09:00:00'); {comments}"
        );
        execute(&url, &tables).await;
        let temp = tempfile::tempdir().unwrap();
        run_in(temp.path(), &["adapter", "new", "old", "--dataset", "person", "--from", &url, "--table", "hu,cy"]);
        let read = |name: &str| fs::read_to_string(temp.path().join(name)).unwrap();
        let adapter: toml::Table = read("adapters/old/adapter.toml").parse().unwrap();
        let child = &adapter["object"][0]["children"][0];
        assert_eq!(["table", "on", "parent"].map(|option| child[option].as_str().unwrap()), ["cy", "hu_id", "id"]);
        assert!(read("adapters/old/hu.vrl").contains("code!(\"sex\", .c2)"), "{}", read("adapters/old/hu.vrl"));

        run_in(temp.path(), &["schema", "new", "family", "--from", &url, "--table", "hu"]);
        let schema: Value = serde_json::from_str(&read("schemas/family/v1.json")).unwrap();
        assert_eq!([&schema["properties"]["c2"]["x-name"], &schema["x-person"]["name"]], ["性别", "c1"]);
    }
}
