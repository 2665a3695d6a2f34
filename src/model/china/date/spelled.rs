//! Rewrites the date formats of Java, .NET, JavaScript, databases and office documents into the numeric format. Any
//! unrecognised token fails the conversion.

use time::OffsetDateTime;

use super::{digits, number};
use crate::{china::text::half_width, clock};

const MAX_LENGTH: usize = 80;
const MONTHS: [&str; 12] =
    ["january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november", "december"];
const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
/// Replacements applied, in this order, before the string is split into tokens.
const REPLACEMENTS: [(&str, &str); 16] = [
    ("中国标准时间", " cst "),
    ("china standard time", " cst "),
    ("上午", "am"),
    ("下午", "pm"),
    ("am", " am "),
    ("pm", " pm "),
    ("年", " "),
    (" 月", "月"),
    ("月", "月 "),
    ("日", " "),
    ("号", " "),
    ("时", ":"),
    ("点", ":"),
    ("分", ":"),
    ("秒", " "),
    (",", " "),
];

/// Rewrites a date or time with month names, Chinese numerals or another non-numeric format as `yyyy-m-d h:m:s.f`, followed by
/// its zone if it has one. Returns `None` if any part is not recognised.
pub(super) fn plain(value: &str) -> Option<String> {
    let value = Some(value.trim()).filter(|value| value.chars().nth(MAX_LENGTH).is_none())?;
    let text: String = value.chars().map(half_width).map(|c| c.to_ascii_lowercase()).collect();
    rewrite_machine_format(&text).or_else(|| {
        let text = in_digits(&without_weekday(without_name_of_zone(&text)));
        let text = REPLACEMENTS.iter().fold(text, |text, (from, to)| text.replace(from, to));
        text.split_whitespace().try_fold(Parts::default(), Parts::with)?.plain()
    })
}

/// Rewrites a machine-written date or time in the plain numeric format: .NET's `/Date(1499065445000)/`, `20170703150405000`, or
/// XML Schema's date `2017-07-03+08:00`. Returns `None` for other text.
fn rewrite_machine_format(text: &str) -> Option<String> {
    if let Some(inner) = text.strip_prefix("/date(").and_then(|rest| rest.strip_suffix(")/")) {
        // The zone after the number does not change the instant.
        let zoned = inner.rsplit_once(['+', '-']).filter(|(millis, zone)| !millis.is_empty() && digits(zone) == Some(4));
        let millis: i64 = zoned.map_or(inner, |(millis, _)| millis).parse().ok()?;
        let moment = OffsetDateTime::from_unix_timestamp_nanos(i128::from(millis) * 1_000_000).ok()?;
        return moment.checked_to_offset(clock::CHINA).map(clock::rfc3339);
    }
    if digits(text) == Some(17) {
        return Some(format!("{} {}:{}:{}.{}", &text[..8], &text[8..10], &text[10..12], &text[12..14], &text[14..]));
    }
    let (day, zone) = text.split_at_checked(10)?;
    (zone == "z" || zone.starts_with('+') && super::plain::split_zone(zone)?.0.is_empty()).then(|| day.to_owned())
}

/// Removes a zone name after an offset, as in `+08:00[Asia/Shanghai]` or `GMT+0800 (中国标准时间)`. Other bracketed remarks are
/// kept, because they may mark a lunar date.
fn without_name_of_zone(text: &str) -> &str {
    let before = text.split_once(['(', '[']).map(|(before, _)| before).filter(|_| text.ends_with([')', ']']));
    before.filter(|before| before.contains('+') || before.ends_with('z')).unwrap_or(text)
}

fn without_weekday(text: &str) -> String {
    let around = text.split_once("星期").or_else(|| text.split_once('周'));
    let around = around.and_then(|(before, day)| Some([before, day.strip_prefix(|c| "一二三四五六日天".contains(c))?]));
    around.map_or_else(|| text.to_owned(), |around| around.join(" "))
}

/// Parses the year and month of a value such as `二〇一七年七月`. `一二月` means two months, not December, and is rejected.
pub(super) fn month(value: &str) -> Option<(u32, u32)> {
    let (_, name) = value.trim().strip_suffix('月').filter(|_| value.len() <= MAX_LENGTH)?.split_once('年')?;
    let (month, _) = (1..).zip("一 二 三 四 五 六 七 八 九 十 十一 十二".split(' ')).find(|(_, one)| *one == name)?;
    Some((number(in_digits(value.trim()).split_once('年')?.0)?, month))
}

/// Converts Chinese numerals to digits, as in `二〇一七年十月二十三日`. The year is written digit by digit, while month and day use 十
/// for tens.
fn in_digits(text: &str) -> String {
    // Keyboards have no 〇, so people type an O.
    let text = match text.split_once('年') {
        Some((year, rest)) if year.starts_with(['一', '二']) => format!("{}年{rest}", year.replace(['o', 'O', 'Ｏ'], "〇")),
        _ => text.to_owned(),
    };
    let digit = |c: char| {
        "〇○零一二三四五六七八九".chars().zip("000123456789".chars()).find(|(numeral, _)| *numeral == c).map_or(c, |pair| pair.1)
    };
    let (mut converted, mut chars) = (String::new(), text.chars().map(digit).peekable());
    while let Some(c) = chars.next() {
        if c == '十' {
            converted.extend((!converted.ends_with(|c: char| c.is_ascii_digit())).then_some('1'));
            converted.extend((!chars.peek().is_some_and(char::is_ascii_digit)).then_some('0'));
        } else {
            converted.push(c);
        }
    }
    converted
}

/// Returns the 1-based index of the name that starts with `token`, which must have at least three letters.
fn name_index(names: &[&str], token: &str) -> Option<u32> {
    (1..).zip(names).find(|(_, name)| token.len() >= 3 && name.starts_with(token)).map(|(index, _)| index)
}

#[derive(Default)]
struct Parts<'a> {
    /// Year, month and day, in the order of the text.
    day: Vec<&'a str>,
    clock: Option<&'a str>,
    is_afternoon: Option<bool>,
    zone: Option<&'a str>,
}

impl<'a> Parts<'a> {
    fn with(mut self, token: &'a str) -> Option<Self> {
        let offset = token.strip_prefix("gmt").or_else(|| token.strip_prefix("utc"));
        let zone = match token {
            "gmt" | "utc" => Some("z"),
            "cst" | "cdt" => Some(token),
            _ => offset.or_else(|| self.clock.and(Some(token))).filter(|offset| offset.starts_with(['+', '-'])),
        };
        // Go writes `+0800 CST`.
        if self.zone.is_some() && matches!(token, "cst" | "utc") || token == "at" || name_index(&WEEKDAYS, token).is_some() {
            return Some(self);
        }
        // ISO 8601 has a `T` between date and time, and Db2 has a dash.
        let separator = token.find('t').or_else(|| token.match_indices('-').nth(2).map(|(index, _)| index));
        if let Some(index) = separator.filter(|index| *index >= 8 && token.get(..4).and_then(digits).is_some()) {
            return self.with(&token[..index])?.with(&token[index + 1..]);
        }
        let is_first = match (zone, token) {
            (Some(zone), _) => self.zone.replace(zone).is_none(),
            (_, "am" | "pm") => self.is_afternoon.replace(token == "pm").is_none(),
            _ if token.contains(':') || self.day.len() == 3 => {
                let (clock, zone) = token.split_at(token.find(['+', '-', 'z']).unwrap_or(token.len()));
                self.clock.replace(clock).is_none() && (zone.is_empty() || self.zone.replace(zone).is_none())
            }
            _ => return self.with_day(token),
        };
        is_first.then_some(self)
    }

    fn with_day(mut self, token: &'a str) -> Option<Self> {
        // Oracle pads the month: `03-7月 -2017`.
        let token = token.strip_prefix('-').filter(|_| self.day.len() == 2).unwrap_or(token);
        match digits(token) {
            Some(8) => self.day.extend([&token[..4], &token[4..6], &token[6..]]),
            _ => self.day.extend(token.trim_end_matches('.').split(['-', '/', '.'])),
        }
        (self.day.len() <= 3).then_some(self)
    }

    fn plain(self) -> Option<String> {
        let month_number = |token: &str| token.strip_suffix('月').and_then(number).or_else(|| name_index(&MONTHS, token));
        let (year, month, day) = match self.day[..] {
            [year, month, day] if digits(year) == Some(4) => (year, month_number(month).or_else(|| number(month))?, day),
            [day, month, year] | [month, day, year] if month_number(month).is_some() => (year, month_number(month)?, day),
            _ => return None,
        };
        let zone = match self.zone.unwrap_or_default() {
            "cst" => "",
            // CDT is China's daylight saving time until 1991. In later years it means Chicago.
            "cdt" => (number(year)? <= 1991).then_some("+09")?,
            // `上午9:00-11:00` and `9点-11点` are spans of hours.
            zone if zone.strip_prefix('-').is_some_and(|to| digits(to) != Some(4)) && !self.has_seconds() => return None,
            zone => zone,
        };
        Some(format!("{}-{month}-{} {}{zone}", number(year)?, number(day)?, self.time()?))
    }

    fn has_seconds(&self) -> bool {
        self.clock.is_some_and(|clock| digits(clock) == Some(6) || clock.trim_end_matches(':').split([':', '.']).count() > 2)
    }

    fn time(&self) -> Option<String> {
        let Some(clock) = self.clock else { return self.is_afternoon.is_none().then(|| "0:0".to_owned()) };
        let mut parts: Vec<&str> = match digits(clock) {
            Some(6) => vec![&clock[..2], &clock[2..4], &clock[4..]],
            Some(_) => return None,
            None => clock.trim_end_matches(':').splitn(4, [':', '.']).collect(),
        };
        parts.resize(4, "0");
        let hour = match (self.is_afternoon, number(parts[0])?) {
            (Some(false), 13..) => return None,
            (Some(is_afternoon), hour @ ..=12) => hour % 12 + 12 * u32::from(is_afternoon),
            (_, hour) => hour,
        };
        Some(format!("{hour}:{}:{}.{}", parts[1], parts[2], parts[3]))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{cn_date, cn_time};
    use crate::clock::{iso_date, rfc3339};

    fn table() -> impl Iterator<Item = (&'static str, &'static str)> {
        let lines = include_str!("../../../../tests/fixtures/spelled_times.tsv").lines();
        lines.filter(|line| !line.starts_with('#')).map(|line| line.split_once('\t').unwrap())
    }

    #[test]
    fn rejects_unrecognised_tokens() {
        // Any text after an offset is accepted as the zone name.
        for (_, text) in table().filter(|(_, text)| !text.contains('[') && !text.contains(" (")) {
            for (index, _) in text.char_indices() {
                let about = format!("{}约{}", &text[..index], &text[index..]);
                assert!(cn_date(&about).is_err(), "{about}");
            }
        }
    }

    #[test]
    fn parses_or_rejects_each_spelling_in_the_table() {
        for (expected, text) in table() {
            let read = if expected.len() == 10 { cn_date(text).map(iso_date) } else { cn_time(text).map(rfc3339) };
            let read = read.unwrap_or_else(|error| error.message.into_owned());
            assert!(read.contains(expected), "{text}: {read}");
        }
    }
}
