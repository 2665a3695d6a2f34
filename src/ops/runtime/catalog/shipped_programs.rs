//! Recognizes mapping scripts shipped with the product, which are known to be valid without compiling them.

use std::{collections::BTreeMap, sync::LazyLock};

use mapping::{MapContext, include};

/// The code table names of each shipped adapter.
static TABLES: LazyLock<BTreeMap<&str, Vec<String>>> = LazyLock::new(|| {
    let tables = |(name, content): &(&'static str, &[u8])| {
        let system = name.strip_prefix("adapters/")?.strip_suffix("/adapter.toml")?;
        let settings: toml::Table = toml::from_slice(content).ok()?;
        let codes = settings.get("codes").and_then(toml::Value::as_table);
        Some((system, codes.into_iter().flat_map(toml::Table::keys).cloned().collect()))
    };
    assets::FILES.iter().filter_map(tables).collect()
});

/// Returns whether the mapping script `program` is known to compile, because it is identical to a built-in script of its source
/// system and the adapter still has all built-in code tables.
///
/// Compilation depends on nothing else, and the test suite compiles all built-in scripts. In a build with a broken one, the
/// error appears at its first row.
pub fn is_shipped(program: &str, context: &MapContext) -> bool {
    let folder = format!("adapters/{}/", context.system);
    let scripts = || {
        assets::FILES.iter().filter_map(|(name, content)| Some((name.strip_prefix(&folder)?, std::str::from_utf8(content).ok()?)))
    };
    let read = |wanted: &str| scripts().find(|(name, _)| *name == wanted).map(|(_, text)| text.to_owned());
    let is_identical =
        |(name, text): (&str, &str)| name.ends_with(".vrl") && include::expand_with(text, read).is_ok_and(|text| text == program);
    let has_all = |tables: &Vec<String>| tables.iter().all(|name| context.codes.contains_key(name));
    scripts().any(is_identical) && TABLES.get(context.system.as_str()).is_some_and(has_all)
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use adapter::spec::{self, CompileMode};

    use super::*;

    /// Returns the startup error codes of the funeral adapter after one of its files is changed.
    fn faults(file: &str, change: fn(String) -> String) -> Vec<String> {
        let (dir, original) =
            (tempfile::tempdir().unwrap(), Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../adapters/funeral"));
        fs::create_dir(dir.path().join("funeral")).unwrap();
        for name in ["adapter.toml", "hh.vrl"] {
            let text = fs::read_to_string(original.join(name)).unwrap();
            fs::write(dir.path().join("funeral").join(name), if name == file { change(text) } else { text }).unwrap();
        }
        let (_, faults) = spec::load_named(dir.path(), &[], CompileMode::Unless(is_shipped));
        faults.iter().map(|fault| fault.code.to_string()).collect()
    }

    #[test]
    fn startup_still_detects_a_changed_script_or_a_missing_code_table() {
        assert_eq!(faults("hh.vrl", |text| text), [""; 0]);
        assert_eq!(faults("hh.vrl", |text| text + "\n. = ["), ["CH-3001"]);
        assert_eq!(faults("adapter.toml", |text| text.replace("[codes.swyy", "[codes.causes")), ["CH-3001"]);
    }

    /// Otherwise startup would silently become slow again.
    #[test]
    fn every_shipped_script_is_recognized() {
        let (specs, faults) = spec::list_all(&assets::embedded_adapters().unwrap());
        assert_eq!((specs.len(), faults), (TABLES.len(), Vec::new()));
        for spec in specs {
            let context = MapContext { system: spec.slug.to_string(), codes: spec.codes, ..MapContext::default() };
            for object in spec.objects {
                let text = include::expand(&fs::read_to_string(&object.program).unwrap(), &object.program).unwrap();
                assert!(is_shipped(&text, &context), "{}", object.program.display());
            }
        }
    }
}
