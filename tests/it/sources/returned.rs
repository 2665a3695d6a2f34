//! A list that is again as it was, under another name: it was taken for a repeat, and the hub stayed at the list between.

use std::io::Write as _;

use sources::{RereadScope, file::AMBIGUOUS_DUPLICATE};

use super::{
    file::{CSV, SOURCE, names},
    *,
};

fn put(place: &Place, files: &[(&str, u8)]) {
    for (name, value) in files {
        fs::write(place.drop_folder().join(format!("{name}.csv")), format!("A\n{value}\n")).unwrap();
    }
}

/// The values of the rows, and the codes of the faults.
async fn read(source: &mut dyn Source, position: &mut Position) -> String {
    let (rows, faults) = drain(source, position).await;
    let values = rows.iter().map(|row| row["A"].as_str().unwrap().to_owned());
    values.chain(faults.iter().map(|fault| fault.code.to_string())).collect()
}

async fn reread(place: &Place, file: Option<&str>) -> String {
    reread_of(place, CSV, file).await
}

async fn reread_of(place: &Place, options: &str, file: Option<&str>) -> String {
    read(&mut *again_of(place, options, file), &mut Position::default()).await
}

fn again_of(place: &Place, options: &str, file: Option<&str>) -> Box<dyn Source> {
    let object = ObjectOptions { name: "OBJ".to_owned(), key: Vec::new(), options: options.parse().unwrap() };
    let asked = RereadScope { file: file.map(str::to_owned), ..RereadScope::default() };
    let sources = sources::open_for_reread(&System::from("sample"), &SOURCE.parse().unwrap(), &[object], &place.context, &asked);
    sources.unwrap().remove(0).1
}

/// One look that failed ended the watch over all files that had been put away.
#[tokio::test]
async fn a_slow_writer_is_heard_after_a_fault_of_the_archive() {
    let place = Place::new().await;
    let (done, moved) = (place.drop_folder().join(".done"), place.drop_folder().join(".moved"));
    let (mut source, mut position) = (place.open(SOURCE, CSV).unwrap(), Position::default());
    fs::write(place.drop_folder().join("a.csv"), "A\n1\n").unwrap();
    assert_eq!(read(&mut *source, &mut position).await, "1");
    fs::rename(&done, &moved).unwrap();
    std::os::unix::fs::symlink(&moved, &done).unwrap();
    // Only root can give a link away.
    let is_foreign = std::os::unix::fs::lchown(&done, Some(65_533), None).is_ok();
    assert_eq!(source.read(&position, 3).await.is_err(), is_foreign);
    fs::remove_file(&done).unwrap();
    fs::rename(&moved, &done).unwrap();
    assert_eq!(read(&mut *source, &mut position).await, "");
    fs::OpenOptions::new().append(true).open(done.join("a.csv")).unwrap().write_all(b"2\n").unwrap();
    assert_eq!(read(&mut *source, &mut position).await, "12");
}

/// After a restore the correction was read where it lay, and the file that it had corrected after it.
#[tokio::test]
async fn unknown_files_of_one_name_go_back_one_after_the_other() {
    let place = Place::new().await;
    let (mut source, mut position) = (place.open(SOURCE, CSV).unwrap(), Position::default());
    let done = place.drop_folder().join(".done");
    fs::create_dir_all(&done).unwrap();
    assert_eq!(read(&mut *source, &mut position).await, "");
    fs::write(done.join("l20170703.csv"), "A\n1\n").unwrap();
    fs::write(done.join("l20170703.csv.0123456789abcdef"), "A\n2\n").unwrap();
    let waiting = again_of(&place, CSV, None).read(&Position::default(), 3).await.unwrap().next;
    assert!(again_of(&place, CSV, None).read(&waiting, 3).await.is_err());
    assert_eq!(read(&mut *source, &mut position).await, "1");
    assert_eq!(reread(&place, None).await, "1");
    assert_eq!(read(&mut *source, &mut position).await, "2");
}

/// The reading never ended, and no later one of its system began.
#[tokio::test]
async fn a_name_that_stays_taken_is_not_waited_for_for_ever() {
    let place = Place::new().await;
    let done = place.drop_folder().join(".done");
    fs::create_dir_all(&done).unwrap();
    fs::write(done.join("l.csv"), "A\n1\n").unwrap();
    fs::create_dir(place.drop_folder().join("l.csv")).unwrap();
    let mut again = again_of(&place, CSV, None);
    let mut position = again.read(&Position::default(), 3).await.unwrap().next;
    assert!(again.read(&position, 3).await.is_err());
    // Its time is up.
    position.0["waits"][1] = 0.into();
    let batch = again.read(&position, 3).await.unwrap();
    assert_eq!(batch.unread.as_deref(), Some("l.csv"));
    assert!(!again.read(&batch.next, 3).await.unwrap().more);
}

#[tokio::test]
async fn a_later_day_is_news_and_a_copy_is_none() {
    let place = Place::new().await;
    let (mut source, mut position) = (place.open(SOURCE, CSV).unwrap(), Position::default());
    put(&place, &[("l20170703", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, "1");
    // The file between is in the same batch, and not noted yet.
    put(&place, &[("l20170704", 2), ("l20170705", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, "21");
    put(&place, &[("l20170703", 1), ("l20170704", 2), ("l20170704 (1)", 2), ("l20170705", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, "");
    let again = reread(&place, None).await;
    assert!(again.ends_with('1'), "a late copy had the last word: {again}");
    // As an earlier version left it.
    fs::write(place.drop_folder().join(".done/l20170706.csv"), "A\n2\n").unwrap();
    reread(&place, None).await;
    assert_eq!(read(&mut *source, &mut position).await, "2");
}

/// The newest file was taken for the first of its name, and the one that it had corrected had the last word.
#[tokio::test]
async fn a_file_that_has_the_name_of_a_removed_one_keeps_its_turn() {
    let place = Place::new().await;
    let (mut source, mut position) = (place.open(SOURCE, CSV).unwrap(), Position::default());
    for value in 1..=3 {
        if value == 3 {
            fs::remove_file(place.drop_folder().join(".done/l.csv")).unwrap();
        }
        put(&place, &[("l", value)]);
        assert_eq!(read(&mut *source, &mut position).await, value.to_string());
    }
    assert_eq!(reread(&place, None).await, "23");
}

/// The ninth file of a day had the last word, and so had a file before its correction.
#[tokio::test]
async fn waiting_files_are_read_by_their_counters() {
    let place = Place::new().await;
    let (mut source, mut position) = (place.open(SOURCE, CSV).unwrap(), Position::default());
    put(&place, &[("l_9", 1), ("l_10", 2), ("l_11", 3), ("l_11 (1)", 4)]);
    assert_eq!(read(&mut *source, &mut position).await, "1234");
    assert_eq!(reread(&place, None).await, "1234");
}

#[tokio::test]
async fn without_a_day_somebody_decides() {
    let place = Place::new().await;
    let (mut source, mut position) = (place.open(SOURCE, CSV).unwrap(), Position::default());
    put(&place, &[("l1", 1), ("l2", 2), ("l3", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, format!("12{AMBIGUOUS_DUPLICATE}"));
    assert_eq!(reread(&place, None).await, "12");
    assert_eq!(names(&place.drop_folder().join(".quarantine")), ["l3.csv", "l3.csv.fault.json"]);
    assert_eq!(reread(&place, Some("l3.csv")).await, "");
    assert_eq!(read(&mut *source, &mut position).await, "1");
    // The decision was about that file alone.
    put(&place, &[("l4", 4), ("l5", 1)]);
    assert_eq!(read(&mut *source, &mut position).await, format!("4{AMBIGUOUS_DUPLICATE}"));
}

/// Each of these went into the quarantine, night after night.
#[tokio::test]
async fn an_unchanged_file_is_quiet() {
    let place = Place::new().await;
    let options = format!("{CSV}\nfull = 'full*'");
    let (mut source, mut position) = (place.open(SOURCE, &options).unwrap(), Position::default());
    let beside_deltas = [("full", 1, "1"), ("delta", 2, "2"), ("full", 1, ""), ("full2", 1, ""), ("delta", 2, "")];
    let behind_a_slip = [("full20990703", 3, "3"), ("full20170704", 4, "4"), ("full20170705", 4, "")];
    for (name, value, expected) in beside_deltas.into_iter().chain(behind_a_slip) {
        put(&place, &[(name, value)]);
        assert_eq!(read(&mut *source, &mut position).await, expected, "{name}");
    }
}

/// Where the program reads the name, a month's list is news in the next one. The full files of counties deleted each other's keys.
#[tokio::test]
async fn the_name_of_a_full_file_counts_where_nothing_else_brings_keys() {
    let alone = [("full201706", 1, "1"), ("full201707", 1, "1")];
    let counties = [("220102_201706", 1, "1"), ("220103_201706", 2, "2"), ("220102_201707", 1, ""), ("220103_201707", 2, "")];
    let stale = [("full201706", 1, "1"), ("delta20170602", 2, "2"), ("full201707", 1, "")];
    for (loads, files) in [("load = 'full'", &alone[..]), ("load = 'full'", &counties[..]), ("full = 'full*'", &stale[..])] {
        let place = Place::new().await;
        let options = format!("{CSV}\nname_counts = true\n{loads}");
        let (mut source, mut position) = (place.open(SOURCE, &options).unwrap(), Position::default());
        for (name, value, expected) in files {
            put(&place, &[(*name, *value)]);
            assert_eq!(read(&mut *source, &mut position).await, *expected, "{name}");
        }
        let all: String = files.iter().map(|(_, _, expected)| *expected).collect();
        assert_eq!(reread_of(&place, &options, None).await, all, "{loads}");
        assert!(names(&place.drop_folder()).is_empty(), "{loads}");
    }
}

/// The first object put the last file away, and the second stayed at the list between.
#[tokio::test]
async fn a_list_is_back_for_every_object_that_reads_it() {
    let place = Place::new().await;
    let object = |name: &str| ObjectOptions { name: name.to_owned(), key: Vec::new(), options: CSV.parse().unwrap() };
    let sources = sources::open(&System::from("sample"), &SOURCE.parse().unwrap(), &[object("A"), object("B")], &place.context);
    let mut sources: Vec<_> = sources.unwrap().into_iter().map(|(_, source)| (source, Position::default())).collect();
    let back = [(vec![("l20170703", 1)], "1"), (vec![("l20170704", 2), ("l20170705", 1)], "21")];
    // The name of a repeat was forgotten, and a late list of the day before it had the last word.
    let late = [(vec![("l20170707", 1)], ""), (vec![("l20170706", 2)], ""), (vec![("l20170708", 2)], "2")];
    for (files, expected) in back.into_iter().chain(late) {
        put(&place, &files);
        for (source, position) in &mut sources {
            assert_eq!(read(&mut **source, position).await, expected);
        }
    }
    assert!(names(&place.drop_folder()).is_empty());
}
