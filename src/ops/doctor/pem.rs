//! Checks the validity of certificates: those presented by servers, and those in files named by the configuration or a
//! partner file.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use super::{Category::Certificate, Check, Finding};
use errors::Code;
use model::{
    agreements::partner::{Partner, Transport},
    clock,
};
use server::certificates::{self, SOON_DAYS, Validity};
use settings::Config;

/// A certificate has expired.
pub const EXPIRED: Code = Code::new(8231);
/// A certificate expires soon.
pub const EXPIRES_SOON: Code = Code::new(8232);
/// A certificate file is unreadable or contains no certificate.
pub const NO_CERTIFICATE: Code = Code::new(8233);
/// A certificate is not valid yet.
pub const NOT_YET_VALID: Code = Code::new(8234);

/// Returns the check of all certificate files that the configuration and partner files name, including values that only look
/// like certificate paths.
pub(super) fn check(config: &Config, partners: &[Partner]) -> Check {
    let mut guessed: Vec<PathBuf> =
        config.env.values().filter(|value| looks_like_certificate_path(value)).map(PathBuf::from).collect();
    for url in [&config.bus.url, &config.store.url] {
        guessed.extend(url.split(['?', '&', '=']).filter(|part| looks_like_certificate_path(part)).map(PathBuf::from));
    }
    guessed.extend(named_in(&config.paths.partners));
    let configured = [&config.tls.certificate, &config.tls.client_ca];
    let mut files: Vec<PathBuf> = configured.into_iter().filter(|file| !file.as_os_str().is_empty()).cloned().collect();
    if !config.oidc.issuer.is_empty() && !config.oidc.ca_file.as_os_str().is_empty() {
        files.push(config.oidc.ca_file.clone());
    }
    files.extend(partners.iter().filter_map(|partner| match &partner.transport {
        Transport::Webhook(webhook) => webhook.ca_file.clone(),
        _ => None,
    }));
    files.extend(partners.iter().filter_map(|partner| partner.query.as_ref()?.ca_file.clone()));
    Check::local(Certificate, "certificate files", move || {
        let all: BTreeSet<&PathBuf> = files.iter().chain(guessed.iter().filter(|file| !is_only_a_key(file))).collect();
        all.into_iter().flat_map(|file| inspect_file(file)).collect::<Vec<_>>()
    })
}

/// Returns whether a file contains a key but no certificate. Key files for SFTP or the broker also end in `.pem`.
fn is_only_a_key(file: &Path) -> bool {
    files::text_file::read(file).is_ok_and(|text| text.contains(" KEY-----") && !text.contains(" CERTIFICATE-----"))
}

fn looks_like_certificate_path(text: &str) -> bool {
    let lower = text.to_lowercase();
    !text.contains('\n') && [".pem", ".crt", ".cer"].iter().any(|end| lower.ends_with(end)) && !lower.contains("key")
}

/// Collects all values in the partner files that look like certificate paths, under any setting name.
fn named_in(folder: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(folder) else { return Vec::new() };
    let mut found = Vec::new();
    for path in
        entries.filter_map(|entry| Some(entry.ok()?.path())).filter(|path| path.extension().is_some_and(|end| end == "toml"))
    {
        let text = files::text_file::read(path).unwrap_or_default();
        if let Ok(table) = toml::from_str::<toml::Table>(&text) {
            collect(&toml::Value::Table(table), &mut found);
        }
    }
    // Resolve paths relative to the partner file, as the hub does.
    found.into_iter().map(|path| folder.join(path)).collect()
}

fn collect(value: &toml::Value, found: &mut Vec<PathBuf>) {
    match value {
        toml::Value::String(text) if looks_like_certificate_path(text) => found.push(PathBuf::from(text)),
        toml::Value::Array(values) => values.iter().for_each(|value| collect(value, found)),
        toml::Value::Table(table) => table.iter().for_each(|(_, value)| collect(value, found)),
        _ => {}
    }
}

/// Checks the validity period of every certificate in a PEM file.
pub fn inspect_file(file: &Path) -> Vec<Finding> {
    let shown = format!("`{}`", file.display());
    let bad = |problem: String| {
        vec![Finding::fail(
            Certificate,
            NO_CERTIFICATE,
            format!("the certificate file {shown} {problem}"),
            "provide a PEM file that the hub's user can read",
        )]
    };
    let text = match files::text_file::bytes(file) {
        Ok(text) => text,
        Err(error) => return bad(format!("cannot be read: {}", error.kind())),
    };
    let (found, is_intact) = certificates::certificates(&text);
    let found: Vec<Validity> = found.iter().filter_map(Validity::of).collect();
    if found.is_empty() {
        bad("contains no certificate".to_owned())
    } else if !is_intact {
        bad("contains a damaged certificate".to_owned())
    } else {
        found.into_iter().map(|validity| check_validity(&validity, &shown)).collect()
    }
}

/// Returns a finding on whether the certificate is valid now or expires soon. `owner` names its owner in the message.
pub(crate) fn check_validity(validity: &Validity, owner: &str) -> Finding {
    let now = clock::millis() / 1000;
    let day = |seconds: i64| clock::day_of(seconds.saturating_mul(1000));
    if now > validity.to {
        let message = format!("the certificate of {owner} expired on {}", day(validity.to));
        return Finding::fail(Certificate, EXPIRED, message, "ask its owner to renew it, or install the new file");
    }
    if now < validity.from {
        let message = format!("the certificate of {owner} is not valid until {}", day(validity.from));
        return Finding::fail(
            Certificate,
            NOT_YET_VALID,
            message,
            "check this machine's clock. If it is correct, the certificate was issued for a later date",
        );
    }
    let days = (validity.to - now) / 86_400;
    if days < SOON_DAYS {
        let message = format!("the certificate of {owner} expires in {days} days, on {}", day(validity.to));
        return Finding::warn(Certificate, EXPIRES_SOON, message, "have it renewed now, because connections fail after that day");
    }
    Finding::ok(Certificate, format!("the certificate of {owner} is valid until {}", day(validity.to)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_dates_are_shown_in_china_time() {
        // 2016-12-31 23:59:59 UTC.
        let finding = check_validity(&Validity { from: 0, to: 1_483_228_799 }, "the bank");
        assert!(finding.message.ends_with("expired on 2017-01-01"), "{}", finding.message);
    }

    /// A `.pem` file that contains only a key, such as an SFTP key, is valid.
    #[tokio::test]
    async fn a_key_file_is_an_error_only_where_a_certificate_is_required() {
        // The random part is too short to contain `key`.
        let dir = tempfile::Builder::new().prefix("pem-").rand_bytes(2).tempdir().unwrap();
        let file = dir.path().join("funeral.pem");
        let mut config = Config::load(None, None).unwrap();
        config.paths.partners = dir.path().to_owned();
        config.env.insert("FUNERAL_SFTP_KEY".to_owned(), file.display().to_string());
        let key = "-----BEGIN PUBLIC KEY-----\n-----END PUBLIC KEY-----\n";
        for (text, is_configured, faults) in [("nothing", false, 1), (key, false, 0), (key, true, 1)] {
            std::fs::write(&file, text).unwrap();
            config.tls.certificate = if is_configured { file.clone() } else { PathBuf::new() };
            let findings = check(&config, &[]).run().await.findings;
            assert_eq!(
                findings.iter().filter(|finding| finding.code == NO_CERTIFICATE).count(),
                faults,
                "{text} {is_configured}"
            );
        }
    }

    #[tokio::test]
    async fn the_oidc_ca_file_is_checked_only_if_oidc_is_configured() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::load(None, None).unwrap();
        config.paths.partners = dir.path().to_owned();
        config.oidc.ca_file = dir.path().join("provider.pem");
        for issuer in ["", "https://id.invalid"] {
            config.oidc.issuer = issuer.to_owned();
            let findings = check(&config, &[]).run().await.findings;
            assert_eq!(findings.iter().any(|finding| finding.message.contains("provider.pem")), !issuer.is_empty());
        }
    }
}
