//! Histories in which elections, replication, reads or sends stop making progress, either after the faults have healed
//! or from the start.

use super::script::{Contract, PLAIN};
use super::{Case, case, check_cases, plain};

pub const BROKEN: &[Case<'_>] = &[
    case(
        "nothing comes right after the heal",
        Contract { consumers: 1, ..PLAIN },
        "send a b
         commit a
         1 appends b
         ok a@0
         heal
         wait 5
         reset - 0
         unsettled",
        "L1 L2 L5 L8",
    ),
    plain(
        "a producer does not give a batch up",
        "tries 7 1
         tries 7 2
         wait 100
         tries 7 3
         wait 30
         tries 7 4",
        "L5",
    ),
    plain(
        "a producer does not pause before it tries again",
        "tries 7 2
         tries 7 3
         tries 7 4
         tries 7 5
         tries 7 6",
        "L11",
    ),
    plain(
        "a producer pauses no longer each time",
        "tries 7 2
         wait 0.3
         tries 7 3
         wait 0.3
         tries 7 4
         wait 0.3
         tries 7 5
         wait 0.3
         tries 7 6
         wait 0.3
         tries 7 7",
        "L11",
    ),
    plain(
        "a producer gives a batch up in a whole cluster",
        "tries 7 1
         tries 7 2
         wait 100
         gives up 2",
        "L5",
    ),
    plain(
        "a producer keeps to a leader that is gone",
        "kill 3
         1 sets 1,2
         wait 300
         gives up 0",
        "L5",
    ),
    plain(
        "no leader after the heal",
        "meta 1 leader 1
         elect - isr 1
         heal
         unsettled",
        "L2",
    ),
    plain(
        "a record stays uncommitted after the heal",
        "meta 1 leader 1
         heal
         send a
         1 appends a
         wait 5
         reset - 0
         unsettled",
        "L2 L5",
    ),
    plain(
        "a record was appended just before the end, and nothing else is left to do",
        "meta 1 leader 1
         heal
         send a
         1 appends a
         reset - 0
         unsettled",
        "(L2?) (L5?)",
    ),
    plain(
        "a load is still behind its schedule",
        "meta 1 leader 1
         heal
         wait 100
         send a
         wait 5
         reset - 0
         unsettled",
        "(L5?)",
    ),
    plain(
        "a record was appended just before the end, and a replica stays out of sync",
        "meta 1 leader 1
         isr 1,2
         heal
         send a
         1 appends a
         reset - 0
         unsettled",
        "L8",
    ),
    plain(
        "a replica stays out of sync after the heal",
        "meta 1 leader 1
         1 sets 1,2
         heal
         unsettled",
        "L8",
    ),
    case(
        "a consumer does not read the second of its partitions",
        Contract {
            consumers: 1,
            partitions: 2,
            ..PLAIN
        },
        "meta 1 leader 1
         send a b
         commit a
         ok a@0
         keep 1 b
         unknown b
         heal
         reset - 0
         poll a@0
         unsettled",
        "L8",
    ),
    case(
        "a load cannot send to one of two partitions after the heal",
        Contract { partitions: 2, ..PLAIN },
        "meta 1 leader 1
         heal
         send a b
         fail b
         commit a
         ok a@0",
        "L5",
    ),
    plain(
        "no send of a producer comes through",
        "send a b c d e
         fail a b c d
         unknown e",
        "failed-sends",
    ),
    plain(
        "the only send of a producer fails",
        "send a
         fail a",
        "failed-sends",
    ),
    plain(
        "no send of a producer comes through since the heal",
        "meta 1 leader 1
         store a@0
         heal
         send b c d e f
         fail b c d e f",
        "failed-sends L5",
    ),
    plain(
        "a load cannot send after the heal",
        "meta 1 leader 1
         store a@0
         heal
         send b
         unknown b
         send c
         fail c",
        "L5",
    ),
];

#[test]
fn what_does_not_go_on_is_caught() {
    check_cases(BROKEN);
}
