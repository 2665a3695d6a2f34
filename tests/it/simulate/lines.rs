//! Line-based files. Senior allowances, fund payments and disaster reports are valid except for the planted faults.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use md5::{Digest, Md5};
use serde_json::Value;
use simulate::Summary;

use super::{export, faults, files};

pub(super) fn senior_allowance_trailers_are_valid_except_the_planted_ones(dir: &Path, summary: &Summary) {
    let planted = faults(dir, "senior-allowance");
    let wrong: BTreeSet<&str> =
        planted.iter().filter(|fault| fault["kind"] == "wrong_trailer").map(|fault| fault["file"].as_str()).collect();
    let (mut rows, mut rare, mut formula_quoted) = (0, 0, 0);
    for (path, bytes) in files(&dir.join("senior-allowance")) {
        let name = path.to_str().unwrap();
        let cut = bytes.windows(6).rposition(|window| window == b"\r\nEOF,").unwrap() + 2;
        let trailer = String::from_utf8(bytes[cut..].to_vec()).unwrap();
        let (text, _, bad) = encoding_rs::GB18030.decode(&bytes[..cut]);
        assert!(!bad);
        let lines: Vec<&str> = text.split("\r\n").filter(|line| !line.is_empty()).collect();
        let expected = format!("EOF,{},{}\r\n", lines.len() - 1, hex::encode(Md5::digest(&bytes[..cut])));
        assert_eq!(trailer != expected, wrong.contains(name), "{name}");
        let (delimiter, width) = if name.starts_with("GL_full") { (',', 8) } else { ('\t', 9) };
        assert_eq!(lines[0].split(delimiter).count(), width);
        for line in &lines[1..] {
            rows += 1;
            assert_eq!(line.split(delimiter).count(), width);
            rare += u64::from(line.contains(['𠮷', '㼆', '䶮', '𤞤']));
            formula_quoted += u64::from(line.contains("=\"22"));
        }
        for fault in planted.iter().filter(|fault| fault["file"] == name && !fault["row"].is_empty()) {
            let line = lines[fault["row"].parse::<usize>().unwrap() - 1];
            assert!(line.starts_with(&fault["key"]), "{name}");
            assert!(fault["kind"] != "impossible_date" || line.contains("0230"));
        }
    }
    let system = &summary.systems["senior-allowance"];
    assert_eq!(rows, system.rows);
    assert_eq!((wrong.len(), system.rejected_files, system.rows_in_rejected_files), (2, 2, 10));
    assert!(rare > 0 && formula_quoted > 0);
}

pub(super) fn fund_files_balance_except_the_planted_one(dir: &Path, summary: &Summary) {
    let planted = faults(dir, "fund-payment");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    let (mut rows, mut returned, mut cut) = (0, 0, 0);
    for (path, bytes) in files(&dir.join("fund-payment")) {
        let name = path.to_str().unwrap();
        assert_eq!(bytes.len() % 100, 0, "{name}");
        let records: Vec<&[u8]> = bytes.chunks(100).collect();
        assert!(records.iter().all(|record| record.ends_with(b"\r\n")));
        let header = records[0];
        assert_eq!((header[0], text(&header[1..17])), (b'H', name[3..19].to_owned()));
        let sum: u64 = records[1..].iter().map(|record| text(&record[71..83]).parse::<u64>().unwrap()).sum();
        let balanced = text(&header[34..48]).parse::<u64>().unwrap() == sum;
        let wrong = planted.iter().any(|fault| fault["file"] == name && fault["kind"] == "wrong_control_sum");
        assert_eq!(balanced, !wrong, "{name}");
        assert_eq!(text(&header[26..34]).parse::<usize>().unwrap(), records.len() - 1);
        for (index, record) in records.iter().enumerate().skip(1) {
            rows += 1;
            assert_eq!(record[0], if name.starts_with("PAY") { b'D' } else { b'R' });
            assert_eq!(text(&record[83..87]).len(), if name.starts_with("PAY") { 0 } else { 4 });
            returned += u64::from(record[0] == b'R' && &record[83..87] == b"1002");
            let fault = planted.iter().find(|fault| fault["file"] == name && fault["row"] == (index + 1).to_string());
            let broken = encoding_rs::GBK.decode(&record[9..39]).2;
            let is_planted = fault.is_some_and(|fault| fault["kind"] == "name_cut");
            assert!(is_planted || !broken, "{name}:{index} a cut name that is not in the truth");
            cut += u64::from(broken);
            if let Some(fault) = fault {
                assert_eq!(fault["key"], format!("{}{}", &name[3..19], text(&record[1..9])));
            }
        }
    }
    let system = &summary.systems["fund-payment"];
    assert_eq!((rows, system.rejected_files), (system.rows, 1));
    assert!(returned > 0 && cut > 0);
}

#[tokio::test]
async fn disaster_reports_obey_the_checks_except_the_planted_ones() {
    // Not every province has reports that come out of order.
    let (dir, summary) = export(61, 20_000).await;
    let dir = dir.path();
    let text = std::fs::read_to_string(dir.join("disaster-report/reports.ndjson")).unwrap();
    let planted: HashMap<usize, String> =
        faults(dir, "disaster-report").into_iter().map(|fault| (fault["row"].parse().unwrap(), fault["kind"].clone())).collect();
    let bodies: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(bodies.len() as u64, summary.systems["disaster-report"].rows);
    let mut disorder = 0;
    let mut newest: HashMap<(String, String), i64> = HashMap::new();
    let mut seen: HashMap<String, &Value> = HashMap::new();
    for (index, body) in bodies.iter().enumerate() {
        let kind = planted.get(&(index + 1)).map_or("", String::as_str);
        let (event, division) = (body["eventNo"].as_str().unwrap(), body["divisionCode"].as_str().unwrap());
        let seq = body["seq"].as_i64().unwrap();
        assert_eq!((event.len(), division.len()), (22, 12));
        let highest = newest.entry((event.to_owned(), division.to_owned())).or_insert(seq);
        disorder += u64::from(seq < *highest);
        *highest = seq.max(*highest);
        let key = format!("{event}-{division}-{seq}");
        match (seen.insert(key, body), kind) {
            (Some(first), "repeat") => assert_eq!(first, body),
            (Some(first), "stale") => assert!(body["submitTime"].as_str() < first["submitTime"].as_str()),
            (Some(_), _) => assert_eq!(kind, "unknown_division", "a report twice without a planted fault"),
            (None, "negative_count") => assert_eq!(body["indicators"]["A03"], -1),
            (None, "impossible_date") => assert!(body["asOf"].as_str().unwrap().contains("-02-30 ")),
            (None, "thousand_hectares") => assert!(division.ends_with("000000")),
            (None, "unknown_code") => assert_eq!(body["hazard"], "990000"),
            (None, _) if body["reportType"] == "LB" => assert_eq!(body["indicators"], serde_json::json!({})),
            (None, _) => {
                let figure = |code: &str| body["indicators"][code].as_u64().unwrap();
                assert!(figure("A03") + figure("A05") <= figure("A02"), "D2");
                assert_eq!(figure("A06"), figure("A07") + figure("A08"), "D3");
                assert!(figure("B02") >= figure("B01"), "D4");
            }
        }
    }
    assert!(disorder > 0, "expected some reports out of order");
}
