//! Detects labels that say an ID number is someone else's, such as `220171198203150243(母亲)` or `监护人:M12345678`.

use super::{BORROWED, Number};
use crate::{
    linkage::value::class::Class,
    linkage::value::{PartialDate, half_width, kin},
};

/// Keywords that refer to another person in any context, as in 其母身份证 or 家属代办. A false positive loses the number that
/// distinguishes namesakes.
const OTHERS: &str = "父 母 妈 媽 爸 爹 娘 妻 夫 兄 弟 姐 妹 哥 爷 奶 姥 婆 叔 伯 舅 姑 姨 婶 嫂 媳 婿 侄 甥 孩 代 借 陪 儿子 女儿 子女 其子 \
     其女 之子 之女 长子 长女 次子 次女 孙子 孙女 外孙 外公 配偶 爱人 老伴 监护 監護 家属 家屬 亲属 亲戚 亲友 家长 家人 户主 戶主 联系人 经办 \
     委托 担保 赡养人 抚养人 扶养人 照料人 邻居 朋友 他人 别人 非本人 不是本人 MOTHER FATHER PARENT GUARDIAN SPOUSE";
/// Household roles that a register writes next to a member's own number, alone or with 户主, 本人 and 之.
const MEMBERS: &str =
    "非户主 妻 妻子 夫 丈夫 配偶 子 儿子 女儿 长子 长女 次子 次女 三子 三女 儿媳 女婿 孙子 孙女 外孙 外孙子 外孙女";
/// Names of ID card generations. Here 代 does not mean "on behalf of".
const CARDS: [&str; 6] = ["一代", "二代", "三代", "第2代", "2代身份证", "2代证"];

impl Number {
    /// Returns whether the source `text` of this number labels it as someone else's.
    ///
    /// A birth certificate is always the child's. A household role may describe the person themselves, so it counts only if
    /// the stated birth date is far from the number's.
    pub fn is_labelled_anothers(&self, text: &str, stated: Option<PartialDate>) -> bool {
        // Fast path: most numbers have no label.
        if !text.contains(|c: char| c.is_alphabetic() && !matches!(c, 'X' | 'x')) || self.is_birth_certificate() {
            return false;
        }
        let text: String = text.chars().map(|c| half_width(c).to_ascii_uppercase()).collect();
        let text = CARDS.iter().fold(text, |text, card| text.replace(*card, " "));
        let is_relative = |word: &str| match word {
            // 女 is either the holder's sex or his daughter.
            "女" => self.sex() == Some("1"),
            // A passport number may start with BB.
            _ => word.len() > 2 && kin::mentions_relative(word),
        };
        let is_far = stated.is_some_and(|stated| self.is_far_from(stated));
        text.split(|c: char| !c.is_alphabetic())
            .map(|word| word.trim_start_matches('X'))
            .filter(|word| is_far || !self.is_household_role(word))
            .any(|word| OTHERS.split_ascii_whitespace().any(|other| word.contains(other)) || is_relative(word))
    }

    /// Returns a copy of an ID number that the source labelled as someone else's, marked so that it can only count against a
    /// match. Returns `None` unless the number is valid and encodes `stated`, the record's birth date.
    ///
    /// An equal date means that the record is about the number's owner after all, or that software copied the date. The number
    /// then still rules out a namesake with another number of that birth date.
    pub fn disowned(&self, stated: Option<PartialDate>) -> Option<Self> {
        let born = stated?.date()?;
        (self.birth == Some(born) && self.class.is_evidence()).then(|| Self { form: BORROWED, class: Class::Odd, ..self.clone() })
    }

    /// Returns whether the ID number was labelled as someone else's but kept as [evidence against a match](Self::disowned). No
    /// other borrowed number keeps its birth date.
    pub fn is_disowned(&self) -> bool {
        self.is_borrowed() && self.birth.is_some()
    }

    fn is_household_role(&self, word: &str) -> bool {
        let word = ["本人", "户主", "戶主", "之"].iter().fold(word, |word, start| word.strip_prefix(*start).unwrap_or(word));
        let is_daughter = word == "女" && self.sex() == Some("2");
        matches!(word, "" | "本人") || is_daughter || MEMBERS.split_ascii_whitespace().any(|member| member == word)
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        index::number::{Class, classify, with_genuine_zeros},
        linkage::tests::{HOME, check},
    };

    const HERS: &str = "220171198203150243";

    #[test]
    fn label_decides_whose_number_it_is() {
        let class = |form: &str| classify(&form.replace('#', HERS), None, Some("李小红")).1;
        for form in
            "#(母亲) 母亲:# #（父） 监护人身份证号# #代 (代办)# #/家属 户主身份证# #(非本人) 用其子的# #(户主,非本人) #(mother) 母亲:M12345678"
                .split(' ')
        {
            assert_eq!(class(form), Class::Odd, "{form}");
        }
        for form in "# #(本人) 二代身份证:# #(已注销) #(女) 电子证照# #(孙丽) #43B1 BB1234567 新生儿出生证:Q220123456".split(' ')
        {
            assert!(class(form).is_evidence(), "{form}");
        }
        assert_eq!(class("220171197001010053(女)"), Class::Odd);
        assert!(
            with_genuine_zeros("220171195006013000(本人)").is_some() && with_genuine_zeros("220171195006013000(母亲)").is_none()
        );
    }

    #[test]
    fn children_under_their_mothers_number_stay_separate() {
        let borrowed = format!("{HERS}(母亲)");
        let bare = |name, number| [name, number, "", "", "", ""];
        check(&[bare("李小明", borrowed.as_str()), bare("李小红", borrowed.as_str())], &["0", "1"]);
        check(&[bare("李小梅", HERS), bare("李小红", borrowed.as_str()), bare("", borrowed.as_str())], &["0", "1", "2"]);
        let twin = |name| [name, borrowed.as_str(), "2019-05-06", "女", HOME, "14005802577"];
        check(&[twin("李小明"), twin("李小红"), twin("李小红")], &["0", "1", "1"]);
    }

    /// Without the number she would be split in two, and namesakes with one birth date and home would be merged.
    #[test]
    fn household_role_label_keeps_the_number_as_evidence() {
        for form in "#(户主) 户主:# #(户主本人) #(本人,户主) #(非户主) #(妻) #(户主之女) #(第2代)".split(' ')
        {
            let hers = form.replace('#', HERS);
            assert_eq!(classify(&hers, Some("1982-03-15"), Some("邝雨")).1, Class::Strong, "{form}");
            check(&[["邝雨", HERS, "", "", "", ""], ["邝雨", hers.as_str(), "", "", "", ""]], &["0", "0"]);
        }
        let [hers, other] = [HERS, "220171198203153866"].map(|number| format!("{number}(户主)"));
        let head = |number| ["邝雨", number, "1982-03-15", "女", HOME, ""];
        check(&[head(hers.as_str()), head(other.as_str())], &["0", "1"]);
        let twin = |name| [name, hers.as_str(), "2019-05-06", "女", HOME, "14005802577"];
        check(&[twin("李小明"), twin("李小红")], &["0", "1"]);
    }

    /// Without the number, the mother would be linked to a namesake with her birth date and village.
    #[test]
    fn labelled_number_with_its_birth_date_only_separates_namesakes() {
        let namesakes = "220171198203153866";
        let [hers, other] = [HERS, namesakes].map(|number| format!("{number}(母亲)"));
        let of = |name, number| [name, number, "1982-03-15", "女", HOME, ""];
        check(&[of("邝雨", hers.as_str()), of("邝雨", namesakes)], &["0", "1"]);
        check(&[of("邝雨", hers.as_str()), of("邝雨", other.as_str())], &["0", "1"]);
        check(&[of("邝雨", hers.as_str()), of("邝雨", HERS)], &["0", "0"]);
        check(&[of("李小明", hers.as_str()), of("李小红", hers.as_str()), of("李小梅", HERS)], &["0", "1", "2"]);
    }

    #[test]
    fn label_has_no_effect_beside_a_relatives_name() {
        let borrowed = format!("母亲:{HERS}");
        let son = |number| ["邝雨之子", number, "", "", HOME, ""];
        check(&[son(HERS), son(borrowed.as_str())], &["0", "0"]);
    }
}
