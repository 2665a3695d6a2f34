//! A struck-out row in the workbook of a full load.

use super::*;

on_both! {
    a_struck_out_row_is_deleted_only_when_the_load_is_released
}

async fn a_struck_out_row_is_deleted_only_when_the_load_is_released(db: Db) {
    let mut system = Cards::new(db).await;
    let adapter = system.dir.path().join("card");
    let workbooks = ADAPTER.replace("*.csv\"\nformat = \"csv\"", "*.xls\"\nformat = \"xlsx\"\ncolumns = [\"NO\", \"JE\"]");
    fs::write(adapter.join("adapter.toml"), workbooks).unwrap();
    system.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
    let folder = system.inbox().join("card");
    fs::create_dir_all(&folder).unwrap();
    let rows: String = (1..10).map(|number| format!("<tr><td>C{number}<td>100")).collect();
    for (day, style) in [("20170601", ""), ("20170701", "text-decoration:line-through")] {
        let page = format!("<table><tr><th>NO<th>JE<th>OP<tr style='{style}'><td>C0<td>100{rows}</table>");
        fs::write(folder.join(format!("full{day}.xls")), page).unwrap();
        system.read().await;
    }
    let upserts = system.events().await.iter().filter(|event| event["type"] == "a.upsert" && event["subject"] == "C0").count();
    assert_eq!((upserts, system.deleted().await), (1, names([])));
    let dead_letters = dead_letters::list(&system.store, &Filter { limit: 10, ..Filter::default() }).await.unwrap();
    assert!(dead_letters.iter().any(|letter| letter.faults.to_string().contains("CH-3422")));
    let keys = Keys::dry_run();
    assert!(
        held_loads::release(&system.store, &system.loads("held").await[0], "cancelled", Actor::new("li", &keys)).await.unwrap()
    );
    system.read().await;
    assert_eq!(system.deleted().await, names(["C0"]));
}
