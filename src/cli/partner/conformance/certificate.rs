//! The conformance certificate. It is signed in the sandbox and verified before a partner's key is registered.

use std::path::Path;

use base64::{Engine, engine::general_purpose::STANDARD};
use ed25519_dalek::{Signer, SigningKey};
use serde_json::Value;

use crypto::signature::algorithm;
use errors::{Code, Fault};
use model::clock;

/// A conformance certificate is missing, is for another key, has expired, or has an invalid signature.
pub const NO_CERTIFICATE: Code = Code::new(6820);

/// Name and version of the test suite. Certificates of the previous version stay valid until they expire.
pub(super) const SUITE: &str = "civilhub-conformance/2";
const PREVIOUS_SUITE: &str = "civilhub-conformance/1";

/// Signs a conformance certificate: returns `body` with the fields `signed_by` and `signature` added. The signature covers the
/// JSON text, with fields sorted by name and without the signature field.
pub(super) fn sign(key: &SigningKey, mut body: Value) -> Value {
    body["signed_by"] = format!("ed25519:{}", STANDARD.encode(key.verifying_key().as_bytes())).into();
    body["signature"] = STANDARD.encode(key.sign(body.to_string().as_bytes()).to_bytes()).into();
    body
}

/// Verifies that `file` is an unexpired conformance certificate for `partner` and its `public_key`. `signer` is the public key
/// of the sandbox that must have signed it.
///
/// # Errors
/// The first check that fails.
pub(in super::super) fn check(file: &Path, partner: &str, public_key: &str, signer: &str) -> Result<(), Fault> {
    let invalid = |text: &str| {
        let fault = Fault::new(NO_CERTIFICATE, text).in_file(file.display().to_string());
        Err(fault.hint("run `civilhub partner conformance` in the sandbox to get one"))
    };
    let Some(mut body) = files::text_file::read(file).ok().and_then(|text| serde_json::from_str::<Value>(&text).ok()) else {
        return invalid("the certificate cannot be read");
    };
    let signature = body.as_object_mut().and_then(|body| body.remove("signature"));
    let signature = signature.as_ref().and_then(Value::as_str).and_then(|text| STANDARD.decode(text).ok()).unwrap_or_default();
    if !algorithm::public(signer)?.verify(body.to_string().as_bytes(), &signature) {
        return invalid("the certificate is not signed by the sandbox that the partner file names");
    }
    let suite = [SUITE, PREVIOUS_SUITE].iter().any(|known| body["suite"] == *known);
    if body["partner"] != partner || body["public_key"] != public_key || !suite || body["passed"] != true {
        return invalid("the certificate is for another partner, key or suite");
    }
    if body["valid_to"].as_str().unwrap_or_default() < clock::iso_date(clock::today()).as_str() {
        return invalid("the certificate has expired");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn certificate_is_valid_only_unmodified_for_its_partner_key_and_signer() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("certificate.json");
        let key = SigningKey::from_bytes(&[5; 32]);
        let body = json!({ "suite": SUITE, "partner": "p", "passed": true, "public_key": "ed25519:x", "checks": [], "valid_to": "2099-01-01" });
        let signed = sign(&key, body.clone());
        let signer = signed["signed_by"].as_str().unwrap().to_owned();
        let verify = |certificate: &Value, partner: &str, public: &str, signer: &str| {
            std::fs::write(&file, format!("\u{feff}{certificate:#}")).unwrap();
            check(&file, partner, public, signer).map_err(|fault| fault.code)
        };
        assert_eq!(verify(&signed, "p", "ed25519:x", &signer), Ok(()));
        assert_eq!(verify(&signed, "q", "ed25519:x", &signer), Err(NO_CERTIFICATE));
        assert_eq!(verify(&signed, "p", "ed25519:y", &signer), Err(NO_CERTIFICATE));
        let mut changed = signed.clone();
        changed["valid_to"] = "2100-01-01".into();
        assert_eq!(verify(&changed, "p", "ed25519:x", &signer), Err(NO_CERTIFICATE));
        let other = sign(&SigningKey::from_bytes(&[6; 32]), body);
        assert_eq!(verify(&other, "p", "ed25519:x", &signer), Err(NO_CERTIFICATE));
        let old = sign(
            &key,
            json!({ "suite": SUITE, "partner": "p", "passed": true, "public_key": "ed25519:x", "valid_to": "2017-01-01" }),
        );
        assert_eq!(verify(&old, "p", "ed25519:x", &signer), Err(NO_CERTIFICATE));
    }
}
