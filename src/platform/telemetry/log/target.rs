//! Maps between crate names (`civilhub_bus`) and the log targets (`civilhub::bus`) used in logs and in `log.level`.

const CRATE_PREFIX: &str = "civilhub_";
const TARGET_PREFIX: &str = "civilhub::";

/// Converts a Rust module path to the target shown in logs, for example `civilhub_bus::send` to `civilhub::bus::send`. Paths
/// that do not start with `civilhub_` are unchanged.
pub(super) fn display_name(module: &str) -> String {
    module.strip_prefix(CRATE_PREFIX).map_or_else(|| module.to_owned(), |rest| format!("{TARGET_PREFIX}{rest}"))
}

/// Adds the real crate names to a log level setting. For example, `info,civilhub::bus=debug` becomes
/// `info,civilhub::bus=debug,civilhub_bus=debug`. The original directives are kept, because `civilhub::cli` and the like are
/// modules of the binary.
pub(super) fn levels(setting: &str) -> String {
    let mut levels = Vec::new();
    for directive in setting.split(',').map(str::trim) {
        levels.push(directive.to_owned());
        levels.extend(directive.strip_prefix(TARGET_PREFIX).map(|rest| format!("{CRATE_PREFIX}{rest}")));
    }
    levels.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crates_are_shown_as_modules_of_civilhub() {
        assert_eq!(display_name("civilhub_bus::rabbit::consumer"), "civilhub::bus::rabbit::consumer");
        assert_eq!(display_name("civilhub::cli"), "civilhub::cli");
        assert_eq!(display_name("lapin::channel"), "lapin::channel");
    }

    #[test]
    fn a_directive_also_applies_to_the_crate_of_that_name() {
        assert_eq!(levels("info,lapin=warn"), "info,lapin=warn");
        assert_eq!(levels("info, civilhub::bus=debug"), "info,civilhub::bus=debug,civilhub_bus=debug");
    }
}
