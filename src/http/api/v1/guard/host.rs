//! Rejects requests that were signed for another host.
//!
//! A partner may use one key for a sandbox and for production. Without this check, anyone who sees a request to the sandbox could
//! replay it against the real hub.

use std::net::{IpAddr, SocketAddr};

use axum::{extract::ConnectInfo, http::Extensions};
use url::{Host, Url};

use super::super::problem::{MISMATCH, Problem};
use server::{listen::ListenAddress, tls::Peer};
use settings::{ANY_HOST, Http};

/// Rejects a request whose signed `authority` (host and optional port) does not name this hub. Compares it with the setting
/// `http.hosts` if set, else with `http.url`, else with the listener's own address.
pub(super) fn check(http: &Http, authority: &str, request: &Extensions) -> Result<(), Problem> {
    let is_ours = if !http.hosts.is_empty() {
        http.hosts.iter().any(|host| host == ANY_HOST || is_host(host, authority))
    } else if let Ok(url) = Url::parse(&http.url) {
        Url::parse(&format!("{}://{authority}", url.scheme())).is_ok_and(|signed| signed.origin() == url.origin())
    } else {
        is_listen_address(authority, request).unwrap_or(false)
    };
    if is_ours {
        return Ok(());
    }
    Err(Problem::from(MISMATCH)
        .detail("the request was signed for a host that is not in the hub's `http.hosts`, or a proxy has changed `Host`"))
}

/// Returns whether `authority` (host and optional port) names the configured `host`, ignoring case. A configured host without a
/// port matches every port.
fn is_host(host: &str, authority: &str) -> bool {
    authority
        .split_at_checked(host.len())
        .is_some_and(|(start, rest)| start.eq_ignore_ascii_case(host) && (rest.is_empty() || rest.starts_with(':')))
}

/// Returns whether `authority` names the address and port of the listener that received the request, or `None` if that cannot
/// be determined. Only a local caller may sign for a loopback name, because every machine is `localhost` to itself, including a
/// sandbox.
fn is_listen_address(authority: &str, request: &Extensions) -> Option<bool> {
    let ListenAddress(listen) = request.get::<ListenAddress>()?;
    let (scheme, caller) = match request.get::<ConnectInfo<Peer>>() {
        Some(peer) => ("https", peer.0.address),
        None => ("http", request.get::<ConnectInfo<SocketAddr>>()?.0),
    };
    let signed = Url::parse(&format!("{scheme}://{authority}")).ok()?;
    let is_local_caller = caller.ip().to_canonical().is_loopback();
    let is_own_ip = |ip: IpAddr| if ip.is_loopback() { is_local_caller } else { ip == listen.ip() && !ip.is_unspecified() };
    let is_own_host = match signed.host()? {
        Host::Domain(name) => name == "localhost" && is_local_caller,
        Host::Ipv4(ip) => is_own_ip(ip.into()),
        Host::Ipv6(ip) => is_own_ip(ip.into()),
    };
    Some(is_own_host && signed.port_or_known_default() == Some(listen.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_caller_cannot_sign_for_loopback() {
        for (listen, caller, authority, is_accepted) in [
            ("0.0.0.0:8080", "127.0.0.1:5", "localhost:8080", true),
            ("[::]:8080", "[::ffff:127.0.0.1]:5", "127.0.0.1:8080", true),
            ("0.0.0.0:8080", "192.0.2.9:5", "127.0.0.1:8080", false),
            ("0.0.0.0:8080", "192.0.2.9:5", "localhost:8080", false),
            ("0.0.0.0:8080", "192.0.2.9:5", "0.0.0.0:8080", false),
            ("192.0.2.1:80", "192.0.2.9:5", "192.0.2.1", true),
            ("192.0.2.1:80", "192.0.2.9:5", "192.0.2.2", false),
        ] {
            let mut request = Extensions::new();
            request.insert(ListenAddress(listen.parse().unwrap()));
            request.insert(ConnectInfo(caller.parse::<SocketAddr>().unwrap()));
            assert_eq!(is_listen_address(authority, &request), Some(is_accepted), "{authority} from {caller}");
        }
    }
}
