//! Malformed input of every format, end to end through a running hub. Each input gets an error code and a location, and affects
//! no other input. The hub stays up and within its memory budget.

#![allow(clippy::print_stdout, reason = "figures for whoever reads the output of the suite")]

mod archive;
mod bus;
mod csv;
mod dbf;
mod fixed;
mod hub;
mod long_cell;
mod pages;
mod pull;
mod push;
mod soap;
mod sql;
mod vendor;
mod xlsx;

use hub::Hub;

/// The memory budget of the whole process for any input.
const MAX_MIB: u64 = 256;

/// One hub per source gets all its inputs, so leftovers of one input must not affect the next.
macro_rules! sources {
    ($($source:ident: $system:literal,)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $source() {
            let mut hub = Hub::start($system).await;
            let idle = hub.high_water_mib();
            $source::all(&mut hub).await;
            hub.assert_no_personal_data();
            let most = hub.high_water_mib();
            println!("{}: most resident memory {idle} MiB idle, {most} MiB after all", stringify!($source));
            hub.stop_and_verify().await;
            assert!(most <= MAX_MIB, "{most} MiB resident");
        }
    )*};
}

sources! {
    archive: "tekun",
    csv: "senior-allowance",
    dbf: "funeral",
    fixed: "fund-payment",
    pull: "assist-hall",
    push: "disaster-report",
    soap: "child-adoption",
    sql: "urban-dibao",
    vendor: "smart-community",
    xlsx: "rural-welfare",
}
