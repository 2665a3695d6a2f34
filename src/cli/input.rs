//! Files that a command is given: `-` is standard input, and the mark of a Windows editor is no part of the text.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Read},
    path::Path,
};

/// The byte order mark of UTF-8.
const MARK: &[u8] = b"\xef\xbb\xbf";

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    Ok(match path.to_str() {
        Some("-") => Box::new(io::stdin().lock()),
        _ => Box::new(BufReader::new(File::open(path)?)),
    })
}

/// The whole file.
pub(super) fn bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open(path)?.read_to_end(&mut bytes)?;
    if bytes.starts_with(MARK) {
        bytes.drain(..MARK.len());
    }
    Ok(bytes)
}

/// The whole file, which must be UTF-8.
pub(super) fn text(path: &Path) -> io::Result<String> {
    String::from_utf8(bytes(path)?).map_err(|_| io::Error::from(io::ErrorKind::InvalidData))
}

/// Hands on line after line with its number, without those that are empty; memory is bounded by one line. Of a line that is longer
/// than `most` bytes it hands on one byte more than that, for the reader to refuse.
pub(super) fn lines(path: &Path, most: u64, mut each: impl FnMut(u64, &[u8])) -> io::Result<()> {
    let (mut reader, mut line) = (open(path)?, Vec::new());
    for number in 1.. {
        line.clear();
        if reader.by_ref().take(most + 1).read_until(b'\n', &mut line)? == 0 {
            break;
        }
        if line.last() != Some(&b'\n') {
            reader.skip_until(b'\n')?;
        }
        let text = line.strip_prefix(MARK).unwrap_or(&line).trim_ascii();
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
    fn lines_come_with_their_numbers_and_without_marks() {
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
}
