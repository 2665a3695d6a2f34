//! The format of a pack: several messages that are compressed together.
//!
//! A pack is one zstd frame. Inside it, each message is its id followed by its body, both prefixed with a 32-bit length.

use std::io;

use bytes::{Buf, Bytes};

use crate::Message;

/// The compression level. Higher ones gain little.
const LEVEL: i32 = 1;

/// Returns the bytes that a message takes in a pack, before compression.
pub fn size(message: &Message) -> usize {
    message.id.len() + message.body.len() + 2 * size_of::<u32>()
}

/// Compresses messages into a pack.
///
/// # Errors
/// A message has 4 GiB or more, or there is no memory.
pub fn encode(messages: &[&Message]) -> io::Result<Vec<u8>> {
    let mut plain = Vec::with_capacity(messages.iter().map(|message| size(message)).sum());
    for field in messages.iter().flat_map(|message| [message.id.as_bytes(), &message.body]) {
        plain.extend_from_slice(&u32::try_from(field.len()).map_err(io::Error::other)?.to_le_bytes());
        plain.extend_from_slice(field);
    }
    zstd::bulk::compress(&plain, LEVEL)
}

/// Returns the id and body of each message in a pack. Returns `None` if it is invalid, or larger than `max_bytes` before
/// compression.
pub fn decode(pack: &[u8], max_bytes: usize) -> Option<Vec<(String, Bytes)>> {
    let size = usize::try_from(zstd::zstd_safe::get_frame_content_size(pack).ok()??).ok().filter(|size| *size <= max_bytes)?;
    let mut rest = Bytes::from(zstd::bulk::decompress(pack, size).ok()?);
    let mut messages = Vec::new();
    while !rest.is_empty() {
        let id = String::from_utf8(next_field(&mut rest)?.to_vec()).ok()?;
        messages.push((id, next_field(&mut rest)?));
    }
    Some(messages)
}

fn next_field(rest: &mut Bytes) -> Option<Bytes> {
    let length = usize::try_from(rest.try_get_u32_le().ok()?).ok()?;
    (length <= rest.len()).then(|| rest.split_to(length))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Route;

    #[test]
    fn messages_round_trip_and_invalid_packs_are_rejected() {
        let message = |id: &str, body: &str| Message {
            route: Route::Deliver("bank".into()),
            id: id.to_owned(),
            body: body.to_owned().into(),
        };
        let (first, second) = (message("", "张伟"), message("b", ""));
        let (pack, bytes) = (encode(&[&first, &second]).unwrap(), size(&first) + size(&second));
        assert_eq!(decode(&pack, bytes).unwrap(), [(first.id, first.body), (second.id, second.body)]);
        assert_eq!(decode(&pack, bytes - 1), None);
        assert_eq!(decode(&pack[..pack.len() - 1], bytes), None);
        assert_eq!(decode(b"{}", bytes), None);
        assert_eq!(decode(&zstd::bulk::compress(&[9, 0, 0, 0, 7], LEVEL).unwrap(), bytes), None);
    }
}
