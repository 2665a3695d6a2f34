//! Parses the `[transport]` table: how deliveries reach a partner.

use std::{num::NonZeroU32, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use secrecy::{ExposeSecret, SecretString};

use super::{
    UNSUPPORTED_FORM,
    codes::{INVALID, MISSING},
    connector,
    endpoint::{networks, public_keys, server},
    lookup::{SECRET, SecretResolver, relative_to_file, resolve_url, secret, secrets},
};
use crate::agreements::partner::{Files, Mailbox, QueryEndpoint, Signing, Transport, Unreachable, Webhook};
use crate::toml_reader::Section;

/// The default mailbox capacity in deliveries, also used for a partner without an endpoint.
const CAPACITY: u32 = 1_000_000;

const KINDS: [&str; 7] = ["lake", "webhook", "mailbox", "file", "sql", "kafka", "amqp"];
const LAKE_KEYS: [&str; 2] = ["kind", "rate_per_second"];
const WEBHOOK_KEYS: [&str; 23] = [
    "kind",
    "rate_per_second",
    "charset",
    "url",
    "allow",
    "signing",
    "secret",
    "secret_file",
    "next_secret",
    "next_secret_file",
    "timeout",
    "in_flight",
    "batch",
    "batch_size",
    "code",
    "good",
    "ca_file",
    "headers",
    "token",
    "token_file",
    "user",
    "password",
    "password_file",
];
const MAILBOX_KEYS: [&str; 8] =
    ["kind", "rate_per_second", "charset", "token", "token_file", "next_token", "next_token_file", "capacity"];

const FILE_KEYS: [&str; 10] =
    ["kind", "rate_per_second", "charset", "url", "key_file", "host_key", "public_key", "next_public_key", "every", "linger"];

/// Parses the `[transport]` table of a partner file into the transport and its limit of deliveries per second (`None` for no
/// limit). Errors are reported through `root`.
pub(super) fn transport(root: &Section<'_>, lookup: &SecretResolver<'_>) -> Option<(Transport, Option<NonZeroU32>)> {
    if root.get("transport").is_none() {
        root.report_error(MISSING, "transport", "`[transport]` is missing", "a table with `kind`");
        return None;
    }
    let kind = root.open_section("transport")?.text("kind")?;
    let is_spreadsheet = kind == "file" && root.open_section("transport")?.get("format").is_some();
    let is_connector = is_spreadsheet || matches!(kind.as_str(), "sql" | "kafka" | "amqp");
    let connector_keys = connector::keys(&kind);
    let allowed_keys: &[&str] = match kind.as_str() {
        _ if is_connector => &connector_keys,
        "webhook" => &WEBHOOK_KEYS,
        "mailbox" => &MAILBOX_KEYS,
        "file" => &FILE_KEYS,
        _ => &LAKE_KEYS,
    };
    if !KINDS.contains(&kind.as_str()) {
        let expected = format!("one of {}", KINDS.join(", "));
        root.open_section("transport")?.report_error(INVALID, "kind", format!("unknown transport `{kind}`"), &expected);
        return None;
    }
    let section = root.section("transport", allowed_keys)?;
    let rate = NonZeroU32::new(section.number("rate_per_second", 0..=100_000, 0));
    let transport = match kind.as_str() {
        _ if is_connector => Transport::Connector(Box::new(connector::connector(&kind, &section, lookup)?)),
        "webhook" => Transport::Webhook(webhook(&section, lookup)?),
        "mailbox" => Transport::Mailbox(mailbox(&section, lookup)),
        "file" => Transport::Files(Box::new(files(&section, lookup)?)),
        _ => Transport::Lake,
    };
    if section.get("charset").is_some_and(|value| value.get_ref().as_bool() != Some(true)) {
        let remedy = "no `charset` line: check that the partner accepts the parameter, then remove the line";
        section.report_error(UNSUPPORTED_FORM, "charset", "`Content-Type` always ends with `; charset=utf-8`", remedy);
    }
    Some((transport, rate))
}

fn webhook(section: &Section<'_>, lookup: &SecretResolver<'_>) -> Option<Webhook> {
    let url = section.text("url").map(|url| resolve_url(section, lookup, url));
    let allow = networks(section, "allow");
    if allow.is_empty() {
        section.report_error(INVALID, "allow", "a webhook needs a list of allowed networks", "a list like [\"10.1.0.0/16\"]");
    }
    let signing = match section.optional_text("signing").as_deref() {
        None | Some("ed25519") => Signing::Ed25519,
        Some("hmac-sha256") => Signing::HmacSha256,
        Some(_) => {
            section.report_error(INVALID, "signing", "unknown signature scheme", "ed25519 or hmac-sha256");
            Signing::Ed25519
        }
    };
    let secrets = secrets(section, lookup, ["secret", "next_secret"]);
    let size = section.number("batch_size", 1..=1_000, 100) as usize;
    let (code, good) = (section.optional_text("code"), section.texts("good"));
    if code.as_ref().is_some_and(|pointer| !pointer.starts_with('/')) {
        section.report_error(INVALID, "code", "`code` is not a JSON pointer", "a pointer like \"/head/code\"");
    }
    if code.is_some() == good.is_empty() {
        let missing = if code.is_some() { "good" } else { "code" };
        section.report_error(MISSING, missing, "`code` and `good` must be set together", "a JSON pointer and a list of codes");
    }
    Some(Webhook {
        code,
        good,
        allow,
        signing,
        secrets,
        headers: headers(section, lookup),
        timeout: section.duration("timeout", Duration::from_secs(10), Duration::from_secs(120)),
        in_flight: section.number("in_flight", 1..=64, 8) as usize,
        batch: if section.flag("batch") { size } else { 1 },
        ca_file: section.optional_text("ca_file").map(|path| relative_to_file(lookup.file, &path)),
        url: url?,
    })
}

/// Returns a webhook's fixed headers: those of `[transport.headers]`, and `Authorization` for a `token` or a `user`.
fn headers(section: &Section<'_>, lookup: &SecretResolver<'_>) -> Vec<(String, SecretString)> {
    let mut headers = Vec::new();
    if let Some(table) = section.get("headers").and_then(|_| section.open_section("headers")) {
        for (name, ..) in table.entries() {
            let value = match table.text(name) {
                Some(text) if text.starts_with("${") => secret(&table, lookup, name),
                text => text.map(SecretString::from),
            };
            headers.extend(value.map(|value| (name.to_owned(), value)));
        }
    }
    let has = |key: &str| section.get(key).is_some() || section.get(&format!("{key}_file")).is_some();
    if has("user") != has("password") || has("user") && has("token") {
        section.report_error(INVALID, "user", "the login is incomplete or ambiguous", "`user` with `password`, or `token`");
    }
    let bearer = secret(section, lookup, "token").map(|token| format!("Bearer {}", token.expose_secret()));
    let login = section.optional_text("user").zip(secret(section, lookup, "password"));
    let basic =
        login.map(|(user, password)| format!("Basic {}", STANDARD.encode(format!("{user}:{}", password.expose_secret()))));
    headers.extend(bearer.or(basic).map(|value| ("authorization".to_owned(), value.into())));
    headers
}

/// Parses the settings of the file transport.
fn files(section: &Section<'_>, lookup: &SecretResolver<'_>) -> Option<Files> {
    let url = resolve_url(section, lookup, section.text("url")?);
    if !url.is_empty() && !url.starts_with("file:///") && !url.starts_with("sftp://") {
        section.report_error(
            INVALID,
            "url",
            "the file transport needs a folder URL",
            "file:///folder or sftp://user@host/folder",
        );
    }
    let (public_key, next_public_key) = public_keys(section);
    let folder = QueryEndpoint {
        sftp: server(section, lookup, &url),
        public_key,
        next_public_key,
        every: section.duration("every", Duration::from_secs(30), Duration::from_secs(86_400)),
        allow: Vec::new(),
        timeout: Duration::from_secs(60),
        ca_file: None,
        url,
    };
    Some(Files { folder, linger: section.duration("linger", Duration::from_secs(30), Duration::from_secs(3600)) })
}

/// The minimum token length. There is no lockout, so guessing must be infeasible.
const MIN_TOKEN_LENGTH: usize = 24;

fn mailbox(section: &Section<'_>, lookup: &SecretResolver<'_>) -> Mailbox {
    let tokens = if ["token", "token_file", "next_token", "next_token_file"].iter().any(|key| section.get(key).is_some()) {
        secrets(section, lookup, ["token", "next_token"])
    } else if lookup.required {
        section.report_error(SECRET, "token", "`token` is missing", "a variable like ${NAME}, or a file");
        Vec::new()
    } else {
        lookup.record_missing(Unreachable::NoToken);
        Vec::new()
    };
    if tokens.iter().any(|token| token.expose_secret().len() < MIN_TOKEN_LENGTH) {
        let expected = format!("at least {MIN_TOKEN_LENGTH} characters, such as the output of `openssl rand -hex 32`");
        section.report_error(SECRET, "token", "a mailbox token is too short to be safe", &expected);
    }
    let capacity = section.number("capacity", 1..=100_000_000, CAPACITY);
    Mailbox { tokens, capacity }
}

/// Replaces the transport of an unreachable partner with a mailbox (the pull API). The new mailbox has no tokens, so only
/// signed requests can read it. A transport that is already a mailbox is returned unchanged.
pub(super) fn mailbox_only(transport: Transport) -> Transport {
    match transport {
        Transport::Mailbox(mailbox) => Transport::Mailbox(mailbox),
        _ => Transport::Mailbox(Mailbox { tokens: Vec::new(), capacity: CAPACITY }),
    }
}
