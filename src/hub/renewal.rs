//! Adapters and partners that change on the disk while a hub runs: taken up when they lie still and have no fault.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use adapter::{
    again::options_of,
    source::{self, SourceContext},
    spec::AdapterSpec,
};
use base::{
    config::Config,
    error::{Fault, Faults},
};

use super::{Hub, Plans, connected, digest};

/// Time between two looks; a file that changes between them is still being written.
const EVERY: Duration = Duration::from_secs(1);

/// What a renewal reads, by the names of their digests.
const RENEWED: [&str; 3] = ["adapters", "partners", "schemas"];

/// Path, size, time and place of every file that counts.
type Print = Vec<(PathBuf, u64, i64, i64, u64)>;

/// Watches the folders of a hub.
pub struct Renewal {
    /// As last judged, good or not.
    judged: Print,
    /// Whether the last change was taken up for the partners alone.
    pub is_partial: bool,
}

impl Renewal {
    /// Before the hub is opened: what changes while it starts would else pass for what it has read.
    pub fn of(config: &Config) -> Self {
        Self { judged: print(config), is_partial: false }
    }

    /// Has the files taken for changed: schemas and secrets are not watched, and are read with them.
    pub fn ask(&mut self) {
        self.judged.clear();
    }

    /// Waits for a change without a fault; the hub as it is from then on. A change with faults is told once, and the hub goes on
    /// as it was. It is read a second time, though: a read that failed once must not keep an agreement from ending. Nor
    /// must an adapter: if the faults stay and none is in a partner file, those files are taken up alone.
    pub async fn next(&mut self, hub: &Arc<Hub>) -> Arc<Hub> {
        let (mut before, mut told) = (self.judged.clone(), None);
        loop {
            tokio::time::sleep(EVERY).await;
            let looked = Arc::clone(hub);
            let Ok(now) = tokio::task::spawn_blocking(move || print(&looked.config)).await else { continue };
            let still = now == std::mem::replace(&mut before, now.clone());
            if !still || now == self.judged {
                continue;
            }
            let judged = std::mem::replace(&mut self.judged, now);
            let looked = Arc::clone(hub);
            match tokio::task::spawn_blocking(move || renewed(&looked)).await {
                Ok(Ok(hub)) => {
                    self.is_partial = false;
                    return Arc::new(hub);
                }
                Ok(Err(_)) if told.as_ref() == Some(&self.judged) => {
                    told = None;
                    let looked = Arc::clone(hub);
                    if let Ok(Some(hub)) = tokio::task::spawn_blocking(move || with_partners(&looked)).await {
                        self.is_partial = true;
                        return Arc::new(hub);
                    }
                }
                Ok(Err(faults)) => {
                    told = Some(std::mem::replace(&mut self.judged, judged));
                    tracing::error!(error = %Faults(faults), "changed adapters or partners have faults; the hub goes on with those it has");
                }
                Err(_) => {
                    tracing::error!("changed adapters or partners could not be looked at; the hub goes on with those it has")
                }
            }
        }
    }
}

/// The files of adapters and partners, without samples and texts.
fn print(config: &Config) -> Print {
    let paths = &config.paths;
    let mut print = Print::new();
    let mut folders = vec![paths.partners.clone()];
    folders.extend(entries(&paths.adapters).into_iter().filter(|path| path.is_dir()));
    for file in folders.iter().flat_map(|folder| entries(folder)) {
        let counts = file.extension().is_some_and(|end| end == "toml" || end == "vrl");
        if let Some(metadata) = fs::metadata(&file).ok().filter(|metadata| counts && metadata.is_file()) {
            print.push((file, metadata.len(), metadata.mtime(), metadata.mtime_nsec(), metadata.ino()));
        }
    }
    print.sort();
    print
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// The hub with what its folders say now, on the same store, bus and person index.
fn renewed(hub: &Hub) -> Result<Hub, Vec<Fault>> {
    shipped::put_back(&hub.config).map_err(|fault| vec![fault])?;
    let plans = Plans::changed(&hub.config, &hub.keys)?;
    let adapters = connected(plans.adapters, &hub.config.hub.systems, hub.file.as_deref())?;
    let context = SourceContext { store: hub.store.clone(), inbox: hub.config.inbox(), env: hub.config.env.clone() };
    let open = |spec: &AdapterSpec| source::open(&spec.slug, &spec.source, &options_of(spec), &context);
    // One that was left out at the start, for want of its secret, must not keep an agreement from ending.
    let was_left_out = |spec: &AdapterSpec| hub.adapters.iter().any(|old| old.slug == spec.slug && open(old).is_err());
    let opened = adapters.iter().filter(|spec| !was_left_out(spec)).map(|spec| open(spec));
    let faults: Vec<Fault> = opened.filter_map(Result::err).flatten().collect();
    if !faults.is_empty() {
        return Err(faults);
    }
    let mut renewed = hub.with(hub.config.clone(), Arc::new(plans.registry), Arc::new(plans.agreements), adapters);
    // Others see what this process runs with: of all else that is what it read at its start.
    let digests = digest::plans(&hub.config, &hub.keys);
    renewed.process.plans.extend(digests.into_iter().filter(|(part, _)| RENEWED.contains(&part.as_str())));
    Ok(renewed)
}

/// The hub with the schemas and adapters that it has and the partner files of now, if those have changed and are good.
fn with_partners(hub: &Hub) -> Option<Hub> {
    shipped::put_back(&hub.config).ok()?;
    let (part, now) = digest::plans(&hub.config, &hub.keys).remove_entry("partners")?;
    if hub.process.plans.get(&part) == Some(&now) {
        return None;
    }
    let agreements = Plans::changed_partners(&hub.config, &hub.keys, &hub.registry)?;
    let mut renewed = hub.with(hub.config.clone(), Arc::clone(&hub.registry), Arc::new(agreements), hub.adapters.clone());
    renewed.process.plans.insert(part, now);
    Some(renewed)
}
