//! Finds open alerts whose rule file was removed. They stay in the work lists even if their cause goes away.

use super::{Category::Configuration, Check, Finding, history::query_database};
use settings::Config;
use supervision::{
    removed::{self, REMOVED},
    rule,
};

pub(super) fn check(config: &Config) -> Check {
    let (url, folder) = (config.store_url(), config.paths.rules.clone());
    Check::with_database(Configuration, "the rules of open alerts", async move {
        // Invalid rule files are reported by another check.
        let Ok(rules) = rule::load(&folder) else { return Ok(Vec::new()) };
        let orphaned =
            query_database(&url, move |store| async move { removed::orphaned_alert_counts(&store, &rules).await }).await;
        orphaned.map(|orphaned| orphaned.into_iter().map(|(rule, open)| finding(&rule, open)).collect())
    })
}

fn finding(rule: &str, open: i64) -> Finding {
    let message = format!("rule `{rule}` has {open} open alerts but no file, so they are not closed when their cause goes away");
    let hint = format!("restore its file, or close the alerts with `civilhub supervise retire {rule} --reason TEXT`");
    Finding::warn(Configuration, REMOVED, message, hint)
}
