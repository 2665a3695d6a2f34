//! Character lists: alternative readings, variants and look-alikes.

/// Readings of surnames that differ from the common reading, and characters the table of readings lacks.
pub(super) const SURNAMES: [(char, &str); 15] = [
    ('卜', "bu"),
    ('阚', "kan"),
    ('薄', "bo"),
    ('单', "shan"),
    ('曾', "zeng"),
    ('解', "xie"),
    ('仇', "qiu"),
    ('区', "ou"),
    ('查', "zha"),
    ('朴', "piao"),
    ('翟', "zhai"),
    ('尉', "yu"),
    ('盖', "ge"),
    ('缪', "miao"),
    ('覃', "qin"),
];

/// Readings in given names that differ from the common reading. 捍 is simplified to 扞.
pub(super) const GIVEN_NAME_READINGS: [(char, &str); 5] =
    [('长', "chang"), ('地', "di"), ('都', "du"), ('乾', "qian"), ('扞', "han")];

/// Rare characters, each followed by the components that clerks type instead. A character is repeated for each such spelling.
pub(super) const PARTS: &str = "喆吉吉 堃方方土 龑龙天 玥王月 珺王君 璟王景 瑄王宣 珮王佩 琍王利 焱火火火 淼水水水 垚土土土 犇牛牛牛 鑫金金金 赟文武贝 翀羽中 \
     昶永日 旻日文 晟日成 烨火华 炜火韦 燚火火火火 頔由页 祎礻韦 赟斌贝 喆双吉 犇三牛 淼三水 鑫三金 焱三火 垚三土";

/// Less common readings of characters in given names.
pub(super) const SECOND_READINGS: [(char, &str); 17] = [
    ('卜', "bu"),
    ('逊', "sun"),
    ('合', "ha"),
    ('晟', "sheng"),
    ('晟', "cheng"),
    ('隽', "jun"),
    ('隽', "juan"),
    ('茜', "xi"),
    ('茜', "qian"),
    ('柏', "bo"),
    ('莎', "suo"),
    ('娜', "nuo"),
    ('倩', "qing"),
    ('乐', "yue"),
    ('朝', "zhao"),
    ('盛', "cheng"),
    ('郗', "chi"),
];

/// Latin spellings used by software and passports. They apply only to names in letters and do not make two characters
/// homophones.
pub(super) const LATIN_SPELLINGS: [(char, &str); 4] = [('长', "zhang"), ('地', "de"), ('都', "dou"), ('女', "nyu")];

/// Latin spellings of surnames that their bearers pronounce differently from software.
pub(super) const SPELT_SURNAMES: [(char, &str); 18] = [
    ('召', "shao"),
    ('种', "chong"),
    ('秘', "bi"),
    ('繁', "po"),
    ('折', "she"),
    ('员', "yun"),
    ('句', "gou"),
    ('隗', "wei"),
    ('郇', "xun"),
    ('祭', "zhai"),
    ('能', "nai"),
    ('乜', "nie"),
    ('蔚', "yu"),
    ('藏', "zang"),
    ('粘', "nian"),
    ('重', "chong"),
    ('牟', "mu"),
    ('宓', "fu"),
];

/// Variant characters with their standard form, including substitutes for characters that old systems could not encode.
pub(super) const VARIANTS: [(char, char); 16] = [
    ('峯', '峰'),
    ('菓', '果'),
    ('昇', '升'),
    ('陞', '升'),
    ('崑', '昆'),
    ('崙', '仑'),
    ('嶽', '岳'),
    ('棲', '栖'),
    ('〇', '零'),
    ('䶮', '龑'),
    ('𠮷', '吉'),
    ('甯', '宁'),
    ('寗', '宁'),
    ('邨', '村'),
    ('祕', '秘'),
    ('硃', '朱'),
];

/// Groups of characters that are easily misread for each other. Pairs that parents like for siblings, such as 芬 and 芳, are
/// excluded because they more often indicate twins than a typo.
pub(super) const LOOK_ALIKES: [&str; 51] = [
    "己已巳",
    "未末",
    "士土",
    "日曰",
    "人入八",
    "千干于",
    "天夫",
    "无元",
    "睛晴",
    "杨扬",
    "场扬",
    "季李",
    "王玉主",
    "田由甲申",
    "太大犬",
    "刀力",
    "历厉",
    "今令",
    "贝见",
    "治冶",
    "侯候",
    "微徽",
    "晓哓",
    "妹姝",
    "林材",
    "析折",
    "忠患",
    "乌鸟",
    "明朋",
    "宇字",
    "宜宣",
    "洋祥",
    "伟纬",
    "玲珍",
    "琪祺棋",
    "佳住",
    "波彼",
    "莹萤",
    "萍苹",
    "菁青",
    "娟捐",
    "娜那",
    "敏敬",
    "淑椒",
    "彬杉",
    "桂佳",
    "凤风",
    "刚钢",
    "辉挥",
    "涛寿",
    // Produced by automatic conversion to simplified characters.
    "乾干",
];
