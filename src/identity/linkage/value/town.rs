//! Recognises a town that precedes a village without its suffix, as in 大岭兴隆村.

use std::sync::LazyLock;

use rustc_hash::FxHashSet;

use super::divisions::stem;
use model::china::division;

/// All towns of Jilin, as pairs of county stem and town stem.
static TOWNS: LazyLock<FxHashSet<[&'static str; 2]>> = LazyLock::new(|| {
    let with_county = |town: &'static division::Division| {
        let name = town.name.strip_suffix(['镇', '乡'])?;
        Some([stem(division::find(&town.parent.to_string())?.name), name])
    };
    division::all().into_iter().filter(|it| it.level == 4).filter_map(with_county).collect()
});

/// Villages with long names, as pairs of county stem and village name. They must not be split: 烧锅营子村 is not in 烧锅镇.
static VILLAGES: LazyLock<FxHashSet<[&'static str; 2]>> = LazyLock::new(|| {
    let with_county = |village: &'static division::Division| {
        let name = village.name.strip_suffix("委会").filter(|name| name.chars().nth(4).is_some())?;
        Some([stem(division::find(village.code.to_string().get(..6)?)?.name), name])
    };
    division::all().into_iter().filter(|it| it.level == 5).filter_map(with_county).collect()
});

/// Splits a name such as 大岭兴隆村, which starts with a town of `county` without its suffix, into (town, village). Returns `None`
/// if it does not. Each must keep two characters, so 太平川村 stays one name.
pub(super) fn before_village<'a>(county: &str, name: &'a str) -> Option<(&'a str, &'a str)> {
    let cuts = name.strip_suffix('村')?.char_indices().skip(2).map(|(at, _)| name.split_at(at));
    let cut = cuts.filter(|(town, village)| village.chars().nth(2).is_some() && TOWNS.contains(&[county, town])).last();
    cut.filter(|_| !VILLAGES.contains(&[county, name]))
}

#[cfg(test)]
mod tests {
    use super::super::Address;
    use crate::linkage::tests::check;

    #[test]
    fn town_without_its_suffix_is_recognised() {
        let read = |text| Address::read(text).unwrap();
        let (short, whole) = (read("榆树市大岭兴隆村3组"), read("榆树市大岭镇兴隆村3组"));
        assert_eq!((short.also, short.town), (whole.site, whole.town));
        // A village may be named after its town.
        assert_eq!(short.site, read("榆树市大岭镇大岭兴隆村3组").site);
        assert_eq!(["榆树市大岭子村3组", "敦化市大岭兴隆村3组", "农安县烧锅营子村3组"].map(|text| read(text).town), [0; 3]);
    }

    #[test]
    fn hamlet_differs_from_a_village_of_the_same_name() {
        let at = |home| ["蹇德福", "", "", "男", home, ""];
        check(&[at("榆树市太平村新立村3组12号"), at("榆树市新立村王家屯3组12号")], &["0", "1"]);
    }
}
