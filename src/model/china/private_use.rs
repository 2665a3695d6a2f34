//! Maps private use characters to standard Unicode. Code page 936 and its fonts put them there before Unicode encoded them.

/// The standard characters for U+E815 onwards, in order (GB 18030-2022, appendix D). Code page 936 decodes the bytes FE50 to
/// FEA0 to that range.
const IDEOGRAPHS: &str = "⺁𠂇𠂉𠃌⺄㑳㑇⺈⺋龴㖞㘚㘎⺌⺗㥮㤘龵㧏㧟㩳㧐龶龷㭎㱮㳠⺧𡗗龸⺪䁖䅟⺮䌷⺳⺶⺷𢦏䎱䎬⺻䏝䓖䙡䙌龹䜣䜩䝼䞍⻊䥇䥺䥽䦂䦃䦅䦆䦟䦛䦷䦶龺𤇾䲣䲟䲠䲡䱷䲢䴓䴔䴕䴖䴗䴘䴙䶮龻";
const FIRST: u32 = 0xe815;

/// Returns whether the character is in a Unicode private use area.
pub fn is_private(c: char) -> bool {
    matches!(c, '\u{e000}'..='\u{f8ff}' | '\u{f0000}'..)
}

/// Returns the standard equivalent of a private use character, or `c` itself if there is none.
pub fn standard(c: char) -> char {
    let index = u32::from(c).checked_sub(FIRST).filter(|_| is_private(c));
    index.and_then(|index| IDEOGRAPHS.chars().nth(index as usize)).unwrap_or(c)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_agrees_with_the_decoder() {
        assert_eq!(IDEOGRAPHS.chars().count(), 80);
        for (index, expected) in (0_u8..).zip(IDEOGRAPHS.chars()) {
            let private = char::from_u32(FIRST + u32::from(index)).unwrap();
            // No second byte is 7F.
            let second = 0x50 + index + u8::from(index >= 0x2f);
            let bytes = [0xfe, second];
            let decoded = encoding_rs::GB18030.decode(&bytes).0.chars().next().unwrap();
            assert_eq!(standard(private), expected);
            assert!(decoded == expected || decoded == private, "{private:?} {decoded} {expected}");
        }
        assert_eq!(standard('\u{e863}'), '䶮');
        assert_eq!((standard('\u{e000}'), standard('\u{e865}'), standard('龑')), ('\u{e000}', '\u{e865}', '龑'));
    }
}
