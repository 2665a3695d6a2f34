//! Reads untrusted ZIP containers with protection against zip bombs. Limits count the bytes actually inflated, whatever the
//! headers declare.
//!
//! It is used for archives of files and for workbooks, which are archives of XML.

use std::io::{Cursor, Read, Seek, SeekFrom};

use zip::{CompressionMethod, ZipArchive, read::ZipFile};

use super::Input;
use errors::{Code, Fault};

/// The container is no zip archive, is damaged, or contradicts itself.
pub const BROKEN: Code = Code::new(3410);
/// The container holds more than the limits of the adapter allow.
pub const LIMIT: Code = Code::new(3411);

/// The default compression ratio limit for archives. Tables padded with blanks reach 600, and a single repeated byte reaches
/// 1,000.
pub const FILES_RATIO: u64 = 800;
/// The maximum compression ratio that deflate can achieve.
pub const DEFLATE_RATIO: u64 = 1032;

/// Entries up to this size in bytes are exempt from the ratio limit, such as a workbook with one style per cell. The total
/// limit still applies.
const RATIO_EXEMPT_BYTES: u64 = 8 << 20;
/// Maximum size in bytes of the end-of-central-directory record with its comment.
const TAIL: u64 = 22 + 65_535;
/// An entry count up to which the central directory is cheap to load.
const SMALL_TABLE: usize = 1000;
const END_RECORD: &[u8] = b"PK\x05\x06";
pub const GZIP_SIGNATURE: &[u8] = b"\x1f\x8b";
const OTHER_ARCHIVES: [(&[u8], &str); 3] = [(b"7z\xbc\xaf\x27\x1c", "7z"), (b"Rar!\x1a\x07", "RAR"), (GZIP_SIGNATURE, "gzip")];

/// Decompresses gzip data. Returns `None` if the result is longer than `limit` bytes.
///
/// # Errors
/// The data is damaged or truncated.
pub fn gunzip(packed: impl Read, limit: u64) -> std::io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    let length = flate2::read::MultiGzDecoder::new(packed).take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    Ok((length as u64 <= limit).then_some(bytes))
}

/// The decompression limits for one container.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub entries: usize,
    /// Maximum inflated bytes of one entry.
    pub entry: u64,
    /// Maximum inflated bytes of all entries that are read.
    pub total: u64,
    /// Maximum ratio of inflated to compressed size.
    pub ratio: u64,
}

/// The remaining decompression allowance of one container.
#[derive(Debug)]
pub struct InflateBudget {
    limits: Limits,
    remaining: u64,
}

impl InflateBudget {
    pub fn new(limits: Limits) -> Self {
        Self { limits, remaining: limits.total }
    }

    /// Decompresses one ZIP entry into memory, counting its bytes against the archive's limits, and verifies its checksum.
    ///
    /// # Errors
    /// [`LIMIT`] as soon as a limit is exceeded, or [`BROKEN`] if the entry cannot be read to its end.
    pub fn inflate<R: Read + Seek>(&mut self, entry: &mut ZipFile<'_, R>) -> Result<Vec<u8>, Fault> {
        let mut inflater = self.stream(entry)?;
        // Preallocate the declared size to avoid copying a growing buffer.
        let mut bytes = Vec::with_capacity(usize::try_from(inflater.declared).unwrap_or(0));
        while inflater.append_to(&mut bytes, 64 * 1024)? {}
        Ok(bytes)
    }

    /// Returns a reader that decompresses one ZIP entry in chunks, counting its bytes against the archive's limits.
    ///
    /// # Errors
    /// [`LIMIT`] if the header declares too many bytes, [`BROKEN`] for an entry that is encrypted or not deflated.
    pub fn stream<'a, R: Read + Seek>(&'a mut self, entry: &'a mut ZipFile<'_, R>) -> Result<Inflater<'a>, Fault> {
        if !matches!(entry.compression(), CompressionMethod::Stored | CompressionMethod::Deflated) {
            return Err(broken("an entry uses an unsupported compression method").expected("stored or deflated entries"));
        }
        let compressed = entry.compressed_size().max(1);
        let (declared, max_inflated) = (entry.size(), compressed.saturating_mul(self.limits.ratio).max(RATIO_EXEMPT_BYTES));
        // Reject early if the declared size already exceeds a limit.
        self.check(declared, 0, max_inflated)?;
        Ok(Inflater { budget: self, entry, declared, max_inflated, inflated: 0 })
    }

    fn check(&mut self, entry: u64, read: u64, max_inflated: u64) -> Result<(), Fault> {
        if entry > self.limits.entry {
            return Err(limit_error("an entry is too large when decompressed", self.limits.entry, "bytes"));
        }
        if entry > max_inflated {
            return Err(limit_error(
                "the compression ratio of an entry is too high",
                self.limits.ratio,
                "times its compressed size",
            ));
        }
        self.remaining = self.remaining.checked_sub(read).ok_or_else(|| {
            limit_error("the entries are too large in total when decompressed", self.limits.total, "bytes in total")
        })?;
        Ok(())
    }
}

/// An entry that is being inflated, counted against a [`InflateBudget`].
pub struct Inflater<'a> {
    budget: &'a mut InflateBudget,
    entry: &'a mut dyn Read,
    /// The size declared in the entry's header. `max_inflated` is the size that the ratio limit allows.
    declared: u64,
    max_inflated: u64,
    inflated: u64,
}

impl Inflater<'_> {
    /// Decompresses the next `count` bytes of the ZIP entry and appends them to `bytes`. Returns `false` if the entry ended
    /// before that, after verifying its size and checksum.
    ///
    /// # Errors
    /// [`LIMIT`] as soon as a limit is passed, [`BROKEN`] for an entry that cannot be read to its end.
    pub fn append_to(&mut self, bytes: &mut Vec<u8>, count: u64) -> Result<bool, Fault> {
        let read = Read::take(&mut *self.entry, count).read_to_end(bytes).map_err(|_| damaged())? as u64;
        self.inflated += read;
        self.budget.check(self.inflated, read, self.max_inflated)?;
        if read < count && self.inflated != self.declared {
            let fault = broken("the length of an entry does not match its header");
            return Err(fault.hint("the archive is damaged or was tampered with"));
        }
        Ok(read == count)
    }
}

/// Opens a ZIP container after checking the entry count in its end record, so that a directory of millions of entries is
/// never loaded.
///
/// # Errors
/// [`BROKEN`] for a damaged container, or [`LIMIT`] for too many entries.
pub fn open<R: Read + Seek>(mut input: R, limits: &Limits) -> Result<ZipArchive<R>, Fault> {
    let unreadable = |error: std::io::Error| super::read_failed_error(&error);
    let size = input.seek(SeekFrom::End(0)).map_err(unreadable)?;
    input.seek(SeekFrom::Start(size.saturating_sub(TAIL))).map_err(unreadable)?;
    let mut tail = Vec::new();
    input.by_ref().take(TAIL).read_to_end(&mut tail).map_err(unreadable)?;
    let ends: Vec<usize> = find(&tail, END_RECORD).collect();
    if ends.is_empty() {
        let mut start = Vec::new();
        input.rewind().and_then(|()| input.by_ref().take(6).read_to_end(&mut start)).map_err(unreadable)?;
        if let Some((_, name)) = OTHER_ARCHIVES.iter().find(|(signature, _)| start.starts_with(signature)) {
            return Err(broken(&format!("the file is a {name} archive"))
                .expected("a zip archive")
                .hint("have it packed as a zip archive"));
        }
        return Err(broken("the ZIP end-of-central-directory record is missing")
            .expected("a zip archive")
            .hint("the file is truncated or has the wrong extension"));
    }
    let entries: Option<Vec<u64>> = ends.iter().map(|at| entries(&tail, *at, size.saturating_sub(TAIL))).collect();
    let Some(entries) = entries else {
        return Err(broken("the Zip64 end record is not at the expected position").expected("a standard ZIP archive"));
    };
    // One end record may belong to a stored workbook inside. So always load a small directory, and check its real count
    // below.
    if entries.into_iter().max().unwrap_or(0) > limits.entries.max(SMALL_TABLE) as u64 {
        return Err(limit_error("the archive has too many entries", limits.entries as u64, "entries"));
    }
    input.seek(SeekFrom::Start(0)).map_err(unreadable)?;
    let archive = ZipArchive::new(input).map_err(|_| damaged())?;
    if archive.has_duplicate_names() {
        return Err(broken("two entries have the same name").hint("recreate the archive with a unique name for each entry"));
    }
    if archive.len() > limits.entries {
        return Err(limit_error("the archive has too many entries", limits.entries as u64, "entries"));
    }
    Ok(archive)
}

/// Returns the number of entries that a ZIP file declares in its end-of-central-directory record. `tail` is the end of the file
/// from offset `tail_offset`, and the record starts at `tail[at]`. Returns `None` if the count is in a Zip64 record that is not
/// directly before it.
fn entries(tail: &[u8], at: usize, tail_offset: u64) -> Option<u64> {
    let number = |from: usize, bytes: usize| {
        tail.get(from..from + bytes).unwrap_or_default().iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
    };
    if !needs_zip64(&tail[at..]) {
        return Some(number(at + 10, 2));
    }
    // The Zip64 end record has 56 bytes and its locator has 20.
    let (record, locator) = (at.checked_sub(76)?, at - 20);
    let is_in_place = tail[record..].starts_with(b"PK\x06\x06")
        && tail[locator..].starts_with(b"PK\x06\x07")
        && number(locator + 8, 8) == tail_offset + record as u64;
    is_in_place.then(|| number(record + 24, 8).max(number(record + 32, 8)))
}

/// Returns whether the entry count, size or offset in a ZIP end-of-central-directory record has all bits set, meaning that the
/// real value is in a Zip64 record. Only then are the Zip64 records read, which some programs write into every workbook.
fn needs_zip64(end: &[u8]) -> bool {
    let full = |field: &[u8]| field.iter().all(|byte| *byte == 0xff);
    [10..12, 12..16, 16..20].into_iter().any(|field| end.get(field).is_some_and(full))
}

fn find<'a>(bytes: &'a [u8], signature: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
    bytes.windows(signature.len()).enumerate().filter(move |(_, window)| *window == signature).map(|(at, _)| at)
}

/// Reads a whole file of at most `limit` bytes into memory.
///
/// # Errors
/// [`LIMIT`] if it is larger, or a read error.
pub fn read_to_memory(input: &mut dyn Input, limit: u64) -> Result<Cursor<Vec<u8>>, Fault> {
    let unreadable = |error: std::io::Error| super::read_failed_error(&error);
    input.seek(SeekFrom::Start(0)).map_err(unreadable)?;
    let mut bytes = Vec::new();
    input.take(limit + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > limit {
        return Err(limit_error("the file is too large", limit, "bytes"));
    }
    Ok(Cursor::new(bytes))
}

pub fn broken(message: &str) -> Fault {
    Fault::new(BROKEN, message)
}

fn damaged() -> Fault {
    broken("the archive is damaged")
        .expected("a complete zip archive")
        .hint("the transfer was interrupted or not in binary mode, ask the sender to resend the file")
}

pub fn limit_error(message: &str, limit: u64, unit: &str) -> Fault {
    Fault::new(LIMIT, message)
        .expected(format!("at most {limit} {unit}"))
        .hint("files of this kind are normally far smaller. If this one is legitimate, raise the limit in adapter.toml")
}
