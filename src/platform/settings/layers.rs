//! The sources of settings (defaults, file, environment) and their precedence.

use std::{
    ffi::{OsStr, OsString},
    path::{Path, PathBuf},
};

use config::{Environment, File, FileFormat};

use super::{DEFAULTS, SYSTEM, config_error};
use errors::Fault;

/// Returns the default configuration file: `civilhub.toml` in the working directory, or else in the system directory.
pub fn default_file() -> Option<PathBuf> {
    let files = [Path::new("civilhub.toml").to_owned(), Path::new(SYSTEM).join("civilhub.toml")];
    files.into_iter().find(|file| files::text_file::may_be_file(file))
}

/// Merges the defaults, the file and the environment, in increasing precedence. Command-line flags are applied later.
pub(super) fn merged(file: Option<&Path>) -> Result<config::Config, Vec<Fault>> {
    let faults: Vec<Fault> = std::env::vars_os().filter_map(|(name, value)| check_utf8_variable(name, &value)).collect();
    if !faults.is_empty() {
        return Err(faults);
    }
    let file_layer = file.map(layer_of).transpose().map_err(|fault| vec![fault])?.unwrap_or_default();
    let merge_over = |defaults: &[&str]| {
        let defaults: Vec<_> = defaults.iter().map(|text| File::from_str(text, FileFormat::Toml)).collect();
        let layers = config::Config::builder().add_source(defaults).add_source(file_layer.clone()).add_source(environment());
        layers.build().map_err(|error| vec![config_error(&error.to_string(), file)])
    };
    let explicit = merge_over(&[])?;
    merge_over(&[DEFAULTS, &derived_defaults(&explicit), default_partitions(&explicit)])
}

/// Returns, as TOML, the default of `bus.partitions` if the bus is RabbitMQ. It is enough for any number of routers that one
/// database can serve. The embedded bus has one process, which needs no more than its own default.
fn default_partitions(explicit: &config::Config) -> &'static str {
    if explicit.get_string("bus.kind").is_ok_and(|kind| kind == "rabbitmq") { "bus.partitions = 16" } else { "" }
}

/// Returns, as TOML, a default for whichever of `bus.prefetch` and `router.batch` is unset when the other is set. The prefetch
/// is kept at twice the batch size, so that the next batch arrives while the router processes one.
fn derived_defaults(explicit: &config::Config) -> String {
    let number = |key: &str| explicit.get::<u64>(key).ok();
    match (number("router.batch"), number("bus.prefetch")) {
        (Some(batch), None) => format!("bus.prefetch = {}", batch.saturating_mul(2).clamp(1, u16::MAX.into())),
        (None, Some(prefetch)) => format!("router.batch = {}", (prefetch / 2).max(1)),
        _ => String::new(),
    }
}

/// Loads a configuration file as a layer. Syntax errors report only the position, because the library's message quotes the
/// line, which may contain a password.
pub(super) fn layer_of(path: &Path) -> Result<Vec<Box<dyn config::Source + Send + Sync>>, Fault> {
    let text = match files::text_file::read(path) {
        Ok(text) => text,
        Err(error) if path.is_file() => return Err(config_error(&error.to_string(), Some(path))),
        // The library also tries the name with `.toml` appended, and reports a missing file.
        Err(_) => return Ok(vec![Box::new(File::from(path).format(FileFormat::Toml))]),
    };
    let Err(error) = toml::from_str::<toml::Table>(&text) else {
        return Ok(vec![Box::new(File::from_str(&text, FileFormat::Toml))]);
    };
    Err(files::text_file::at_toml(config_error(&format!("not TOML: {}", error.message()), Some(path)), &text, &error))
}

/// Returns an error if a `CIVILHUB__` variable is not valid UTF-8. It names only the variable, because the library's message
/// quotes the value, which may contain a password.
pub(super) fn check_utf8_variable(name: OsString, value: &OsStr) -> Option<Fault> {
    let name =
        name.into_string().ok().filter(|name| name.to_uppercase().starts_with("CIVILHUB__") && value.to_str().is_none())?;
    Some(config_error(&format!("the variable `{name}` is not valid UTF-8"), None).hint("save the file that sets it as UTF-8"))
}

/// Returns the layer of `CIVILHUB__` variables. Values stay strings until a setting needs a number, so a secret such as
/// `0123` keeps its leading zero.
pub(super) fn environment() -> Environment {
    Environment::with_prefix("CIVILHUB").prefix_separator("__").separator("__")
}
