//! The mapping function `clear_numbers`: redacts ID, account and phone numbers in free text that partners receive.
//!
//! The log's `blank_numbers` is too coarse for this. A log can drop every long number, but a report needs its amounts and
//! codes.

use model::china::{
    bank,
    resident_id::ResidentId,
    text::{half_width, is_ideograph},
};

mod spoken;

/// Maximum digits in a grouped number. No further groups are examined.
const MAX_DIGITS: usize = 24;
/// The characters that may separate the digit groups of a number.
const GROUP_SEPARATORS: &str = " \t\r\n\u{a0}\u{2002}\u{2003}\u{2009}\u{200b}\u{202f}-‐‑–—−()";
/// The digit offsets at which people commonly split a mobile number into groups.
const MOBILE_GROUPINGS: [&[usize]; 8] = [&[], &[3], &[7], &[3, 6], &[3, 7], &[3, 8], &[4, 7], &[4, 8]];
/// Words after which seven or eight digits are a phone number without an area code. `***` is a number that was just redacted.
const PHONE_KEYWORDS: [&str; 9] = ["电话", "联系方式", "座机", "传真", "回电", "致电", "拨打", "拨通", "***"];

/// Replaces every resident ID number, bank account number and phone number in the text with `***`.
pub(super) fn redact_text(text: &str) -> String {
    remove_numbers(text, false)
}

/// Removes ID, account and phone numbers from a person's name, along with any brackets that contain such a number. A name
/// contains no amounts or codes, so mistyped numbers are removed too.
pub(super) fn strip_from_name(name: &str) -> String {
    if !name.contains(|c: char| is_digit(c) || spoken::is_numeral(c)) {
        return name.to_owned();
    }
    // Remove brackets that contain a number entirely. In (儿子13904310007), "son" describes the number and not the named
    // person.
    let (mut bare, mut rest) = (String::new(), name);
    while let Some((open, end)) = brackets(rest) {
        let is_number = remove_numbers(&rest[open..end], true) != rest[open..end] && rest[open..end] != *name;
        bare.push_str(&rest[..if is_number { open } else { end }]);
        rest = &rest[end..];
    }
    remove_numbers(&(bare + rest), true)
}

/// Returns the byte offsets of the start and end of the first pair of round brackets, half-width or full-width, including the
/// brackets.
fn brackets(text: &str) -> Option<(usize, usize)> {
    let open = text.find(one_of("("))?;
    let (close, sign) = text[open..].match_indices(one_of(")")).next()?;
    Some((open, open + close + sign.len()))
}

fn remove_numbers(mut rest: &str, is_name: bool) -> String {
    let mut out = String::with_capacity(rest.len());
    while let Some(start) = rest.find(|c: char| is_digit(c) || spoken::is_numeral(c)) {
        let (before, from) = rest.split_at(start);
        out.push_str(before);
        let (found, next) = match from.strip_prefix(spoken::is_numeral) {
            // The first numeral may be the end of a word, as in 张三.
            Some(next) => (spoken::length(from, &out), next),
            None => {
                (punctuated_mobile_length(from).or_else(|| number_length(from, &out, is_name)), from.trim_start_matches(is_digit))
            }
        };
        let Some(length) = found else {
            rest = next;
            out.push_str(&from[..from.len() - rest.len()]);
            continue;
        };
        let (number, after) = from.split_at(length);
        rest = after;
        // Also remove the `+` of `+86` and the `(` of `(0431)`.
        if number.starts_with(one_of("8")) {
            pop_if_one_of(&mut out, "+");
        }
        if number.contains(one_of(")")) && !number.contains(one_of("(")) {
            pop_if_one_of(&mut out, "(");
        }
        if !is_name {
            out.push_str("***");
        } else if out.is_empty() {
            rest = rest.trim_start_matches(one_of(",:/、- "));
        } else if pop_if_one_of(&mut out, "(,:/、- ") {
            rest = rest.strip_prefix(one_of(")")).unwrap_or(rest);
        }
    }
    out + rest
}

fn is_digit(c: char) -> bool {
    half_width(c).is_ascii_digit()
}

/// Returns a predicate that matches any of these characters, in half-width or full-width form.
fn one_of(these: &'static str) -> impl Fn(char) -> bool {
    move |c| these.contains(half_width(c))
}

/// Removes the last character if it is one of `these`, and returns whether it did.
fn pop_if_one_of(text: &mut String, these: &'static str) -> bool {
    text.ends_with(one_of(these)) && text.pop().is_some()
}

/// Returns the length in bytes of the longest ID, account or phone number at the start of `text`, or `None` if none starts
/// there. `before` is the preceding text, checked for words such as 电话. With `is_name`, any ten or more digits count.
fn number_length(text: &str, before: &str, is_name: bool) -> Option<usize> {
    // The digits so far, and the digit offsets of the group separators.
    let (mut digits, mut cuts) = (String::new(), Vec::new());
    let (mut group, mut longest) = (text, None);
    // A number may wrap onto one more line. Numbers on more lines are a column.
    let mut breaks = 0;
    loop {
        let mut after = group.trim_start_matches(is_digit);
        digits.extend(group[..group.len() - after.len()].chars().map(half_width));
        if let Some(behind) = after.strip_prefix(one_of("Xx×")).filter(|_| digits.len() == 17) {
            digits.push('X');
            after = behind;
        }
        let is_personal = if cuts.is_empty() && digits.len() >= 15 {
            !is_date_based_code(&digits)
        } else {
            let is_called =
                || is_local(&digits, &cuts) && ((is_name && !after.starts_with(is_ideograph)) || follows_phone_keyword(before));
            let is_mistyped = is_long_telephone(&digits, &cuts);
            let is_dialled = is_telephone(&digits, &cuts, before.ends_with(one_of("+")));
            !is_amount(after) && (is_mistyped || is_grouped(&digits, &cuts) || is_dialled || is_called())
        };
        if is_personal || (is_name && digits.len() >= 10) {
            longest = Some(text.len() - after.len());
        }
        group = after.trim_start_matches(one_of(GROUP_SEPARATORS));
        let gap = &after[..after.len() - group.len()];
        breaks += gap.matches('\n').count();
        if !(1..=3).contains(&gap.chars().count()) || breaks > 1 || !group.starts_with(is_digit) || digits.len() >= MAX_DIGITS {
            return longest;
        }
        cuts.push(digits.len());
    }
}

/// Returns the length in bytes of the mobile number at the start of `text`, written as `139.0431.0007`, as `139/0431/0007` or
/// on three lines. Returns `None` if there is none.
///
/// Other groupings with these separators are dates, amounts or columns. So is a text like `139/1200/1500`, whose last two
/// groups are multiples of 100, unless dots separate them.
fn punctuated_mobile_length(text: &str) -> Option<usize> {
    let (mut rest, mut round) = (text, 0);
    for digits in [3, 4, 4] {
        let group = rest.trim_start_matches(one_of("./\r\n"));
        let gap = &rest[..rest.len() - group.len()];
        rest = group.trim_start_matches(is_digit);
        let figure: String = group[..group.len() - rest.len()].chars().map(half_width).collect();
        if figure.len() != digits || gap.chars().count() > 3 {
            return None;
        }
        round += usize::from(gap.contains(one_of("/\n")) && figure.ends_with("00") && !figure.starts_with('0'));
    }
    let mut first = text.chars().map(half_width);
    let is_mobile = matches!((first.next(), first.next()), (Some('1'), Some('3'..='9')));
    (is_mobile && round < 2 && !is_amount(rest)).then_some(text.len() - rest.len())
}

/// Returns whether the digits at offset `at` look like a `yyyymmdd` date in one of the given centuries.
fn has_day(digits: &str, at: usize, centuries: &[&str]) -> bool {
    digits.get(at..at + 2).is_some_and(|century| centuries.contains(&century)) && has_month_and_day(digits, at + 4)
}

fn has_month_and_day(digits: &str, at: usize) -> bool {
    let is_upto = |at: usize, max: u8| {
        digits.get(at..at + 2).and_then(|two| two.parse::<u8>().ok()).is_some_and(|value| (1..=max).contains(&value))
    };
    is_upto(at, 12) && is_upto(at + 2, 31)
}

/// Returns whether a run of 15 or more digits is a date-based code: a date plus a serial number, optionally after six digits
/// as in a disaster code. Any other such run is treated as an ID number (possibly mistyped) or an account number.
fn is_date_based_code(digits: &str) -> bool {
    match digits.len() {
        ..=18 => has_day(digits, 0, &["20"]),
        // A child's disability certificate number has the same shape.
        20 | 22 => has_day(digits, 6, &["20"]) && ResidentId::parse(&digits[..18]).is_err(),
        _ => false,
    }
}

/// Returns whether digits written in groups are a resident ID number, a disability certificate number or a bank card number.
/// Sequences of dates or years are not. `cuts` are the digit offsets of the separators.
fn is_grouped(digits: &str, cuts: &[usize]) -> bool {
    let is_identity = match digits.len() {
        15 => cuts.first() == Some(&6) && cuts.last() == Some(&12) && has_month_and_day(digits, 8),
        18 => has_day(digits, 6, &["19", "20"]) && !is_date_based_code(digits),
        20 => ResidentId::parse(&digits[..18]).is_ok(),
        _ => false,
    };
    is_identity || is_card(digits, cuts)
}

/// Returns whether digits with separators at the offsets `cuts` are a bank card number. Most cards begin with 62. Visa,
/// Mastercard and older bank cards (95599…) need a valid check digit and their usual grouping. One in ten lists of amounts
/// passes the check digit too, so round numbers are excluded.
fn is_card(digits: &str, cuts: &[usize]) -> bool {
    let in_fours = matches!((cuts, digits.len()), ([4, 8, 12], 16..=19) | ([4, 8, 12, 16], 17..=19));
    let is_round = in_fours && digits.bytes().skip(3).step_by(4).all(|digit| digit == b'0');
    let is_other = digits.starts_with(['3', '4', '5', '6', '8', '9']) && (in_fours || matches!(cuts, [6])) && !is_round;
    (digits.starts_with('6') && in_fours) || ((digits.starts_with("62") || is_other) && bank::card(digits).is_ok())
}

/// Returns whether the digits are a mobile number or a landline with an area code, with or without the country code. `cuts` are
/// the digit offsets of the separators, and `has_plus` says that a `+` precedes the digits.
fn is_telephone(digits: &str, cuts: &[usize], has_plus: bool) -> bool {
    ["", "0", "86", "860", "0086", "00860"].iter().any(|prefix| {
        let Some(number) = digits.strip_prefix(*prefix).filter(|number| (10..=11).contains(&number.len())) else { return false };
        let behind = |at: usize| cuts.iter().filter(|cut| **cut > at).map(|cut| cut - at).collect::<Vec<usize>>();
        let area = match number.as_bytes() {
            [b'1', b'3'..=b'9', ..] => {
                let cuts = behind(prefix.len());
                let is_years = cuts.first() == Some(&4) && number.starts_with("19") && matches!(&number[4..6], "19" | "20");
                return number.len() == 11 && MOBILE_GROUPINGS.contains(&cuts.as_slice()) && !is_years;
            }
            [b'1', b'0', ..] | [b'2', ..] if number.len() == 10 => 2,
            [b'3'..=b'9', ..] => 3,
            _ => return false,
        };
        // Amounts and division codes may also begin with 86.
        let is_marked = prefix.starts_with('0') || (!prefix.is_empty() && (has_plus || !cuts.is_empty())) || *prefix == "860";
        let is_area_whole = behind(prefix.len()).first().is_none_or(|cut| *cut >= area);
        is_marked && is_area_whole && is_subscriber(&number[area..], &behind(prefix.len() + area))
    })
}

/// Returns whether 12 to 14 digits contain a phone number, which still identifies a person. They match as a mobile or Jilin
/// landline number with extra digits at the end, or as an apartment number followed by a mobile number. `cuts` are the digit
/// offsets of the separators.
///
/// Hebei division codes also match, and redacting them is acceptable. A leading year or Jilin division code is not taken for an
/// apartment number.
fn is_long_telephone(digits: &str, cuts: &[usize]) -> bool {
    if !(12..=14).contains(&digits.len()) {
        return false;
    }
    let is_mobile = |digits: &str| matches!(digits.as_bytes(), [b'1', b'3'..=b'9', ..]);
    let (flat, last) = digits.split_at(digits.len() - 11);
    let is_behind_flat = is_mobile(last) && flat != "20" && !flat.starts_with("22");
    match cuts {
        [] => is_mobile(digits) || digits.starts_with("043") || is_behind_flat,
        [3, 7] => is_mobile(digits),
        [4] => digits.starts_with("043"),
        _ => false,
    }
}

/// Returns whether the digits can be the part of a landline number after the area code: seven or eight digits, not starting
/// with 0. `cuts`, the digit offsets of the separators, may hold only 3 or 4.
fn is_subscriber(digits: &str, cuts: &[usize]) -> bool {
    (7..=8).contains(&digits.len()) && !digits.starts_with('0') && matches!(cuts, [] | [3 | 4])
}

/// Returns whether the digits, with separators at the offsets `cuts`, are a landline number without an area code, and not a
/// date or two years as in `2016-2017年度`.
fn is_local(digits: &str, cuts: &[usize]) -> bool {
    let is_year = |at: usize| matches!(digits.get(at..at + 2), Some("19" | "20"));
    let is_years = digits.len() == 8 && matches!(cuts, [4]) && is_year(0) && is_year(4);
    is_subscriber(digits, cuts) && !has_day(digits, 0, &["19", "20"]) && !is_years
}

fn follows_phone_keyword(before: &str) -> bool {
    let words = before.trim_end_matches(one_of(" \r\n:(/,、或号码是为"));
    PHONE_KEYWORDS.iter().any(|call| words.ends_with(*call))
}

/// Returns whether the text after a number marks it as an amount in yuan. `元旦`, `元宝村` and `元女士` do not.
fn is_amount(after: &str) -> bool {
    let fen = after.strip_prefix('.').map(|fen| (fen.len(), fen.trim_start_matches(is_digit)));
    let unit = fen.filter(|(length, unit)| length - unit.len() <= 2).map_or(after, |(_, unit)| unit);
    unit.strip_prefix('元').is_some_and(|next| !next.starts_with(one_of("旦月宵宝女先老")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacts_numbers_in_all_common_notations() {
        let identity = "220171197001010053|22017119700101005x|２２０１７１１９７００１０１００５Ｘ|220171700101005|220171 700101 005|\
            220171 19700101 0053|220171-1970-0101-005X|2201 7119 7001 0100 53|２２０１７１　１９７００１０１　００５３|\
            2201711970010100531|22017119700101005312|220171 19700101 0053 12|22017120100101002812|22017119700101005313904310007";
        let accounts = "6228650220171234568|6228 6502 2017 1234 568|6228-6502-2017-1234|622202 0220171234564|0710123401109000012345|\
            4367 4222 0171 1236|9559 9822 0171 1234 569|436742 2201711236";
        let telephones = "13904310007|139 0431 0007|139－0431－0007|138 000 00000|1390 4310 007|１３９０４３１０００７|013904310007|\
            +8613904310007|+86 139 0431 0007|(+86)13904310007|0086-13904310007|1390431000713904310008|0431-88880003|043188880003|\
            （0431）8890 1234|0431 - 8888 0003|0433-2881234|010-88880003|+86 431 8888 0003|+86 (0431) 88880003|\
            +8643188880003|139\u{2009}0431\u{202f}0007|\
            139043100071|13904310007123|139.0431.0007|138.1200.3400|１３９．０４３１．０００７|139/0431/0007|１３９／０４３１／０００７";
        let lines =
            "139\n0431 0007|139 0431\r\n0007|139\n0431\n0007|0431-\n88880003|220171\n19700101 0053|6228 6502\n2017 1234 568";
        let spoken = "一三九零四三一零零零七|幺三九 〇四三幺 〇〇〇七|一三九、零四三一、零零零七|壹叁玖零肆叁壹零零零柒|零四三一-八八八八零零零三|\
            二二〇一七一一九七〇〇一〇一〇〇五三|二二〇一七一 一九七〇〇一〇一 〇〇五X";
        for number in [identity, accounts, telephones, lines, spoken].iter().flat_map(|list| list.split('|')) {
            for (before, after) in [("", ""), ("找王福", "问"), ("tel", "a"), ("2017-07-03 ", " 200元"), ("1.", "元旦后")]
            {
                assert_eq!(redact_text(&format!("{before}{number}{after}")), format!("{before}***{after}"), "{number}");
            }
        }
    }

    #[test]
    fn redacts_adjacent_numbers_and_those_without_an_area_code() {
        assert_eq!(redact_text("220171197001010053 139 0431 0007 13904310008"), "*** *** ***");
        assert_eq!(redact_text("联系方式88880003"), "联系方式***");
        assert_eq!(redact_text("拨打88880003，88880004，1200000元"), "拨打***，***，1200000元");
        assert_eq!(redact_text("电话：8888 0003，座机0431-88880003/88880004（13904310007）"), "电话：***，座机***/***（***）");
    }

    #[test]
    fn redacts_a_phone_number_with_extra_digits() {
        for number in ["50113904310007", "20113904310007", "213904310007", "139 0431 00071", "0431-888800031", "04318888000312"] {
            assert_eq!(redact_text(&format!("住3栋{number}")), "住3栋***", "{number}");
        }
        assert_eq!(redact_text("13904310007元女士，13904310008 2016-2017年度"), "***元女士，*** 2016-2017年度");
        for code in ["2017070300001", "20170703091011", "22017100200301"] {
            assert_eq!(redact_text(code), code);
        }
    }

    #[test]
    fn a_numeral_in_a_word_beside_a_number_does_not_hide_it() {
        assert_eq!(redact_text("张三13904310007一直不通"), "张三***一直不通");
        assert_eq!(redact_text("张三一三九零四三一零零零七"), "张三***");
        assert_eq!(redact_text("电话：\n八八八八零零零四一直不通"), "电话：\n***一直不通");
        assert_eq!(
            ["张三13904310007", "张三一三九零四三一零零零七", "张三（一三九零四三一零零零七）"].map(strip_from_name),
            ["张三"; 3]
        );
    }

    #[test]
    fn keeps_numbers_that_are_not_personal() {
        let texts = "没有数字|损失13500000000元|13512345678.50元|8643188880003|52000000|１２３．５万|东经130.12345678|130.1234|120.0431.0007|1500 2000 3000 4000|\
            4000 5000 3000 4650|\
            2017-07-03 2017-07-05 09:10|20060101-20171231|2014 2015 2016 2017年|1998-2017 100户|电话20170703未通|电话12345|\
            220171|220171002003|220171 220172 220173|吉民发〔2017〕15号|RX20170703000001|2017070300000123|\
            220171TK20170703000001|LS22017120170703000001|0102002017071322017101|0102002017071322017101-220171000000-1|044001700111|\
            2026/01/02|2026/01/02/2026/01/05|150/2000/3000|135/1250/2480元|6000/7000/8000/9000|1500\n1800\n200|150\n2000\n3000|\
            2017-07-03\n2017-07-05|二〇二六年一月二日|二〇一四、二〇一五、二〇一六、二〇一七年|一三五〇〇〇〇〇〇〇〇元|壹万叁仟玖佰零肆元|\
            一、二、三、四、五、六、七、八、九|电话一二三四五|二〇二一、二〇二二、二〇二三年";
        for text in texts.split('|') {
            assert_eq!(redact_text(text), text);
        }
    }

    #[test]
    fn a_name_loses_the_number_and_its_brackets() {
        let names = "王芳（13904310007）|王芳,220171197001010053|王芳(0431)88880003|王芳(+8613904310007)|13904310007/王芳|\
            王芳139043100071|王芳88880003|王芳(儿子13904310007)|王芳(220171197001010053已故)|王芳（电话:13904310007）";
        for name in names.split('|') {
            assert_eq!(strip_from_name(name), "王芳", "{name}");
        }
        assert_eq!(strip_from_name("王***(13904310007)"), "王***");
        assert_eq!(strip_from_name("幸福养老院(二部)(52220100MJ12345678)"), "幸福养老院(二部)");
        assert_eq!(strip_from_name("长春市5201314婚恋协会"), "长春市5201314婚恋协会");
        assert_eq!(strip_from_name("王芳2(1970-01-01)"), "王芳2(1970-01-01)");
    }
}
