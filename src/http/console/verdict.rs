//! The overall health summary shared by the home, monitor and doctor pages. It lists the unhealthy components, worst first.

use std::sync::PoisonError;

use super::{
    Console,
    dashboard::DashboardSnapshot,
    health::{self, HealthReport},
    i18n::Lang,
    view::{Cell, Health, Page},
};
use doctor::Status;
use runtime::monitor::throughput::SystemStats;

/// An unhealthy component, with the reason and a link to its page.
pub(super) struct HealthProblem {
    pub health: Health,
    pub name: String,
    pub href: String,
    pub reason: String,
}

/// The overall health: the problems, and counts of the other components.
pub(super) struct HealthSummary {
    pub problems: Vec<HealthProblem>,
    /// Number of source systems that are connected and healthy.
    pub systems: usize,
    /// Number of healthy receivers. `not_connected` counts the receivers that have never fetched anything.
    pub receivers: usize,
    pub not_connected: usize,
}

impl HealthSummary {
    pub fn of(console: &Console, lang: Lang, snapshot: &DashboardSnapshot) -> Self {
        let name = |zh: &str, slug: &str| lang.t(zh, slug).to_owned();
        let problem = |status: HealthReport, name: String, href: String| HealthProblem {
            health: status.health,
            name,
            href,
            reason: status.reason,
        };
        let mut problems = Vec::new();
        let hub = health::hub(lang, snapshot);
        problems.push(problem(hub, lang.t("数据交换平台", "the hub").to_owned(), "/console/topology".to_owned()));
        let (none, mut systems) = (SystemStats::default(), 0);
        for spec in &console.hub.adapters {
            let slug = spec.slug.as_str();
            let line = snapshot.throughput.systems.iter().find(|line| line.system == slug).unwrap_or(&none);
            let status = health::system(lang, spec, line, snapshot.polls.get(slug));
            systems += usize::from(status.health > Health::NotConnected);
            problems.push(problem(status, name(&spec.name, slug), format!("/console/adapters/{slug}")));
        }
        // An adapter whose configuration could not be read has no display name and no page.
        for slug in &console.hub.failed_adapters {
            problems.push(problem(health::left_out(lang), slug.clone(), "/console/doctor".to_owned()));
        }
        let (mut not_connected, mut receivers) = (0, 0);
        for partner in console.hub.agreements.partners() {
            let status = health::receiver(lang, partner, snapshot);
            not_connected += usize::from(status.health == Health::NotConnected);
            receivers += usize::from(status.health > Health::NotConnected);
            problems.push(problem(status, name(&partner.name, &partner.slug), format!("/console/partners/{}", partner.slug)));
        }
        problems.extend(doctor_problems(console, lang));
        problems.retain(|one| one.health < Health::NotConnected);
        problems.sort_by_key(|one| one.health);
        Self { problems, systems, receivers, not_connected }
    }

    /// Adds the hub's overall health to `page`: a one-line summary if there are no problems, or else a table of the problems.
    pub fn show(&self, lang: Lang, page: Page) -> Page {
        if self.problems.is_empty() {
            return page.note("good", self.sentence(lang));
        }
        let row = |one: &HealthProblem| {
            vec![Cell::health(lang, one.health), Cell::link(one.name.as_str(), one.href.as_str()), one.reason.as_str().into()]
        };
        let heads = [lang.t("状态", "state"), lang.t("名称", "name"), lang.t("原因", "why")];
        page.table(lang.t("需要关注", "Needs attention"), &heads, self.problems.iter().map(row).collect())
    }

    pub fn sentence(&self, lang: Lang) -> String {
        let Self { systems, receivers, not_connected, .. } = self;
        match (lang, not_connected) {
            (Lang::Zh, 0) => format!("{systems} 个业务系统、{receivers} 个对接单位均正常"),
            (Lang::En, 0) => format!("{systems} systems and {receivers} receivers are healthy"),
            (Lang::Zh, _) => format!("{systems} 个业务系统、{receivers} 个对接单位正常，{not_connected} 个对接单位尚未接入"),
            (Lang::En, _) => {
                format!("{systems} systems and {receivers} receivers are healthy, {not_connected} receivers are not connected")
            }
        }
    }
}

/// Summarises the latest run of the diagnostic checks as at most two health problems: one with the number of failed checks, and
/// one with the number of warnings. Each is omitted if its number is zero.
fn doctor_problems(console: &Console, lang: Lang) -> Vec<HealthProblem> {
    let last = console.findings.lock().unwrap_or_else(PoisonError::into_inner);
    let findings = last.iter().flat_map(|last| &last.findings);
    let [mut failed, mut warned] = [0, 0];
    for finding in findings {
        match finding.status {
            Status::Fail => failed += 1,
            Status::Warn => warned += 1,
            Status::Ok => {}
        }
    }
    let one = |health, count: i32, zh: &str, en: &str| HealthProblem {
        health,
        name: lang.t("运行检查", "Examination").to_owned(),
        href: "/console/doctor".to_owned(),
        reason: match lang {
            Lang::Zh => format!("{count} 项{zh}"),
            Lang::En => format!("{count} {en}"),
        },
    };
    let all = [one(Health::Bad, failed, "故障", "faults"), one(Health::Warn, warned, "需注意", "warnings")];
    all.into_iter().zip([failed, warned]).filter(|(_, count)| *count > 0).map(|(one, _)| one).collect()
}
