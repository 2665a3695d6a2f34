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
pub const OUTSIDE_ALLOWED_NETWORKS: Code = Code::new(8262);

/// A future that tells whether the hub's own HTTP client rejects the server's certificate.
type CertificateRejected = Pin<Box<dyn Future<Output = bool> + Send>>;

/// A partner URL to check, with its allowed networks.
struct PartnerUrl {
    slug: String,
    description: String,
    url: String,
    allow: Vec<Network>,
    /// The hint text on what happens while the partner is unreachable.
    impact: &'static str,
}

pub(super) fn checks(partners: &[Partner]) -> Vec<Check> {
    partners.iter().flat_map(|partner| [webhook(partner), gateway(partner)]).flatten().collect()
}

fn webhook(partner: &Partner) -> Option<Check> {
    let Transport::Webhook(webhook) = &partner.transport else { return None };
    let target = PartnerUrl {
        slug: partner.slug.clone(),
        description: format!("partner `{}`", partner.slug),
        url: webhook.url.clone(),
        allow: webhook.allow.clone(),
        impact: "Its deliveries stay queued in the meantime, and none are lost",
    };
    let webhook = webhook.clone();
    Some(Check::new(Partners, target.description.clone(), 20, async move {
        let lane = dispatcher::webhook::Webhook::new(&webhook);
        let cert_rejected =
            lane.map(|lane| -> CertificateRejected { Box::pin(async move { lane.has_untrusted_certificate().await }) });
        inspect(&target, cert_rejected).await
    }))
}

/// Returns the check of the URL at which a partner receives verification queries. Returns `None` if it has no such URL, answers
/// no queries or receives them in a folder.
fn gateway(partner: &Partner) -> Option<Check> {
    let endpoint = partner.query.clone().filter(|endpoint| partner.answers.is_some() && !exchange::is_folder(endpoint))?;
    let target = PartnerUrl {
        slug: partner.slug.clone(),
        description: format!("the query URL of `{}`", partner.slug),
        url: endpoint.url.clone(),
        allow: endpoint.allow.clone(),
        impact: "Its queries are retried until their deadline",
    };
    Some(Check::new(Partners, target.description.clone(), 20, async move {
        let client = exchange::client(&endpoint).map_err(|fault| vec![fault]);
        let cert_rejected = client.map(|client| -> CertificateRejected {
            Box::pin(async move { matches!(client.check_connectivity().await, Err(egress::Error::Untrusted)) })
        });
        inspect(&target, cert_rejected).await
    }))
}

/// Extracts the host, port and protocol flags from a URL.
pub(super) fn probe_target(url: &Url, default_port: u16) -> Option<ProbeTarget> {
    let tls = matches!(url.scheme(), "https" | "amqps");
    let http = matches!(url.scheme(), "http" | "https");
    Some(ProbeTarget { host: url.host_str()?.to_owned(), port: url.port_or_known_default().unwrap_or(default_port), tls, http })
}

async fn inspect(partner: &PartnerUrl, cert_rejected: Result<CertificateRejected, Vec<Fault>>) -> CheckOutput {
    let PartnerUrl { slug, description: what, url, allow, impact: meanwhile } = partner;
    let in_file = |fault: Fault| Finding::fault(Partners, &fault.in_file(format!("{slug}.toml")));
    let url = match check_url(url, allow) {
        Ok(url) => url,
        Err(fault) => return in_file(fault).into(),
    };
    let cert_rejected = match cert_rejected {
        Ok(cert_rejected) => cert_rejected,
        Err(faults) => return Vec::from_iter(faults.into_iter().map(in_file)).into(),
    };
    let Some(target) = probe_target(&url, 443) else { return CheckOutput::default() };
    let location = format!("{what} at {}:{}", target.host, target.port);
    let hint = format!("ask the partner whether its service is running, and check the route and the network policy. {meanwhile}");
    let addresses = match probe::resolve(&target).await {
        Ok(addresses) => addresses,
        Err(error) => return Finding::fail(Partners, UNREACHABLE, format!("{location}: {}", error.reason()), hint).into(),
    };
    let allowed: Vec<_> =
        addresses.into_iter().filter_map(|address| Some((permit(address.ip(), allow)?, address.port()).into())).collect();
    if allowed.is_empty() {
        let message = format!("{location}: its host name resolves to no address in its allowed networks");
        return Finding::fail(
            Partners,
            OUTSIDE_ALLOWED_NETWORKS,
            message,
            "compare `allow` in the partner file with the addresses that its host name resolves to",
        )
        .into();
    }
    match probe::probe_server(&target, &allowed).await {
        Ok(probed) => {
            let mut output =
                connected_output(probed, Finding::ok(Partners, format!("{location} accepts connections")), &location);
            let is_valid = target.tls && output.findings.iter().all(|finding| finding.status != Status::Fail);
            if is_valid && tokio::time::timeout(probe::TIMEOUT, cert_rejected).await == Ok(true) {
                output.findings = vec![in_file(egress::Error::Untrusted.fault())];
            }
            output
        }
        Err(error) => Finding::fail(Partners, UNREACHABLE, format!("{location}: {}", error.reason()), hint).into(),
    }
}

/// Builds the output for a successful connection: the `fine` finding, the certificate's validity and the clock offset.
pub(super) fn connected_output(probed: probe::ProbeResult, fine: Finding, location: &str) -> CheckOutput {
    let mut findings = vec![fine];
    findings.extend(probed.certificate.map(|validity| crate::pem::check_validity(&validity, location)));
    CheckOutput { findings, clocks: probed.clock.into_iter().collect() }
}
