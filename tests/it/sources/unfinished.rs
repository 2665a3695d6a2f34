//! A hub with adapters that cannot work yet.

use std::{fs, path::Path};

use base::config::{Config, keys::Keys};
use civilhub::roles::{Role, Running};
use hub::{Hub, Plans, Secrets};

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_file()) {
        fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
    }
}

/// One is whole, one has no program yet, and of one nobody has set the address of its database.
#[tokio::test(flavor = "multi_thread")]
async fn an_unfinished_adapter_stops_nobody() {
    let dir = tempfile::tempdir().unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let adapters = dir.path().join("adapters");
    for system in ["funeral", "senior-allowance", "urban-dibao"] {
        copy(&root.join("adapters").join(system), &adapters.join(system));
    }
    for program in fs::read_dir(adapters.join("senior-allowance")).unwrap().map(|entry| entry.unwrap().path()) {
        if program.extension().is_some_and(|ending| ending == "vrl") {
            fs::remove_file(program).unwrap();
        }
    }
    let mut config = Config::load(None, Some(dir.path())).unwrap();
    config.paths.adapters = adapters;
    config.paths.schemas = root.join("schemas");
    config.paths.partners = dir.path().join("partners");
    fs::create_dir_all(&config.paths.partners).unwrap();
    crate::support::tables::for_hub(&config);
    let hub = Hub::open(config, None).await.unwrap();
    let loaded: Vec<&str> = hub.adapters.iter().map(|spec| spec.slug.as_str()).collect();
    assert_eq!(loaded, ["funeral", "urban-dibao"]);
    let running = Running::start(&hub, Role::Adapters).await.unwrap();
    running.stop().await;
}

#[test]
fn only_roles_that_map_rows_look_into_programs() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::load(None, Some(dir.path())).unwrap();
    config.paths.adapters = dir.path().join("adapters");
    config.paths.partners = dir.path().join("partners");
    fs::create_dir_all(&config.paths.partners).unwrap();
    copy(Path::new("adapters/funeral"), &config.paths.adapters.join("funeral"));
    fs::write(config.paths.adapters.join("funeral/hh.vrl"), ". = [").unwrap();
    let starts = |role: Role| Plans::load_with(&config, &Keys::dry_run(), Secrets::Optional, role.compiles()).is_ok();
    assert_eq!([Role::Router, Role::Deliver, Role::Exchange].map(starts), [true; 3]);
    assert_eq!([Role::All, Role::Adapters, Role::Api].map(starts), [false; 3]);
}
