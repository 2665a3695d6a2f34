//! The file source and its drop folder.

use sources::file::FILE_CHANGED;
use tokio_util::sync::CancellationToken;

use super::*;

pub const SOURCE: &str = "kind = 'file'\nsettle = '20ms'";
pub const CSV: &str = "files = '*.csv'\nformat = 'csv'\nencoding = 'UTF-8'";

/// Returns the sorted names of the files in a folder.
pub fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        entries.filter(|entry| entry.path().is_file()).map(|entry| entry.file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[tokio::test]
async fn files_are_read_in_name_order_and_archived() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    fs::write(folder.join("b.csv"), "A\n5\n").unwrap();
    fs::write(folder.join("a.csv"), "A\n1\n2\n3\n4,x\n").unwrap();
    fs::write(folder.join("c.csv.tmp"), "A\n9\n").unwrap();
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!(rows, [json!({"A": "1"}), json!({"A": "2"}), json!({"A": "3"}), json!({"A": "5"})]);
    assert_eq!((faults.len(), faults[0].place.file.as_deref(), faults[0].place.row), (1, Some("a.csv"), Some(5)));
    assert_eq!(names(&folder), ["c.csv.tmp"]);
    assert_eq!(names(&folder.join(".done")), ["a.csv", "b.csv"]);
}

#[tokio::test]
async fn files_keep_their_order_while_the_database_fails() {
    let fixture = Fixture::new().await;
    for (name, text) in [("a.csv", "A\n1\n"), ("b.csv", "A\n2\n"), ("c.csv", "A\n3\n")] {
        fs::write(fixture.drop_folder().join(name), text).unwrap();
    }
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    fixture.context.store.write("ALTER TABLE file_seen RENAME TO away", &[]).await.unwrap();
    for _ in 0..2 {
        assert!(source.read(&position, 3).await.is_err());
    }
    fixture.context.store.write("ALTER TABLE away RENAME TO file_seen", &[]).await.unwrap();
    assert_eq!(drain(&mut *source, &mut position).await.0, [json!({"A": "1"}), json!({"A": "2"}), json!({"A": "3"})]);
}

/// If the file named by the position always fails, later files must still be read.
#[tokio::test]
async fn unreadable_file_in_the_position_does_not_block_others() {
    let fixture = Fixture::new().await;
    for (stage, expected_codes) in [("open", vec![FILE_CHANGED]), ("gone", vec![]), ("read", vec![]), ("refused", vec![])] {
        fs::write(fixture.drop_folder().join(format!("{stage}.csv")), format!("A\n{stage}\n")).unwrap();
        // Every access to a name this long fails.
        let (file, digest) = ("a".repeat(300), "0".repeat(64));
        let mut position = Position(json!({"file": file, "digest": digest, "stamp": "", "row": 1, "records": 2, "stage": stage}));
        let mut source = fixture.open(SOURCE, CSV).unwrap();
        assert!(source.read(&position, 3).await.is_err(), "the first failure is reported without skipping the file");
        let (rows, faults) = drain(&mut *source, &mut position).await;
        assert_eq!(rows, [json!({"A": stage})]);
        assert_eq!(faults.iter().map(|fault| fault.code).collect::<Vec<_>>(), expected_codes);
    }
}

#[tokio::test]
async fn duplicate_content_is_skipped_under_any_name() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    for (name, rows) in [("a.csv", 1), ("a.csv", 0), ("z.csv", 0)] {
        fs::write(folder.join(name), "A\n1\n").unwrap();
        assert_eq!(drain(&mut *source, &mut position).await.0.len(), rows);
    }
    let repeats = fixture.context.store.read("SELECT repeats FROM file_seen", &[]).await.unwrap();
    assert_eq!(repeats.iter().map(|row| row.int(0)).collect::<Vec<_>>(), [2]);
    assert!(names(&folder).is_empty());
}

#[tokio::test]
async fn content_that_returns_after_other_content_is_read_again() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    let mut all = Vec::new();
    for (text, rows) in [("A\n1\n", 1), ("A\n2\n", 1), ("A\n1\n", 1), ("A\n1\n", 0), ("A\n2\n", 1), ("A\n1\n", 1)] {
        fs::write(folder.join("a.csv"), text).unwrap();
        let mut read = 0;
        loop {
            let batch = source.read(&position, 9).await.unwrap();
            (position, read) = (batch.next.clone(), read + batch.rows.len());
            source.stored(&position).await.unwrap();
            all.extend(origins(&batch));
            if !batch.more {
                break;
            }
        }
        assert_eq!(read, rows, "{text}");
        // Simulate a clock that was set back. The order of contents must not depend on timestamps.
        fixture.context.store.write("UPDATE file_seen SET at = at + 300000", &[]).await.unwrap();
    }
    all.sort();
    all.dedup();
    assert_eq!(all.len(), 5, "each version has its own origin: {all:?}");
}

/// Crashes after each step in turn. A new source resumes from the last stored position.
#[tokio::test]
async fn a_crash_at_any_step_repeats_rows_but_loses_none() {
    for died_after in 0..8 {
        let fixture = Fixture::new().await;
        let folder = fixture.drop_folder();
        fs::write(folder.join("a.csv"), "A\n1\n2\nbad,row\n4\n5\n").unwrap();
        let (mut source, mut position, mut step) = (fixture.open(SOURCE, CSV).unwrap(), Position::default(), 0);
        let mut all = Vec::new();
        for _ in 0..20 {
            let batch = source.read(&position, 2).await.unwrap();
            all.extend(origins(&batch));
            all.extend(batch.bad.iter().map(|bad| bad.origin.clone()));
            let more = batch.more;
            // The steps are: ingest the rows, store the position, archive the file.
            let mut crash = || {
                step += 1;
                step == died_after
            };
            if crash() {
                source = fixture.open(SOURCE, CSV).unwrap();
                continue;
            }
            position = batch.next;
            if crash() {
                source = fixture.open(SOURCE, CSV).unwrap();
                continue;
            }
            source.stored(&position).await.unwrap();
            if !more {
                break;
            }
        }
        let repeated = all.len();
        all.sort();
        all.dedup();
        let numbers: Vec<&str> = all.iter().map(|origin| origin.split_once('#').unwrap().1).collect();
        assert_eq!(numbers, ["2", "3", "4", "5", "6"], "died after step {died_after}");
        assert!(repeated <= 7);
        assert_eq!(
            (names(&folder).len(), names(&folder.join(".done"))),
            (0, vec!["a.csv".to_owned()]),
            "died after step {died_after}"
        );
    }
}

/// Simulates a crash between recording the file as seen and moving it.
#[tokio::test]
async fn file_recorded_but_not_moved_is_archived_and_not_a_duplicate() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    fs::write(folder.join("a.csv"), "A\n1\n").unwrap();
    let mut source = fixture.open(SOURCE, CSV).unwrap();
    let mut position = source.read(&Position::default(), 9).await.unwrap().next;
    let digest = position.0["digest"].as_str().unwrap();
    let sql = "INSERT INTO file_seen (system, object, digest, file, records, at, repeats) VALUES ('sample', 'OBJ', $1, 'a.csv', 1, 0, 0)";
    fixture.context.store.write(sql, &[digest.into()]).await.unwrap();
    let mut source = fixture.open(SOURCE, CSV).unwrap();
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    let repeats = fixture.context.store.read("SELECT repeats FROM file_seen", &[]).await.unwrap();
    assert_eq!((repeats.len(), repeats[0].int(0), names(&folder.join(".done"))), (1, 0, vec!["a.csv".to_owned()]));
}

#[tokio::test]
async fn rejected_file_is_one_bad_row_and_is_reread_when_moved_back() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    let object = format!("{CSV}\ntrailer = 'count-md5'");
    fs::write(folder.join("a.csv"), "A\n1\n").unwrap();
    let (mut source, position) = (fixture.open(SOURCE, &object).unwrap(), Position::default());
    let batch = source.read(&position, 10).await.unwrap();
    assert_eq!((batch.rows.len(), batch.bad.len(), batch.bad[0].raw.as_str()), (0, 1, ""));
    // Crash before the file is quarantined. The next process quarantines it.
    let mut position = batch.next;
    let mut source = fixture.open(SOURCE, &object).unwrap();
    assert_eq!(drain(&mut *source, &mut position).await.1.len(), 0);
    let quarantine = folder.join(".quarantine");
    assert_eq!(names(&quarantine), ["a.csv", "a.csv.fault.json"]);
    let faults: Vec<Fault> = serde_json::from_slice(&fs::read(quarantine.join("a.csv.fault.json")).unwrap()).unwrap();
    assert_eq!(faults, batch.bad[0].faults);
    fs::rename(quarantine.join("a.csv"), folder.join("a.csv")).unwrap();
    let mut corrected = fixture.open(SOURCE, CSV).unwrap();
    assert_eq!(drain(&mut *corrected, &mut position).await.0, [json!({"A": "1"})]);
}

#[tokio::test]
async fn detects_a_file_that_changes_while_it_is_read() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    fs::write(folder.join("a.csv"), "A\n1\n2\n3\n4\n").unwrap();
    let mut source = fixture.open(SOURCE, CSV).unwrap();
    let mut position = source.read(&Position::default(), 2).await.unwrap().next;
    fs::write(folder.join("a.csv"), "A\n7\n8\n").unwrap();
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!(faults.iter().map(|fault| fault.code).collect::<Vec<_>>(), [FILE_CHANGED]);
    assert_eq!(rows, [json!({"A": "7"}), json!({"A": "8"})]);
}

/// Appends rows to a two-column file during one read, which must return none of them. Returns the number of rows added.
pub async fn read_while_it_grows(source: &mut dyn Source, path: &Path) -> usize {
    use std::io::Write as _;
    let (mut file, position) = (fs::OpenOptions::new().append(true).open(path).unwrap(), Position::default());
    let mut reading = source.read(&position, 100);
    for rows in 1..600 {
        file.write_all(format!("{rows},x\n").as_bytes()).unwrap();
        tokio::select! {
            // Even after a long pause of the machine, the file grows before the read continues.
            biased;
            () = tokio::time::sleep(Duration::from_millis(100)) => {}
            batch = &mut reading => {
                assert!(batch.unwrap().rows.is_empty(), "the half-written file was read");
                return rows;
            }
        }
    }
    panic!("the read blocked while the file was growing");
}

#[tokio::test]
async fn growing_file_is_not_read_until_it_settles() {
    let fixture = Fixture::new().await;
    let path = fixture.drop_folder().join("a.csv");
    fs::write(&path, "A,B\n").unwrap();
    let mut source = fixture.open("kind = 'file'\nsettle = '300ms'", CSV).unwrap();
    let rows = read_while_it_grows(&mut *source, &path).await;
    assert_eq!(drain(&mut *source, &mut Position::default()).await.0.len(), rows);
}

/// Otherwise a half-written amount of 1200 would be delivered as 12.
#[tokio::test]
async fn file_without_final_newline_waits_longer_and_keeps_its_order() {
    let fixture = Fixture::new().await;
    let put = |name: &str, text: &str| fs::write(fixture.drop_folder().join(name), text).unwrap();
    let (mut source, mut position) = (fixture.open("kind = 'file'\nsettle = '100ms'", CSV).unwrap(), Position::default());
    put("a.csv", "A\n12");
    let rest = async {
        tokio::time::sleep(Duration::from_millis(250)).await;
        put("a.csv", "A\n1200\n");
    };
    let ((), (mut rows, _)) = tokio::join!(biased; rest, drain(&mut *source, &mut position));
    put("b.csv", "A\n2");
    put("c.csv", "A\n3\n");
    rows.extend(drain(&mut *source, &mut position).await.0);
    assert_eq!(rows, ["1200", "2", "3"].map(|number| json!({ "A": number })));
    // On shutdown the source does not wait for the file, and reads neither it nor a later one.
    let (mut source, stop) = (fixture.open("kind = 'file'\nsettle = '500ms'", CSV).unwrap(), CancellationToken::new());
    source.stop_with(&stop);
    stop.cancel();
    put("d.csv", "A\n4");
    put("e.csv", "A\n5\n");
    assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    assert_eq!(names(&fixture.drop_folder()), ["d.csv", "e.csv"]);
}

/// A writer that the hub cannot detect pauses for longer than `settle`, and continues after its file was read and archived.
#[tokio::test]
async fn rows_appended_to_an_archived_file_are_read() {
    use std::io::Write as _;
    for restarted in [false, true] {
        let fixture = Fixture::new().await;
        let folder = fixture.drop_folder();
        fs::write(folder.join("a.csv"), "A\n1\n2\n").unwrap();
        let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
        assert_eq!(drain(&mut *source, &mut position).await.0.len(), 2);
        assert_eq!(names(&folder.join(".done")), ["a.csv"]);
        fs::OpenOptions::new().append(true).open(folder.join(".done/a.csv")).unwrap().write_all(b"3\n4\n").unwrap();
        if restarted {
            source = fixture.open(SOURCE, CSV).unwrap();
        }
        let rows = drain(&mut *source, &mut position).await.0;
        assert_eq!(rows, ["1", "2", "3", "4"].map(|number| json!({ "A": number })), "restarted: {restarted}");
        assert_eq!((names(&folder), names(&folder.join(".done"))), (vec![], vec!["a.csv".to_owned()]));
        assert_eq!(drain(&mut *source, &mut position).await.0.len(), 0);
    }
}

/// Copying the archive changes file metadata, which must not count as growth.
#[tokio::test]
async fn copied_archive_is_not_read_again() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    for version in 1..=3 {
        fs::write(folder.join("a.csv"), format!("A\n{version}\n")).unwrap();
        assert_eq!(drain(&mut *source, &mut position).await.0.len(), 1);
    }
    for file in names(&folder.join(".done")).iter().map(|name| folder.join(".done").join(name)) {
        fs::write(&file, fs::read(&file).unwrap()).unwrap();
    }
    assert_eq!(drain(&mut *fixture.open(SOURCE, CSV).unwrap(), &mut position).await.0, [Value::Null; 0]);
    assert_eq!(names(&folder.join(".done")).len(), 3);
}

#[tokio::test]
async fn reads_a_file_with_a_gbk_name() {
    use std::os::unix::ffi::OsStrExt;
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    fs::write(folder.join(std::ffi::OsStr::from_bytes(b"\xb3\xa4\xb4\xba.csv")), "A\n1\n").unwrap();
    assert_eq!(drain(&mut *fixture.open(SOURCE, CSV).unwrap(), &mut Position::default()).await.0, [json!({ "A": "1" })]);
    assert_eq!(names(&folder.join(".done")), ["长春.csv"]);
}

/// With the same origins, reconciliation would count its first rows twice and the router once.
#[tokio::test]
async fn interrupted_file_resubmitted_after_another_gets_new_origins() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    let whole = "A\n1\n2\n3\n";
    fs::write(folder.join("a.csv"), whole).unwrap();
    let mut source = fixture.open(SOURCE, CSV).unwrap();
    let mut first = source.read(&Position::default(), 1).await.unwrap();
    fs::remove_file(folder.join("a.csv")).unwrap();
    fs::write(folder.join("b.csv"), "A\n9\n").unwrap();
    let (rows, faults) = drain(&mut *source, &mut first.next).await;
    assert_eq!((rows.len(), faults.len()), (1, 1));
    fs::write(folder.join("a.csv"), whole).unwrap();
    let again = source.read(&first.next, 1).await.unwrap();
    assert!(again.rows[0].data == first.rows[0].data && again.rows[0].origin != first.rows[0].origin);
}

#[tokio::test]
async fn symlinks_are_never_followed() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    let secret = fixture.folder.path().join("secret.csv");
    fs::write(&secret, "A\nsecret\n").unwrap();
    std::os::unix::fs::symlink(&secret, folder.join("a.csv")).unwrap();
    fs::create_dir(folder.join("b.csv")).unwrap();
    let mut source = fixture.open(SOURCE, CSV).unwrap();
    let (rows, faults) = drain(&mut *source, &mut Position::default()).await;
    assert!(rows.is_empty() && faults.is_empty());
    assert!(secret.exists());
}

#[tokio::test]
async fn batch_size_is_bounded_for_very_large_rows() {
    let fixture = Fixture::new().await;
    let line = format!("{{\"a\":\"{}\"}}\n", "x".repeat(1_000_000));
    fs::write(fixture.drop_folder().join("a.ndjson"), line.repeat(40)).unwrap();
    let mut source = fixture.open(SOURCE, "files = '*.ndjson'\nformat = 'ndjson'").unwrap();
    let batch = source.read(&Position::default(), 512).await.unwrap();
    assert!(batch.more && batch.rows.len() < 20, "{}", batch.rows.len());
}

/// A workbook with one sheet per object.
fn workbook(first: &[&str], second_header: &str) -> Vec<u8> {
    use simulate::write::xlsx::{Cell, Sheet, bytes};
    let mut sheets = [Sheet::new("一", &["标题"], &["A"]), Sheet::new("二", &[], &[second_header])];
    for text in first {
        sheets[0].push(vec![Cell::text(*text)]);
    }
    sheets[1].push(vec![Cell::text("x")]);
    bytes(&sheets).unwrap()
}

fn two_sheets(fixture: &Fixture) -> sources::Sources {
    let object = |name: &str, sheet: u8, column: &str| ObjectOptions {
        name: name.to_owned(),
        key: Vec::new(),
        options: format!("files = '*.xlsx'\nformat = 'xlsx'\nsheet = {sheet}\ncolumns = ['{column}']").parse().unwrap(),
    };
    sources::open(
        &System::from("sample"),
        &SOURCE.parse().unwrap(),
        &[object("ONE", 1, "A"), object("TWO", 2, "B")],
        &fixture.context,
    )
    .unwrap()
}

#[tokio::test]
async fn workbook_is_archived_after_all_its_sheets_are_read() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    fs::write(folder.join("a.xlsx"), workbook(&["1", "2"], "B")).unwrap();
    fs::write(folder.join("b.xlsx"), workbook(&["3"], "B")).unwrap();
    let mut sources = two_sheets(&fixture);
    let (mut one, mut two) = (Position::default(), Position::default());
    assert_eq!(drain(&mut *sources[0].1, &mut one).await.0, [json!({"A": "1"}), json!({"A": "2"}), json!({"A": "3"})]);
    assert_eq!(names(&folder), ["a.xlsx", "b.xlsx"]);
    // While the other object has not read the workbook, neither this process nor the next reads it twice.
    assert!(drain(&mut *sources[0].1, &mut one).await.0.is_empty());
    assert!(drain(&mut *two_sheets(&fixture)[0].1, &mut one).await.0.is_empty());
    assert_eq!(drain(&mut *sources[1].1, &mut two).await.0, [json!({"B": "x"}), json!({"B": "x"})]);
    assert!(names(&folder).is_empty());
    assert_eq!(names(&folder.join(".done")), ["a.xlsx", "b.xlsx"]);
    // If one object rejects the workbook, it is quarantined for all, so that it is corrected as a whole.
    fs::write(folder.join("c.xlsx"), workbook(&["4"], "C")).unwrap();
    assert_eq!(drain(&mut *sources[0].1, &mut one).await.0.len(), 1);
    let (rows, faults) = drain(&mut *sources[1].1, &mut two).await;
    assert_eq!((rows.len(), faults[0].code), (0, formats::xlsx::HEADER));
    assert_eq!(names(&folder.join(".quarantine")), ["c.xlsx", "c.xlsx.fault.json"]);
}

#[tokio::test]
async fn renamed_xml_row_element_is_a_bad_row() {
    let fixture = Fixture::new().await;
    fs::write(fixture.drop_folder().join("a.xml"), "<list><row a='1'/><row a='2'/></list>").unwrap();
    let mut source = fixture.open(SOURCE, "files = '*.xml'\nformat = 'xml'\nrows = 'list/item'").unwrap();
    let (_, faults) = drain(&mut *source, &mut Position::default()).await;
    assert_eq!(faults.iter().map(|fault| fault.code.to_string()).collect::<Vec<_>>(), ["CH-3456"]);
}

#[tokio::test]
async fn records_sheets_that_no_object_reads() {
    use simulate::write::xlsx::{Cell, Sheet, bytes};
    let fixture = Fixture::new().await;
    // The next workbook of the same list clears the record. A workbook of another county does not.
    for (file, count) in [("a_1.xlsx", 2), ("a_2.xlsx", 1), ("b_1.xlsx", 2), ("c_1.xlsx", 1)] {
        let sheets = ["一", "二"].map(|name| {
            let mut sheet = Sheet::new(name, &[], &["A", "B"]);
            sheet.push(vec![Cell::text(file), Cell::text("x")]);
            sheet
        });
        fs::write(fixture.drop_folder().join(file), bytes(&sheets[..count]).unwrap()).unwrap();
    }
    let mut source = fixture.open(SOURCE, "files = '*.xlsx'\nformat = 'xlsx'\ncolumns = ['A']").unwrap();
    assert_eq!(drain(&mut *source, &mut Position::default()).await.0.len(), 4);
    let sql = "SELECT columns FROM source_columns WHERE object LIKE '%/sheets%'";
    let recorded = fixture.context.store.read(sql, &[]).await.unwrap();
    assert_eq!(
        recorded.iter().map(|row| row.text(0)).collect::<Vec<_>>(),
        [r#"["2"]"#],
        "doctor and the console report the sheet"
    );
}

#[tokio::test]
async fn zip_members_are_read_in_order_and_resumed_midway() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    let archive = crate::support::pack(&[("二.csv", b"A\n3\n4\n"), ("一.csv", b"A\n1\n2\n"), ("三.csv", b"B\n1\n")]);
    fs::write(folder.join("a.zip"), archive).unwrap();
    let options = "archive = '*.zip'\nfiles = '*.csv'\nformat = 'csv'\nencoding = 'UTF-8'\ncolumns = ['A']";
    let mut position = Position::default();
    let mut seen = Vec::new();
    // Reopen the source after every row.
    for _ in 0..20 {
        let batch = fixture.open(SOURCE, options).unwrap().read(&position, 1).await.unwrap();
        position = batch.next.clone();
        seen.extend(batch.rows.iter().map(|row| format!("{}={}", row.file, row.data["A"].as_str().unwrap())));
        seen.extend(batch.bad.iter().map(|bad| bad.faults[0].to_string()).map(|text| text.split(' ').nth(1).unwrap().to_owned()));
        if !batch.more {
            break;
        }
    }
    assert_eq!(seen, ["a.zip/一.csv=1", "a.zip/一.csv=2", "a.zip/三.csv:1", "a.zip/二.csv=3", "a.zip/二.csv=4"]);
    assert_eq!(names(&folder.join(".done")), ["a.zip"]);
}

#[tokio::test]
async fn dbf_table_is_read_and_archived_with_its_memo_file() {
    use formats::dbf::memo;
    use simulate::write::dbf::{CodePage, Field, Memos, Table};
    const FIELDS: [Field; 1] = [Field { name: "BZ", kind: b'M', length: 10, decimals: 0 }];
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    let (mut table, mut memos) = (Table::new(&FIELDS), Memos::default());
    table.push(&[memos.push("备注")], false);
    let bytes = table.bytes(time::macros::date!(2017 - 07 - 03), CodePage::Gbk);
    let options = "files = 'TK*.DBF'\nformat = 'dbf'\nmemo = 'fpt'";
    let (mut source, mut position) = (fixture.open(SOURCE, options).unwrap(), Position::default());
    fs::write(folder.join("TK1.DBF"), &bytes).unwrap();
    let (rows, faults) = drain(&mut *source, &mut position).await;
    assert_eq!((rows.len(), faults[0].code), (0, memo::MISSING));
    fs::write(folder.join("tk1.fpt"), memos.bytes()).unwrap();
    fs::rename(folder.join(".quarantine/TK1.DBF"), folder.join("TK1.DBF")).unwrap();
    assert_eq!(drain(&mut *source, &mut position).await.0, [json!({"BZ": "备注"})]);
    assert_eq!(names(&folder.join(".done")), ["TK1.DBF", "tk1.fpt"]);
    assert!(names(&folder).is_empty());
}
