//! Parses the `[transport]` table of the kinds `sql`, `kafka` and `amqp`, and of `file` with a `format`.

use std::time::Duration;

use super::{
    codes::INVALID,
    endpoint::{networks, server},
    lookup::{SECRET_EXPOSED, SecretResolver, relative_to_file, resolve_url, secret},
};
use crate::agreements::connector::{
    Amqp, Connector, ConnectorKind, Kafka, MessageFormat, Server, Spreadsheet, SpreadsheetFormat, Sql,
};
use crate::toml_reader::Section;

const SHARED_KEYS: [&str; 9] =
    ["kind", "rate_per_second", "url", "password", "password_file", "allow", "plaintext", "ca_file", "timeout"];

/// Returns the keys that a connector of this `kind` accepts.
pub(super) fn keys(kind: &str) -> Vec<&'static str> {
    let own: &[&str] = match kind {
        "sql" => &["table", "mode", "dialect"],
        "kafka" => &["topic", "format", "sasl_mechanism"],
        "amqp" => &["exchange", "routing_key", "format"],
        _ => &["format", "encoding", "split", "linger", "key_file", "host_key"],
    };
    [&SHARED_KEYS, own].concat()
}

pub(super) fn connector(kind: &str, section: &Section<'_>, lookup: &SecretResolver<'_>) -> Option<Connector> {
    let written = section.text("url")?;
    if has_password(&written) {
        section.report_error(
            SECRET_EXPOSED,
            "url",
            "a password must not be written in the partner file itself",
            "`password = \"${NAME}\"`, or the whole URL in a variable",
        );
    }
    let url = resolve_url(section, lookup, written);
    let text = |key: &str, default: &str| section.optional_text(key).unwrap_or_else(|| default.to_owned());
    let message_format =
        || choice(section, "format", [("cloudevents", MessageFormat::CloudEvents), ("flat", MessageFormat::Flat)]);
    let kind = match kind {
        "sql" => ConnectorKind::Sql(Sql {
            table: text("table", "{dataset}"),
            is_change_log: choice(section, "mode", [("current", false), ("changelog", true)]),
            dialect: section.optional_text("dialect"),
        }),
        "kafka" => ConnectorKind::Kafka(Kafka {
            topic: text("topic", "{dataset}"),
            format: message_format(),
            sasl_mechanism: choice(
                section,
                "sasl_mechanism",
                ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"].map(|name| (name, name)),
            )
            .to_owned(),
        }),
        "amqp" => ConnectorKind::Amqp(Amqp {
            exchange: section.text("exchange")?,
            routing_key: text("routing_key", "{type}"),
            format: message_format(),
        }),
        _ => ConnectorKind::Spreadsheet(spreadsheet(section, lookup, &url)),
    };
    let server = Server {
        url: url.into(),
        password: secret(section, lookup, "password"),
        allow: networks(section, "allow"),
        plaintext: section.flag("plaintext"),
        ca_file: section.optional_text("ca_file").map(|path| relative_to_file(lookup.file, &path)),
        timeout: section.duration("timeout", Duration::from_secs(60), Duration::from_secs(240)),
    };
    Some(Connector { server, kind })
}

fn spreadsheet(section: &Section<'_>, lookup: &SecretResolver<'_>, url: &str) -> Spreadsheet {
    let (csv, gbk) = (SpreadsheetFormat::Csv, SpreadsheetFormat::GbkCsv);
    let csv = choice(section, "encoding", [("utf-8", csv), ("gbk", gbk), ("gb18030", gbk)]);
    let format = choice(section, "format", [("csv", csv), ("xlsx", SpreadsheetFormat::Xlsx)]);
    if format == SpreadsheetFormat::Xlsx && section.get("encoding").is_some() {
        section.report_error(INVALID, "encoding", "a workbook has no encoding to choose", "`format = \"csv\"`, or no `encoding`");
    }
    Spreadsheet {
        format,
        is_daily: choice(section, "split", [("day", true), ("batch", false)]),
        sftp: server(section, lookup, url),
        linger: section.duration("linger", Duration::from_secs(30), Duration::from_secs(1200)),
    }
}

/// Returns the value that `key` names among `options`, ignoring case. The first option is the default.
fn choice<T: Copy, const N: usize>(section: &Section<'_>, key: &str, options: [(&str, T); N]) -> T {
    let Some(written) = section.optional_text(key) else { return options[0].1 };
    let chosen = options.iter().find(|(name, _)| name.eq_ignore_ascii_case(&written));
    if chosen.is_none() {
        let expected = format!("one of {}", options.map(|(name, _)| name).join(", "));
        section.report_error(INVALID, key, format!("unknown `{key}`"), &expected);
    }
    chosen.unwrap_or(&options[0]).1
}

/// Returns whether a URL or an ODBC connection string contains a password.
fn has_password(url: &str) -> bool {
    let login = url.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@')).map(|(login, _)| login);
    login.is_some_and(|login| login.contains(':')) || ["pwd=", "password="].iter().any(|key| url.to_lowercase().contains(key))
}
