//! Gauges that the monitor updates periodically: source health, agreement expiry, open alerts and dead letters.

use std::collections::BTreeMap;

use time::Date;

use super::super::Hub;
use adapter::{repository::polling, reread::audit, spec::SourceKind};
use dispatcher::repository::mailbox;
use model::{
    clock,
    event::{SubscriptionId, System},
};
use sources::repository::loads;
use telemetry::{record, stage::Stage};
use versions::facts::alert;

/// Sets the poll interval and last-read metrics of every polled source system. A process that reads no sources calls this,
/// since the process that does may be dead.
pub(super) async fn sources(hub: &Hub) {
    for spec in hub.adapters.iter().filter(|spec| spec.kind != SourceKind::HttpPush) {
        record::source_schedule(&spec.slug, spec.every);
    }
    sources_read_before(hub).await;
}

/// Sets the last-read metrics, from the database, of all sources that were ever read. A restart thus does not clear the alert
/// of a failing or skipped source.
pub async fn sources_read_before(hub: &Hub) {
    let Ok(rows) = polling::last_reads(&hub.store).await else { return };
    for spec in hub.adapters.iter().filter(|spec| spec.kind != SourceKind::HttpPush) {
        // A source that was skipped at startup may never have been polled.
        if let Some(row) = rows.iter().find(|row| row.system == spec.slug.as_str() && row.polled_at > 0) {
            // For a failing source, the last good read is when the failures began.
            let last = row.failing_since.unwrap_or(row.polled_at);
            record::source_schedule(&spec.slug, spec.every);
            record::source_read_at(&System::from(spec.slug.as_str()), last);
        }
    }
}

/// Sets, for each polled source system, the metric of records that its latest audit found in the source but not in the hub. The
/// audit may have run nightly or by command in another process.
pub(super) async fn count_missing(hub: &Hub) {
    let Ok(found) = audit::latest_results(&hub.store).await else { return };
    for spec in hub.adapters.iter().filter(|spec| spec.kind != SourceKind::HttpPush) {
        let missing: i64 = found.iter().filter(|one| one.system == spec.slug.as_str()).map(|one| one.missing).sum();
        record::records_missing(&spec.slug, u64::try_from(missing).unwrap_or_default());
    }
}

/// Sets, for each polled source system, the metric of full loads that are held for an operator's decision. An adapter sets this
/// metric only when it polls, which a paused adapter never does.
pub(super) async fn count_held(hub: &Hub) {
    let Ok(rows) = loads::held_by_system(&hub.store).await else { return };
    for spec in hub.adapters.iter().filter(|spec| spec.kind != SourceKind::HttpPush) {
        let held = rows.iter().find(|(system, _)| system == spec.slug.as_str()).map_or(0, |(_, held)| *held);
        record::loads_held(&spec.slug, u64::try_from(held).unwrap_or_default());
    }
}

/// Sets the metric of days until each partner's next agreement expiry (-1 if all have expired), and warns once a day about
/// expiries within thirty days. `warned` holds the date of the previous call.
pub(super) fn agreements(hub: &Hub, warned: &mut Option<Date>) {
    let today = clock::today();
    let is_new_day = warned.replace(today) != Some(today);
    for partner in hub.agreements.partners() {
        let subscription = SubscriptionId::from(partner.slug.as_str());
        let days = partner.agreements.iter().map(|agreement| agreement.days_left(today)).filter(|days| *days >= 0).min();
        record::agreement_days(&subscription, days.unwrap_or(-1));
        // One log line per partner is enough. `partner list` has the details.
        if is_new_day && partner.agreements.iter().any(|agreement| agreement.warning(today).is_some()) {
            tracing::warn!(%subscription, "an agreement expires soon: `civilhub partner list` shows which one and when");
        }
    }
}

/// Sets, for each partner's mailbox (its pull API), the metric of the age in seconds of the oldest unfetched entry. Such
/// entries count as delivered and are in no queue.
pub(super) async fn mailboxes(hub: &Hub) {
    let Ok(rows) = mailbox::oldest_waiting_by_partner(&hub.store).await else { return };
    for (partner, at) in rows.into_iter().filter(|(partner, _)| hub.agreements.partner(partner).is_some()) {
        let age = if at == 0 { 0 } else { (clock::millis() - at).max(0) / 1000 };
        record::mailbox_oldest(&SubscriptionId::from(partner.as_str()), age);
    }
}

pub(super) async fn count_alerts(hub: &Hub) {
    let Ok(counts) = alert::open_by_rule(&hub.store).await else { return };
    let Ok(lead_rules) = alert::lead_rules(&hub.store, counts.iter().map(|(rule, _)| rule).collect()).await else { return };
    let counts = || counts.iter().map(|(rule, count)| (rule.as_str(), u64::try_from(*count).unwrap_or_default()));
    let is_lead = |rule: &str| lead_rules.iter().any(|lead| lead == rule);
    record::alerts_open(counts().filter(|(rule, _)| !is_lead(rule)));
    record::leads_open(counts().filter(|(rule, _)| is_lead(rule)));
}

pub(super) async fn count_dead_letters(hub: &Hub) {
    let Ok(rows) = dead_letters::repository::open_counts_by_stage(&hub.store).await else { return };
    let mut counts = BTreeMap::new();
    for row in &rows {
        if let Some(stage) = Stage::parse(&row.stage) {
            let state = if row.is_parked { "parked" } else { "rejected" };
            counts.insert((stage, state), u64::try_from(row.count).unwrap_or_default());
        }
    }
    record::dead_letters_open(&counts);
}
