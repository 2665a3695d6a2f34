//! The settings of a demo or a sandbox. Its people are invented and its partners are stubs: it must not work where a real hub does.

use std::path::{Path, PathBuf};

use super::Global;
use base::{
    config::{BusKind, Config},
    error::{Code, Fault},
};

/// A demo or a sandbox was about to use what belongs to a hub with records.
const REAL_HUB: Code = Code::new(1045);

/// Every demo leaves this file in its folder.
pub(super) const DEMO_LOCK: &str = "demo.lock";

/// The settings, with `folder` for its data unless another is named.
pub(super) async fn config(global: &Global, folder: &str) -> anyhow::Result<Config> {
    let mut config = global.config()?;
    if global.data.is_none() && config.hub.data == Path::new("data") {
        config.hub.data = PathBuf::from(folder);
    }
    // In a folder of its own it may still share something with the hub of the settings.
    let shares = config.bus.kind != BusKind::Embedded || !config.lake.url.is_empty() || config.paths.inbox != Path::new("");
    let other =
        Config::load(global.config.as_deref(), None).ok().filter(|other| shares && other.store_url() != config.store_url());
    for hub in std::iter::once(&config).chain(&other) {
        if !is_trial(hub) && hub::doctor::has_records(&hub.store_url()).await {
            let fault =
                Fault::new(REAL_HUB, "the settings lead to a hub that has records, and invented ones would get among them");
            return Err(fault
                .hint("give an empty file with --config and an empty folder with --data, and no CIVILHUB__ variables")
                .into());
        }
    }
    Ok(config)
}

/// Whether a demo or a sandbox has worked in its folder. The keys that lie there open no other hub's store.
fn is_trial(config: &Config) -> bool {
    let (data, partners) = (&config.hub.data, config.hub.data.join("partners"));
    let is_marked = data.join(DEMO_LOCK).exists() || partners.is_dir() && partners != config.paths.partners;
    is_marked && config.key_file().starts_with(data)
}
