//! Maps between crate names (`civilhub_bus`) and the log targets (`civilhub::bus`) used in logs and in `log.level`.

const CRATE_PREFIX: &str = "civilhub_";
const TARGET_PREFIX: &str = "civilhub::";

/// Returns the log target shown for a Rust module path.
pub(super) fn display_name(module: &str) -> String {
    module.strip_prefix(CRATE_PREFIX).map_or_else(|| module.to_owned(), |rest| format!("{TARGET_PREFIX}{rest}"))
}

/// Translates a level setting such as `info,civilhub::bus=debug` to the real module paths. Each directive is also kept as it
/// is, because `civilhub::cli` and the like are modules of the binary.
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
