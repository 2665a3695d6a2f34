//! Localization in Chinese (the default) and English. Each text is written next to its translation where it is used.

/// The language of a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Lang {
    #[default]
    Zh,
    En,
}

impl Lang {
    /// Returns `zh` or `en`, whichever matches this language.
    pub fn t<'a>(self, zh: &'a str, en: &'a str) -> &'a str {
        match self {
            Self::Zh => zh,
            Self::En => en,
        }
    }

    /// Like [`Self::t`], for texts with values in them.
    pub fn pick(self, zh: String, en: String) -> String {
        if self == Self::Zh { zh } else { en }
    }

    /// Returns the value for the HTML `lang` attribute.
    pub fn tag(self) -> &'static str {
        self.t("zh-CN", "en")
    }

    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "zh" => Some(Self::Zh),
            "en" => Some(Self::En),
            _ => None,
        }
    }

    /// Returns the value stored in the language cookie.
    pub fn code(self) -> &'static str {
        self.t("zh", "en")
    }

    pub fn other(self) -> Self {
        match self {
            Self::Zh => Self::En,
            Self::En => Self::Zh,
        }
    }
}

/// Chinese labels of the states, kinds and stages stored in the database.
const LABELS: &[(&str, &str)] = &[
    ("received", "已接收"),
    ("dispatched", "已分发"),
    ("delivered", "对接单位已接收"),
    ("lying", "待对接单位领取"),
    ("rejected", "校验未通过"),
    ("parked", "待人工处理"),
    ("superseded", "已有新数据"),
    ("duplicate", "重复数据"),
    ("replaying", "等待重新推送"),
    ("underway", "正在重新推送"),
    ("replayed", "已重新推送"),
    ("discarded", "已放弃"),
    ("written-off", "已核销"),
    ("reread", "重新读取来源"),
    ("paused", "已暂停"),
    ("resumed", "已恢复"),
    ("flagged", "已提示"),
    ("decided", "人工决定"),
    ("seen", "查看完整信息"),
    ("asked", "已转来源单位"),
    ("refused", "已拒绝"),
    ("answered", "已答复"),
    ("reported", "已出具报告"),
    ("revoked", "授权已撤销"),
    ("destroyed", "明细已销毁"),
    ("disputed", "申请更正"),
    ("corrected", "已更正"),
    ("decode", "读取"),
    ("map", "转换"),
    ("route", "校验"),
    ("deliver", "推送"),
    ("open", "待处理"),
    ("closed", "已办结"),
    ("suppressed", "误报"),
    ("gone", "已自动解除"),
    ("high", "高"),
    ("medium", "中"),
    ("lead", "线索"),
    ("low", "低"),
    ("viewer", "查看员"),
    ("operator", "运维员"),
    ("reviewer", "审核员"),
    ("auditor", "审计员"),
    ("security", "安全管理员"),
    ("administrator", "管理员"),
    ("partner", "对接单位"),
    ("merged", "合并人员"),
    ("split", "拆分人员"),
    ("undone", "撤销合并或拆分"),
    ("accepted", "认定"),
    ("postponed", "暂缓处理"),
    ("record", "数据记录"),
    ("review", "人员核实"),
    ("citizen", "服务对象档案"),
    ("masked", "服务对象档案（脱敏）"),
    ("claim", "更正申请"),
    ("alert", "监管预警"),
    ("verification", "核对报告"),
    ("appeal", "核对申诉"),
    ("lists", "灾情台账"),
    ("queue", "队列中的消息"),
    ("command", "命令行"),
    ("active", "正常"),
    ("disabled", "已停用"),
    ("opened", "待来源单位处理"),
    ("sent", "来源单位处理中"),
];

/// Returns the display label for a state, kind or stage stored in the database. An unknown term is shown unchanged in English,
/// and as 其他 (other) in Chinese.
pub(super) fn localized_term(lang: Lang, term: &str) -> String {
    match LABELS.iter().find(|(key, _)| *key == term) {
        Some(("lying", zh)) => lang.t(zh, "waiting to be fetched").to_owned(),
        Some((key, zh)) => lang.t(zh, key).to_owned(),
        None => lang.t("其他", term).to_owned(),
    }
}
