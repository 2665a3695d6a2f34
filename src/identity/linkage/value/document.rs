//! Parses the numbers of identity documents other than the resident ID card.
//!
//! These are passports, permits for residents of Hong Kong, Macao and Taiwan, old permanent residence cards, military cards,
//! birth certificates, and Hong Kong and Korean ID cards. A typo in such a number cannot be distinguished from a different
//! number.

use super::{half_width, hash};

/// A normalised document number.
pub(super) struct Document {
    pub(super) plain: String,
    /// Hash of the number's format, which stands for the document type. Only numbers of the same type can conflict.
    pub(super) form: u16,
}

/// Maximum length of a number, in bytes.
const MAX_BYTES: usize = 18;
/// Punctuation that is ignored in and around a number. The last two characters are invisible.
const PUNCTUATION: &str = "-—_'’‘`\".。,()/:#№\u{200b}\u{feff}";
/// Ignored characters around the number of a military card.
const WORDS: &str = "第字号证證號";
/// Labels that may precede or follow a number, in the order in which they combine. Arbitrary words are not accepted, because
/// 母亲护照 is someone else's document.
const LABELS: &str = "中国 韩国 朝鲜 日本 俄罗斯 蒙古国 美国 港澳居民 台湾居民 来往内地 来往大陆 护照 護照 PASSPORT Passport 通行证 台胞证 回乡证 \
     出生医学证明 出生证明 出生证 军官证 外国人永久居留身份证 外国人永久居留证 永居证 号 码 NO. No.";
/// Bracketed remarks that do not change whose number it is.
const HARMLESS: &str = "过期 已过期 注销 已注销 作废 已作废 新 旧 香港 澳门 台湾 德国 法国 英国 泰国 越南 印度 加拿大 澳大利亚";
/// Keywords that make the surrounding text a document label, as in 普通护照, 港澳台通行证 and 出生证编号.
const KINDS: [&str; 10] = ["护照", "護照", "通行证", "旅行证", "出生证", "出生医学证", "证件", "香港身份", "韩国身份", "登录证"];
/// Characters that disqualify a label, because they say that the document is someone else's or missing, or are part of the
/// number.
const NO_LABEL: &str = "父母妈爸妻夫之孩子女儿兄弟姐妹哥爷奶孙婆叔舅姑姨爱亲友属偶监代陪担系主无失话字第";
/// Names of military and police cards. They are kept before bare digits, where nothing else shows the document type.
const CARDS: [&str; 3] = ["警官证", "士兵证", "文职干部证"];
/// Prefixes of an office's internal numbers: the year or the province code.
const OFFICES: [&str; 3] = ["19", "20", "22"];
/// Prefixes of temporary serial numbers for persons without a document, from 临时, 无 and 无证.
const TEMPORARY: [&str; 5] = ["LS", "TEMP", "TMP", "WU", "WZ"];
/// Characters for the region, branch or rank that precede the number of a military card.
const FORCES: &str = "军陆海空炮火武警参政后联装北沈兰济南广成士兵文职离退";
/// Length of a passport number (ICAO 9303), in any mix of letters and digits.
const PASSPORT: usize = 9;

/// Parses the number of a passport, permit, military card or similar document, as typed by a clerk. Returns `None` if it fits
/// no known document format.
pub(super) fn read(text: &str) -> Option<Document> {
    let mut plain = String::with_capacity(MAX_BYTES);
    for c in unlabelled(text).chars().map(half_width).flat_map(char::to_uppercase) {
        match c {
            _ if c.is_whitespace() || PUNCTUATION.contains(c) || WORDS.contains(c) => {}
            _ if c.is_alphanumeric() && plain.len() + c.len_utf8() <= MAX_BYTES => plain.push(c),
            _ => return None,
        }
    }
    let digits: Vec<char> = plain.chars().filter(char::is_ascii_digit).collect();
    let letters = plain.chars().filter(char::is_ascii_alphabetic).count();
    let others = plain.chars().count() - digits.len() - letters;
    if digits.len() < if (others, plain.len()) == (0, PASSPORT) { 3 } else { 5 }
        || digits.iter().skip(1).all(|digit| *digit == digits[1])
    {
        return None;
    }
    let length = match (others, letters, plain.len()) {
        (0, 0, _) if is_placeholder(&digits) => return None,
        // A serial number for a person without documents, such as 无证000001.
        _ if plain.starts_with(['无', '暂', '临', '未']) || is_temporary(&plain) => return None,
        // Military cards: the region or branch, then a number.
        (1..=3, 0, _)
            if (others < 3 || text.contains('字')) && digits.len() <= 10 && !plain.starts_with(|c: char| c.is_ascii()) =>
        {
            plain.len()
        }
        (0, 0, 8) if !is_day(&plain) => 8,
        (0, 0, 9) => 9,
        // Taiwan permits: drop the issue count after the number.
        (0, 0, 10) if may_have_issue_count(&plain) => 8,
        (0, 0, 10) => 10,
        (0, 1, 11) if plain.starts_with(|c: char| c.is_ascii_digit()) => 8,
        // Hong Kong and Macao permits: drop the issue count too.
        (0, 1, 11) if plain.starts_with(['H', 'M']) => 9,
        (0, 3, 15) if !plain[..3].contains(|c: char| c.is_ascii_digit()) => 15,
        (0, 1..=4, 6..=12) | (0, 5..=6, PASSPORT) if plain.starts_with(|c: char| c.is_ascii_alphabetic()) => plain.len(),
        // French passports, such as 12AB34567.
        (0, 2, PASSPORT) if plain[2..4].chars().all(|c| c.is_ascii_alphabetic()) => PASSPORT,
        _ => return None,
    };
    plain.truncate(length);
    Some(Document { form: form(&shape(&plain)), plain })
}

/// Parses a Korean resident or alien registration number: a six-digit birth date, a hyphen and seven digits.
///
/// Without the hyphen it could be a damaged Chinese ID number or an office's internal number. It must then resemble neither,
/// and pass the checksum used before 2020.
pub(super) fn parse_korean(text: &str) -> Option<Document> {
    let text: String = unlabelled(text).chars().map(half_width).filter(|c| !c.is_whitespace()).collect();
    let (born, rest) = text.split_at_checked(6)?;
    let serial = rest.strip_prefix('-').unwrap_or(rest);
    let digits: Vec<u32> = born.chars().chain(serial.chars()).map(|c| c.to_digit(10)).collect::<Option<_>>()?;
    if digits.len() != 13 || !is_day(&format!("19{born}")) || !(1..=8).contains(&digits[6]) {
        return None;
    }
    let sum: u32 = digits[..12].iter().zip((2..=9_u32).cycle()).map(|(digit, weight)| digit * weight).sum();
    let looks_chinese =
        OFFICES.iter().any(|start| born.starts_with(start)) || serial.starts_with("19") || serial.starts_with("20");
    let is_checked = (11 - sum % 11) % 10 == digits[12] && !looks_chinese;
    // Reject placeholder serials, which would be equal for everyone with that birth date.
    let is_placeholder_serial = serial == "1234567" || digits[7..].iter().all(|digit| *digit == digits[7]);
    ((rest.starts_with('-') || is_checked) && !is_placeholder_serial)
        .then(|| Document { form: form("KOR"), plain: format!("{born}-{serial}") })
}

/// Returns the pattern of letters and digits in a normalised document number, such as `A0000000`. Numbers of one document type
/// share a pattern.
fn shape(plain: &str) -> String {
    if !plain.is_ascii() && plain.chars().all(|c| c.is_ascii_digit() || FORCES.contains(c)) {
        return "军".to_owned();
    }
    let is_passport = plain.is_ascii() && plain.len() == PASSPORT;
    let shape: String = plain.chars().map(|c| if c.is_ascii_digit() && !is_passport { '0' } else { 'A' }).collect();
    // Hong Kong writes a check digit of ten as A.
    if shape == "A000000A" && plain.ends_with('A') { "A0000000".to_owned() } else { shape }
}

/// Hashes a document number's pattern of letters and digits to a document type code. Never returns 0 (resident ID numbers) or 1
/// (numbers borrowed from another person).
fn form(shape: &str) -> u16 {
    hash(shape) as u16 | 2
}

/// Strips labels such as 护照 from a document number, and a separate country code before a passport number.
fn unlabelled(text: &str) -> &str {
    // Fast path, because every masked or damaged resident ID number passes through here.
    if text.bytes().all(|c| matches!(c, b'0'..=b'9' | b'X' | b'*')) {
        return text;
    }
    let text = text.rsplit([':', '：']).next().filter(|rest| rest.len() > 5).unwrap_or(text);
    let (words, rest) = text.split_at(text.find(|c: char| half_width(c).is_ascii_alphanumeric()).unwrap_or(0));
    let is_disqualified = || words.replace("电子", "").contains(|c: char| NO_LABEL.contains(c));
    let is_label = KINDS.iter().any(|kind| words.contains(*kind)) && !is_disqualified();
    let text = if is_label { rest } else { text };
    let text = CARDS.iter().find_map(|card| text.strip_prefix(*card)).filter(|rest| rest.contains('字')).unwrap_or(text);
    let labels = || LABELS.split_ascii_whitespace();
    let text = labels().fold(text.trim(), |text, label| text.strip_prefix(label).map_or(text, str::trim_start));
    let text = before_remark(text).unwrap_or(text).trim_end_matches([')', '）']);
    let text = labels().rev().fold(text, |text, label| text.strip_suffix(label).unwrap_or(text));
    let text = text.trim_end_matches(['(', '（', ' ']);
    match text.split_once([' ', '-', '/']) {
        Some((code, rest)) if code.len() == 3 && code.chars().all(|c| c.is_ascii_alphabetic()) && rest.len() == PASSPORT => rest,
        _ => text,
    }
}

/// Returns a document number without its trailing bracketed remark, if that gives a label, a country or the validity: (韩),
/// (俄籍), (德国), (已过期). Returns `None` without a remark, or for any other remark, which may say whose number it is.
fn before_remark(text: &str) -> Option<&str> {
    let (number, remark) = text.strip_suffix([')', '）'])?.rsplit_once(['(', '（'])?;
    let word = remark.trim_end_matches('籍');
    let is_label = !word.is_ascii() && LABELS.split_ascii_whitespace().any(|label| label.starts_with(word));
    let is_harmless = word.starts_with("有效期") || HARMLESS.split_ascii_whitespace().any(|known| known == word);
    (is_label || is_harmless).then_some(number)
}

/// Returns whether ten digits may be an eight-digit Taiwan travel permit number followed by an issue count below 20. False if
/// they start with 19, 20 or 22, like an office's internal numbers. Those differ only in their last digits and must not be
/// truncated.
fn may_have_issue_count(digits: &str) -> bool {
    !OFFICES.iter().any(|start| digits.starts_with(start)) && &digits[8..] < "20"
}

/// Returns whether eight digits are a date, such as a birth date in the wrong column.
fn is_day(digits: &str) -> bool {
    let part = |range: std::ops::Range<usize>| digits.get(range).and_then(|part| part.parse::<u16>().ok()).unwrap_or_default();
    (1900..2100).contains(&part(0..4)) && (1..=12).contains(&part(4..6)) && (1..=31).contains(&part(6..8))
}

/// Returns whether a document number is a temporary serial number that every office issues (LS0000001), or a prefix padded with
/// zeros (O220000000).
fn is_temporary(plain: &str) -> bool {
    let is_counted = |prefix: &&str| plain.strip_prefix(prefix).is_some_and(|count| count.starts_with("00"));
    TEMPORARY.iter().any(is_counted) || plain.ends_with("0000000")
}

/// Returns whether digits are a placeholder, such as 1234567890, 987654321 or 00000001.
fn is_placeholder(digits: &[char]) -> bool {
    let counts = |run: &str| digits.iter().copied().eq(run.chars().take(digits.len()));
    counts("1234567890") || counts("9876543210") || digits.iter().skip_while(|c| **c == '0').count() < 3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_document_type() {
        let cases = [
            ("M12345678", "M12345678"),
            (" e 1234-5678 ", "E12345678"),
            ("护照号码：M12345678", "M12345678"),
            ("护照M12345678", "M12345678"),
            ("KOR M12345678", "M12345678"),
            ("韩国护照M12345678", "M12345678"),
            ("M12345678（韩国护照）", "M12345678"),
            ("M12345678(韩)", "M12345678"),
            ("M12345678(已过期)", "M12345678"),
            ("\u{feff}M12345678。", "M12345678"),
            ("沈后联字第1234567号", "沈后联1234567"),
            ("751234568 （俄籍）", "751234568"),
            ("KOR M12345678 (护照)", "M12345678"),
            ("台湾居民来往内地通行证01234567", "01234567"),
            ("Passport No. M12345678", "M12345678"),
            ("港澳居民来往内地通行证H0123456701", "H01234567"),
            ("台湾居民来往大陆通行证 01234567", "01234567"),
            ("出生医学证明Q220123456", "Q220123456"),
            ("普通护照E12345678", "E12345678"),
            ("电子护照Ｅ52817364", "E52817364"),
            ("港澳台通行证H01234567", "H01234567"),
            ("出生证编号Q220123456", "Q220123456"),
            ("75№1234568", "751234568"),
            ("12AB34567", "12AB34567"),
            ("CF9K2LP81", "CF9K2LP81"),
            ("EA1234567", "EA1234567"),
            ("M123A4567", "M123A4567"),
            ("H0123456701", "H01234567"),
            ("H01234567(01)", "H01234567"),
            ("01234567", "01234567"),
            ("0123456701", "01234567"),
            ("0123456701(B)", "01234567"),
            ("0123456747", "0123456747"),
            ("2019000112", "2019000112"),
            ("CAN110085120101", "CAN110085120101"),
            ("军字第1234567号", "军1234567"),
            ("士兵证1234568", "士兵1234568"),
            ("Q220123456", "Q220123456"),
        ];
        for (text, plain) in cases {
            assert_eq!(read(text).map(|document| document.plain).as_deref(), Some(plain), "{text}");
        }
        let form = |text| read(text).unwrap().form;
        assert_eq!(form("H01234567(01)"), form("H07654321"));
        assert!(["M123A4567", "EA1234567", "531234579"].iter().all(|passport| form(passport) == form("M12345678")));
        assert!(["Q220123456", "01234567", "军字第123456号"].iter().all(|other| form(other) != form("E12345678")));
    }

    #[test]
    fn namesakes_with_different_numbers_of_one_type_are_not_linked() {
        use crate::linkage::tests::{HOME, check};
        let of = |number| ["邝雨", number, "1990-01-01", "女", HOME, "14005802577"];
        for (one, respelled, other) in [
            ("A123456(3)", "香港身份证A1234563", "Z654312(A)"),
            ("900101-2345670", "9001012345670", "韩国身份证 900101-2765431"),
            ("南字第123457号", "南123457", "沈文字第6543120号"),
            ("士字第1234568号", "士兵证 士字第1234568号", "兵字第07654312号"),
        ] {
            println!("{one}");
            check(&[of(one), of(other)], &["0", "1"]);
            check(&[of(one), ["邝雨", respelled, "", "", "", ""]], &["0", "0"]);
        }
        assert_ne!(read("低保123457").unwrap().form, read("南123457").unwrap().form);
        // Truncated resident IDs, placeholders, a masked number and an invalid date.
        for text in ["2201021985031", "2201028503151", "900101-1000000", "900101-1234567", "900101-1******", "901301-2765431"] {
            assert!(parse_korean(text).is_none(), "{text}");
        }
    }

    #[test]
    fn rejects_text_that_is_not_a_document_number() {
        for text in [
            "军字第1号",
            "无",
            "19880506",
            "12345678",
            "123456789",
            "E00000000",
            "1234567890",
            "00000001",
            "无证000123",
            "LS0000123",
            "temp00001",
            "O220000000",
            "987654321",
            "2.20171E+17",
            "220171E17",
            "13904310001",
            "ABCDEF",
            "A1234",
            "母亲护照M12345678",
            "其子护照M12345678",
            "M12345678(母)",
            "M12345678(韩梅)",
            "M12345678(房东)",
            "85800777(宅)",
            "联系人护照M12345678",
            "证件丢失电话85800777",
        ] {
            assert!(read(text).is_none(), "{text}");
        }
    }
}
