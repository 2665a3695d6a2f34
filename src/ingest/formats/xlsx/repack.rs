//! Copies an `.xlsx` without its oversized texts, because `calamine` would hold each of them in memory several times.

use std::{
    collections::BTreeMap,
    io::{self, Cursor, Read},
    ops::Range,
};

use zip::{CompressionMethod, ZipArchive, ZipWriter, result::ZipResult, write::SimpleFileOptions};

/// The sorted byte ranges to remove from each ZIP entry's inflated content, by entry index.
pub type Cuts = BTreeMap<usize, Vec<Range<u64>>>;

/// Copies the archive without the ranges in `cuts`. Its size limits must already have been checked.
pub fn copy_without_ranges(bytes: &[u8], cuts: &Cuts) -> ZipResult<Vec<u8>> {
    let (mut archive, mut copy) = (ZipArchive::new(Cursor::new(bytes))?, ZipWriter::new(Cursor::new(Vec::new())));
    let fast = SimpleFileOptions::default().compression_method(CompressionMethod::Deflated).compression_level(Some(1));
    for index in 0..archive.len() {
        let Some(ranges) = cuts.get(&index) else {
            copy.raw_copy_file(archive.by_index_raw(index)?)?;
            continue;
        };
        let mut entry = archive.by_index(index)?;
        copy.start_file(String::from_utf8_lossy(entry.name_raw()), fast)?;
        let mut offset = 0;
        for range in ranges {
            io::copy(&mut entry.by_ref().take(range.start - offset), &mut copy)?;
            io::copy(&mut entry.by_ref().take(range.end - range.start), &mut io::sink())?;
            offset = range.end;
        }
        io::copy(&mut entry, &mut copy)?;
    }
    Ok(copy.finish()?.into_inner())
}
