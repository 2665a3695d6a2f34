//! Liveness of roles: which roles the hub should have, and which live processes run them.

use serde::Serialize;

use db::process::Process;
use settings::ROLES;

/// The liveness of one role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RoleLiveness {
    pub role: String,
    /// Number of live processes that run the role.
    pub processes: usize,
    /// Seconds since the role's last heartbeat, or `None` if there never was one.
    pub silent_seconds: Option<i64>,
}

impl RoleLiveness {
    pub fn is_missing(&self) -> bool {
        self.processes == 0
    }
}

/// Returns the liveness of the roles that the configuration expects, and of roles whose last process stopped without a clean
/// shutdown.
pub fn roles(processes: &[Process]) -> Vec<RoleLiveness> {
    // The most recently started process has the newest configuration.
    let wanted = processes.iter().max_by_key(|process| (process.is_alive(), process.started_at));
    let wanted = |role: &str| wanted.is_some_and(|process| process.expects.iter().any(|name| name == role));
    // Only the process with the latest heartbeat counts, so a clean shutdown clears an earlier crash.
    let last =
        |role: &str| processes.iter().filter(|process| process.role == role).min_by_key(|one| (!one.is_alive(), one.silent_ms));
    let missed = |role: &str| last(role).is_some_and(|process| !process.ended);
    ROLES.into_iter().filter(|role| wanted(role) || missed(role)).map(|role| role_liveness(role, processes)).collect()
}

fn role_liveness(role: &str, processes: &[Process]) -> RoleLiveness {
    let of = || processes.iter().filter(|process| process.covers(role));
    let alive = of().filter(|process| process.is_alive()).count();
    let last = of().map(|process| process.silent_ms / 1000).min();
    RoleLiveness { role: role.to_owned(), processes: alive, silent_seconds: if alive > 0 { Some(0) } else { last } }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(role: &str, silent_ms: i64, ended: bool) -> Process {
        let expects = vec!["adapters".to_owned(), "router".to_owned()];
        Process { role: role.to_owned(), expects, silent_ms, ended, ..Process::default() }
    }

    fn missing(processes: &[Process]) -> Vec<String> {
        roles(processes).into_iter().filter(RoleLiveness::is_missing).map(|line| line.role).collect()
    }

    /// A role that `hub.roles` does not name must not keep raising alerts after a clean shutdown.
    #[test]
    fn a_clean_shutdown_clears_a_role_that_is_not_expected() {
        let mut processes = vec![process("adapters", 0, false), process("router", 0, false), process("api", 900_000, false)];
        assert_eq!(missing(&processes), ["api"]);
        processes.push(process("api", 100_000, true));
        assert!(missing(&processes).is_empty());
    }

    #[test]
    fn a_role_without_a_live_process_is_missing() {
        assert_eq!(missing(&[process("all", 500, false)]), [""; 0]);
        assert_eq!(missing(&[process("adapters", 500, false)]), ["router"]);
        let gone = [process("adapters", 500, false), process("router", 42_000, true), process("api", 50_000, false)];
        assert_eq!(missing(&gone), ["router", "api"], "an expected role that stopped cleanly, and a role that crashed");
        assert_eq!(roles(&gone)[1].silent_seconds, Some(42));
        let replaced = [process("router", 42_000, false), process("router", 500, false), process("adapters", 0, false)];
        assert_eq!((missing(&replaced), roles(&replaced)[1].processes), (Vec::new(), 1));
    }
}
