//! Builds file sources from the options of a system and its objects.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use tokio_util::sync::CancellationToken;

use super::{
    FileRetries, FileSource, archive,
    backlog::SiblingObjects,
    folder::DropFolder,
    grown_after_archive::ArchiveWatcher,
    reread,
    sftp::{Options, RemoteFolder, SftpFetcher},
    sheets,
    state::FileHistory,
    truncated::UploadWaits,
};
use crate::{
    NAME_COUNTS, ObjectOptions, Position, RereadScope, Source, SourceContext, Sources, build_per_object, load::LoadConfig,
    source_options,
};
use errors::Fault;
use formats::{
    Format, glob,
    options::{self, OneOrMany},
};
use model::event::System;

/// The source option with the password of zip archives.
pub const ARCHIVE_PASSWORD: &str = "archive_password";

/// Creates the file sources of one system, one per source object (file pattern).
///
/// The source options are `settle` (how long a file must stay unchanged, default `2s`) and `sftp` with its own options, for
/// files that must be fetched first. The object options are `files` (a glob or a list), `format`, and the options of the
/// format.
///
/// # Errors
/// Returns an error for each unknown or invalid option.
pub fn open(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    context: &SourceContext,
) -> Result<Sources, Vec<Fault>> {
    let mut made = build_sources(system, source, objects, context)?;
    // An object also fetches the files of the objects that share its keys.
    let may_be_cut: Vec<String> =
        made.iter().filter_map(|(_, source)| source.remote.as_ref()).flat_map(|remote| remote.may_be_cut.clone()).collect();
    for (_, source) in &mut made {
        if let Some(remote) = &mut source.remote {
            remote.may_be_cut.clone_from(&may_be_cut);
            source.siblings.add_to_fetch(remote);
        }
    }
    Ok(made.into_iter().map(|(name, source)| (name, Box::new(source) as Box<dyn Source>)).collect())
}

/// Returns the SFTP settings in a system's source options, if there are any.
///
/// # Errors
/// Returns an error for each unknown or invalid option.
pub fn sftp_target(source: &toml::Table) -> Result<Option<RemoteFolder>, Vec<Fault>> {
    source_options::<Options>(source)?.to_target()
}

/// Creates one source per source object (file pattern) that rereads the archived and quarantined files selected by `scope`. The
/// options are those of [`open`]. See [`reread`].
///
/// # Errors
/// The same as [`open`].
pub fn open_for_reread(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    context: &SourceContext,
    scope: &RereadScope,
) -> Result<Sources, Vec<Fault>> {
    let made = build_sources(system, source, objects, context)?;
    let to_rereader = |source: FileSource| Box::new(reread::FileRereader::new(source, scope)) as Box<dyn Source>;
    Ok(made.into_iter().map(|(name, source)| (name, to_rereader(source))).collect())
}

fn build_sources(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    context: &SourceContext,
) -> Result<Vec<(String, FileSource)>, Vec<Fault>> {
    let given: Options = source_options(source)?;
    let settle =
        options::parse_duration_millis(given.settle.as_deref().unwrap_or("2s")).and_then(|millis| u64::try_from(millis).ok());
    let Some(settle) = settle else {
        return Err(vec![options::invalid_option("settle", "is not a valid duration").expected("for example `2s`")]);
    };
    let target = given.to_target()?;
    let mut made = build_per_object(objects, |object| {
        let mut table = object.source_specific();
        table.insert("key".to_owned(), object.key.clone().into());
        add_sibling_row_paths(&mut table, objects.iter().map(|other| &other.options));
        let loads = LoadConfig::take(&object.name, &mut table);
        // `table` decides whether a file is read again, so it does not get the password.
        let mut with_password = table.clone();
        with_password.extend(given.archive_password.clone().map(|password| (ARCHIVE_PASSWORD.to_owned(), password.into())));
        let (loads, FileSelection { globs, format }) = match (loads, parse_file_options(&with_password)) {
            (Ok(loads), Ok(files)) => (loads, files),
            (loads, files) => return Err([loads.err(), files.err()].into_iter().flatten().flatten().collect()),
        };
        let (inbox, settle) = (context.inbox.join(system.as_str()), Duration::from_millis(settle));
        let folder = DropFolder::new(inbox.clone(), globs, settle).with_sidecar(format.companion());
        let remote = target.clone().map(|target| SftpFetcher {
            target,
            store: context.store.clone(),
            system: system.clone(),
            inbox,
            globs: folder.all_globs(),
            loads: loads.iter().map(|loads| (folder.all_globs(), loads.clone())).collect(),
            settle,
            may_be_cut: if format.may_be_cut() { folder.all_globs() } else { Vec::new() },
            stop: CancellationToken::new(),
            is_reread: false,
            pending_removals: Arc::default(),
        });
        let file_history = history(system, object, &table, context);
        Ok(FileSource {
            attempts_in: Some(folder.clone()),
            attempt: None,
            reservation: None,
            options: table,
            folder,
            history: file_history,
            others: Vec::new(),
            siblings: SiblingObjects::default(),
            format,
            loads,
            remote,
            workbooks: Vec::new(),
            open: None,
            waiting: VecDeque::new(),
            retries: FileRetries::default(),
            last_position: Position::default(),
            single_file: false,
            has_denied_file: false,
            has_stalled_writer: false,
            unmatched_files: 0,
            archive_watcher: ArchiveWatcher::default(),
            waits: UploadWaits::default(),
        })
    })?;
    link_siblings(&mut made, objects);
    Ok(made)
}

/// Creates the database handle to the history of files that a source object (file pattern) has read. `table` holds the object's
/// options.
fn history(system: &System, object: &ObjectOptions, table: &toml::Table, context: &SourceContext) -> FileHistory {
    FileHistory {
        store: context.store.clone(),
        system: system.clone(),
        object: object.name.clone(),
        name_counts: table.contains_key(NAME_COUNTS),
        loads: Vec::new(),
    }
}

/// If `table` holds the options of an XML source object, adds to it the `rows` paths of `all` objects of the system, so that
/// the decoder does not take their elements for renamed rows.
pub fn add_sibling_row_paths<'a>(table: &mut toml::Table, all: impl Iterator<Item = &'a toml::Table>) {
    if table.get("format").and_then(toml::Value::as_str) == Some("xml") {
        let rows: Vec<&str> = all.filter_map(|other| other.get("rows")?.as_str()).collect();
        table.insert(formats::xml::SIBLINGS.to_owned(), rows.into());
    }
}

/// Gives each file source the file patterns, file history and load rules of the system's other source objects, which share its
/// drop folder.
fn link_siblings(made: &mut [(String, FileSource)], objects: &[ObjectOptions]) {
    let loaded: Vec<(String, LoadConfig, DropFolder)> =
        made.iter().filter_map(|(name, source)| Some((name.clone(), source.loads.clone()?, source.folder.clone()))).collect();
    for (name, source) in &mut *made {
        let keys = source.loads.as_ref().map(|loads| &loads.keys);
        let sharing = loaded.iter().filter(|(_, loads, _)| Some(&loads.keys) == keys);
        source.siblings.objects = sharing.clone().filter(|(other, ..)| *other != *name).cloned().collect();
        source.history.loads = sharing.map(|(object, loads, _)| (object.clone(), loads.clone())).collect();
    }
    let all: Vec<(FileHistory, Vec<String>)> =
        made.iter().map(|(_, source)| (source.history.clone(), source.folder.globs().to_vec())).collect();
    let workbooks: Vec<sheets::WorkbookSelection> = objects
        .iter()
        .zip(&all)
        .filter(|(object, _)| object.options.get("format").and_then(toml::Value::as_str) == Some("xlsx"))
        .filter(|(object, _)| !object.options.contains_key("archive"))
        .map(|(object, (_, globs))| sheets::WorkbookSelection { globs: globs.clone(), options: object.options.clone() })
        .collect();
    for (name, source) in &mut *made {
        source.workbooks.clone_from(&workbooks);
        source.others = all.iter().filter(|(other, _)| other.object != *name).cloned().collect();
    }
    let globs: Vec<String> = made.iter().flat_map(|(_, source)| source.folder.all_globs()).collect();
    if let Some((_, first)) = made.first_mut() {
        first.folder.count_unmatched(globs);
    }
}

/// The file name globs and the decoder of one object.
pub struct FileSelection {
    /// The globs that match names in the drop folder: those of the files, or of the archives that contain them.
    pub globs: Vec<String>,
    pub format: Arc<dyn Format>,
}

/// Parses a source object's `files`, `archive` and `format` options, with those of the archive and the format, into its file
/// patterns and decoder. The table may also contain the object's `key`.
///
/// # Errors
/// Returns an error for each unknown or invalid option.
pub fn parse_file_options(table: &toml::Table) -> Result<FileSelection, Vec<Fault>> {
    let mut table = table.clone();
    let mut faults = Vec::new();
    let mut globs = |table: &mut toml::Table, option: &str| -> Option<Vec<String>> {
        let given = table.remove(option)?;
        let globs = given.try_into::<OneOrMany>().map(OneOrMany::into_vec).unwrap_or_default();
        if globs.is_empty() || !globs.iter().all(|glob| glob::valid_glob(glob)) {
            faults.push(options::invalid_option(
                option,
                "must be a file name with `*` and `?`, or a list of them, without folders",
            ));
        }
        Some(globs)
    };
    let (files, archives) = (globs(&mut table, "files"), globs(&mut table, "archive"));
    let Some(files) = files else {
        return Err(vec![options::invalid_option("files", "is missing").expected("a file name with `*` and `?`")]);
    };
    table.remove(NAME_COUNTS);
    let key = table.remove("key");
    let name = table.remove("format").and_then(|format| format.as_str().map(str::to_owned)).unwrap_or_default();
    // Other formats leave the check for a key to the mapping script.
    table.extend(key.filter(|_| name == "xlsx" || name == "xml").map(|key| ("key".to_owned(), key)));
    let password = table.remove(ARCHIVE_PASSWORD).and_then(|password| password.as_str().map(str::to_owned));
    let is_gzip = |glob: &String| glob.to_lowercase().ends_with(".gz");
    let limits = archive::ArchiveLimits::take(&mut table, archives.is_some() || files.iter().any(is_gzip))
        .map_err(|more| faults.extend(more));
    let format = formats::open(&name, &table).map_err(|more| faults.extend(more));
    let (true, Ok(limits), Ok(format)) = (faults.is_empty(), limits, format) else { return Err(faults) };
    let format: Arc<dyn Format> = format.into();
    Ok(match archives {
        Some(globs) => {
            FileSelection { globs, format: Arc::new(archive::Archive::new(format, files, limits).with_password(password)) }
        }
        None => FileSelection { format: Arc::new(archive::Gzip::new(format, limits, files.iter().all(is_gzip))), globs: files },
    })
}
