//! Replays a hub's metrics to Prometheus, one scrape per minute, and extrapolates from the last two scrapes. A real fault of a
//! few seconds thus lasts long enough for a rule to fire.

use crate::support::http;
use std::{
    collections::BTreeSet,
    fmt::Write as _,
    fs,
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};

/// The minutes at which firing alerts are checked.
const CHECK_MINUTES: [usize; 6] = [8, 12, 18, 30, 75, 120];
/// Later than the longest `for` duration of any rule.
const NEXT_DAY: usize = 1_460;

type Samples = Vec<(String, f64)>;

/// Timestamped scrapes. Each sample has an instance, a series and a value.
#[derive(Default)]
pub struct MetricTimeline(Vec<(f64, Samples)>);

impl MetricTimeline {
    /// Records one scrape. It is empty if the hub does not respond.
    pub async fn sample(&mut self, address: &str) {
        self.sample_all(&[address]).await;
    }

    /// Records one scrape of several processes.
    pub async fn sample_all(&mut self, addresses: &[&str]) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs_f64();
        let mut samples = Samples::new();
        for (address, instance) in addresses.iter().zip('a'..) {
            samples.extend(scrape(address).await.into_iter().map(|(series, value)| (format!("{instance} {series}"), value)));
        }
        self.0.push((now, samples));
    }

    /// Starts a new timeline from the last scrape.
    pub fn continued_from_last(&self) -> Self {
        Self(self.0.last().cloned().into_iter().collect())
    }

    /// Asserts that these alerts fire within two hours. Only one rule waits longer.
    #[track_caller]
    pub fn must_fire(&self, alerts: &BTreeSet<String>) {
        assert_eq!(&self.fired_at(Some(alerts), &CHECK_MINUTES, 1), alerts);
    }

    /// Returns the alerts that fire within a day, optionally limited to the rules in `only`.
    pub fn fired_in_a_day(&self, only: Option<&BTreeSet<String>>) -> BTreeSet<String> {
        // The series are linear after the first minutes, so a coarse step is enough and saves promtool time.
        &self.fired_at(only, &CHECK_MINUTES, 1) | &self.fired_at(only, &[NEXT_DAY], 10)
    }

    /// The rules are evaluated every `step` minutes.
    fn fired_at(&self, only: Option<&BTreeSet<String>>, minutes: &[usize], step: usize) -> BTreeSet<String> {
        let dir = tempfile::tempdir().unwrap();
        let (rules, text) = (dir.path().join("rules.yaml"), rule_file(only));
        fs::write(&rules, &text).unwrap();
        let names = text.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
        let mut cases = format!(
            "rule_files: [{}]\nevaluation_interval: {step}m\ntests:\n  - interval: 1m\n    input_series:\n",
            rules.display()
        );
        let shown: BTreeSet<&String> = self.0.iter().flat_map(|(_, samples)| samples).map(|(series, _)| series).collect();
        for series in shown {
            let (instance, metric) = series.split_once(' ').unwrap();
            let (name, labels) = metric.split_once('{').unwrap_or((metric, "}"));
            if !text.contains(name) {
                continue;
            }
            let comma = if labels == "}" { "" } else { "," };
            let values = self.values(series, minutes[minutes.len() - 1] + 10);
            let _ = writeln!(
                cases,
                "      - series: '{name}{{instance=\"{instance}\",job=\"civilhub\"{comma}{labels}'\n        values: '{values}'"
            );
        }
        cases.push_str("    alert_rule_test:\n");
        for (name, minute) in names.flat_map(|name| minutes.iter().map(move |minute| (name, minute))) {
            let _ = writeln!(cases, "      - {{eval_time: {minute}m, alertname: {name}, exp_alerts: []}}");
        }
        let file = dir.path().join("cases.yaml");
        fs::write(&file, cases).unwrap();
        // `GOGC` as in scripts/ci/alerts.sh.
        let done = Command::new("promtool").env("GOGC", "400").args(["test", "rules"]).arg(&file).output().unwrap();
        let output = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        assert!(output.contains("SUCCESS") || output.contains("alertname"), "{output}");
        output.split("alertname: ").skip(1).map(|rest| rest.split(',').next().unwrap().to_owned()).collect()
    }

    /// Formats a series in promtool notation, up to minute `until`.
    fn values(&self, series: &str, until: usize) -> String {
        let of = |samples: &Samples| samples.iter().find(|(name, _)| name == series).map(|(_, value)| *value);
        let is_timestamp = series.contains("_timestamp_seconds");
        // In promtool, time starts at 0, so shift timestamps to preserve their age.
        let rebase = |minute: usize, now: f64, value: f64| if is_timestamp { value - now + minute as f64 * 60.0 } else { value };
        let mut values = Vec::new();
        for (minute, (now, samples)) in self.0.iter().enumerate() {
            values.push(of(samples).map_or_else(|| "_".to_owned(), |value| rebase(minute, *now, value).to_string()));
        }
        let left = until - values.len();
        let [.., (before, earlier), (now, last)] = self.0.as_slice() else { return values.join(" ") };
        let Some(value) = of(last) else { return format!("{} _x{left}", values.join(" ")) };
        let grown = value - of(earlier).unwrap_or(0.0);
        let waits = series.contains("_oldest_seconds") || series.contains("_silent_seconds");
        let counts = ["_total", "_bucket", "_count", "_sum"].iter().any(|end| series.split('{').next().unwrap().ends_with(end));
        let by_the_minute = match () {
            // A time value either advances with the clock or stays constant.
            () if waits || is_timestamp => {
                if grown > 0.0 {
                    60.0
                } else {
                    0.0
                }
            }
            () if counts => (grown / (now - before) * 60.0).max(0.0),
            () => 0.0,
        };
        format!("{} {}+{by_the_minute}x{left}", values.join(" "), rebase(self.0.len() - 1, *now, value) + by_the_minute)
    }
}

/// Returns the shipped rules, optionally limited to `only` to save promtool time. The rules are independent of each other.
fn rule_file(only: Option<&BTreeSet<String>>) -> String {
    const RULE_START: &str = "- alert: ";
    let text = super::read("config/alerts/civilhub.rules.yaml");
    let mut parts = text.split(RULE_START);
    let head = parts.next();
    let wanted = parts.filter(|rule| only.is_none_or(|names| names.contains(rule.lines().next().unwrap())));
    head.into_iter().chain(wanted).collect::<Vec<_>>().join(RULE_START)
}

/// The samples of a hub's metrics.
pub async fn scrape(address: &str) -> Samples {
    let Ok(response) = http::get(format!("http://{address}/metrics")).await else { return Vec::new() };
    let text = response.text().await.unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
    lines.map(|(series, value)| (series.to_owned(), value.parse().unwrap())).collect()
}
