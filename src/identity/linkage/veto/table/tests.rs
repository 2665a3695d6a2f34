use super::*;
use crate::linkage::{
    Record,
    engine::Verdict,
    profile::Profile,
    tests::{HOME, check},
};

/// Name, ID number, birth date, sex, address and phone.
type Row = [&'static str; 6];

const HERS: &str = "220171198203150243";
const TWINS: &str = "220171198203150286";
const BORN: &str = "1982-03-15";
const PHONE: &str = "14005802577";
const VILLAGE: &str = "长春市双阳区鹿乡镇信家村";

/// Each veto with the records of two persons whom only that veto keeps apart.
#[rustfmt::skip]
const CASES: [(&str, &[Row], &[Row]); 17] = [
    ("different-names", &[["邝雨", "220172198203151000", "", "女", "", ""]], &[["KUANG YUTING", "220172198203151000", "", "", "", ""]]),
    ("different-numbers", &[["邝雨亭", "220171198203150280", "", "", "", ""]], &[["邝雨亭", HERS, "", "", "", ""]]),
    (
        "hidden-number-conflict",
        &[["邝婷雨", "220171820315024", BORN, "", HOME, ""], ["邝雨亭", TWINS, "1984-11-02", "", HOME, ""]],
        &[["邝雨亭", TWINS, BORN, "", HOME, ""]],
    ),
    ("misdated-number", &[["邝雨", TWINS, "", "", HOME, ""]], &[["邝雨", HERS, "1982-11-02", "", HOME, ""]]),
    ("number-of-a-namesake", &[["邝雨亭", "220171198203150280", "", "", "", ""]], &[["邝雨亭", "22017219820315****", "", "", "", ""]]),
    ("different-documents", &[["邝雨亭", "M52817364", BORN, "", "", ""]], &[["邝雨亭", HERS, "", "", "", ""]]),
    ("unreadable-name", &[["邝雨亭", HERS, "", "", "", ""]], &[["邝?婷", HERS, "", "", "", ""]]),
    ("different-birth-dates", &[["KUANG YUTING", HERS, "2025-03-14", "", HOME, ""]], &[["KUANG YUTING", HERS, "", "", HOME, ""]]),
    ("namesakes", &[["邝雨亭", "", "1982-11-02", "", "", PHONE]], &[["邝雨亭", "", BORN, "", "", PHONE]]),
    ("spouses", &[["邝雨亭", TWINS, "1984-11-02", "男", HOME, ""]], &[["邝雨亭", TWINS, "", "", HOME, ""]]),
    ("relatives-with-similar-names", &[["邝雨亭", "", "", "", HOME, ""]], &[["邝*婷", "", "", "", HOME, ""]]),
    ("twins-with-similar-names", &[["邝雨", HERS, "2023-03-14", "", HOME, ""]], &[["邝雨婷", TWINS, "2023-03-14", "", HOME, ""]]),
    ("reversed-given-name", &[["邝婷雨", "", BORN, "女", "", ""]], &[["邝雨亭", "", BORN, "", "", ""]]),
    ("extra-name-character", &[["邝婷雨", "", "", "女", VILLAGE, PHONE]], &[["邝雨", "", "", "女", VILLAGE, PHONE]; 2]),
    ("unnamed-brother-and-sister", &[["邝雨之婴", HERS, "", "女", "", ""]], &[["邝雨之婴", HERS, "", "男", "", ""]]),
    ("differently-described-children", &[["邝雨之婴", HERS, "", "", "", ""]], &[["邝雨之女", HERS, "", "", "", ""]]),
    (
        "unnamed-children-of-two-births",
        &[["邝雨之婴", "", "2025-03-14", "", HOME, ""]],
        &[["邝雨之婴", "", "2025-03-14", "", "双阳区山河街道永安村5组", ""]],
    ),
];

#[test]
fn each_veto_alone_prevents_a_link() {
    let engine = check(&[], &[]).engine;
    let profile = |rows: &[Row]| {
        let mut profile = Profile::default();
        for row in rows {
            profile.absorb(&Record::of(&engine.scorer.rules, &row.map(|text| (!text.is_empty()).then(|| text.to_owned()))));
        }
        profile
    };
    for (name, one, other) in CASES {
        let (one, other) = (profile(one), profile(other));
        let score = engine.scorer.score(&one, &other, true);
        let pair = Pair { scorer: &engine.scorer, score: &score, one: &one, other: &other };
        assert_eq!(pair.vetoes().collect::<Vec<_>>(), [name]);
        assert_ne!(engine.verdict(&score), Verdict::Link, "{name}");
        assert_eq!(engine.verdict(&Score { veto: None, ..score }), Verdict::Link, "{name}");
    }
}

/// `household-members` applies only to plain-text names. Its cases are in `family::tests`.
#[test]
fn each_veto_has_a_case() {
    let tested: Vec<&str> = CASES.iter().map(|(name, ..)| *name).chain(["household-members"]).collect();
    assert_eq!(tested, Pair::<Profile, Profile>::VETOES.map(|(name, _)| name));
}
