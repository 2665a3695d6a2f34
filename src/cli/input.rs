//! Reads the input files of commands. `-` means standard input. Files saved by Windows editors are converted to UTF-8 without
//! a byte order mark.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Cursor, Read},
    path::Path,
};

use files::text_file;

/// The byte order mark of UTF-8.
const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";
/// Number of leading bytes used to detect the encoding.
const HEAD: u64 = 1 << 20;
/// Maximum size in bytes of a file that is transcoded in memory.
const MAX_TRANSCODED_BYTES: u64 = 256 << 20;

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    Ok(match path.to_str() {
        Some("-") => Box::new(io::stdin().lock()),
        _ => Box::new(BufReader::new(File::open(path)?)),
    })
}

/// Opens a file of records, transcoding it to UTF-8 if it is entirely GBK or UTF-16. Other files pass through unchanged, so
/// that a damaged line affects only itself. The reader's first buffer contains at least the first megabyte.
pub(super) fn records(path: &Path) -> io::Result<impl BufRead + use<>> {
    let (mut reader, mut start) = (open(path)?, Vec::new());
    let mut has_more = reader.by_ref().take(HEAD).read_to_end(&mut start)? as u64 == HEAD;
    text_file::reject_bomless_utf16(&start)?;
    if needs_transcoding(&start) {
        let limit = MAX_TRANSCODED_BYTES - HEAD;
        has_more = has_more && reader.by_ref().take(limit).read_to_end(&mut start)? as u64 == limit;
        if !has_more {
            start = text_file::text(&start).map_or(start, String::into_bytes);
        }
    }
    if start.starts_with(UTF8_BOM) {
        start.drain(..UTF8_BOM.len());
    }
    // Do not read past the end again, because a terminal would wait for a second end-of-file.
    Ok(Cursor::new(start).chain(reader.take(if has_more { u64::MAX } else { 0 })))
}

/// Returns whether the input looks like UTF-16 or GBK. UTF-16 is detected by its byte order mark. GBK is assumed if lines
/// with non-UTF-8 Chinese outnumber non-ASCII UTF-8 lines. Single Latin-1 accents could pass for GBK, so they do not count.
fn needs_transcoding(start: &[u8]) -> bool {
    let has_chinese = |line: &[u8]| line.windows(4).any(|run| run.iter().all(|byte| !byte.is_ascii()));
    let lines = start.split(|byte| *byte == b'\n').filter(|line| !line.is_ascii());
    let votes: i64 = lines.map(|line| if str::from_utf8(line).is_ok() { -1 } else { i64::from(has_chinese(line)) }).sum();
    votes > 0 || matches!(start, [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
}

/// Reads a whole file into memory, transcoding GBK or UTF-16 to UTF-8 as [`records`] does.
pub(super) fn bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    records(path)?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads a whole file, or standard input for `-`, into a string. [`text_file::text`] detects its encoding.
pub(super) fn text(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    open(path)?.read_to_end(&mut bytes)?;
    text_file::text(&bytes)
}

/// Describes an I/O error without the OS error number.
pub(super) fn describe_io_error(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::InvalidData { error.to_string() } else { error.kind().to_string() }
}

/// Calls `each` with every non-empty line and its line number, keeping only one line in memory. A line longer than `max_bytes` is
/// cut to `max_bytes + 1`, so that the caller can reject it.
pub(super) fn lines(path: &Path, max_bytes: u64, mut each: impl FnMut(u64, &[u8])) -> io::Result<()> {
    let (mut reader, mut line) = (open(path)?, Vec::new());
    for number in 1.. {
        line.clear();
        if reader.by_ref().take(max_bytes + 1).read_until(b'\n', &mut line)? == 0 {
            break;
        }
        if line.last() != Some(&b'\n') {
            reader.skip_until(b'\n')?;
        }
        let text = line.strip_prefix(UTF8_BOM).unwrap_or(&line).trim_ascii();
        if !text.is_empty() {
            each(number, text);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_numbered_and_stripped_of_the_bom() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("lines");
        std::fs::write(&file, b"\xef\xbb\xbf{}\r\n\r\n123456789\n\xff\nlast").unwrap();
        let mut found = Vec::new();
        lines(&file, 5, |number, line| found.push((number, line.to_vec()))).unwrap();
        assert_eq!(found[0], (1, b"{}".to_vec()));
        assert_eq!(found[1..], [(3, b"123456".to_vec()), (4, b"\xff".to_vec()), (5, b"last".to_vec())]);
        assert!(bytes(&file).unwrap().starts_with(b"{}"));
        assert_eq!(text(&file).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    /// Notepad saves GBK, and PowerShell saves UTF-16. The GBK bytes of 郑伟 are valid UTF-8 too.
    #[test]
    fn transcodes_gbk_and_utf16_and_leaves_mixed_files_alone() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("people");
        let gbk = |text: &str| encoding_rs::GBK.encode(text).0.into_owned();
        let utf16 = |text: &str| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        let short = "\"郑伟\"\r\n\"王建国\"\r\n\"李桂芝\"\r\n";
        let repeated = short.repeat(50_000);
        let long = repeated.as_str();
        for (saved, plain) in [(gbk(short), short), (utf16(short), short), (gbk(long), long), (long.as_bytes().to_vec(), long)] {
            std::fs::write(&file, saved).unwrap();
            assert!(bytes(&file).unwrap() == plain.as_bytes() && text(&file).unwrap() == plain);
        }
        // Both are also valid GBK, which would garble Müller and 王建.
        let accents = ["\"Müller\"\n".as_bytes(), &gbk("\"王芳\"\n")].concat();
        let cut = ["\"王建".as_bytes(), b"\xe5\x9b\"\n"].concat();
        for saved in [b"\"M\xfcller\"\n".to_vec(), [gbk(short).repeat(5), short.as_bytes().to_vec()].concat(), accents, cut] {
            std::fs::write(&file, &saved).unwrap();
            assert_eq!(bytes(&file).unwrap(), saved);
        }
        std::fs::write(&file, &utf16(short)[2..]).unwrap();
        assert!(describe_io_error(&bytes(&file).unwrap_err()).contains("UTF-16 without a byte order mark"));
    }
}
