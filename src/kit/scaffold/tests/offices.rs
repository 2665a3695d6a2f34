//! Lists as offices write them, of which a draft ran and was wrong without a word.

use super::*;

#[test]
fn a_unit_is_found_wherever_it_stands() {
    let rows = "FF001,1.50,无\nFF002,20.00,捐款5万元\n";
    for (head, is_yuan) in [
        ("单位：万元,,\n业务单号,金额,备注", false),
        ("业务单号,\"金额（万\n元）\",备注", false),
        ("单位：元,,\n业务单号,金额,备注", true),
        ("业务单号,金额,资产（万元）", true),
    ] {
        let (program, to_do) = draft(format!("{head}\n{rows}"), "assistance-payment").unwrap();
        assert_eq!(program.contains("record.amount = yuan!("), is_yuan, "{head}\n{program}");
        assert!(is_yuan || to_do.contains(&MYRIADS), "{head}");
    }
    let mut book = Workbook::new();
    fill(&mut book, "发放", &[["单位：万元", ""], ["业务编号", "金额"], ["FF001", "1.50"], ["FF002", "20.00"]]);
    assert!(sniff::sniff(&book.save_to_buffer().unwrap(), None).unwrap().in_myriads);
}
