//! The console in a real browser. The cases are in `tests/browser/suite.py`. `make interop NAME=browser` runs a longer version.

use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

use crate::support::{hub::Backends, program::PROGRAM};

const SCRIPT: &str = "scripts/interop/browser.sh";

#[test]
fn the_console_works_in_a_browser() {
    run_suite(&mut Command::new(SCRIPT));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_works_on_servers_with_several_processes() {
    let Backends::Servers { amqp, prefix, postgres } = Backends::servers().await else { unreachable!() };
    let bus = [("CIVILHUB__BUS__KIND", "rabbitmq"), ("CIVILHUB__BUS__URL", &amqp), ("CIVILHUB__BUS__PREFIX", &prefix)];
    run_suite(Command::new(SCRIPT).arg("--servers").envs(bus).env("CIVILHUB__STORE__URL", postgres));
}

fn run_suite(command: &mut Command) {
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
