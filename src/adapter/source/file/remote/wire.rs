//! Names that are not UTF-8, on their way between a server and the library.
//!
//! To SFTP a name is bytes. The library has texts only: it lists what is not UTF-8 with signs in place of the bytes, and could never ask
//! for such a file. So the bytes are written out before the library sees them, and put back into what it asks.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};

/// Stands before the two hex digits of a byte.
const MARK: char = char::REPLACEMENT_CHARACTER;
/// More than the library takes or sends as one packet.
const LONGEST: u32 = 1 << 20;
const BUFFER: usize = 64 * 1024;

/// Types of packets (draft-ietf-secsh-filexfer-02): a listing; and open, lstat and remove, which is all that is asked of a listed file.
const NAME: u8 = 104;
const ASKING: [u8; 3] = [3, 7, 13];
/// Flags of attributes with their lengths: size, owner, rights, times.
const ATTRIBUTES: [(u32, usize); 4] = [(1, 8), (2, 8), (4, 4), (8, 8)];
const EXTENDED: u32 = 1 << 31;

/// The stream for the library. When one of the two ends, so does the other.
pub fn between(server: impl AsyncRead + AsyncWrite + Send + 'static) -> DuplexStream {
    let (library, near) = tokio::io::duplex(BUFFER);
    let (answers, to_server) = tokio::io::split(server);
    let (requests, to_library) = tokio::io::split(near);
    tokio::spawn(async move {
        tokio::select! {
            _ = pass(answers, to_library, listing) => {}
            _ = pass(requests, to_server, request) => {}
        }
    });
    library
}

/// Hands packets on; as they are, where `change` makes nothing of them. The time limits are those of who waits for an answer.
async fn pass<R, W>(mut from: R, mut to: W, change: fn(&[u8]) -> Option<Vec<u8>>) -> io::Result<()>
where
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    loop {
        let length = from.read_u32().await?;
        if length > LONGEST {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut packet = vec![0_u8; length as usize];
        from.read_exact(&mut packet).await?;
        let framed = string(&change(&packet).unwrap_or(packet));
        to.write_all(&framed).await?;
    }
}

/// A listing with names that are texts.
fn listing(mut rest: &[u8]) -> Option<Vec<u8>> {
    // Type, id of the request, number of names.
    let mut packet = take(&mut rest, 9).filter(|head| head[0] == NAME)?.to_vec();
    while !rest.is_empty() {
        packet.extend(string(listed(take_string(&mut rest)?).as_bytes()));
        // The line as of `ls -l` is read by nobody, and makes room for the longer name.
        take_string(&mut rest)?;
        packet.extend(string(b""));
        packet.extend_from_slice(take_attributes(&mut rest)?);
    }
    Some(packet)
}

/// A request with the path that the server knows.
fn request(mut rest: &[u8]) -> Option<Vec<u8>> {
    let head = take(&mut rest, 5).filter(|head| ASKING.contains(&head[0]))?;
    let path = string(&bytes(std::str::from_utf8(take_string(&mut rest)?).ok()?));
    Some([head, path.as_slice(), rest].concat())
}

/// A name as the library gets it: unchanged if it is UTF-8 and has no mark.
fn listed(name: &[u8]) -> String {
    let sign = |byte: &u8| if byte.is_ascii() { char::from(*byte).to_string() } else { format!("{MARK}{byte:02x}") };
    match std::str::from_utf8(name) {
        Ok(text) if !text.contains(MARK) => text.to_owned(),
        _ => name.iter().map(sign).collect(),
    }
}

/// The bytes that a listed name, or a path that ends in one, has on the server.
pub fn bytes(listed: &str) -> Vec<u8> {
    let mut parts = listed.split(MARK);
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part.split_at_checked(2).and_then(|(byte, rest)| Some((u8::from_str_radix(byte, 16).ok()?, rest))) {
            Some((byte, rest)) => {
                bytes.push(byte);
                bytes.extend_from_slice(rest.as_bytes());
            }
            None => bytes.extend(format!("{MARK}{part}").into_bytes()),
        }
    }
    bytes
}

/// Bytes behind their length.
fn string(bytes: &[u8]) -> Vec<u8> {
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_be_bytes();
    [length.as_slice(), bytes].concat()
}

fn take<'a>(rest: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let all: &'a [u8] = rest;
    let (taken, left) = all.split_at_checked(length)?;
    *rest = left;
    Some(taken)
}

fn take_number(rest: &mut &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(take(rest, 4)?.try_into().ok()?))
}

fn take_string<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_number(rest)?;
    take(rest, length as usize)
}

fn take_attributes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let all: &'a [u8] = rest;
    let flags = take_number(rest)?;
    take(rest, ATTRIBUTES.iter().filter(|(flag, _)| flags & flag != 0).map(|(_, length)| length).sum())?;
    if flags & EXTENDED != 0 {
        for _ in 0..take_number(rest)? {
            take_string(rest)?;
            take_string(rest)?;
        }
    }
    all.get(..all.len() - rest.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_asked_for_as_it_was_listed() {
        let names: [&[u8]; 4] = [b"a.csv", "低保.csv".as_bytes(), b"\xb5\xcd\x81\x5cab.csv", "\u{fffd}41".as_bytes()];
        for name in names {
            let open = |path: &[u8]| [vec![3, 0, 0, 0, 7], string(path), vec![0; 8]].concat();
            assert_eq!(request(&open(listed(name).as_bytes())), Some(open(name)));
        }
        assert_eq!(listed("低保.csv".as_bytes()), "低保.csv");
    }

    #[test]
    fn a_listing_keeps_its_attributes_and_one_that_breaks_off_is_not_touched() {
        let attributes = [vec![0x80, 0, 0, 15], vec![9; 28], vec![0, 0, 0, 1], string(b"a"), string(b"b")].concat();
        let of = |name: &[u8], line: &[u8]| {
            let file = [string(name), string(line), attributes.clone()].concat();
            [vec![NAME, 0, 0, 0, 7, 0, 0, 0, 2], file.clone(), file].concat()
        };
        let packet = of(b"\xb5", b"-rw");
        assert_eq!(listing(&packet), Some(of("\u{fffd}b5".as_bytes(), b"")));
        assert_eq!(listing(&packet[..packet.len() - 1]), None);
    }
}
