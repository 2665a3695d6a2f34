//! The TOML text of the key file, in plain form or wrapped by a PKCS#11 device.

use std::sync::Arc;

use ed25519_dalek::{SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

use super::{BAD_KEYS, Keys, PreviousKeys};
use crypto::{cipher::CipherKey, pkcs11::DeviceKey};
use errors::Fault;
use model::event::IdScheme;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PlainFile {
    hmac: String,
    aes: Option<String>,
    sm4: Option<String>,
    ledger: String,
    before: Option<PreviousSection>,
    #[serde(default)]
    retired: Vec<String>,
    /// The version of the record id scheme. Defaults to 1.
    ids: Option<u8>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PreviousSection {
    aes: Option<String>,
    sm4: Option<String>,
    ledger: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrappedFile {
    /// The encrypted text of a plain file.
    wrapped: String,
    pkcs11: DeviceKey,
}

/// Parses a key file, and unwraps it if it names a device. Returns `None` if it is malformed.
pub(super) fn read(text: &str) -> Result<Option<Keys>, Fault> {
    let Ok(WrappedFile { wrapped, pkcs11 }) = toml::from_str(text) else { return Ok(read_plain(text)) };
    let keys = read_plain(&String::from_utf8_lossy(&pkcs11.decrypt(&wrapped)?));
    Ok(keys.map(|keys| Keys { wrapping: Some(Arc::new(pkcs11)), ..keys }))
}

/// Returns the text of a key file, wrapped if the keys name a device.
pub(super) fn write(keys: &Keys) -> Result<String, Fault> {
    let Some(device) = &keys.wrapping else { return Ok(write_plain(keys)) };
    let file = WrappedFile { wrapped: device.encrypt(write_plain(keys).as_bytes())?, pkcs11: DeviceKey::clone(device) };
    // A device key that may encrypt but not decrypt would destroy the hub's keys.
    device.decrypt(&file.wrapped)?;
    let text = toml::to_string(&file).map_err(|error| Fault::new(BAD_KEYS, error.to_string()))?;
    Ok(format!("# The secrets of this hub, encrypted by a PKCS#11 device. Back up this file and the device's key.\n{text}"))
}

fn read_plain(text: &str) -> Option<Keys> {
    let file: PlainFile = toml::from_str(text).ok()?;
    let public_key = |digits: &str| VerifyingKey::from_bytes(&bytes(digits)?).ok();
    let previous = match file.before {
        Some(before) => {
            Some(PreviousKeys { encryption: cipher_key(before.aes, before.sm4)?, ledger: public_key(&before.ledger)? })
        }
        None => None,
    };
    Some(Keys {
        ids: match file.ids {
            None | Some(1) => IdScheme::Hashed,
            Some(2) => IdScheme::Prefixed,
            Some(_) => return None,
        },
        hmac: bytes(&file.hmac)?,
        encryption: cipher_key(file.aes, file.sm4)?,
        ledger: Arc::new(SigningKey::from_bytes(&bytes(&file.ledger)?)),
        previous,
        retired: file.retired.iter().map(|key| public_key(key)).collect::<Option<_>>()?,
        wrapping: None,
    })
}

fn cipher_key(aes: Option<String>, sm4: Option<String>) -> Option<CipherKey> {
    match (aes, sm4) {
        (Some(key), None) => bytes(&key).map(CipherKey::Aes),
        (None, Some(key)) => bytes(&key).map(CipherKey::Sm4),
        _ => None,
    }
}

fn bytes<const N: usize>(hex_digits: &str) -> Option<[u8; N]> {
    hex::decode(hex_digits).ok()?.try_into().ok()
}

fn write_plain(keys: &Keys) -> String {
    let line = |name: &str, key: &[u8]| format!("{name} = \"{}\"\n", hex::encode(key));
    let cipher_line = |key: &CipherKey| line(&key.suite().to_string(), key.as_bytes());
    let mut text = String::from("# The secrets of this hub. Back them up, because the database is unreadable without them.\n");
    text.extend([line("hmac", &keys.hmac), cipher_line(&keys.encryption), line("ledger", keys.ledger.as_bytes())]);
    if keys.ids == IdScheme::Prefixed {
        text.push_str("\n# The scheme of record ids. Never change it.\nids = 2\n");
    }
    if !keys.retired.is_empty() {
        let public: Vec<String> = keys.retired.iter().map(|key| hex::encode(key.as_bytes())).collect();
        text.push_str(&format!("\n# The public keys that verify older roots of the audit log.\nretired = {public:?}\n"));
    }
    if let Some(previous) = &keys.previous {
        text.push_str("\n# The previous keys, until `civilhub keys rotate --finish` has run.\n[before]\n");
        text.extend([cipher_line(&previous.encryption), line("ledger", previous.ledger.as_bytes())]);
    }
    text
}
