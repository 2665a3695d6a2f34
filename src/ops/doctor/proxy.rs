//! Warns about HTTP proxies set in the environment. Only polled sources and the object store are called through them.

use hyper::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use url::Url;

use super::{Category, Finding};
use errors::Code;

/// Error code: secrets and records pass through a proxy.
pub const PROXIED: Code = Code::new(8266);

/// Warns if requests to the URL `address` go through an HTTP proxy. `target` names the server in the message. Proxy variables
/// are often set machine-wide for internet access, by someone other than the operator.
pub(super) fn proxy_warning(category: Category, target: &str, address: &str) -> Option<Finding> {
    judge(&Matcher::from_env(), category, target, address)
}

fn judge(proxies: &Matcher, category: Category, target: &str, address: &str) -> Option<Finding> {
    let server: Uri = Url::parse(address).ok()?.origin().ascii_serialization().parse().ok()?;
    let proxy = proxies.intercept(&server)?;
    let message =
        format!("{target} is called through the proxy `{}`, which carries its secrets and records", proxy.uri().host()?);
    let hint = format!("unless this is intended, add `{}` to `NO_PROXY` in the hub's environment", server.host()?);
    Some(Finding::warn(category, PROXIED, message, hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The doctor's probe connects directly, so it succeeds even if the proxy rejects the hub's requests.
    #[test]
    fn reports_a_proxy_without_its_password() {
        let proxies = Matcher::builder().all("http://u:geheim@proxy.example:3128").no("10.0.0.0/8").build_strict().unwrap();
        let found = |address: &str| judge(&proxies, Category::Sources, "source `a`", address);
        let text = format!("{:?}", found("http://u:geheim@hall.example:8080/列表?token=geheim").unwrap());
        assert!(text.contains("`proxy.example`") && text.contains("`hall.example`") && !text.contains("geheim"), "{text}");
        for address in ["https://10.1.2.3/api", "sftp://hall.example/out", ""] {
            assert_eq!(found(address), None, "{address}");
        }
    }
}
