use std::{io::Cursor, time::Instant};

use encoding_rs::GBK;
use serde_json::json;

use super::*;
use crate::{Format, NUL, ROW_TOO_LONG};

fn xml(options: &str) -> Xml {
    Xml::new(&format!("rows = 'list/item'\n{options}").parse().unwrap()).unwrap()
}

type Read = Result<Value, (u64, Code)>;

fn read(format: &Xml, bytes: &[u8]) -> Result<Vec<Read>, Code> {
    format.verify(&mut Cursor::new(bytes)).map_err(|faults| faults[0].code)?;
    let mut rows = format.rows(Box::new(Cursor::new(bytes.to_vec()))).unwrap();
    Ok(std::iter::from_fn(|| rows.next())
        .map(|row| row.map(|row| row.data.into_json()).map_err(|bad| (bad.number, bad.faults[0].code)))
        .collect())
}

#[track_caller]
fn check(text: &str, expected: &[Read]) {
    assert_eq!(read(&xml("lists = ['drug']"), text.as_bytes()).unwrap(), expected);
}

#[track_caller]
fn assert_rejected(text: impl AsRef<[u8]>, code: Code) {
    assert_eq!(read(&xml(""), text.as_ref()), Err(code));
}

fn list(rows: &str) -> String {
    format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<list>{rows}</list>")
}

#[test]
fn children_attributes_and_repeats_become_fields() {
    let rows = "<!-- x --><ns:item xmlns:ns='u' no='1&lt;2'><a> 张 三 </a><b/><c x='1'>t</c><c/><drug>d</drug></ns:item>\
                <other><item/></other><item><n i:nil='true' xmlns:i='v'/><d><e>1</e><e>2</e> </d><![CDATA[<a>&]]>&#x5f20;</item>";
    let second = json!({"n": null, "d": {"e": ["1", "2"]}, "#text": "<a>&张"});
    check(
        &list(rows),
        &[Ok(json!({"@no": "1<2", "a": " 张 三 ", "b": "", "c": [{"@x": "1", "#text": "t"}, ""], "drug": ["d"]})), Ok(second)],
    );
    check(&list(""), &[]);
}

#[test]
fn values_outside_the_rows_become_header_metadata() {
    let text = "<list total='2'><code>00000</code><item/><late>1</late></list>";
    let mut rows = xml("").rows(Box::new(Cursor::new(text))).unwrap();
    let row = rows.next().unwrap().unwrap();
    assert_eq!(*row.meta, json!({"header": {"list@total": "2", "code": "00000"}}));
    let document = document(text.as_bytes(), &XmlRules::new(&"rows = 'list/item'".parse().unwrap()).unwrap()).unwrap();
    assert_eq!((document.rows.len(), document.header["late"].as_str()), (1, Some("1")));
}

/// The members of a family without a card must not get the previous family's card.
#[test]
fn header_values_end_with_their_parent() {
    let text = "<list><day>1</day><family no='A'><card>ofA</card><day>2</day><item/><item/><late>A</late></family>\
                <family><item/></family><day>3</day><family/><family><card>ofC</card><item/></family></list>";
    let format = |facts: &str| Xml::new(&format!("rows = 'list/family/item'\n{facts}").parse().unwrap());
    let headers = |facts: &str| -> Vec<Value> {
        let mut rows = format(facts).unwrap().rows(Box::new(Cursor::new(text))).unwrap();
        std::iter::from_fn(|| rows.next()).map(|row| row.unwrap().meta["header"].clone()).collect()
    };
    let first = json!({"day": "2", "family@no": "A", "card": "ofA"});
    assert_eq!(headers(""), [first.clone(), first, json!({"day": "1"}), json!({"day": "3", "card": "ofC"})]);
    assert!(format("facts = 'own'").is_err());
}

/// The columns of another list must leave room for the batch number, and a long value is never partly kept.
#[test]
fn header_value_is_kept_whole_or_marked_too_long() {
    let columns: String = (0..300).map(|number| format!("<c{number}>1</c{number}>")).collect();
    let (long, huge) = ("y".repeat(40_000), "y".repeat(70_000));
    let kept = format!("<note>{long}</note><note>x&amp;{long}</note>");
    let beyond = format!("<more>{long}</more><seal>x&amp;{huge}&amp;z</seal><g a='1'/><g a='{huge}'/>");
    let text = list(&format!("<other>{columns}</other>{kept}{beyond}<batch>7</batch><item/>"));
    let header = document(text.as_bytes(), &XmlRules::new(&"rows = 'list/item'".parse().unwrap()).unwrap()).unwrap().header;
    assert_eq!((header["batch"].as_str(), header["note"].as_str().map(str::len)), (Some("7"), Some(40_002)));
    for name in ["more", "seal", "g@a"] {
        assert_eq!(header[name], json!({ "too_long": true }), "{name}");
    }
}

#[test]
fn malicious_row_does_not_affect_other_rows() {
    let attributes: String = (0..80_000).map(|n| format!(" a{n}='1'")).collect();
    let cases = [
        ("<a>&nbsp;</a>".to_owned(), ENTITY),
        ("<a b='&x;'/>".to_owned(), ENTITY),
        (format!("<a{attributes}/>"), ATTRIBUTES),
        (format!("{}{}", "<a>".repeat(200), "</a>".repeat(200)), DEPTH),
        ("<a b='1' b='2'/>".to_owned(), SYNTAX),
        ("<a>&#0;</a>".to_owned(), SYNTAX),
        ("<a>\0</a>".to_owned(), NUL),
        ("<a>\u{1}</a>".to_owned(), SYNTAX),
        ("<a/>".repeat(10_001), ROW_TOO_LONG),
        (format!("<a>{}</a>", "x".repeat(2 << 20)), ROW_TOO_LONG),
    ];
    for (row, code) in cases {
        let started = Instant::now();
        let text = list(&format!("<item><k>张</k></item><item>{row}</item><item/>"));
        check(&text, &[Ok(json!({"k": "张"})), Err((2, code)), Ok(json!({}))]);
        assert!(started.elapsed().as_secs() < 3, "{code} took {:?}", started.elapsed());
    }
}

#[test]
fn malicious_document_is_rejected() {
    let laughs = "<!DOCTYPE l [<!ENTITY a 'ha'><!ENTITY b '&a;&a;&a;'>]><list><item>&b;</item></list>";
    assert_rejected(laughs, DTD);
    assert_rejected("<!DOCTYPE l SYSTEM 'file:///etc/passwd'><list/>", DTD);
    assert_rejected(
        format!("<list {}><item/></list>", (0..80_000).map(|n| format!("a{n}='1' ")).collect::<String>()),
        ATTRIBUTES,
    );
    assert_rejected(list(&format!("<item>{}</item>", "<a>".repeat(5000))), DEPTH);
    assert_rejected(list(&format!("<item><a>{}</a></item>", "x".repeat(17 << 20))), TOO_LARGE);
    assert_rejected(list(&format!("<item><{}/></item>", "x".repeat(9999))), TOO_LARGE);
    for broken in
        ["", "<list><item></list>", "<list/><list/>", "x<list/>", "<list><item>", "<list><item/></list", "<list><item a=/></lis>"]
    {
        assert_rejected(broken, SYNTAX);
    }
    assert_rejected("<list/><?xml version='1.0'?>", SYNTAX);
    for wrong_path in ["<lists><item/></lists>", "<a><list><item/></list></a>"] {
        assert_rejected(wrong_path, PATH);
    }
    assert_eq!(read(&xml("limit = 1000"), list(&"<item/>".repeat(1000)).as_bytes()), Err(TOO_LARGE));
}

/// JSP pages write blank lines before the declaration.
#[test]
fn blanks_before_the_declaration_are_skipped() {
    let text = format!("\r\n\r\n \t{}", list("<item/>"));
    check(&text, &[Ok(json!({}))]);
    check(&format!("\u{feff}{text}"), &[Ok(json!({}))]);
    assert_eq!(document(text.as_bytes(), &XmlRules::new(&"rows = 'list/item'".parse().unwrap()).unwrap()).unwrap().rows.len(), 1);
    assert_rejected("\n<?xml version='1.0' encoding='KOI8-R'?><list/>", DECLARED);
    assert_rejected("<list>\n<?xml version='1.0'?></list>", SYNTAX);
}

#[test]
fn declared_charset_must_match_the_configured_one() {
    let gbk = |declared: &str| {
        let text = format!("<?xml version=\"1.0\" encoding=\"{declared}\"?><list><item>张三</item><item>李]]四</item></list>");
        GBK.encode(&text).0.into_owned()
    };
    let rows = [Ok(json!({"#text": "张三"})), Ok(json!({"#text": "李]]四"}))];
    assert_eq!(read(&xml("encoding = 'GBK'"), &gbk("GB2312")).unwrap(), rows);
    assert_eq!(read(&xml("encoding = 'GBK'"), &gbk("UTF-8")), Err(DECLARED));
    assert_eq!(read(&xml("encoding = 'GBK'\ndeclared = 'ignore'"), &gbk("UTF-8")).unwrap(), rows);
    // GBK declared as UTF-8, and the reverse. The latter would decode as nonsense.
    assert_eq!(read(&xml(""), &gbk("UTF-8")), Err(ENCODING));
    let mislabelled = "<?xml version='1.0' encoding='GBK'?><list><item>王建国先生</item></list>";
    assert_eq!(read(&xml("encoding = 'GBK'"), mislabelled.as_bytes()), Err(ENCODING));
    assert_rejected(gbk("GBK"), DECLARED);
    assert_rejected(b"\xff\xfe<\0l\0", SYNTAX);
    assert_rejected("<?xml version='1.0' encoding='KOI8-R'?><list/>", DECLARED);
}

#[test]
fn one_damaged_row_is_not_a_wrong_charset() {
    let text = [b"<list><item>".to_vec(), "张".into(), b"</item><item>\xd5\xff</item></list>".to_vec()].concat();
    assert_eq!(read(&xml(""), &text).unwrap(), [Ok(json!({"#text": "张"})), Err((2, ENCODING))]);
}

#[test]
fn characters_and_tags_may_span_chunks() {
    let text = list(&"<item><名称 a='张'>王建国</名称></item>".repeat(9000));
    let gb = GBK.encode(&text.replace("UTF-8", "GBK")).0.into_owned();
    let rows = read(&xml("encoding = 'GBK'"), &gb).unwrap();
    assert!(rows.len() == 9000 && rows.iter().all(|row| *row == Ok(json!({"名称": {"@a": "张", "#text": "王建国"}}))));
}

#[test]
fn invalid_options_are_reported_together() {
    let table = "rows = 'a//b'\nencoding = 'x'\ndeclared = 'maybe'\nrow_limit = 0".parse().unwrap();
    assert_eq!(XmlRules::new(&table).unwrap_err().len(), 4);
}

#[test]
fn bare_ampersand_rejects_only_its_row() {
    let row = |name: &str| Ok(json!({"xm": name}));
    for bare in ["甲 & 乙", "甲&", "&", "A&B&amp;C", "&& ;", "a=1&b=2"] {
        let text = list(&format!("<item><xm>张三</xm></item><item><xm>{bare}</xm></item><t>R & D</t><item><xm>王五</xm></item>"));
        check(&text, &[row("张三"), Err((2, ENTITY)), row("王五")]);
    }
    check(&list("<item a='甲 & 乙'/><item><![CDATA[&]]></item>"), &[Err((1, ENTITY)), Ok(json!({"#text": "&"}))]);
}

/// SQL Server and .NET write UTF-16 with or without a BOM, and UTF-8 that is declared as UTF-16.
#[test]
fn utf_16_is_detected_from_the_bytes() {
    let text = list("<item><xm>𠀀三</xm></item>").replace("UTF-8", "utf-16");
    let wide = |bom: &[u8], bytes: fn(u16) -> [u8; 2]| [bom, &text.encode_utf16().flat_map(bytes).collect::<Vec<_>>()].concat();
    let little = wide(b"\xff\xfe", u16::to_le_bytes);
    let forms = [little.clone(), wide(b"\xfe\xff", u16::to_be_bytes), wide(b"", u16::to_le_bytes), text.clone().into_bytes()];
    for options in ["", "encoding = 'UTF-16'"] {
        for bytes in &forms {
            assert_eq!(read(&xml(options), bytes).unwrap(), [Ok(json!({"xm": "𠀀三"}))]);
        }
    }
    let rules = XmlRules::new(&"rows = 'list/item'".parse().unwrap()).unwrap();
    assert_eq!(document(&little, &rules).unwrap().rows.len(), 1);
}

#[test]
fn rows_named_in_another_case_are_not_an_empty_list() {
    let rules = XmlRules::new(&"rows = 'list/item'".parse().unwrap()).unwrap();
    assert_eq!(document(b"<list><ITEM><a>1</a></ITEM></list>", &rules).unwrap_err().code, PATH);
    assert_eq!(
        document(b"<list><all><item><a>1</a></item></all></list>", &rules).unwrap_err().code,
        PATH,
        "the same applies to rows one level deeper"
    );
    let added = XmlRules::new(&"rows = 'all/added/item'".parse().unwrap()).unwrap();
    assert!(document(b"<all><added/><removed><item/></removed></all>", &added).unwrap().rows.is_empty());
    assert!(document(b"<list><count>0</count></list>", &rules).unwrap().rows.is_empty());
}

/// Such rows must not be dropped silently. ADO writes its new rows this way.
#[test]
fn misplaced_row_is_rejected() {
    let rows = "<item a='1'/><rs:insert><item a='2'/></rs:insert><ITEM><a>3</a></ITEM><item a='4'/>";
    check(&list(rows), &[Ok(json!({"@a": "1"})), Err((2, PATH)), Err((3, PATH)), Ok(json!({"@a": "4"}))]);
    let rules = XmlRules::new(&"rows = 'all/list/item'".parse().unwrap()).unwrap();
    let text = b"<all><before><item a='1'/></before><list><head><item>0</item></head><item/></list><LIST><item/></LIST></all>";
    let read = document(text, &rules).unwrap();
    std::assert_matches!(read.rows[..], [Ok(_), Ok(_)], "{:?}", read.rows);
    assert_eq!(read.header["item"], "0");
}

/// Rejecting them as misplaced rows would fail a push or hold the deletions of a full load.
#[test]
fn rows_of_a_deletion_list_are_not_errors() {
    let removed = "<removed><item a='1'/></removed>";
    check(&list(removed), &[]);
    let rules = XmlRules::new(&"rows = 'D/r'".parse().unwrap()).unwrap();
    assert!(document(b"<D><l><r><a>1</a></r></l></D>", &rules).is_err(), "a list with any other name may hold misplaced rows");
    let rows = format!("{removed}<item><children><item a='2'/></children></item><data><item a='3'/></data>");
    check(&list(&rows), &[Ok(json!({"children": {"item": {"@a": "2"}}}))]);
}

/// It must not be read as an empty list.
#[test]
fn renamed_list_is_reported_as_a_bad_row() {
    let format = xml("siblings = ['list/item', 'list/member']");
    for (rows, is_reported) in [
        ("<row><a>1</a></row><row><a>2</a></row>", true),
        ("<row a='1'/><row a='2'/>", true),
        ("<head><code>0</code></head><note>x</note><note>y</note>", false),
        ("<Column name='a'/><Column name='b'/><param><n>1</n></param><param><n>2</n></param>", false),
        ("<member a='1'/><member a='2'/>", false),
        ("<deleted a='1'/><deleted a='2'/>", false),
        ("<row a='1'/><row a='2'/><item/>", false),
    ] {
        assert_eq!(read(&format, list(rows).as_bytes()).unwrap().contains(&Err((1, PATH))), is_reported, "{rows}");
    }
    let groups = Xml::new(&"rows = 'list/town/item'\nsiblings = []".parse().unwrap()).unwrap();
    let empty = list("<town><info no='1'/></town><town><info no='2'/></town>");
    assert!(read(&groups, empty.as_bytes()).unwrap().is_empty(), "one element per group is not a list");
}

/// Axis 1.4 writes 王𠮷 this way in SOAP responses.
#[test]
fn surrogate_pair_references_are_combined() {
    let name = "&#x738B;&#xD842;&#xDFB7;";
    let rows = format!("<by>{name}</by><item><a>{name}</a><b>&#55362;&#57271;</b></item>");
    check(&list(&rows), &[Ok(json!({"a": "王𠮷", "b": "𠮷"}))]);
    let rows = format!("<item a='{name}x&amp;#xD842;&lt;{name}'/><item a='&#xD842;x&#xDFB7;'/><item a='&#xDFB7;&#xD842;'/>");
    check(&list(&rows), &[Ok(json!({"@a": "王𠮷x&#xD842;<王𠮷"})), Err((2, SYNTAX)), Err((3, SYNTAX))]);
    for alone in ["&#xD842;", "&#xDFB7;", "&#xD842;x&#xDFB7;", "&#xD842;&lt;", "&#xDFB7;&#xD842;", "&#xD842;<b/>&#xDFB7;"] {
        check(&list(&format!("<item>{alone}</item><item><a>{name}</a></item>")), &[Err((1, SYNTAX)), Ok(json!({"a": "王𠮷"}))]);
    }
}

/// `DataSet.WriteXml` writes a column of blanks this way.
#[test]
fn preserved_blanks_are_a_plain_string() {
    check(&list("<item><V xml:space=\"preserve\"> </V></item>"), &[Ok(json!({"V": " "}))]);
}

/// A truncated name in one object's list must not make another object reject the whole file.
#[test]
fn damaged_row_of_another_object_is_ignored() {
    let siblings = "siblings = ['list/item', 'list/member']";
    let members = Xml::new(&format!("rows = 'list/member'\n{siblings}").parse().unwrap()).unwrap();
    let damaged: [(&[u8], &str); 4] = [
        (b"><xm>\xe5\xbc</xm>", "xm"),
        (b"><xm>a&nbsp;b</xm>", "xm"),
        (b"><xm>&#xD842;</xm>", "xm"),
        (b" xm='a&b'>", "member@xm"),
    ];
    for (damage, header_name) in damaged {
        let bytes = [&b"<list><member"[..], damage, "</member><item a='1'/><member a='张'/></list>".as_bytes()].concat();
        std::assert_matches!(read(&members, &bytes).unwrap()[..], [Err(_), Ok(_)], "{header_name}");
        assert_eq!(read(&xml(siblings), &bytes).unwrap(), [Ok(json!({"@a": "1"}))], "{header_name}");
        let rules = XmlRules::new(&format!("rows = 'list/item'\n{siblings}").parse().unwrap()).unwrap();
        assert_eq!(document(&bytes, &rules).unwrap().header[header_name], json!({"damaged": true}));
    }
    let outside_rows = list("<member a='1'/><batch>&nbsp;</batch><item a='1'/>");
    assert_eq!(read(&xml(siblings), outside_rows.as_bytes()), Err(ENTITY), "no other object would report the error");
}

#[test]
fn single_renamed_row_is_detected_by_its_key() {
    for (key, rows, is_reported) in [
        ("no", "<row><a>1</a><NO>1</NO></row>", true),
        ("no", "<message><no>1</no></message><count>1</count>", true),
        ("@no meta.at", "<row no='1'><meta><at>2</at></meta></row>", true),
        ("no at", "<one><no>1</no></one><other><at>1</at></other>", false),
        ("no", "<no>1</no><office no='1'><clerk><no>1</no></clerk></office>", false),
        ("no", "<head><no>1</no></head><HeartBeat><no>1</no></HeartBeat><ping><no>1</no></ping>", false),
        ("no", "<member><no>1</no></member><deleted><no>1</no></deleted>", false),
        ("no", "<row><no>1</no></row><item/>", false),
        ("", "<row><no>1</no></row>", false),
    ] {
        let options = "siblings = ['list/item', 'list/member']";
        let rules = XmlRules::new(&format!("rows = 'list/item'\n{options}").parse().unwrap()).unwrap();
        let key: Vec<String> = key.split_whitespace().map(str::to_owned).collect();
        let found = document(list(rows).as_bytes(), &rules.with_key_fields(&key)).unwrap();
        assert_eq!(found.seems_renamed, is_reported, "{rows}");
        // It may be a summary, and a bad row would hold a full load.
        assert!(found.rows.iter().all(Result::is_ok), "{rows}");
        assert_eq!(as_file(&format!("{options}\nkey = {key:?}"), rows), (0, is_reported), "{rows}");
    }
    // A renamed list is reported once, as a bad row.
    assert_eq!(as_file("siblings = []\nkey = ['no']", &"<row><no>1</no></row>".repeat(2)), (1, false));
}

/// A failed export must not be read as an empty list.
#[test]
fn error_element_instead_of_rows_is_reported() {
    for (rows, bad) in [
        ("<error>ORA-12541</error>", 1),
        ("<count>0</count><Exception>连接超时</Exception>", 1),
        ("<error/><error>0</error><Error> 成功 </Error>", 0),
        ("<member><error>x</error></member>", 0),
        ("<error>one row was left out</error><item/>", 0),
    ] {
        assert_eq!(as_file("", rows).0, bad, "{rows}");
    }
}

/// Returns the number of bad rows in a file, and whether it seems to have a renamed row.
fn as_file(options: &str, rows: &str) -> (usize, bool) {
    let mut rows = xml(options).rows(Box::new(Cursor::new(list(rows).into_bytes()))).unwrap();
    (std::iter::from_fn(|| rows.next()).filter(Result::is_err).count(), rows.seems_renamed())
}

/// None of these may be read as an empty list.
#[test]
fn escaped_rows_and_numbered_row_names_are_reported() {
    assert_rejected(list("<![CDATA[<item><no>1</no></item>]]>"), PATH);
    assert_rejected(list("\n &lt;item no='1'/&gt;"), PATH);
    assert_rejected(list("<body>&lt;item no='1'/&gt;</body>"), PATH);
    check(&list("&lt; 18<item no='1'/><note>&lt;item/&gt;</note>"), &[Ok(json!({"@no": "1"}))]);
    assert_eq!(as_file("siblings = []", "<bak1 type='string'/><bak2 type='string'/>").0, 0);
    assert_eq!(as_file("siblings = []", "<item0><no>1</no></item0><item1><no>2</no></item1>").0, 1);
}

/// A diffgram row may have both `diffgr:id` and a column `id`.
#[test]
fn attribute_keeps_its_prefix_on_a_name_clash() {
    let rows = "<item xmlns:d='u' d:id='row1' id='7' d:order='0'/><item id='1' id='2'/>";
    check(&list(rows), &[Ok(json!({"@d:id": "row1", "@id": "7", "@order": "0"})), Err((2, SYNTAX))]);
}
