//! How the program is linked for daily work.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=src/build.rs");
    // Unoptimised, the program has 600,000 addresses that the loader would work out at every start, which is most of the time of
    // a short command. A release stays independent of its position.
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|found| found == value);
    if is("PROFILE", "debug") && is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu") {
        println!("cargo::rustc-link-arg=-no-pie");
    }
}
