//! Health assessment of source systems, receivers and the hub itself, shared by all pages that show it.

use super::{
    dashboard::{DashboardSnapshot, PollStatus},
    error_text,
    i18n::Lang,
    parts::{Health, thousands},
    view::format_duration,
};
use adapter::{
    source_status::LEFT_OUT,
    spec::{AdapterSpec, SourceKind},
};
use control::Pause;
use model::{
    agreements::{
        agreement::Agreement,
        partner::{Endpoint, Partner},
    },
    clock,
};
use runtime::monitor::throughput::{QueueStats, SystemStats};

/// Age of the oldest queued message, in seconds, that causes a warning. `TOO_OLD_SECONDS` causes an error.
const OLD_SECONDS: i64 = 300;
const TOO_OLD_SECONDS: i64 = 3600;
/// Number of failed attempts of one delivery that causes an error. Fewer cause a warning.
const FAILED_ATTEMPTS: i64 = 3;
/// Age of an unfetched delivery, in seconds, that causes a warning.
const UNFETCHED_WARN_SECONDS: i64 = 86_400;
/// Share of dead-lettered records, in thousandths, that causes a warning. `DEAD_LETTER_MIN_COUNT` is the minimum count at which the share is
/// checked.
const DEAD_LETTER_WARN_PERMILLE: i64 = 200;
const DEAD_LETTER_MIN_COUNT: i64 = 20;
/// Number of polls that a source may miss without a warning, since the hub may have been down.
const MAX_MISSED_POLLS: i64 = 3;
/// Seconds without a queue depth sample after which the hub is considered stopped.
const SILENT_SECONDS: i64 = 30;

/// A health level with its explanation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct HealthReport {
    pub health: Health,
    pub reason: String,
}

impl HealthReport {
    fn new(health: Health, reason: impl Into<String>) -> Self {
        Self { health, reason: reason.into() }
    }
}

/// Returns the health of a source system for display, judged by whether it is paused, its latest poll failed or is overdue, or
/// too many of its records are dead-lettered.
pub(super) fn system(lang: Lang, spec: &AdapterSpec, stats: &SystemStats, poll: Option<&PollStatus>) -> HealthReport {
    let (now, none) = (clock::millis(), PollStatus::default());
    let poll = poll.unwrap_or(&none);
    if let Some(pause) = &stats.paused {
        return paused(lang, pause);
    }
    if poll.reason == LEFT_OUT {
        // Show never-connected systems as inactive, so that they do not hide the errors of connected ones.
        if poll.is_named || poll.at > 0 || stats.received > 0 {
            return left_out(lang);
        }
        let text = lang.t("尚未接入；缺少什么见运行检查", "not connected yet: the doctor shows what is missing");
        return HealthReport::new(Health::NotConnected, text);
    }
    if !poll.reason.is_empty() {
        let since = format_duration(lang, (now - poll.since) / 1000);
        let text = match lang {
            Lang::Zh => format!("读取失败已 {since}：{}", reason(&poll.reason)),
            Lang::En => format!("not read for {since}: {}", poll.reason),
        };
        return HealthReport::new(Health::Bad, text);
    }
    let every = i64::try_from(spec.every.as_secs()).unwrap_or(i64::MAX / 4000);
    let quiet = (now - poll.at) / 1000;
    if spec.kind != SourceKind::HttpPush && poll.at > 0 && quiet > every.saturating_mul(MAX_MISSED_POLLS) + 60 {
        let text = match lang {
            Lang::Zh => format!("已 {} 未读取", format_duration(lang, quiet)),
            Lang::En => format!("not read for {}", format_duration(lang, quiet)),
        };
        return HealthReport::new(Health::Warn, text);
    }
    if stats.dead >= DEAD_LETTER_MIN_COUNT && stats.dead * 1000 / stats.received.max(1) > DEAD_LETTER_WARN_PERMILLE {
        let text = match lang {
            Lang::Zh => format!("{} 条未通过", thousands(stats.dead)),
            Lang::En => format!("{} records dead-lettered", thousands(stats.dead)),
        };
        return HealthReport::new(Health::Warn, text);
    }
    HealthReport::new(if stats.received > 0 { Health::Healthy } else { Health::Idle }, "")
}

/// Returns the status of a system that was skipped at startup because its adapter is invalid or lacks a variable.
pub(super) fn left_out(lang: Lang) -> HealthReport {
    let text = lang.t("接入配置有误，启动时未接入；原因见运行检查", "skipped at startup: the doctor shows why");
    HealthReport::new(Health::Bad, text)
}

/// Returns the status of a paused system or receiver, with who paused it and why.
fn paused(lang: Lang, pause: &Pause) -> HealthReport {
    let (since, reason) =
        (format_duration(lang, (clock::millis() - pause.at) / 1000), if pause.why.is_empty() { "–" } else { &pause.why });
    let text = match lang {
        Lang::Zh => format!("已由 {} 暂停 {since}：{reason}", pause.who),
        Lang::En => format!("paused by {} for {since}: {reason}", pause.who),
    };
    HealthReport::new(Health::Warn, text)
}

/// Returns the Chinese title of the first `CH-` error code in the error message of a failed source poll, or the title of
/// `CH-2001` if there is no code.
fn reason(text: &str) -> String {
    let code = text.match_indices("CH-").find_map(|(at, _)| text.get(at..at + 7));
    error_text::title(Lang::Zh, code.unwrap_or("CH-2001"))
}

/// Returns the health of a partner: the worse of its deliveries and its agreements.
pub(super) fn receiver(lang: Lang, partner: &Partner, snapshot: &DashboardSnapshot) -> HealthReport {
    let deliveries = deliveries(lang, partner, snapshot);
    let Some(last_day) = lapsed_agreements(partner).map(|agreement| agreement.valid_to).max() else { return deliveries };
    let (count, day) = (lapsed_agreements(partner).count(), clock::iso_date(last_day));
    let text = lang.pick(
        format!("{count} 份共享协议已于 {day} 到期，相关数据已停止提供"),
        format!("{count} agreements expired by {day}, so their data is withheld"),
    );
    match deliveries.health {
        Health::Bad | Health::Warn => {
            HealthReport::new(deliveries.health, format!("{}{}{text}", deliveries.reason, lang.t("；", "; ")))
        }
        _ => HealthReport::new(Health::Warn, text),
    }
}

/// Returns a partner's expired agreements that no valid agreement on the same dataset and purpose has replaced.
pub(super) fn lapsed_agreements(partner: &Partner) -> impl Iterator<Item = &Agreement> {
    let today = clock::today();
    let is_replaced = move |old: &Agreement| {
        partner.agreements.iter().any(|new| new.is_valid(today) && (&new.dataset, &new.purpose) == (&old.dataset, &old.purpose))
    };
    partner.agreements.iter().filter(move |agreement| agreement.valid_to < today && !is_replaced(agreement))
}

/// Returns the health of deliveries to a partner, judged by whether they are paused or failing, the age of the oldest queued message, dead
/// letters, and deliveries that the partner has not fetched.
fn deliveries(lang: Lang, partner: &Partner, snapshot: &DashboardSnapshot) -> HealthReport {
    let pickup = snapshot.pickups.get(&partner.slug).copied().unwrap_or_default();
    let Some(queue) = snapshot.queue(&partner.slug) else { return HealthReport::default() };
    if let Some(pause) = &queue.paused {
        return paused(lang, pause);
    }
    if let Some(failure) = snapshot.failures.get(&partner.slug) {
        let (error, count, waiting) = (error_text::describe_attempt(lang, failure), failure.count, thousands(queue.messages));
        let text = lang.pick(
            format!("推送失败：{error}。已尝试 {count} 次，{waiting} 条在排队"),
            format!("deliveries fail: {error}. {count} attempts, {waiting} waiting"),
        );
        return HealthReport::new(if count < FAILED_ATTEMPTS { Health::Warn } else { Health::Bad }, text);
    }
    let age = queue_age(lang, queue);
    if age.health < Health::NotConnected {
        return age;
    }
    let dead_letters = snapshot.dead_letter_count(&partner.slug);
    if dead_letters > 0 {
        let text = match lang {
            Lang::Zh => format!("{} 条推送被退回或待人工处理", thousands(dead_letters)),
            Lang::En => format!("{} deliveries dead-lettered", thousands(dead_letters)),
        };
        return HealthReport::new(Health::Warn, text);
    }
    let pulls =
        partner.query.is_none() && matches!(partner.configured_endpoint, Endpoint::None | Endpoint::Mailbox | Endpoint::Files);
    let unfetched_seconds = (clock::millis() - pickup.since) / 1000;
    match pickup.waiting {
        1.. if !pickup.has_fetched => HealthReport::new(Health::NotConnected, pickup.text(lang)),
        1.. if unfetched_seconds > UNFETCHED_WARN_SECONDS => HealthReport::new(Health::Warn, pickup.text(lang)),
        _ if pulls && !pickup.has_fetched => HealthReport::new(Health::NotConnected, lang.t("尚未接入", "not connected yet")),
        _ => HealthReport::new(Health::Healthy, ""),
    }
}

/// Returns a queue's health by the age of its oldest message: a warning from five minutes, and an error from one hour.
pub(super) fn queue_age(lang: Lang, queue: &QueueStats) -> HealthReport {
    let text = || match lang {
        Lang::Zh => format!("{} 条在等，最久 {}", thousands(queue.messages), format_duration(lang, queue.oldest_seconds)),
        Lang::En => {
            format!("{} waiting, the oldest for {}", thousands(queue.messages), format_duration(lang, queue.oldest_seconds))
        }
    };
    match queue.oldest_seconds {
        TOO_OLD_SECONDS.. => HealthReport::new(Health::Bad, text()),
        OLD_SECONDS.. => HealthReport::new(Health::Warn, text()),
        _ => HealthReport::new(Health::Healthy, ""),
    }
}

/// Returns the hub's own health: bad if no process has recently reported queue depths, or if no running process has one of the
/// required roles.
pub(super) fn hub(lang: Lang, snapshot: &DashboardSnapshot) -> HealthReport {
    if snapshot.throughput.seen_seconds.is_some_and(|seconds| seconds <= SILENT_SECONDS) {
        let missing: Vec<&str> =
            snapshot.throughput.roles.iter().filter(|line| line.is_missing()).map(|line| line.role.as_str()).collect();
        if missing.is_empty() {
            return HealthReport::new(Health::Healthy, "");
        }
        let text = match lang {
            Lang::Zh => format!("没有进程承担以下角色：{}", missing.join("、")),
            Lang::En => format!("no process has these roles: {}", missing.join(", ")),
        };
        return HealthReport::new(Health::Bad, text);
    }
    HealthReport::new(
        Health::Bad,
        lang.t("数据交换平台可能已停止运行", "no process is reporting queue depths: the hub may have stopped"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A skipped source must not count as idle and healthy.
    #[test]
    fn skipped_source_is_unhealthy_if_it_is_expected() {
        let spec = AdapterSpec::load(std::path::Path::new("../../../adapters/eldercare")).unwrap();
        let assess = |is_named: bool, at: i64| {
            let poll = PollStatus { at, reason: LEFT_OUT.to_owned(), is_named, ..PollStatus::default() };
            system(Lang::En, &spec, &SystemStats::default(), Some(&poll))
        };
        assert_eq!(assess(true, 0).reason, "skipped at startup: the doctor shows why");
        let all = [assess(true, 0), assess(false, 9), assess(false, 0)];
        assert_eq!(all.map(|one| one.health), [Health::Bad, Health::Bad, Health::NotConnected]);
    }
}
