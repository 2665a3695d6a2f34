//! Checks that each adapter's legacy source is reachable and accepts the hub's credentials.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use sqlx::Connection;
use url::Url;

use super::{
    Category::Sources,
    Check, CheckOutput, Finding, Status,
    probe::{self, ProbeTarget},
    proxy, reachability, sftp,
};
use adapter::{
    reread::options_of,
    spec::{AdapterSpec, SourceKind},
};
use db::{
    Store,
    health::{self, ConnectError},
};
use errors::{Code, Fault};
use settings::Config;
use sources::{Position, SourceContext, secrets};
use urls::multi_host;

/// A source cannot be reached.
pub const UNREACHABLE: Code = Code::new(8271);
/// A source rejects the hub's connection or login.
pub const REFUSED: Code = Code::new(8272);
/// The drop folder of a source cannot be used.
pub const NO_INBOX: Code = Code::new(8273);

const TIMEOUT: Duration = Duration::from_secs(8);
/// Timeout for logging in and reading one row through a database driver.
const DRIVER_TIMEOUT: Duration = Duration::from_secs(20);
const HINT: &str = "check the URL in the adapter's variables, that the system is running, and that no network policy blocks the \
     connection. The hub keeps reading the other sources";

pub(super) fn checks(config: &Config, adapters: &[Arc<AdapterSpec>]) -> Vec<Check> {
    let check_for = |spec: &Arc<AdapterSpec>| {
        let (spec, env, inbox) = (Arc::clone(spec), config.env.clone(), config.inbox());
        Check::new(Sources, format!("source `{}`", spec.slug), 25, async move { inspect(&spec, &env, &inbox).await })
    };
    adapters.iter().map(check_for).collect()
}

async fn inspect(spec: &AdapterSpec, env: &BTreeMap<String, String>, inbox: &Path) -> CheckOutput {
    let opened = async { Ok::<_, Vec<Fault>>((secrets::resolve(&spec.source, env)?, open_sources(spec, env, inbox).await?)) };
    let (source, mut sources) = match opened.await {
        Ok(both) => both,
        Err(faults) => {
            let named = faults
                .into_iter()
                .map(|fault| Finding::fault(Sources, &fault.in_file(spec.dir.join("adapter.toml").display().to_string())));
            return named.collect::<Vec<_>>().into();
        }
    };
    let text = |key: &str| source.get(key).and_then(toml::Value::as_str).unwrap_or_default().to_owned();
    let slug = spec.slug.as_str();
    match spec.kind {
        SourceKind::Sql if text("url").starts_with("odbc:") => driver(slug, "ODBC", &mut sources).await.into(),
        SourceKind::Sql if is_mysql_at_ipv6(&text("url")) => driver(slug, "MySQL", &mut sources).await.into(),
        SourceKind::Sql => database(slug, &with_charset(&text("url"), &text("dialect"))).await.into(),
        SourceKind::HttpPull => {
            let mut output = service(slug, &text("base")).await;
            output.findings.extend(unset_in_paths(spec, env));
            output
        }
        SourceKind::Soap => service(slug, &text("url")).await,
        SourceKind::File if source.contains_key("sftp") => server(slug, &source, &text("sftp")).await,
        SourceKind::File if source.contains_key("ftp") => ftp_server(slug, &source).await.into(),
        SourceKind::Amqp | SourceKind::Kafka => broker(slug, &mut sources).await.into(),
        SourceKind::File => folder(slug, &inbox.join(slug)).into(),
        SourceKind::HttpPush => {
            Finding::ok(Sources, format!("source `{slug}` pushes to the hub, so there is no connection to check")).into()
        }
    }
}

/// Warns about unset variables in request paths. Such a path is sent literally, because the server may expect that. A server
/// that treats it as a filter returns no rows and no error.
fn unset_in_paths(spec: &AdapterSpec, env: &BTreeMap<String, String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for object in &spec.objects {
        let mut path = object.options.clone();
        path.retain(|name, _| name == "path");
        for fault in secrets::resolve(&path, env).err().unwrap_or_default() {
            let message = format!("source `{}`, object `{}`: {}", spec.slug, object.name, fault.message);
            let hint = "set it in the configuration's `[env]` or in the environment. Until then, the path is sent literally";
            findings.push(Finding::warn(Sources, fault.code, message, hint));
        }
    }
    findings
}

/// Opens the adapter's sources as the hub does at startup, without connecting to them.
async fn open_sources(spec: &AdapterSpec, env: &BTreeMap<String, String>, inbox: &Path) -> Result<sources::Sources, Vec<Fault>> {
    let store = Store::open("sqlite::memory:").await.map_err(|error| vec![error.fault()])?;
    sources::open(
        &spec.slug,
        &spec.source,
        &options_of(spec),
        &SourceContext { store, inbox: inbox.to_owned(), env: env.clone() },
    )
}

/// Returns whether a URL is MySQL at an IPv6 address. Only the source's own driver can connect there, because the generic
/// client resolves `[::1]` as a host name.
fn is_mysql_at_ipv6(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "mysql" | "mariadb") && multi_host::ipv6(&url).is_some())
}

/// Adds the `utf8` charset to the URL for old MySQL dialects, as the source does. These servers reject `utf8mb4` sessions.
fn with_charset(url: &str, dialect: &str) -> String {
    if !matches!(dialect, "mysql-5.1" | "mysql-5.5") || url.contains("charset=") {
        return url.to_owned();
    }
    let sign = if url.contains('?') { '&' } else { '?' };
    format!("{url}{sign}charset=utf8&collation=utf8_general_ci")
}

async fn database(slug: &str, url: &str) -> Finding {
    match health::connect(url, TIMEOUT).await {
        Ok(connection) => {
            let _ = tokio::time::timeout(TIMEOUT, connection.close()).await;
            Finding::ok(Sources, format!("the database of source `{slug}` accepts the hub's login"))
        }
        Err(
            error @ (ConnectError::Unreachable | ConnectError::TooManyConnections | ConnectError::NoFile | ConnectError::Url),
        ) => Finding::fail(Sources, UNREACHABLE, format!("the database of source `{slug}`: {error}"), HINT),
        Err(error @ ConnectError::Unusable(_)) => {
            Finding::fail(Sources, UNREACHABLE, format!("the database of source `{slug}`: {error}"), multi_host::FIX_URL_HINT)
        }
        Err(ConnectError::Incompatible(cause)) => {
            Finding::fail(Sources, REFUSED, format!("the database of source `{slug}`: {cause}"), cause.hint())
        }
        Err(error @ ConnectError::Certificate(_)) => {
            let hint = "set its CA file in `url` (`sslrootcert=`, or `ssl-ca=` for MySQL). The certificate must list the host in \
                 `subjectAltName`";
            Finding::fail(Sources, REFUSED, format!("the database of source `{slug}`: {error}"), hint)
        }
        Err(error) => {
            let hint = "check the user, password and database in the adapter's variables. The account needs only read permission";
            Finding::fail(Sources, REFUSED, format!("the database of source `{slug}`: {error}"), hint)
        }
    }
}

/// Reads one row of the first table of the source system `slug` as the hub would, to check that the database driver `name` is
/// installed and the table is readable.
async fn driver(slug: &str, name: &str, sources: &mut sources::Sources) -> Finding {
    let Some((_, first)) = sources.first_mut() else { return unread(slug, name) };
    match tokio::time::timeout(DRIVER_TIMEOUT, first.read(&Position::default(), 1)).await {
        Ok(Ok(_)) => Finding::ok(Sources, format!("source `{slug}` is read through {name}")),
        Ok(Err(error)) => Finding::fault(Sources, &error.fault()),
        Err(_) => unread(slug, name),
    }
}

fn unread(slug: &str, name: &str) -> Finding {
    Finding::fail(Sources, UNREACHABLE, format!("source `{slug}`: the {name} driver returned no row"), HINT)
}

async fn service(slug: &str, address: &str) -> CheckOutput {
    let fail = |reason: &str| CheckOutput::from(Finding::fail(Sources, UNREACHABLE, format!("source `{slug}`: {reason}"), HINT));
    let Some(target) = Url::parse(address).ok().and_then(|url| reachability::probe_target(&url, 22)) else {
        return fail("its URL is invalid");
    };
    let location = format!("source `{slug}` at {}:{}", target.host, target.port);
    let mut output = match probe_port(&target).await {
        Ok(probed) => {
            reachability::connected_output(probed, Finding::ok(Sources, format!("{location} accepts connections")), &location)
        }
        Err(error) => Finding::fail(Sources, UNREACHABLE, format!("{location}: {}", error.reason()), HINT).into(),
    };
    let proxied = proxy::proxy_warning(Sources, &location, address);
    // Skip this behind a proxy, which may present a different certificate than the server.
    if proxied.is_none()
        && output.findings.iter().all(|finding| finding.status != Status::Fail)
        && let Some(fault) = Box::pin(sources::check_certificate(address)).await
    {
        let message = format!("{location}: {}", fault.message);
        output.findings = vec![Finding::fail(Sources, UNREACHABLE, message, fault.hint.unwrap_or_default())];
    }
    output.findings.extend(proxied);
    output
}

/// Checks an SFTP source: connects to the port and, if that works, logs in.
async fn server(slug: &str, source: &toml::Table, address: &str) -> CheckOutput {
    let mut output = service(slug, address).await;
    if let Ok(Some(target)) = sources::file::sftp_target(source)
        && let Some(opened) = output.findings.first_mut().filter(|first| first.status == Status::Ok)
    {
        *opened = sftp::probe_server(Sources, &format!("source `{slug}`"), &target, &[""]).await;
    }
    output
}

async fn ftp_server(slug: &str, source: &toml::Table) -> Finding {
    match sources::file::sftp_target(source) {
        Ok(Some(target)) => sftp::probe_server(Sources, &format!("source `{slug}`"), &target, &[""]).await,
        _ => Finding::fail(Sources, UNREACHABLE, format!("source `{slug}`: its URL is invalid"), HINT),
    }
}

/// Logs in to a broker and looks up each queue or topic, without receiving a message.
async fn broker(slug: &str, sources: &mut sources::Sources) -> Finding {
    for (_, source) in sources {
        if let Err(error) = source.read(&Position::default(), 0).await {
            return Finding::fault(Sources, &error.fault());
        }
    }
    Finding::ok(Sources, format!("source `{slug}`: the broker accepts the login and has every queue or topic"))
}

async fn probe_port(target: &ProbeTarget) -> Result<probe::ProbeResult, probe::ProbeError> {
    let addresses = probe::resolve(target).await?;
    probe::probe_server(target, &addresses).await
}

/// Checks that the folder into which the source system `slug` drops its files is readable. A missing folder is fine, because
/// the hub creates it.
fn folder(slug: &str, folder: &Path) -> Finding {
    match std::fs::read_dir(folder) {
        Ok(_) => Finding::ok(Sources, format!("the drop folder of source `{slug}` exists")),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            Finding::ok(Sources, format!("the drop folder of source `{slug}` does not exist yet"))
        }
        Err(error) => {
            let message = format!("the drop folder `{}` of source `{slug}` cannot be read: {}", folder.display(), error.kind());
            Finding::fail(Sources, NO_INBOX, message, "give the hub's user read and write permission there")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_an_unset_variable_in_a_request_path() {
        let mut spec = AdapterSpec::load(Path::new("../../../adapters/eldercare")).unwrap();
        spec.objects[0].options.insert("path".to_owned(), "/list?area=${HUB_NO_SUCH_AREA}".into());
        let found = unset_in_paths(&spec, &BTreeMap::new());
        assert!(found.len() == 1 && found[0].message.contains("`HUB_NO_SUCH_AREA`"), "{found:?}");
        assert_eq!(unset_in_paths(&spec, &BTreeMap::from([("HUB_NO_SUCH_AREA".to_owned(), "22".to_owned())])), []);
    }

    #[tokio::test]
    async fn connects_to_mysql_at_an_ipv6_address() {
        // Not every machine has IPv6.
        let Ok(listener) = tokio::net::TcpListener::bind("[::1]:0").await else { return };
        let mut spec = AdapterSpec::load(Path::new("../../../adapters/urban-dibao")).unwrap();
        let url = format!("mysql://reader@{}/dibao", listener.local_addr().unwrap());
        spec.source.insert("url".to_owned(), url.into());
        let (env, inbox) = (BTreeMap::new(), tempfile::tempdir().unwrap());
        tokio::select! {
            called = listener.accept() => assert!(called.is_ok()),
            seen = Box::pin(inspect(&spec, &env, inbox.path())) => panic!("{:?}", seen.findings),
        }
    }

    /// An old server rejects `utf8mb4`, which would be reported as a wrong user or password.
    #[test]
    fn old_mysql_dialects_use_the_utf8_charset() {
        for (url, dialect, added) in [
            ("mysql://u@db/a", "mysql-5.1", "?charset=utf8&collation=utf8_general_ci"),
            ("mysql://u@db/a?ssl-mode=disabled", "mysql-5.5", "&charset=utf8&collation=utf8_general_ci"),
            ("mysql://u@db/a?charset=gbk", "mysql-5.1", ""),
            ("mysql://u@db/a", "", ""),
        ] {
            assert_eq!(with_charset(url, dialect), format!("{url}{added}"));
        }
    }
}
