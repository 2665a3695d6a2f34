//! Reads ZIP archives. Each matching member is decoded as if it were in the drop folder.
//!
//! Nothing is unpacked to disk. One member at a time is inflated into memory with its sidecar file, under limits on the
//! inflated size. The whole archive is rejected if it is damaged, exceeds a limit or has a name that escapes it. A member
//! that its format rejects gives one error, and the other members are still read.

use std::{
    io::{self, BufReader, Cursor, Read, Seek, SeekFrom},
    sync::Arc,
};

use bytes::Bytes;
use serde::Deserialize;
use zip::{ZipArchive, ZipReadOptions, result::ZipError};

mod gzip;
mod names;
#[cfg(test)]
mod tests;

use errors::{Code, Fault};
use formats::{
    BadRow, DecodedRow, Format, Input, RowReader,
    glob::matches,
    inflate::{self, InflateBudget, broken},
    options, resource_exhaustion, sidecar,
};
pub use gzip::Gzip;
pub(super) use names::decode_file_name;
pub use names::{NAME, NESTED};
use names::{base_name, checked_name, is_junk_file};

/// The archive contains no file that the object reads.
pub const NO_MATCHING_MEMBER: Code = Code::new(3414);

/// Maximum number of errors reported when all members are rejected.
const MAX_REPORTED_ERRORS: usize = 20;

/// The limits on an archive: entry count, inflated sizes and compression ratio.
#[derive(Debug, Clone, Copy)]
pub struct ArchiveLimits(inflate::Limits);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    archive_entries: Option<usize>,
    archive_member: Option<u64>,
    archive_total: Option<u64>,
    archive_ratio: Option<u64>,
}

impl ArchiveLimits {
    /// Removes the `archive_*` options from a source object's options `table`, and parses them into ZIP limits. Missing options
    /// get their defaults. Fails if any is set although the object has no `archive` option (`wanted` is false).
    ///
    /// # Errors
    /// A limit is not a number, or is given without `archive`.
    pub fn take(table: &mut toml::Table, wanted: bool) -> Result<Self, Vec<Fault>> {
        let names: Vec<String> = table.keys().filter(|name| name.starts_with("archive_")).cloned().collect();
        let extracted: toml::Table =
            names.into_iter().filter_map(|name| table.remove(&name).map(|value| (name, value))).collect();
        if !wanted && !extracted.is_empty() {
            return Err(vec![options::invalid_option("archive", "is required when archive limits are set")]);
        }
        let given: Options = options::read(&extracted)?;
        Ok(Self(inflate::Limits {
            entries: given.archive_entries.unwrap_or(1000),
            entry: given.archive_member.unwrap_or(32 << 20),
            total: given.archive_total.unwrap_or(256 << 20),
            ratio: given.archive_ratio.unwrap_or(inflate::FILES_RATIO),
        }))
    }
}

/// A format that reads the matching members of a ZIP archive with an inner format.
pub struct Archive {
    inner: Arc<dyn Format>,
    files: Vec<String>,
    limits: ArchiveLimits,
    password: Option<String>,
}

impl Archive {
    pub fn new(inner: Arc<dyn Format>, files: Vec<String>, limits: ArchiveLimits) -> Self {
        Self { inner, files, limits, password: None }
    }

    pub fn with_password(self, password: Option<String>) -> Self {
        Self { password, ..self }
    }

    fn open<R: Read + Seek>(&self, input: R) -> Result<OpenArchive<R>, Fault> {
        let limits = self.limits.0;
        let mut zip = inflate::open(BufReader::new(input), &limits)?;
        let mut entries = Vec::new();
        for index in 0..zip.len() {
            let entry = zip.by_index_raw(index).map_err(|_| broken("an entry cannot be opened"))?;
            let name = checked_name(&entry)?;
            if !entry.is_dir() {
                entries.push((name, index));
            }
        }
        // Sort by name, so that the order is the same if the files are packed again.
        entries.sort();
        let wanted = |name: &String| self.files.iter().any(|glob| matches(glob, base_name(name)));
        let members: Vec<(String, usize)> = entries.iter().filter(|(name, _)| wanted(name)).cloned().collect();
        let sidecar_extension = self.inner.companion();
        let sidecars = sidecar_extension.map(|ending| sidecar_indexes(&entries, &members, ending)).unwrap_or_default();
        Ok(OpenArchive {
            zip,
            members,
            sidecars,
            budget: InflateBudget::new(limits),
            sidecar_extension,
            password: self.password.clone(),
        })
    }
}

/// Finds the sidecar file with the given extension for each file in `members`, and returns its ZIP entry index or `None`. If
/// there are several, the first is used. `entries` lists the archive's files, sorted. Both arguments pair a name with its entry
/// index.
fn sidecar_indexes(entries: &[(String, usize)], members: &[(String, usize)], extension: &str) -> Vec<Option<usize>> {
    let names: Vec<String> = entries.iter().rev().map(|(name, _)| name.clone()).collect();
    let pairs = sidecar::SidecarIndex::with_extension(&names, extension);
    let entry = |name: &str| entries[entries.partition_point(|(other, _)| other.as_str() < name)].1;
    members.iter().map(|(name, _)| pairs.find(name).map(entry)).collect()
}

impl Format for Archive {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        let mut archive = self.open(input).map_err(|fault| vec![fault])?;
        if archive.members.iter().all(|(name, _)| is_junk_file(name)) {
            let fault = Fault::new(NO_MATCHING_MEMBER, "the archive contains no matching file");
            return Err(vec![fault.expected(self.files.join(", ")).hint("compare the names in the archive with `files`")]);
        }
        let (mut count, mut errors, mut any_valid) = (0, Vec::new(), false);
        for index in 0..archive.members.len() {
            if is_junk_file(&archive.members[index].0) {
                continue;
            }
            let mut member = archive.load(index).map_err(|fault| vec![fault])?;
            match self.inner.verify(&mut member) {
                Ok(rows) => (count, any_valid) = (count + rows, true),
                Err(faults) if resource_exhaustion::fail_if_exhausted(&faults).is_err() => return Err(faults),
                Err(faults) => errors.extend(faults),
            }
        }
        errors.truncate(MAX_REPORTED_ERRORS);
        if any_valid { Ok(count) } else { Err(errors) }
    }

    fn rows(&self, input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        let archive = self.open(input).map_err(|fault| vec![fault])?;
        Ok(Box::new(Rows {
            archive,
            inner: Arc::clone(&self.inner),
            at: 0,
            rows: None,
            skipped: 0,
            hidden: 0,
            seems_renamed: false,
        }))
    }

    fn memory(&self, size: u64) -> u64 {
        let member = size.saturating_mul(inflate::DEFLATE_RATIO).min(self.limits.0.entry);
        let held = if self.inner.companion().is_some() { member.saturating_mul(2) } else { member };
        held.saturating_add(self.inner.memory(member))
    }
}

/// An open archive whose entry names have been validated.
struct OpenArchive<R> {
    zip: ZipArchive<BufReader<R>>,
    /// The entries that match `files`, sorted by name. Junk files are not read but keep their index, because reading resumes
    /// by index.
    members: Vec<(String, usize)>,
    /// The entry index of each member's sidecar file. Empty if the format has no sidecars.
    sidecars: Vec<Option<usize>>,
    budget: InflateBudget,
    sidecar_extension: Option<&'static str>,
    password: Option<String>,
}

impl<R: Read + Seek> OpenArchive<R> {
    /// Decompresses the matching archive member at `index` of `members` into memory, together with its sidecar file, if any.
    fn load(&mut self, index: usize) -> Result<Member, Fault> {
        let (entry, sidecar) = (self.members[index].1, self.sidecars.get(index).copied().flatten());
        let bytes = Cursor::new(Bytes::from(self.inflate(entry)?));
        let sidecar = sidecar.map(|entry| self.inflate(entry)).transpose()?.map(Bytes::from);
        Ok(Member { bytes, sidecar: self.sidecar_extension.zip(sidecar) })
    }

    fn inflate(&mut self, entry: usize) -> Result<Vec<u8>, Fault> {
        let options = ZipReadOptions::new().password(self.password.as_deref().map(str::as_bytes));
        let mut entry = self.zip.by_index_with_options(entry, options).map_err(|error| match error {
            ZipError::InvalidPassword => broken("the archive has another password than `archive_password`"),
            ZipError::UnsupportedArchive(ZipError::PASSWORD_REQUIRED) => {
                broken("the archive has a password").hint("set `archive_password` in the adapter's `[source]`")
            }
            _ => broken("an entry cannot be read").expected("stored or deflated entries"),
        })?;
        self.budget.inflate(&mut entry)
    }
}

/// One archive member inflated into memory, with its sidecar file.
struct Member {
    bytes: Cursor<Bytes>,
    sidecar: Option<(&'static str, Bytes)>,
}

impl Read for Member {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.bytes.read(buffer)
    }
}

impl Seek for Member {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.bytes.seek(to)
    }
}

impl Input for Member {
    fn beside(&self, extension: &str) -> io::Result<Option<Box<dyn Input>>> {
        let sidecar = self.sidecar.as_ref().filter(|(sidecar, _)| *sidecar == extension);
        Ok(sidecar.map(|(_, bytes)| Box::new(Cursor::new(bytes.clone())) as Box<dyn Input>))
    }
}

/// A row reader that goes through the members of an archive in order.
struct Rows {
    archive: OpenArchive<Box<dyn Input>>,
    inner: Arc<dyn Format>,
    /// The number of members started so far.
    at: usize,
    rows: Option<Box<dyn RowReader>>,
    skipped: u64,
    hidden: u64,
    seems_renamed: bool,
}

impl Rows {
    /// Decompresses and verifies the next file of the ZIP archive, and opens its rows for reading. Resource forks and Office
    /// lock files are skipped. Returns the file's errors if it is rejected as a whole.
    fn open_next_member(&mut self) -> Result<(), Vec<Fault>> {
        self.at += 1;
        if is_junk_file(&self.archive.members[self.at - 1].0) {
            return Ok(());
        }
        let mut member = self.archive.load(self.at - 1).map_err(|fault| vec![fault])?;
        self.inner.verify(&mut member)?;
        member.bytes.set_position(0);
        self.rows = Some(self.inner.rows(Box::new(member))?);
        Ok(())
    }
}

impl RowReader for Rows {
    fn next(&mut self) -> Option<Result<DecodedRow, BadRow>> {
        loop {
            if let Some(row) = self.rows.as_mut().and_then(|rows| rows.next()) {
                return Some(row);
            }
            if let Some(ended) = self.rows.take() {
                self.skipped += ended.skipped_rows();
                self.hidden += ended.hidden();
                self.seems_renamed |= ended.seems_renamed();
            }
            if self.at == self.archive.members.len() {
                return None;
            }
            if let Err(faults) = self.open_next_member() {
                return Some(Err(BadRow { number: 0, faults, raw: Vec::new() }));
            }
        }
    }

    fn member(&self) -> Option<(u32, &str)> {
        let (name, _) = self.archive.members.get(self.at.checked_sub(1)?)?;
        Some((u32::try_from(self.at).unwrap_or(u32::MAX), name))
    }

    fn skipped_rows(&self) -> u64 {
        self.skipped
    }

    fn hidden(&self) -> u64 {
        self.hidden
    }

    fn seems_renamed(&self) -> bool {
        self.seems_renamed
    }
}
