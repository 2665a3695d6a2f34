//! Checks partners that the hub calls: whether they accept connections, resolve to an allowed network, and have a valid
//! certificate.

use std::pin::Pin;

use url::Url;

use super::{
    Category::Partners,
    Check, CheckOutput, Finding, Status,
    probe::{self, ProbeTarget},
};
use dispatcher::egress::{
    self,
    address::{check_url, permit},
};
use errors::{Code, Fault};
use model::agreements::{
    network::Network,
    partner::{Partner, Transport},
};

/// A partner cannot be reached.
pub const UNREACHABLE: Code = Code::new(8261);
/// A partner's host name resolves to no address within its allowed networks.
pub const OUTSIDE: Code = Code::new(8262);

/// A future that tells whether the hub's own HTTP client rejects the server's certificate.
type CertificateRejected = Pin<Box<dyn Future<Output = bool> + Send>>;

/// A partner URL to check, with its allowed networks.
struct PartnerUrl {
    slug: String,
    what: String,
    url: String,
    allow: Vec<Network>,
    /// The hint text on what happens while the partner is unreachable.
    meanwhile: &'static str,
}

pub(super) fn checks(partners: &[Partner]) -> Vec<Check> {
    partners.iter().flat_map(|partner| [webhook(partner), gateway(partner)]).flatten().collect()
}

fn webhook(partner: &Partner) -> Option<Check> {
    let Transport::Webhook(webhook) = &partner.transport else { return None };
    let called = PartnerUrl {
        slug: partner.slug.clone(),
        what: format!("partner `{}`", partner.slug),
        url: webhook.url.clone(),
        allow: webhook.allow.clone(),
        meanwhile: "Its queue waits meanwhile, nothing is lost",
    };
    let webhook = webhook.clone();
    Some(Check::new(Partners, called.what.clone(), 20, async move {
        let lane = dispatcher::webhook::Webhook::new(&webhook);
        let distrusts =
            lane.map(|lane| -> CertificateRejected { Box::pin(async move { lane.has_untrusted_certificate().await }) });
        inspect(&called, distrusts).await
    }))
}

/// Returns the check of the URL at which a provider receives queries, unless it uses a folder.
fn gateway(partner: &Partner) -> Option<Check> {
    let endpoint = partner.query.clone().filter(|endpoint| partner.answers.is_some() && !exchange::is_folder(endpoint))?;
    let called = PartnerUrl {
        slug: partner.slug.clone(),
        what: format!("the address for queries of `{}`", partner.slug),
        url: endpoint.url.clone(),
        allow: endpoint.allow.clone(),
        meanwhile: "Its queries are tried again until they are due",
    };
    Some(Check::new(Partners, called.what.clone(), 20, async move {
        let client = exchange::client(&endpoint).map_err(|fault| vec![fault]);
        let distrusts = client.map(|client| -> CertificateRejected {
            Box::pin(async move { matches!(client.check_connectivity().await, Err(egress::Error::Untrusted)) })
        });
        inspect(&called, distrusts).await
    }))
}

/// Extracts the host, port and protocol flags from a URL.
pub(super) fn probe_target(url: &Url, default_port: u16) -> Option<ProbeTarget> {
    let tls = matches!(url.scheme(), "https" | "amqps");
    let http = matches!(url.scheme(), "http" | "https");
    Some(ProbeTarget { host: url.host_str()?.to_owned(), port: url.port_or_known_default().unwrap_or(default_port), tls, http })
}

async fn inspect(called: &PartnerUrl, distrusts: Result<CertificateRejected, Vec<Fault>>) -> CheckOutput {
    let PartnerUrl { slug, what, url, allow, meanwhile } = called;
    let in_file = |fault: Fault| Finding::fault(Partners, &fault.in_file(format!("{slug}.toml")));
    let url = match check_url(url, allow) {
        Ok(url) => url,
        Err(fault) => return in_file(fault).into(),
    };
    let distrusts = match distrusts {
        Ok(distrusts) => distrusts,
        Err(faults) => return Vec::from_iter(faults.into_iter().map(in_file)).into(),
    };
    let Some(door) = probe_target(&url, 443) else { return CheckOutput::default() };
    let place = format!("{what} at {}:{}", door.host, door.port);
    let hint = format!("ask the partner whether its service runs; check the route and the network policy. {meanwhile}");
    let addresses = match probe::resolve(&door).await {
        Ok(addresses) => addresses,
        Err(closed) => return Finding::fail(Partners, UNREACHABLE, format!("{place}: {}", closed.why()), hint).into(),
    };
    let allowed: Vec<_> =
        addresses.into_iter().filter_map(|address| Some((permit(address.ip(), allow)?, address.port()).into())).collect();
    if allowed.is_empty() {
        let message = format!("{place}: its name has no address inside its networks");
        return Finding::fail(Partners, OUTSIDE, message, "compare `allow` in the partner's file with the addresses of its name")
            .into();
    }
    match probe::probe_server(&door, &allowed).await {
        Ok(sight) => {
            let mut seen = connected_output(sight, Finding::ok(Partners, format!("{place} opens")), &place);
            let is_valid = door.tls && seen.findings.iter().all(|finding| finding.status != Status::Fail);
            if is_valid && tokio::time::timeout(probe::LIMIT, distrusts).await == Ok(true) {
                seen.findings = vec![in_file(egress::Error::Untrusted.fault())];
            }
            seen
        }
        Err(closed) => Finding::fail(Partners, UNREACHABLE, format!("{place}: {}", closed.why()), hint).into(),
    }
}

/// Builds the output for a successful connection: the `fine` finding, the certificate's validity and the clock offset.
pub(super) fn connected_output(sight: probe::ProbeResult, fine: Finding, place: &str) -> CheckOutput {
    let mut findings = vec![fine];
    findings.extend(sight.certificate.map(|validity| crate::pem::check_validity(&validity, place)));
    CheckOutput { findings, clocks: sight.clock.into_iter().collect() }
}
