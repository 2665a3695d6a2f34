//! HTTP message signatures (RFC 9421) and content digests (RFC 9530), with Ed25519, ECDSA P-256 and SM2.
//!
//! [`structured`] parses the headers, [`base`] builds the signed text, [`algorithm`] holds the keys and [`digest`] hashes
//! bodies. [`verify`] checks a request against the partner API's rules, and [`sign`] creates a valid one.

pub mod algorithm;
pub mod base;
pub mod digest;
pub mod sign;
pub mod structured;
#[cfg(test)]
mod tests;
pub mod verify;

/// The reason why a signed message is rejected. Never quotes the message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// `signature-input` or `signature` is missing.
    #[error("the message is not signed")]
    Unsigned,
    /// A header field of the signature cannot be read.
    #[error("the header field `{0}` cannot be read")]
    Unreadable(&'static str),
    /// The signature leaves out a component or parameter that must be signed.
    #[error("the signature does not cover `{0}`")]
    NotCovered(&'static str),
    /// A covered component is not in the message, or is of a kind that is not supported.
    #[error("a covered component is missing or not supported")]
    Component,
    /// The signature is too old, in the future or expired.
    #[error("`created` is too far from the hub's clock, or `expires` has passed")]
    Clock,
    /// The key is unknown or retired.
    #[error("the key is not known or no longer valid")]
    Key,
    /// Signed by another key, with another algorithm, or changed on the way.
    #[error("the signature does not match")]
    Mismatch,
    /// The body is not the one that was signed.
    #[error("the body does not match its digest")]
    Digest,
}
