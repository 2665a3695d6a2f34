//! A hub that starts while the lake's share is not mounted.

use std::fs;

use crate::support::program::{self, CommandOutput};

#[test]
fn no_tables_are_created_under_a_bare_mount_point() {
    let dir = tempfile::tempdir().unwrap();
    let (lake, share) = (dir.path().join("lake"), dir.path().join("share"));
    fs::create_dir_all(dir.path().join("config/partners")).unwrap();
    fs::copy("config/partners/bigdata-platform.toml", dir.path().join("config/partners/bigdata-platform.toml")).unwrap();
    let settings = "[hub]\nsystems = ['funeral']\n[lake]\nurl = 'lake'\n[http]\nlisten = '127.0.0.1:0'\n";
    fs::write(dir.path().join("civilhub.toml"), settings).unwrap();
    let run =
        |arguments: &[&str]| -> CommandOutput { program::command(arguments).current_dir(dir.path()).output().unwrap().into() };
    let serves = || {
        let done = run(&["serve", "--once"]);
        assert_eq!(done.code, Some(0), "{}", done.stderr);
    };
    serves();

    fs::rename(&lake, &share).unwrap();
    fs::create_dir(&lake).unwrap();
    let refused = run(&["serve", "--once"]);
    assert!(refused.code == Some(1) && refused.stderr.contains("CH-6306"), "{}", refused.stderr);
    assert!(run(&["doctor", "-o", "json"]).stdout.contains("CH-6306"));
    assert_eq!(fs::read_dir(&lake).unwrap().count(), 0);

    fs::rename(&share, &lake).unwrap();
    serves();

    // The operator has lost the lake and starts a new one on purpose.
    fs::remove_dir_all(&lake).unwrap();
    fs::create_dir(&lake).unwrap();
    fs::write(lake.join(".civilhub"), "").unwrap();
    serves();
    assert!(lake.join("person/_delta_log").is_dir());
}
