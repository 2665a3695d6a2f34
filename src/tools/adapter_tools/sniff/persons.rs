//! Detects personal data where a field name is expected. This matters because field names are printed and kept in drafts.

use serde_json::Value;

use super::{columns::is_name, has_usual_name, is_header, year};
use model::china::{
    resident_id::ResidentId,
    text::{is_ideograph, nfkc},
};

/// The last characters of ordinary words that start like a name: 金额, 方式, 周期, 常住地址, 文化程度, 曾用名, 高龄津贴.
const WORDS: &str = "额式期址度位别码号称型数名贴围案务地间因态级类况员费证化";
/// Words that are not names, alone or before a second word, as in 高龄老人 and 常住人口. With one more character they may be a name,
/// such as 孙子涵.
const FIRST_WORDS: &str = "高龄 常住 常用 金融 金额 余额 万元 康复 任职 周岁 文化 文件 方言 顾问 孙子 孙女";
/// The uppercase endings of headings for a column of names, as in 申请人, 户主 and 救助对象.
const CAPTIONS: [&str; 10] = ["人", "主", "者", "员", "对象", "儿童", "名字", "XM", "NAME", "XINGMING"];

/// Returns whether a string looks like a Chinese personal name. Ordinary words that merely start with a surname character are
/// excluded by lists of common first words and last characters.
pub fn is_person(text: &str) -> bool {
    let is_word =
        || text.chars().count() != 3 && !text.contains('·') && FIRST_WORDS.split(' ').any(|word| text.starts_with(word));
    is_name(text) && !text.ends_with(|last: char| WORDS.contains(last)) && !is_word()
}

/// Returns whether a string contains a personal name, as `郭小军(子)` and `/data/郭小军` do.
pub fn has_person(text: &str) -> bool {
    text.split(|c: char| !is_ideograph(c) && c != '·').any(is_person)
}

/// Returns whether a table has one column per person, so that its header is personal data. At least three headings, and more
/// than half of all headings, must look like names. No column may hold names as values, because goods such as 白面 (flour) and 毛毯
/// (blanket) also look like names.
pub(super) fn has_column_per_person(header: &[String], rows: &[Value]) -> bool {
    let names: Vec<_> = header.iter().map(|name| nfkc(name)).collect();
    let named = names.iter().filter(|name| is_person(name) && !name.ends_with(['镇', '乡', '村', '屯', '街', '道'])).count();
    let has_names = |name: &str| rows.iter().filter(|row| row[name].as_str().is_some_and(is_person)).count() * 2 >= rows.len();
    named > 2 && named * 2 > names.len() && !names.iter().any(|name| has_names(name))
}

/// Returns the leading `rows` up to the first row that has a person's data, such as an ID number or a sex.
///
/// The header is searched for only in these rows. Otherwise a data row with only words could be taken for the header, so its
/// values would be printed and the rows above it skipped. A 女 (female) above a number or next to a 男 (male) is a column heading
/// and not a person's data.
pub(super) fn rows_before_persons(rows: &[Vec<String>]) -> &[Vec<String>] {
    let is_word = |cell: &String| cell.chars().any(is_ideograph);
    let describes_person = |row: usize| {
        let has_both = ["男", "女"].iter().all(|sex| rows[row].iter().any(|cell| cell == sex));
        let is_sex = |at: usize| !has_both && rows.get(row + 1).is_none_or(|below| below.get(at).is_some_and(is_word));
        let mut cells = rows[row].iter().enumerate();
        cells.any(|(at, cell)| ResidentId::parse(cell).is_ok() || matches!(cell.as_str(), "男" | "女") && is_sex(at))
            || is_header(&rows[row])
                && !has_usual_name(&rows[row])
                && !heads_names(&rows[row], &rows[row + 1..])
                && is_like_others(&rows[row], rows)
    };
    &rows[..(0..rows.len()).position(describes_person).unwrap_or(rows.len())]
}

/// Returns whether `row` has a heading for a person, such as 申请人 (applicant), above the first column of personal names in
/// `below`. In a later column, such a word may be a value, such as 本人 (self) in a column of agents.
fn heads_names(row: &[String], below: &[Vec<String>]) -> bool {
    let has_names = |at: usize| {
        let column = below.iter().filter_map(|other| other.get(at)).filter(|other| !other.is_empty());
        column.clone().filter(|other| is_person(&nfkc(other))).count() * 2 >= column.count().max(1)
    };
    let Some(first) = (0..row.len()).position(has_names) else { return false };
    let is_named = row[..=first].iter().any(|cell| is_person(&nfkc(cell)));
    !is_named && CAPTIONS.iter().any(|caption| row[first].to_uppercase().ends_with(caption))
}

/// Returns whether `row` looks like data and not a header, because a cell resembles the rest of its column in `rows`: a name
/// among names, `A001` among `A002`, or a repeated value.
fn is_like_others(row: &[String], rows: &[Vec<String>]) -> bool {
    // A year above four-digit amounts must not count as resembling them.
    let shape = |cell: &str| (cell.replace(|c: char| c.is_ascii_digit(), "0"), year(cell).is_some());
    row.iter().enumerate().any(|(at, cell)| {
        // A header may be repeated on each page.
        let others = rows.iter().filter(|other| other.as_slice() != row).filter_map(|other| other.get(at));
        let column: Vec<&str> = others.map(String::as_str).filter(|other| !other.is_empty()).collect();
        let count = |fits: &dyn Fn(&str) -> bool| column.iter().filter(|other| fits(other)).count();
        let is_half = |count: usize| count > 0 && count * 2 >= column.len();
        is_person(&nfkc(cell)) && is_half(count(&|other| is_person(&nfkc(other))))
            || cell.contains(|c: char| c.is_ascii_digit()) && is_half(count(&|other| shape(other) == shape(cell)))
            || count(&|other| other == cell.as_str()) > 1
    })
}

#[cfg(test)]
mod tests {
    use super::has_person;
    use crate::sniff::sniff;

    fn header(list: &str) -> String {
        sniff(list.as_bytes(), None).unwrap().header.join(",")
    }

    /// The first person's name and number must not become column names.
    #[test]
    fn a_list_of_words_has_no_header() {
        for list in [
            "郭建军,东村,低保\n何秀兰,西村,五保\n",
            "欧阳建国,tel 138 4311 2345,低保\n何秀兰,tel 138 4311 2346,五保\n",
            "欧阳建国,东村,低保\n何秀兰,西村,低保\n马志强,南村,低保\n",
            "欧阳建国,本人,低保\n何秀兰,李明,低保\n马志强,王芳,低保\n",
            "R1,郭建军,220171197001010054\nR2,何秀兰,无\n",
        ] {
            assert_eq!(header(list), "F1,F2,F3", "{list}");
        }
        assert_eq!(header("郭建军\n何秀兰\n"), "F1");
    }

    /// One cell that resembles its column must not turn the header into a data row.
    #[test]
    fn a_header_may_have_a_cell_like_its_column() {
        for list in [
            "申请人,低保,五保\n郭建军,低保,\n何秀兰,低保,\n马志强,,五保\n",
            "老人,常住村,1月\n郭建军,王家村,1月\n何秀兰,李家村,2月\n",
            "ID,XM,T1\n1,郭建军,T1\n2,何秀兰,T2\n",
            "单位,金融机构\n东村,江苏银行\n西村,江苏银行\n",
        ] {
            assert_eq!(header(list), list.lines().next().unwrap());
        }
    }

    /// Otherwise such a field would be dropped from the draft.
    #[test]
    fn civil_affairs_terms_are_not_personal_names() {
        for text in ["/data/高龄老人", "常住人口", "任职", "补贴(万元)"] {
            assert!(!has_person(text), "{text}");
        }
        assert!(has_person("孙子涵") && has_person("张王丽娜"));
    }

    #[test]
    fn a_header_may_look_like_names_and_be_repeated() {
        let page = "户主,曾用名,任职\n郭建军,郭小军,会计\n";
        assert_eq!(header(&page.repeat(3)), "户主,曾用名,任职");
    }
}
