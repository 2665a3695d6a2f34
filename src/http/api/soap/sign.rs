//! Authenticates SOAP callers by hospital code, a MAC made with the hospital's secret, a recent timestamp and an allowed
//! source network.

use std::net::IpAddr;

use encoding_rs::GBK;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use subtle::{Choice, ConstantTimeEq};
use time::{PrimitiveDateTime, macros::format_description};

use super::{AUTH_FAILED, Api, envelope::SoapRequest};
use crate::v1::aid::{may_settle, settlement_caller};
use errors::Fault;
use model::{agreements::network::Network, clock};
use settlement::{
    institution_api::Caller,
    processing::Error,
    site::{InstitutionConnection, InstitutionConnections},
};

/// Maximum clock skew between a hospital and the hub, in seconds.
const MAX_CLOCK_SKEW_SECS: u64 = 300;

/// Authenticates a hospital's SOAP request by its MAC, timestamp, source network, partner agreement and client certificate, and
/// returns the calling institution. The MAC is checked first, so that a caller without the secret learns nothing about the
/// other checks.
pub(super) async fn authenticate(
    api: &Api,
    request: &SoapRequest,
    peer: Option<IpAddr>,
    certificate: Option<&str>,
) -> Result<Caller, Error> {
    let sites = InstitutionConnections { store: api.hub.store.clone(), keys: api.hub.keys.clone() };
    let site = sites.find(&request.institution).await?;
    // No secret could be decrypted. Report a server error, because a hospital would not retry after a signature error.
    if site.as_ref().is_some_and(|site| site.secrets.is_empty()) {
        return Err(db::sealed::decryption_error().into());
    }
    let rejection = |message: &'static str| Fault::new(AUTH_FAILED, message);
    let Some(site) = site.filter(|site| mac_matches(site, request)) else {
        let fault = rejection("the hospital is not registered, or its signature is wrong").at_column("sign");
        let expected = "hexadecimal HMAC-SHA256 over hospitalId, operation, timestamp and request, joined with line feeds";
        return Err(fault.expected(expected).hint("use the newest secret, and see docs/hospital-soap.md").into());
    };
    if !is_timely(&request.timestamp, clock::now().unix_timestamp()) {
        let fault = rejection("the timestamp is invalid or too far from the hub's clock").at_column("timestamp");
        return Err(fault
            .expected("yyyyMMddHHmmss in China time, or Unix seconds")
            .hint("synchronise the clock with NTP, and sign every attempt again")
            .into());
    }
    let contains_peer =
        |network: &String| network.parse::<Network>().is_ok_and(|network| peer.is_some_and(|peer| network.contains(peer)));
    if !site.networks.iter().any(contains_peer) {
        return Err(rejection("the request comes from a network that is not allowed")
            .hint("give the department your IP address")
            .into());
    }
    if may_settle(api, &site.partner).is_err() {
        return Err(rejection("the hospital's agreement does not allow settlement").into());
    }
    let partner = api.hub.agreements.partner(&site.partner);
    if !partner.is_some_and(|partner| partner.is_in_force(clock::today())) {
        return Err(rejection("the hospital's agreement has expired").hint("ask the department to renew it").into());
    }
    if !partner.is_some_and(|partner| partner.accepts_certificate(certificate)) {
        return Err(rejection("the connection presents none of the agreed client certificates")
            .hint("call the TLS endpoint")
            .into());
    }
    Ok(settlement_caller(api, site.institution, site.partner))
}

fn mac_matches(site: &InstitutionConnection, request: &SoapRequest) -> bool {
    let Some(sent) = hex::decode(&request.mac).ok().filter(|sent| sent.len() == 32) else { return false };
    // Line endings may be changed in transit, so carriage returns are not signed.
    let payload = request.payload.replace('\r', "");
    let text = [request.institution.as_str(), &request.operation, &request.timestamp, &payload].join("\n");
    let mut good = Choice::from(0);
    for secret in &site.secrets {
        good |= mac(secret, text.as_bytes()).as_slice().ct_eq(&sent);
        // Some systems can only sign the GBK encoding of the string.
        good |= mac(secret, &GBK.encode(&text).0).as_slice().ct_eq(&sent);
    }
    bool::from(good)
}

fn mac(secret: &str, text: &[u8]) -> Vec<u8> {
    // HMAC takes keys of any length.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(secret.as_bytes()) else { return Vec::new() };
    mac.update(text);
    mac.finalize().into_bytes().to_vec()
}

fn is_timely(timestamp: &str, now: i64) -> bool {
    parse_timestamp(timestamp).is_some_and(|sent| sent.abs_diff(now) <= MAX_CLOCK_SKEW_SECS)
}

/// Parses a timestamp (`yyyyMMddHHmmss` in China time, or Unix seconds) into Unix seconds.
fn parse_timestamp(text: &str) -> Option<i64> {
    if text.len() == 14 {
        let form = format_description!("[year][month][day][hour][minute][second]");
        return PrimitiveDateTime::parse(text, form).ok().map(|local| local.assume_offset(clock::CHINA).unix_timestamp());
    }
    text.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(secrets: &[&str]) -> InstitutionConnection {
        let secrets = secrets.iter().map(|secret| (*secret).to_owned()).collect();
        InstitutionConnection {
            institution: "H".into(),
            partner: "hospitals".into(),
            networks: vec![],
            added_at: 0,
            ended_at: 0,
            secrets,
        }
    }

    fn request(mac: Vec<u8>, payload: &str) -> SoapRequest {
        let (operation, timestamp) = ("settle".to_owned(), "20170703090000".to_owned());
        SoapRequest { operation, institution: "H".into(), timestamp, mac: hex::encode(mac), payload: payload.to_owned() }
    }

    #[test]
    fn mac_matches_either_secret_in_either_charset_only() {
        let text = "H\nsettle\n20170703090000\n<a>张\n</a>";
        for bytes in [text.as_bytes().to_vec(), GBK.encode(text).0.into_owned()] {
            for secret in ["old", "new"] {
                assert!(mac_matches(&site(&["new", "old"]), &request(mac(secret, &bytes), "<a>张\r\n</a>")));
            }
            assert!(!mac_matches(&site(&["new"]), &request(mac("old", &bytes), "<a>张\n</a>")));
            assert!(!mac_matches(&site(&["new"]), &request(mac("new", &bytes), "<a>李\n</a>")));
        }
        assert!(!mac_matches(&site(&[]), &request(Vec::new(), "")));
    }

    #[test]
    fn parses_both_timestamp_formats() {
        assert_eq!(parse_timestamp("20170703090000"), Some(1_499_043_600));
        assert_eq!(parse_timestamp("1499043600"), Some(1_499_043_600));
        assert_eq!((parse_timestamp("20170230090000"), parse_timestamp("now")), (None, None));
    }

    /// The difference must not overflow.
    #[test]
    fn rejects_extreme_timestamps() {
        let timely = [i64::MIN, i64::MIN + 1_000, 699, 700, 1_300, 1_301].map(|sent| is_timely(&sent.to_string(), 1_000));
        assert_eq!(timely, [false, false, false, true, true, false]);
    }
}
