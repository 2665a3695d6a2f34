use super::*;

const HOUR: i64 = 3_600_000;
/// Noon on 1 December 2026 in China.
const NOON: i64 = 1_796_097_600_000;

fn file(date: u32, series: &str, number: u32) -> Rank {
    Rank::of_file(FileName { date, list: "cards", is_delta: false, series, number })
}

/// A version that is dated `time` hours after noon and was read `read` hours after noon.
fn version(time: i64, read: i64, cause: Cause, rank: Rank) -> Version {
    let provenance = Provenance { position: (NOON + read * HOUR) * 1_000_000, rank, cause, ..Provenance::default() };
    Version { source_time: NOON + time * HOUR, provenance }
}

/// Asserts that `winner` wins in both orders of arrival.
#[track_caller]
fn assert_wins(winner: Version, loser: Version) {
    let now = NOON + 1000 * HOUR;
    let replaces =
        |new: &Version, old: &Version| if new.is_read_after(old) { new.supersedes(old, now) } else { !old.supersedes(new, now) };
    assert!(replaces(&winner, &loser) && !replaces(&loser, &winner));
}

#[test]
fn source_time_decides_and_read_order_breaks_ties() {
    let source = |time, read| version(time, read, Cause::Source, Rank::default());
    assert_wins(source(-1, 0), source(-2, 1));
    assert_wins(source(-1, 1), source(-1, 0));
}

#[test]
fn file_names_come_before_the_order_of_arrival() {
    let (first, second) = (file(20_261_201, "c", 1), file(20_261_201, "c", 2));
    assert_wins(version(-12, 0, Cause::Source, second), version(-12, 1, Cause::Source, first));
    assert_wins(version(24, 24, Cause::Clock, file(20_261_202, "c", 0)), version(48, 48, Cause::Clock, first));
    let other_sender = file(20_261_201, "d", 1);
    assert_wins(version(-12, 1, Cause::Source, other_sender), version(-12, 0, Cause::Source, second));
}

#[test]
fn a_month_is_not_ordered_against_its_days() {
    let month = file(20_261_200, "c", 0);
    assert_eq!(month.order(file(20_261_215, "c", 0)), None);
    assert_eq!(month.order(file(20_261_130, "c", 0)), Some(Ordering::Greater));
    assert_eq!(month.unless_contradicted_by("2026-12-31T23:00:00+08:00"), month);
    assert_eq!(month.unless_contradicted_by("2027-01-01T00:00:00+08:00").date(), None);
}

#[test]
fn a_recent_change_replaces_a_future_dated_version() {
    let source = |time, read| version(time, read, Cause::Source, Rank::default());
    assert_wins(source(2, 30), source(24, 0));
    assert_wins(source(24, 0), source(-100, 1));
    assert_wins(source(25, 0), source(24, 1));
    assert_wins(version(24, 0, Cause::Response, Rank::default()), source(2, 30));
}

#[test]
fn only_a_later_list_restores_a_missing_row_with_its_old_time() {
    let absent = version(0, 0, Cause::Absent, file(20_261_201, "c", 0));
    assert_wins(version(-999, 1, Cause::Snapshot, file(20_261_201, "c", 0)), absent);
    assert_wins(absent, version(-999, 1, Cause::Snapshot, file(20_261_130, "c", 0)));
    assert_wins(absent, version(-999, 1, Cause::Source, Rank::default()));
}

#[test]
fn provenance_survives_serialization() {
    let provenance = version(0, 0, Cause::Absent, file(20_261_201, "c", 239_999)).provenance;
    for provenance in [provenance, Provenance { replaces_until: Some(-5), redeliver: true, ..provenance }] {
        assert_eq!(Provenance::try_from(String::from(provenance)), Ok(provenance));
    }
    assert!(Provenance::try_from("1.2".to_owned()).is_err());
}
