//! Checks the embedded bus for current or past damage. The bus is not opened, because that would modify it and keep a hub
//! from starting.

use std::path::Path;

use super::{Category::Broker, Check, Finding};
use bus::embedded::health;
use errors::Code;
use settings::Config;

/// Error code: the embedded bus was damaged earlier, and the leftover files still exist.
pub const WAS_DAMAGED: Code = Code::new(8224);

pub(super) fn check(config: &Config) -> Check {
    let dir = config.bus_dir();
    Check::local(Broker, "the embedded bus", move || inspect(&dir))
}

fn inspect(dir: &Path) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(damage) = health::damage(dir) {
        let message = format!("the embedded bus `{}` is damaged: {damage}", dir.display());
        let hint = "check the disk. The next start recovers the intact messages, then check `civilhub books`";
        findings.push(Finding::warn(Broker, bus::DAMAGED, message, hint));
    }
    for trace in health::traces(dir) {
        let message = format!("the embedded bus was damaged earlier, which left `{}` behind", trace.display());
        let hint = "check the disk, and check `civilhub books` for a gap. Then delete the leftover, because a leftover folder \
             contains personal data";
        findings.push(Finding::warn(Broker, WAS_DAMAGED, message, hint));
    }
    if findings.is_empty() {
        findings.push(Finding::ok(Broker, "the bus is embedded: there is no broker"));
    }
    findings
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::NO_PROBLEM;

    #[test]
    fn reports_current_and_earlier_bus_damage() {
        let data = tempfile::tempdir().unwrap();
        let dir = data.path().join("bus");
        let codes = || inspect(&dir).iter().map(|finding| finding.code).collect::<Vec<_>>();
        assert_eq!(codes(), [NO_PROBLEM]);
        fs::create_dir_all(dir.join("damaged-1")).unwrap();
        fs::create_dir(data.path().join("bus.damaged-2")).unwrap();
        fs::write(dir.join("0.jnl"), "all that is left").unwrap();
        assert_eq!(codes(), [bus::DAMAGED, WAS_DAMAGED, WAS_DAMAGED]);
    }
}
