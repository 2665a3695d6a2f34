//! The console in a real browser. The cases are in `tests/browser/suite.py`. `make interop NAME=browser` runs a longer version.

use crate::support::program::{CommandOutput, PROGRAM};

#[test]
fn the_console_works_in_a_browser() {
    let mut command = std::process::Command::new("scripts/interop/browser.sh");
    command.current_dir(env!("CARGO_MANIFEST_DIR")).env("CIVILHUB_BIN", PROGRAM).env_remove("CIVILHUB_MILLION");
    let done: CommandOutput = command.output().unwrap().into();
    assert_eq!(done.code, Some(0), "{}\n{}", done.stdout, done.stderr);
    assert!(done.stdout.contains("ok nothing from elsewhere"), "{}", done.stdout);
}
