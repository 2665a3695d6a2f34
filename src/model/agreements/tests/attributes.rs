//! The attributes of a copy, which a receiver reads with a library for CloudEvents.

use super::*;

/// What a system published for itself went on as it was: no library took it, and free text passed by the agreement.
#[test]
fn the_time_of_a_copy_is_one_of_rfc_3339() {
    let (_guard, dir) = folder(&[("bank-jlbank.toml", BANK)]);
    let agreements = Agreements::load(&dir, &keys()).unwrap();
    for (told, sent) in [
        ("2017-07-03T01:00:00.5Z", "2017-07-03T01:00:00.5Z"),
        ("2017-07-03 09:00:00", "2017-07-03T09:00:00+08:00"),
        ("王丽来电时", "2017-07-04T00:00:00+08:00"),
    ] {
        let said = Event { time: told.to_owned(), bookdate: "2017-07-04".to_owned(), ..event("upsert", record()) };
        assert_eq!(agreements.outgoing(&said, TODAY)[0].event.time, sent);
    }
}
