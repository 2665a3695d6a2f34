//! Sends again what partners asked for: the sealed copy, under the same delivery id, in the order of the first time.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::Hub;
use base::{
    config::BusKind,
    envelope::{Delivery, DeliveryId, Event, Outcome, Written},
    error::Code,
};
use pipeline::deliver::{lane::Lane, webhook::KEY_HELD};
use store::{
    Arg, Error,
    copies::Kept,
    ledger::{Entry, Kind, chain::Chain},
    process::{self, Process},
};

/// The copy of a delivery that was asked for again is gone or damaged.
const LOST: Code = Code::new(6908);

const EVERY: Duration = Duration::from_secs(1);
/// Longest pause that a receiver may ask for.
const LONGEST: Duration = Duration::from_secs(300);

/// What was asked for, and may go.
struct Asked {
    id: String,
    delivery: String,
}

/// Runs until cancelled, for one partner. `boxed`: its deliveries go to a mailbox or into files, which know them already.
pub async fn run(hub: Arc<Hub>, lane: Arc<Lane>, boxed: bool, cancel: CancellationToken) {
    while !cancel.is_cancelled() {
        let pause = step(&hub, &lane, boxed).await.unwrap_or_else(|error| {
            tracing::warn!(subscription = %lane.subscription(), code = %error.fault().code, "resends are tried again");
            EVERY
        });
        base::clock::pause(pause, &cancel).await;
    }
}

/// Sends one batch; the pause before the next.
async fn step(hub: &Hub, lane: &Lane, boxed: bool) -> Result<Duration, Error> {
    let (asked, batch) = due(hub, lane, boxed).await?;
    // An embedded bus has one process at a time.
    let may_be_several = hub.config.bus.kind != BusKind::Embedded;
    if batch.is_empty()
        || may_be_several && stands_by(&process::list(&hub.store).await?, &hub.process.id, lane.subscription().as_str())
    {
        return Ok(EVERY);
    }
    let (partner, outcomes) = (lane.subscription(), lane.deliver(&batch).await);
    let (mut pause, mut ended, mut entries) = (Duration::ZERO, Vec::new(), Vec::new());
    for ((asked, again), outcome) in asked.iter().zip(&batch).zip(outcomes) {
        let state = match outcome {
            Outcome::Delivered { .. } => "sent",
            // It was not tried, and is the first of its key in the next step.
            Outcome::Refused(fault) if fault.code == KEY_HELD => continue,
            Outcome::Refused(_) => "refused",
            Outcome::Unavailable { retry_after, .. } => {
                pause = pause.max(retry_after.unwrap_or(EVERY).min(LONGEST));
                continue;
            }
        };
        let body = json!({ "subscription": partner, "delivery": asked.delivery, "purpose": again.event.purpose, "resend": asked.id, "state": state });
        entries.push(Entry::of(Kind::Replayed, &again.event, body));
        ended.push((&asked.id, state));
    }
    if !ended.is_empty() {
        let mut chain = Chain::open(&hub.store, &format!("resend.{partner}"), Arc::clone(&hub.keys.ledger)).await?;
        let mut tx = hub.store.begin().await?;
        chain.append(&mut tx, &entries).await?;
        tx.execute(SETTLE, &[Arg::rows(ended)]).await?;
        tx.commit().await?;
    }
    Ok(pause)
}

/// Of the processes that can send to the partner the oldest does: with the same files one may still lack its keys. One with other
/// files may have an address that is no more.
fn stands_by(all: &[Process], id: &str, partner: &str) -> bool {
    let Some(this) = all.iter().find(|process| process.id == id) else { return false };
    let sends = process::sends_to(partner);
    let mut able = all.iter().filter(|other| other.plans.contains_key(&sends) && other.lives());
    able.any(|other| {
        other.plans.get("partners") == this.plans.get("partners") && (other.started_at, &other.id) < (this.started_at, &this.id)
    })
}

const SETTLE: &str = "UPDATE partner_resend SET state = value ->> 1 FROM {rows} WHERE partner_resend.id = value ->> 0";

/// The next ones in the order in which they were delivered; those that cannot go are settled.
async fn due(hub: &Hub, lane: &Lane, boxed: bool) -> Result<(Vec<Asked>, Vec<Delivery>), Error> {
    // Only the requests that a batch can reach are joined and sorted, however many replays wait behind them.
    let sql = "SELECT r.id, r.delivery_id FROM partner_resend r LEFT JOIN partner_sent s ON s.delivery_id = r.delivery_id \
               WHERE r.state = 'open' AND r.partner = $1 AND r.at <= (SELECT MAX(at) FROM \
               (SELECT at FROM partner_resend WHERE state = 'open' AND partner = $1 ORDER BY at LIMIT $2) AS soonest) \
               AND NOT EXISTS (SELECT 1 FROM control WHERE kind = 'partner' AND name = r.partner AND paused = 1) \
               ORDER BY r.at, s.at, s.turn, r.id LIMIT $2";
    let (partner, most) = (lane.subscription(), i64::try_from(lane.batch_size()).unwrap_or(i64::MAX));
    let rows = hub.store.read(sql, &[partner.as_str().into(), most.into()]).await?;
    let copies = Kept::Sent.read(&hub.store, &hub.keys, &rows.iter().map(|row| row.str(1)).collect::<Vec<_>>()).await?;
    let (mut asked, mut batch, mut ended) = (Vec::new(), Vec::new(), Vec::new());
    for row in &rows {
        let (id, delivery) = (row.text(0), row.text(1));
        let Some(event) = copies.get(&delivery).and_then(|bytes| serde_json::from_slice::<Event<Written>>(bytes).ok()) else {
            ended.push((id, "lost"));
            continue;
        };
        let Ok(less) = hub.agreements.permit(partner, &event, base::clock::today()) else {
            ended.push((id, "refused"));
            continue;
        };
        // A mailbox gives a delivery one cursor only, and it is in one file: a copy needs a place of its own. The event inside is the same.
        let name = if boxed { format!("{delivery}~{id}") } else { delivery.clone() };
        batch.push(Delivery { id: DeliveryId::new(name.as_str()), event: Arc::new(less.map_or(event, Event::written)) });
        asked.push(Asked { id, delivery });
    }
    let lost = ended.iter().filter(|(_, state)| *state == "lost").count();
    if !ended.is_empty() {
        hub.store.write(SETTLE, &[Arg::rows(ended)]).await?;
    }
    if lost > 0 {
        tracing::error!(subscription = %partner, code = %LOST, deliveries = lost, "what was asked for again has no copy any more");
    }
    Ok((asked, batch))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Each of them sent every resend; then none did, if the oldest could not use the partner's keys.
    #[test]
    fn of_two_processes_that_deliver_one_sends() {
        let plans = |files: &str, partner: &str| {
            BTreeMap::from([("partners".to_owned(), files.to_owned()), (process::sends_to(partner), String::new())])
        };
        let of =
            |id: &str, started_at| Process { id: id.to_owned(), plans: plans("same", "bank"), started_at, ..Process::default() };
        let standing = |first: Process| {
            let all = [of("a", 2), first];
            ["b", "a"].map(|id| stands_by(&all, id, "bank"))
        };
        assert_eq!(standing(of("b", 1)), [false, true]);
        assert_eq!(standing(of("b", 2)), [true, false]);
        for unable in [
            Process { ended: true, ..of("b", 1) },
            Process { silent_ms: process::SILENT_MS, ..of("b", 1) },
            Process { plans: plans("same", "finance"), ..of("b", 1) },
            Process { plans: plans("other", "bank"), ..of("b", 1) },
        ] {
            assert_eq!(standing(unable), [false, false]);
        }
    }
}
