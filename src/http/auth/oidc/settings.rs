//! Validates the `[oidc]` settings and reports all errors at once.

use std::path::Path;

use super::{
    BAD_SETTINGS, Provider,
    claims::{ClaimMapping, scope_of},
    provider_client::ProviderClient,
};
use crate::role::Role;
use errors::Fault;
use model::agreements::network::Network;
use settings::Oidc;
use urls::multi_host;

/// Builds the OIDC provider client and claim mapping from the `[oidc]` settings, or returns `None` if no issuer is configured.
///
/// # Errors
/// The settings are invalid.
pub fn provider(settings: &Oidc) -> Result<Option<Provider>, Vec<Fault>> {
    if settings.issuer.is_empty() {
        return Ok(None);
    }
    let mut faults = Vec::new();
    for (key, url) in [("issuer", &settings.issuer), ("console", &settings.console)] {
        if !is_safe(url) {
            faults.push(bad(key, "an https URL"));
        }
    }
    if settings.client_id.is_empty() {
        faults.push(bad("client_id", "the hub's client ID at the provider"));
    }
    let default_scope = scope_of(&settings.division);
    if default_scope.is_none() && !settings.division.is_empty() {
        faults.push(bad("division", "a division code, or 220000 for the whole province"));
    }
    let roles = parse_list(&settings.roles, &mut faults, || bad("roles", "`group=role`, with a role of the console"), role);
    let allow = parse_list(
        &settings.allow,
        &mut faults,
        || bad("allow", "networks such as 10.1.0.0/16"),
        |text| text.parse::<Network>().ok(),
    );
    let ca = read_ca_file(&settings.ca_file).map_err(|fault| faults.push(fault)).ok().flatten();
    if !faults.is_empty() {
        return Err(faults);
    }
    let mapping = ClaimMapping {
        name: settings.name_claim.clone(),
        role: settings.role_claim.clone(),
        division: settings.division_claim.clone(),
        default_scope,
        roles,
    };
    let http = ProviderClient {
        issuer: settings.issuer.clone(),
        client: settings.client_id.clone(),
        secret: settings.client_secret.clone(),
        allow,
        ca,
        metadata: tokio::sync::Mutex::default(),
        keys: tokio::sync::Mutex::default(),
        failed: tokio::sync::Mutex::default(),
    };
    Ok(Some(Provider {
        http,
        mapping,
        scopes: settings.scopes.clone(),
        console: settings.console.trim_end_matches('/').to_owned(),
    }))
}

/// Returns the mistakes in the `[oidc]` settings that let the hub start but prevent every OIDC login, such as a console URL
/// with a path.
pub fn login_blocking_errors(settings: &Oidc) -> Vec<Fault> {
    let Ok(Some(provider)) = provider(settings) else { return Vec::new() };
    let has_no_certificate = |pem: &[u8]| !String::from_utf8_lossy(pem).contains("-----BEGIN CERTIFICATE-----");
    let needs_groups = provider.mapping.roles.iter().all(|(group, _)| group != "*");
    let rules = [
        (!multi_host::is_origin(&settings.console), "console", "https://hub.example.cn, without `/console` or another path"),
        (provider.http.ca.as_deref().is_some_and(has_no_certificate), "ca_file", "certificates in PEM, not DER"),
        (needs_groups && settings.role_claim.is_empty(), "role_claim", "the claim with the groups of `oidc.roles`"),
    ];
    rules.into_iter().filter(|(is_wrong, ..)| *is_wrong).map(|(_, key, expected)| bad(key, expected)).collect()
}

fn bad(key: &str, expected: &str) -> Fault {
    Fault::new(BAD_SETTINGS, format!("`oidc.{key}` is invalid")).expected(expected).hint("docs/login.md has an example")
}

/// Returns whether a URL uses HTTPS, or plain HTTP on loopback.
fn is_safe(url: &str) -> bool {
    let parsed = url::Url::parse(url).ok();
    let is_loopback = |url: &url::Url| matches!(url.host_str(), Some("127.0.0.1" | "localhost" | "[::1]"));
    parsed.is_some_and(|url| url.has_host() && (url.scheme() == "https" || url.scheme() == "http" && is_loopback(&url)))
}

/// Parses each string in `texts` with `read` and returns the valid items. Appends `fault()` to `faults` once per invalid item,
/// or once if `texts` is empty.
fn parse_list<T>(
    texts: &[String],
    faults: &mut Vec<Fault>,
    fault: impl Fn() -> Fault,
    read: impl Fn(&str) -> Option<T>,
) -> Vec<T> {
    let found: Vec<T> = texts.iter().filter_map(|text| read(text)).collect();
    let wrong = texts.len() - found.len() + usize::from(texts.is_empty());
    faults.extend(std::iter::repeat_with(fault).take(wrong));
    found
}

fn role(text: &str) -> Option<(String, Role)> {
    let (group, role) = text.rsplit_once('=')?;
    Some((group.trim().to_owned(), Role::named(role.trim())?)).filter(|(group, _)| !group.is_empty())
}

fn read_ca_file(file: &Path) -> Result<Option<Vec<u8>>, Fault> {
    if file.as_os_str().is_empty() {
        return Ok(None);
    }
    files::text_file::bytes(file).map(Some).map_err(|_| bad("ca_file", "a PEM file that the hub may read"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use settings::Config;

    fn settings() -> Oidc {
        let mut settings = Config::load(None, None).unwrap().oidc;
        settings.issuer = "https://id.example/realms/civil".into();
        settings.console = "https://hub.example/".into();
        settings.client_id = "hub".into();
        settings.allow = vec!["10.0.0.0/8".into()];
        settings.roles = vec!["cn=admins,ou=x=administrator".into(), "*=viewer".into()];
        settings
    }

    #[test]
    fn settings_are_parsed_and_all_errors_reported_together() {
        assert!(provider(&Config::load(None, None).unwrap().oidc).unwrap().is_none());
        let good = provider(&settings()).unwrap().unwrap();
        assert_eq!(good.mapping.roles, [("cn=admins,ou=x".to_owned(), Role::Administrator), ("*".to_owned(), Role::Viewer)]);
        assert_eq!(good.redirect_uri(), "https://hub.example/console/login/oidc/back");
        let loopback = provider(&Oidc { console: "http://127.0.0.1:8080".into(), ..settings() }).unwrap().unwrap();
        assert_eq!((good.redirect_uses_tls(), loopback.redirect_uses_tls()), (true, false));
        let bad = Oidc {
            issuer: "http://id.example".into(),
            console: "hub.example".into(),
            client_id: String::new(),
            allow: vec!["everywhere".into()],
            roles: vec!["admins=emperor".into(), "=viewer".into()],
            ca_file: "/nowhere.pem".into(),
            ..settings()
        };
        let faults = provider(&bad).map(|_| ()).unwrap_err();
        assert_eq!(faults.len(), 7, "{faults:?}");
        let none = Oidc { roles: Vec::new(), allow: Vec::new(), ..settings() };
        assert_eq!(provider(&none).map(|_| ()).unwrap_err().len(), 2);
    }

    #[test]
    fn reports_settings_that_block_every_login() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "-----BEGIN CERTIFICATE-----").unwrap();
        let good = Oidc { ca_file: file.path().to_owned(), role_claim: String::new(), ..settings() };
        assert!(login_blocking_errors(&good).is_empty(), "`*` lets everybody in without a group");
        std::fs::write(file.path(), "0 and no PEM").unwrap();
        let bad = Oidc { console: "https://hub.example/console".into(), roles: vec!["desk=viewer".into()], ..good };
        assert_eq!(login_blocking_errors(&bad).len(), 3);
    }
}
