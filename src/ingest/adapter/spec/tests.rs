use tempfile::TempDir;

use super::*;
use mapping::PROGRAM_INVALID;
use model::clock;

const TOML: &str = r#"[system]
slug = "funeral"
name = "殡葬管理信息系统"
owner = "social-affairs"

[source]
kind = "file"
folder = "${DROP}/funeral"

[schedule]
every = "90s"

[[object]]
name = "HH"
files = "HH??????.DBF"
format = "dbf"
key = ["HHH"]
datasets = ["funeral-record"]
limit = 5

[codes.SEX]
"男" = "1"
"女" = 2

[ignore]
NL = "derived from the birth date"
"#;
const PROGRAM: &str = ". = [{\"dataset\": \"funeral-record\", \"x\": code!(\"SEX\", .XB)}]\n";

fn folder(name: &str, toml: &str, programs: &[(&str, &str)]) -> (TempDir, PathBuf) {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join(name);
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("adapter.toml"), toml).unwrap();
    for (file, text) in programs {
        fs::write(dir.join(file), text).unwrap();
    }
    (root, dir)
}

#[test]
fn declared_field_names_include_fields_but_not_code_values() {
    let toml = TOML.replace("limit = 5", "columns = ['配偶/姓名']\ntext = '证号'\ndates = ['日期']");
    let toml = format!("{toml}'HH: 成员[].年龄' = 'x'\n'GH: 备注' = 'x'\n");
    let (_root, dir) = folder("funeral", &toml, &[("hh.vrl", &PROGRAM.replace(".XB", ".\"性别\""))]);
    let spec = AdapterSpec::load(&dir).unwrap_or_else(|faults| panic!("{faults:?}"));
    let names = spec.declared_field_names("HH");
    let is_declared = |name: &str| names.iter().any(|declared| declared == name);
    assert!(["配偶/姓名", "配偶", "证号", "日期", "成员", "年龄", "性别"].into_iter().all(is_declared), "{names:?}");
    assert!(!["男", "备注"].into_iter().any(is_declared) && spec.declared_field_names("GH").is_empty(), "{names:?}");
}

#[test]
fn loads_a_valid_folder() {
    let (_root, dir) = folder("funeral", TOML, &[("hh.vrl", PROGRAM)]);
    let spec = AdapterSpec::load(&dir).unwrap_or_else(|faults| panic!("{faults:?}"));
    assert_eq!((spec.slug.as_str(), spec.kind, spec.every), ("funeral", SourceKind::File, Duration::from_secs(90)));
    assert_eq!(spec.source["folder"].as_str(), Some("${DROP}/funeral"));
    let object = spec.object("HH").unwrap();
    assert_eq!((object.key.as_slice(), object.datasets[0].as_str()), (["HHH".to_owned()].as_slice(), "funeral-record"));
    assert_eq!(object.options.keys().collect::<Vec<_>>(), ["files", "format", "limit"]);
    assert_eq!(object.options["limit"].as_integer(), Some(5));
    assert!(spec.mapper("HH").is_some() && spec.mapper("XX").is_none());
    assert_eq!(spec.codes["SEX"].find("女").unwrap().code, "2");
    assert_eq!(spec.ignore["NL"], "derived from the birth date");
}

#[test]
fn an_object_writes_one_version_of_a_dataset() {
    let version = |datasets: &str| {
        let (_root, dir) = folder("funeral", &TOML.replace("[\"funeral-record\"]", datasets), &[("hh.vrl", PROGRAM)]);
        let spec = AdapterSpec::load(&dir).map_err(|faults| faults[0].code);
        spec.map(|spec| spec.objects[0].version(&"funeral-record".into()))
    };
    assert_eq!(version(r#"["funeral-record", "person/v2"]"#), Ok(1));
    assert_eq!(version(r#"["funeral-record/v2"]"#), Ok(2));
    for wrong in [r#"["funeral-record/2"]"#, r#"["funeral-record/v0"]"#, r#"["funeral-record", "funeral-record/v2"]"#] {
        assert_eq!(version(wrong), Err(SPEC_VALUE), "{wrong}");
    }
}

#[test]
fn reports_every_error_with_its_line() {
    let toml = TOML
        .replace("slug = \"funeral\"", "slug = \"funerals\"")
        .replace("owner =", "ownr =")
        .replace("kind = \"file\"", "kind = \"fil\"")
        .replace("every = \"90s\"", "every = \"often\"")
        .replace("key = [\"HHH\"]", "key = \"HHH\"")
        .replace("[ignore]", "[ignored]");
    let (_root, dir) = folder("funeral", &toml, &[("hh.vrl", "x = residnt_id!(.x)\n")]);
    let faults = AdapterSpec::load(&dir).unwrap_err();
    let found: Vec<(Code, Option<u64>)> = faults.iter().map(|fault| (fault.code, fault.place.row)).collect();
    let expected = [
        (SPEC_UNKNOWN_KEY, Some(25)),
        (SPEC_UNKNOWN_KEY, Some(4)),
        (SPEC_VALUE, Some(2)),
        (SPEC_VALUE, Some(1)),
        (SPEC_VALUE, Some(7)),
        (SPEC_VALUE, Some(11)),
        (SPEC_VALUE, Some(17)),
        (PROGRAM_INVALID, Some(1)),
    ];
    assert_eq!(found, expected, "{faults:#?}");
    assert_eq!(faults[0].hint.as_deref(), Some("did you mean `ignore`?"));
    assert_eq!(faults[1].hint.as_deref(), Some("did you mean `owner`?"));
    assert_eq!(faults[4].hint.as_deref(), Some("did you mean `file`?"));
    assert!(
        faults[0].place.file.as_deref().unwrap().ends_with("adapter.toml")
            && faults[7].place.file.as_deref().unwrap().ends_with("hh.vrl")
    );
}

#[test]
fn rejects_bad_syntax_missing_scripts_and_invalid_values() {
    let cases = [
        ("[system\nslug = 1", SPEC_SYNTAX),
        ("", SPEC_VALUE),
        ("system = 1", SPEC_VALUE),
        (&TOML.replace("name = \"HH\"", "name = \"XX\""), SPEC_PROGRAM_MISSING),
        (&TOML.replace("name = \"HH\"", "name = \"HH\"\nprogram = \"../hh.vrl\""), SPEC_VALUE),
        (&TOML.replace("[[object]]", "[[object]]\nname = \"hh\"\nkey = [\"a\"]\ndatasets = [\"a\"]\n[[object]]"), SPEC_VALUE),
    ];
    for (toml, code) in cases {
        let (_root, dir) = folder("funeral", toml, &[("hh.vrl", PROGRAM)]);
        let faults = AdapterSpec::load(&dir).unwrap_err();
        assert!(faults.iter().any(|fault| fault.code == code), "{toml}: {faults:?}");
    }
}

#[test]
fn a_lazily_compiled_script_reports_errors_on_the_first_row() {
    let (root, _dir) = folder("funeral", TOML, &[("hh.vrl", ". = [")]);
    let (loaded, faults) = load_all(root.path());
    assert_eq!((loaded.len(), faults[0].code), (0, PROGRAM_INVALID));
    let (listed, none) = list_all(root.path());
    assert_eq!((listed[0].objects[0].datasets[0].as_str(), none.len()), ("funeral-record", 0));
    let (data, meta) = (serde_json::json!({}).into(), serde_json::json!({}).into());
    let row = mapping::Row { object: "HH".to_owned(), origin: "a#1".to_owned(), file: "a".to_owned(), number: 1, data, meta };
    let mut runtime = mapping::MapRuntime::new(&model::china::keyed_hash::KeyedHash::new(b"key"), clock::now());
    assert_eq!(listed[0].objects[0].mapper.run(&mut runtime, &row).unwrap_err(), faults);
}

#[test]
fn load_all_reports_the_errors_of_all_folders() {
    let (root, _dir) = folder("funeral", TOML, &[("hh.vrl", PROGRAM)]);
    for name in ["tekun", "shelter"] {
        fs::create_dir(root.path().join(name)).unwrap();
        fs::write(root.path().join(name).join("adapter.toml"), "[sistem]").unwrap();
    }
    fs::create_dir(root.path().join("not-an-adapter")).unwrap();
    let (specs, faults) = load_all(root.path());
    assert_eq!((specs.len(), faults.len()), (1, 4), "{faults:?}");
    let (_, faults) = load_all(&root.path().join("nowhere"));
    assert_eq!(faults[0].code, SPEC_UNREADABLE);
}

#[test]
fn parses_poll_intervals() {
    let every = |text: &str| {
        let (_root, dir) = folder("funeral", &TOML.replace("90s", text), &[("hh.vrl", PROGRAM)]);
        AdapterSpec::load(&dir).map(|spec| spec.every.as_secs()).map_err(|faults| faults[0].code)
    };
    for (text, seconds) in [("1s", 1), ("15m", 900), ("2h", 7200), ("1d", 86_400)] {
        assert_eq!(every(text), Ok(seconds), "{text}");
    }
    for text in ["", "0s", "500ms", "5", "5w", "-1s", "1分"] {
        assert_eq!(every(text), Err(SPEC_VALUE), "{text}");
    }
}
