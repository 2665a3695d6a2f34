//! Where settings come from, and which lie over which.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use config::{Environment, File, FileFormat};

use super::{DEFAULTS, SYSTEM, bad};
use crate::error::Fault;

/// The configuration file that holds when none is named: that of the working folder, then that of the machine.
pub fn found() -> Option<PathBuf> {
    let files = [Path::new("civilhub.toml").to_owned(), Path::new(SYSTEM).join("civilhub.toml")];
    files.into_iter().find(|file| crate::written::may_be_file(file))
}

/// All layers but the flags, one over the other.
pub(super) fn merged(file: Option<&Path>) -> Result<config::Config, Vec<Fault>> {
    let faults: Vec<Fault> = std::env::vars_os().filter_map(unreadable).collect();
    if !faults.is_empty() {
        return Err(faults);
    }
    let own = file.map(layer_of).transpose().map_err(|fault| vec![fault])?.unwrap_or_default();
    let over = |defaults: &[&str]| {
        let defaults: Vec<_> = defaults.iter().map(|text| File::from_str(text, FileFormat::Toml)).collect();
        let layers = config::Config::builder().add_source(defaults).add_source(own.clone()).add_source(environment());
        layers.build().map_err(|error| vec![bad(&error.to_string(), file)])
    };
    over(&[DEFAULTS, &following(&over(&[])?)])
}

/// Defaults that follow from what is set: while a router works on one batch, the bus hands it the next.
fn following(own: &config::Config) -> String {
    let number = |key: &str| own.get::<u64>(key).ok();
    match (number("router.batch"), number("bus.prefetch")) {
        (Some(batch), None) => format!("bus.prefetch = {}", batch.saturating_mul(2).clamp(1, u16::MAX.into())),
        (None, Some(prefetch)) => format!("router.batch = {}", (prefetch / 2).max(1)),
        _ => String::new(),
    }
}

/// What a file sets. Faults of the syntax by their place: the library's own text quotes the line, which may hold a password.
pub(super) fn layer_of(path: &Path) -> Result<Vec<Box<dyn config::Source + Send + Sync>>, Fault> {
    let text = match crate::written::read(path) {
        Ok(text) => text,
        Err(error) if path.is_file() => return Err(bad(&error.to_string(), Some(path))),
        // The library tries the name with `.toml`, and tells if there is none.
        Err(_) => return Ok(vec![Box::new(File::from(path).format(FileFormat::Toml))]),
    };
    let Err(error) = toml::from_str::<toml::Table>(&text) else {
        return Ok(vec![Box::new(File::from_str(&text, FileFormat::Toml))]);
    };
    Err(crate::written::at_toml(bad(&format!("not TOML: {}", error.message()), Some(path)), &text, &error))
}

/// A setting in a variable that is no UTF-8, by its name: the library's own text quotes the value, which may hold a password.
pub(super) fn unreadable((name, value): (OsString, OsString)) -> Option<Fault> {
    let name =
        name.into_string().ok().filter(|name| name.to_uppercase().starts_with("CIVILHUB__") && value.to_str().is_none())?;
    Some(bad(&format!("the variable `{name}` is no UTF-8"), None).hint("save the file that sets it as UTF-8"))
}

/// Values stay texts, and become numbers where a key wants one: parsed early, a secret `0123` would lose its zero.
pub(super) fn environment() -> Environment {
    Environment::with_prefix("CIVILHUB").prefix_separator("__").separator("__")
}
