use bytes::Bytes;
use std::time::{Duration, Instant};

use super::{probe::ProbeCommand, *};
use bus::Tag;

/// Builds a child that runs `on_line` for each input line, given in `$line`. The text `boom` is `626f6f6d` in hex.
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
async fn child_crash_blames_the_record_that_it_was_given() {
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
async fn child_killed_only_once_blames_no_record() {
    let dir = tempfile::tempdir().unwrap();
    let once = format!("if mkdir '{}/killed'; then kill -9 $$; fi; {DIES}", dir.path().display());
    assert_eq!(fatal(&child("echo ready", &once), &["a", "boom", "c"]).await, [1]);
}

#[tokio::test]
async fn child_that_hangs_or_does_not_read_times_out() {
    let started = Instant::now();
    let hangs = child("echo ready", "case $line in 626f6f6d) sleep 60;; esac");
    assert_eq!(fatal(&hangs, &["a", "boom", "b"]).await, [1]);
    let large = "x".repeat(1 << 20);
    let not_reading = ProbeCommand { arguments: vec!["-c".into(), "echo ready; sleep 60".into()], ..hangs };
    assert_eq!(fatal(&not_reading, &[&large]).await, [0]);
    assert!(started.elapsed() < Duration::from_secs(10));
}

#[tokio::test]
async fn child_that_does_not_start_blames_no_record() {
    for child in [
        child("exit 1", ""),
        child("echo running 0 tests", DIES),
        ProbeCommand { program: "/no/such/program".into(), arguments: Vec::new(), limit: Duration::from_secs(1) },
    ] {
        assert_eq!(fatal(&child, &["boom"]).await, [0_usize; 0]);
    }
}

fn received(id: &str, redelivered: bool, body: &str) -> Received {
    Received { tag: Tag(0), id: id.into(), body: Bytes::copy_from_slice(body.as_bytes()), redelivered, user: None }
}

async fn store() -> (Store, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::scratch(dir.path()).await.unwrap();
    (store, dir)
}

async fn open_tracker(store: &Store, stage: &'static str, child: Option<&ProbeCommand>) -> PoisonTracker {
    PoisonTracker::open(store, stage, child).await.unwrap()
}

/// Triages and handles a batch, and returns the indexes of the poison messages.
async fn handled(tracker: &mut PoisonTracker, batch: &[Received]) -> Vec<usize> {
    let triage = BatchTriage::of(tracker, batch).await.unwrap();
    triage.clear_attempts(batch, &(0..batch.len())).await.unwrap();
    poison_indexes(&triage, batch.len())
}

fn poison_indexes(triage: &BatchTriage<'_>, length: usize) -> Vec<usize> {
    (0..length).filter(|index| triage.poison_fault(*index).is_some_and(|fault| fault.code == CRASHES)).collect()
}

#[tokio::test]
async fn counts_only_redeliveries_and_suspects_the_third_attempt() {
    let (store, _dir) = store().await;
    let mut route = open_tracker(&store, "route", None).await;
    let batch = [received("new", false, ""), received("again", true, ""), received("again", true, "")];
    assert_eq!(route.suspects(&batch).await.unwrap(), [], "second attempt");
    assert_eq!(route.suspects(&batch).await.unwrap(), [(1, 3), (2, 3)], "the same message twice in a batch is one attempt");
    assert_eq!(open_tracker(&store, "deliver", None).await.suspects(&batch).await.unwrap(), [], "each stage has its own count");
    handled(&mut route, &batch).await;
    assert_eq!(route.suspects(&batch).await.unwrap(), []);
    let fresh = [received("new", false, "")];
    for _ in 0..5 {
        assert_eq!(route.suspects(&fresh).await.unwrap(), []);
    }
    assert!(store.read("SELECT message_id FROM attempt WHERE message_id = 'new'", &[]).await.unwrap().is_empty());
}

#[tokio::test]
async fn only_the_crashing_suspect_is_marked_as_poison() {
    let (store, _dir) = store().await;
    let batch = [received("a", true, "a"), received("b", true, "boom"), received("c", true, "c"), received("d", false, "boom")];
    let child = child("echo ready", DIES);
    let mut tracker = open_tracker(&store, "route", Some(&child)).await;
    assert_eq!(
        poison_indexes(&BatchTriage::of(&mut tracker, &batch).await.unwrap(), 4),
        [0_usize; 0],
        "the second attempt is not probed yet"
    );
    assert_eq!(poison_indexes(&BatchTriage::of(&mut tracker, &batch).await.unwrap(), 4), [1]);
}

#[tokio::test]
async fn known_poison_message_is_probed_when_it_is_sent_again() {
    let (store, _dir) = store().await;
    let crashing = child("echo ready", DIES);
    let mut first = open_tracker(&store, "route", Some(&crashing)).await;
    let old = received("a", true, "boom");
    BatchTriage::of(&mut first, std::slice::from_ref(&old)).await.unwrap();
    // The database keeps failing after the message is marked, so nothing is settled.
    for attempt in 3..=14 {
        let triage = BatchTriage::of(&mut first, std::slice::from_ref(&old)).await.unwrap();
        assert_eq!(poison_indexes(&triage, 1), [0], "attempt {attempt}");
    }
    // The adapter resent it after the crash, so both copies are in one batch.
    assert_eq!(handled(&mut first, &[received("a", false, "boom"), old, received("b", false, "b")]).await, [0, 1]);
    let resent = [received("b", false, "b"), received("a", false, "boom")];
    assert_eq!(handled(&mut first, &resent).await, [1]);
    assert_eq!(handled(&mut open_tracker(&store, "route", Some(&crashing)).await, &resent).await, [1], "after another start");

    let fixed = child("echo ready", "");
    assert_eq!(handled(&mut open_tracker(&store, "route", Some(&fixed)).await, &resent).await, [0_usize; 0]);
    assert!(store.read("SELECT message_id FROM attempt", &[]).await.unwrap().is_empty(), "no attempt rows may remain");
}

/// The kills have used up the attempts at which the whole batch is probed.
#[tokio::test]
async fn after_external_kills_only_a_message_that_crashes_the_child_is_poison() {
    let (store, _dir) = store().await;
    let child = ProbeCommand { limit: Duration::from_secs(60), ..child("echo ready", DIES) };
    for (body, is_poison) in [("good", false), ("boom", true)] {
        let batch = [received(body, true, body)];
        for kill in 0..12 + 2 * MAX_ISOLATED_FAILURES {
            // The process starts the part and never reports a result.
            let mut tracker = open_tracker(&store, "route", None).await;
            let mut triage = BatchTriage::of(&mut tracker, &batch).await.unwrap();
            triage.begin_part(&batch, &(0..1)).await.unwrap();
            assert!(triage.poison_fault(0).is_none(), "{body} after {kill} kills");
        }
        let mut tracker = open_tracker(&store, "route", Some(&child)).await;
        let mut triage = BatchTriage::of(&mut tracker, &batch).await.unwrap();
        triage.begin_part(&batch, &(0..1)).await.unwrap();
        assert_eq!(triage.poison_fault(0).is_some(), is_poison, "{body}");
    }
}

#[tokio::test]
async fn only_a_failing_statement_counts_against_a_message() {
    let (store, _dir) = store().await;
    let reason = String::new;
    let lacking = store.read("SELECT 1 FROM not_there", &[]).await.err().unwrap();
    for (id, error, is_poison) in [
        ("away", Error::Unreachable(reason()), false),
        ("full", Error::NoRoom(reason()), false),
        ("lacking", lacking, false),
        ("pooled", Error::Incompatible(Box::new(db::ServerMisconfiguration::Pooler.fault())), false),
        ("refused", Error::Failed(reason()), true),
    ] {
        let batch = [received(id, true, "")];
        for attempt in 2..=12 + 2 * MAX_ISOLATED_FAILURES {
            // The consumer or the process restarts each time.
            let mut tracker = open_tracker(&store, "route", None).await;
            let mut triage = BatchTriage::of(&mut tracker, &batch).await.unwrap();
            triage.begin_part(&batch, &(0..1)).await.unwrap();
            assert_eq!(
                triage.poison_fault(0).is_some(),
                is_poison && attempt >= 12 + MAX_ISOLATED_FAILURES,
                "{id}, attempt {attempt}"
            );
            // Once it is marked as poison, a full disk does not clear the mark.
            let full = Error::NoRoom(reason());
            triage.failed(&batch, &(0..1), if attempt > 12 + MAX_ISOLATED_FAILURES && is_poison { &full } else { &error }).await;
        }
    }
}

/// During a key rotation, a router must not park records whose persons another router encrypted with the new keys.
#[tokio::test]
async fn decryption_errors_count_only_outside_a_key_rotation() {
    let (store, _dir) = store().await;
    let errors = [Error::Incompatible(Box::new(Fault::new(WRONG_KEY, "shut"))), db::sealed::decryption_error()];
    // The heartbeats of two processes, in order.
    for (turn, (keys, started_at, ended, expected)) in [
        ("old", 1, false, true),
        ("new", 2, false, false),
        // The data that it encrypted remains.
        ("new", 2, true, false),
        ("old", 1, true, true),
    ]
    .into_iter()
    .enumerate()
    {
        let plans = [(process::KEYS.to_owned(), keys.to_owned())].into();
        let heartbeat = process::Process { id: keys.to_owned(), plans, started_at, ended, ..process::Process::default() };
        let mut tx = store.begin().await.unwrap();
        process::write_heartbeat(&mut tx, &heartbeat).await.unwrap();
        tx.commit().await.unwrap();
        let batch = [received(&format!("m{turn}"), true, "")];
        let (mut tracker, mut is_poison) = (open_tracker(&store, "route", None).await, false);
        // Enough attempts for either error to mark the message on its own.
        for error in errors.iter().cycle().take(12 + 2 * MAX_ISOLATED_FAILURES as usize) {
            let mut triage = BatchTriage::of(&mut tracker, &batch).await.unwrap();
            triage.begin_part(&batch, &(0..1)).await.unwrap();
            is_poison |= triage.poison_fault(0).is_some();
            triage.failed(&batch, &(0..1), error).await;
        }
        assert_eq!(is_poison, expected, "turn {turn}");
    }
}

#[tokio::test]
async fn parts_shrink_as_attempts_grow() {
    let (store, _dir) = store().await;
    let mut tracker = open_tracker(&store, "route", None).await;
    for (attempts, length, expected) in [
        (&[][..], 0, &[][..]),
        (&[3; 500], 500, &[Range { start: 0, end: 500 }]),
        (&[6; 130], 130, &[0..64, 64..129, 129..130]),
        (&[0, 0, 12, 12, 0], 5, &[0..2, 2..3, 3..5]),
        (&[9; 10], 12, &[0..8, 8..12]),
    ] {
        let suspects = attempts.iter().copied().enumerate().filter(|(_, attempts)| *attempts >= PROBE_FROM_ATTEMPT).collect();
        let triage = BatchTriage { tracker: &mut tracker, poison: FxHashMap::default(), suspects };
        assert_eq!(triage.parts(length), expected);
    }
}

/// After many external kills, thousands of waiting messages must not each need their own transaction.
#[tokio::test]
async fn parts_grow_after_successes_and_still_isolate_the_poison_message() {
    let (store, _dir) = store().await;
    let mut tracker = open_tracker(&store, "deliver", None).await;
    let mut parts = |length: usize| {
        let suspects = (0..length).map(|index| (index, 40)).collect();
        BatchTriage { tracker: &mut tracker, poison: FxHashMap::default(), suspects }.parts(length)
    };
    assert_eq!(parts(4_095).iter().map(Range::len).collect::<Vec<_>>(), (0..12).map(|power| 1 << power).collect::<Vec<usize>>());
    for mut before in [1, 2, 100, 2_046, 4_094, 4_095] {
        let mut crashes = 0;
        // The parts before the crashing one are settled, and the rest is redelivered.
        while before > 0 {
            before -= parts(4_096).iter().find(|part| part.contains(&before)).unwrap().start;
            crashes += 1;
        }
        assert!(crashes <= 12, "{crashes}");
    }
}
