//! The two sites with a login: the console for the department's staff, and the portal for partners. Each has its own path
//! prefix and cookies, so that a proxy can expose one without the other.

pub(super) const CONSOLE: &str = "/console";
pub(super) const PORTAL: &str = "/portal";

fn is_under(path: &str, base: &str) -> bool {
    path.strip_prefix(base).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
}

/// Returns the path prefix of the site that `path` belongs to.
pub(super) fn base_of(path: &str) -> &'static str {
    if is_under(path, PORTAL) { PORTAL } else { CONSOLE }
}

/// Returns `path` if it is a page of either site or the status page, and otherwise `/console`. This prevents open redirects.
pub(super) fn safe_return_path(path: &str) -> String {
    let plain = path.bytes().all(|byte| byte.is_ascii_graphic()) && !path.contains('\\') && !path.contains("//");
    if (is_under(path, base_of(path)) || path == "/") && plain { path.to_owned() } else { CONSOLE.to_owned() }
}
