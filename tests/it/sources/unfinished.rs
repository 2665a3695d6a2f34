//! A hub with adapters that cannot work yet.

use std::{fs, path::Path, sync::Arc};

use adapter::{
    ingest::{AdapterContext, BatchLimiter, Ingestor},
    spec::CompileMode,
};
use civilhub::roles::{Role, RunningHub};
use runtime::{Hub, HubDefinitions, SecretsPolicy};
use settings::{Config, keys::Keys};
use sources::Batch;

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
    let running = RunningHub::start(&hub, Role::Adapters).await.unwrap();
    running.stop().await;
}

/// Of a hub whose one adapter has a program that does not compile.
fn with_broken_program(dir: &Path) -> Config {
    let mut config = Config::load(None, Some(dir)).unwrap();
    config.paths.adapters = dir.join("adapters");
    config.paths.partners = dir.join("partners");
    fs::create_dir_all(&config.paths.partners).unwrap();
    copy(Path::new("adapters/funeral"), &config.paths.adapters.join("funeral"));
    fs::write(config.paths.adapters.join("funeral/hh.vrl"), ". = [").unwrap();
    config
}

#[test]
fn only_roles_that_map_rows_look_into_programs() {
    let dir = tempfile::tempdir().unwrap();
    let config = with_broken_program(dir.path());
    let starts =
        |role: Role| HubDefinitions::load_with(&config, &Keys::dry_run(), SecretsPolicy::Optional, role.compiles()).is_ok();
    assert_eq!([Role::Router, Role::Deliver, Role::Exchange].map(starts), [true; 3]);
    assert_eq!([Role::All, Role::Adapters, Role::Api].map(starts), [false; 3]);
}

/// A start believes that the programs of the product compile, and somebody may have built it with a broken one.
#[tokio::test(flavor = "multi_thread")]
async fn a_program_that_is_found_broken_at_its_first_row_refuses_none() {
    let dir = tempfile::tempdir().unwrap();
    let config = with_broken_program(dir.path());
    crate::support::tables::for_hub(&config);
    let hub = Hub::open_with(config, None, CompileMode::WhenNeeded).await.unwrap();
    let (bus, store, keys) = (Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone());
    let shared = AdapterContext {
        bus,
        store,
        keys,
        cancel: Default::default(),
        orders: Default::default(),
        hands: BatchLimiter::with_batch_size(1),
    };
    let mut hand_over = Ingestor::new(Arc::clone(&hub.adapters[0]), "HH", shared).await.unwrap();
    let (object, origin, file, empty) = ("HH".to_owned(), "1".to_owned(), String::new(), serde_json::json!({}));
    let rows = vec![mapping::Row { object, origin, file, number: 1, data: empty.clone().into(), meta: empty.into() }];
    let failed = hand_over.ingest_batch(&Batch { rows, ..Batch::default() }, None).await.unwrap_err();
    assert_eq!(failed.fault().code, mapping::PROGRAM_INVALID);
    let kept = hub.store.read("SELECT code FROM dead UNION ALL SELECT system FROM handed_over", &[]).await.unwrap();
    assert!(kept.is_empty());
    hub.bus.close().await;
}
