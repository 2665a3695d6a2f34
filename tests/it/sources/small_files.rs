//! Small files share batches, but each is tracked and archived separately.

use super::{
    file::{CSV, SOURCE, names},
    *,
};

/// The fixed cost of ingesting a batch is shared by dozens of files.
#[tokio::test]
async fn small_files_share_a_batch() {
    let fixture = Fixture::new().await;
    let folder = fixture.drop_folder();
    for n in 100..300 {
        fs::write(folder.join(format!("{n}.csv")), format!("A\n{n}\n")).unwrap();
    }
    let (mut source, mut position, mut rows, mut reads) =
        (fixture.open(SOURCE, CSV).unwrap(), Position::default(), Vec::new(), 0);
    loop {
        let batch = source.read(&position, 2048).await.unwrap();
        position = batch.next;
        source.stored(&position).await.unwrap();
        rows.extend(batch.rows.into_iter().map(|row| (row.file, row.data.into_json()["A"].as_str().unwrap().to_owned())));
        reads += 1;
        if !batch.more {
            break;
        }
    }
    let expected: Vec<(String, String)> = (100..300).map(|n| (format!("{n}.csv"), n.to_string())).collect();
    assert_eq!(rows, expected);
    assert!(reads < 10, "{reads} reads for two hundred files");
    assert_eq!((names(&folder).len(), names(&folder.join(".done")).len()), (0, 200));
    let seen = fixture.context.store.read("SELECT COUNT(*), SUM(records), SUM(repeats) FROM file_seen", &[]).await.unwrap();
    assert_eq!((seen[0].int(0), seen[0].int(1), seen[0].int(2)), (200, 200, 0));
}

/// The files include a duplicate, a rejected file and one that needs its own batch. Crashes after each step in turn.
#[tokio::test]
async fn a_crash_at_any_step_loses_no_small_file() {
    for died_after in 0..14 {
        let fixture = Fixture::new().await;
        let folder = fixture.drop_folder();
        let files = [("a", "1"), ("b", "2"), ("c", "1"), ("d", "4\n5\n6\n7\n8\n9"), ("f", "10"), ("g", "11")];
        for (name, rows) in files {
            fs::write(folder.join(format!("{name}.csv")), format!("A\n{rows}\n")).unwrap();
        }
        fs::write(folder.join("e.csv"), "A,A\n1,2\n").unwrap();
        let (mut source, mut position, mut step) = (fixture.open(SOURCE, CSV).unwrap(), Position::default(), 0);
        let (mut rows, mut rejected) = (BTreeMap::new(), 0);
        for _ in 0..40 {
            let batch = source.read(&position, 4).await.unwrap();
            let origins: Vec<String> = batch.rows.iter().map(|row| row.origin.clone()).collect();
            rows.extend(origins.into_iter().zip(batch.rows.into_iter().map(|row| row.data.into_json()["A"].to_string())));
            rejected += batch.bad.len();
            // The steps are: ingest the rows, store the position, archive the files.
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
            if !batch.more {
                break;
            }
        }
        let mut values: Vec<String> = rows.into_values().map(|value| value.replace('"', "")).collect();
        values.sort_by_key(|value| value.parse::<u32>().unwrap());
        assert_eq!(values, ["1", "2", "4", "5", "6", "7", "8", "9", "10", "11"], "died after step {died_after}");
        assert!((1..=2).contains(&rejected), "died after step {died_after}: {rejected}");
        assert_eq!(names(&folder), Vec::<String>::new(), "died after step {died_after}");
        assert_eq!(names(&folder.join(".quarantine")), ["e.csv", "e.csv.fault.json"]);
        assert_eq!(names(&folder.join(".done")), ["a.csv", "b.csv", "c.csv", "d.csv", "f.csv", "g.csv"]);
    }
}
