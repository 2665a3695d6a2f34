//! Password hashing with Argon2id and the OWASP-recommended parameters, stored as `argon2id$<salt>$<hash>`.

use argon2::{Algorithm, Argon2, Params, Version};
use rand::Rng;
use subtle::ConstantTimeEq;

/// Minimum password length, in characters.
pub(super) const MIN_LENGTH: usize = 12;
/// Maximum password length, in characters. Longer input is treated as an attack.
pub(super) const MAX_LENGTH: usize = 256;

/// Argon2 parameters: 19 MiB of memory, two passes, one lane.
const COST: (u32, u32, u32) = (19 * 1024, 2, 1);

/// Suffix of a stored hash whose password was set by the administrator who created or reset the account.
pub(super) const INITIAL_PASSWORD_SUFFIX: &str = "$given";

/// Hashes a password with a random salt and returns the string to store.
pub(super) fn hash_for_storage(password: &str) -> Option<String> {
    let mut salt = [0; 16];
    rand::rng().fill_bytes(&mut salt);
    Some(format!("argon2id${}${}", hex::encode(salt), hex::encode(hash(password, &salt)?)))
}

/// Verifies a password against its stored hash. With `None` (no such account) it does the same work, so that timing reveals
/// nothing.
pub(super) fn verify_password(password: &str, stored: Option<&str>) -> bool {
    let parts = stored.and_then(|stored| {
        let mut parts = stored.strip_prefix("argon2id$")?.split('$');
        Some((hex::decode(parts.next()?).ok()?, hex::decode(parts.next()?).ok()?))
    });
    let (salt, expected) = parts.unwrap_or_else(|| (vec![0; 16], Vec::new()));
    hash(password, &salt).is_some_and(|found| bool::from(found.as_slice().ct_eq(&expected)))
}

fn hash(password: &str, salt: &[u8]) -> Option<[u8; 32]> {
    let (memory, passes, lanes) = COST;
    let parameters = Params::new(memory, passes, lanes, Some(32)).ok()?;
    let mut hash = [0; 32];
    let argon = Argon2::new(Algorithm::Argon2id, Version::V0x13, parameters);
    argon.hash_password_into(password.as_bytes(), salt, &mut hash).ok()?;
    Some(hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_right_password_verifies() {
        let stored = hash_for_storage("correct horse battery").unwrap();
        assert!(verify_password("correct horse battery", Some(&stored)));
        assert!(!verify_password("correct horse batterx", Some(&stored)));
        assert_ne!(stored, hash_for_storage("correct horse battery").unwrap(), "salted");
        for broken in ["", "argon2id$", "argon2id$00$", "argon2id$zz$zz", "plain"] {
            assert!(!verify_password("", Some(broken)), "{broken}");
        }
        assert!(!verify_password("", None));
    }
}
