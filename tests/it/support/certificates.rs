//! Test certificates, made with openssl.

use std::{path::Path, process::Command};

/// Runs openssl in a folder and returns its output.
pub fn openssl(dir: &Path, arguments: &str) -> String {
    let output = Command::new("openssl").args(arguments.split(' ')).current_dir(dir).output().unwrap();
    assert!(output.status.success(), "openssl {arguments}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Creates a CA and a certificate signed by it, usable for a loopback server and for a client.
pub fn issue(dir: &Path, name: &str, days: u32) {
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    openssl(dir, &format!("req -x509 {key} -subj /CN={name}-ca -days 100 -keyout {name}-ca.key -out {name}-ca.pem"));
    openssl(dir, &format!("req {key} -subj /CN={name} -keyout {name}.key -out {name}.csr"));
    std::fs::write(dir.join("san"), "subjectAltName=IP:127.0.0.1\nbasicConstraints=CA:FALSE\n").unwrap();
    let ca_options = format!("-CA {name}-ca.pem -CAkey {name}-ca.key -CAcreateserial -extfile san");
    openssl(dir, &format!("x509 -req -in {name}.csr {ca_options} -days {days} -out {name}.pem"));
}
