//! Decides which libraries may log. A library may quote data at any level, so it is silent unless it is listed here or in
//! `log.level`. Its failures still reach the hub as errors, which the hub logs.

/// The target prefixes whose warnings and errors are logged by default. Add a library module only if operators need it and it
/// can never log a record, a source's file name or a secret.
const DEFAULT_TARGETS: &[&str] = &[
    "civilhub",
    // No connection can be accepted.
    "axum::serve",
    // The disk of the embedded bus fails.
    "fjall",
    // Why a channel or the connection to the broker was lost.
    "lapin::channel",
    "lapin::heartbeat",
    "lapin::io_loop",
    // A slow statement (its text is in a field that is dropped), a slow pool, a connection that cannot be set up.
    "sqlx::query",
    "sqlx::pool::acquire",
    "sqlx_core::pool::inner",
    // A password is sent unencrypted.
    "sqlx_mysql::connection::establish",
];

/// Targets that are always off, appended last to every filter. lapin logs the whole body of a returned message. odbc-api and
/// sqlx repeat messages from drivers, views and triggers, which may quote values.
const SILENT: &str = "lapin::returned_messages=off,odbc_api::handles::logging=off,sqlx::postgres::notice=off";

/// Builds the `tracing` filter string from the configured `module=level` entries. Default targets that no entry covers get
/// `warn`. A fixed set of library targets, such as `lapin::returned_messages`, is always turned off.
pub(super) fn filter(levels: &[String]) -> String {
    // The longer target wins in a filter, so the default `sqlx::query=warn` would override the operator's `sqlx=debug` or
    // `sqlx=off`.
    let is_set = |target: &str| levels.iter().filter_map(|level| level.split_once('=')).any(|(name, _)| target.starts_with(name));
    let defaults = DEFAULT_TARGETS.iter().filter(|target| !is_set(target)).map(|target| format!("{target}=warn"));
    defaults.chain(levels.iter().cloned()).chain([SILENT.to_owned()]).collect::<Vec<_>>().join(",")
}
