//! Finds configuration files that the hub ignores because of their names.

use std::{
    fs,
    path::{Path, PathBuf},
};

use errors::Fault;
use settings::{BAD_CONFIG, Config};

/// The extensions of the hub's configuration files.
const EXTENSIONS: [&str; 4] = [".toml", ".json", ".csv", ".vrl"];

/// Returns a warning for each configuration file with an extra `.txt` extension, which Notepad adds and Windows hides. These
/// are not errors, because a file may have been disabled this way on purpose.
pub fn misnamed(config: &Config) -> Vec<Fault> {
    let paths = &config.paths;
    let nested = [&paths.adapters, &paths.schemas].into_iter().flat_map(|folder| folder_entries(folder));
    let folders = [&paths.partners, &paths.rules, &paths.policies, &paths.workdays].into_iter().cloned().chain(nested);
    folders.flat_map(|folder| folder_entries(&folder)).filter_map(|file| warning(&file)).collect()
}

fn folder_entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn warning(file: &Path) -> Option<Fault> {
    let name = file.file_name()?.to_str().filter(|name| !name.starts_with('.'))?;
    let intended =
        name.strip_suffix(".txt").filter(|intended| EXTENSIONS.iter().any(|extension| intended.ends_with(extension)))?;
    let fault = Fault::new(BAD_CONFIG, "the file is ignored because its name ends in `.txt`").in_file(file.display().to_string());
    Some(fault.hint(format!("rename it to `{intended}`, or remove it from the folder")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_config_files_with_an_extra_txt_extension() {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::load(None, None).unwrap());
        let paths = &mut config.paths;
        (paths.partners, paths.schemas) = (dir.path().join("partners"), dir.path().join("schemas"));
        let files = ["partners/bank.toml.txt", "partners/._bank.toml.txt", "partners/notes.txt", "schemas/person/v2.json.txt"];
        for file in files.map(|file| dir.path().join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        let hints: Vec<String> = misnamed(&config).into_iter().filter_map(|fault| fault.hint).collect();
        assert_eq!(hints, ["bank.toml", "v2.json"].map(|name| format!("rename it to `{name}`, or remove it from the folder")));
    }
}
