//! Hot reload of adapter and partner files. Changes are loaded once the files have stopped changing. An invalid partner file
//! blocks only its own update.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use adapter::{again::options_of, spec::AdapterSpec};
use errors::{Fault, Faults};
use model::{
    agreements::{last_known_good::LastKnownGood, partner::Partner},
    schema::SchemaRegistry,
};
use settings::Config;
use sources::SourceContext;

use super::{
    Hub,
    catalog::{self, digest},
    connected, subjects,
};

/// Polling interval. A file that changes between two polls is assumed to be still being written.
const EVERY: Duration = Duration::from_secs(1);

/// The digest names of the definitions that a reload reads besides the partners.
const MAPPING: [&str; 2] = ["adapters", "schemas"];
const PARTNERS: &str = "partners";

/// A snapshot of the watched files. Each entry has the path, (size, mtime seconds, mtime nanoseconds, inode), and whether the
/// hub can read the file.
type FileSnapshot = Vec<(PathBuf, (u64, i64, i64, u64), bool)>;

/// The reloaded hub, and the errors of the partner files whose partners stay unchanged.
type ReloadResult = (Hub, Vec<Fault>);

/// Watches a hub's adapter and partner folders, and reloads their files when they change.
pub struct ReloadWatcher {
    /// The snapshot that was last evaluated, whether its files were valid or not.
    judged: FileSnapshot,
    /// The snapshot of the adapter files that were last loaded.
    adapters: Option<FileSnapshot>,
    /// Whether the last reload applied only the partner files.
    pub is_partial: bool,
}

/// The state between consecutive polls, used to wait until the files are stable.
struct PollState {
    last: FileSnapshot,
    /// Whether the previous poll's load was doubtful and needs confirming by a second one.
    is_doubted: bool,
}

impl PollState {
    /// Records a snapshot. Returns `None` unless the files have changed and are stable, and otherwise whether this is the
    /// confirming second load. A doubt lasts for only one poll, so a file that disappears, returns and disappears again
    /// starts over.
    fn observe_snapshot(&mut self, now: &FileSnapshot, judged: &FileSnapshot) -> Option<bool> {
        let is_still = *now == std::mem::replace(&mut self.last, now.clone());
        let is_second = std::mem::take(&mut self.is_doubted);
        (is_still && is_changed(now, judged)).then_some(is_second)
    }
}

/// Returns whether the files differ from the evaluated snapshot. A file that became readable counts as changed. A file that
/// became unreadable does not: it is already loaded, and restarting the roles is risky when other files may be unreadable
/// too.
fn is_changed(now: &FileSnapshot, judged: &FileSnapshot) -> bool {
    let mut pairs = now.iter().zip(judged);
    now.len() != judged.len()
        || pairs.any(|((file, stamp, is_open), (old_file, old_stamp, was_open))| {
            file != old_file || stamp != old_stamp || (*is_open && !*was_open)
        })
}

impl ReloadWatcher {
    /// Takes the initial snapshot. Call this before opening the hub, or changes made during startup would be mistaken for
    /// already loaded.
    pub fn of(config: &Config) -> Self {
        let judged = snapshot_files(config);
        Self { adapters: Some(of_adapters(&judged, config)), judged, is_partial: false }
    }

    /// Forces a reload at the next poll. This also picks up schemas and secrets, which are not watched.
    pub fn force_reload(&mut self) {
        self.judged.clear();
        self.adapters = None;
    }

    /// Waits for a change and returns the reloaded hub.
    ///
    /// A load with errors is repeated once, so that a transient read failure cannot keep an agreement from ending. Neither
    /// can an error in another file. If errors persist, a partner with an invalid file stays unchanged, an invalid adapter or
    /// schema keeps all adapters and schemas unchanged, and everything else is applied.
    pub async fn next(&mut self, hub: &Arc<Hub>) -> Arc<Hub> {
        let mut looks = PollState { last: self.judged.clone(), is_doubted: false };
        // A task of its own, so that a slow database does not delay changed files. Dropping the set aborts it.
        let mut schemes = tokio::task::JoinSet::new();
        schemes.spawn(subjects::changed(Arc::clone(hub)));
        loop {
            tokio::select! {
                Some(Ok(renewed)) = schemes.join_next() => return renewed,
                () = tokio::time::sleep(EVERY) => {}
            }
            let looked = Arc::clone(hub);
            let Ok(now) = tokio::task::spawn_blocking(move || snapshot_files(&looked.config)).await else { continue };
            let Some(is_second) = looks.observe_snapshot(&now, &self.judged) else { continue };
            let adapters = Some(of_adapters(&now, &hub.config));
            let (looked, untouched) = (Arc::clone(hub), adapters == self.adapters);
            let judged = std::mem::replace(&mut self.judged, now);
            match tokio::task::spawn_blocking(move || renewed(&looked, untouched)).await {
                Ok(Ok(renewed)) if is_second || needs_no_confirmation(&renewed, hub) => {
                    (self.adapters, self.is_partial) = (adapters, false);
                    return finish_reload(renewed, hub);
                }
                Ok(Err(_)) if is_second => {
                    let looked = Arc::clone(hub);
                    if let Ok(Some(renewed)) = tokio::task::spawn_blocking(move || partners_alone(&looked)).await {
                        self.is_partial = true;
                        return finish_reload(renewed, hub);
                    }
                }
                Ok(read) => {
                    (self.judged, looks.is_doubted) = (judged, true);
                    if let Err(faults) = read {
                        tracing::error!(error = %Faults(faults), "changed adapters or partners have faults; the hub goes on with those it has");
                    }
                }
                Err(_) => {
                    tracing::error!("changed adapters or partners could not be looked at; the hub goes on with those it has")
                }
            }
        }
    }
}

/// Returns whether a single load can be trusted: it has no errors and removes no partner. A file may be missing briefly while
/// an editor saves it, and records routed in that time would bypass the partner.
fn needs_no_confirmation((renewed, faults): &ReloadResult, hub: &Hub) -> bool {
    faults.is_empty() && ended(hub, renewed).is_empty()
}

fn ended<'a>(before: &'a Hub, now: &Hub) -> Vec<&'a Partner> {
    before.agreements.partners().iter().filter(|partner| now.agreements.partner(&partner.slug).is_none()).collect()
}

/// Finishes a reload: logs the partner file errors, and logs removed partners and deletes their last-known-good copies.
fn finish_reload((hub, faults): ReloadResult, before: &Hub) -> Arc<Hub> {
    catalog::log_partner_errors(&faults);
    for partner in ended(before, &hub) {
        LastKnownGood::in_data(&hub.config.hub.data).forget(partner);
        tracing::warn!(partner = %partner.slug, "a partner has ended with its file: what arrives from now on passes it by");
    }
    for fault in catalog::missing(&hub.config, &hub.agreements) {
        tracing::error!(error = %fault, "the partner has ended; the hub does not start again while `hub.partners` names it");
    }
    Arc::new(hub)
}

fn of_adapters(print: &FileSnapshot, config: &Config) -> FileSnapshot {
    print.iter().filter(|(file, ..)| file.parent() != Some(config.paths.partners.as_path())).cloned().collect()
}

/// Takes a snapshot of the partner files and the adapters' `.toml` and `.vrl` files. Samples and documentation are not
/// included.
fn snapshot_files(config: &Config) -> FileSnapshot {
    let paths = &config.paths;
    let mut print = FileSnapshot::new();
    let of_adapters = entries(&paths.adapters).into_iter().flat_map(|folder| entries(&folder));
    let counts = |file: &PathBuf| file.extension().is_some_and(|end| end == "toml" || end == "vrl") && file.is_file();
    // Include everything that loading treats as a partner file, even a dangling symlink, because removing it ends its
    // partner.
    for file in files::text_file::tomls(&paths.partners).unwrap_or_default().into_iter().chain(of_adapters.filter(counts)) {
        if let Ok(metadata) = fs::metadata(&file).or_else(|_| fs::symlink_metadata(&file)) {
            let is_open = metadata.is_file() && fs::File::open(&file).is_ok();
            print.push((file, (metadata.len(), metadata.mtime(), metadata.mtime_nsec(), metadata.ino()), is_open));
        }
    }
    print.sort();
    print
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Loads the current files into a hub that shares the database, bus and person index. Adapters are not compiled again if they
/// are `untouched`.
fn renewed(hub: &Hub, untouched: bool) -> Result<ReloadResult, Vec<Fault>> {
    let digests = digests(hub)?;
    if untouched && MAPPING.iter().all(|part| digests.get(*part) == hub.process.plans.get(*part)) {
        return with_partners(hub, &digests);
    }
    let registry = catalog::registry(&hub.config)?;
    let adapters = adapters(hub, &registry)?;
    let (agreements, faults) = catalog::changed_agreements(&hub.config, &hub.keys, &registry, &hub.agreements)?;
    if !faults.is_empty() {
        // A partner that stays unchanged needs its current fields, so reject new schemas that break its file.
        let (_, anyway) = with_partners(hub, &digests)?;
        if faults.iter().any(|fault| anyway.iter().all(|other| other.place.file != fault.place.file)) {
            return Err(faults);
        }
    }
    let mut renewed = hub.with_definitions(hub.config.clone(), Arc::new(registry), Arc::new(agreements), adapters);
    renewed.process.plans.extend(digests);
    stamp_partner_change(&mut renewed, hub);
    // All adapters are valid at this point.
    renewed.left_out.clear();
    Ok((renewed, faults))
}

/// Loads the current adapters, and fails if any is invalid. As at startup, only connected systems count.
fn adapters(hub: &Hub, registry: &SchemaRegistry) -> Result<Vec<Arc<AdapterSpec>>, Vec<Fault>> {
    let (adapters, faults) = catalog::adapters(&hub.config, &hub.config.hub.systems, Some(registry), catalog::AT_START);
    if !faults.is_empty() {
        return Err(faults);
    }
    let adapters = connected(adapters, &hub.config.hub.systems, hub.file.as_deref())?;
    let context = SourceContext { store: hub.store.clone(), inbox: hub.config.inbox(), env: hub.config.env.clone() };
    let open = |spec: &AdapterSpec| sources::open(&spec.slug, &spec.source, &options_of(spec), &context);
    // An adapter that was skipped at startup for a missing secret must not block the reload of the others.
    let was_left_out = |spec: &AdapterSpec| hub.adapters.iter().any(|old| old.slug == spec.slug && open(old).is_err());
    let opened = adapters.iter().filter(|spec| !was_left_out(spec)).map(|spec| open(spec));
    let faults: Vec<Fault> = opened.filter_map(Result::err).flatten().collect();
    if faults.is_empty() { Ok(adapters) } else { Err(faults) }
}

/// Fallback for when the reloaded hub `changed` fails to start: returns the old hub with only the partner changes applied.
/// Returns `None` unless the partner files still match those of `changed`. A file may by now be half written or briefly
/// missing, and a single read must not end a partner.
pub async fn with_partners_alone(hub: &Arc<Hub>, changed: &Hub) -> Option<Arc<Hub>> {
    let looked = Arc::clone(hub);
    let (renewed, faults) = tokio::task::spawn_blocking(move || partners_alone(&looked)).await.ok()??;
    let misses_one = ended(hub, &renewed).iter().any(|partner| changed.agreements.partner(&partner.slug).is_some());
    if misses_one || renewed.process.plans.get(PARTNERS) != changed.process.plans.get(PARTNERS) {
        return None;
    }
    catalog::log_partner_errors(&faults);
    Some(Arc::new(renewed))
}

/// Reloads only the partner files, if they have changed. Used when adapters or schemas are invalid.
fn partners_alone(hub: &Hub) -> Option<ReloadResult> {
    let digests = digests(hub).ok().filter(|now| now.get(PARTNERS) != hub.process.plans.get(PARTNERS))?;
    with_partners(hub, &digests).ok()
}

/// Returns the hub with its existing schemas and adapters and the current partner files.
fn with_partners(hub: &Hub, digests: &BTreeMap<String, String>) -> Result<ReloadResult, Vec<Fault>> {
    let (agreements, faults) = catalog::changed_agreements(&hub.config, &hub.keys, &hub.registry, &hub.agreements)?;
    let mut renewed =
        hub.with_definitions(hub.config.clone(), Arc::clone(&hub.registry), Arc::new(agreements), hub.adapters.clone());
    renewed.process.plans.extend(digests.get(PARTNERS).map(|digest| (PARTNERS.to_owned(), digest.clone())));
    stamp_partner_change(&mut renewed, hub);
    Ok((renewed, faults))
}

/// Records the time of a partner file change, so that other processes can tell whose files are newer.
fn stamp_partner_change(renewed: &mut Hub, before: &Hub) {
    if renewed.process.plans.get(PARTNERS) != before.process.plans.get(PARTNERS) {
        renewed.process.plans.insert(db::process::RENEWED.to_owned(), model::clock::millis().to_string());
    }
}

/// Computes the digests of the partner, adapter and schema files before a reload reads them. Other processes see these
/// digests. The digests of all other files stay as they were at startup.
fn digests(hub: &Hub) -> Result<BTreeMap<String, String>, Vec<Fault>> {
    assets::extract_if_missing(&hub.config).map_err(|fault| vec![fault])?;
    let mut digests = digest::plans(&hub.config, &hub.keys);
    digests.retain(|part, _| part == PARTNERS || MAPPING.contains(&part.as_str()));
    Ok(digests)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partner(slug: &str, form: &str) -> String {
        format!(
            "slug = '{slug}'\nname = 'P'\n[transport]\nkind = 'mailbox'\ntoken = '${{TOKEN}}'\n[[agreement]]\nid = 'x'\ndataset = 'person'\npurpose = 'p'\n\
             legal_basis = 'law'\nvalid_from = '2017-07-01'\nvalid_to = '2017-12-31'\ndivisions = ['22']\n[agreement.fields]\nname = '{form}'\n"
        )
    }

    /// Without adapters and policies, and with these partners in the folder `b`.
    fn with(dir: &Path, slugs: &[&str]) -> Config {
        let mut config = Config::load(None, Some(dir)).unwrap();
        let paths = &mut config.paths;
        for (path, name) in [(&mut paths.adapters, "a"), (&mut paths.partners, "b"), (&mut paths.policies, "c")] {
            *path = dir.join(name);
            fs::create_dir(&*path).unwrap();
        }
        config.paths.schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../schemas");
        config.env.insert("TOKEN".to_owned(), "0123456789abcdef".repeat(2));
        for slug in slugs {
            fs::write(dir.join(format!("b/{slug}.toml")), partner(slug, "plain")).unwrap();
        }
        config
    }

    /// A command with `--data` in another working folder left the hub without any last good version.
    #[test]
    fn a_start_without_the_folder_of_partners_leaves_the_kept_copies() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = with(dir.path(), &["bank"]);
        let keys = settings::keys::Keys::dry_run();
        let start = |config: &Config| {
            catalog::HubDefinitions::load_with(config, &keys, catalog::SecretsPolicy::Required, catalog::AT_START).map(drop)
        };
        start(&config).unwrap();
        config.paths.partners = dir.path().join("config/nobody");
        fs::create_dir_all(&config.paths.partners).unwrap();
        start(&config).unwrap();
        assert!(dir.path().join(".partners/bank.toml").exists());
    }

    /// Each change compiled the programs of all systems, and the draft of one that is not connected held it back.
    #[tokio::test(flavor = "multi_thread")]
    async fn only_the_connected_adapters_are_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = with(dir.path(), &[]);
        let funeral = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../adapters/funeral");
        std::os::unix::fs::symlink(funeral, dir.path().join("a/funeral")).unwrap();
        fs::create_dir(dir.path().join("a/draft")).unwrap();
        fs::write(dir.path().join("a/draft/adapter.toml"), "unfinished").unwrap();
        config.hub.systems = vec!["funeral".to_owned()];
        let hub = Box::pin(Hub::open(config, None)).await.unwrap();
        assert_eq!(adapters(&hub, &hub.registry).unwrap().len(), 1);
        hub.bus.close().await;
    }

    /// The doctor told of other settings and asked for a restart, after every restart.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_hub_that_serves_more_partitions_than_its_settings_name_runs_with_those_settings() {
        let dir = tempfile::tempdir().unwrap();
        let config = with(dir.path(), &[]);
        let store = db::Store::open(&config.store_url()).await.unwrap();
        store.migrate().await.unwrap();
        store.write("INSERT INTO queue_depth (queue, messages, at) VALUES ('records.3', 0, 0)", &[]).await.unwrap();
        store.close().await;
        let hub = Box::pin(Hub::open(config.clone(), None)).await.unwrap();
        assert_eq!((hub.config.bus.partitions, &hub.process.plans), (4, &digest::plans(&config, &hub.keys)));
        hub.bus.close().await;
    }

    /// What was routed until the next renewal passed the partner by; without its copy, all after the next start.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_file_that_one_reading_misses_ends_no_partner() {
        let dir = tempfile::tempdir().unwrap();
        let config = with(dir.path(), &["bank"]);
        let (file, copy) = (dir.path().join("b/bank.toml"), dir.path().join(".partners/bank.toml"));
        let mut renewal = ReloadWatcher::of(&config);
        let hub = Box::pin(Hub::open(config, None)).await.unwrap();
        let stale = copy.with_file_name("stale.toml");
        fs::write(&stale, "").unwrap();
        fs::remove_file(&file).unwrap();
        let put_back = async {
            // It goes with the first reading.
            while stale.exists() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            fs::write(&file, partner("bank", "masket")).unwrap();
        };
        let both = Box::pin(async { tokio::join!(put_back, renewal.next(&hub)).1 });
        let renewed = tokio::time::timeout(Duration::from_secs(60), both).await.unwrap();
        assert!(renewed.agreements.partner("bank").is_some() && copy.exists());
        fs::remove_file(&file).unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(60), Box::pin(renewal.next(&renewed))).await.unwrap();
        assert!(ended.agreements.partner("bank").is_none() && !copy.exists(), "a draft would bring it back");
        hub.bus.close().await;
    }

    /// A file that was moved away for a moment and back ended its partner when that was done again, however much later.
    #[test]
    fn a_doubt_does_not_outlast_the_return_of_the_file() {
        let (there, away): (FileSnapshot, FileSnapshot) = (vec![(PathBuf::from("bank.toml"), (1, 1, 1, 1), true)], Vec::new());
        let mut looks = PollState { last: there.clone(), is_doubted: false };
        let seen = [&away, &away, &there, &there, &away, &away, &away].map(|now| {
            let reading = looks.observe_snapshot(now, &there);
            looks.is_doubted |= reading == Some(false);
            reading
        });
        assert_eq!(seen, [None, Some(false), None, None, None, Some(false), Some(true)]);
    }

    /// Such a link is a file with a fault: its partner stayed when the link was removed, since nothing seemed to have changed.
    #[test]
    fn a_link_that_leads_nowhere_is_watched_unless_it_is_the_lock_of_an_editor() {
        let dir = tempfile::tempdir().unwrap();
        let config = with(dir.path(), &[]);
        for name in ["b/bank.toml", "b/.#bank.toml"] {
            std::os::unix::fs::symlink("nowhere", dir.path().join(name)).unwrap();
        }
        assert_eq!(
            snapshot_files(&config).into_iter().map(|(file, ..)| file).collect::<Vec<_>>(),
            [dir.path().join("b/bank.toml")]
        );
    }

    /// One bad file held back everything: what the operator had narrowed or ended went on as it was.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_partner_file_with_a_fault_holds_back_itself_alone() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = with(dir.path(), &["broken", "ended", "narrowed"]);
        config.hub.partners = vec!["ended".to_owned()];
        let file = |slug: &str| dir.path().join(format!("b/{slug}.toml"));
        let mut renewal = ReloadWatcher::of(&config);
        let hub = Box::pin(Hub::open(config, None)).await.unwrap();
        // As where it cannot be written.
        fs::remove_dir_all(dir.path().join(".partners")).unwrap();
        fs::write(file("broken"), partner("broken", "masket")).unwrap();
        fs::write(file("draft"), "unfinished").unwrap();
        fs::write(file("narrowed"), partner("narrowed", "masked")).unwrap();
        fs::remove_file(file("ended")).unwrap();
        for reads_all in [false, true] {
            if reads_all {
                renewal.force_reload();
            }
            let renewed = tokio::time::timeout(Duration::from_secs(60), Box::pin(renewal.next(&hub))).await.unwrap();
            let partners = renewed.agreements.partners().iter();
            let forms =
                partners.flat_map(|one| one.agreements[0].fields.values().map(move |form| (one.slug.as_str(), form.as_str())));
            assert_eq!(forms.collect::<Vec<_>>(), [("broken", "plain"), ("narrowed", "masked")]);
            assert_eq!((Arc::ptr_eq(&renewed.registry, &hub.registry), renewal.is_partial), (!reads_all, false));
            assert_eq!(renewed.process.plans[PARTNERS], digest::plans(&hub.config, &hub.keys)[PARTNERS], "as after a start");
            assert!(renewed.process.plans[db::process::RENEWED].parse::<i64>().unwrap() > hub.process.started_at);
        }
        hub.bus.close().await;
    }

    /// A narrowed agreement that the hub was allowed to read only later was not taken up: the partner went on getting all.
    #[test]
    fn a_file_that_is_opened_to_the_hub_is_a_change_and_one_that_is_closed_is_none() {
        let dir = tempfile::tempdir().unwrap();
        let open = snapshot_files(&with(dir.path(), &["bank"]));
        let closed: FileSnapshot = open.iter().map(|(file, stamp, _)| (file.clone(), *stamp, false)).collect();
        let seen = |now: &FileSnapshot, judged: &FileSnapshot| {
            PollState { last: now.clone(), is_doubted: false }.observe_snapshot(now, judged)
        };
        assert_eq!([seen(&open, &closed), seen(&closed, &open), seen(&open, &open)], [Some(false), None, None]);
    }
}
