//! Simulates weeks of lake writes in minutes: one small batch per simulated minute, with lake maintenance in between.

use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::json;

use super::pipeline::NOT_READY;
use errors::Fault;
use lake::{LakeOptions, LakeTarget};
use model::{
    clock,
    event::{ContentHash, Delivery, DeliveryId, Event, EventId, Outcome, Target},
};
use runtime::Hub;

const DAY: Duration = Duration::from_secs(86_400);
const DATASET: &str = "assistance-payment";

/// The size of the simulated load.
#[derive(Debug, Clone, Copy)]
pub struct Trickle {
    pub days: u32,
    /// Commits per day.
    pub commits: u32,
    /// Records per commit.
    pub records: u32,
}

/// One simulated day's timings, and the lake size at its end.
#[derive(Debug, Clone, Serialize)]
pub struct Day {
    pub day: u32,
    pub records: u64,
    /// The median commit time in milliseconds.
    pub commit_ms: f64,
    pub upkeep_seconds: f64,
    /// The lake's size, including data, log and replaced files.
    pub bytes: i64,
}

/// Writes payments to one table of the data lake in small commits over simulated days, and returns each day's commit time,
/// maintenance time and lake size.
///
/// # Errors
/// The lake failed, or its row count differs from the number of records written.
pub async fn run(hub: &Hub, trickle: Trickle) -> Result<Vec<Day>, Fault> {
    let lake = hub.lake(LakeOptions::default()).await?;
    let (mut days, mut records) = (Vec::new(), 0);
    for day in 1..=trickle.days {
        let (mut commits, mut maintenance) = (Vec::new(), Duration::ZERO);
        for _ in 0..trickle.commits {
            let batch: Vec<Delivery> = (records..).take(trickle.records as usize).map(payment).collect();
            records += batch.len() as u64;
            commits.push(commit(&lake, &batch).await?);
            clock::advance(DAY / trickle.commits);
            let began = Instant::now();
            run_maintenance(&lake).await?;
            maintenance += began.elapsed();
        }
        commits.sort_unstable();
        let commit_ms = commits.get(commits.len() / 2).map_or(0.0, |median| median.as_secs_f64() * 1e3);
        days.push(Day { day, records, commit_ms, upkeep_seconds: maintenance.as_secs_f64(), bytes: lake.bytes().await });
    }
    expect_rows(hub, records).await.map(|()| days)
}

async fn commit(lake: &LakeTarget, batch: &[Delivery]) -> Result<Duration, Fault> {
    let began = Instant::now();
    for outcome in lake.deliver(batch).await {
        if let Outcome::Refused(fault) | Outcome::Unavailable { fault, .. } = outcome {
            return Err(fault);
        }
    }
    Ok(began.elapsed())
}

/// Runs lake maintenance until nothing is left to compact, as a running hub does every minute.
pub(super) async fn run_maintenance(lake: &LakeTarget) -> Result<(), Fault> {
    while !lake.maintain().await.map_err(|error| error.fault())?.compacted.is_empty() {}
    Ok(())
}

/// Reopens the lake as an external reader would, and checks that it has `records` rows.
pub(super) async fn expect_rows(hub: &Hub, records: u64) -> Result<(), Fault> {
    let counts = lake::counts(&hub.config.lake_url(), &lake::access(|_| None)).await.map_err(|error| error.fault())?;
    let rows: u64 = counts.iter().map(|(_, rows)| rows).sum();
    if rows == records { Ok(()) } else { Err(Fault::new(NOT_READY, format!("the lake has {rows} rows for {records} records"))) }
}

fn payment(number: u64) -> Delivery {
    let key = format!("220105UD20170701{number:08}");
    let record =
        json!({ "payment_no": key, "payee_name": "张伟", "account_no": format!("6228650{number:012}"), "amount": "480.00" });
    let id = EventId::derive(&"fund-payment".into(), DATASET, &key, &ContentHash::of(&record), 1);
    let event = Event { subject: key, ..Event::new("fund-payment", id, DATASET, record) };
    Delivery::new(DeliveryId::derive(&event.occurrence, &"bench".into()), event)
}
