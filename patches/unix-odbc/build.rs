//! Builds the static library `odbc`, which `odbc-sys` links.

fn main() {
    println!("cargo::rerun-if-changed=loader.c");
    cc::Build::new().file("loader.c").compile("odbc");
}
