//! Generates the list of embedded migrations. The sqlx macro would do the same, but would compile sqlx and tokio a second
//! time.

use std::{env, error::Error, fs, path::Path};

fn main() -> Result<(), Box<dyn Error>> {
    let folder = Path::new(&env::var("CARGO_MANIFEST_DIR")?).join("../../../migrations").canonicalize()?;
    println!("cargo::rerun-if-changed={}", folder.display());
    let mut migrations = Vec::new();
    for entry in fs::read_dir(&folder)? {
        let path = entry?.path();
        let name = path.file_stem().and_then(|stem| stem.to_str()).ok_or("a migration file has no name")?;
        let (version, description) = name.split_once('_').ok_or("a migration must be named <version>_<description>.sql")?;
        migrations.push((version.parse::<i64>()?, description.replace('_', " "), path));
    }
    migrations.sort();
    let lines: String =
        migrations.iter().map(|(version, name, path)| format!("    ({version}, {name:?}, include_str!({path:?})),\n")).collect();
    fs::write(Path::new(&env::var("OUT_DIR")?).join("migrations.rs"), format!("[\n{lines}]\n"))?;
    Ok(())
}
