//! The console in a real browser. The cases are in `tests/browser/suite.py`. `make interop NAME=browser` runs a longer version.

use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

use crate::support::program::PROGRAM;

#[test]
fn the_console_works_in_a_browser() {
    let mut command = Command::new("scripts/interop/browser.sh");
    command.current_dir(env!("CARGO_MANIFEST_DIR")).env("CIVILHUB_BIN", PROGRAM).env_remove("CIVILHUB_MILLION");
    let mut suite = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut has_finished = false;
    // Print each line at once, so that a timeout shows how far the cases got.
    for line in BufReader::new(suite.stdout.take().unwrap()).lines().map(Result::unwrap) {
        println!("{line}");
        has_finished |= line.starts_with("ok nothing from elsewhere");
    }
    assert!(suite.wait().unwrap().success() && has_finished, "a case failed, see its output");
}
