//! Warns about HTTP proxies set in the environment. Only polled sources and the object store are called through them.

use hyper::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use url::Url;

use super::{Category, Finding};
use errors::Code;

/// Error code: secrets and records pass through a proxy.
pub const PROXIED: Code = Code::new(8266);

/// Warns if requests to `address` go through a proxy. Proxy variables are often set machine-wide for internet access, by
/// someone other than the operator.
pub(super) fn proxy_warning(category: Category, what: &str, address: &str) -> Option<Finding> {
    judge(&Matcher::from_env(), category, what, address)
}

fn judge(proxies: &Matcher, category: Category, what: &str, address: &str) -> Option<Finding> {
    let server: Uri = Url::parse(address).ok()?.origin().ascii_serialization().parse().ok()?;
    let proxy = proxies.intercept(&server)?;
    let message = format!("{what} is called through the proxy `{}`, with its secrets and records", proxy.uri().host()?);
    let hint = format!("unless that is meant, add `{}` to `NO_PROXY` in the environment of the hub", server.host()?);
    Some(Finding::warn(category, PROXIED, message, hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The doctor, which knocks by itself, found the source open, and the hub took the proxy's 403 for a wrong token.
    #[test]
    fn a_proxy_on_the_way_is_named_without_its_password() {
        let proxies = Matcher::builder().all("http://u:geheim@proxy.example:3128").no("10.0.0.0/8").build_strict().unwrap();
        let found = |address: &str| judge(&proxies, Category::Sources, "source `a`", address);
        let said = format!("{:?}", found("http://u:geheim@hall.example:8080/列表?token=geheim").unwrap());
        assert!(said.contains("`proxy.example`") && said.contains("`hall.example`") && !said.contains("geheim"), "{said}");
        for address in ["https://10.1.2.3/api", "sftp://hall.example/out", ""] {
            assert_eq!(found(address), None, "{address}");
        }
    }
}
