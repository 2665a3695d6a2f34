//! Open alerts of a rule whose file was removed.

use serde_json::Value;

use super::site::Site;

const ALERTS: &str = "WITH a (id, rule) AS (VALUES ('a', 'old'), ('b', 'old'), ('c', 'R1'), ('d', 'illegal-step')) \
     INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, \
     evidence, amount, at, changed_at, reason) SELECT id, rule, 'high', '', 'open', '', '', '', '', '', '', '', '[]', 0, 1, 1, '' FROM a";

pub async fn removed_rule_is_reported_until_retired(site: &mut Site) {
    site.sql(ALERTS);
    for (rule, reason) in [("R1", "repealed"), ("illegal-step", "repealed"), ("olt", "repealed"), ("old", " ")] {
        let refused = site.supervise(&["retire", rule, "--reason", reason]).await;
        assert!(refused.code == Some(1) && refused.stderr.contains("CH-7307"), "{rule}: {}", refused.stderr);
    }
    let (code, findings, text) = site.doctor(&[]).await;
    let warnings: Vec<&Value> = findings.iter().filter(|finding| finding["code"] == "CH-7307").collect();
    assert!(code == Some(0) && warnings.len() == 1 && text.contains("`old` has 2 open alerts"), "{text}");
    let listed = site.supervise(&["list"]).await.stderr;
    assert!(listed.contains("CH-7307 rule `old` has 2 open alerts"), "{listed}");

    let retired = site.supervise(&["retire", "old", "--reason", "repealed"]).await;
    assert_eq!((retired.code, retired.stdout.trim()), (Some(0), "2 alerts were closed as `gone`"), "{}", retired.stderr);
    let open = site.supervise(&["alerts", "--state", "open", "-o", "json"]).await.stdout;
    let open: Vec<Value> = serde_json::from_str(&open).unwrap();
    assert_eq!(open.iter().map(|alert| alert["id"].as_str().unwrap()).collect::<Vec<_>>(), ["c", "d"]);
    let (_, _, text) = site.doctor(&[]).await;
    assert!(!text.contains("CH-7307"), "{text}");
}
