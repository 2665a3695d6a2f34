//! Maps between Rust module paths and the stable log targets `civilhub::<module>` used in logs and in `log.level`.

/// Crate and module paths, each with its log target after `civilhub::`. With an empty name, the crate's modules appear
/// directly under `civilhub`.
const NAMES: [(&str, &str); 20] = [
    ("civilhub_store::ledger", "ledger"),
    ("civilhub_store::facts", "facts"),
    ("civilhub_store::dead", "dead"),
    ("civilhub_pipeline::replay", "dead::replay"),
    ("civilhub_pipeline::collect", "dead::collect"),
    ("civilhub_hub::doctor", "doctor"),
    ("civilhub_hub::oidc", "console::oidc"),
    ("civilhub_adapter", "adapter"),
    ("civilhub_bus", "bus"),
    ("civilhub_hub", "hub"),
    ("civilhub_kit", "kit"),
    ("civilhub_lake", "deliver::lake"),
    ("civilhub_map", "adapter::map"),
    ("civilhub_simulate", "simulate"),
    ("civilhub_store", "store"),
    ("civilhub_affairs", ""),
    ("civilhub_base", ""),
    ("civilhub_people", ""),
    ("civilhub_pipeline", ""),
    ("civilhub_web", ""),
];

const PROGRAM: &str = "civilhub";

/// Returns the rest of `path` after `module`, if the path is inside that module.
fn within<'a>(path: &'a str, module: &str) -> Option<&'a str> {
    path.strip_prefix(module).filter(|rest| rest.is_empty() || rest.starts_with("::"))
}

fn named(name: &str) -> String {
    if name.is_empty() { PROGRAM.to_owned() } else { format!("{PROGRAM}::{name}") }
}

/// Returns the log target shown for a Rust module path.
pub(super) fn display_name(module: &str) -> String {
    let found = NAMES.iter().find_map(|(path, name)| Some(named(name) + within(module, path)?));
    found.unwrap_or_else(|| module.to_owned())
}

/// Translates a level setting such as `info,civilhub::bus=debug` to the real module paths.
pub(super) fn levels(setting: &str) -> String {
    let mut levels = Vec::new();
    for part in setting.split(',').map(str::trim) {
        let end = part.find(['[', '=']).unwrap_or(part.len());
        let (name, level) = part.split_at(end);
        levels.push(part.to_owned());
        if within(name, PROGRAM).is_none_or(str::is_empty) {
            continue;
        }
        for (path, target) in NAMES {
            let target = named(target);
            if let Some(rest) = within(name, &target) {
                levels.push(format!("{path}{rest}{level}"));
            } else if within(&target, name).is_some() {
                levels.push(format!("{path}{level}"));
            }
        }
    }
    levels.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn module_path_maps_to_its_documented_target() {
        for (module, name) in [
            ("civilhub_bus::rabbit::consumer", "civilhub::bus::rabbit::consumer"),
            ("civilhub_people::identity::link", "civilhub::identity::link"),
            ("civilhub_store", "civilhub::store"),
            ("civilhub_store::ledger::chain", "civilhub::ledger::chain"),
            ("civilhub_lake::compact", "civilhub::deliver::lake::compact"),
            ("civilhub::cli", "civilhub::cli"),
            ("lapin::channel", "lapin::channel"),
        ] {
            assert_eq!(display_name(module), name);
        }
    }

    #[test]
    fn level_applies_to_its_module_and_submodules() {
        let expanded = |setting: &str| levels(setting).split(',').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(expanded("info,lapin=warn"), ["info", "lapin=warn"]);
        assert!(expanded("info, civilhub::bus=debug").contains(&"civilhub_bus=debug".to_owned()));
        assert!(expanded("civilhub::identity::link=debug").contains(&"civilhub_people::identity::link=debug".to_owned()));
        let adapter = expanded("civilhub::adapter=debug");
        assert!(adapter.contains(&"civilhub_adapter=debug".to_owned()) && adapter.contains(&"civilhub_map=debug".to_owned()));
        assert!(!adapter.iter().any(|level| level.starts_with("civilhub_bus")));
    }
}
