//! [`Gzip`]: reads a file that may be compressed with gzip.

use std::{
    io::{Cursor, Read},
    sync::Arc,
};

use super::ArchiveLimits;
use errors::Fault;
use formats::{
    Format, Input, RowReader,
    inflate::{self, GZIP_SIGNATURE, broken},
    read_failed_error,
};

/// A format that decompresses a gzip file into memory, and passes any other file on unchanged.
pub struct Gzip {
    inner: Arc<dyn Format>,
    limit: u64,
    /// Whether the object's file names end in `.gz`.
    is_expected: bool,
}

impl Gzip {
    pub fn new(inner: Arc<dyn Format>, limits: ArchiveLimits, is_expected: bool) -> Self {
        Self { inner, limit: limits.0.entry, is_expected }
    }

    /// Returns the decompressed file, or `None` if it is not compressed.
    fn unpack(&self, input: &mut dyn Input) -> Result<Option<Cursor<Vec<u8>>>, Fault> {
        let mut start = Vec::new();
        input
            .rewind()
            .and_then(|()| (&mut *input).take(2).read_to_end(&mut start))
            .and_then(|_| input.rewind())
            .map_err(|error| read_failed_error(&error))?;
        if start != GZIP_SIGNATURE {
            return Ok(None);
        }
        let bytes = inflate::gunzip(input, self.limit).map_err(|_| broken("the gzip file is damaged or truncated"))?;
        let too_large = || {
            Fault::new(inflate::LIMIT, format!("the gzip file holds more than {} bytes", self.limit))
                .hint("raise `archive_member`")
        };
        Ok(Some(Cursor::new(bytes.ok_or_else(too_large)?)))
    }
}

impl Format for Gzip {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        match self.unpack(input).map_err(|fault| vec![fault])? {
            Some(mut unpacked) => self.inner.verify(&mut unpacked),
            None => self.inner.verify(input),
        }
    }

    fn rows(&self, mut input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        let unpacked = self.unpack(&mut *input).map_err(|fault| vec![fault])?;
        self.inner.rows(unpacked.map_or(input, |unpacked| Box::new(unpacked)))
    }

    fn memory(&self, size: u64) -> u64 {
        let unpacked = size.saturating_mul(inflate::DEFLATE_RATIO).min(self.limit);
        if self.is_expected { unpacked.saturating_add(self.inner.memory(unpacked)) } else { self.inner.memory(size) }
    }

    fn may_be_cut(&self) -> bool {
        !self.is_expected && self.inner.may_be_cut()
    }

    fn companion(&self) -> Option<&'static str> {
        self.inner.companion()
    }
}
