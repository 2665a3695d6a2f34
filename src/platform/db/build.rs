//! Generates the list of embedded migrations. The sqlx macro would do the same, but would compile sqlx and tokio a second
//! time.

use std::{env, error::Error, fs, path::Path};

fn main() -> Result<(), Box<dyn Error>> {
    let folder = Path::new(&env::var("CARGO_MANIFEST_DIR")?).join("../../../migrations").canonicalize()?;
    println!("cargo::rerun-if-changed={}", folder.display());
    let mut steps = Vec::new();
    for entry in fs::read_dir(&folder)? {
        let path = entry?.path();
        let name = path.file_stem().and_then(|stem| stem.to_str()).ok_or("a migration without a name")?;
        let (version, description) = name.split_once('_').ok_or("the name of a migration is <version>_<description>.sql")?;
        steps.push((version.parse::<i64>()?, description.replace('_', " "), path));
    }
    steps.sort();
    let lines: String =
        steps.iter().map(|(version, name, path)| format!("    ({version}, {name:?}, include_str!({path:?})),\n")).collect();
    fs::write(Path::new(&env::var("OUT_DIR")?).join("migrations.rs"), format!("[\n{lines}]\n"))?;
    Ok(())
}
