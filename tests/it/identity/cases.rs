//! One table of cases for both matching modes: a whole file, and records that reach a running hub one by one.
//! `tests/fixtures/same_person.json` says which records are the same person, and whether a review task is opened.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    fs,
    path::Path,
};

use db::Store;
use identity::{
    index::{PersonIndex, PersonQuery},
    linkage::{Model, RawRecord, Rules, batch},
};
use serde::Deserialize;
use sqlx::{ConnectOptions, Connection, sqlite::SqliteConnectOptions};

use super::Database;
use crate::support::{
    folders::copy,
    hub::{Backends, HubFolder, HubPlan},
    program,
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    about: String,
    records: BTreeMap<String, BTreeMap<String, String>>,
    persons: BTreeSet<BTreeSet<String>>,
    /// Whether a review task must exist or must not. `None` allows both.
    asked: Option<bool>,
}

fn cases() -> Vec<Case> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/same_person.json");
    serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// The person of each record ID, and the pairs of persons that have a review task.
struct MatchResult {
    persons: BTreeMap<String, String>,
    reviews: BTreeSet<(String, String)>,
}

/// Describes every case whose result differs from the table.
fn mismatches(cases: &[Case], found: &MatchResult) -> String {
    let mut wrong = String::new();
    for (number, case) in cases.iter().enumerate() {
        let person = |record: &String| found.persons.get(&format!("{number}/{record}"));
        let mut persons: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
        for record in case.records.keys() {
            persons.entry(person(record)).or_default().insert(record.clone());
        }
        let has_review = persons.keys().any(|one| {
            let pair = |other: &Option<&String>| Some(((*one)?.clone(), (*other)?.clone()));
            persons.keys().filter_map(pair).any(|pair| pair.0 != pair.1 && found.reviews.contains(&pair))
        });
        // Records that never arrived would pass for one person.
        if let Some(lost) = persons.get(&None) {
            writeln!(wrong, "{}: nobody has {lost:?}", case.about).unwrap();
        } else if persons.values().cloned().collect::<BTreeSet<_>>() != case.persons {
            writeln!(wrong, "{}: {:?}", case.about, persons.values()).unwrap();
        } else if case.asked.is_some_and(|asked| asked != has_review) {
            writeln!(wrong, "{}: asked: {has_review}", case.about).unwrap();
        }
    }
    wrong
}

fn both((one, other): (String, String)) -> [(String, String); 2] {
    [(one.clone(), other.clone()), (other, one)]
}

#[test]
fn batch_matching_agrees_with_the_case_table() {
    let (rules, cases) = (Rules::built_in().unwrap(), cases());
    assert!(cases.len() > 80);
    let of = |(number, case): (usize, &Case)| {
        let raw = |(id, record): (&String, &BTreeMap<String, String>)| RawRecord {
            id: format!("{number}/{id}"),
            system: "s".to_owned(),
            texts: rules.fields.iter().map(|field| record.get(&field.name).cloned()).collect(),
        };
        case.records.iter().map(raw).collect::<Vec<_>>()
    };
    let mut raws: Vec<RawRecord> = cases.iter().enumerate().flat_map(of).collect();
    for order in ["forth", "back"] {
        let clusters = batch::cluster(&rules, &Model::built_in().unwrap(), &raws).unwrap();
        let persons = raws.iter().zip(&clusters.persons).map(|(raw, person)| (raw.id.clone(), person.to_string()));
        let pairs = clusters.engine.questions.iter().map(|question| (question.person.to_string(), question.other.to_string()));
        let found = MatchResult { persons: persons.collect(), reviews: pairs.flat_map(both).collect() };
        assert_eq!(mismatches(&cases, &found), "", "{order}");
        raws.reverse();
    }
}

/// Reads the results for records whose reference starts with `case:`.
async fn found(store: &Store) -> MatchResult {
    let records = store.read("SELECT reference, person_key FROM source_record", &[]).await.unwrap();
    let records = records.iter().filter_map(|row| Some((row.text(0).strip_prefix("case:")?.to_owned(), row.text(1))));
    let reviews = store.read("SELECT person_key, other_key FROM review_item", &[]).await.unwrap();
    MatchResult {
        persons: records.collect(),
        reviews: reviews.iter().map(|row| (row.text(0), row.text(1))).flat_map(both).collect(),
    }
}

fn query(number: usize, id: &str, record: &BTreeMap<String, String>) -> PersonQuery {
    let text = |field: &str| record.get(field).cloned();
    PersonQuery {
        system: "s".into(),
        reference: format!("case:{number}/{id}"),
        name: text("name"),
        number: text("id_number"),
        birth_date: text("birth_date"),
        sex: text("sex"),
        address: text("address"),
        phone: text("phone"),
        event: format!("{number:016x}{:0>16}", hex::encode(&id[..id.len().min(8)])).as_str().into(),
    }
}

pub(super) async fn streaming_matching_agrees_with_the_case_table(database: &Database) {
    let (index, cases) = (database.index().await, cases());
    let of =
        |(number, case): (usize, &Case)| case.records.iter().map(|(id, record)| query(number, id, record)).collect::<Vec<_>>();
    for batch in cases.iter().enumerate().flat_map(of).collect::<Vec<_>>().chunks(9) {
        index.resolve(batch).await.unwrap();
    }
    assert_eq!(mismatches(&cases, &found(&database.open().await).await), "");
}

/// Partitions can reorder a file's records. This tries 24 orders, which is all of them for up to four records.
#[tokio::test]
async fn the_table_holds_in_any_order_of_arrival() {
    let cases = cases();
    for order in 0..24 {
        let mut batch = Vec::new();
        for (number, case) in cases.iter().enumerate() {
            let (mut left, mut digits): (Vec<_>, usize) = (case.records.iter().collect(), order);
            for places in (1..=left.len()).rev() {
                let (id, record) = left.remove(digits % places);
                batch.push(query(number, id, record));
                digits /= places;
            }
        }
        let database = Database::sqlite();
        database.index().await.resolve(&batch).await.unwrap();
        assert_eq!(mismatches(&cases, &found(&database.open().await).await), "", "order {order}");
    }
}

#[tokio::test]
async fn known_person_is_not_linked_by_his_brothers_number() {
    let mut cases: Vec<Case> = serde_json::from_str(include_str!("../../fixtures/same_person_whole.json")).unwrap();
    cases.retain(|case| case.about == "the name of one brother under the other's old number");
    let database = Database::sqlite();
    let index = database.index().await;
    for (id, record) in &cases[0].records {
        index.resolve(&[query(0, id, record)]).await.unwrap();
    }
    assert_eq!(mismatches(&cases, &found(&database.open().await).await), "");
}

/// A file adapter that produces only person records.
const ADAPTER: &str = r#"
[system]
slug = "cases"
name = "cases"
owner = "tests"

[source]
kind = "file"
settle = "50ms"

[schedule]
every = "1s"

[[object]]
name = "P"
files = "P*.ndjson"
format = "ndjson"
key = ["id"]
datasets = ["person"]
"#;
const PROGRAM: &str = r#"
record = { "person_ref": "case:" + string!(.id), "name": nfkc(.name), "birth_date": string!(.birth_date), "sex": "9", "id_type": "99" }
if exists(.sex) { record.sex = string!(.sex) }
if exists(.id_number) { record.id_number = string!(.id_number) }
if exists(.address) { record.address = string!(.address) }
if exists(.phone) { record.mobile = string!(.phone) }
. = [{ "dataset": "person", "op": "upsert", "key": string!(.id), "division": "220102000000", "occurred_at": "2017-07-03T09:00:00+08:00", "record": record, "quality": [] }]
"#;

/// Every record as JSON, with its id in a field of this name.
fn lines(cases: &[Case], field: &str) -> String {
    let mut lines = String::new();
    for (number, case) in cases.iter().enumerate() {
        for (id, record) in &case.records {
            let mut line = serde_json::to_value(record).unwrap();
            line[field] = format!("{number}/{id}").into();
            writeln!(lines, "{line}").unwrap();
        }
    }
    lines
}

/// Three marriages whose grooms share a name and birthday. The first and last have the same passport.
const MARRIAGES: &str = "CREATE TABLE HYDJ (DJID, YWLX DEFAULT 'IA', ZSBH, NFXM DEFAULT 'KIM MINJUN', NFSFZH, \
    NFCSRQ DEFAULT '1985-03-17', VFXM DEFAULT 'ANNA PETROVA', VFSFZH, DJRQ DEFAULT '2017-06-08', DJJG DEFAULT '22017101', \
    CZSJ TEXT DEFAULT '2017-06-08 10:15:42', ZXBZ); \
    INSERT INTO HYDJ (DJID, NFSFZH) VALUES (1, 'M31415926'), (2, 'M27182818'), (3, '护照 M31415926')";

/// Adds the shipped `marriage` adapter and these marriages to the hub in `folder`.
async fn add_marriages(hub: &mut HubFolder, folder: &Path) {
    for part in ["adapters/marriage", "schemas/marriage-registration"] {
        copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join(part), &folder.join(part));
    }
    let file = folder.join("marriage.sqlite");
    let mut source = SqliteConnectOptions::new().filename(&file).create_if_missing(true).connect().await.unwrap();
    sqlx::raw_sql(MARRIAGES).execute(&mut source).await.unwrap();
    source.close().await.unwrap();
    hub.set("MARRIAGE_URL", &format!("sqlite://{}", file.display()));
}

/// Runs the cases end to end, and checks that the shipped `marriage` adapter passes passports on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_hub_agrees_with_the_case_table() {
    let dir = tempfile::tempdir().unwrap();
    let (folder, dibao) = (dir.path().join("hub"), dir.path().join("none.sqlite"));
    let stub = "http://127.0.0.1:9/".to_owned();
    let mut hub = HubFolder::write(HubPlan { dir: &folder, backends: Backends::Embedded, dibao: &dibao, stub, rate: 0 });
    fs::remove_file(folder.join("partners/stub.toml")).unwrap();
    fs::create_dir_all(folder.join("adapters/cases")).unwrap();
    fs::write(folder.join("adapters/cases/adapter.toml"), ADAPTER).unwrap();
    fs::write(folder.join("adapters/cases/p.vrl"), PROGRAM).unwrap();
    add_marriages(&mut hub, &folder).await;
    hub.set("CIVILHUB__HUB__SYSTEMS", "cases,marriage");
    // The dataset requires a full birth date, so skip cases with only a month.
    let has_day = |record: &BTreeMap<String, String>| record.get("birth_date").is_some_and(|born| born.len() > "1980-03".len());
    let cases: Vec<Case> = cases().into_iter().filter(|case| case.records.values().all(has_day)).collect();
    assert!(cases.len() > 20);
    let file = dir.path().join("P1.ndjson");
    fs::write(&file, lines(&cases, "id")).unwrap();
    hub.submit("cases", &file);
    let once = hub.start(&["serve", "all", "--once"]).wait().await.unwrap();
    assert!(once.success(), "{}", hub.log_tail());
    let store = Store::open(&format!("sqlite://{}", hub.data().join("hub.db").display())).await.unwrap();
    assert_eq!(mismatches(&cases, &found(&store).await), "", "{}", hub.log_tail());
    let sql = "SELECT person_key FROM source_record WHERE reference LIKE 'party:%-1' ORDER BY reference";
    let grooms: Vec<String> = store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
    assert!(grooms.len() == 3 && grooms[0] != grooms[1] && grooms[0] == grooms[2], "{grooms:?}");
}

/// Runs `identity match` on a file with the cases.
fn matched(cases: &[Case], options: &[&str]) -> MatchResult {
    let dir = tempfile::tempdir().unwrap();
    let [input, output, review] = ["input", "output", "review"].map(|name| dir.path().join(name).display().to_string());
    fs::write(&input, lines(cases, "record_id")).unwrap();
    program::expect(0, &[&["identity", "match", "--input", &input, "--output", &output, "--review", &review], options].concat());
    let persons: BTreeMap<String, String> = csv::Reader::from_path(output).unwrap().deserialize().map(Result::unwrap).collect();
    assert!(persons.iter().all(|(record, cluster)| cluster <= record && persons[cluster] == *cluster), "named by the least id");
    let sides = |line: &str| {
        let review_task: serde_json::Value = serde_json::from_str(line).unwrap();
        assert!(review_task["why"].is_string() && review_task["fields"][0]["bits"].is_number(), "{line}");
        ["records", "other"].map(|side| persons[review_task[side][0].as_str().unwrap()].clone()).into()
    };
    let reviews = fs::read_to_string(review).unwrap().lines().map(sides).flat_map(both).collect();
    MatchResult { persons, reviews }
}

#[test]
fn match_command_agrees_with_the_case_table_in_both_modes() {
    let cases = cases();
    for options in [&[][..], &["--one-by-one"]] {
        assert_eq!(mismatches(&cases, &matched(&cases, options)), "", "{options:?}");
    }
}

#[test]
fn one_by_one_mode_rejects_fields_that_a_hub_does_not_compare() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "{\"given_name\": \"ann\", \"surname\": \"lee\", \"postcode\": \"2600\"}\n").unwrap();
    let done = program::run(&["identity", "match", "--input", file.path().to_str().unwrap(), "--output", "-", "--one-by-one"]);
    assert!(done.stderr.contains("CH-5403") && done.stdout.is_empty(), "{}", done.stderr);
}

/// In streaming mode these cases depend on arrival order, or have a birthday that no dataset accepts.
#[test]
fn batch_matching_solves_the_whole_file_cases() {
    let cases: Vec<Case> = serde_json::from_str(include_str!("../../fixtures/same_person_whole.json")).unwrap();
    assert_eq!(mismatches(&cases, &matched(&cases, &[])), "");
}
