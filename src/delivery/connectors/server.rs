//! [`Address`]: the URL of a partner's server, checked against the partner's allowed networks.

use std::net::IpAddr;

use secrecy::ExposeSecret;
use url::Url;

use super::{INVALID_SETTINGS, unavailable};
use dispatcher::egress::{self, permit};
use errors::Fault;
use model::agreements::{connector::Server, network::Network};
use urls::multi_host;

#[derive(Clone)]
pub(super) struct Address {
    /// One URL for each host that the partner file names, with the password.
    pub urls: Vec<Url>,
    allow: Vec<Network>,
    /// Whether the connection may be unencrypted, because the partner file says so or the server is on this machine.
    pub may_be_plaintext: bool,
}

impl Address {
    /// Parses the URL of `server`. `example` shows a valid one in error messages.
    pub fn new(server: &Server, schemes: &[&str], example: &str) -> Result<Self, Fault> {
        let invalid = || Fault::new(INVALID_SETTINGS, "`url` is not valid for this transport").expected(example);
        let text = server.url.expose_secret();
        if multi_host::has_bare_password(text) {
            return Err(invalid().hint(multi_host::ENCODE_PASSWORD));
        }
        let parse = |text: &String| {
            let mut url = Url::parse(text).ok().filter(|url| schemes.contains(&url.scheme()) && url.has_host())?;
            // A query parameter could name another host than the one that is checked.
            if url.query_pairs().any(|(name, _)| matches!(&*name, "host" | "hostaddr" | "socket")) {
                return None;
            }
            if let Some(password) = &server.password {
                url.set_password(Some(&password.expose_secret().replace('%', "%25"))).ok()?;
            }
            Some(url)
        };
        let urls: Vec<Url> = multi_host::split_hosts(text).iter().map(parse).collect::<Option<_>>().ok_or_else(invalid)?;
        if server.allow.is_empty() || urls.is_empty() {
            return Err(
                Fault::new(INVALID_SETTINGS, "a server needs a list of allowed networks").expected("`allow = [\"10.1.0.0/16\"]`")
            );
        }
        let may_be_plaintext = server.plaintext || server.allow.iter().all(egress::is_loopback);
        Ok(Self { urls, allow: server.allow.clone(), may_be_plaintext })
    }

    pub fn url(&self) -> &Url {
        &self.urls[0]
    }

    /// Fails unless the URL has the encrypted `scheme` or plain text is allowed.
    pub fn require_tls(&self, scheme: &str) -> Result<(), Fault> {
        if self.may_be_plaintext || self.url().scheme() == scheme {
            return Ok(());
        }
        let fault = Fault::new(INVALID_SETTINGS, "personal data would cross the network unencrypted");
        Err(fault.hint(format!("use `{scheme}://`, or set `plaintext = true` on a network that is encrypted by other means")))
    }

    /// Checks that every host in the URL resolves only to allowed addresses. Call it before each connection attempt.
    pub async fn check(&self) -> Result<(), Fault> {
        for url in &self.urls {
            self.check_host(url.host_str().unwrap_or_default()).await?;
        }
        Ok(())
    }

    pub async fn check_host(&self, host: &str) -> Result<(), Fault> {
        let found = egress::system_lookup()(host.trim_matches(['[', ']']).to_owned()).await;
        let addresses: Vec<IpAddr> = found.map_err(|_| unavailable("its name cannot be resolved"))?;
        // `localhost` also resolves to the loopback address of the other IP version.
        let is_allowed = |address: &IpAddr| permit(*address, &self.allow).is_some();
        let is_local = addresses.iter().all(IpAddr::is_loopback) && addresses.iter().any(is_allowed);
        if is_local || addresses.iter().all(is_allowed) { Ok(()) } else { Err(egress::Error::AddressRefused.fault()) }
    }
}
