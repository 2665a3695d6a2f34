//! Compresses many similar strings together, because one database row costs more than a kilobyte of them.

use crate::Error;

/// The maximum uncompressed size of a pack in bytes. Reading one string decompresses the whole pack.
const MAX_PACK_BYTES: usize = 1 << 20;
/// Level of the compression: higher ones gain little.
const LEVEL: i32 = 1;
/// The magic number of a zstd frame (RFC 8878). No text starts with it.
const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// A sequence of length-prefixed byte strings.
#[derive(Default)]
pub struct Pack(Vec<u8>);

impl Pack {
    pub fn of<'t>(texts: impl Iterator<Item = &'t [u8]> + Clone) -> Result<Self, Error> {
        let mut pack = Self(Vec::with_capacity(texts.clone().map(|text| text.len() + 4).sum()));
        texts.into_iter().try_for_each(|text| pack.push(text))?;
        Ok(pack)
    }

    pub fn push(&mut self, text: &[u8]) -> Result<(), Error> {
        let length = u32::try_from(text.len()).map_err(|_| Error::Failed("a string is too long to be stored".to_owned()))?;
        self.0.extend_from_slice(&length.to_le_bytes());
        self.0.extend_from_slice(text);
        Ok(())
    }

    pub fn compressed(&self) -> Result<Vec<u8>, Error> {
        zstd::bulk::compress(&self.0, LEVEL).map_err(|error| Error::Failed(error.to_string()))
    }

    /// Decompresses a pack (a zstd frame of length-prefixed byte strings). Returns `None` if the bytes are not a valid zstd
    /// frame.
    pub fn open(compressed: &[u8]) -> Option<Self> {
        compressed.starts_with(&MAGIC).then(|| zstd::stream::decode_all(compressed))?.ok().map(Self)
    }

    /// Splits this decompressed pack into its length-prefixed byte strings, in order. Returns `None` if the last one is
    /// truncated.
    pub fn texts(&self) -> Option<Vec<&[u8]>> {
        let (mut texts, mut rest) = (Vec::new(), self.0.as_slice());
        while !rest.is_empty() {
            let (length, more) = rest.split_first_chunk::<4>()?;
            let (text, more) = more.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
            texts.push(text);
            rest = more;
        }
        Some(texts)
    }
}

/// Splits `rest` into chunks to be compressed together, each with at most `max_items` items and 1 MiB as measured by `length`.
/// An oversized item gets its own chunk.
pub fn pack_chunks<T>(mut rest: &[T], max_items: usize, length: fn(&T) -> usize) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fits = |one: &&T| {
            bytes += length(one);
            bytes <= MAX_PACK_BYTES
        };
        rest.split_off(..rest.iter().take(max_items).take_while(fits).count().max(1))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_round_trip() {
        let texts = ["".as_bytes(), "张伟".as_bytes(), &[0, 255]];
        let compressed = Pack::of(texts.into_iter()).unwrap().compressed().unwrap();
        assert_eq!(Pack::open(&compressed).unwrap().texts().unwrap(), texts);
        assert!(Pack::open(&compressed[..compressed.len() - 1]).is_none() && Pack::open(b"").is_none());
        assert_eq!(Pack(vec![2, 0, 0, 0, 7]).texts(), None);
    }

    #[test]
    fn packs_are_limited_by_count_and_size() {
        let packs: Vec<_> = pack_chunks(&[1, 1, 1, 1, MAX_PACK_BYTES + 1, MAX_PACK_BYTES - 1, 1, 1], 3, |length| *length)
            .map(<[_]>::len)
            .collect();
        assert_eq!(packs, [3, 1, 1, 2, 1]);
    }
}
