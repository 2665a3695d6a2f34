//! Runs: messages that were published to one queue together and are stored as one disk entry.
//!
//! A message is encoded as its ID and its origin, each prefixed with its length (u16), then its body. A run of one message is
//! just that. A longer run is [`PACKED`] followed by a zstd frame of its messages, each prefixed with its length (u32). The
//! events of one batch are very similar and compress well.

use bytes::{Buf, Bytes};
use zstd::bulk::Compressor;

/// Marker of a compressed run. It takes the place of a message's ID length, and no ID is that long.
const PACKED: [u8; 2] = [0xff; 2];
/// Maximum uncompressed size of a run, in bytes. Reading one message decompresses the whole run, and one corrupt block loses
/// all of it.
const RUN_BYTES: usize = 128 << 10;
/// The zstd compression level, chosen for speed.
const LEVEL: i32 = 1;

/// One stored message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StoredMessage {
    pub(super) id: String,
    /// For a dead letter, the queue that it came from. Otherwise empty.
    pub(super) origin: String,
    pub(super) body: Bytes,
}

impl StoredMessage {
    /// Returns whether this message can be encoded for storage: its `id` and `origin` must each be shorter than 65,535 bytes,
    /// to fit a 16-bit length prefix.
    pub(super) fn fits(&self) -> bool {
        self.id.len().max(self.origin.len()) < usize::from(u16::MAX)
    }

    fn size(&self) -> usize {
        4 + self.id.len() + self.origin.len() + self.body.len()
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        for text in [&self.id, &self.origin] {
            bytes.extend_from_slice(&u16::try_from(text.len()).unwrap_or(u16::MAX).to_be_bytes());
            bytes.extend_from_slice(text.as_bytes());
        }
        bytes.extend_from_slice(&self.body);
    }

    fn read(mut bytes: Bytes) -> Option<Self> {
        let mut text = || {
            let length = bytes.try_get_u16().ok()?;
            String::from_utf8(cut(&mut bytes, length.into())?.to_vec()).ok()
        };
        Some(Self { id: text()?, origin: text()?, body: bytes })
    }
}

/// An encoded run with its message count.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) messages: u64,
    pub(super) bytes: Vec<u8>,
}

/// Encodes messages, in order, as runs: disk entries that hold up to 128 KiB of messages compressed together, or a single
/// message. Each message must [fit](StoredMessage::fits).
pub(super) fn pack(mut messages: &[StoredMessage]) -> std::io::Result<Vec<Run>> {
    let (mut runs, mut compressor) = (Vec::new(), Compressor::new(LEVEL)?);
    while !messages.is_empty() {
        let sums = messages.iter().scan(0, |sum, message| {
            *sum += 4 + message.size();
            Some(*sum)
        });
        let (count, size) = (1..).zip(sums).take_while(|(_, sum)| *sum <= RUN_BYTES).last().unwrap_or((1, 0));
        let (run, rest) = messages.split_at(count);
        let mut bytes = Vec::with_capacity(size);
        if let [only] = run {
            only.write(&mut bytes);
        } else {
            for message in run {
                bytes.extend_from_slice(&u32::try_from(message.size()).unwrap_or(u32::MAX).to_be_bytes());
                message.write(&mut bytes);
            }
            bytes = [&PACKED, compressor.compress(&bytes)?.as_slice()].concat();
        }
        runs.push(Run { messages: count as u64, bytes });
        messages = rest;
    }
    Ok(runs)
}

/// Decodes a run (one disk entry of messages) into messages whose bodies share one buffer. Returns `None` if the bytes are not
/// a run.
pub(super) fn unpack(bytes: &[u8]) -> Option<Vec<StoredMessage>> {
    let Some(frame) = bytes.strip_prefix(&PACKED) else { return Some(vec![StoredMessage::read(Bytes::copy_from_slice(bytes))?]) };
    let size = usize::try_from(zstd::zstd_safe::get_frame_content_size(frame).ok()??).ok()?;
    let mut plain = Bytes::from(zstd::bulk::decompress(frame, size.min(RUN_BYTES)).ok()?);
    let mut messages = Vec::new();
    while !plain.is_empty() {
        let length = usize::try_from(plain.try_get_u32().ok()?).ok()?;
        messages.push(StoredMessage::read(cut(&mut plain, length)?)?);
    }
    Some(messages)
}

fn cut(bytes: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn message(id: &str, size: usize) -> StoredMessage {
        StoredMessage { id: id.to_owned(), origin: "records.0".to_owned(), body: vec![b'x'; size].into() }
    }

    #[test]
    fn single_message_run_uses_format_1() {
        let bytes = b"\0\x04id-1\0\x09records.0xx";
        assert_eq!(pack(&[message("id-1", 2)]).unwrap()[0].bytes, bytes);
        assert_eq!(unpack(bytes), Some(vec![message("id-1", 2)]));
        assert_eq!(unpack(&bytes[..3]), None);
    }

    #[test]
    fn no_id_length_collides_with_the_packed_marker() {
        let longest = message(&"i".repeat(65_534), 1);
        assert!(longest.fits() && !message(&"i".repeat(65_535), 1).fits());
        assert_eq!(unpack(&pack(std::slice::from_ref(&longest)).unwrap()[0].bytes), Some(vec![longest]));
    }

    #[test]
    fn truncated_run_does_not_unpack() {
        let run = pack(&[message("a", 900), message("b", 900)]).unwrap().remove(0);
        assert!(run.bytes.len() < 200, "{} bytes", run.bytes.len());
        assert!((0..run.bytes.len()).all(|length| unpack(&run.bytes[..length]).is_none()));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(40))]
        #[test]
        fn messages_of_any_size_round_trip(sizes in proptest::collection::vec(prop_oneof![0_usize..3_000, 60_000_usize..140_000], 0..12)) {
            let messages: Vec<StoredMessage> = sizes.iter().enumerate().map(|(n, size)| message(&n.to_string(), *size)).collect();
            let mut again = Vec::new();
            for run in pack(&messages).unwrap() {
                let unpacked = unpack(&run.bytes).unwrap();
                prop_assert_eq!(unpacked.len() as u64, run.messages);
                again.extend(unpacked);
            }
            prop_assert_eq!(again, messages);
        }
    }
}
