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

/// One adapter is complete, one has no mapping script yet, and one has no database URL.
#[tokio::test(flavor = "multi_thread")]
async fn unfinished_adapter_does_not_stop_the_others() {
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

/// The configuration of a hub whose only adapter has a mapping script that does not compile.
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
fn only_roles_that_map_rows_compile_scripts() {
    let dir = tempfile::tempdir().unwrap();
    let config = with_broken_program(dir.path());
    let starts =
        |role: Role| HubDefinitions::load_with(&config, &Keys::dry_run(), SecretsPolicy::Optional, role.compile_mode()).is_ok();
    assert_eq!([Role::Router, Role::Deliver, Role::Exchange].map(starts), [true; 3]);
    assert_eq!([Role::All, Role::Adapters, Role::Api].map(starts), [false; 3]);
}

/// Startup assumes that the shipped scripts compile, but a custom build may contain a broken one.
#[tokio::test(flavor = "multi_thread")]
async fn lazy_compile_error_fails_the_batch_without_dead_letters() {
    let dir = tempfile::tempdir().unwrap();
    let config = with_broken_program(dir.path());
    crate::support::tables::for_hub(&config);
    let hub = Hub::open_with(config, None, CompileMode::Lazy).await.unwrap();
    let (bus, store, keys) = (Arc::clone(&hub.bus), hub.store.clone(), hub.keys.clone());
    let shared = AdapterContext {
        bus,
        store,
        keys,
        cancel: Default::default(),
        control: Default::default(),
        limiter: BatchLimiter::with_batch_size(1),
    };
    let mut ingestor = Ingestor::new(Arc::clone(&hub.adapters[0]), "HH", shared).await.unwrap();
    let (object, origin, file, empty) = ("HH".to_owned(), "1".to_owned(), String::new(), serde_json::json!({}));
    let rows = vec![mapping::Row { object, origin, file, number: 1, data: empty.clone().into(), meta: empty.into() }];
    let failed = ingestor.ingest_batch(&Batch { rows, ..Batch::default() }, None).await.unwrap_err();
    assert_eq!(failed.fault().code, mapping::PROGRAM_INVALID);
    let stored = hub.store.read("SELECT code FROM dead UNION ALL SELECT system FROM handed_over", &[]).await.unwrap();
    assert!(stored.is_empty());
    hub.bus.close().await;
}
