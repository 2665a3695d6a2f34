//! Encryption, hashing and HTTP message signatures.

pub mod cipher;
pub mod fast_hex;
pub mod sha;
pub mod signature;
