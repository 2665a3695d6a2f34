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

use adapter::{reread::options_of, spec::AdapterSpec};
use backfill::rekey;
use errors::{Fault, Faults};
use model::{
    agreements::{
        Agreements,
        last_known_good::LastKnownGood,
        partner::Partner,
        subjects::{Scheme, Schemes},
    },
    schema::SchemaRegistry,
};
use settings::Config;
use sources::SourceContext;

use super::{
    Hub,
    catalog::{self, digest},
    select_adapters, subjects,
};

/// Polling interval. A file that changes between two polls is assumed to be still being written.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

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
    evaluated: FileSnapshot,
    /// The snapshot of the adapter files that were last loaded.
    adapters: Option<FileSnapshot>,
    /// Whether the last reload applied only the partner files.
    pub is_partial: bool,
}

/// The state between consecutive polls, used to wait until the files are stable.
struct PollState {
    last: FileSnapshot,
    /// Whether the previous poll's load was doubtful and needs confirming by a second one.
    needs_confirmation: bool,
}

impl PollState {
    /// Decides whether to reload, given `current`, the latest snapshot of the watched files. Returns `None` unless it differs
    /// from `evaluated`, the snapshot last loaded, and is unchanged since the previous call. Otherwise returns `Some(true)` if
    /// this reload repeats one that had errors or removed a partner, or else `Some(false)`.
    ///
    /// A pending repeat lasts for only one poll, so a file that disappears, returns and disappears again starts over.
    fn observe_snapshot(&mut self, current: &FileSnapshot, evaluated: &FileSnapshot) -> Option<bool> {
        let is_stable = *current == std::mem::replace(&mut self.last, current.clone());
        let is_second = std::mem::take(&mut self.needs_confirmation);
        (is_stable && is_changed(current, evaluated)).then_some(is_second)
    }
}

/// Returns whether the watched files in `current` differ from `evaluated`, the snapshot at the last reload attempt. A file that
/// became readable counts as changed. A file that became unreadable does not: it is already loaded, and restarting the roles is
/// risky when other files may be unreadable too.
fn is_changed(current: &FileSnapshot, evaluated: &FileSnapshot) -> bool {
    let mut pairs = current.iter().zip(evaluated);
    current.len() != evaluated.len()
        || pairs.any(|((file, stamp, is_readable), (old_file, old_stamp, was_readable))| {
            file != old_file || stamp != old_stamp || (*is_readable && !*was_readable)
        })
}

impl ReloadWatcher {
    /// Creates a watcher with a snapshot of the current adapter and partner files. Call this before opening the hub, or changes
    /// made during startup would be mistaken for already loaded.
    pub fn of(config: &Config) -> Self {
        let evaluated = snapshot_files(config);
        Self { adapters: Some(of_adapters(&evaluated, config)), evaluated, is_partial: false }
    }

    /// Forces a reload at the next poll. This also picks up schemas and secrets, which are not watched.
    pub fn force_reload(&mut self) {
        self.evaluated.clear();
        self.adapters = None;
    }

    /// Waits until the adapter or partner files change, or the database changes which partners get pseudonymous record keys,
    /// and returns the reloaded hub.
    ///
    /// A load with errors is repeated once, in case a read failure was transient. If errors persist, the valid changes are
    /// still applied, so that an error in another file cannot keep an agreement from ending. A partner with an invalid file
    /// stays unchanged. An invalid adapter or schema keeps all adapters and schemas unchanged.
    pub async fn next(&mut self, hub: &Arc<Hub>) -> Arc<Hub> {
        let mut polls = PollState { last: self.evaluated.clone(), needs_confirmation: false };
        // A task of its own, so that a slow database does not delay changed files. Dropping the set aborts it.
        let mut schemes = tokio::task::JoinSet::new();
        schemes.spawn(changed_schemes(Arc::clone(hub)));
        loop {
            tokio::select! {
                Some(Ok(renewed)) = schemes.join_next() => return renewed,
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
            let shared = Arc::clone(hub);
            let Ok(current) = tokio::task::spawn_blocking(move || snapshot_files(&shared.config)).await else { continue };
            let Some(is_second) = polls.observe_snapshot(&current, &self.evaluated) else { continue };
            let adapters = Some(of_adapters(&current, &hub.config));
            let (shared, untouched) = (Arc::clone(hub), adapters == self.adapters);
            let evaluated = std::mem::replace(&mut self.evaluated, current);
            match tokio::task::spawn_blocking(move || reload(&shared, untouched)).await {
                Ok(Ok(reloaded)) if is_second || needs_no_confirmation(&reloaded, hub) => {
                    (self.adapters, self.is_partial) = (adapters, false);
                    return finish_reload(reloaded, hub);
                }
                Ok(Err(_)) if is_second => {
                    let shared = Arc::clone(hub);
                    if let Ok(Some(reloaded)) = tokio::task::spawn_blocking(move || partners_alone(&shared)).await {
                        self.is_partial = true;
                        return finish_reload(reloaded, hub);
                    }
                }
                Ok(read) => {
                    (self.evaluated, polls.needs_confirmation) = (evaluated, true);
                    if let Err(faults) = read {
                        tracing::error!(error = %Faults(faults), "the changed adapter or partner files are invalid, keeping the current ones");
                    }
                }
                Err(_) => {
                    tracing::error!("cannot load the changed adapter or partner files, keeping the current ones")
                }
            }
        }
    }
}

/// Returns whether a reload can be applied without reading the files a second time: it has no errors and removes no partner of
/// `hub`. A file may be missing briefly while an editor saves it, and records routed in that time would bypass the partner.
fn needs_no_confirmation((reloaded, faults): &ReloadResult, hub: &Hub) -> bool {
    faults.is_empty() && ended(hub, reloaded).is_empty()
}

fn ended<'a>(old: &'a Hub, new: &Hub) -> Vec<&'a Partner> {
    old.agreements.partners().iter().filter(|partner| new.agreements.partner(&partner.slug).is_none()).collect()
}

/// Finishes a reload: logs the partner file errors, and logs removed partners and deletes their last-known-good copies.
fn finish_reload((hub, faults): ReloadResult, old: &Hub) -> Arc<Hub> {
    catalog::log_partner_errors(&faults);
    for partner in ended(old, &hub) {
        LastKnownGood::in_data(&hub.config.hub.data).forget(partner);
        tracing::warn!(partner = %partner.slug, "a partner's file was removed, so new records are no longer routed to it");
    }
    for fault in catalog::missing(&hub.config, &hub.agreements) {
        tracing::error!(error = %fault, "the partner was removed, and the hub cannot start again while `hub.partners` names it");
    }
    Arc::new(hub)
}

fn of_adapters(snapshot: &FileSnapshot, config: &Config) -> FileSnapshot {
    snapshot.iter().filter(|(file, ..)| file.parent() != Some(config.paths.partners.as_path())).cloned().collect()
}

/// Takes a snapshot of the partner files and the adapters' `.toml` and `.vrl` files. Samples and documentation are not
/// included.
fn snapshot_files(config: &Config) -> FileSnapshot {
    let paths = &config.paths;
    let mut snapshot = FileSnapshot::new();
    let of_adapters = entries(paths.own(&paths.adapters)).into_iter().flat_map(|folder| entries(&folder));
    let is_watched = |file: &PathBuf| file.extension().is_some_and(|end| end == "toml" || end == "vrl") && file.is_file();
    // Include everything that loading treats as a partner file, even a dangling symlink, because removing it ends its
    // partner.
    for file in files::text_file::tomls(&paths.partners).unwrap_or_default().into_iter().chain(of_adapters.filter(is_watched)) {
        if let Ok(metadata) = fs::metadata(&file).or_else(|_| fs::symlink_metadata(&file)) {
            let is_readable = metadata.is_file() && fs::File::open(&file).is_ok();
            snapshot.push((file, (metadata.len(), metadata.mtime(), metadata.mtime_nsec(), metadata.ino()), is_readable));
        }
    }
    snapshot.sort();
    snapshot
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Loads the current schema, adapter and partner files into a new hub that shares the database, bus and person index of `hub`.
/// If `untouched` (no adapter file changed) and the adapter and schema digests still match, only partner files are loaded.
fn reload(hub: &Hub, untouched: bool) -> Result<ReloadResult, Vec<Fault>> {
    let digests = digests(hub)?;
    if untouched && MAPPING.iter().all(|part| digests.get(*part) == hub.process.plans.get(*part)) {
        return with_partners(hub, &digests);
    }
    let registry = catalog::registry(&hub.config)?;
    let adapters = adapters(hub, &registry)?;
    let (agreements, faults) = catalog::changed_agreements(&hub.config, &hub.keys, &registry, &hub.agreements)?;
    if !faults.is_empty() {
        // A partner that stays unchanged needs its current fields, so reject new schemas that break its file.
        let (_, existing_errors) = with_partners(hub, &digests)?;
        if faults.iter().any(|fault| existing_errors.iter().all(|other| other.place.file != fault.place.file)) {
            return Err(faults);
        }
    }
    let mut reloaded = hub.with_definitions(hub.config.clone(), Arc::new(registry), Arc::new(agreements), adapters);
    reloaded.process.plans.extend(digests);
    stamp_partner_change(&mut reloaded, hub);
    // All adapters are valid at this point.
    reloaded.failed_adapters.clear();
    Ok((reloaded, faults))
}

/// Loads the current adapters of the source systems in `hub.systems` (all, if empty). Fails if any is invalid or its source
/// cannot be set up, except for a source that the running hub could not set up either.
fn adapters(hub: &Hub, registry: &SchemaRegistry) -> Result<Vec<Arc<AdapterSpec>>, Vec<Fault>> {
    let (adapters, faults) = catalog::adapters(&hub.config, &hub.config.hub.systems, Some(registry), catalog::AT_START);
    if !faults.is_empty() {
        return Err(faults);
    }
    let adapters = select_adapters(adapters, &hub.config.hub.systems, hub.file.as_deref())?;
    let context = SourceContext { store: hub.store.clone(), inbox: hub.config.inbox(), env: hub.config.env.clone() };
    let open = |spec: &AdapterSpec| sources::open(&spec.slug, &spec.source, &options_of(spec), &context);
    // An adapter that was skipped at startup for a missing secret must not block the reload of the others.
    let was_left_out = |spec: &AdapterSpec| hub.adapters.iter().any(|old| old.slug == spec.slug && open(old).is_err());
    let opened = adapters.iter().filter(|spec| !was_left_out(spec)).map(|spec| open(spec));
    let faults: Vec<Fault> = opened.filter_map(Result::err).flatten().collect();
    if faults.is_empty() { Ok(adapters) } else { Err(faults) }
}

/// Returns the old `hub` with only its partner files reloaded, as a fallback when the fully reloaded hub `changed` fails to
/// start.
///
/// Returns `None` if the partner files are unchanged, cannot be loaded or no longer match those of `changed`. A file may by now
/// be half written or briefly missing, and a single read must not remove a partner.
pub async fn with_partners_alone(hub: &Arc<Hub>, changed: &Hub) -> Option<Arc<Hub>> {
    let shared = Arc::clone(hub);
    let (reloaded, faults) = tokio::task::spawn_blocking(move || partners_alone(&shared)).await.ok()??;
    let misses_one = ended(hub, &reloaded).iter().any(|partner| changed.agreements.partner(&partner.slug).is_some());
    if misses_one || reloaded.process.plans.get(PARTNERS) != changed.process.plans.get(PARTNERS) {
        return None;
    }
    catalog::log_partner_errors(&faults);
    Some(Arc::new(reloaded))
}

/// Returns the hub with only its partner files reloaded, for use when adapters or schemas are invalid. Returns `None` if the
/// partner files are unchanged or cannot be loaded.
fn partners_alone(hub: &Hub) -> Option<ReloadResult> {
    let digests = digests(hub).ok().filter(|current| current.get(PARTNERS) != hub.process.plans.get(PARTNERS))?;
    with_partners(hub, &digests).ok()
}

/// Returns a hub with the existing schemas and adapters and the current partner files, along with the errors of invalid partner
/// files. Its heartbeat takes the partner files' digest from `digests`.
fn with_partners(hub: &Hub, digests: &BTreeMap<String, String>) -> Result<ReloadResult, Vec<Fault>> {
    let (agreements, faults) = catalog::changed_agreements(&hub.config, &hub.keys, &hub.registry, &hub.agreements)?;
    let mut reloaded =
        hub.with_definitions(hub.config.clone(), Arc::clone(&hub.registry), Arc::new(agreements), hub.adapters.clone());
    reloaded.process.plans.extend(digests.get(PARTNERS).map(|digest| (PARTNERS.to_owned(), digest.clone())));
    stamp_partner_change(&mut reloaded, hub);
    Ok((reloaded, faults))
}

/// Puts the current time in the heartbeat of `reloaded` if its partner files differ from those of `old`, so that other
/// processes can tell whose files are newer.
fn stamp_partner_change(reloaded: &mut Hub, old: &Hub) {
    if reloaded.process.plans.get(PARTNERS) != old.process.plans.get(PARTNERS) {
        reloaded.process.plans.insert(db::process::RENEWED.to_owned(), model::clock::millis().to_string());
    }
}

/// Computes the digests of the partner, adapter and schema files before a reload reads them. Other processes see these
/// digests. The digests of all other files stay as they were at startup.
fn digests(hub: &Hub) -> Result<BTreeMap<String, String>, Vec<Fault>> {
    assets::extract_if_missing(&hub.config).map_err(|fault| vec![fault])?;
    let mut digests = digest::config_digests(&hub.config, &hub.keys);
    digests.retain(|part, _| part == PARTNERS || MAPPING.contains(&part.as_str()));
    Ok(digests)
}

/// Polls the database until its subject schemes (whether a partner receives a dataset's source keys or pseudonyms) differ from
/// those this process uses. Returns a hub that uses the stored schemes.
async fn changed_schemes(hub: Arc<Hub>) -> Arc<Hub> {
    loop {
        match Box::pin(subjects::sync(&hub.store, &hub.keys, &hub.agreements)).await {
            Ok(stored) if schemes_differ(hub.agreements.schemes(), &stored) => {
                let agreements = Arc::new(Agreements::clone(&hub.agreements).with_schemes(stored));
                let mut reloaded =
                    hub.with_definitions(hub.config.clone(), Arc::clone(&hub.registry), agreements, hub.adapters.clone());
                rekey::announce(&mut reloaded.process, reloaded.agreements.schemes());
                return Arc::new(reloaded);
            }
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "the subject schemes could not be read; retrying"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether the `stored` subject schemes (whether a partner receives source keys or pseudonyms) differ from the `used`
/// ones, which requires a restart of the roles. An entry missing from `used` counts only if it is `Moving` (switching to
/// pseudonyms), because all routers must agree on that.
fn schemes_differ(used: &Schemes, stored: &Schemes) -> bool {
    stored.iter().any(|(pair, scheme)| used.get(pair).map_or(*scheme == Scheme::Moving, |used| used != scheme))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partner(slug: &str, form: &str) -> String {
        let token = hex::encode(slug);
        format!(
            "slug = '{slug}'\nname = 'P'\n[transport]\nkind = 'mailbox'\ntoken = 'sha256:{token:0>64}'\n[[agreement]]\nid = 'x'\ndataset = 'person'\npurpose = 'p'\n\
             legal_basis = 'law'\nvalid_from = '2017-07-01'\nvalid_to = '2017-12-31'\ndivisions = ['22']\n[agreement.fields]\nname = '{form}'\n"
        )
    }

    /// Returns a configuration without adapters or policies, and with these partners in the folder `b`.
    fn config_with(dir: &Path, slugs: &[&str]) -> Config {
        let mut config = Config::load(None, Some(dir)).unwrap();
        let paths = &mut config.paths;
        for (path, name) in [(&mut paths.adapters, "a"), (&mut paths.partners, "b"), (&mut paths.policies, "c")] {
            *path = dir.join(name);
            fs::create_dir(&*path).unwrap();
        }
        config.paths.schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../schemas");
        for slug in slugs {
            fs::write(dir.join(format!("b/{slug}.toml")), partner(slug, "plain")).unwrap();
        }
        config
    }

    /// A command run with `--data` from another working directory must not delete the last-known-good copies.
    #[test]
    fn a_start_without_the_partners_folder_keeps_last_good_copies() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = config_with(dir.path(), &["bank"]);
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

    /// An invalid draft of a disconnected adapter must not block a reload.
    #[tokio::test(flavor = "multi_thread")]
    async fn only_connected_adapters_are_reloaded() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = config_with(dir.path(), &[]);
        let funeral = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../adapters/funeral");
        std::os::unix::fs::symlink(funeral, dir.path().join("a/funeral")).unwrap();
        fs::create_dir(dir.path().join("a/draft")).unwrap();
        fs::write(dir.path().join("a/draft/adapter.toml"), "unfinished").unwrap();
        config.hub.systems = vec!["funeral".to_owned()];
        let hub = Box::pin(Hub::open(config, None)).await.unwrap();
        assert_eq!(adapters(&hub, &hub.registry).unwrap().len(), 1);
        hub.bus.close().await;
    }

    /// Otherwise the doctor would report different settings after every restart.
    #[tokio::test(flavor = "multi_thread")]
    async fn serving_extra_partitions_does_not_change_the_settings_digest() {
        let dir = tempfile::tempdir().unwrap();
        let config = config_with(dir.path(), &[]);
        let store = db::Store::open(&config.store_url()).await.unwrap();
        store.migrate().await.unwrap();
        store.write("INSERT INTO queue_depth (queue, messages, at) VALUES ('records.3', 0, 0)", &[]).await.unwrap();
        store.close().await;
        let hub = Box::pin(Hub::open(config.clone(), None)).await.unwrap();
        assert_eq!((hub.config.bus.partitions, &hub.process.plans), (4, &digest::config_digests(&config, &hub.keys)));
        hub.bus.close().await;
    }

    /// Otherwise records would bypass the partner until the next reload.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_briefly_missing_file_does_not_remove_its_partner() {
        let dir = tempfile::tempdir().unwrap();
        let config = config_with(dir.path(), &["bank"]);
        let (file, copy) = (dir.path().join("b/bank.toml"), dir.path().join(".partners/bank.toml"));
        let mut watcher = ReloadWatcher::of(&config);
        let hub = Box::pin(Hub::open(config, None)).await.unwrap();
        let stale = copy.with_file_name("stale.toml");
        fs::write(&stale, "").unwrap();
        fs::remove_file(&file).unwrap();
        let put_back = async {
            // The first load deletes this file.
            while stale.exists() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            fs::write(&file, partner("bank", "masket")).unwrap();
        };
        let both = Box::pin(async { tokio::join!(put_back, watcher.next(&hub)).1 });
        let reloaded = tokio::time::timeout(Duration::from_secs(60), both).await.unwrap();
        assert!(reloaded.agreements.partner("bank").is_some() && copy.exists());
        fs::remove_file(&file).unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(60), Box::pin(watcher.next(&reloaded))).await.unwrap();
        assert!(
            ended.agreements.partner("bank").is_none() && !copy.exists(),
            "otherwise an invalid draft would bring the partner back"
        );
        hub.bus.close().await;
    }

    /// If the file is briefly moved away a second time, its removal needs a new confirmation.
    #[test]
    fn a_pending_confirmation_is_reset_when_the_file_returns() {
        let (present, absent): (FileSnapshot, FileSnapshot) =
            (vec![(PathBuf::from("bank.toml"), (1, 1, 1, 1), true)], Vec::new());
        let mut polls = PollState { last: present.clone(), needs_confirmation: false };
        let seen = [&absent, &absent, &present, &present, &absent, &absent, &absent].map(|now| {
            let reading = polls.observe_snapshot(now, &present);
            polls.needs_confirmation |= reading == Some(false);
            reading
        });
        assert_eq!(seen, [None, Some(false), None, None, None, Some(false), Some(true)]);
    }

    /// A dangling symlink is an invalid partner file, so removing it must count as a change.
    #[test]
    fn dangling_symlinks_are_watched_except_editor_locks() {
        let dir = tempfile::tempdir().unwrap();
        let config = config_with(dir.path(), &[]);
        for name in ["b/bank.toml", "b/.#bank.toml"] {
            std::os::unix::fs::symlink("nowhere", dir.path().join(name)).unwrap();
        }
        assert_eq!(
            snapshot_files(&config).into_iter().map(|(file, ..)| file).collect::<Vec<_>>(),
            [dir.path().join("b/bank.toml")]
        );
    }

    /// Agreements that were narrowed or ended must take effect despite another invalid file.
    #[tokio::test(flavor = "multi_thread")]
    async fn an_invalid_partner_file_blocks_only_its_own_update() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = config_with(dir.path(), &["broken", "ended", "narrowed"]);
        config.hub.partners = vec!["ended".to_owned()];
        let file = |slug: &str| dir.path().join(format!("b/{slug}.toml"));
        let mut watcher = ReloadWatcher::of(&config);
        let hub = Box::pin(Hub::open(config, None)).await.unwrap();
        // Simulate a hub that could not write the last-known-good copies.
        fs::remove_dir_all(dir.path().join(".partners")).unwrap();
        fs::write(file("broken"), partner("broken", "masket")).unwrap();
        fs::write(file("draft"), "unfinished").unwrap();
        fs::write(file("narrowed"), partner("narrowed", "masked")).unwrap();
        fs::remove_file(file("ended")).unwrap();
        for reads_all in [false, true] {
            if reads_all {
                watcher.force_reload();
            }
            let reloaded = tokio::time::timeout(Duration::from_secs(60), Box::pin(watcher.next(&hub))).await.unwrap();
            let partners = reloaded.agreements.partners().iter();
            let forms =
                partners.flat_map(|one| one.agreements[0].fields.values().map(move |form| (one.slug.as_str(), form.as_str())));
            assert_eq!(forms.collect::<Vec<_>>(), [("broken", "plain"), ("narrowed", "masked")]);
            assert_eq!((Arc::ptr_eq(&reloaded.registry, &hub.registry), watcher.is_partial), (!reads_all, false));
            assert_eq!(
                reloaded.process.plans[PARTNERS],
                digest::config_digests(&hub.config, &hub.keys)[PARTNERS],
                "as after a start"
            );
            assert!(reloaded.process.plans[db::process::RENEWED].parse::<i64>().unwrap() > hub.process.started_at);
        }
        hub.bus.close().await;
    }

    /// A narrowed agreement must be loaded as soon as its file becomes readable.
    #[test]
    fn becoming_readable_is_a_change_but_becoming_unreadable_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let readable = snapshot_files(&config_with(dir.path(), &["bank"]));
        let unreadable: FileSnapshot = readable.iter().map(|(file, stamp, _)| (file.clone(), *stamp, false)).collect();
        let seen = |now: &FileSnapshot, evaluated: &FileSnapshot| {
            PollState { last: now.clone(), needs_confirmation: false }.observe_snapshot(now, evaluated)
        };
        assert_eq!(
            [seen(&readable, &unreadable), seen(&unreadable, &readable), seen(&readable, &readable)],
            [Some(false), None, None]
        );
    }
}
