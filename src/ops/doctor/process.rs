//! Checks the process's limit on open files.

use super::{Category::Process, Check, Finding};
use errors::Code;

/// The process may open too few files.
pub const FEW_FILES: Code = Code::new(8291);

/// Open file limit below which the check fails. The embedded bus, the database and one lane per partner need several hundred.
const MIN_OPEN_FILES: u64 = 1024;
/// Open file limit below which the check warns.
const RECOMMENDED_OPEN_FILES: u64 = 4096;

pub(super) fn check() -> Check {
    Check::local(Process, "the limits of the process", || {
        let limits = std::fs::read_to_string("/proc/self/limits").unwrap_or_default();
        judge(&limits)
    })
}

fn judge(limits: &str) -> Finding {
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"));
    let soft = line.and_then(|line| line.split_whitespace().next());
    let message = |files: u64| format!("a process may open {files} files");
    let hint = "raise the limit with `ulimit -n 65536`, the service's `LimitNOFILE=`, or the container runtime's settings";
    match soft.map(str::parse::<u64>) {
        Some(Ok(files)) if files < MIN_OPEN_FILES => {
            Finding::fail(Process, FEW_FILES, format!("{}, less than {MIN_OPEN_FILES}", message(files)), hint)
        }
        Some(Ok(files)) if files < RECOMMENDED_OPEN_FILES => Finding::warn(Process, FEW_FILES, message(files), hint),
        Some(Ok(files)) => Finding::ok(Process, message(files)),
        _ => Finding::ok(Process, "the number of open files is not limited"),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Status, judge};

    #[test]
    fn reports_a_low_open_file_limit() {
        let status =
            |soft: &str| judge(&format!("Max open files            {soft}                 4096                 files\n")).status;
        assert_eq!(
            [status("256"), status("1024"), status("65536"), status("unlimited")],
            [Status::Fail, Status::Warn, Status::Ok, Status::Ok]
        );
    }
}
