//! Builds the ledger entries for a routed record.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Item, RouteOutcome};
use errors::{Code, Fault};
use ledger::{Entry, Kind};
use model::event::{DeliveryId, in_groups};
use telemetry::trace::Context;

/// The body of a router ledger entry.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Body<'a> {
    Received {
        #[serde(skip_serializing_if = "Option::is_none")]
        backfill: Option<&'a str>,
        division: &'a str,
        occurrence: &'a str,
        /// The receivers whose copy has a pseudonym as its subject.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        opaque: Vec<&'a str>,
        persons: &'a [String],
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        rekey: bool,
        subject: String,
        /// The receiver, agreement and purpose of each copy.
        to: Vec<[&'a str; 3]>,
        #[serde(skip_serializing_if = "Option::is_none")]
        trace: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        withdrawn: Option<&'a BTreeMap<String, DeliveryId>>,
        #[serde(skip_serializing_if = "Option::is_none")]
        withdraws: Option<&'a str>,
    },
    Coded {
        codes: Vec<String>,
        occurrence: &'a str,
    },
    Plain {
        occurrence: &'a str,
    },
}

/// Returns a record's ledger entries: its receipt by the hub, its outcome unless it was dispatched, and any supervision
/// flags.
pub(super) fn entries(item: &Item) -> impl Iterator<Item = Entry<Body<'_>>> {
    let (event, occurrence) = (&item.event, item.event.occurrence.as_str());
    let received = Body::Received {
        backfill: event.backfill.as_deref(),
        division: &event.division,
        occurrence,
        opaque: item.copies().iter().filter(|copy| copy.is_opaque).map(|copy| copy.subscription.as_str()).collect(),
        persons: &item.persons,
        rekey: item.is_rekey,
        subject: in_groups(&event.subject),
        to: item.copies().iter().map(|copy| [copy.subscription.as_str(), &copy.agreement, &copy.purpose]).collect(),
        trace: Context::of(event).map(|context| context.trace_id().to_owned()),
        withdrawn: (!item.withdrawn.is_empty()).then_some(&item.withdrawn),
        withdraws: item.withdraws.as_deref(),
    };
    let code = |fault: &Fault| fault.code;
    let outcome = match &item.outcome {
        RouteOutcome::Rejected(faults) => Some((Kind::Rejected, coded(faults.iter().map(code), occurrence))),
        RouteOutcome::Parked(fault) => Some((Kind::Parked, coded([fault.code], occurrence))),
        RouteOutcome::Superseded => Some((Kind::Superseded, Body::Plain { occurrence })),
        RouteOutcome::Duplicate { .. } => Some((Kind::Duplicate, Body::Plain { occurrence })),
        _ => None,
    };
    let flagged = (!item.flags.is_empty()).then(|| (Kind::Flagged, coded(item.flags.iter().map(|flag| flag.code), occurrence)));
    [Some((Kind::Received, received)), outcome, flagged].into_iter().flatten().map(|(kind, body)| Entry::of(kind, event, body))
}

fn coded(codes: impl IntoIterator<Item = Code>, occurrence: &str) -> Body<'_> {
    Body::Coded { codes: codes.into_iter().map(|code| code.to_string()).collect(), occurrence }
}
