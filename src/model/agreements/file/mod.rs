//! Parses `config/partners/<slug>.toml`. All errors in a file are reported at once, with line numbers.

use std::{cell::RefCell, collections::BTreeMap, num::NonZeroU32, path::Path};

use toml::de::DeTable;

use super::{ValidationContext, keys::AgreementKeys, partner::Partner};
use crate::{
    event::unlike_numbers,
    toml_reader::{ErrorCollector, Section},
};
use crypto::sha::sha256;
use errors::{Code, Fault};

pub mod agreement;
pub mod codes;
mod connector;
mod endpoint;
mod lookup;
mod provider;
mod transport;

pub use lookup::SECRET;

use codes::{DIALECT, INVALID};
use endpoint::{networks, query};
use lookup::SecretResolver;
use transport::{mailbox_only, transport};

/// The file is not TOML.
pub const SYNTAX: Code = Code::new(5101);
/// The slug is not the name of the file.
pub const SLUG: Code = Code::new(5114);
/// The file asks for a non-standard envelope, or for a `Content-Type` without a charset.
pub const UNSUPPORTED_FORM: Code = Code::new(6625);

/// The top-level keys and tables allowed in a partner file.
const ROOT_KEYS: [&str; 16] = [
    "slug",
    "name",
    "envelope",
    "codes",
    "cipher",
    "requests_per_second",
    "persons_per_day",
    "endpoint_networks",
    "may",
    "client_certificates",
    "conformance",
    "provider",
    "query",
    "sends",
    "transport",
    "agreement",
];

/// Parses a partner file, or returns all of its errors.
pub(super) fn read(
    file: &Path,
    text: &str,
    keys: &AgreementKeys,
    context: &ValidationContext<'_>,
) -> Result<Partner, Vec<Fault>> {
    let shown = file.display().to_string();
    let root = DeTable::parse(text).map_err(|error| {
        let fault = Fault::new(SYNTAX, format!("invalid TOML: {}", error.message())).in_file(&shown);
        vec![files::text_file::at_toml(fault, text, &error)]
    })?;
    let report = ErrorCollector::new(&shown, text, DIALECT);
    let section = Section::new(&report, root.get_ref(), "the partner file", 0..0, &ROOT_KEYS);
    let stem = file.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    let slug = section.text("slug").unwrap_or_default();
    if !slug.is_empty() && (slug != stem || !is_slug(&slug)) {
        let expected = format!("`{stem}`, in lower-case letters, digits and hyphens");
        section.report_error(SLUG, "slug", "the slug must match the file name", &expected);
    }
    let name = section.text("name").unwrap_or_default();
    check_envelope(&section);
    let schemas_token = schemas_token(keys, &slug);
    let codes = section.texts("codes");
    let named_cipher = section.optional_text("cipher").map(|name| name.parse());
    let cipher = named_cipher.and_then(|parsed| parsed.map_err(|expected| section.invalid("cipher", expected)).ok());
    let requests = section.number("requests_per_second", 1..=10_000, REQUESTS_PER_SECOND);
    let persons_per_day = NonZeroU32::new(section.number("persons_per_day", 1..=1_000_000, 0));
    let endpoint_networks = networks(&section, "endpoint_networks");
    let lookup = SecretResolver { keys, file, required: context.required.contains(&slug.as_str()), missing: RefCell::default() };
    let query = query(&section, &lookup);
    let may = section.texts("may");
    let client_certificates = fingerprints(&section);
    let sends = sends(&section, context);
    let conformance = section.get("conformance").and_then(|_| section.optional_text("conformance"));
    let transport = transport(&section, &lookup);
    let agreements = agreement::agreements(&section, &codes, context);
    let answers = provider::provider(&section, &slug, &agreements);
    let faults = report.into_faults();
    let unreachable = lookup.missing.into_inner();
    match transport {
        Some((transport, rate_per_second)) if faults.is_empty() => Ok(Partner {
            slug,
            name,
            schemas_url: format!("{}/{schemas_token}", context.schemas),
            schemas_token,
            codes,
            cipher: cipher.unwrap_or(keys.suite),
            configured_endpoint: match unreachable {
                Some(super::partner::Unreachable::NoToken) => super::partner::Endpoint::None,
                _ => transport.endpoint(),
            },
            transport: if unreachable.is_some() { mailbox_only(transport) } else { transport },
            unreachable,
            requests_per_second: NonZeroU32::new(requests).unwrap_or(NonZeroU32::MIN),
            persons_per_day,
            endpoint_networks,
            query,
            answers,
            may,
            client_certificates,
            conformance,
            sends,
            rate_per_second,
            agreements,
            file: (file.to_owned(), sha256(text.as_bytes())),
        }),
        _ => Err(faults),
    }
}

/// Reports an error if the partner file sets `envelope` to anything but `"standard"`. That value is accepted because existing
/// files have it.
fn check_envelope(root: &Section<'_>) {
    if root.optional_text("envelope").is_some_and(|form| form != "standard") {
        let expected = "no `envelope` line: tell the partner that `sequence` is a string, then remove the line";
        root.report_error(UNSUPPORTED_FORM, "envelope", "events are only delivered in the standard envelope", expected);
    }
}

/// Returns the text of a partner file without the `envelope` and `charset` lines that [`UNSUPPORTED_FORM`] rejects. The last
/// good copy of a file is read through this function, so that records keep reaching the partner until an operator has removed
/// the line from the file itself.
pub(super) fn without_unsupported_forms(text: &str) -> String {
    let is_form_key = |line: &&str| line.split_once('=').is_some_and(|(key, _)| matches!(key.trim(), "envelope" | "charset"));
    let is_supported = |line: &&str| line.contains("standard") || line.contains("true");
    text.split_inclusive('\n').filter(|line| !is_form_key(line) || is_supported(line)).collect()
}

/// Returns the unguessable token in a partner's schema URL. It is derived from the partner's hash key, which survives key
/// rotation.
fn schemas_token(keys: &AgreementKeys, slug: &str) -> String {
    unlike_numbers(&sha256(keys.partner(slug).hash("civilhub/schemas").as_bytes())[..12])
}

/// Parses the `[sends]` table of a partner file: the datasets that the partner may submit, each with the field that identifies
/// a record.
fn sends(root: &Section<'_>, context: &ValidationContext<'_>) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    let Some(section) = root.open_section("sends") else { return found };
    for (dataset, ..) in section.entries() {
        let Some(field) = section.optional_text(dataset) else { continue };
        if !context.datasets.is_empty() && !context.datasets.contains(&dataset) {
            section.report_error(
                agreement::UNKNOWN_DATASET,
                dataset,
                "unknown dataset",
                "a dataset that `civilhub schema list` shows",
            );
        } else if (context.fields)(dataset).is_some_and(|fields| !agreement::is_known(&fields, &field)) {
            section.report_error(
                agreement::UNKNOWN_FIELD,
                dataset,
                "the dataset has no such field",
                "the field that identifies a record",
            );
        }
        found.insert(dataset.to_owned(), field);
    }
    found
}

/// Parses the SHA-256 fingerprints in `client_certificates`. Accepts the whole output line of `openssl x509 -fingerprint
/// -sha256`, or only its digits.
fn fingerprints(root: &Section<'_>) -> Vec<String> {
    let plain = |text: String| {
        text.trim().to_ascii_lowercase().trim_start_matches("sha256 fingerprint=").trim_start_matches("sha256:").replace(':', "")
    };
    let found: Vec<String> = root.texts("client_certificates").into_iter().map(plain).collect();
    if found.iter().any(|text| text.len() != 64 || !text.bytes().all(|byte| byte.is_ascii_hexdigit())) {
        let expected = "a fingerprint as `openssl x509 -noout -fingerprint -sha256 -in FILE` prints it";
        root.report_error(INVALID, "client_certificates", "this is not a SHA-256 certificate fingerprint", expected);
    }
    found
}

/// The default rate limit for a partner's signed requests, per second.
const REQUESTS_PER_SECOND: u32 = 50;

fn is_slug(text: &str) -> bool {
    text.len() <= 64 && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
}
