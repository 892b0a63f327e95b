//! Histories in which a consumer does not follow the instructions of its program or its group.

use super::script::PLAIN;
use super::{Case, check_cases};

const GOOD: &[Case<'_>] = &[Case {
    name: "a program goes on after a pause, in which it has moved its position",
    contract: PLAIN,
    script: "
            send a b c
            commit a b c
            ok a@0 b@1 c@2
            poll a@0
            pause
            seek 1
            resume
            poll b@1 c@2",
    finds: "",
}];

pub const BROKEN: &[Case<'_>] = &[
    Case {
        name: "records of a paused partition come all the same",
        contract: PLAIN,
        script: "
            send a b c
            commit a b c
            ok a@0 b@1 c@2
            poll a@0
            pause
            seek 1
            poll b@1 c@2",
        finds: "paused-poll",
    },
    Case {
        name: "a consumer takes up a position above the place where the log was cut",
        contract: PLAIN,
        script: "
            send a b d
            commit a
            elect 2 isr 1,2,3
            2 leads
            1 follows
            3 follows
            commit b
            commit d
            ok a@0 b@1 d@2
            reset - 2 stored 0
            poll d@2",
        finds: "undetected-truncation",
    },
];

#[test]
fn consumers_do_what_they_are_asked() {
    check_cases(GOOD);
    check_cases(BROKEN);
}
