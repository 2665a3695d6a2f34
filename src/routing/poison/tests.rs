use bytes::Bytes;
use std::time::{Duration, Instant};

use super::{probe::ProbeCommand, *};
use bus::Tag;

/// A child that reads lines and does `on_line` with each in `$line`; the text `boom` is `626f6f6d` in hex.
fn child(start: &str, on_line: &str) -> ProbeCommand {
    let script = format!("{start}; while read line; do {on_line}; echo survived; done");
    ProbeCommand { program: "/bin/sh".into(), arguments: vec!["-c".into(), script], limit: Duration::from_millis(800) }
}

const DIES: &str = "case $line in 626f6f6d) kill -9 $$;; esac";

async fn fatal(child: &ProbeCommand, bodies: &[&str]) -> Vec<usize> {
    let bodies: Vec<&[u8]> = bodies.iter().map(|body| body.as_bytes()).collect();
    child.try_all(&bodies).await
}

#[tokio::test]
async fn a_child_that_dies_convicts_the_record_it_was_given() {
    let child = child("echo ready", DIES);
    for (bodies, expected) in [
        (&["boom"][..], &[0_usize][..]),
        (&["a", "b", "c"], &[]),
        (&["a", "boom", "c"], &[1]),
        (&["boom", "boom", "a", "boom"], &[0, 1, 3]),
        (&[], &[]),
    ] {
        assert_eq!(fatal(&child, bodies).await, expected, "{bodies:?}");
    }
}

#[tokio::test]
async fn a_child_that_is_killed_once_convicts_nobody() {
    let dir = tempfile::tempdir().unwrap();
    let once = format!("if mkdir '{}/killed'; then kill -9 $$; fi; {DIES}", dir.path().display());
    assert_eq!(fatal(&child("echo ready", &once), &["a", "boom", "c"]).await, [1]);
}

#[tokio::test]
async fn a_child_that_hangs_or_does_not_read_convicts_in_time() {
    let started = Instant::now();
    let hangs = child("echo ready", "case $line in 626f6f6d) sleep 60;; esac");
    assert_eq!(fatal(&hangs, &["a", "boom", "b"]).await, [1]);
    let large = "x".repeat(1 << 20);
    let deaf = ProbeCommand { arguments: vec!["-c".into(), "echo ready; sleep 60".into()], ..hangs };
    assert_eq!(fatal(&deaf, &[&large]).await, [0]);
    assert!(started.elapsed() < Duration::from_secs(10));
}

#[tokio::test]
async fn a_child_that_does_not_start_convicts_nobody() {
    for child in [
        child("exit 1", ""),
        child("echo running 0 tests", DIES),
        ProbeCommand { program: "/no/such/program".into(), arguments: Vec::new(), limit: Duration::from_secs(1) },
    ] {
        assert_eq!(fatal(&child, &["boom"]).await, [0_usize; 0]);
    }
}

fn received(id: &str, redelivered: bool, body: &str) -> Received {
    Received { tag: Tag(0), id: id.into(), body: Bytes::copy_from_slice(body.as_bytes()), redelivered }
}

async fn store() -> (Store, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::scratch(dir.path()).await.unwrap();
    (store, dir)
}

async fn watch(store: &Store, stage: &'static str, child: Option<&ProbeCommand>) -> PoisonTracker {
    PoisonTracker::open(store, stage, child).await.unwrap()
}

/// Tries a batch and handles it; gives the places of the culprits.
async fn handled(watch: &mut PoisonTracker, batch: &[Received]) -> Vec<usize> {
    let trial = BatchTriage::of(watch, batch).await.unwrap();
    trial.clear_attempts(batch, &(0..batch.len())).await.unwrap();
    culprits(&trial, batch.len())
}

fn culprits(trial: &BatchTriage<'_>, length: usize) -> Vec<usize> {
    (0..length).filter(|index| trial.culprit(*index).is_some_and(|fault| fault.code == CRASHES)).collect()
}

#[tokio::test]
async fn only_what_comes_again_is_counted_and_the_third_attempt_is_suspect() {
    let (store, _dir) = store().await;
    let mut route = watch(&store, "route", None).await;
    let batch = [received("new", false, ""), received("again", true, ""), received("again", true, "")];
    assert_eq!(route.suspects(&batch).await.unwrap(), [], "second attempt");
    assert_eq!(route.suspects(&batch).await.unwrap(), [(1, 3), (2, 3)], "the same message twice in a batch is one attempt");
    assert_eq!(watch(&store, "deliver", None).await.suspects(&batch).await.unwrap(), [], "stages count for themselves");
    handled(&mut route, &batch).await;
    assert_eq!(route.suspects(&batch).await.unwrap(), []);
    let fresh = [received("new", false, "")];
    for _ in 0..5 {
        assert_eq!(route.suspects(&fresh).await.unwrap(), []);
    }
    assert!(store.read("SELECT message_id FROM attempt WHERE message_id = 'new'", &[]).await.unwrap().is_empty());
}

#[tokio::test]
async fn of_the_suspects_the_fatal_is_convicted_and_its_neighbours_go_on() {
    let (store, _dir) = store().await;
    let batch = [received("a", true, "a"), received("b", true, "boom"), received("c", true, "c"), received("d", false, "boom")];
    let child = child("echo ready", DIES);
    let mut watch = watch(&store, "route", Some(&child)).await;
    assert_eq!(
        culprits(&BatchTriage::of(&mut watch, &batch).await.unwrap(), 4),
        [0_usize; 0],
        "the second attempt is not tried yet"
    );
    assert_eq!(culprits(&BatchTriage::of(&mut watch, &batch).await.unwrap(), 4), [1]);
}

#[tokio::test]
async fn a_convicted_record_that_is_sent_anew_kills_nobody() {
    let (store, _dir) = store().await;
    let deadly = child("echo ready", DIES);
    let mut first = watch(&store, "route", Some(&deadly)).await;
    let old = received("a", true, "boom");
    BatchTriage::of(&mut first, std::slice::from_ref(&old)).await.unwrap();
    // The store fails again and again after the conviction, so that nothing is settled.
    for attempt in 3..=14 {
        let trial = BatchTriage::of(&mut first, std::slice::from_ref(&old)).await.unwrap();
        assert_eq!(culprits(&trial, 1), [0], "attempt {attempt}");
    }
    // The adapter has sent it again after the death: both copies are in hand at once.
    assert_eq!(handled(&mut first, &[received("a", false, "boom"), old, received("b", false, "b")]).await, [0, 1]);
    let anew = [received("b", false, "b"), received("a", false, "boom")];
    assert_eq!(handled(&mut first, &anew).await, [1]);
    assert_eq!(handled(&mut watch(&store, "route", Some(&deadly)).await, &anew).await, [1], "after another start");

    let mended = child("echo ready", "");
    assert_eq!(handled(&mut watch(&store, "route", Some(&mended)).await, &anew).await, [0_usize; 0]);
    assert!(store.read("SELECT message_id FROM attempt", &[]).await.unwrap().is_empty(), "nothing is left of it");
}

#[tokio::test]
async fn without_a_child_only_a_message_that_was_alone_too_often_is_convicted() {
    let (store, _dir) = store().await;
    let batch = [received("a", true, "boom")];
    let mut watch = watch(&store, "route", None).await;
    for _ in 0..11 {
        watch.suspects(&batch).await.unwrap();
    }
    for death in 0..=MAX_ISOLATED_CRASHES {
        let mut trial = BatchTriage::of(&mut watch, &batch).await.unwrap();
        assert_eq!(trial.parts(1), vec![Range { start: 0, end: 1 }]);
        trial.begin_part(&batch, &(0..1)).await.unwrap();
        assert_eq!(trial.culprit(0).is_some(), death == MAX_ISOLATED_CRASHES, "after {death} deaths");
    }
}

#[tokio::test]
async fn a_store_that_is_away_full_or_incomplete_convicts_nobody_and_a_statement_that_always_fails_does() {
    let (store, _dir) = store().await;
    let why = String::new;
    let lacking = store.read("SELECT 1 FROM not_there", &[]).await.err().unwrap();
    for (id, error, convicts) in [
        ("away", Error::Unreachable(why()), false),
        ("full", Error::NoRoom(why()), false),
        ("lacking", lacking, false),
        ("pooled", Error::Unfit(Box::new(db::ServerMisconfiguration::Pooler.fault())), false),
        ("refused", Error::Failed(why()), true),
    ] {
        let batch = [received(id, true, "")];
        for attempt in 2..=12 + 2 * MAX_ISOLATED_CRASHES {
            // The consumer, or the process, begins anew each time.
            let mut watch = watch(&store, "route", None).await;
            let mut trial = BatchTriage::of(&mut watch, &batch).await.unwrap();
            trial.begin_part(&batch, &(0..1)).await.unwrap();
            assert_eq!(trial.culprit(0).is_some(), convicts && attempt >= 12 + MAX_ISOLATED_CRASHES, "{id}, attempt {attempt}");
            // Once it is convicted, a full disk does not set it free.
            let full = Error::NoRoom(why());
            trial.failed(&batch, &(0..1), if attempt > 12 + MAX_ISOLATED_CRASHES && convicts { &full } else { &error }).await;
        }
    }
}

/// Between two restarts of a change of keys, a router parked the records of persons whom another had sealed with the new ones.
#[tokio::test]
async fn what_cannot_be_opened_convicts_only_when_no_keys_are_being_changed() {
    let (store, _dir) = store().await;
    let errors = [Error::Unfit(Box::new(Fault::new(WRONG_KEY, "shut"))), db::sealed::decryption_error()];
    // What is heard of two processes, one after the other.
    for (turn, (keys, started_at, ended, convicts)) in [
        ("old", 1, false, true),
        ("new", 2, false, false),
        // What it has sealed stays.
        ("new", 2, true, false),
        ("old", 1, true, true),
    ]
    .into_iter()
    .enumerate()
    {
        let plans = [(process::KEYS.to_owned(), keys.to_owned())].into();
        let heard = process::Process { id: keys.to_owned(), plans, started_at, ended, ..process::Process::default() };
        let mut tx = store.begin().await.unwrap();
        process::write_heartbeat(&mut tx, &heard).await.unwrap();
        tx.commit().await.unwrap();
        let batch = [received(&format!("m{turn}"), true, "")];
        let (mut watch, mut convicted) = (watch(&store, "route", None).await, false);
        // Long enough for either error to convict by itself.
        for error in errors.iter().cycle().take(12 + 2 * MAX_ISOLATED_CRASHES as usize) {
            let mut trial = BatchTriage::of(&mut watch, &batch).await.unwrap();
            trial.begin_part(&batch, &(0..1)).await.unwrap();
            convicted |= trial.culprit(0).is_some();
            trial.failed(&batch, &(0..1), error).await;
        }
        assert_eq!(convicted, convicts, "turn {turn}");
    }
}

#[tokio::test]
async fn parts_get_smaller_with_the_attempts() {
    let (store, _dir) = store().await;
    let mut watch = watch(&store, "route", None).await;
    for (attempts, length, expected) in [
        (&[][..], 0, &[][..]),
        (&[3; 500], 500, &[Range { start: 0, end: 500 }]),
        (&[6; 130], 130, &[0..64, 64..129, 129..130]),
        (&[0, 0, 12, 12, 0], 5, &[0..2, 2..3, 3..5]),
        (&[9; 10], 12, &[0..8, 8..12]),
    ] {
        let suspects = attempts.iter().copied().enumerate().filter(|(_, attempts)| *attempts >= PROBE_FROM_ATTEMPT).collect();
        let trial = BatchTriage { watch: &mut watch, culprits: FxHashMap::default(), suspects };
        assert_eq!(trial.parts(length), expected);
    }
}

/// After forty kills each of some thousand waiting messages had a transaction and a commit of the lake of its own.
#[tokio::test]
async fn what_comes_through_lets_the_parts_grow_and_a_culprit_still_ends_up_alone() {
    let (store, _dir) = store().await;
    let mut watch = watch(&store, "deliver", None).await;
    let mut parts = |length: usize| {
        let suspects = (0..length).map(|index| (index, 40)).collect();
        BatchTriage { watch: &mut watch, culprits: FxHashMap::default(), suspects }.parts(length)
    };
    assert_eq!(parts(4_095).iter().map(Range::len).collect::<Vec<_>>(), (0..12).map(|power| 1 << power).collect::<Vec<usize>>());
    for mut before in [1, 2, 100, 2_046, 4_094, 4_095] {
        let mut deaths = 0;
        // The parts in front of the deadly one are settled, and the rest comes again.
        while before > 0 {
            before -= parts(4_096).iter().find(|part| part.contains(&before)).unwrap().start;
            deaths += 1;
        }
        assert!(deaths <= 12, "{deaths}");
    }
}
