//! A short run of the log corruption fuzzer. The example `damage` runs it on any number of inputs.

use std::panic::catch_unwind;

use broker_core::config::Quirks;
use tests::damage::check;

#[test]
#[ignore = "long"]
fn damaged_logs_are_read_as_far_as_they_are_intact() {
    (0..20_000).for_each(|number| check(number, Quirks::NONE));
}

#[test]
fn a_recovery_that_trusts_every_checksum_is_found_out() {
    let mut quirks = Quirks::NONE;
    quirks.torn_tail_no_crc = true;
    let is_caught = |number| catch_unwind(|| check(number, quirks)).is_err();
    assert!((0..200).any(is_caught));
}
