//! The file format of an archived part: one JSON line per row, as `civilhub ledger export` prints it, compressed with zstd.
//! The last line has the chain's signature, so the file can be verified with only the hub's public key.

use std::{
    borrow::Cow,
    io::{self, BufRead, BufReader, Write},
};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use zstd::stream::{Decoder, Encoder};

use crate::row::LedgerRow;

const LEVEL: i32 = 6;

/// The fields of a file line that are needed to search for a row.
#[derive(Deserialize)]
pub(super) struct LinePreview<'a> {
    #[serde(borrow)]
    pub event_id: Cow<'a, str>,
    #[serde(borrow)]
    pub body: &'a RawValue,
}

/// A line of an archive file. `body` is exactly the text that was hashed.
#[derive(Serialize, Deserialize)]
struct ArchiveLine<'a> {
    #[serde(borrow)]
    chain: Cow<'a, str>,
    seq: i64,
    at: i64,
    #[serde(borrow)]
    kind: Cow<'a, str>,
    #[serde(borrow)]
    event_id: Cow<'a, str>,
    #[serde(borrow)]
    system: Cow<'a, str>,
    #[serde(borrow)]
    date: Cow<'a, str>,
    #[serde(borrow)]
    dataset: Cow<'a, str>,
    #[serde(borrow)]
    body: Cow<'a, RawValue>,
    #[serde(borrow)]
    hash: Cow<'a, str>,
    #[serde(borrow, skip_serializing_if = "Option::is_none", default)]
    signature: Option<Cow<'a, str>>,
}

impl From<ArchiveLine<'_>> for LedgerRow {
    fn from(line: ArchiveLine<'_>) -> Self {
        Self {
            chain: line.chain.into_owned(),
            seq: line.seq,
            at: line.at,
            kind: line.kind.into_owned(),
            event_id: line.event_id.into_owned(),
            system: line.system.into_owned(),
            bookdate: line.date.into_owned(),
            dataset: line.dataset.into_owned(),
            body: line.body.get().to_owned(),
            hash: line.hash.into_owned(),
        }
    }
}

impl LedgerRow {
    /// Serializes the row as the JSON line used by `civilhub ledger export` and archive files.
    ///
    /// # Errors
    /// The body is not valid JSON.
    pub fn text(&self) -> io::Result<String> {
        text(self, None)
    }
}

/// Serializes a ledger row as one JSON line of an archive file. `signature` is the chain's signature at that row, which only a
/// file's last line has.
pub(super) fn text(line: &LedgerRow, signature: Option<&str>) -> io::Result<String> {
    let archive_line = ArchiveLine {
        chain: line.chain.as_str().into(),
        seq: line.seq,
        at: line.at,
        kind: line.kind.as_str().into(),
        event_id: line.event_id.as_str().into(),
        system: line.system.as_str().into(),
        date: line.bookdate.as_str().into(),
        dataset: line.dataset.as_str().into(),
        body: Cow::Owned(RawValue::from_string(line.body.clone())?),
        hash: line.hash.as_str().into(),
        signature: signature.map(Into::into),
    };
    Ok(serde_json::to_string(&archive_line)?)
}

/// A file that is being written.
pub(super) struct Writer(Encoder<'static, Vec<u8>>);

impl Writer {
    pub fn begin() -> io::Result<Self> {
        let mut encoder = Encoder::new(Vec::new(), LEVEL)?;
        encoder.include_checksum(true)?;
        Ok(Self(encoder))
    }

    pub fn add(&mut self, line: &LedgerRow, signature: Option<&str>) -> io::Result<()> {
        writeln!(self.0, "{}", text(line, signature)?)
    }

    pub fn end(self) -> io::Result<Vec<u8>> {
        self.0.finish()
    }
}

/// Decompresses a ledger archive file and returns the rows that match `wanted`.
pub(super) fn read(bytes: &[u8], wanted: impl Fn(&LinePreview<'_>) -> bool) -> io::Result<Vec<LedgerRow>> {
    let (mut lines, mut text) = (Vec::new(), String::new());
    let mut file = BufReader::new(Decoder::new(bytes)?);
    while file.read_line(&mut text)? > 0 {
        if wanted(&serde_json::from_str(&text)?) {
            lines.push(serde_json::from_str::<ArchiveLine<'_>>(&text)?.into());
        }
        text.clear();
    }
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_round_trips_byte_for_byte() {
        let line = LedgerRow {
            chain: "router.0".to_owned(),
            seq: 7,
            at: 1,
            kind: "received".to_owned(),
            event_id: "e".to_owned(),
            system: "tekun \"x\"".to_owned(),
            bookdate: "2026-12-24".to_owned(),
            dataset: "person".to_owned(),
            body: r#"{"b":1.50,"a":"\u4e00\n", "b":2}"#.to_owned(),
            hash: "h".to_owned(),
        };
        let mut file = Writer::begin().unwrap();
        file.add(&line, None).unwrap();
        file.add(&line, Some("s")).unwrap();
        let mut bytes = file.end().unwrap();
        assert_eq!(read(&bytes, |_| true).unwrap(), [line.clone(), line]);
        assert!(read(&bytes, |row| row.event_id == "f").unwrap().is_empty());
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        assert!(read(&bytes, |_| true).is_err());
    }
}
