//! The shipped partners, with agreements that hold on whatever day the tests run.

use std::{
    fs,
    path::{Path, PathBuf},
};

use model::agreements::example;

fn shipped() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("config/partners")
}

/// The text of a file, such as `bank-icbc.toml`.
pub fn text(file: &str) -> String {
    example::renewed(&fs::read_to_string(shipped().join(file)).unwrap())
}

/// Puts one file into a folder that is there.
pub fn put(file: &str, folder: &Path) {
    fs::write(folder.join(file), text(file)).unwrap();
}

/// Puts all of them into a folder, which is made.
pub fn put_all(folder: &Path) {
    example::copy_all(&shipped(), folder).unwrap();
}
