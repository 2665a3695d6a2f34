//! Samples a live database or HTTP API, to draft an adapter that does not exist yet.

use std::collections::BTreeMap;

use url::{Url, form_urlencoded};

pub use super::object_sample::{ObjectSample, SampleRows};
use super::{http_pull, secrets, sql, web::client::parse_http_url};
use errors::Fault;

/// Suffixes of query parameter names that hold secrets. [`NO_SECRETS`] lists the prefixes of false positives such as
/// `sslkey`, `sortKey` and `pageToken`.
const SECRETS: [&str; 9] = ["password", "passwd", "pwd", "secret", "token", "key", "ticket", "sign", "signature"];
const NO_SECRETS: [&str; 5] = ["ssl", "sort", "order", "page", "next"];

/// The description of the source to sample.
#[derive(Debug, Clone, Copy)]
pub struct SampleRequest<'a> {
    /// The adapter's slug, used to name environment variables.
    pub slug: &'a str,
    /// The URL of a database or a JSON API. It may contain `${NAME}` variables.
    pub url: &'a str,
    /// The SQL dialect, if neither the URL nor the driver implies it.
    pub dialect: Option<&'a str>,
    pub tables: &'a [String],
    /// The name of the variable that holds the API token. It is sent in the header `token_header`.
    pub token: Option<&'a str>,
    pub token_header: Option<&'a str>,
}

/// The result of sampling a source: a draft of its settings, and sample rows per object.
#[derive(Debug)]
pub struct SourceSample {
    /// The `[source]` table for the adapter, with variables in place of secrets.
    pub source: toml::Table,
    /// The names of the variables that replace passwords and tokens typed into the URL.
    pub variables: Vec<String>,
    pub objects: Vec<ObjectSample>,
}

/// Returns whether a string is the URL of a source and not a file name.
pub fn is_source_url(text: &str) -> bool {
    text.contains("://") || ["sqlite:", "odbc:"].iter().any(|scheme| text.starts_with(scheme))
}

/// Fetches sample data for drafting an adapter: some rows of each requested table, or one response of the HTTP API. Returns it
/// with a draft `[source]` table that has variables in place of secrets.
///
/// # Errors
/// The URL is invalid, the source is unavailable, or no table was chosen.
pub async fn sample_source(request: &SampleRequest<'_>, env: &BTreeMap<String, String>) -> Result<SourceSample, Vec<Fault>> {
    let to_faults = |fault: Fault| vec![fault];
    let (shown, variables) = without_secrets(request.url, request.slug);
    let mut given = toml::Table::from_iter([("url".to_owned(), request.url.into())]);
    given.extend(request.token.map(|name| ("token".to_owned(), format!("${{{name}}}").into())));
    let given = secrets::resolve(&given, env)?;
    let text = |name: &str| given.get(name).and_then(toml::Value::as_str);
    let url = text("url").unwrap_or_default();
    let mut source = toml::Table::new();
    let objects = if url.starts_with("http:") || url.starts_with("https:") {
        let url = parse_http_url("--from", url).map_err(to_faults)?;
        let base_path = shown_path(request.url, &url, env);
        let mut sample = http_pull::live::sample_endpoint(&url, &base_path, request.token_header, text("token"))
            .await
            .map_err(|error| to_faults(error.fault()))?;
        if let Some(toml::Value::String(path)) = sample.options.get_mut("path") {
            *path = with_variables(path, &base_path, &shown);
        }
        source.insert("kind".to_owned(), "http_pull".into());
        source.insert("base".to_owned(), base_of(&shown, &url).into());
        source.extend(request.token_header.map(|header| ("token_header".to_owned(), header.into())));
        source.extend(request.token.map(|name| ("token".to_owned(), format!("${{{name}}}").into())));
        vec![sample]
    } else {
        source.insert("kind".to_owned(), "sql".into());
        source.insert("url".to_owned(), shown.into());
        source.extend(request.dialect.map(|dialect| ("dialect".to_owned(), dialect.into())));
        let mut resolved = source.clone();
        resolved.insert("url".to_owned(), url.into());
        sql::live::sample_tables(&resolved, request.tables).await?
    };
    Ok(SourceSample { source, variables, objects })
}

/// Returns the URL as the user `typed` it, without its path and query. If the typed text has no scheme, as when it is a
/// variable, returns the origin of the expanded `url`.
fn base_of(typed: &str, url: &Url) -> String {
    let host = typed.find("://").map_or(0, |at| at + 3);
    let end = typed[host..].find(['/', '?', '#']).map_or(typed.len(), |at| host + at);
    if host == 0 { url.origin().ascii_serialization() } else { typed[..end].to_owned() }
}

/// Replaces the password and secret query parameters in a URL with `${…}` variables, whose names start with the adapter's
/// `slug`. Returns the new URL and the variable names.
fn without_secrets(address: &str, slug: &str) -> (String, Vec<String>) {
    let variable = |name: &str| format!("{slug}_{name}").to_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let redacted = without_password(address, &variable("password"));
    let mut variables: Vec<String> = redacted.iter().map(|_| variable("password")).collect();
    let address = redacted.as_deref().unwrap_or(address);
    let Some((base, query)) = address.split_once('?') else { return (address.to_owned(), variables) };
    let mut pairs = Vec::new();
    for pair in query.split('&') {
        match pair.split_once('=') {
            Some((name, value)) if is_secret(name) && !value.is_empty() && !value.contains("${") => {
                pairs.push(format!("{name}=${{{}}}", variable(name)));
                variables.push(variable(name));
            }
            _ => pairs.push(pair.to_owned()),
        }
    }
    (format!("{base}?{}", pairs.join("&")), variables)
}

fn is_secret(parameter: &str) -> bool {
    let name = parameter.to_lowercase();
    let is_false_positive = NO_SECRETS.iter().any(|start| name.starts_with(start)) && !name.ends_with("password");
    SECRETS.iter().any(|end| name.ends_with(end)) && !is_false_positive
}

/// Returns the path and the query of a URL as typed.
fn path_and_query(typed: &str) -> (&str, &str) {
    let rest = typed.split_once("://").map_or("", |(_, rest)| rest);
    let rest = rest.split_once('#').map_or(rest, |(before, _)| before);
    let (base, query) = rest.split_once('?').unwrap_or((rest, ""));
    (base.find('/').map_or("", |at| &base[at..]), query)
}

/// Returns the path of the URL that the user `typed`, keeping its `${…}` variables unexpanded so that no secret is shown. `url`
/// is the expanded URL.
fn shown_path(typed: &str, url: &Url, env: &BTreeMap<String, String>) -> String {
    let (path, _) = path_and_query(typed);
    if !path.contains("${") {
        return url.path().to_owned();
    }
    // A variable for the host may also contain the start of the path.
    let base = secrets::try_expand(&base_of(typed, url), env).and_then(|base| Url::parse(&base).ok());
    format!("{}{path}", base.as_ref().map_or("", |base| base.path().trim_end_matches('/')))
}

/// Builds the `path` option of a draft adapter: `base_path` plus the query parameters that the `inferred` path has. If the
/// typed URL `address` uses `${…}` variables, the parameters are copied from it, so that the variables stay unexpanded.
fn with_variables(inferred: &str, base_path: &str, address: &str) -> String {
    let (kept, (_, typed)) = (inferred.split_once('?').map_or("", |(_, query)| query), path_and_query(address));
    let name = |pair: &str| form_urlencoded::parse(pair.as_bytes()).next().map(|(name, _)| name.into_owned());
    let stays = |pair: &&str| {
        name(pair).is_some_and(|key| key.contains("${") || kept.split('&').any(|other| name(other).as_ref() == Some(&key)))
    };
    let has_variables = typed.contains("${") || base_path.contains("${");
    let query = if has_variables { typed.split('&').filter(stays).collect::<Vec<_>>().join("&") } else { kept.to_owned() };
    if query.is_empty() { base_path.to_owned() } else { format!("{base_path}?{query}") }
}

/// Replaces the password in a URL or ODBC string with a variable. Returns `None` if it has no literal password.
fn without_password(address: &str, variable: &str) -> Option<String> {
    let (start, end) = if let Some(text) = address.strip_prefix("odbc:") {
        let upper = text.to_ascii_uppercase();
        let at = ["PWD=", "PASSWORD="].iter().find_map(|name| {
            let found = upper.match_indices(name).find(|(at, _)| *at == 0 || upper[..*at].trim_end().ends_with(';'));
            found.map(|(at, name)| at + name.len())
        })?;
        let length = match text[at..].strip_prefix('{') {
            // Inside braces, a closing brace is escaped by doubling it.
            Some(inner) => inner.replace("}}", "..").find('}').map(|end| end + 2),
            None => text[at..].find(';'),
        };
        ("odbc:".len() + at, length.map_or(address.len(), |length| "odbc:".len() + at + length))
    } else {
        let host = address.find("://")? + 3;
        let path = address[host..].find(['/', '?', '#']).map_or(address.len(), |at| host + at);
        let end = host + address[host..path].rfind('@')?;
        (host + address[host..end].find(':')? + 1, end)
    };
    let typed = &address[start..end];
    (!typed.is_empty() && !typed.contains("${")).then(|| format!("{}${{{variable}}}{}", &address[..start], &address[end..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_password_is_replaced_with_a_variable() {
        for (address, hidden) in [
            ("postgres://reader:hush@db:5432/dibao?x=1", Some("postgres://reader:${P}@db:5432/dibao?x=1")),
            ("mysql://reader:hu@sh@db/dibao", Some("mysql://reader:${P}@db/dibao")),
            ("odbc:Driver={Oracle};UID=u;Pwd=hush;DBQ=x", Some("odbc:Driver={Oracle};UID=u;Pwd=${P};DBQ=x")),
            ("odbc:password={hu;sh};UID=u", Some("odbc:password=${P};UID=u")),
            ("odbc:PWD={hu}};sh}}};UID=u", Some("odbc:PWD=${P};UID=u")),
            ("odbc:UID=u;PWD=hush", Some("odbc:UID=u;PWD=${P}")),
            ("postgres://reader:${DIBAO}@db/dibao", None),
            ("postgres://reader@db/dibao", None),
            ("sqlite:///data/a.db", None),
            ("https://host/list?page=1", None),
        ] {
            assert_eq!(without_password(address, "P").as_deref(), hidden, "{address}");
        }
    }

    #[test]
    fn source_urls_are_distinguished_from_file_names() {
        for (text, expected) in
            [("https://a/b", true), ("odbc:dibao", true), ("sqlite:a.db", true), ("in/rz.csv", false), ("a.db", false)]
        {
            assert_eq!(is_source_url(text), expected, "{text}");
        }
    }

    #[test]
    fn secret_query_parameter_is_replaced_with_a_variable() {
        let (shown, variables) = without_secrets("postgres://db/dibao?user=u&password=hush&sslkey=/a.key", "di-bao");
        assert_eq!(shown, "postgres://db/dibao?user=u&password=${DI_BAO_PASSWORD}&sslkey=/a.key");
        assert_eq!(variables, ["DI_BAO_PASSWORD"]);
        assert_eq!(without_secrets("mysql://u:hush@db/a", "a").1, ["A_PASSWORD"]);
        assert_eq!(without_secrets("postgres://db/a?sslpassword=hush", "a").0, "postgres://db/a?sslpassword=${A_SSLPASSWORD}");
        let path = |inferred: &str, query: &str| with_variables(inferred, "/list", &format!("http://host/list?page=1&{query}"));
        assert_eq!(path("/list?type=A&k=hush", "type=A&k=${K}"), "/list?type=A&k=${K}");
        assert_eq!(path("/list?k=A&k=hush", "k=A&k=${K}#top"), "/list?k=A&k=${K}");
        assert_eq!(path("/list?k=hush", "${PAIR}"), "/list?${PAIR}");
    }
}
