//! `identity match` writes over nothing that it reads or has just written.

use crate::support::program::{Done, command};

#[test]
fn no_result_is_written_over_the_file_behind_standard_input() {
    let (file, record) = (tempfile::NamedTempFile::new().unwrap(), r#"{"record_id":"1","name":"赵强"}"#);
    std::fs::write(file.path(), record).unwrap();
    let mut linking = command(&["identity", "match", "--input", "-", "--output"]);
    let done = Done::from(linking.arg(file.path()).stdin(file.reopen().unwrap()).output().unwrap());
    assert!(done.stderr.contains("CH-5406"));
    assert_eq!(std::fs::read_to_string(file.path()).unwrap(), record);
}

/// The questions took the place of the result, and the command ended with 0.
#[test]
fn no_result_is_written_over_another() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("in"), r#"{"record_id":"1","name":"赵强"}"#).unwrap();
    for (output, review, is_refused) in [
        ("a", "./a", true),
        ("a", "a.explain.ndjson", true),
        ("a", "b", false),
        // Now they are there.
        ("a", "./a", true),
        ("-", "-", false),
    ] {
        let arguments = ["identity", "match", "--explain", "--input", "in", "--output", output, "--review", review];
        let done = Done::from(command(&arguments).current_dir(folder.path()).output().unwrap());
        assert_eq!((done.code == Some(0), done.stderr.contains("CH-5406")), (!is_refused, is_refused), "{output} {review}");
    }
}
