//! Follows the demo tutorial in an empty folder.

use std::{fs, path::Path, process::Command};

use super::root;
use crate::support::program::{self, PROGRAM};

#[test]
fn demo_tutorial_works_as_written() {
    let page = fs::read_to_string(root().join("docs/demo.md")).unwrap();
    let commands = page.split("<!-- demo -->\n```sh\n").nth(1).unwrap().split("```").next().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let mut shell = Command::new("bash");
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("CIVILHUB")) {
        shell.env_remove(name);
    }
    let path = format!("{}:{}", Path::new(PROGRAM).parent().unwrap().display(), std::env::var("PATH").unwrap());
    shell.args(["-ec", commands]).current_dir(dir.path()).env("PATH", path).env("CIVILHUB__HTTP__LISTEN", "127.0.0.1:0");
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let data = dir.path().join("data/demo");
    let books = program::books(&data);
    assert!(books.len() >= 28 && books.values().all(|row| row["gap"] == 0), "{books:?}");
    assert!(!program::dead(&data).is_empty(), "the page promises rejected records");
}
