//! Files in a drop folder, `<inbox>/<system>/`, read in the order of their names; full files and deltas by their days.
//!
//! A file's life: settled -> digest -> verified as a whole -> rows in batches -> position says `read` -> noted in
//! `file_seen` -> moved to `.done/`. Each step can be repeated after a crash: rows come again with the same origin, and
//! what follows the position is done again from the position. A file that several objects read, such as a workbook with
//! several sheets, is moved by the last of them. A file that fails as a whole gives one bad row and goes to
//! `.quarantine/` beside a `.fault.json`; moved back into the folder it is read again. Small files share a batch.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use async_trait::async_trait;

use super::{Batch, Error, ObjectOptions, Position, Source, SourceContext, Sources, UNREACHABLE, each, source_options};
use crate::{
    decode::{
        self, Format, RowReader,
        beside::InFolder,
        options::{self, OneOrMany},
    },
    glob,
    load::{Load, Loads},
};
use base::{
    envelope::System,
    error::{Code, Fault},
};

mod again;
pub mod archive;
mod away;
mod backlog;
mod finish;
pub mod folder;
mod name;
mod reader;
pub mod remote;
pub mod sheets;
mod state;
mod waiting;

pub use away::forget;

use away::Away;
use backlog::Kin;
use folder::{Folder, Stamp};
use remote::{Options, Remote};
use state::{Seen, Stage, State};

/// A file was changed or taken away while it was being read.
pub const FILE_CHANGED: Code = Code::new(2060);
/// The drop folder cannot be read or written.
pub const FOLDER: Code = Code::new(2061);

/// Where files lie that were read to their end, and those that were refused whole.
const DONE: &str = ".done";
pub const QUARANTINE: &str = ".quarantine";

/// The option that an object gets whose program reads `%file`.
const NAME_COUNTS: &str = "name_counts";

/// A whole file is read for its digest and its control totals: time for a gigabyte on a slow disk.
const VERIFY_LIMIT: Duration = Duration::from_secs(600);
/// Time for one batch of rows, one scan or one move.
const STEP_LIMIT: Duration = Duration::from_secs(60);
/// Files of one batch.
const FILES: usize = 64;

/// File sources of one system. Source options: `settle` (`2s`), and `sftp` with its own
/// options for files that are fetched first. Object options: `files` (a glob or a list), `format`, and
/// the options of the format.
///
/// # Errors
/// Every unknown or wrong option.
pub fn open(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    context: &SourceContext,
) -> Result<Sources, Vec<Fault>> {
    let mut made = folders(system, source, objects, context)?;
    for (_, source) in &mut made {
        if let Some(remote) = &mut source.remote {
            source.kin.fetch_with(remote);
        }
    }
    Ok(made.into_iter().map(|(name, source)| (name, Box::new(source) as Box<dyn Source>)).collect())
}

/// The same for files that were read before and put away, see [`again`].
///
/// # Errors
/// As [`open`].
pub fn open_again(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    context: &SourceContext,
    asked: &super::Again,
) -> Result<Sources, Vec<Fault>> {
    let made = folders(system, source, objects, context)?;
    let again = |source: FileSource| Box::new(again::Again::new(source, asked)) as Box<dyn Source>;
    Ok(made.into_iter().map(|(name, source)| (name, again(source))).collect())
}

fn folders(
    system: &System,
    source: &toml::Table,
    objects: &[ObjectOptions],
    context: &SourceContext,
) -> Result<Vec<(String, FileSource)>, Vec<Fault>> {
    let given: Options = source_options(source)?;
    let settle = options::millis(given.settle.as_deref().unwrap_or("2s")).and_then(|millis| u64::try_from(millis).ok());
    let Some(settle) = settle else {
        return Err(vec![options::bad("settle", "is no length of time").expected("for example `2s`")]);
    };
    let place = given.place()?;
    let mut made = each(objects, |object| {
        let mut table = object.own();
        table.insert("key".to_owned(), object.key.clone().into());
        let loads = Loads::take(&object.name, &mut table);
        let (loads, Files { globs, format }) = match (loads, files_of(&table)) {
            (Ok(loads), Ok(files)) => (loads, files),
            (loads, files) => return Err([loads.err(), files.err()].into_iter().flatten().flatten().collect()),
        };
        let (inbox, settle) = (context.inbox.join(system.as_str()), Duration::from_millis(settle));
        let folder = Folder::new(inbox.clone(), globs, settle).in_pairs(format.companion());
        let remote = place.clone().map(|place| Remote {
            place,
            store: context.store.clone(),
            system: system.clone(),
            inbox,
            globs: folder.all_globs(),
            settle,
            again: false,
        });
        let name_counts = table.contains_key(NAME_COUNTS);
        let seen = Seen { store: context.store.clone(), system: system.clone(), object: object.name.clone(), name_counts };
        Ok(FileSource {
            folder,
            seen,
            others: Vec::new(),
            kin: Kin::default(),
            format,
            loads,
            remote,
            workbooks: Vec::new(),
            open: None,
            waiting: VecDeque::new(),
            told: Position::default(),
            alone: false,
            strays: 0,
            away: Away::default(),
        })
    })?;
    acquaint(&mut made, objects);
    Ok(made)
}

/// Tells the objects of a system of one another: they share a folder.
fn acquaint(made: &mut [(String, FileSource)], objects: &[ObjectOptions]) {
    let all: Vec<(Seen, Vec<String>)> =
        made.iter().map(|(_, source)| (source.seen.clone(), source.folder.globs().to_vec())).collect();
    let workbooks: Vec<sheets::Reading> = objects
        .iter()
        .zip(&all)
        .filter(|(object, _)| object.options.get("format").and_then(toml::Value::as_str) == Some("xlsx"))
        .filter(|(object, _)| !object.options.contains_key("archive"))
        .map(|(object, (_, globs))| sheets::Reading { globs: globs.clone(), sheet: object.options.get("sheet").cloned() })
        .collect();
    let loaded: Vec<(String, Loads, Folder)> =
        made.iter().filter_map(|(name, source)| Some((name.clone(), source.loads.clone()?, source.folder.clone()))).collect();
    for (name, source) in &mut *made {
        let keys = source.loads.as_ref().map(|loads| &loads.keys);
        let kin = loaded.iter().filter(|(other, loads, _)| *other != *name && Some(&loads.keys) == keys);
        source.kin.objects = kin.cloned().collect();
        source.workbooks.clone_from(&workbooks);
        source.others = all.iter().filter(|(other, _)| other.object != *name).cloned().collect();
    }
    let globs: Vec<String> = made.iter().flat_map(|(_, source)| source.folder.all_globs()).collect();
    if let Some((_, first)) = made.first_mut() {
        first.folder.count_strays(globs);
    }
}

/// What the options of an object say about its files.
pub struct Files {
    /// Names in the drop folder: of the files, or of the archives they come in.
    pub globs: Vec<String>,
    pub format: Arc<dyn Format>,
}

/// Reads `files`, `archive`, `format`, and the options of archives and of the format; `key` is that of the object, if it is known.
///
/// # Errors
/// Every unknown or wrong option.
pub fn files_of(table: &toml::Table) -> Result<Files, Vec<Fault>> {
    let mut table = table.clone();
    let mut faults = Vec::new();
    let mut globs = |table: &mut toml::Table, option: &str| -> Option<Vec<String>> {
        let given = table.remove(option)?;
        let globs = given.try_into::<OneOrMany>().map(OneOrMany::into_vec).unwrap_or_default();
        if globs.is_empty() || !globs.iter().all(|glob| glob::valid_glob(glob)) {
            faults.push(options::bad(option, "must be a file name with `*` and `?`, or a list of them, without folders"));
        }
        Some(globs)
    };
    let (files, archives) = (globs(&mut table, "files"), globs(&mut table, "archive"));
    let Some(files) = files else {
        return Err(vec![options::bad("files", "is missing").expected("a file name with `*` and `?`")]);
    };
    table.remove(NAME_COUNTS);
    let key = table.remove("key");
    let name = table.remove("format").and_then(|format| format.as_str().map(str::to_owned)).unwrap_or_default();
    // Other formats leave it to the program whether a row has a key.
    table.extend(key.filter(|_| name == "xlsx").map(|key| ("key".to_owned(), key)));
    let limits = archive::Limits::take(&mut table, archives.is_some()).map_err(|more| faults.extend(more));
    let format = decode::open(&name, &table).map_err(|more| faults.extend(more));
    let (true, Ok(limits), Ok(format)) = (faults.is_empty(), limits, format) else { return Err(faults) };
    let format: Arc<dyn Format> = format.into();
    Ok(match archives {
        Some(globs) => Files { globs, format: Arc::new(archive::Archive::new(format, files, limits)) },
        None => Files { globs: files, format },
    })
}

/// The files of one object.
struct FileSource {
    folder: Folder,
    seen: Seen,
    /// What the system's other objects have read, and their globs: a workbook with several sheets is a file of several objects.
    others: Vec<(Seen, Vec<String>)>,
    kin: Kin,
    workbooks: Vec<sheets::Reading>,
    format: Arc<dyn Format>,
    loads: Option<Loads>,
    remote: Option<Remote>,
    open: Option<Open>,
    /// Ready when the folder was last looked at, and not begun since.
    waiting: VecDeque<String>,
    /// The position behind the last batch.
    told: Position,
    /// The next batch is of one file: the last one was in vain, and one file of several may be why.
    alone: bool,
    /// As last reported.
    strays: usize,
    away: Away,
}

/// A file being read.
struct Open {
    state: State,
    stamp: Stamp,
    rows: Box<dyn RowReader>,
}

#[async_trait]
impl Source for FileSource {
    async fn read(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        if *position != self.told {
            // The last batch was not kept: its files come again, in their order.
            self.waiting.clear();
            self.alone = true;
        }
        let alone = std::mem::replace(&mut self.alone, true);
        let mut batch = self.read_file(position, max).await?;
        if !alone && self.loads.is_none() {
            batch = self.share(batch, max).await?;
        }
        self.told = batch.next.clone();
        self.alone = false;
        Ok(batch)
    }

    async fn stored(&mut self, position: &Position) -> Result<(), Error> {
        match State::of(position) {
            Some(state) => self.finish(state).await,
            None => Ok(()),
        }
    }

    fn gave_way(&mut self) -> Option<String> {
        self.kin.gave_way.take()
    }
}

enum Picked {
    Nothing,
    Refused(State),
    Open(Open),
}

impl FileSource {
    /// Rows of the file that is open, or of the next one.
    async fn read_file(&mut self, position: &Position, max: usize) -> Result<Batch, Error> {
        if let Some(state) = State::of(position) {
            // The process may have died between storing this position and putting the files away.
            self.finish(state.clone()).await?;
            let state = State { behind: Vec::new(), ..state };
            match state.stage {
                Stage::Open => return self.go_on(state, max).await,
                // It may have come back as it was: the rows it gave are counted.
                Stage::Gone => {
                    if let Some(open) = self.again(State { stage: Stage::Open, ..state }).await? {
                        return self.batch(open, Batch::default(), max).await;
                    }
                }
                Stage::Read | Stage::Refused => {}
            }
        }
        match self.pick().await? {
            Picked::Nothing => Ok(Batch { next: position.clone(), ..Batch::default() }),
            Picked::Refused(state) => Ok(reader::refused(&self.seen.object, state)),
            Picked::Open(open) => self.batch(open, Batch::default(), max).await,
        }
    }

    /// Adds files that are waiting while there is room: what a hand-over costs, dozens of small files cost once.
    async fn share(&mut self, mut batch: Batch, max: usize) -> Result<Batch, Error> {
        while batch.rows.len() + batch.bad.len() < max {
            let Some(mut ended) = State::of(&batch.next).filter(|state| state.stage == Stage::Read) else { break };
            let mut behind = std::mem::take(&mut ended.behind);
            behind.push(ended);
            if behind.len() == FILES {
                break;
            }
            let Some(Picked::Open(mut open)) = self.next_waiting(&behind).await? else { break };
            open.state.behind = behind;
            batch = self.batch(open, batch, max).await?;
        }
        Ok(batch)
    }

    async fn verify(&mut self, state: State, stamp: Stamp) -> Result<Picked, Error> {
        let (folder, format) = (self.folder.clone(), Arc::clone(&self.format));
        blocking(VERIFY_LIMIT, move || {
            let (mut file, opened) = folder.input(&state.file)?;
            if opened != stamp {
                return Ok(Picked::Nothing);
            }
            let verified =
                format.verify(&mut file).and_then(|records| Ok((records, format.rows(Box::new(reopen(&folder, &state)?))?)));
            Ok(match verified {
                Ok((records, rows)) => Picked::Open(Open { state: State { records, ..state }, stamp, rows }),
                Err(faults) => Picked::Refused(State { stage: Stage::Refused, faults, ..state }),
            })
        })
        .await
    }

    /// Goes on in a file that was open, in this process or in one before it.
    async fn go_on(&mut self, state: State, max: usize) -> Result<Batch, Error> {
        let (folder, file) = (self.folder.clone(), state.file.clone());
        let stamp = blocking(STEP_LIMIT, move || Ok(folder.stamp(&file).ok())).await?;
        // A file with another stamp may have the same content: somebody changed its owner, or copied it anew.
        if let Some(open) = self.open.take().filter(|open| open.state == state && Some(open.stamp) == stamp) {
            return self.batch(open, Batch::default(), max).await;
        }
        match self.again(state.clone()).await? {
            Some(open) => self.batch(open, Batch::default(), max).await,
            None => Ok(reader::gone(&self.seen.object, state)),
        }
    }

    /// Opens a file behind the last row handed over, if it still has the content it had.
    async fn again(&mut self, state: State) -> Result<Option<Open>, Error> {
        let (folder, format) = (self.folder.clone(), Arc::clone(&self.format));
        blocking(VERIFY_LIMIT, move || Ok(reader::resume(&folder, &*format, state).ok())).await
    }

    /// Adds rows of a file to a batch.
    async fn batch(&mut self, open: Open, batch: Batch, max: usize) -> Result<Batch, Error> {
        let (folder, object) = (self.folder.clone(), self.seen.object.clone());
        let (mut batch, open) = blocking(STEP_LIMIT, move || Ok(reader::fill(&folder, &object, open, batch, max))).await?;
        self.open = open.map(|open| Open { state: State { behind: Vec::new(), ..open.state }, ..open });
        batch.load = State::of(&batch.next).and_then(|state| self.load(&state));
        Ok(batch)
    }

    /// A file that went away before its end belongs to no load any more.
    fn load(&self, state: &State) -> Option<Load> {
        let load = self.loads.as_ref()?.of_file(&state.file, &state.load(), name::day(&state.file));
        match state.stage {
            Stage::Open => Some(load),
            Stage::Read => Some(Load { ended: true, ..load }),
            Stage::Refused | Stage::Gone => None,
        }
    }
}

fn reopen(folder: &Folder, state: &State) -> Result<InFolder, Vec<Fault>> {
    folder.input(&state.file).map(|(file, _)| file).map_err(|error| vec![decode::unreadable(&error)])
}

/// Runs disk work off the async threads, with a time limit.
async fn blocking<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let fault = |what: String| Fault::new(FOLDER, format!("the drop folder does not work: {what}"));
    let hint = "check that the folder is mounted, has space and may be read and written";
    match tokio::time::timeout(limit, tokio::task::spawn_blocking(work)).await {
        Ok(Ok(Ok(done))) => Ok(done),
        Ok(Ok(Err(error))) => Err(Error::Unreachable(fault(error.kind().to_string()).hint(hint))),
        Ok(Err(_)) => Err(Error::Unreachable(fault("a task ended early".to_owned()))),
        Err(_) => Err(Error::Unreachable(fault(format!("no answer within {} s", limit.as_secs())).hint(hint))),
    }
}

fn disk(error: &std::io::Error) -> Error {
    let fault = Fault::new(FOLDER, format!("the drop folder does not work: {}", error.kind()));
    Error::Unreachable(fault.hint("check that the folder is mounted, has space and may be read and written"))
}

fn unreachable(error: &store::Error) -> Error {
    Error::Unreachable(Fault::new(UNREACHABLE, "the store of the hub does not answer").hint(error.fault().to_string()))
}
