//! The second factor: time-based one-time passwords (RFC 6238 with HMAC-SHA-1, 30 seconds and six digits), which all
//! authenticator apps support.

use hmac::{Hmac, KeyInit, Mac};
use rand::Rng;
use sha1::Sha1;

/// Length of a time step, in seconds.
const STEP_SECONDS: i64 = 30;
/// Length of a secret, in bytes.
const LENGTH: usize = 20;

/// Generates a random 160-bit TOTP secret.
pub(super) fn secret() -> [u8; LENGTH] {
    let mut secret = [0; LENGTH];
    rand::rng().fill_bytes(&mut secret);
    secret
}

/// Returns the number of the 30-second TOTP time step that contains `millis`, a Unix time in milliseconds.
pub(super) fn step(millis: i64) -> i64 {
    millis / 1000 / STEP_SECONDS
}

/// Computes the six-digit TOTP code (RFC 6238) of `secret` for a 30-second time step.
pub(super) fn code(secret: &[u8], step: i64) -> String {
    let mut mac = Hmac::<Sha1>::new_from_slice(secret).unwrap_or_else(|_| Hmac::new(&Default::default()));
    mac.update(&step.to_be_bytes());
    let hash = mac.finalize().into_bytes();
    let at = usize::from(hash[19] & 15);
    let number = u32::from_be_bytes([hash[at] & 0x7f, hash[at + 1], hash[at + 2], hash[at + 3]]);
    format!("{:06}", number % 1_000_000)
}

/// Verifies the TOTP code `given` against the time step `now` and its two neighbours. Returns the matching step, or `None` if
/// the code is wrong. Steps up to `used`, the last step accepted, are rejected to prevent replay.
pub(super) fn verify_code(secret: &[u8], given: &str, now: i64, used: i64) -> Option<i64> {
    use subtle::ConstantTimeEq;
    let is_match = |step: &i64| bool::from(code(secret, *step).as_bytes().ct_eq(given.as_bytes()));
    [now - 1, now, now + 1].into_iter().filter(|step| *step > used).find(is_match)
}

/// Encodes bytes as base32 without padding, as authenticator apps expect.
pub fn base32(bytes: &[u8]) -> String {
    data_encoding::BASE32_NOPAD.encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &[u8] = b"12345678901234567890";

    #[test]
    fn matches_the_rfc_6238_test_vectors() {
        for (seconds, expected) in [
            (59, "287082"),
            (1_111_111_109, "081804"),
            (1_111_111_111, "050471"),
            (1_234_567_890, "005924"),
            (20_000_000_000, "353130"),
        ] {
            assert_eq!(code(SECRET, step(seconds * 1000)), expected, "{seconds}");
        }
    }

    #[test]
    fn base32_matches_the_rfc_4648_test_vectors() {
        for (plain, text) in [("f", "MY"), ("fo", "MZXQ"), ("foo", "MZXW6"), ("foob", "MZXW6YQ"), ("foobar", "MZXW6YTBOI")] {
            assert_eq!(base32(plain.as_bytes()), text);
        }
    }

    #[test]
    fn code_is_valid_once_and_within_one_step() {
        let code_of = |step| code(SECRET, step);
        assert_eq!(verify_code(SECRET, &code_of(100), 100, 0), Some(100));
        assert_eq!(verify_code(SECRET, &code_of(100), 101, 0), Some(100));
        assert_eq!(verify_code(SECRET, &code_of(101), 100, 0), Some(101));
        assert_eq!(verify_code(SECRET, &code_of(100), 102, 0), None, "too old");
        assert_eq!(verify_code(SECRET, &code_of(100), 100, 100), None, "used");
        assert_eq!(verify_code(SECRET, "", 100, 0), None);
    }
}
