//! What the hub offers a server, and what is told when the two have nothing in common.

use std::borrow::Cow;

use russh::{AlgorithmKind, Preferred, cipher, client::GexParams, kex, keys::Algorithm, mac};

use super::{SFTP_HANDSHAKE, options::Place};
use base::error::Fault;

/// Offered behind the library's own: a hardened server may have no others. The large groups take seconds.
const MORE_EXCHANGES: [kex::Name; 7] = [
    kex::ECDH_SHA2_NISTP256,
    kex::ECDH_SHA2_NISTP384,
    kex::ECDH_SHA2_NISTP521,
    kex::DH_G15_SHA512,
    kex::DH_G16_SHA512,
    kex::DH_G17_SHA512,
    kex::DH_G18_SHA512,
];
/// Allowed by `sftp_legacy`: what servers before OpenSSH 6.5 have, and those that Windows programs of that time brought along.
const OLD_EXCHANGES: [kex::Name; 3] = [kex::DH_GEX_SHA1, kex::DH_G14_SHA1, kex::DH_G1_SHA1];
const OLD_SUMS: [mac::Name; 2] = [mac::HMAC_SHA1_ETM, mac::HMAC_SHA1];
const OLD_CIPHERS: [cipher::Name; 3] = [cipher::AES_256_CBC, cipher::AES_192_CBC, cipher::AES_128_CBC];
/// Names of a server that are told.
const TOLD: usize = 8;

/// A server has several host keys and shows the one whose type is asked for first: the type of the pinned one, or types that it
/// has not shown yet. With a pinned type no other is asked for.
pub fn preferred(place: &Place, shown: &[Algorithm]) -> Preferred {
    let default = Preferred::DEFAULT;
    let wanted = |algorithm: &&Algorithm| match &place.pinned.algorithm {
        Some(pinned) => is_like(algorithm, pinned),
        None => !shown.iter().any(|shown| is_like(algorithm, shown)),
    };
    let key: Vec<Algorithm> = default.key.iter().filter(wanted).cloned().collect();
    let kex = default.kex.iter().chain(&MORE_EXCHANGES).copied().collect();
    let cipher = default.cipher.iter().chain([&cipher::AES_128_GCM]).copied().collect();
    let mut preferred = Preferred { key: Cow::Owned(key), kex, cipher, ..default };
    if place.legacy {
        preferred.kex = preferred.kex.iter().chain(&OLD_EXCHANGES).copied().collect();
        preferred.mac = preferred.mac.iter().chain(&OLD_SUMS).copied().collect();
        preferred.cipher = preferred.cipher.iter().chain(&OLD_CIPHERS).copied().collect();
    }
    preferred
}

/// Bits of the group for a key exchange without curves, as with CentOS 6: those of RFC 8270. The library asks for 8192, which hold
/// a thread of the hub for seconds at each connection.
pub fn group() -> GexParams {
    GexParams::new(3072, 3072, 8192).unwrap_or_default()
}

/// RSA keys are signed with several hashes and are one type.
fn is_like(one: &Algorithm, other: &Algorithm) -> bool {
    matches!((one, other), (Algorithm::Rsa { .. }, Algorithm::Rsa { .. })) || one == other
}

/// The fault of a handshake in which nothing fitted.
pub fn nothing_common(kind: AlgorithmKind, ours: &[String], theirs: &[String], legacy: bool) -> Fault {
    let (what, old): (&str, Vec<&str>) = match kind {
        AlgorithmKind::Kex => ("key exchange", OLD_EXCHANGES.iter().map(AsRef::as_ref).collect()),
        AlgorithmKind::Mac => ("checksum", OLD_SUMS.iter().map(AsRef::as_ref).collect()),
        AlgorithmKind::Cipher => ("cipher", OLD_CIPHERS.iter().map(AsRef::as_ref).collect()),
        AlgorithmKind::Key => ("type of host key", vec![]),
        AlgorithmKind::Compression => ("compression", vec![]),
    };
    let plain = |name: &&String| name.len() <= 64 && name.bytes().all(|c| c.is_ascii_alphanumeric() || b"-.@_".contains(&c));
    let list = |names: &[String]| names.iter().filter(plain).take(TOLD).cloned().collect::<Vec<_>>().join(", ");
    let fault =
        Fault::new(SFTP_HANDSHAKE, format!("the SFTP server has no {what} that the hub takes; it offers {}", list(theirs)));
    // Nothing is asked for where a key is pinned of a type that the hub does not have.
    let fault = if ours.is_empty() { fault } else { fault.expected(format!("one of {}", list(ours))) };
    if !legacy && theirs.iter().any(|name| old.contains(&name.as_str())) {
        return fault.hint("have the server updated; until then `sftp_legacy = true` allows what it offers");
    }
    match kind {
        AlgorithmKind::Key if theirs.iter().all(|name| name == "ssh-dss") => {
            fault.hint("DSA is never taken: have the server given a host key of RSA or Ed25519")
        }
        AlgorithmKind::Key => fault.hint("compare `sftp_host_key` with the keys of the server: `ssh-keyscan <host>` lists them"),
        _ => fault.hint("have the server updated"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sizes that the library does not take would silently become its own.
    #[test]
    fn no_larger_group_is_asked_for_than_is_needed() {
        assert_eq!(group().preferred_group_size(), 3072);
    }

    /// It said "expected one of ;", and to compare a key that was the right one.
    #[test]
    fn a_server_with_nothing_but_dsa_needs_another_key() {
        let fault = nothing_common(AlgorithmKind::Key, &[], &["ssh-dss".to_owned()], true);
        assert!(fault.expected.is_none() && fault.hint.unwrap().contains("DSA"));
    }
}
