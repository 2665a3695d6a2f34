//! Parses a partner's endpoints: the `[query]` section, SFTP keys and allowed networks.

use std::{path::PathBuf, time::Duration};

use secrecy::ExposeSecret;

use super::{
    codes::{INVALID, MISSING},
    lookup::{SecretResolver, relative_to_file},
};
use crate::agreements::{network::Network, partner::QueryEndpoint};
use crate::toml_reader::Section;

/// Parses `[query]`, the endpoint at which a partner receives verification queries. Returns `None` if the table is absent or
/// its URL variable is unset. That is not an error: queries then wait in the partner's mailbox.
pub(super) fn query(root: &Section<'_>, lookup: &SecretResolver<'_>) -> Option<QueryEndpoint> {
    let section = root.section(
        "query",
        &["url", "allow", "timeout", "format", "key_file", "host_key", "public_key", "next_public_key", "every", "ca_file"],
    )?;
    let written = section.text("url")?;
    let allow = networks(&section, "allow");
    let timeout = section.duration("timeout", Duration::from_secs(30), Duration::from_secs(120));
    let every = section.duration("every", Duration::from_secs(30), Duration::from_secs(86_400));
    let format = section.get("format").and_then(|_| section.optional_text("format"));
    if format.as_ref().is_some_and(|format| !QUERY_FORMATS.contains(&format.as_str())) {
        let expected = format!("one of {}", QUERY_FORMATS.join(", "));
        section.report_error(INVALID, "format", "unknown query format", &expected);
    }
    let (public_key, next_public_key) = public_keys(&section);
    let url = match written.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) {
        Some(variable) => lookup.keys.variable(variable)?.expose_secret().trim().to_owned(),
        None => written,
    };
    let sftp = server(&section, lookup, &url);
    let ca_file = section.optional_text("ca_file").map(|path| relative_to_file(lookup.file, &path));
    Some(QueryEndpoint { url, sftp, public_key, next_public_key, every, allow, timeout, ca_file })
}

/// Reads the current and the next public key that verify the partner's signed files, in that order. A next key alone is an
/// error, because files that are not signed yet would be rejected.
pub(super) fn public_keys(section: &Section<'_>) -> (Option<String>, Option<String>) {
    if section.get("next_public_key").is_some() && section.get("public_key").is_none() {
        section.report_error(
            MISSING,
            "public_key",
            "`next_public_key` requires `public_key`",
            "the partner's current signing key",
        );
    }
    (section.optional_text("public_key"), section.optional_text("next_public_key"))
}

/// Reads the path of the hub's private SSH key and the server's host key, or returns `None` if either is missing. Both are
/// required for an SFTP URL.
pub(super) fn server(section: &Section<'_>, lookup: &SecretResolver<'_>, url: &str) -> Option<(PathBuf, String)> {
    let key = section.get("key_file").and_then(|_| section.optional_text("key_file"));
    let host = section.get("host_key").and_then(|_| section.optional_text("host_key"));
    if url.starts_with("sftp:") && (key.is_none() || host.is_none()) {
        let missing = if key.is_none() { "key_file" } else { "host_key" };
        let message = format!("an SFTP URL requires `{missing}`");
        section.report_error(MISSING, missing, message, "the hub's private key file and the server's host key");
    }
    key.zip(host).map(|(key, host)| (relative_to_file(lookup.file, &key), host))
}

/// The supported query formats.
const QUERY_FORMATS: [&str; 5] = ["json", "xml", "soap", "csv", "fixed"];

pub(super) fn networks(section: &Section<'_>, key: &str) -> Vec<Network> {
    let mut networks = Vec::new();
    for text in &section.texts(key) {
        match text.parse() {
            Ok(network) => networks.push(network),
            Err(expected) => section.report_error(INVALID, key, format!("`{text}` is not a valid network"), expected),
        }
    }
    networks
}
