//! Resolves the URLs and secrets that a partner file references through variables and files.

use std::{
    cell::RefCell,
    path::{Path, PathBuf},
};

use secrecy::{ExposeSecret, SecretString};

use crate::agreements::{keys::AgreementKeys, partner::Unreachable};
use crate::toml_reader::Section;
use errors::Code;

/// A secret is missing: its variable is not set, or its file cannot be read.
pub const SECRET: Code = Code::new(5109);
/// A secret is written in the partner file itself.
pub const SECRET_EXPOSED: Code = Code::new(5110);

/// The context for resolving URLs and secrets. Records the first reference that cannot be resolved.
pub(super) struct SecretResolver<'a> {
    pub keys: &'a AgreementKeys,
    pub file: &'a Path,
    /// Whether a missing value is an error. Otherwise it only marks the partner as unreachable.
    pub required: bool,
    /// The first value found to be missing.
    pub missing: RefCell<Option<Unreachable>>,
}

impl SecretResolver<'_> {
    pub fn record_missing(&self, reason: Unreachable) {
        self.missing.borrow_mut().get_or_insert(reason);
    }
}

/// Resolves a URL that may be given as `${VARIABLE}`. Returns an empty string if the variable is unset.
pub(super) fn resolve_url(section: &Section<'_>, lookup: &SecretResolver<'_>, url: String) -> String {
    let Some(variable) = url.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) else { return url };
    match lookup.keys.variable(variable) {
        Some(url) => url.expose_secret().trim().to_owned(),
        None => {
            unset(section, lookup, "url", variable);
            String::new()
        }
    }
}

/// Handles a partner file setting `key` that names the unset environment `variable`. Reports an error if `lookup.required` is
/// set, and otherwise only marks the partner as unreachable.
fn unset(section: &Section<'_>, lookup: &SecretResolver<'_>, key: &str, variable: &str) {
    let reason = Unreachable::Unset(variable.to_owned());
    if lookup.required {
        section.report_error(SECRET, key, reason.to_string(), "a value in the environment or under [env]");
    } else {
        lookup.record_missing(reason);
    }
}

/// Resolves the two secrets in `names`, the current and the next one, from variables or files, and returns those found. The
/// first is required and the second is optional.
pub(super) fn secrets(section: &Section<'_>, lookup: &SecretResolver<'_>, names: [&str; 2]) -> Vec<SecretString> {
    let [first, next] = names;
    if section.get(first).is_none() && section.get(&format!("{first}_file")).is_none() {
        section.report_error(SECRET, first, format!("`{first}` is missing"), "a variable like ${NAME}, or a file");
    }
    [first, next].into_iter().filter_map(|name| secret(section, lookup, name)).collect()
}

pub(super) fn secret(section: &Section<'_>, lookup: &SecretResolver<'_>, name: &str) -> Option<SecretString> {
    let by_file = format!("{name}_file");
    if section.get(&by_file).is_some() {
        let path = relative_to_file(lookup.file, &section.optional_text(&by_file)?);
        let secret = files::text_file::read(&path).ok().map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
        if secret.is_none() {
            section.report_error(SECRET, &by_file, "the secret file is unreadable or empty", "a readable file");
        }
        return secret.map(SecretString::from);
    }
    section.get(name)?;
    let text = section.optional_text(name)?;
    // A hash is not secret, so a token may be written in the file in this form.
    let is_hash = |hash: &str| hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    if name.ends_with("token") && text.strip_prefix("sha256:").is_some_and(is_hash) {
        return Some(SecretString::from(text));
    }
    let Some(variable) = text.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) else {
        section.report_error(
            SECRET_EXPOSED,
            name,
            format!("`{name}` must not be written in the partner file itself"),
            "a variable like ${NAME}, or a file",
        );
        return None;
    };
    let secret = lookup.keys.variable(variable);
    if secret.is_none() {
        unset(section, lookup, name, variable);
    }
    secret
}

/// Resolves a path relative to the directory of the partner file.
pub(super) fn relative_to_file(file: &Path, path: &str) -> PathBuf {
    file.parent().unwrap_or_else(|| Path::new("")).join(path)
}
