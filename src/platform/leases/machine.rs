//! Detects that a member on this machine has died, so that its restarted successor need not wait for the leases to expire.

use rustix::{io::Errno, process::Pid};

/// Returns an id that two processes share only if they see the same process ids: the kernel's boot id and the PID namespace.
/// It is empty on systems other than Linux.
pub(crate) fn id() -> String {
    match (std::fs::read_to_string("/proc/sys/kernel/random/boot_id"), std::fs::read_link("/proc/self/ns/pid")) {
        (Ok(boot), Ok(namespace)) => format!("{} {}", boot.trim(), namespace.display()),
        _ => String::new(),
    }
}

/// Returns whether the kernel confirms that no process has this id.
pub(crate) fn has_exited(pid: i64) -> bool {
    let pid = i32::try_from(pid).ok().filter(|pid| *pid > 0).and_then(Pid::from_raw);
    pid.is_some_and(|pid| rustix::process::test_kill_process(pid) == Err(Errno::SRCH))
}
