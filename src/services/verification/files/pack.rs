//! Builds and verifies whole bank files: header, detail lines and trailer.

use sha2::{Digest, Sha256};
use sm3::Sm3;

use super::{
    BatchFileName, FILE_COUNT, FILE_DIGEST, FILE_FORM, FILE_INCOMPLETE, FILE_SIGNATURE,
    line::{self, HEADER, Layout, LineFormat, TRAILER},
};
use errors::Fault;

/// The format version, which is the first header field after the type letter.
const FORM: &str = "JLHD/1";

/// Builds a complete file for a bank: a header with the line count and digest, the encoded `details` lines, and a trailer with
/// a signature. `sign` signs everything before the trailer.
///
/// # Errors
/// A name or number does not fit its field.
pub fn pack(
    form: LineFormat,
    name: &BatchFileName,
    details: &[Vec<u8>],
    sign: impl Fn(&[u8]) -> String,
) -> Result<Vec<u8>, Fault> {
    let body = details.concat();
    let (seq, count, digest) = (format!("{:04}", name.seq), details.len().to_string(), hex::encode(Sha256::digest(&body)));
    let mut file = line::write(form, HEADER, &["H", FORM, &name.bank, &name.day, &seq, &count, "SHA256", &digest])?;
    file.extend_from_slice(&body);
    let signature = sign(&file);
    file.extend(line::write(form, TRAILER, &["T", &count, &signature])?);
    Ok(file)
}

/// Verifies a file's trailer, line count, digest and signature, and that its header matches its name. Returns the detail
/// lines.
///
/// # Errors
/// The first failed check. No part of the file may then be used.
pub fn unpack<'a>(
    form: LineFormat,
    name: &BatchFileName,
    bytes: &'a [u8],
    is_signed: impl Fn(&[u8], &str) -> bool,
) -> Result<Vec<&'a [u8]>, Fault> {
    let truncated =
        || Fault::new(FILE_INCOMPLETE, "file truncated, or last line is not a 3-field trailer").expected("a last line `T`");
    // Names in such a file would be decoded as different names. The message goes to the bank and must fit 60 bytes.
    if encoding_rs::Encoding::for_bom(bytes).is_some() {
        return Err(Fault::new(FILE_FORM, "the file begins with a byte order mark: write it in GBK").at_row(1));
    }
    let lines = lines(bytes);
    let [(header_at, first), details @ .., (trailer_at, last)] = lines.as_slice() else { return Err(truncated()) };
    let header = line::read(form, HEADER, first).map_err(|fault| fault.at_row(1))?;
    let Ok(trailer) = line::read(form, TRAILER, last) else { return Err(truncated()) };
    let same = header[1] == FORM
        && header[2].eq_ignore_ascii_case(&name.bank)
        && header[3] == name.day
        && header[4].parse() == Ok(name.seq);
    if !same {
        return Err(Fault::new(FILE_FORM, "the header does not match the file name")
            .at_row(1)
            .expected("format, bank, date, number as in the name"));
    }
    if header[5].parse() != Ok(details.len()) || trailer[1].parse() != Ok(details.len()) {
        let fault = Fault::new(FILE_COUNT, "header or trailer count does not match the lines");
        return Err(fault.expected(format!("{}, the number of detail lines", details.len())));
    }
    let body = &bytes[header_at + first_end(&bytes[*header_at..])..*trailer_at];
    let digest = match header[6].as_str() {
        "SHA256" => hex::encode(Sha256::digest(body)),
        "SM3" => hex::encode(Sm3::digest(body)),
        _ => {
            return Err(Fault::new(FILE_FORM, "the header names an unknown digest algorithm")
                .at_row(1)
                .expected("SHA256 or SM3"));
        }
    };
    if !digest.eq_ignore_ascii_case(&header[7]) {
        return Err(Fault::new(FILE_DIGEST, "the lines do not match the digest in the header"));
    }
    if !is_signed(&bytes[..*trailer_at], &trailer[2]) {
        return Err(Fault::new(FILE_SIGNATURE, "the signature of the file is invalid"));
    }
    Ok(details.iter().map(|(_, line)| *line).collect())
}

/// Converts a file that starts with a byte order mark, as Windows tools write it, to UTF-8 without the mark. Other files are
/// returned unchanged.
pub fn decode_bom(bytes: &[u8]) -> Vec<u8> {
    match encoding_rs::Encoding::for_bom(bytes) {
        Some((charset, mark)) => charset.decode_without_bom_handling(&bytes[mark..]).0.into_owned().into_bytes(),
        None => bytes.to_vec(),
    }
}

/// Decodes the detail lines of a bank file (those between header and trailer) into the fields of `layout`. Fails at the first
/// invalid line, with its line number in the error.
///
/// # Errors
/// The first unreadable line, with its line number.
pub fn fields(form: LineFormat, layout: Layout, details: &[&[u8]]) -> Result<Vec<Vec<String>>, Fault> {
    let read = |(at, line): (usize, &&[u8])| line::read(form, layout, line).map_err(|fault| fault.at_row(at as u64 + 2));
    details.iter().enumerate().map(read).collect()
}

/// Returns whether the first detail line of a bank's `.ERR` file reports damage in transit (truncation, or a wrong count or
/// digest), which resending can fix.
///
/// # Errors
/// The first detail line is not an error line.
pub fn was_damaged(form: LineFormat, details: &[&[u8]]) -> Result<bool, Fault> {
    let Some(first) = details.first() else { return Ok(false) };
    let code = line::error_code(form, first).map_err(|fault| fault.at_row(2))?;
    Ok([FILE_INCOMPLETE, FILE_COUNT, FILE_DIGEST].iter().any(|known| known.to_string() == code))
}

/// Returns the non-blank lines with their byte offsets, without line endings.
fn lines(bytes: &[u8]) -> Vec<(usize, &[u8])> {
    // DOS ends a file with Ctrl-Z, and mainframes pad the last block with zeros or spaces. Spaces before those bytes may
    // belong to the trailer.
    let content_end = bytes.iter().rposition(|byte| !b"\x1A\0\r\n ".contains(byte)).map_or(0, |at| at + 1);
    let end = bytes[content_end..].iter().position(|byte| b"\x1A\0".contains(byte)).map_or(bytes.len(), |at| content_end + at);
    let mut at = 0;
    let mut lines = Vec::new();
    for line in bytes[..end].split_inclusive(|byte| *byte == b'\n') {
        let text = line.strip_suffix(b"\n").unwrap_or(line);
        let text = text.strip_suffix(b"\r").unwrap_or(text);
        if !text.trim_ascii().is_empty() {
            lines.push((at, text));
        }
        at += line.len();
    }
    lines
}

/// Returns the byte offset just after the first line feed, or the length of `bytes` if there is none.
fn first_end(bytes: &[u8]) -> usize {
    bytes.iter().position(|byte| *byte == b'\n').map_or(bytes.len(), |at| at + 1)
}
