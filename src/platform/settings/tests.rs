//! Tests of loading settings from files, variables and flags.

use std::{ffi::OsString, os::unix::ffi::OsStringExt, time::Duration};

use config::{File, FileFormat};
use secrecy::ExposeSecret;

use super::{
    layers::{check_utf8_variable, environment},
    *,
};
use errors::Faults;

fn load(text: &str) -> Result<Config, Vec<Fault>> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("hub.toml");
    std::fs::write(&path, text).unwrap();
    Config::load(Some(&path), None)
}

/// Otherwise the hub would start with an empty database.
#[test]
fn reports_a_database_misplaced_by_an_earlier_version() {
    let dir = tempfile::tempdir().unwrap();
    let (data, old_folder) = (dir.path().join("a%20b"), dir.path().join("a b"));
    std::fs::create_dir(&data).unwrap();
    std::fs::create_dir(&old_folder).unwrap();
    assert!(Config::load(None, Some(&data)).is_ok());
    std::fs::write(old_folder.join("hub.db"), "").unwrap();
    let faults = Config::load(None, Some(&data)).unwrap_err();
    assert!(faults[0].to_string().contains("a b/hub.db"), "{faults:?}");
    std::fs::write(data.join("hub.db"), "").unwrap();
    assert!(Config::load(None, Some(&data)).is_ok());
}

/// For example, `CIVILHUB__STORE` is set instead of `CIVILHUB__STORE__URL`. The value may contain a password.
#[test]
fn value_given_for_a_section_is_not_quoted() {
    let message = Faults(load("store = 'postgres://hub:s3cret@db/hub'").unwrap_err()).to_string();
    assert!(message.contains("for key `store`") && !message.contains("s3cret"), "{message}");
}

/// Other errors would quote the value, and `hub.data` would use it as a folder name.
#[test]
fn rejects_a_misplaced_url_without_showing_its_password() {
    let (url, pairs) = ("'amqp://hub:s3cret@mq/v'", "'host=db password=s3cret'");
    for (key, value) in [
        ("bus.kind", url),
        ("bus.kind", pairs),
        ("router.linger", pairs),
        ("hub.data", url),
        ("http.listen", url),
        ("hub.systems", "['tekun', 'amqp://hub:s3cret@mq/v']"),
    ] {
        let message = Faults(load(&format!("{key} = {value}")).unwrap_err()).to_string();
        assert!(message.contains(&format!("`{key}` contains a URL")) && !message.contains("s3cret"), "{message}");
    }
    let good = "oidc.role_claim = 'https://idp:8443/roles'\nkeys.file = '/run/passwords/a:b@c'\n\
                log.level = 'info,web::console::password=debug'\noidc.roles = ['Reset Password=viewer']";
    load(&format!("bus.url = {url}\nenv.A = {pairs}\noidc.client_secret = {pairs}\n{good}")).unwrap();
}

#[test]
fn file_overrides_defaults_and_flag_overrides_file() {
    let config = load("[hub]\ndata = \"from-file\"\n[router]\nlinger = \"1s\"\n[env]\nBANK_SECRET = \"s\"").unwrap();
    assert_eq!((config.hub.data.as_path(), config.router.linger), (Path::new("from-file"), Duration::from_secs(1)));
    assert_eq!(
        (config.router.batch, config.bus.kind),
        (2048, BusKind::Embedded),
        "settings missing from the file keep their defaults"
    );
    assert_eq!(config.env.get("BANK_SECRET").map(String::as_str), Some("s"), "variable names keep their case");
    assert_eq!(config.store_url(), "sqlite://from-file/hub.db");
    let flagged = Config::load(None, Some(Path::new("/flag"))).unwrap();
    assert_eq!((flagged.bus_dir(), flagged.key_file()), (PathBuf::from("/flag/bus"), PathBuf::from("/flag/keys.toml")));
    assert_eq!((flagged.inbox(), flagged.lake_url()), (PathBuf::from("/flag/inbox"), "/flag/lake".to_owned()));
}

#[test]
fn missing_default_paths_fall_back_to_the_system_folder() {
    let machine = tempfile::tempdir().unwrap();
    std::fs::create_dir(machine.path().join("partners")).unwrap();
    let mut paths = Config::load(None, None).unwrap().paths;
    paths.adapters = "elsewhere".into();
    paths.fall_back_to(machine.path(), false);
    assert_eq!(paths.partners, machine.path().join("partners"));
    assert_eq!(
        (paths.adapters, paths.rules),
        ("elsewhere".into(), "config/rules".into()),
        "an explicit path and a path without a fallback are unchanged"
    );
}

#[test]
fn reports_every_unknown_key_and_invalid_value() {
    let faults = load("[bus]\npartition = 3\n[rooter]\nbatch = 1\n[hub]\nfolder = \"x\"").unwrap_err();
    let text = Faults(faults).to_string();
    for part in
        ["`bus.partition`", "did you mean `bus.partitions`?", "`rooter`", "did you mean `router`?", "`hub.folder`", "hub.toml"]
    {
        assert!(text.contains(part), "{part} in {text}");
    }
    let faults = load("[retention]\nledger = \"1h\"\ndead_letters = \"1d\"\nfiles = \"\"").unwrap_err();
    assert!(Faults(faults).to_string().contains("retention.ledger"), "data younger than a day is still in use");
    let faults =
        load("[bus]\npartitions = 0\nprefetch = 0\nkind = \"rabbitmq\"\n[router]\nbatch = 0\n[lake]\nbatch = 0").unwrap_err();
    assert_eq!(faults.len(), 5, "{faults:?}");
    let rabbitmq = "[bus]\nkind = \"rabbitmq\"\nurl = \"amqp://broker\"";
    assert!(load("").unwrap().archive_after().is_some());
    assert_eq!(load(rabbitmq).unwrap().archive_after(), None, "an archive in the data folder of a pod would be lost");
    assert!(load(&format!("{rabbitmq}\n[retention]\narchive = \"s3://archive\"")).unwrap().archive_after().is_some());
    assert!(load("[store]\nconnections = 3").is_err() && load("[store]\nconnections = 4").is_ok());
}

#[test]
fn environment_values_are_taken_literally() {
    let set = [
        ("CIVILHUB__BUS__PREFIX", "2."),
        ("CIVILHUB__OIDC__CLIENT_SECRET", "0123"),
        ("CIVILHUB__HUB__SYSTEMS", "12345"),
        ("CIVILHUB__ROUTER__BATCH", "64"),
        ("CIVILHUB__ENV__BANK_URL", "a"),
    ];
    let set = set.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let layers = config::Config::builder().add_source(File::from_str(DEFAULTS, FileFormat::Toml));
    let merged = layers.add_source(environment().source(Some(set))).build().unwrap();
    let config = Config::read(merged.cache, None, None).unwrap();
    assert_eq!((config.bus.prefix.as_str(), config.router.batch), ("2.", 64));
    assert_eq!(config.variable("BANK_URL").as_deref(), Some("a"));
    assert_eq!((config.oidc.client_secret.expose_secret(), config.hub.systems), ("0123", vec!["12345".to_owned()]));
}

/// `make package` runs `sudo -u civilhub civilhub doctor` in root's home directory.
#[test]
fn policies_fall_back_when_the_working_directory_is_inaccessible() {
    let policies = |text: &str| {
        let mut paths = load(text).unwrap().paths;
        paths.fall_back_to(Path::new("/machine"), true);
        paths.policies
    };
    assert_eq!(policies(""), Path::new("/machine/policies"));
    assert_eq!(policies("[paths]\npolicies = \"own\""), Path::new("own"));
}

#[test]
fn syntax_error_has_a_line_number_and_quotes_nothing() {
    let faults = load("[bus]\nurl = \"amqp://u:geheim@h/v\n").unwrap_err();
    assert!(faults[0].place.row.is_some(), "{faults:?}");
    assert!(!Faults(faults).to_string().contains("geheim"));
}

/// The value may be a URL with a password, which must not reach the log.
#[test]
fn a_variable_in_gbk_is_named_and_not_quoted() {
    let gbk = || OsString::from_vec(b"postgres://hub:geheim@db/\xc3\xf1\xd5\xfe".to_vec());
    let message = check_utf8_variable("CIVILHUB__STORE__URL".into(), &gbk()).unwrap().to_string();
    assert!(message.contains("`CIVILHUB__STORE__URL`") && !message.contains("geheim"), "{message}");
    assert!(check_utf8_variable("OLDPWD".into(), &gbk()).is_none());
    assert!(check_utf8_variable("CIVILHUB__HUB__DATA".into(), "民政".as_ref()).is_none());
}

/// The path must be rejected before any keys are created in it.
#[test]
fn rejects_a_non_utf8_data_folder() {
    let data = PathBuf::from(OsString::from_vec(b"/srv/\xc3\xf1\xd5\xfe".to_vec()));
    assert!(Faults(Config::load(None, Some(&data)).unwrap_err()).to_string().contains("`hub.data`"));
}

/// These values would put keys and records into the working directory, or into a folder named `~` or `oss:`.
#[test]
fn rejects_misleading_paths_and_urls() {
    for (text, is_good) in [
        ("hub.data = ''", false),
        ("hub.data = '~/d'", false),
        ("retention.archive = 'oss://civil/archive'", false),
        ("retention.archive = 'file:///srv/archive'", false),
        ("hub.data = '~d'", true),
        ("hub.data = ''\nkeys.file = '/run/keys.toml'", true),
        ("retention.archive = 's3://civil/archive'", true),
        ("http.url = 'https://Hub.example.cn:443/'", true),
        ("http.url = 'http://[::1]:8080'", true),
        ("http.url = 'hub.example.cn:8443'", false),
        ("http.url = 'https://hub.example.cn/civilhub/'", false),
        ("http.url = 'https://user:hush@hub.example.cn'", false),
    ] {
        assert_eq!(load(text).is_ok(), is_good, "{text}");
    }
}

#[test]
fn reports_a_value_of_the_wrong_type() {
    for (text, part) in [
        ("[bus]\nkind = \"kafka\"", "kafka"),
        ("[router]\nlinger = \"soon\"", "soon"),
        ("[lake]\nlinger = \"soon\"", "soon"),
        // With such a short period, a file that awaits its commit would be deleted as unreferenced.
        ("[retention]\nlake_versions = \"1s\"", "retention.lake_versions"),
        ("[bus]\npartitions = 70000", "70000"),
        ("[bus]\npartitions = -1", "-1"),
        ("hub = 5", "hub"),
        ("[hub", "hub.toml"),
    ] {
        let faults = load(text).unwrap_err();
        assert!(faults.iter().all(|fault| fault.code == BAD_CONFIG), "{text}");
        assert!(Faults(faults.clone()).to_string().contains(part), "{text}: {faults:?}");
    }
}

#[test]
fn batch_and_prefetch_are_derived_from_each_other() {
    for (text, expected) in [
        ("", (2_048, 4_096)),
        ("[router]\nbatch = 512", (512, 1_024)),
        ("[router]\nbatch = 100000", (100_000, u16::MAX)),
        ("[bus]\nprefetch = 1024", (512, 1_024)),
        ("[bus]\nprefetch = 1", (1, 1)),
        ("[bus]\nprefetch = 700\n[router]\nbatch = 100", (100, 700)),
    ] {
        let config = load(text).unwrap();
        assert_eq!((config.router.batch, config.bus.prefetch), expected, "{text}");
    }
}

/// Records of a new township, and payments through a new bank, must not need a new release.
#[test]
fn added_divisions_and_banks_work_like_built_in_ones() {
    use model::china::{codes, division};

    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    let bank = |value: &str| codes::CodeLists::embedded().get("bank").unwrap().find(value).map(|bank| bank.code.clone());
    assert!(division::is_unlisted("220171998001") && !division::is_issuing_place("220197"));
    assert_eq!((codes::has("bank_codes", "SAMPLE"), bank("示例农商银行")), (Some(false), None));
    let places = "220171998001,示例社区\r\n,\r\n220171998, 示例街道,220171996000,2023\r\n220197,\"示例区\"\r\n220171001,别名街道\r\n220171996,兴隆山街道,220171100,2021\r\n220184,公主岭市,220381,2020\r\n";
    write("added-divisions.csv", &format!("\u{feff}code,name_zh,old_code,since\r\n{places}"));
    let banks = "新增银行,,\rname_zh,code,note\r示例银行,SAMPLE,\r示例行,SAMPLE\r示例农商银行,JLRCU,\r中国银行,BOC,\r";
    std::fs::write(dir.path().join("added-banks.csv"), encoding_rs::GBK.encode(banks).0).unwrap();
    write("hub.toml", &format!("[paths]\npolicies = {:?}\n", dir.path()));
    for _ in 0..2 {
        Config::load(Some(&dir.path().join("hub.toml")), None).unwrap();
    }
    assert_eq!(division::normalise("220171998").unwrap(), "220171998000");
    assert_eq!(division::path("220171998001").unwrap()[3..], ["示例街道", "示例社区"]);
    assert_eq!(division::township("220171", "示例").unwrap(), "220171998000");
    // Adapters make keys of it.
    assert_eq!(division::township("220171", "兴隆山").unwrap(), "220171100000");
    assert_eq!(division::find("220171001").unwrap().name, "临河街道办事处");
    assert_eq!(division::all().iter().filter(|one| one.kind == "added").map(|one| one.level).collect::<Vec<_>>(), [4, 4, 5, 3]);
    assert!(
        division::is_issuing_place("220197") && division::is_unlisted("220171998002") && !division::is_unlisted("220171998001")
    );
    // By this a disaster counts a township once.
    for code in ["220171100000", "220171996000", "220171998000"] {
        assert_eq!([2020, 2021, 2023].map(|year| division::stem_in(code, year)), ["220171100", "220171996", "220171998"]);
        assert_eq!(division::stems(code), ["220171998", "220171996", "220171100"]);
    }
    assert_eq!(codes::has("bank_codes", "SAMPLE"), Some(true));
    let banks = ["示例银行", "示例行", "示例农商银行", "建行"].map(|name| bank(name).unwrap());
    assert_eq!(banks, ["SAMPLE", "SAMPLE", "JLRCU", "CCB"]);
}
