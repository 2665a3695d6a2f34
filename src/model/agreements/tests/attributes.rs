//! The attributes of a copy, which receivers parse with a CloudEvents library.

use super::*;

/// A publisher may send any text as `time`. CloudEvents libraries reject it, and free text would bypass the agreement.
#[test]
fn copy_time_is_rfc_3339() {
    let (_guard, dir) = folder(&[("bank-jlbank.toml", BANK)]);
    let agreements = Agreements::load(&dir, &keys()).unwrap();
    for (published, sent) in [
        ("2017-07-03T01:00:00.5Z", "2017-07-03T01:00:00.5Z"),
        ("2017-07-03 09:00:00", "2017-07-03T09:00:00+08:00"),
        ("王丽来电时", "2017-07-04T00:00:00+08:00"),
    ] {
        let original = Event { time: published.to_owned(), bookdate: "2017-07-04".to_owned(), ..event("upsert", record()) };
        assert_eq!(agreements.outgoing(&original, TODAY)[0].event.time, sent);
    }
}
