//! Files whose content equals that of an earlier file: when they are duplicates, and when they are a change back.

use std::io::Write as _;

use sources::{RereadScope, file::AMBIGUOUS_DUPLICATE};

use super::{
    file::{CSV, SOURCE, names},
    *,
};

fn put(fixture: &Fixture, files: &[(&str, u8)]) {
    for (name, value) in files {
        fs::write(fixture.drop_folder().join(format!("{name}.csv")), format!("A\n{value}\n")).unwrap();
    }
}

/// Returns the values of the rows followed by the error codes.
async fn read(source: &mut dyn Source, position: &mut Position) -> String {
    let (rows, faults) = drain(source, position).await;
    let values = rows.iter().map(|row| row["A"].as_str().unwrap().to_owned());
    values.chain(faults.iter().map(|fault| fault.code.to_string())).collect()
}

async fn reread(fixture: &Fixture, file: Option<&str>) -> String {
    reread_with(fixture, CSV, file).await
}

async fn reread_with(fixture: &Fixture, options: &str, file: Option<&str>) -> String {
    read(&mut *open_for_reread(fixture, options, file), &mut Position::default()).await
}

fn open_for_reread(fixture: &Fixture, options: &str, file: Option<&str>) -> Box<dyn Source> {
    let object = ObjectOptions { name: "OBJ".to_owned(), key: Vec::new(), options: options.parse().unwrap() };
    let scope = RereadScope { file: file.map(str::to_owned), ..RereadScope::default() };
    let sources =
        sources::open_for_reread(&System::from("sample"), &SOURCE.parse().unwrap(), &[object], &fixture.context, &scope);
    sources.unwrap().remove(0).1
}

/// One failed scan of the archive must not end the watch over archived files.
#[tokio::test]
async fn appended_rows_are_read_after_an_archive_error() {
    let fixture = Fixture::new().await;
    let (done, moved) = (fixture.drop_folder().join(".done"), fixture.drop_folder().join(".moved"));
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    fs::write(fixture.drop_folder().join("a.csv"), "A\n1\n").unwrap();
    assert_eq!(read(&mut *source, &mut position).await, "1");
    fs::rename(&done, &moved).unwrap();
    std::os::unix::fs::symlink(&moved, &done).unwrap();
    // Only root can change the owner of a link.
    let is_foreign = std::os::unix::fs::lchown(&done, Some(65_533), None).is_ok();
    assert_eq!(source.read(&position, 3).await.is_err(), is_foreign);
    fs::remove_file(&done).unwrap();
    fs::rename(&moved, &done).unwrap();
    assert_eq!(read(&mut *source, &mut position).await, "");
    fs::OpenOptions::new().append(true).open(done.join("a.csv")).unwrap().write_all(b"2\n").unwrap();
    assert_eq!(read(&mut *source, &mut position).await, "12");
}

/// After a restore, a file must be read before its correction.
#[tokio::test]
async fn unknown_archived_files_of_one_name_are_requeued_in_order() {
    let fixture = Fixture::new().await;
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    let done = fixture.drop_folder().join(".done");
    fs::create_dir_all(&done).unwrap();
    assert_eq!(read(&mut *source, &mut position).await, "");
    fs::write(done.join("l20170703.csv"), "A\n1\n").unwrap();
    fs::write(done.join("l20170703.csv.0123456789abcdef"), "A\n2\n").unwrap();
    let waiting = open_for_reread(&fixture, CSV, None).read(&Position::default(), 3).await.unwrap().next;
    assert!(open_for_reread(&fixture, CSV, None).read(&waiting, 3).await.is_err());
    assert_eq!(read(&mut *source, &mut position).await, "1");
    assert_eq!(reread(&fixture, None).await, "1");
    assert_eq!(read(&mut *source, &mut position).await, "2");
}

/// Otherwise the reread would never end and would block later rereads of its system.
#[tokio::test]
async fn reread_times_out_if_the_file_name_stays_occupied() {
    let fixture = Fixture::new().await;
    let done = fixture.drop_folder().join(".done");
    fs::create_dir_all(&done).unwrap();
    fs::write(done.join("l.csv"), "A\n1\n").unwrap();
    fs::create_dir(fixture.drop_folder().join("l.csv")).unwrap();
    let mut source = open_for_reread(&fixture, CSV, None);
    let mut position = source.read(&Position::default(), 3).await.unwrap().next;
    assert!(source.read(&position, 3).await.is_err());
    // Expire the wait.
    position.0["waits"][1] = 0.into();
    let batch = source.read(&position, 3).await.unwrap();
    assert_eq!(batch.skipped_file.as_deref(), Some("l.csv"));
    assert!(!source.read(&batch.next, 3).await.unwrap().more);
}

#[tokio::test]
async fn same_content_is_read_for_a_later_day_but_not_as_a_copy() {
    let fixture = Fixture::new().await;
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    put(&fixture, &[("l20170703", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, "1");
    // The intermediate file is in the same batch and is not recorded yet.
    put(&fixture, &[("l20170704", 2), ("l20170705", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, "21");
    put(&fixture, &[("l20170703", 1), ("l20170704", 2), ("l20170704 (1)", 2), ("l20170705", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, "");
    let values = reread(&fixture, None).await;
    assert!(values.ends_with('1'), "a late copy was read last: {values}");
    // An archived file as an earlier release left it.
    fs::write(fixture.drop_folder().join(".done/l20170706.csv"), "A\n2\n").unwrap();
    reread(&fixture, None).await;
    assert_eq!(read(&mut *source, &mut position).await, "2");
}

/// The newest file must not be treated as the first of its name and be read before the file that it corrects.
#[tokio::test]
async fn file_reusing_a_removed_name_keeps_its_order() {
    let fixture = Fixture::new().await;
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    for value in 1..=3 {
        if value == 3 {
            fs::remove_file(fixture.drop_folder().join(".done/l.csv")).unwrap();
        }
        put(&fixture, &[("l", value)]);
        assert_eq!(read(&mut *source, &mut position).await, value.to_string());
    }
    assert_eq!(reread(&fixture, None).await, "23");
}

/// File 10 comes after file 9, and a correction comes after its original.
#[tokio::test]
async fn waiting_files_are_read_in_numeric_order() {
    let fixture = Fixture::new().await;
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    put(&fixture, &[("l_9", 1), ("l_10", 2), ("l_11", 3), ("l_11 (1)", 4)]);
    assert_eq!(read(&mut *source, &mut position).await, "1234");
    assert_eq!(reread(&fixture, None).await, "1234");
}

#[tokio::test]
async fn undated_duplicate_is_quarantined_for_a_decision() {
    let fixture = Fixture::new().await;
    let (mut source, mut position) = (fixture.open(SOURCE, CSV).unwrap(), Position::default());
    put(&fixture, &[("l1", 1), ("l2", 2), ("l3", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, format!("12{AMBIGUOUS_DUPLICATE}"));
    assert_eq!(reread(&fixture, None).await, "12");
    assert_eq!(names(&fixture.drop_folder().join(".quarantine")), ["l3.csv", "l3.csv.fault.json"]);
    assert_eq!(reread(&fixture, Some("l3.csv")).await, "");
    assert_eq!(read(&mut *source, &mut position).await, "1");
    // The decision applies only to that file.
    put(&fixture, &[("l4", 4), ("l5", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, format!("4{AMBIGUOUS_DUPLICATE}"));
}

#[tokio::test]
async fn unchanged_file_is_skipped_without_quarantine() {
    let fixture = Fixture::new().await;
    let options = format!("{CSV}\nfull = 'full*'");
    let (mut source, mut position) = (fixture.open(SOURCE, &options).unwrap(), Position::default());
    let with_deltas = [("full", 1, "1"), ("delta", 2, "2"), ("full", 1, ""), ("full2", 1, ""), ("delta", 2, "")];
    let after_mistyped_date = [("full20990703", 3, "3"), ("full20170704", 4, "4"), ("full20170705", 4, "")];
    for (name, value, expected) in with_deltas.into_iter().chain(after_mistyped_date) {
        put(&fixture, &[(name, value)]);
        assert_eq!(read(&mut *source, &mut position).await, expected, "{name}");
    }
}

/// If the mapping reads the file name, the same list is a change in the next month. Full files of different counties must not
/// delete each other's keys.
#[tokio::test]
async fn full_file_name_counts_only_if_no_other_file_adds_keys() {
    let alone = [("full201706", 1, "1"), ("full201707", 1, "1")];
    let counties = [("220102_201706", 1, "1"), ("220103_201706", 2, "2"), ("220102_201707", 1, ""), ("220103_201707", 2, "")];
    let stale = [("full201706", 1, "1"), ("delta20170602", 2, "2"), ("full201707", 1, "")];
    for (loads, files) in [("load = 'full'", &alone[..]), ("load = 'full'", &counties[..]), ("full = 'full*'", &stale[..])] {
        let fixture = Fixture::new().await;
        let options = format!("{CSV}\nname_counts = true\n{loads}");
        let (mut source, mut position) = (fixture.open(SOURCE, &options).unwrap(), Position::default());
        for (name, value, expected) in files {
            put(&fixture, &[(*name, *value)]);
            assert_eq!(read(&mut *source, &mut position).await, *expected, "{name}");
        }
        let all: String = files.iter().map(|(_, _, expected)| *expected).collect();
        assert_eq!(reread_with(&fixture, &options, None).await, all, "{loads}");
        assert!(names(&fixture.drop_folder()).is_empty(), "{loads}");
    }
}

/// The first object must not archive the last file before the second object has read it.
#[tokio::test]
async fn reverted_content_is_read_by_every_object() {
    let fixture = Fixture::new().await;
    let object = |name: &str| ObjectOptions { name: name.to_owned(), key: Vec::new(), options: CSV.parse().unwrap() };
    let sources = sources::open(&System::from("sample"), &SOURCE.parse().unwrap(), &[object("A"), object("B")], &fixture.context);
    let mut sources: Vec<_> = sources.unwrap().into_iter().map(|(_, source)| (source, Position::default())).collect();
    let reverted = [(vec![("l20170703", 1)], "1"), (vec![("l20170704", 2), ("l20170705", 1)], "21")];
    // The name of a duplicate is remembered, so a late file of the previous day does not override it.
    let late = [(vec![("l20170707", 1)], ""), (vec![("l20170706", 2)], ""), (vec![("l20170708", 2)], "2")];
    for (files, expected) in reverted.into_iter().chain(late) {
        put(&fixture, &files);
        for (source, position) in &mut sources {
            assert_eq!(read(&mut **source, position).await, expected);
        }
    }
    assert!(names(&fixture.drop_folder()).is_empty());
}
