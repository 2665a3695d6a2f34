//! Writes zip archives as Chinese editions of Windows do: deflated members with undeclared GBK names.
//!
//! This is hand-written, because libraries write UTF-8 names and flag them as such.

use std::io::Write;

use encoding_rs::GBK;
use flate2::{Compression, Crc, write::DeflateEncoder};

/// A zip archive built in memory. Every member has the timestamp 2017-07-03 09:00.
#[derive(Debug, Default)]
pub struct Archive {
    body: Vec<u8>,
    directory: Vec<u8>,
    members: u16,
}

impl Archive {
    const STAMP: [u8; 4] = [0x00, 0x48, 0xe3, 0x4a];

    /// Compresses `bytes` and adds them to the zip archive as the file `name`. The name is encoded in GBK.
    ///
    /// # Errors
    /// The member is larger than 4 GiB, or compression failed.
    pub fn push(&mut self, name: &str, bytes: &[u8]) -> std::io::Result<()> {
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(bytes)?;
        let packed = encoder.finish()?;
        let mut crc = Crc::new();
        crc.update(bytes);
        let name = GBK.encode(name).0;
        let length = |length: usize| u32::try_from(length).map_err(std::io::Error::other);
        let fields = Self::fields(crc.sum(), [length(packed.len())?, length(bytes.len())?], &name);
        let offset = length(self.body.len())?;
        self.body.extend_from_slice(b"PK\x03\x04");
        self.body.extend_from_slice(&fields);
        self.body.extend_from_slice(&name);
        self.body.extend_from_slice(&packed);
        self.directory.extend_from_slice(b"PK\x01\x02\x14\x00");
        self.directory.extend_from_slice(&fields);
        // No comment, first disk, no attributes.
        self.directory.extend_from_slice(&[0; 10]);
        self.directory.extend_from_slice(&offset.to_le_bytes());
        self.directory.extend_from_slice(&name);
        self.members += 1;
        Ok(())
    }

    /// Builds the zip header fields that a member's local header and the central directory share, from "version needed" to
    /// "extra field length". `sizes` has the compressed and then the original size.
    fn fields(crc: u32, sizes: [u32; 2], name: &[u8]) -> Vec<u8> {
        // No flags, so the name's encoding is undeclared.
        let mut fields = vec![20, 0, 0, 0];
        fields.extend_from_slice(&8_u16.to_le_bytes());
        fields.extend_from_slice(&Self::STAMP);
        fields.extend_from_slice(&crc.to_le_bytes());
        for size in sizes {
            fields.extend_from_slice(&size.to_le_bytes());
        }
        fields.extend_from_slice(&u16::try_from(name.len()).unwrap_or(0).to_le_bytes());
        fields.extend_from_slice(&[0, 0]);
        fields
    }

    /// Returns the complete archive, including its central directory.
    pub fn bytes(&self) -> Vec<u8> {
        let number = |length: usize| u32::try_from(length).unwrap_or(0).to_le_bytes();
        let mut bytes = self.body.clone();
        bytes.extend_from_slice(&self.directory);
        bytes.extend_from_slice(b"PK\x05\x06\x00\x00\x00\x00");
        bytes.extend_from_slice(&self.members.to_le_bytes());
        bytes.extend_from_slice(&self.members.to_le_bytes());
        bytes.extend_from_slice(&number(self.directory.len()));
        bytes.extend_from_slice(&number(self.body.len()));
        bytes.extend_from_slice(&[0, 0]);
        bytes
    }
}
