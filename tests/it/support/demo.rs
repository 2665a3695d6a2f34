//! The data folder of a small finished demo, created once per run of the suite. Tests must not change anything that another test
//! reads.

use std::sync::OnceLock;

use super::{once, program::expect};

/// The folder, for `--data`.
pub fn demo() -> &'static str {
    static DEMO: OnceLock<String> = OnceLock::new();
    DEMO.get_or_init(|| {
        let folder = once::folder("demo", |folder| {
            expect(0, &["demo", "--persons", "600", "--once", "--data", folder.join("hub").to_str().unwrap()]);
        });
        folder.join("hub").to_str().unwrap().to_owned()
    })
}
