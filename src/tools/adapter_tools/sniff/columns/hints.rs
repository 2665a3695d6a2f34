//! Hints about a column's values, based on its name.

use super::{Column, MIN_MATCH_PERCENT};
use model::china::date;

/// The substrings and the suffixes to look for in a column name.
#[derive(Debug, Clone, Copy)]
pub struct Hint(&'static [&'static str], &'static [&'static str]);

pub const NAME: Hint = Hint(&["XM", "NAME", "姓名", "名字", "XINGMING"], &["XM"]);
pub const SEX: Hint = Hint(&["XB", "SEX", "GENDER", "性别", "XINGBIE"], &["XB"]);
pub const BIRTH: Hint = Hint(&["CSRQ", "BIRTH", "CSNY", "出生", "生日", "CHUSHENG", "SHENGRI"], &[]);
pub const PHONE: Hint = Hint(&["DH", "PHONE", "MOBILE", "TEL", "LXDH", "SJH", "电话", "手机", "DIANHUA", "SHOUJI"], &["DH"]);
pub const PLACE: Hint = Hint(&["DIVISION", "AREA", "REGION", "XZQH", "HKDM", "区划", "地区", "户籍"], &["QH", "DM"]);
pub const HUKOU: Hint = Hint(&["HUKOU", "HKDM", "HKSZ", "HJD", "户籍", "户口"], &[]);
pub const MONEY: Hint = Hint(&["JE", "MONEY", "AMOUNT", "金额", "元", "JINE"], &["JE"]);
pub const PAID: Hint =
    Hint(&["发放", "实发", "应发", "FFJE", "SFJE", "YFJE", "FFNY", "FFYF", "FFRQ", "FAFANG", "PAYMENT", "PAID"], &[]);
/// The net amount paid after deductions.
pub const NET: Hint = Hint(&["实发", "实付", "SFJE"], &[]);
pub const CHANGED: Hint = Hint(&["UPDATE", "MODIF", "MOD_", "GXSJ", "XGSJ", "TIME", "时间", "SHIJIAN"], &["SJ"]);
/// `UPDATED` marks times that change with the row, and `CREATED` times that stay fixed from its creation.
pub const UPDATED: Hint =
    Hint(&["UPDATE", "MODIF", "MOD_", "GXSJ", "XGSJ", "GXRQ", "XGRQ", "BGSJ", "更新", "修改", "变更", "GENGXIN", "XIUGAI"], &[]);
pub const CREATED: Hint = Hint(&["CREATE", "CJSJ", "LRSJ", "DJSJ", "INSERT", "创建", "录入", "登记"], &[]);
pub const DELETION: Hint = Hint(&["DELETE", "DEL_FLAG", "DELFLAG", "SCBZ", "删除", "作废"], &["IS_DEL", "ISDEL"]);
pub const KEY: Hint = Hint(&["BH", "ID", "NO", "编号", "序号", "主键", "流水号", "BIANHAO", "XUHAO"], &["BH", "ID", "NO", "XH"]);
pub const HOUSEHOLD: Hint = Hint(&["家庭", "户编号", "户主", "JTBH", "JTID", "FAMILY", "HOUSEHOLD"], &[]);
pub const NATION: Hint = Hint(&["MZ", "NATION", "ETHNIC", "民族", "MINZU"], &["MZ"]);
pub const ADDRESS: Hint = Hint(&["DZ", "ADDRESS", "住址", "地址", "DIZHI", "ZHUZHI"], &["DZ"]);
pub const ACCOUNT: Hint =
    Hint(&["账号", "帐号", "账户", "帐户", "卡号", "存折", "ACCOUNT", "ACCT", "BANK", "YHZH", "YHKH", "ZHANGHAO", "KAHAO"], &[]);
pub const MYRIADS: Hint = Hint(&["万元", "亿元", "千元", "(万)", "（万）", "WANYUAN"], &["_WY"]);
pub const FEN: Hint = Hint(&["(分)", "（分）", ":分)", "：分）"], &["_FEN", "_分", "/分"]);
pub const MONTH: Hint = Hint(&["月份", "年月", "所属期", "MONTH", "PERIOD", "YUEFEN", "NIANYUE"], &["NY", "YF", "SSQ", "月"]);
/// Month columns: the month that a payment is for, and the first and last months of a benefit.
pub const PERIOD: Hint = Hint(&["所属", "SSNY", "SSYF", "SSQ", "PERIOD"], &[]);
pub const FIRST: Hint = Hint(&["起", "开始", "BEGIN", "START", "FROM", "KSNY", "KSYF", "QSNY", "QSYF"], &[]);
pub const LAST: Hint =
    Hint(&["止", "结束", "停发", "ENDMONTH", "END_MONTH", "ZZNY", "ZZYF", "JZNY", "JZYF", "JSNY", "TFNY", "TFYF"], &[]);
pub(super) const DAY: Hint = Hint(&["RQ", "DATE", "日期", "RIQI"], &["RQ"]);
const MOMENT: Hint =
    Hint(&["TIME", "GMT", "时间", "日期", "SHIJIAN"], &["SJ", "RQ", "DATE", "EDAT", "_AT", "MODIFIED", "UPDATED", "CREATED"]);
const DURATION: Hint = Hint(&["TIMEOUT"], &["RUNTIME", "RUN_TIME", "LIFETIME", "COSTTIME", "COST_TIME", "TIMES"]);
/// 手机 (mobile) has the same pinyin initials as 时间 (time). After 联系, 联系人 or 本人, `SJ` means mobile.
const MOBILE: Hint = Hint(&[], &["LXSJ", "LXRSJ", "BRSJ"]);
const LINE: Hint = Hint(&["序号", "行号", "顺序号", "XUHAO"], &[]);
const ID: Hint = Hint(&["主键"], &["ID"]);
const PERHAPS_LINE: Hint = Hint(&["XH", "NO", "#"], &[]);
pub(super) const NUMBER: Hint =
    Hint(&["SFZ", "IDCARD", "ID_CARD", "ID_NO", "ID_NUM", "身份证", "身份号", "证件号", "SHENFEN"], &["ZJHM"]);
pub(super) const COUNT: Hint = Hint(&[], &["人口", "人口数", "人数", "户数", "年龄", "数量", "月数", "天数", "(人)", "（人）"]);
const MARRIED: Hint = Hint(&["HYZK", "MARITAL", "婚姻"], &[]);
const SCHOOL: Hint = Hint(&["WHCD", "EDUCATION", "文化", "学历"], &[]);
const KIN: Hint = Hint(&["RELATION", "YHZGX", "GX", "关系"], &["GX"]);
/// The code list for each name hint. Values such as two-character codes are not enough to tell the lists apart.
pub(super) const LISTS: [(Hint, &str); 5] =
    [(SEX, "sex"), (NATION, "ethnicity"), (MARRIED, "marital_status"), (SCHOOL, "education"), (KIN, "family_relation")];

impl Column {
    /// Returns the column's name without the spaces and line breaks used to lay out Chinese in a cell, as in `姓 名`.
    /// A Chinese database comment takes the place of the name.
    pub fn heading(&self) -> String {
        let name = if self.label.is_empty() { self.path.last() } else { &self.label };
        if name.is_ascii() { name.to_owned() } else { name.replace(char::is_whitespace, "") }
    }

    /// Returns whether the column's name says that it holds the time of the whole row's last change, as `last_update_time`
    /// does. Returns false for `pwd_update_time`, which is about one field, and for 变更日期 (date of change), which is about a
    /// real-life event.
    pub fn is_last_change(&self) -> bool {
        let name = self.heading().to_uppercase().replace('_', "");
        let name =
            ["SYS", "GMT", "LAST", "ZH", "最后", "最近"].iter().fold(name.as_str(), |name, word| name.trim_start_matches(word));
        UPDATED.0.iter().any(|word| name.starts_with(word.trim_end_matches('_')) && !["BGSJ", "变更"].contains(word))
    }

    /// Returns whether the column's name contains one of the keywords, or ends with one of the suffixes, of `hint_set`,
    /// ignoring case.
    pub fn hints(&self, hint_set: Hint) -> bool {
        [self.heading().to_uppercase(), self.path.last().to_uppercase()].iter().any(|name| {
            let has = |hint: &&str| {
                if hint.len() <= 2 { name == hint || name.ends_with(&format!("_{hint}")) } else { name.contains(hint) }
            };
            hint_set.0.iter().any(has) || hint_set.1.iter().any(|hint| name.ends_with(hint))
        })
    }

    /// Returns `unix` if the column holds Unix timestamps in seconds, `unix_ms` for milliseconds, and otherwise `None`. The
    /// column's name must also suggest a time or birth date, because a user ID in a column such as `updateBy` can look the
    /// same.
    pub fn epoch(&self) -> Option<&'static str> {
        let have = |fits: &dyn Fn(&str) -> bool| {
            !self.values.is_empty()
                && self.values.iter().filter(|value| fits(value)).count() * 100 >= self.values.len() * MIN_MATCH_PERCENT
        };
        if self.hints(BIRTH) {
            let units = [(3_600_000, "unix_ms"), (3_600, "unix")];
            return units.into_iter().find(|(hour, _)| have(&|value| is_midnight(value, *hour))).map(|(_, format)| format);
        }
        let counts =
            |length: usize| have(&|value| value.len() == length && value.starts_with('1') && value.parse::<u64>().is_ok());
        match () {
            () if !self.hints(MOMENT) || self.hints(DURATION) => None,
            () if counts(13) => Some("unix_ms"),
            () => (counts(10) && !self.hints(MOBILE)).then_some("unix"),
        }
    }

    /// Returns whether the column is just a line number, which the next file will give to another row.
    pub fn is_line_number(&self) -> bool {
        self.hints(LINE) || self.hints(PERHAPS_LINE) && self.counts()
    }

    /// Returns whether the column is certainly a line number: it is named like one, and its values are 1, 2, 3 and so on.
    /// Neither is enough alone. `BED_NO` may also be 1, 2, 3, and 开户行号 ends like "line number" but is a bank number.
    pub fn surely_counts_lines(&self) -> bool {
        self.hints(LINE) && !self.values.is_empty() && self.counts()
    }

    /// Returns whether the column may be a line number: its values are 1, 2, 3 and so on, and it is not named like a database
    /// `id`. A hand-made 编号 (number) column may be a line number, but a generated `id` is not.
    pub fn may_count_lines(&self) -> bool {
        self.counts() && !self.hints(ID)
    }

    fn counts(&self) -> bool {
        self.values.iter().zip(1_usize..).all(|(value, line)| value.parse() == Ok(line))
    }
}

/// Returns whether `value` is a Unix timestamp at midnight in China or UTC. `hour` is 3,600 for seconds or 3,600,000 for
/// milliseconds. Length is no guide, because birth timestamps and birth certificate numbers can both have any number of digits.
fn is_midnight(value: &str, hour: i64) -> bool {
    let fits = |count: i64| count != 0 && count % hour == 0 && matches!((count / hour).rem_euclid(24), 0 | 15 | 16);
    value.parse::<i64>().is_ok_and(fits) && date::cn_date(value).is_err()
}
