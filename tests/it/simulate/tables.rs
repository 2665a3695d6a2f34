//! Tables: the database of urban dibao and the dBase files of the funeral homes.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use simulate::Summary;
use sqlx::{ConnectOptions, Row};

use super::{PERSONS, export, faults, valid};

#[tokio::test]
async fn urban_dibao_has_the_tables_and_quirks_of_an_oracle_database() {
    let (dir, summary) = export(21, PERSONS).await;
    let path = dir.path().join("urban-dibao/urban_dibao.sqlite");
    let mut db = sqlx::sqlite::SqliteConnectOptions::new().filename(path).read_only(true).connect().await.unwrap();
    let system = &summary.systems["urban-dibao"];
    let mut count = async |sql: &'static str| -> i64 { sqlx::query(sql).fetch_one(&mut db).await.unwrap().get(0) };
    for (table, sql) in [
        ("DB_FAMILY", "SELECT count(*) FROM DB_FAMILY"),
        ("DB_MEMBER", "SELECT count(*) FROM DB_MEMBER"),
        ("DB_PAY", "SELECT count(*) FROM DB_PAY"),
    ] {
        assert_eq!(count(sql).await, system.objects[table] as i64, "{table}");
    }
    for (what, sql) in [
        ("soft deletes", "SELECT count(*) FROM DB_FAMILY WHERE IS_DEL='1'"),
        ("short divisions", "SELECT count(*) FROM DB_FAMILY WHERE length(DOMICILE_CODE) IN (6,9)"),
        ("missing numbers", "SELECT count(*) FROM DB_MEMBER WHERE ID_CARD IS NULL"),
        ("old numbers", "SELECT count(*) FROM DB_MEMBER WHERE length(ID_CARD)=15"),
        ("short bank names", "SELECT count(*) FROM DB_PAY WHERE BANK_CODE='农信社'"),
        ("equal seconds", "SELECT count(*) - count(DISTINCT MOD_TIME) FROM DB_FAMILY"),
    ] {
        assert!(count(sql).await > 0, "no {what}");
    }
    assert_eq!(count("SELECT count(*) FROM DB_FAMILY WHERE '' IN (HEAD_NAME, CARD_NO, POVERTY_CAUSE)").await, 0);
    assert_eq!(
        count("SELECT count(*) FROM DB_PAY WHERE typeof(PAY_MONEY)<>'text' OR PAY_MONEY NOT GLOB '*.[0-9][0-9]'").await,
        0
    );
    assert_eq!(count("SELECT count(*) FROM DB_FAMILY WHERE length(MOD_TIME)<>14 OR MOD_TIME>'20170720240000'").await, 0);
    let rows = sqlx::query("SELECT MEMBER_ID, ID_CARD FROM DB_MEMBER WHERE length(ID_CARD)=18").fetch_all(&mut db).await.unwrap();
    let wrong: BTreeSet<String> =
        rows.iter().filter(|row| !valid(&row.get::<String, _>(1).to_uppercase())).map(|row| row.get(0)).collect();
    let planted: BTreeSet<String> = faults(dir.path(), "urban-dibao")
        .iter()
        .filter(|row| row["object"] == "DB_MEMBER" && row["kind"] == "wrong_check_digit")
        .map(|row| row["key"].clone())
        .collect();
    assert!(!planted.is_empty());
    assert_eq!(wrong, planted, "every wrong number is in the truth, and no other");
}

struct Dbf {
    code_page: u8,
    rows: Vec<(bool, HashMap<String, String>)>,
}

/// Reads a dBase III table from its description.
fn dbf(bytes: &[u8]) -> Dbf {
    assert_eq!(bytes[0], 0x03);
    let records = u32::from_le_bytes(bytes[4..8].try_into().unwrap()) as usize;
    let header = usize::from(u16::from_le_bytes(bytes[8..10].try_into().unwrap()));
    let length = usize::from(u16::from_le_bytes(bytes[10..12].try_into().unwrap()));
    let mut fields = Vec::new();
    for descriptor in bytes[32..header - 1].chunks(32) {
        let name: String = descriptor[..11].iter().take_while(|byte| **byte != 0).map(|byte| char::from(*byte)).collect();
        fields.push((name, usize::from(descriptor[16])));
    }
    assert_eq!(bytes[header - 1], 0x0d);
    assert_eq!(bytes.len(), header + records * length + 1);
    assert_eq!(*bytes.last().unwrap(), 0x1a);
    let mut rows = Vec::new();
    for record in bytes[header..header + records * length].chunks(length) {
        let mut at = 1;
        let mut row = HashMap::new();
        for (name, width) in &fields {
            let (text, _, bad) = encoding_rs::GBK.decode(&record[at..at + width]);
            assert!(!bad, "{name} is not GBK");
            row.insert(name.clone(), text.trim().to_owned());
            at += width;
        }
        rows.push((record[0] == 0x2a, row));
    }
    Dbf { code_page: bytes[29], rows }
}

pub(super) fn funeral_tables_read_back_with_deleted_rows_and_both_code_pages(dir: &Path, summary: &Summary) {
    let planted = faults(dir, "funeral");
    let (mut rows, mut deleted, mut blank, mut unknown) = (0, 0, 0, 0);
    let mut pages = BTreeSet::new();
    for entry in std::fs::read_dir(dir.join("funeral")).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        assert!(name.len() == 12 && name.starts_with("HH") && name.ends_with(".DBF"), "{name}");
        let table = dbf(&std::fs::read(entry.path()).unwrap());
        pages.insert(table.code_page);
        let mut seen: HashMap<&str, &HashMap<String, String>> = HashMap::new();
        for (index, (is_deleted, row)) in table.rows.iter().enumerate() {
            rows += 1;
            deleted += u64::from(*is_deleted);
            blank += u64::from(row["SFZH"].is_empty());
            unknown += u64::from(row["XM"] == "无名氏");
            assert_eq!(row["HHH"].len(), 12);
            assert_eq!(row["HHRQ"][2..], name[2..8]);
            let fault = planted.iter().find(|fault| fault["file"] == name && fault["row"] == (index + 1).to_string());
            let kind = fault.map_or("", |fault| fault["kind"].as_str());
            assert!(fault.is_none_or(|fault| fault["key"] == row["HHH"]));
            match (seen.insert(&row["HHH"], row), kind) {
                (Some(first), "repeat") => assert_eq!(first, row),
                (Some(first), "stale") => assert!(row["HHSJ"] < first["HHSJ"]),
                (Some(_), _) => panic!("`HHH` twice without a planted fault"),
                (None, "impossible_date") => std::assert_matches!(&row["SWRQ"][4..], "0230" | "1301"),
                (None, "wrong_check_digit") => assert!(!valid(&row["SFZH"].to_uppercase())),
                (None, "old_number") => assert_eq!(row["SFZH"].len(), 15),
                (None, _) => assert!(row["SFZH"].is_empty() || valid(&row["SFZH"].to_uppercase())),
            }
        }
    }
    let system = &summary.systems["funeral"];
    assert_eq!((rows, deleted), (system.rows, system.deleted));
    assert!(deleted > 0 && unknown > 0);
    assert!((3..=12).contains(&(blank * 100 / rows)), "{blank} of {rows} without a number");
    assert_eq!(pages, BTreeSet::from([0x00, 0x4d]));
}
