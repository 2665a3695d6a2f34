//! SIGKILL at random moments while records flow. The effects equal those of an undisturbed run, each exactly once.

use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{Province, Stub, assert_exactly_once, drain, hub, province::FileFeeder};
use crate::support::hub::{Backends, Books, HubFolder, total};

/// The default number of kills.
const KILLS: usize = 6;
/// Persons, and the minimum number of records, per kill.
const PERSONS: u64 = 120;
const RECORDS: i64 = 200;
/// Deliveries a second to the stub: slow enough that the flow outlasts the kills.
const RATE: u32 = 250;

#[tokio::test(flavor = "multi_thread")]
async fn random_kills_keep_effects_exactly_once_on_the_embedded_bus() {
    killed_at_random(Backends::Embedded).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn random_kills_keep_effects_exactly_once_on_servers() {
    killed_at_random(Backends::servers().await).await;
}

async fn killed_at_random(backends: Backends) {
    let wanted = number("CIVILHUB_KILLS").map_or(KILLS, |kills| usize::try_from(kills).unwrap());
    let size = wanted.max(KILLS);
    let province = Province::write(PERSONS * size as u64).await;
    let stub = Stub::start().await;
    let killed = hub(&province, "killed", backends, &stub, RATE);
    let started = Instant::now();
    let mut files = FileFeeder::new(&province);
    let kills = kill_often(&killed, &mut files, &stub, wanted).await;
    let disturbed = started.elapsed();
    killed.set_partners(&stub.url, 0);
    while files.left() > 0 {
        files.step(&killed, usize::MAX);
        drain(&killed).await;
    }
    drain(&killed).await;
    println!("{kills} kills in {disturbed:?}, drained after {:?}: {:?}", started.elapsed(), stub.seen());
    let books = assert_exactly_once(&killed, &stub).await;
    assert!(total(&books, "received") >= RECORDS * i64::try_from(size).unwrap(), "{books:#?}");

    let other = Stub::start().await;
    let undisturbed = hub(&province, "undisturbed", Backends::Embedded, &other, 0);
    undisturbed.copy_keys_from(&killed);
    FileFeeder::new(&province).all(&undisturbed);
    let started = Instant::now();
    drain(&undisturbed).await;
    println!("undisturbed: {:?}, {:?}", started.elapsed(), other.seen());
    let reference = assert_exactly_once(&undisturbed, &other).await;
    assert_eq!(stub.events(), other.events(), "the events differ from those of the undisturbed run");
    // The person index's own events depend on arrival order.
    let of_sources = |books: Books| books.into_iter().filter(|(system, _)| system != "person-index").collect::<Books>();
    assert_eq!(of_sources(books), of_sources(reference), "the reconciliation differs from that of the undisturbed run");
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

/// Starts and kills the hub repeatedly while files arrive. Returns the number of kills.
async fn kill_often(hub: &HubFolder, files: &mut FileFeeder, stub: &Stub, wanted: usize) -> usize {
    let seed = number("CIVILHUB_SEED").unwrap_or_else(rand::random);
    println!("CIVILHUB_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let portion = files.left() / wanted + 1;
    let (mut kills, mut ends) = (0, 0);
    while kills < wanted {
        // Keep the partner down for more starts than the attempt limit. No queued record may be mistaken for a poison message.
        stub.set_unavailable((wanted / 10..wanted * 6 / 10).contains(&kills));
        let mut child = hub.start(&["serve", "all", "--once"]);
        // One in five dies while it starts, the others in mid-flow.
        let life = if random.random_bool(0.2) { random.random_range(0..500) } else { random.random_range(500..3_500) };
        let half = Duration::from_millis(life / 2);
        tokio::time::sleep(half).await;
        files.step(hub, portion);
        tokio::time::sleep(half).await;
        match child.try_wait().unwrap() {
            None => {
                child.kill().await.unwrap();
                kills += 1;
            }
            Some(status) => {
                assert!(status.success(), "{status}: {}", hub.log_tail());
                ends += 1;
                assert!(files.left() > 0 && ends < 20, "the flow has ended after {kills} kills: {:?}", stub.seen());
            }
        }
    }
    kills
}
