//! Encrypts and decrypts with an AES key that never leaves a PKCS#11 device, such as an HSM.

use std::{
    path::PathBuf,
    sync::{Mutex, PoisonError},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use cryptoki::{
    context::{CInitializeArgs, CInitializeFlags, Pkcs11},
    error::{Error, RvError},
    mechanism::{Mechanism, aead::GcmParams},
    object::{Attribute, ObjectClass, ObjectHandle},
    session::{Session, UserType},
    types::AuthPin,
};
use serde::{Deserialize, Serialize};

use crate::cipher::NONCE;
use errors::{Code, Fault};

/// The PKCS#11 device cannot be used.
pub const DEVICE_FAILED: Code = Code::new(1050);
/// The environment variable with the user PIN of the token.
pub const PIN_VARIABLE: &str = "CIVILHUB_PKCS11_PIN";

const TAG_BITS: u64 = 128;

/// Whether a token has rejected the PIN. A process tries it only once, because tokens lock after a few failures. The lock also
/// serialises the use of modules, whose initialisation is global to the process.
static IS_PIN_REJECTED: Mutex<bool> = Mutex::new(false);

/// The location of a secret key in a device.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeviceKey {
    /// The vendor's PKCS#11 library.
    pub module: PathBuf,
    /// The label of the token.
    pub token: String,
    /// The label of the key.
    pub key: String,
}

impl DeviceKey {
    /// Encrypts with AES-GCM in the device. Returns the base64 of nonce, ciphertext and tag.
    ///
    /// # Errors
    /// The module, token, PIN or key is wrong, or the device failed.
    pub fn encrypt(&self, plain: &[u8]) -> Result<String, Fault> {
        let mut nonce: [u8; NONCE] = rand::random();
        let ciphertext = self.with_key(|session, key| session.encrypt(&gcm(&mut nonce)?, key, plain))?;
        // Some devices replace the nonce with their own, so it is read after the call.
        Ok(STANDARD.encode([&nonce[..], &ciphertext].concat()))
    }

    /// Decrypts the output of [`Self::encrypt`].
    ///
    /// # Errors
    /// As for [`Self::encrypt`], or the text was modified or encrypted with another key.
    pub fn decrypt(&self, sealed: &str) -> Result<Vec<u8>, Fault> {
        let mut bytes = STANDARD.decode(sealed).unwrap_or_default();
        let (nonce, ciphertext) = bytes.split_at_mut_checked(NONCE).ok_or_else(|| failure("the wrapped keys are damaged"))?;
        self.with_key(|session, key| session.decrypt(&gcm(nonce)?, key, ciphertext))
    }

    fn with_key(&self, work: impl FnOnce(&Session, ObjectHandle) -> Result<Vec<u8>, Error>) -> Result<Vec<u8>, Fault> {
        let mut is_pin_rejected = IS_PIN_REJECTED.lock().unwrap_or_else(PoisonError::into_inner);
        let module = Pkcs11::new(&self.module).map_err(|error| failure(&format!("the module cannot be loaded: {error}")))?;
        module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).map_err(device_error)?;
        let result = self.log_in(&module, &mut is_pin_rejected).and_then(|session| {
            let wanted = [Attribute::Class(ObjectClass::SECRET_KEY), Attribute::Label(self.key.clone().into_bytes())];
            let [key] = session.find_objects(&wanted).map_err(device_error)?[..] else {
                return Err(failure(&format!("the token does not have exactly one secret key named `{}`", self.key)));
            };
            work(&session, key)
                .map_err(|error| device_error(error).expected("the AES key that wrapped the file, with CKM_AES_GCM"))
        });
        module.finalize().map_err(device_error)?;
        result
    }

    fn log_in(&self, module: &Pkcs11, is_pin_rejected: &mut bool) -> Result<Session, Fault> {
        let pin = std::env::var(PIN_VARIABLE).map_err(|_| failure(&format!("`{PIN_VARIABLE}` is not set")))?;
        let mut slots = module.get_slots_with_initialized_token().map_err(device_error)?.into_iter();
        let slot = slots.find(|slot| module.get_token_info(*slot).is_ok_and(|info| info.label() == self.token));
        let slot = slot.ok_or_else(|| failure(&format!("there is no token `{}`", self.token)))?;
        let session = module.open_ro_session(slot).map_err(device_error)?;
        if !*is_pin_rejected {
            match session.login(UserType::User, Some(&AuthPin::from(pin))) {
                Ok(()) => return Ok(session),
                Err(Error::Pkcs11(RvError::PinIncorrect | RvError::PinLenRange, _)) => *is_pin_rejected = true,
                Err(error) => return Err(device_error(error)),
            }
        }
        Err(failure(&format!("the token rejected the PIN in `{PIN_VARIABLE}`")))
    }
}

fn gcm(nonce: &mut [u8]) -> Result<Mechanism<'_>, Error> {
    GcmParams::new(nonce, &[], TAG_BITS.into()).map(Mechanism::AesGcm)
}

fn device_error(error: Error) -> Fault {
    match error {
        // The library's own text for a return value is several paragraphs long.
        Error::Pkcs11(value, function) => failure(&format!("{function:?} returned {value:?}")),
        other => failure(&other.to_string()),
    }
}

fn failure(reason: &str) -> Fault {
    Fault::new(DEVICE_FAILED, format!("the PKCS#11 device cannot be used: {reason}")).hint("see docs/national-cryptography.md")
}
