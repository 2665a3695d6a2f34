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
    agreements::partner::{Endpoint, Partner},
    clock,
};
use runtime::monitor::throughput::{QueueStats, SystemStats};

/// Age of the oldest queued message, in seconds, that causes a warning. `TOO_OLD_SECONDS` causes an error.
const OLD_SECONDS: i64 = 300;
const TOO_OLD_SECONDS: i64 = 3600;
/// Age of an unfetched delivery, in seconds, that causes a warning.
const LONG_SECONDS: i64 = 86_400;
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
    pub why: String,
}

impl HealthReport {
    fn new(health: Health, why: impl Into<String>) -> Self {
        Self { health, why: why.into() }
    }
}

/// Assesses a source system: whether it is being read, and whether its records are accepted.
pub(super) fn system(lang: Lang, spec: &AdapterSpec, line: &SystemStats, turn: Option<&PollStatus>) -> HealthReport {
    let (now, none) = (clock::millis(), PollStatus::default());
    let turn = turn.unwrap_or(&none);
    if let Some(pause) = &line.paused {
        return paused(lang, pause);
    }
    if turn.reason == LEFT_OUT {
        // Show never-connected systems as inactive, so that they do not hide the errors of connected ones.
        if turn.is_named || turn.at > 0 || line.received > 0 {
            return left_out(lang);
        }
        let text = lang.t("尚未接入；缺少什么见运行检查", "not connected yet: the doctor says what it lacks");
        return HealthReport::new(Health::Away, text);
    }
    if !turn.reason.is_empty() {
        let since = format_duration(lang, (now - turn.since) / 1000);
        let text = match lang {
            Lang::Zh => format!("读取失败已 {since}：{}", reason(&turn.reason)),
            Lang::En => format!("not read for {since}: {}", turn.reason),
        };
        return HealthReport::new(Health::Bad, text);
    }
    let every = i64::try_from(spec.every.as_secs()).unwrap_or(i64::MAX / 4000);
    let quiet = (now - turn.at) / 1000;
    if spec.kind != SourceKind::HttpPush && turn.at > 0 && quiet > every.saturating_mul(MAX_MISSED_POLLS) + 60 {
        let text = match lang {
            Lang::Zh => format!("已 {} 未读取", format_duration(lang, quiet)),
            Lang::En => format!("not read for {}", format_duration(lang, quiet)),
        };
        return HealthReport::new(Health::Warn, text);
    }
    if line.dead >= DEAD_LETTER_MIN_COUNT && line.dead * 1000 / line.received.max(1) > DEAD_LETTER_WARN_PERMILLE {
        let text = match lang {
            Lang::Zh => format!("{} 条未通过", thousands(line.dead)),
            Lang::En => format!("{} records set aside", thousands(line.dead)),
        };
        return HealthReport::new(Health::Warn, text);
    }
    HealthReport::new(if line.received > 0 { Health::Well } else { Health::Idle }, "")
}

/// Returns the status of a system that was skipped at startup because its adapter is invalid or lacks a variable.
pub(super) fn left_out(lang: Lang) -> HealthReport {
    let text = lang.t("接入配置有误，启动时未接入；原因见运行检查", "left out at the start: the doctor says why");
    HealthReport::new(Health::Bad, text)
}

/// Returns the status of a paused system or receiver, with who paused it and why.
fn paused(lang: Lang, pause: &Pause) -> HealthReport {
    let (since, why) =
        (format_duration(lang, (clock::millis() - pause.at) / 1000), if pause.why.is_empty() { "–" } else { &pause.why });
    let text = match lang {
        Lang::Zh => format!("已由 {} 暂停 {since}：{why}", pause.who),
        Lang::En => format!("paused by {} for {since}: {why}", pause.who),
    };
    HealthReport::new(Health::Warn, text)
}

/// Returns the Chinese title of the first error code in a source's error message.
fn reason(text: &str) -> String {
    let code = text.match_indices("CH-").find_map(|(at, _)| text.get(at..at + 7));
    error_text::title(Lang::Zh, code.unwrap_or("CH-2001"))
}

/// Assesses a receiver by its pause state, queue age, dead letters and unfetched deliveries.
pub(super) fn receiver(lang: Lang, partner: &Partner, glance: &DashboardSnapshot) -> HealthReport {
    let fetch = glance.fetch.get(&partner.slug).copied().unwrap_or_default();
    let Some(queue) = glance.queue(&partner.slug) else { return HealthReport::default() };
    if let Some(pause) = &queue.paused {
        return paused(lang, pause);
    }
    let old = queue_age(lang, queue);
    if old.health < Health::Away {
        return old;
    }
    let letters = glance.dead_letter_count(&partner.slug);
    if letters > 0 {
        let text = match lang {
            Lang::Zh => format!("{} 条推送被退回或待人工处理", thousands(letters)),
            Lang::En => format!("{} deliveries set aside", thousands(letters)),
        };
        return HealthReport::new(Health::Warn, text);
    }
    let comes = partner.query.is_none() && matches!(partner.endpoint(), Endpoint::None | Endpoint::Mailbox | Endpoint::Files);
    let lies = (clock::millis() - fetch.since) / 1000;
    match fetch.waiting {
        1.. if !fetch.ever => HealthReport::new(Health::Away, fetch.text(lang)),
        1.. if lies > LONG_SECONDS => HealthReport::new(Health::Warn, fetch.text(lang)),
        _ if comes && !fetch.ever => HealthReport::new(Health::Away, lang.t("尚未接入", "not connected yet")),
        _ => HealthReport::new(Health::Well, ""),
    }
}

/// Assesses a queue by the age of its oldest message.
pub(super) fn queue_age(lang: Lang, queue: &QueueStats) -> HealthReport {
    let text = || match lang {
        Lang::Zh => format!("{} 条在等，最久 {}", thousands(queue.messages), format_duration(lang, queue.oldest_seconds)),
        Lang::En => format!("{} wait, the oldest for {}", thousands(queue.messages), format_duration(lang, queue.oldest_seconds)),
    };
    match queue.oldest_seconds {
        TOO_OLD_SECONDS.. => HealthReport::new(Health::Bad, text()),
        OLD_SECONDS.. => HealthReport::new(Health::Warn, text()),
        _ => HealthReport::new(Health::Well, ""),
    }
}

/// Assesses the hub itself: whether it is running and every role has a process.
pub(super) fn hub(lang: Lang, glance: &DashboardSnapshot) -> HealthReport {
    if glance.screen.seen_seconds.is_some_and(|seconds| seconds <= SILENT_SECONDS) {
        let missing: Vec<&str> =
            glance.screen.roles.iter().filter(|line| line.is_missing()).map(|line| line.role.as_str()).collect();
        if missing.is_empty() {
            return HealthReport::new(Health::Well, "");
        }
        let text = match lang {
            Lang::Zh => format!("没有进程承担以下角色：{}", missing.join("、")),
            Lang::En => format!("no process has these roles: {}", missing.join(", ")),
        };
        return HealthReport::new(Health::Bad, text);
    }
    HealthReport::new(Health::Bad, lang.t("数据交换平台可能已停止运行", "no process counts the queues: the hub may have stopped"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It was idle, and counted among those that are well.
    #[test]
    fn a_source_that_was_left_out_is_a_fault_if_it_is_expected() {
        let spec = AdapterSpec::load(std::path::Path::new("../../../adapters/eldercare")).unwrap();
        let judged = |is_named: bool, at: i64| {
            let turn = PollStatus { at, reason: LEFT_OUT.to_owned(), is_named, ..PollStatus::default() };
            system(Lang::En, &spec, &SystemStats::default(), Some(&turn))
        };
        assert_eq!(judged(true, 0).why, "left out at the start: the doctor says why");
        let all = [judged(true, 0), judged(false, 9), judged(false, 0)];
        assert_eq!(all.map(|one| one.health), [Health::Bad, Health::Bad, Health::Away]);
    }
}
