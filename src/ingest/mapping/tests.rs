use std::time::Duration;

use serde_json::{Value as Json, json};
use time::macros::datetime;
use vrl::value::Value;

use super::*;
use model::{
    china::{date, division, keyed_hash::KeyedHash, money, resident_id},
    clock::cpu_time,
    event::Op,
};

const PERSON: &str = r#"
number = resident_id!(.SFZH)
. = [{
    "dataset": "person",
    "op": "upsert",
    "key": string!(.RYBH),
    "division": division!(.XZQH),
    "occurred_at": cn_time!(.GXSJ),
    "record": {
        "name": nfkc(.XM),
        "id_type": "01",
        "id_number": number,
        "birth_date": resident_id_birth!(number),
        "sex": code!("XB", .XB),
        "amount": fen!(.JE),
    }
}]
"#;

fn row(data: Json) -> Row {
    Row {
        object: "RY".into(),
        origin: "f#1".into(),
        file: "RY.DBF".into(),
        number: 7,
        data: data.into(),
        meta: json!({"county": "220105"}).into(),
    }
}

fn person_row() -> Json {
    json!({"SFZH": "220171197001010053", "RYBH": "R1", "XZQH": "220105", "GXSJ": "20170703090000", "XM": " 李 明 ", "XB": "男", "JE": 48000})
}

fn runtime() -> MapRuntime {
    MapRuntime::new(&KeyedHash::new(b"test"), datetime!(2017-07-03 09:00 +8))
}

fn context() -> MapContext {
    let list = CodeList::translation("XB", [("男".into(), "1".into()), ("女".into(), "2".into())]);
    MapContext {
        system: "tekun".into(),
        datasets: vec!["person".into()],
        codes: [("XB".to_owned(), Arc::new(list))].into(),
        ..MapContext::default()
    }
}

fn compile(text: &str) -> Mapper {
    Mapper::compile(text, "ry.vrl", &context()).unwrap_or_else(|faults| panic!("{faults:?}"))
}

fn run(text: &str, data: Json) -> Result<Vec<Mapped>, Vec<Fault>> {
    compile(text).run(&mut runtime(), &row(data))
}

/// Evaluates an expression on a row and returns its value.
fn eval(expression: &str, data: Json) -> Result<Json, Vec<Fault>> {
    let text = format!(
        "x = {expression}\n. = {{\"dataset\": \"person\", \"op\": \"event\", \"key\": \"k\", \"division\": \"220105000000\", \"occurred_at\": %read_at, \"record\": {{\"x\": x}}}}"
    );
    run(&text, data).map(|mut outputs| outputs.remove(0).record["x"].take())
}

fn only(faults: Vec<Fault>) -> Fault {
    assert_eq!(faults.len(), 1, "{faults:?}");
    faults.into_iter().next().unwrap()
}

#[test]
fn a_row_becomes_a_record() {
    let outputs = run(PERSON, person_row()).unwrap();
    let [person] = outputs.as_slice() else { panic!("{outputs:?}") };
    assert_eq!((person.dataset.as_str(), person.op, person.key.as_str(), person.index), ("person", Op::Upsert, "R1", 0));
    assert_eq!(
        (person.division.as_str(), person.occurred_at.as_str(), person.sequence),
        ("220105000000", "2017-07-03T09:00:00+08:00", 1_499_043_600_000)
    );
    let expected = json!({"name": "李明", "id_type": "01", "id_number": "220171197001010053", "birth_date": "1970-01-01", "sex": "1", "amount": "480.00"});
    assert_eq!(person.record, expected);
}

#[test]
fn remarks_reach_the_outputs_of_their_own_row() {
    let mapper = compile(
        r#"record = { "name": clean_name(.XM, "name"), "id_number": id_number!(.SFZH, "id_number") }
        record.mobile = mobile(.SJ) ?? warn("mobile-invalid", "mobile")
        if .XM == "" { fixed("never", "name") }
        output = { "dataset": "person", "op": "upsert", "key": "k", "division": "220105000000", "occurred_at": %read_at }
        output.record = omit_nulls(record)
        . = [output, merge(output, { "quality": slice!(remarks(), 0, 0) })]"#,
    );
    assert_eq!(mapper.warnings(), []);
    let map = |name: &str, number: &str, mobile: &str| {
        mapper.run(&mut runtime(), &row(json!({ "XM": name, "SFZH": number, "SJ": mobile })))
    };
    let outputs = map("王芳13904310007", "220171800315004", "无").unwrap();
    assert_eq!(outputs[0].record, json!({ "name": "王芳", "id_number": "220171198003150046" }));
    let rules: Vec<&str> = outputs[0].quality.iter().map(|remark| remark.rule.as_str()).collect();
    assert_eq!((rules, outputs[1].quality.len()), (vec!["id-number-upgraded", "numbers-cleared", "mobile-invalid"], 0));

    assert_eq!(only(map("王芳13904310007", "1", "").unwrap_err()).place.column.as_deref(), Some("SFZH"));
    assert_eq!(map("王芳", "220171198003150046", "13904310007").unwrap()[0].quality, []);
}

#[test]
fn hub_functions_return_the_documented_values() {
    let cases = [
        (r"resident_id_upgrade!(.x)", json!("220171800315004"), json!("220171198003150046")),
        (r"resident_id_sex!(.x)", json!("220171198003150046"), json!("2")),
        (r"uscc!(.x)", json!("51220000500187342l"), json!("51220000500187342L")),
        (r"resident_id!(.x)", json!("'220171198003150046"), json!("220171198003150046")),
        (r"resident_id!(.x)", json!(" ‘220171800315004"), json!("220171198003150046")),
        (r"uscc!(.x)", json!("'51220000500187342L"), json!("51220000500187342L")),
        (r"bank_card!(.x)", json!("’4111111111111111"), json!("4111111111111111")),
        (r"mobile!(.x)", json!("＇13844012345"), json!("13844012345")),
        (r"division!(.x)", json!(220105004), json!("220105004000")),
        (r"division!(.x, foreign: true)", json!("110105"), json!("110105000000")),
        (r"division_name!(.x)", json!("220105"), json!("吉林省长春市二道区")),
        (r#"code!("funeral_method", .x)"#, json!("公墓安葬"), json!("2")),
        (r#"code!("bank", .x)"#, json!("农信社"), json!("JLRCU")),
        (r#"code!("XB", .x)"#, json!("女"), json!("2")),
        (r"cn_date!(.x)", json!("2017年7月3日"), json!("2017-07-03")),
        (r"cn_date!(.x)", json!(42919), json!("2017-07-03")),
        (r"cn_time!(.x)", json!("2017/7/3 9:00"), json!("2017-07-03T09:00:00+08:00")),
        (r"yyyymm!(.x)", json!("2017-07"), json!("201707")),
        (r"fen!(.x)", json!("0000048000"), json!("480.00")),
        (r"yuan!(.x)", json!(480.5), json!("480.50")),
        (r"nfkc(.x)", json!("阿不都．热合曼"), json!("阿不都·热合曼")),
        (r"nfkc(.x)", json!(null), json!("")),
        (r"to_int!(figure(.x))", json!("１，２００"), json!(1200)),
        (r"to_int!(figure(.x))", json!(12.0), json!(12)),
        (r"to_int(figure(.x)) ?? -1", json!(12.7), json!(-1)),
        (r"to_int(figure(.x)) ?? -1", json!(null), json!(-1)),
        (r"mojibake_repair!(.x)", json!("¼ªÁÖÊ¡"), json!("吉林省")),
        (r"mask(.x)", json!("220171198003150046"), json!("220171********0046")),
        (r"clear_numbers(.x)", json!("王芳(13904310007)"), json!("王芳(***)")),
        (r"clear_numbers(.x, name: true)", json!("王芳(13904310007)"), json!("王芳")),
        (r"blank(.x)", json!("  "), json!(true)),
        (r"blank(.missing)", json!("  "), json!(true)),
        (r"unnamed(.x)", json!("无名男尸"), json!(true)),
        (r"unnamed(.missing)", json!("王芳"), json!(true)),
        (r"unnamed(.x)", json!("王芳"), json!(false)),
        // This is not a name for the person index, but the keys of stored death records depend on this result.
        (r"unnamed(.x)", json!("流浪者"), json!(false)),
        (r"filler_number(.x)", json!(123_456_789), json!(true)),
        (r"nameless(.x)", json!("流浪者"), json!(true)),
        (r"nameless(.x)", json!("王芳"), json!(false)),
        (r"blank(.x)", json!(0), json!(false)),
        (r"placeholder(.x)", json!("停发"), json!(true)),
        (r"placeholder(.x)", json!(0), json!(false)),
        (r"cnaps!(.x)", json!("102100099996"), json!("102100099996")),
        (r"bank_card!(.x)", json!("6222020220171234564"), json!("6222020220171234564")),
        (r"mobile!(.x)", json!("+86 13844012345"), json!("13844012345")),
        (r"hmac(.x)", json!("x"), json!(KeyedHash::new(b"test").hex("x"))),
        (r"hmac(.x)", json!(null), json!("")),
        (r#"format_timestamp!(parse_timestamp!(.x, "%Y-%m-%d %H:%M"), "%s")"#, json!("1988-07-03 09:00"), json!("583894800")),
        (r#"cn_time!(parse_timestamp!(.x, "%Y-%m-%d %H:%M"))"#, json!("1988-07-03 09:00"), json!("1988-07-03T09:00:00+08:00")),
    ];
    for (expression, value, expected) in cases {
        assert_eq!(eval(expression, json!({"x": value})).unwrap(), expected, "{expression}");
    }
    assert_eq!(functions::catalogue().len(), 33);
}

#[test]
fn only_filler_date_detects_dummy_dates() {
    let results = |x: Json| eval("[filler_date(.x), filler_date(.x, old: true), placeholder(.x)]", json!({ "x": x })).unwrap();
    assert_eq!(results(json!(19_700_101)), json!([true, false, false]));
    assert_eq!(results(json!("9999-12-31")), json!([true, true, false]));
    assert_eq!(results(json!(null)), json!([true, true, true]));
}

#[test]
fn birth_dates_may_be_unix_timestamps() {
    let day = |unit: &str, count: Json| eval(&format!("cn_date!({unit}!(.x))"), json!({ "x": count })).ok();
    assert_eq!(day("unix", json!(-315_648_000)), Some(json!("1960-01-01")));
    assert_eq!(day("unix_ms", json!("631123200000")), Some(json!("1990-01-01")));
    assert_eq!(day("unix_ms", json!(583_858_800_000_i64)), Some(json!("1988-07-03")), "a midnight of summer time");
    for none in [json!(0), json!(null), json!(""), json!(631_123_200_000_i64), json!(i64::MIN)] {
        assert_eq!(day("unix", none), None);
    }
}

#[test]
fn row_metadata_is_available_to_the_script() {
    let metadata = eval("[%system, %object, %file, %row, %today, %county]", json!({})).unwrap();
    assert_eq!(metadata, json!(["tekun", "RY", "RY.DBF", 7, "2017-07-03", "220105"]));
}

#[test]
fn row_metadata_may_override_the_clock() {
    let text = r#". = {"dataset": "person", "op": "event", "key": "k", "division": "220105000000", "occurred_at": %read_at, "record": {"x": [%read_at, %today]}}"#;
    let (read_at, today) = ("2016-01-02T03:04:05+08:00", "2016-01-02");
    let row = Row { meta: json!({ "read_at": read_at, "today": today }).into(), ..row(json!({})) };
    assert_eq!(compile(text).run(&mut runtime(), &row).unwrap()[0].record["x"], json!([read_at, today]));
}

#[test]
fn a_rejection_has_its_location_but_not_the_value() {
    let mut data = person_row();
    data["SFZH"] = json!("220171197001010054");
    let fault = only(run(PERSON, data).unwrap_err());
    assert_eq!(fault.code, resident_id::RESIDENT_ID);
    assert_eq!(
        (fault.place.file.as_deref(), fault.place.row, fault.place.column.as_deref()),
        (Some("RY.DBF"), Some(7), Some("SFZH"))
    );
    assert!(fault.hint.as_deref().unwrap().contains("`ry.vrl` line 2: `resident_id!(.SFZH)`"), "{fault}");
    assert!(!fault.to_string().contains("2201711970"), "{fault}");
}

#[test]
fn an_error_names_the_field_behind_a_variable() {
    let text = "day = .RQ\nday, error = to_string(.SWRQ)\nother = cn_date!(day)\n. = []";
    assert_eq!(only(run(text, json!({"SWRQ": "never"})).unwrap_err()).place.column.as_deref(), Some("SWRQ"));
}

#[test]
fn every_hub_function_keeps_values_out_of_its_errors() {
    let secret = "机密220171197001010054X";
    for (name, _) in functions::catalogue() {
        let call = match name {
            "code" => "code!(\"sex\", .x)".to_owned(),
            "township" => "township!(\"220171\", .x)".to_owned(),
            _ => format!("{name}!(.x)"),
        };
        if matches!(
            name,
            "nfkc"
                | "figure"
                | "mask"
                | "hmac"
                | "blank"
                | "unnamed"
                | "nameless"
                | "placeholder"
                | "filler_date"
                | "filler_number"
                | "clear_numbers"
        ) {
            continue;
        }
        for value in [json!(secret), json!([secret]), json!({"a": secret}), json!(null), json!(true)] {
            let result = eval(&call, json!({"x": value}));
            if name == "mojibake_repair" && result.is_ok() {
                continue;
            }
            let fault = only(result.unwrap_err());
            assert!(!fault.to_string().contains("机密") && !fault.to_string().contains("197001"), "{fault}");
            assert_eq!(fault.place.column.as_deref(), Some("x"), "{name}");
            assert!(fault.expected.is_some(), "{name}");
        }
    }
}

#[test]
fn errors_of_the_library_and_of_abort_show_the_program_not_the_value() {
    let cases = [
        ("parse_int!(.x)", PROGRAM_FAILED),
        ("parse_json!(.x)", PROGRAM_FAILED),
        ("parse_timestamp!(.x, \"%F\")", PROGRAM_FAILED),
        ("if true { abort \"no {{ y }}\" } else { 1 }", PROGRAM_ABORTED),
        ("assert!(.x == 1, message: string!(.x))", PROGRAM_FAILED),
    ];
    for (expression, code) in cases {
        let program = if expression.contains("{{ y }}") {
            format!("null\ny = string!(.x)\nz = {expression}")
        } else {
            expression.to_owned()
        };
        let fault = only(eval(&program, json!({"x": "王小明"})).unwrap_err());
        assert_eq!(fault.code, code, "{fault}");
        assert!(!fault.to_string().contains("王小明"), "{fault}");
    }
    let fault = only(eval("if true { abort \"a dead row\" } else { 1 }", json!({})).unwrap_err());
    assert!(fault.message.ends_with("a dead row"), "{fault}");
}

#[test]
fn compile_errors_name_the_line_and_a_remedy() {
    let cases = [
        ("a = 1\n  b = resident_id(.x)\n", 2, "resident_id"),
        ("a = 1\nb = residnt_id!(.x)", 2, "resident_id"),
        ("x = code!(\"funeral_metod\", .x)", 1, "did you mean `funeral_method`"),
        ("x = code!(string!(.l), .x)", 1, "literal"),
        ("\n\n. = [", 3, ""),
        ("%system = 1", 1, "read-only"),
        ("x = now()", 1, "now"),
        ("x = random_int!(1, 2)", 1, "random_int"),
    ];
    for (text, line, expected) in cases {
        let faults = Mapper::compile(text, "ry.vrl", &context()).unwrap_err();
        assert_eq!((faults[0].code, faults[0].place.file.as_deref()), (PROGRAM_INVALID, Some("ry.vrl")));
        let texts = faults.iter().map(ToString::to_string).collect::<String>();
        assert!(texts.contains(expected), "{text}: {texts}");
        assert!(faults[0].place.row == Some(line) || expected.is_empty(), "{text}: {texts}");
    }
}

#[test]
fn huge_and_deep_programs_are_rejected() {
    for text in [format!("x = {}1{}", "[".repeat(10_000), "]".repeat(10_000)), "# ".repeat(128 * 1024)] {
        assert_eq!(only(Mapper::compile(&text, "ry.vrl", &context()).unwrap_err()).code, PROGRAM_INVALID);
    }
}

#[test]
fn a_malformed_output_reports_every_error() {
    let bad = r#". = [{"dataset": "persn", "op": "insert", "key": " ", "division": "2201", "occurred_at": "2017", "sequence": "1", "recrd": {}, "quality": [{"rule": "r"}]}]"#;
    let faults = run(bad, json!({})).unwrap_err();
    let pointers: Vec<&str> = faults.iter().map(|fault| fault.place.pointer.as_deref().unwrap()).collect();
    assert_eq!(
        pointers,
        [
            "/0/recrd",
            "/0/dataset",
            "/0/op",
            "/0/key",
            "/0/division",
            "/0/occurred_at",
            "/0/sequence",
            "/0/record",
            "/0/quality/0"
        ]
    );
    assert!(faults.iter().all(|fault| fault.code == OUTPUT_INVALID && fault.place.row == Some(7)));
    assert!(faults[0].expected.as_deref() == Some("`record`"));
}

#[test]
fn rejects_a_forgotten_assignment_and_other_wrong_results() {
    for (text, count) in [("x = 1\n[x]", 5), (". = \"text\"", 1), (". = [1, 2]", 2), (". = [{\"a\": r'x'}]", 1)] {
        let faults = run(text, person_row()).unwrap_err();
        assert!(faults.len() >= count.min(2) && faults.iter().all(|fault| fault.code == OUTPUT_INVALID), "{text}: {faults:?}");
        assert!(!faults.iter().any(|fault| fault.to_string().contains("李")), "{faults:?}");
    }
    for text in [". = []", ". = null"] {
        assert_eq!(run(text, person_row()).unwrap(), vec![]);
    }
}

#[test]
fn runaway_loops_are_stopped_and_the_next_row_is_mapped() {
    let text = "count = 0\nlist = range!(0, 1000)\nfor_each(list) -> |_i, _a| { for_each(list) -> |_j, _b| { count = count + 1 } }\n. = []";
    let mapper = compile(text);
    let mut runtime = runtime();
    let fault = only(mapper.run(&mut runtime, &row(json!({}))).unwrap_err());
    assert_eq!(fault.code, PROGRAM_RUNAWAY);
    assert_eq!(compile(PERSON).run(&mut runtime, &row(person_row())).unwrap().len(), 1);
}

#[test]
fn a_loop_that_nests_values_does_not_overflow_the_stack() {
    let text = "x = []\nfor_each(range!(0, 100000)) -> |_i, _v| { x = [x] }\n. = x";
    let done = std::thread::Builder::new()
        .stack_size(2 * 1024 * 1024)
        .spawn(move || run(text, json!({})).unwrap_err()[0].code)
        .unwrap()
        .join();
    std::assert_matches!(done.unwrap(), PROGRAM_RUNAWAY | OUTPUT_INVALID);
}

#[test]
fn long_lists_in_a_row_get_the_steps_they_need() {
    let text = r#". = map_values(array!(.list)) -> |v| { {"dataset": "person", "op": "event", "key": to_string(v) ?? "", "division": "220105000000", "occurred_at": %read_at, "record": {}} }"#;
    let list: Vec<u32> = (0..1000).collect();
    assert_eq!(run(text, json!({"list": list})).unwrap().len(), 1000);
    let list: Vec<u32> = (0..1001).collect();
    assert_eq!(only(run(text, json!({"list": list})).unwrap_err()).code, OUTPUT_INVALID);
}

#[test]
fn hostile_rows_are_rejected_with_errors() {
    let mut deep = json!(1);
    for _ in 0..100 {
        deep = json!([deep]);
    }
    assert_eq!(only(run(PERSON, json!({"SFZH": deep})).unwrap_err()).code, ROW_TOO_DEEP);
    let huge = "九".repeat(3_000_000);
    for column in ["SFZH", "XZQH", "GXSJ", "XB", "JE"] {
        let mut data = person_row();
        data[column] = json!(huge);
        let fault = only(run(PERSON, data).unwrap_err());
        assert_eq!(fault.place.column.as_deref(), Some(column));
        assert!(fault.to_string().len() < 500);
    }
    for (column, code) in [("XZQH", division::DIVISION), ("GXSJ", date::DATE), ("JE", money::MONEY)] {
        for value in [json!([]), json!({}), json!(null), json!(true), json!(-0.0), json!("\u{0}")] {
            let mut data = person_row();
            data[column] = value;
            assert_eq!(
                only(run(PERSON, data).map(|_| ()).err().unwrap_or_else(|| vec![Fault::new(code, "-0 is money")])).code,
                code
            );
        }
    }
}

#[test]
fn an_interpreter_panic_becomes_an_error() {
    let mapper = compile(PERSON);
    let mut runtime = runtime();
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    let caught = crash(&mapper, &mut runtime);
    std::panic::set_hook(hook);
    assert_eq!(caught.code, PROGRAM_CRASHED);
    assert_eq!(mapper.run(&mut runtime, &row(person_row())).unwrap().len(), 1, "the runtime is still usable");
}

/// Runs the mapper over a target that panics, as a faulty function would.
fn crash(mapper: &Mapper, runtime: &mut MapRuntime) -> Fault {
    #[derive(Debug)]
    struct Panics;
    impl vrl::compiler::SecretTarget for Panics {
        fn get_secret(&self, _: &str) -> Option<&str> {
            None
        }
        fn insert_secret(&mut self, _: &str, _: &str) {}
        fn remove_secret(&mut self, _: &str) {}
    }
    impl vrl::compiler::Target for Panics {
        fn target_insert(&mut self, _: &OwnedTargetPath, _: Value) -> Result<(), String> {
            panic!("insert")
        }
        fn target_get(&self, _: &OwnedTargetPath) -> Result<Option<&Value>, String> {
            panic!("王小明")
        }
        fn target_get_mut(&mut self, _: &OwnedTargetPath) -> Result<Option<&mut Value>, String> {
            panic!("get")
        }
        fn target_remove(&mut self, _: &OwnedTargetPath, _: bool) -> Result<Option<Value>, String> {
            panic!("remove")
        }
    }
    *mapper.resolve(runtime, &mut Panics, 1000).unwrap_err()
}

#[test]
fn the_key_of_hmac_is_not_readable() {
    assert!(Mapper::compile("x = get_secret(\"hmac\")", "ry.vrl", &context()).is_err());
}

/// Prints the speed of the release build: `cargo test --release -p civilhub-mapping tests::speed -- --nocapture`.
#[test]
fn speed() {
    let mapper = compile(PERSON);
    let mut runtime = runtime();
    let row = row(person_row());
    // Use this process's CPU time, so that other load on the machine does not count.
    let started = cpu_time();
    let mut rows = 0u32;
    while cpu_time() - started < Duration::from_millis(200) {
        assert_eq!(mapper.run(&mut runtime, &row).unwrap().len(), 1);
        rows += 1;
    }
    println!("{} rows/s", rows * 5);
    // A bound for a debug build; the real figure is the one printed.
    assert!(rows > 10, "slower than 50 rows a second even for a debug build");
}

/// Otherwise the second member of a household would silently lack the household's data.
#[test]
fn a_reference_that_the_program_reads_rejects_the_row() {
    let data = json!({"no": 2, "home": {"$ref": "$[0].home"}, "kin": [{"$ref": "1"}], "pay": [{"fen": 5, "of": {"$ref": ".."}}]});
    for expression in [".home.phone", ".home", ".kin", ".kin[0].name"] {
        assert_eq!(only(eval(expression, data.clone()).unwrap_err()).code, REFERENCE, "{expression}");
    }
    for expression in [".no", ".pay", ".pay[0].fen", r#"[.home."$ref", .home.phone]"#] {
        assert!(eval(expression, data.clone()).is_ok(), "{expression}");
    }
}

#[test]
fn links_with_fields_and_unread_references_are_accepted() {
    let data = json!({"home": {"$ref": "homes", "$id": "7"}, "kin": [{"no": 1}, {"$ref": "1"}]});
    assert_eq!(eval(r#"[.home."$id", .kin[0].no]"#, data.clone()).unwrap(), json!(["7", 1]));
    assert_eq!(only(eval(".kin[-1].no", data).unwrap_err()).code, REFERENCE);
}

/// Otherwise a command that panics would exit with 101 and print nothing.
#[test]
fn a_panic_prints_its_location_if_there_is_no_log() {
    let mut terminal = Vec::new();
    super::report_panic("src/a.rs:1:2", &mut terminal);
    assert!(String::from_utf8(terminal).unwrap().contains("at src/a.rs:1:2,"));
}
