//! `civilhub doctor --source`, and a machine without unixODBC.

use std::fs;

use super::Site;
use crate::support::postgres::Postgres;
use db::Store;

#[tokio::test]
async fn report_counts_rows_and_errors_without_showing_values() {
    let (mut site, url) = (Site::new(), Postgres::database().await);
    let source = Store::open(&url).await.unwrap();
    let table = "CREATE TABLE rz (bh TEXT PRIMARY KEY, xm TEXT, sfzh TEXT, rzsj TIMESTAMP, hkdm TEXT)";
    let rows = "INSERT INTO rz SELECT 'RZ' || n, '张三', '220171197001010053', TIMESTAMP '2017-07-03 09:00:00', '220104' \
                FROM generate_series(100, 139) AS n";
    for sql in [table, rows] {
        source.write(sql, &[]).await.unwrap();
    }
    let server = url::Url::parse(&url).unwrap();
    let odbc = format!(
        "Driver={{PostgreSQL Unicode}};Server=127.0.0.1;Port={};Database={};UID={};PWD={}",
        server.port().unwrap(),
        &server.path()[1..],
        server.username(),
        server.password().unwrap_or_default()
    );
    site.set("SHELTER", &odbc);
    site.expect(0, "adapter new night-shelter --from odbc:${SHELTER} --table rz");
    source.write("UPDATE rz SET hkdm = '李四的家', xm = '王??' WHERE bh IN ('RZ101', 'RZ102')", &[]).await.unwrap();

    let report = site.expect(0, "doctor --source night-shelter -o json");
    for expected in
        ["40 rows were read", "sfzh 40", "the same rows were read again in 4 pages", "2 times", "`xm` contains replacement"]
    {
        assert!(report.contains(expected), "{expected}: {report}");
    }
    for value in ["张三", "李四", "220171", "RZ1"] {
        assert!(!report.contains(value), "{value}: {report}");
    }
    assert!(!site.path("data").exists(), "the check needs no hub");
    assert!(site.expect(0, "doctor --source night-shelter --rows 8").contains("8 rows were read"));

    // The loader finds this empty file first, so unixODBC cannot be loaded.
    fs::write(site.path("libodbc.so.2"), "").unwrap();
    site.set("LD_LIBRARY_PATH", site.path("").to_str().unwrap());
    assert!(site.expect(1, "doctor --source night-shelter").contains("CH-3500"));
    site.serve("all").stop();
}
