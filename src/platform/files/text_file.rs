//! Reads hand-edited text files (settings, partners, scripts, rules, schemas, keys) in UTF-8, GBK or UTF-16.
//!
//! Notepad saves GBK or adds a byte order mark, PowerShell's `>` writes UTF-16, and archives from a Mac contain a `._` twin
//! of each file.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use encoding_rs::{Encoding, GB18030};

use errors::Fault;

/// The hint for a line that [`is_mistyped`] detects.
pub const FULL_WIDTH_HINT: &str =
    "a punctuation mark, digit or space is full-width, or a quote is curly: retype it with the keyboard set to English";

/// The number of consecutive ideographs that proves text to be UTF-8 and not GBK that decodes by chance.
const RUN: usize = 4;

/// Reads a text file, detecting its encoding.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    text(&fs::read(path)?)
}

/// Reads a PEM file and returns its content converted to UTF-8. Repairs a byte order mark or missing line break between
/// concatenated blocks. Content that is not text is returned unchanged, for the caller's parser to judge.
pub fn bytes(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    // Concatenated files may keep their byte order marks or lack a line break, which would hide the next certificate.
    let unmarked = |text: String| {
        text.replace("\u{feff}-----BEGIN", "\n-----BEGIN").replace("----------BEGIN", "-----\n-----BEGIN").into_bytes()
    };
    fs::read(path).map(|bytes| text(&bytes).map_or(bytes, unmarked))
}

/// Decodes bytes by their byte order mark, or else as UTF-8, or else as GB 18030. UTF-8 with one line in another encoding is
/// rejected, because decoding it as GB 18030 would corrupt the rest.
pub fn text(bytes: &[u8]) -> io::Result<String> {
    reject_bomless_utf16(bytes)?;
    let decoded = |encoding: &'static Encoding, bytes| encoding.decode_without_bom_handling_and_without_replacement(bytes);
    let text = match (Encoding::for_bom(bytes), str::from_utf8(bytes)) {
        (Some((encoding, bom_length)), _) => decoded(encoding, &bytes[bom_length..]),
        (None, Ok(text)) => Some(text.into()),
        (None, Err(_)) => decoded(GB18030, bytes).filter(|_| !has_utf8(bytes)),
    };
    text.map(String::from).ok_or_else(|| {
        let line = lines(bytes).take_while(|line| str::from_utf8(line).is_ok()).count() + 1;
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("line {line} is not valid UTF-8, and the file is not GBK or UTF-16 either: save it as UTF-8"),
        )
    })
}

/// Rejects UTF-16 without a byte order mark, which would decode as unparsable UTF-8 or GBK. Each of its ASCII characters has
/// one zero byte, while zeros in damaged or binary files are rare or adjacent.
pub fn reject_bomless_utf16(start: &[u8]) -> io::Result<()> {
    let pairs = || start.as_chunks::<2>().0.iter().take(2048);
    let ascii_pairs = pairs().filter(|pair| pair.contains(&0)).count();
    let is_utf16 = ascii_pairs > 3 && ascii_pairs * 8 > pairs().count() && !pairs().any(|pair| *pair == [0, 0]);
    if is_utf16 && Encoding::for_bom(start).is_none() {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the file looks like UTF-16 without a byte order mark: save it as UTF-8",
        ));
    }
    Ok(())
}

/// Returns the 1-based line and character column of a byte offset.
pub fn line_column(text: &str, byte: usize) -> (u64, usize) {
    let before = &text[..text.floor_char_boundary(byte)];
    (before.matches('\n').count() as u64 + 1, before.chars().rev().take_while(|c| *c != '\n').count() + 1)
}

/// Returns `fault` with its line set to `row` (1-based). Adds a hint if that line of `text` has full-width punctuation, which
/// parsers do not point out and people hardly notice.
pub fn at_line(fault: Fault, text: &str, row: u64) -> Fault {
    let line = (1u64..).zip(text.lines()).find(|(number, _)| *number == row);
    let fault = fault.at_row(row);
    if line.is_some_and(|(_, line)| is_mistyped(line)) { fault.hint(FULL_WIDTH_HINT) } else { fault }
}

/// Returns `fault` with the line of `text` at which the TOML parse `error` occurred, and a hint if that line has full-width
/// punctuation.
pub fn at_toml(fault: Fault, text: &str, error: &toml::de::Error) -> Fault {
    at_line(fault, text, line_column(text, error.span().map_or(0, |span| span.start)).0)
}

/// Returns `fault` with the line of `text` at which the JSON parse `error` occurred, and a hint if that line has full-width
/// punctuation. After a missing closing quote, the parser reports the next line, which is corrected here.
pub fn at_json(fault: Fault, text: &str, error: &serde_json::Error) -> Fault {
    at_line(fault, text, error.line().saturating_sub(usize::from(error.column() == 0)).max(1) as u64)
}

/// Returns whether a line of TOML, JSON or VRL has a full-width character outside strings and comments, or ends a string with
/// a curly quote.
pub fn is_mistyped(line: &str) -> bool {
    let (mut open, mut escaped) = (None, false);
    for c in line.chars() {
        match open {
            None if c == '#' => return false,
            None if is_full_width(c) => return true,
            None if matches!(c, '"' | '\'') => open = Some(c),
            Some(quote) if c == quote && !escaped => open = None,
            _ => {}
        }
        escaped = open == Some('"') && c == '\\' && !escaped;
    }
    open.is_some() && line.contains(['“', '”', '‘', '’'])
}

/// Returns whether a character is a substitute for ASCII from a Chinese input method or a word processor.
pub fn is_full_width(c: char) -> bool {
    matches!(c, '\u{ff01}'..='\u{ff5e}' | '\u{3000}' | '\u{a0}' | '、' | '。' | '【' | '】' | '“' | '”' | '‘' | '’')
}

fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split(|byte| *byte == b'\n')
}

fn has_utf8(bytes: &[u8]) -> bool {
    let is_ideograph = |c: &char| ('一'..='鿿').contains(c);
    let has = |text: &str, run| text.split(|c: char| !is_ideograph(&c)).any(|word| word.chars().count() >= run);
    let ideographs = bytes.utf8_chunks().flat_map(|chunk| chunk.valid().chars()).filter(is_ideograph).count();
    // If the only Chinese text is a truncated name, there is neither a long run nor a valid line.
    let is_mostly_utf8 = ideographs > 1 && ideographs * 3 * 2 > bytes.iter().filter(|byte| !byte.is_ascii()).count();
    is_mostly_utf8
        || bytes.utf8_chunks().any(|chunk| has(chunk.valid(), RUN))
        || lines(bytes).any(|line| str::from_utf8(line).is_ok_and(|line| has(line, RUN / 2)))
}

/// Returns whether the path definitely does not exist. Unlike `!exists()`, it returns false on permission and disk errors. As
/// an exception, every relative path counts as missing if the working directory is inaccessible, such as root's after
/// `sudo -u`.
pub fn is_missing(path: &Path) -> bool {
    fs::metadata(path).is_err_and(|error| is_not_found(&error)) || (path.is_relative() && !Path::new(".").exists())
}

/// Like `is_file`, but also true on a disk error, so that the following read reports it. False if permission is denied.
pub fn may_be_file(path: &Path) -> bool {
    may_be(path, fs::Metadata::is_file)
}

/// Like `is_dir`, but also true on a disk error, so that the following read reports it. False if permission is denied.
pub fn may_be_folder(path: &Path) -> bool {
    may_be(path, fs::Metadata::is_dir)
}

fn may_be(path: &Path, is: fn(&fs::Metadata) -> bool) -> bool {
    match fs::metadata(path) {
        Ok(found) => is(&found),
        Err(error) => !is_not_found(&error) && error.kind() != io::ErrorKind::PermissionDenied,
    }
}

fn is_not_found(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Lists a directory's TOML files sorted by name, skipping macOS `._` files and editor lock files.
pub fn tomls(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.ends_with(".toml") && !name.starts_with("._") && !name.starts_with(".#") {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_mixed_encodings_and_names_the_line() {
        for (first, line) in [("a = \"低保\"\n", "line 2 "), ("[\"最低保障\", ", "line 1 "), ("\u{feff}a\nb\n", "line 3 ")]
        {
            let mixed = [first.as_bytes(), &GB18030.encode("\"特困\"").0].concat();
            assert!(text(&mixed).unwrap_err().to_string().starts_with(line), "{first}");
        }
    }

    /// Otherwise the second CA would not be trusted.
    #[test]
    fn bom_between_concatenated_certificates_hides_none() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let one = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";
        fs::write(file.path(), format!("\u{feff}{one}\u{feff}{one}")).unwrap();
        assert_eq!(bytes(file.path()).unwrap(), format!("{one}\n{one}").into_bytes());
    }

    #[test]
    fn reports_utf16_without_a_bom() {
        for plain in ["a = 1\r\n", "# 低保一览\na = \"特困\"\n"] {
            for order in [u16::to_le_bytes, u16::to_be_bytes] {
                let utf16: Vec<u8> = plain.encode_utf16().flat_map(order).collect();
                assert!(text(&utf16).unwrap_err().to_string().contains("without a byte order mark"), "{plain}");
            }
        }
        assert!(text(b"a = 1\n\0\0\0\0\0\0\0\0\0\0b = 2\n").is_ok());
    }

    #[test]
    fn inaccessible_path_is_not_missing() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("file"), "").unwrap();
        // A symlink loop is inaccessible to root too, unlike a permission error.
        std::os::unix::fs::symlink("circle", dir.path().join("circle")).unwrap();
        for (name, missing) in [("none", true), ("file/rules", true), ("file", false), ("circle/rules", false)] {
            assert_eq!(is_missing(&dir.path().join(name)), missing, "{name}");
            assert_eq!(may_be_file(&dir.path().join(name)), !missing, "{name}");
            assert_eq!(may_be_folder(&dir.path().join(name)), name == "circle/rules", "{name}");
        }
    }

    #[test]
    fn hints_at_full_width_characters_outside_strings() {
        let fault = || Fault::new(crate::json::SYNTAX, "refused");
        let row_and_hint = |fault: Fault| (fault.place.row, fault.hint.is_some());
        for (line, has_hint) in [
            ("b = “春节”", true),
            ("b = \"春节”", true),
            ("b\u{3000}= 1", true),
            ("b = [1，2]", true),
            ("b = １", true),
            ("b = \"“春\\\"节”，\" x # 注：", false),
            ("b = '\\' x '，'", false),
        ] {
            let text = format!("a = \"，\"\r\n{line}\r\nc = 1\r\n");
            let error = toml::from_str::<toml::Table>(&text).unwrap_err();
            assert_eq!(row_and_hint(at_toml(fault(), &text, &error)), (Some(2), has_hint), "{line}");
        }
        for text in ["{\n\"a\": \"b”\n}", "{\n\"a\"：1\n}"] {
            let error = serde_json::from_str::<serde_json::Value>(text).unwrap_err();
            assert_eq!(row_and_hint(at_json(fault(), text, &error)), (Some(2), true), "{text}");
        }
    }
}
