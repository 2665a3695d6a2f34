//! The items of lists in a partner file.

use super::*;
use errors::Fault;

/// Loads the bank without its agreements, with one extra line at the top.
fn load(line: &str) -> Result<Agreements, Vec<Fault>> {
    let text = format!("{line}{}", BANK.split("[[agreement]]").next().unwrap());
    let (_guard, dir) = folder(&[("bank-jlbank.toml", text.as_str())]);
    Agreements::load(&dir, &keys())
}

fn is_invalid(line: &str) -> bool {
    load(line).is_err_and(|faults| faults.iter().any(|fault| fault.code == file::codes::INVALID && fault.place.row == Some(1)))
}

#[test]
fn rejects_an_agreement_that_is_not_a_table() {
    assert!(is_invalid("agreement = ['jlb-pay']"));
    assert!(!is_invalid("agreement = []"));
}

#[test]
fn accepts_fingerprints_as_openssl_prints_them() {
    let line = |label: &str| format!("client_certificates = ['{label}{}']", ["3A"; 32].join(":"));
    for label in ["", "sha256:", "sha256 Fingerprint=", "SHA256 Fingerprint="] {
        assert_eq!(load(&line(label)).unwrap().partners()[0].client_certificates, ["3a".repeat(32)], "{label}");
    }
    // A SHA3-256 fingerprint has the same length, but would never match a connection.
    assert!(is_invalid(&line("sha3-256 Fingerprint=")));
}
