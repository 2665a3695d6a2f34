//! `senior-allowance`: CSV in GB18030 with a trailer line.

use std::{
    fs,
    io::Write,
    os::unix::fs::symlink,
    process::Command,
    time::{Duration, Instant},
};

use encoding_rs::GB18030;
use formats::csv;
use md5::{Digest, Md5};
use model::china::money::MONEY;

use super::hub::{Hub, LIMIT, SETTLE};
use crate::support::eventually;

const SYSTEM: &str = "senior-allowance";
const HEADER: &str = "LNZH,XM,SFZH,CSRQ,HKDM,JTJE,YHKH,ZT";
/// A card gives a person and an entitlement.
const PER_ROW: i64 = 2;

fn gb(text: &str) -> Vec<u8> {
    GB18030.encode(text).0.into_owned()
}

/// A valid row. Each card number yields a distinct record.
fn row(card: u32) -> Vec<u8> {
    gb(&format!("LN{card:012},王建国,=\"220171197001010053\",19700101,220171001001,100.0,'6217990220171234560,正常"))
}

/// Builds a file with a header, the lines, and a trailer with `count` and the correct digest.
fn file(lines: &[Vec<u8>], count: usize) -> Vec<u8> {
    let mut bytes = gb(&format!("{HEADER}\r\n"));
    for line in lines {
        bytes.extend_from_slice(line);
        bytes.extend_from_slice(b"\r\n");
    }
    let digest = hex::encode(Md5::digest(&bytes));
    bytes.extend_from_slice(format!("EOF,{count},{digest}\r\n").as_bytes());
    bytes
}

fn with_field(card: u32, at: usize, value: &[u8]) -> Vec<u8> {
    let row = row(card);
    let mut fields: Vec<&[u8]> = row.split(|byte| *byte == b',').collect();
    fields[at] = value;
    fields.join(&b',')
}

pub async fn all(hub: &mut Hub) {
    create_ignored_entries(hub);
    half_written(hub).await;
    rows(hub).await;
    files(hub).await;
    // Symlinks, pipes and hidden files are left in place and unread.
    for name in ["GL_full_link.csv", "GL_full_pipe.csv", "..GL_full.csv"] {
        assert!(fs::symlink_metadata(hub.inbox(SYSTEM).join(name)).is_ok(), "{name}");
    }
}

/// Creates inbox entries that the hub must never open.
fn create_ignored_entries(hub: &Hub) {
    let inbox = hub.inbox(SYSTEM);
    fs::write(hub.path("secret.csv"), file(&[row(900)], 1)).unwrap();
    symlink(hub.path("secret.csv"), inbox.join("GL_full_link.csv")).unwrap();
    symlink("/dev/zero", inbox.join("GL_full_zero.csv")).unwrap();
    assert!(Command::new("mkfifo").arg(inbox.join("GL_full_pipe.csv")).status().unwrap().success());
    fs::create_dir(inbox.join("GL_full_folder.csv")).unwrap();
    fs::write(inbox.join("..GL_full.csv"), file(&[row(901)], 1)).unwrap();
    fs::write(inbox.join("GL_full_writing.csv.tmp"), b"half").unwrap();
}

/// A sender that writes under the final name, with pauses shorter than the settling time.
async fn half_written(hub: &mut Hub) {
    let whole = file(&[row(1), row(2)], 2);
    let (mut before, mut stalled) = (Instant::now(), false);
    let mut growing = fs::File::create(hub.inbox(SYSTEM).join("GL_full_slow.csv")).unwrap();
    // The write takes longer than one poll interval, with pauses far below the settling time.
    for part in whole.chunks(whole.len() / 100) {
        let began = Instant::now();
        growing.write_all(part).unwrap();
        stalled |= before.elapsed() >= SETTLE;
        before = began;
        tokio::time::sleep(Duration::from_millis(15)).await;
    }
    drop(growing);
    if stalled {
        // The machine stalled the sender, so the hub may correctly have rejected half a file. Send it again.
        hub.hand_in(SYSTEM, "GL_full_slow.csv", &whole);
        eventually(LIMIT, "the whole file is read", async || hub.delivered(SYSTEM).await == 2 * PER_ROW).await;
    } else {
        hub.wait_for_outcome(SYSTEM, "GL_full_slow.csv", &[], 2 * PER_ROW).await;
    }
}

async fn rows(hub: &mut Hub) {
    let huge = vec![b'x'; 50 << 20];
    let nested = "[".repeat(100_000).into_bytes();
    let lines = vec![
        row(10),
        with_field(11, 1, b"\xff\xff\x80"),
        with_field(12, 1, b"A\0B"),
        with_field(13, 1, &nested),
        with_field(14, 5, b"9007199254740993.00"),
        with_field(15, 5, b"1e400"),
        b"a,b,c".to_vec(),
        with_field(17, 7, b"\"never closed"),
        with_field(18, 1, &huge),
        row(19),
    ];
    let expected = [
        (formats::ENCODING, Some(3), None),
        (formats::NUL, Some(4), None),
        (formats::ROW_TOO_LONG, Some(5), None),
        (MONEY, Some(6), Some("JTJE")),
        (MONEY, Some(7), Some("JTJE")),
        (csv::FIELD_COUNT, Some(8), None),
        (csv::QUOTE, Some(9), None),
        (formats::ROW_TOO_LONG, Some(10), None),
    ];
    hub.submit_and_expect(SYSTEM, "GL_full_rows.csv", &file(&lines, lines.len()), &expected, 2 * PER_ROW).await;

    let mut empty = vec![row(20)];
    empty.extend(std::iter::repeat_n(Vec::new(), 10_000_000));
    empty.push(row(21));
    hub.submit_and_expect(SYSTEM, "GL_full_empty.csv", &file(&empty, 2), &[], 2 * PER_ROW).await;
    hub.submit_and_expect(SYSTEM, "GL_full..csv", &file(&[row(22)], 1), &[], PER_ROW).await;
    let exact = with_field(23, 5, b"9007199254.99");
    hub.submit_and_expect(SYSTEM, "GL_full_exact.csv", &file(&[exact], 1), &[], PER_ROW).await;
}

async fn files(hub: &mut Hub) {
    let whole = file(&[row(30), row(31)], 2);
    let utf8 = String::from_utf8(GB18030.decode(&whole).0.into_owned().into_bytes()).unwrap();
    let utf8 = {
        let (body, _) = utf8.rsplit_once("EOF").unwrap();
        format!("{body}EOF,2,{}\r\n", hex::encode(Md5::digest(body))).into_bytes()
    };
    let twice = [gb(&format!("{HEADER},XM\r\n")), b"x\r\n".to_vec()].concat();
    let cases: [(&str, Vec<u8>, super::hub::Expected); 8] = [
        ("GL_full_utf8.csv", utf8, (formats::ENCODING, Some(2), None)),
        ("GL_full_cut.csv", whole[..whole.len() / 2].to_vec(), (csv::TRAILER, None, None)),
        ("GL_full_count.csv", file(&[row(32)], 7), (csv::TRAILER, Some(3), None)),
        ("GL_full_digest.csv", [whole.clone(), row(33)].concat(), (csv::TRAILER, None, None)),
        ("GL_full_twice.csv", twice, (csv::COLUMNS, Some(1), Some("9"))),
        ("GL_full_nothing.csv", Vec::new(), (formats::EMPTY, None, None)),
        ("GL_full_zeros.csv", vec![0; 10 << 20], (formats::NUL, Some(1), None)),
        ("GL_full_nulls.csv", b"\0\0\0\r\n".repeat(1000), (formats::NUL, Some(1), None)),
    ];
    for (name, bytes, expected) in cases {
        hub.submit_and_expect(SYSTEM, name, &bytes, &[expected], 0).await;
        hub.wait_for_quarantine(SYSTEM, name).await;
        assert!(hub.inbox(SYSTEM).join(".quarantine").join(format!("{name}.fault.json")).is_file(), "{name}");
    }
    // Files that are rejected as a whole are logged.
    let log = fs::read_to_string(hub.path("hub.log")).unwrap();
    assert!(log.lines().any(|line| line.contains("a file was rejected") && line.contains(&formats::ENCODING.to_string())));
    // A rejected file that is moved back by hand is rejected again but counted once.
    let name = "GL_full_count.csv";
    fs::rename(hub.inbox(SYSTEM).join(".quarantine").join(name), hub.inbox(SYSTEM).join(name)).unwrap();
    hub.submit_and_expect(SYSTEM, "GL_full_good.csv", &file(&[row(40)], 1), &[], PER_ROW).await;
    hub.wait_for_quarantine(SYSTEM, name).await;
    assert_eq!(hub.dead_letters(SYSTEM).await.iter().filter(|letter| letter["faults"][0]["file"] == name).count(), 1);
    // An ID number in a file name is masked.
    hub.hand_in(SYSTEM, "GL_full_220171197001010053.csv", b"x");
    let delivered = hub.delivered(SYSTEM).await;
    hub.wait_for_outcome(SYSTEM, "GL_full_***.csv", &[(csv::COLUMNS, Some(1), Some("LNZH"))], delivered).await;
}
