//! Password hashing with Argon2id and the OWASP-recommended parameters, stored as a PHC string.

use argon2::{Algorithm, Argon2, Params, PasswordHash, PasswordHasher, PasswordVerifier, Version};
use rand::Rng;

/// Minimum password length, in characters.
pub(super) const MIN_LENGTH: usize = 12;
/// Maximum password length, in characters. Longer input is treated as an attack.
pub(super) const MAX_LENGTH: usize = 256;

/// Argon2 parameters: 19 MiB of memory, two passes, one lane.
const COST: (u32, u32, u32) = (19 * 1024, 2, 1);

/// Suffix of a stored hash whose password was set by the administrator who created or reset the account.
pub(super) const INITIAL_PASSWORD_SUFFIX: &str = "$given";

/// Hashes a password with Argon2id and a random salt, and returns the PHC string to store. Returns `None` if hashing fails.
pub(super) fn hash_for_storage(password: &str) -> Option<String> {
    let mut salt = [0; 16];
    rand::rng().fill_bytes(&mut salt);
    Some(hasher()?.hash_password_with_salt(password.as_bytes(), &salt).ok()?.to_string())
}

/// Verifies a password against its stored hash. With `None` (no such account) it does the same work, so that timing reveals
/// nothing.
pub(super) fn verify_password(password: &str, stored: Option<&str>) -> bool {
    let Some(hasher) = hasher() else { return false };
    let stored = stored.map(|stored| stored.strip_suffix(INITIAL_PASSWORD_SUFFIX).unwrap_or(stored));
    let Some(hash) = stored.and_then(|stored| PasswordHash::new(stored).ok()) else {
        std::hint::black_box(hasher.hash_password_with_salt(password.as_bytes(), &[0; 16]).ok());
        return false;
    };
    hasher.verify_password(password.as_bytes(), &hash).is_ok()
}

fn hasher() -> Option<Argon2<'static>> {
    let (memory, passes, lanes) = COST;
    Some(Argon2::new(Algorithm::Argon2id, Version::V0x13, Params::new(memory, passes, lanes, Some(32)).ok()?))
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
        for broken in [
            "",
            "argon2id$",
            "argon2id$00$",
            "argon2id$zz$zz",
            "$argon2id",
            "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA",
            "plain",
        ] {
            assert!(!verify_password("", Some(broken)), "{broken}");
        }
        assert!(!verify_password("", None));
    }

    #[tokio::test]
    async fn migration_keeps_hexadecimal_hashes_working() {
        let dir = tempfile::tempdir().unwrap();
        let store = db::Store::scratch(dir.path()).await.unwrap();
        let (password, salt, mut hash) = ("correct horse battery", *b"\x00\xff\xfb salt of 16 b", [0; 32]);
        hasher().unwrap().hash_password_into(password.as_bytes(), &salt, &mut hash).unwrap();
        let old = format!("argon2id${}${}", hex::encode(salt), hex::encode(hash));
        let new = hasher().unwrap().hash_password_with_salt(password.as_bytes(), &salt).unwrap().to_string();
        let sql = "INSERT INTO console_user (name, role, division, password, totp, totp_step, state, failures, locked_until, created_at) \
                   VALUES ($1, 'viewer', '', $2, '', 0, 'active', 0, 0, 0)";
        for (name, stored) in [("chosen", old.clone()), ("initial", old + INITIAL_PASSWORD_SUFFIX), ("provider", String::new())] {
            store.write(sql, &[name.into(), stored.into()]).await.unwrap();
        }
        store.write(include_str!("../../../migrations/1470_phc_password_hashes.sql"), &[]).await.unwrap();
        let rows = store.read("SELECT password FROM console_user ORDER BY name", &[]).await.unwrap();
        let stored: Vec<String> = rows.iter().map(|row| row.text(0)).collect();
        assert_eq!(stored, [new.clone(), new + INITIAL_PASSWORD_SUFFIX, String::new()]);
        for stored in &stored[..2] {
            assert!(verify_password(password, Some(stored)));
            assert!(!verify_password("correct horse batterx", Some(stored)));
        }
    }
}
