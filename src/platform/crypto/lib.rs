//! Encryption, hashing and HTTP message signatures.

pub mod cipher;
pub mod fast_hex;
pub mod pkcs11;
pub mod sha;
pub mod signature;
