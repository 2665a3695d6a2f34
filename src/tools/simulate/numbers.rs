//! Generates numbers that have valid check digits but belong to nobody.
//!
//! ID numbers start with the code of a statistical functional zone (such as 220171), which the residents' registry never
//! issues. Cards have real BINs but fictional accounts. Mobile numbers are in the machine-to-machine block 1400. No generated
//! number can match a living person's.

use time::Date;

use super::calendar::compact;
use super::random::Random;

/// Weights of GB 11643-1999 for the first 17 digits: 2^(18-i) mod 11.
const WEIGHTS: [u32; 17] = [7, 9, 10, 5, 8, 4, 2, 1, 6, 3, 7, 9, 10, 5, 8, 4, 2];
/// The check character for each remainder (ISO 7064 MOD 11-2).
const CHECKS: &[u8; 11] = b"10X98765432";

/// Builds an 18-character resident ID number from a six-digit area code `zone`, a date of birth and a three-digit sequence
/// number `order` (odd for men).
pub fn resident_id(zone: &str, birth: Date, order: u32) -> String {
    let body = format!("{zone}{}{order:03}", compact(birth));
    let check = resident_check(&body);
    format!("{body}{check}")
}

/// Computes the check character of a resident ID number from its first 17 digits.
pub fn resident_check(body: &str) -> char {
    let sum: u32 = body.chars().zip(WEIGHTS).map(|(digit, weight)| digit.to_digit(10).unwrap_or(0) * weight).sum();
    char::from(CHECKS[sum as usize % 11])
}

/// Converts an ID number to the 15-digit form used until 1999, with a two-digit year and no check character. Valid for births
/// from 1900 to 1999.
pub fn old_form(number: &str) -> String {
    format!("{}{}", number.get(..6).unwrap_or_default(), number.get(8..17).unwrap_or_default())
}

/// Returns the resident ID number with its check character replaced by a wrong digit, to simulate a typo.
pub fn wrong_check(number: &str, random: &mut Random) -> String {
    let right = number.chars().last().unwrap_or('0');
    let step = 1 + random.index(9);
    let digit = right.to_digit(10).unwrap_or(10) as usize;
    let wrong = (digit + step) % 10;
    format!("{}{wrong}", number.get(..17).unwrap_or_default())
}

/// Returns an ID number as a spreadsheet stores it in a numeric cell: fifteen digits followed by zeros.
pub fn as_spreadsheet_number(number: &str) -> f64 {
    let kept: String = number.chars().take(15).filter(char::is_ascii_digit).collect();
    format!("{kept}000").parse().unwrap_or(0.0)
}

/// Generates a bank card number of `length` digits from the issuer prefix `bin`, the holder's unique serial number `owner`,
/// random filler and a valid Luhn digit.
pub fn card(bin: &str, length: usize, owner: u64, random: &mut Random) -> String {
    let mut body = format!("{bin}{owner:09}");
    while body.len() + 1 < length {
        body.push(char::from(b'0' + u8::try_from(random.below(10)).unwrap_or(0)));
    }
    let check = luhn_check(&body);
    format!("{body}{check}")
}

/// Computes the Luhn check digit (ISO/IEC 7812-1).
pub fn luhn_check(body: &str) -> u32 {
    let mut sum = 0;
    for (index, digit) in body.chars().rev().enumerate() {
        let digit = digit.to_digit(10).unwrap_or(0);
        let doubled = if index % 2 == 0 { digit * 2 } else { digit };
        sum += doubled / 10 + doubled % 10;
    }
    (10 - sum % 10) % 10
}

/// The alphabet of GB 32100: no I, O, S, V, Z.
const USCC_ALPHABET: &[u8; 31] = b"0123456789ABCDEFGHJKLMNPQRTUWXY";
/// 3^(i-1) mod 31 for the first 17 characters.
const USCC_WEIGHTS: [usize; 17] = [1, 3, 9, 27, 19, 26, 16, 17, 20, 29, 25, 13, 8, 24, 10, 30, 28];

/// Generates a valid unified social credit code for a fictional organisation with the serial number `owner` in `county`. `kind`
/// is the civil affairs organisation type, 1 to 3. Real organisation codes count up from low values, while these start with
/// `MJ9`.
pub fn uscc(kind: char, county: &str, owner: u64) -> String {
    let organisation = format!("MJ9{:05}", owner % 100_000);
    let sum: u32 = organisation
        .chars()
        .zip([3, 7, 9, 10, 5, 8, 4, 2])
        .map(|(character, weight)| character.to_digit(36).unwrap_or(0) * weight)
        .sum();
    let check = match 11 - sum % 11 {
        10 => 'X',
        11 => '0',
        digit => char::from_digit(digit, 10).unwrap_or('0'),
    };
    let body = format!("5{kind}{county}{organisation}{check}");
    let last = uscc_check(&body);
    format!("{body}{last}")
}

/// Computes the check character from the first 17 characters of a social credit code.
fn uscc_check(body: &str) -> char {
    let rank = |byte: u8| USCC_ALPHABET.iter().position(|known| *known == byte).unwrap_or(0);
    let sum: usize = body.bytes().zip(USCC_WEIGHTS).map(|(byte, weight)| rank(byte) * weight).sum();
    char::from(USCC_ALPHABET[(31 - sum % 31) % 31])
}

/// Generates a version 4 UUID from a random stream.
pub fn uuid(random: &mut Random) -> String {
    let (high, low) = (random.bits(), random.bits());
    let third = (high & 0x0fff) | 0x4000;
    let fourth = (low >> 48 & 0x3fff) | 0x8000;
    format!("{:08x}-{:04x}-{third:04x}-{fourth:04x}-{:012x}", high >> 32, high >> 16 & 0xffff, low & 0xffff_ffff_ffff)
}

/// Derives a mobile number from the holder's serial number `owner`. It is in the machine-to-machine block 1400, which reaches
/// no phone.
pub fn mobile(owner: u64) -> String {
    format!("1400{:07}", owner % 10_000_000)
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    #[test]
    fn check_digits_match_the_published_vectors() {
        assert_eq!(resident_check("11010519491231002"), 'X');
        assert_eq!(resident_id("220171", date!(1970 - 01 - 01), 5), "220171197001010053");
        assert_eq!(luhn_check("622202022017123456"), 4);
    }

    #[test]
    fn generates_valid_credit_codes_and_uuids() {
        assert_eq!(uscc_check("51220000500187342"), 'L');
        let code = uscc('2', "220105", 77);
        assert!(model::china::uscc::uscc(&code).is_ok(), "{code}");
        let id = uuid(&mut Random::new(1, "uuid", 0));
        assert_eq!((id.len(), &id[14..15]), (36, "4"));
    }

    #[test]
    fn old_form_drops_century_and_check() {
        assert_eq!(old_form("220105198003150042"), "220105800315004");
    }

    #[test]
    fn wrong_check_is_always_wrong() {
        let mut random = Random::new(1, "wrong", 0);
        for order in 1..200 {
            let number = resident_id("220172", date!(1940 - 02 - 03), order);
            let wrong = wrong_check(&number, &mut random);
            assert_ne!(wrong, number);
            assert_eq!(wrong.len(), 18);
        }
    }

    #[test]
    fn cards_have_the_length_of_their_bank() {
        let mut random = Random::new(1, "card", 0);
        let number = card("622588", 16, 42, &mut random);
        assert_eq!(number.len(), 16);
        assert_eq!(luhn_check(&number[..15]).to_string(), number[15..]);
    }
}
