//! A small workbook with one huge cell costs its row and little memory.

use formats::ROW_TOO_LONG;
use sha2::{Digest, Sha256};

use super::hub::Hub;
use crate::support::workbooks::{inline_cells, xlsx};

const SYSTEM: &str = "rural-welfare";
const CENTRES: [&str; 6] = ["中心名称", "乡镇", "床位数", "入住人数", "特困人数", "负责人"];
const CELL_MIB: u64 = 32;

/// Two centres, of which the first has the given last cell.
fn book(serial: usize, cell: &str, shared_strings: &str) -> Vec<u8> {
    let centre = |name: &str| inline_cells(&[name, "临河街道", "60", "50", "20"]);
    let (header, bad, good) = (inline_cells(&CENTRES), centre("甲中心"), centre(&format!("第{serial}福利中心")));
    let centres = format!(r#"<row>{header}</row><row>{bad}{cell}</row><row>{good}<c t="s"><v>1</v></c></row>"#);
    let residents = format!("<row>{}</row>", inline_cells(&["姓名", "身份证号", "入住日期"]));
    let strings = format!("<sst><si>{shared_strings}</si><si><t>李明</t></si></sst>");
    xlsx(&[("中心", &centres), ("入住", &residents)], &[("sharedStrings.xml", &strings)])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_huge_cell_is_rejected_without_being_loaded() {
    // The hashes keep the compression ratio below its limit.
    let hashes: String = (0..12_000_u32).map(|number| hex::encode(Sha256::digest(number.to_le_bytes()))).collect();
    let filler = "1".repeat(32 * 1024);
    let text = hashes.clone() + &filler.repeat(32 * CELL_MIB as usize);
    let runs = format!("<t>{hashes}</t>{}", format!("<r><t>{filler}</t></r>").repeat(32 * CELL_MIB as usize));
    let shared = r#"<c t="s"><v>0</v></c>"#;
    let books = [
        book(1, shared, &format!("<t>{text}</t>")),
        book(2, shared, &runs),
        book(3, &inline_cells(&[&text]), ""),
        book(4, &format!(r#"<c t="str"><v><![CDATA[{text}]]></v></c>"#), ""),
        book(5, &format!("<c><v>{text}</v></c>"), ""),
    ];
    let mut hub = Hub::start(SYSTEM).await;
    hub.submit_and_expect(SYSTEM, "FW_220171_201701.xlsx", &book(0, shared, "<t>王芳</t>"), &[], 2).await;
    let before = hub.high_water_mib();
    for (month, book) in (2..).zip(books) {
        hub.submit_and_expect(SYSTEM, &format!("FW_220171_20170{month}.xlsx"), &book, &[(ROW_TOO_LONG, Some(2), None)], 1).await;
    }
    let grown = hub.high_water_mib().saturating_sub(before);
    hub.stop_and_verify().await;
    assert!(grown < CELL_MIB, "the peak memory grew by {grown} MiB");
}
