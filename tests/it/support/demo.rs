//! The folder of a hub through which a small province has flowed, made once for a whole run of the suite. Tests look at it and
//! change nothing that another one looks at.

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
