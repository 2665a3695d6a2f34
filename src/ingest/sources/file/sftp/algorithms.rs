//! The SSH algorithms that the hub offers, and the error when the server supports none of them.

use std::borrow::Cow;

use russh::{AlgorithmKind, Preferred, cipher, client::GexParams, kex, keys::Algorithm, mac};

use super::{SFTP_HANDSHAKE, options::SshSettings};
use errors::Fault;

/// Key exchanges offered after the library's defaults, because a hardened server may have no others. The large groups take
/// seconds.
const MORE_EXCHANGES: [kex::Name; 7] = [
    kex::ECDH_SHA2_NISTP256,
    kex::ECDH_SHA2_NISTP384,
    kex::ECDH_SHA2_NISTP521,
    kex::DH_G15_SHA512,
    kex::DH_G16_SHA512,
    kex::DH_G17_SHA512,
    kex::DH_G18_SHA512,
];
/// Key exchanges allowed by `sftp_legacy`, for servers before OpenSSH 6.5 and Windows servers of that time.
const LEGACY_EXCHANGES: [kex::Name; 3] = [kex::DH_GEX_SHA1, kex::DH_G14_SHA1, kex::DH_G1_SHA1];
const LEGACY_MACS: [mac::Name; 2] = [mac::HMAC_SHA1_ETM, mac::HMAC_SHA1];
const LEGACY_CIPHERS: [cipher::Name; 3] = [cipher::AES_256_CBC, cipher::AES_192_CBC, cipher::AES_128_CBC];
/// Maximum number of algorithm names listed in an error.
const MAX_LISTED_NAMES: usize = 8;

/// Builds the algorithm preferences for an SSH handshake.
///
/// A server has several host keys and presents the first type requested. If the pinned key's type is known, only that type is
/// requested. Otherwise all types are requested except those in `shown`, whose keys did not match in earlier attempts.
pub fn preferred(ssh: &SshSettings, shown: &[Algorithm]) -> Preferred {
    let default = Preferred::DEFAULT;
    let wanted = |algorithm: &&Algorithm| match &ssh.pinned.algorithm {
        Some(pinned) => is_same_key_type(algorithm, pinned),
        None => !shown.iter().any(|shown| is_same_key_type(algorithm, shown)),
    };
    let key: Vec<Algorithm> = default.key.iter().filter(wanted).cloned().collect();
    let kex = default.kex.iter().chain(&MORE_EXCHANGES).copied().collect();
    let cipher = default.cipher.iter().chain([&cipher::AES_128_GCM]).copied().collect();
    let mut preferred = Preferred { key: Cow::Owned(key), kex, cipher, ..default };
    if ssh.legacy {
        preferred.kex = preferred.kex.iter().chain(&LEGACY_EXCHANGES).copied().collect();
        preferred.mac = preferred.mac.iter().chain(&LEGACY_MACS).copied().collect();
        preferred.cipher = preferred.cipher.iter().chain(&LEGACY_CIPHERS).copied().collect();
    }
    preferred
}

/// Returns the Diffie-Hellman group sizes for servers without elliptic curves, such as CentOS 6, following RFC 8270. The
/// library's default of 8192 bits blocks a thread for seconds per connection.
pub fn group() -> GexParams {
    GexParams::new(3072, 3072, 8192).unwrap_or_default()
}

/// Returns whether two algorithms use the same key type. All RSA signature hashes count as one type.
fn is_same_key_type(one: &Algorithm, other: &Algorithm) -> bool {
    matches!((one, other), (Algorithm::Rsa { .. }, Algorithm::Rsa { .. })) || one == other
}

/// Builds the error for an SSH handshake in which the hub (`ours`) and the server (`theirs`) share no algorithm of this `kind`.
/// `legacy` is whether `sftp_legacy` is already on.
pub fn no_common_algorithm_error(kind: AlgorithmKind, ours: &[String], theirs: &[String], legacy: bool) -> Fault {
    let (category, legacy_names): (&str, Vec<&str>) = match kind {
        AlgorithmKind::Kex => ("key exchange", LEGACY_EXCHANGES.iter().map(AsRef::as_ref).collect()),
        AlgorithmKind::Mac => ("checksum", LEGACY_MACS.iter().map(AsRef::as_ref).collect()),
        AlgorithmKind::Cipher => ("cipher", LEGACY_CIPHERS.iter().map(AsRef::as_ref).collect()),
        AlgorithmKind::Key => ("host key type", vec![]),
        AlgorithmKind::Compression => ("compression", vec![]),
    };
    let plain = |name: &&String| name.len() <= 64 && name.bytes().all(|c| c.is_ascii_alphanumeric() || b"-.@_".contains(&c));
    let list = |names: &[String]| names.iter().filter(plain).take(MAX_LISTED_NAMES).cloned().collect::<Vec<_>>().join(", ");
    let fault = Fault::new(
        SFTP_HANDSHAKE,
        format!("the SFTP server has no {category} that the hub supports (it offers {})", list(theirs)),
    );
    // The hub offers nothing if the pinned key has an unsupported type.
    let fault = if ours.is_empty() { fault } else { fault.expected(format!("one of {}", list(ours))) };
    if !legacy && theirs.iter().any(|name| legacy_names.contains(&name.as_str())) {
        return fault.hint("ask for the server to be updated. Until then, `sftp_legacy = true` allows its algorithms");
    }
    match kind {
        AlgorithmKind::Key if theirs.iter().all(|name| name == "ssh-dss") => {
            fault.hint("DSA is not supported: ask for an RSA or Ed25519 host key on the server")
        }
        AlgorithmKind::Key => fault.hint("compare `sftp_host_key` with the server's keys, which `ssh-keyscan <host>` lists"),
        _ => fault.hint("ask for the server to be updated"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sizes that the library rejects would silently fall back to its defaults.
    #[test]
    fn preferred_dh_group_size_is_3072() {
        assert_eq!(group().preferred_group_size(), 3072);
    }

    /// The error must not have an empty "expected one of" list, or suggest comparing a correct key.
    #[test]
    fn dsa_only_server_gets_a_hint_to_add_another_host_key() {
        let fault = no_common_algorithm_error(AlgorithmKind::Key, &[], &["ssh-dss".to_owned()], true);
        assert!(fault.expected.is_none() && fault.hint.unwrap().contains("DSA"));
    }
}
