//! The items of lists in a partner file.

use super::*;
use errors::Fault;

/// The bank without its agreements, with one more line at the top.
fn load(line: &str) -> Result<Agreements, Vec<Fault>> {
    let text = format!("{line}{}", BANK.split("[[agreement]]").next().unwrap());
    let (_guard, dir) = folder(&[("bank-jlbank.toml", text.as_str())]);
    Agreements::load(&dir, &keys())
}

fn is_invalid(line: &str) -> bool {
    load(line).is_err_and(|faults| faults.iter().any(|fault| fault.code == file::reader::INVALID && fault.place.row == Some(1)))
}

/// The file was called good, and the partner had no agreement.
#[test]
fn an_agreement_that_is_no_table_is_a_fault() {
    assert!(is_invalid("agreement = ['jlb-pay']"));
    assert!(!is_invalid("agreement = []"));
}

/// The fault asked for what openssl prints, and refused that.
#[test]
fn a_certificate_is_named_by_the_line_that_openssl_prints() {
    let line = |label: &str| format!("client_certificates = ['{label}{}']", ["3A"; 32].join(":"));
    for label in ["", "sha256:", "sha256 Fingerprint=", "SHA256 Fingerprint="] {
        assert_eq!(load(&line(label)).unwrap().partners()[0].client_certificates, ["3a".repeat(32)], "{label}");
    }
    // As long, and no connection would ever show it.
    assert!(is_invalid(&line("sha3-256 Fingerprint=")));
}
