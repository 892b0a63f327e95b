//! Histories in which a consumer does not follow the instructions of its program or its group.

use super::{Case, check_cases, plain};

const GOOD: &[Case<'_>] = &[plain(
    "a program goes on after a pause, in which it has moved its position",
    "store a@0 b@1 c@2
     poll a@0
     pause
     seek 1
     resume
     poll b@1 c@2",
    "",
)];

pub const BROKEN: &[Case<'_>] = &[
    plain(
        "records of a paused partition come all the same",
        "store a@0 b@1 c@2
         poll a@0
         pause
         seek 1
         poll b@1 c@2",
        "paused-poll",
    ),
    plain(
        "a consumer takes up a position above the place where the log was cut",
        "send a b d
         commit a
         2 wins isr 1,2,3 followers 1,3
         commit b
         commit d
         ok a@0 b@1 d@2
         reset - 2 stored 0
         poll d@2",
        "undetected-truncation",
    ),
];

#[test]
fn consumers_do_what_they_are_asked() {
    check_cases(GOOD);
    check_cases(BROKEN);
}
