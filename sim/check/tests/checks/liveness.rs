//! Histories in which elections, replication, reads or sends stop making progress, either after the faults have healed
//! or from the start.

use super::script::{Contract, PLAIN};
use super::{Case, check_cases};

pub const BROKEN: &[Case<'_>] = &[
    Case {
        name: "nothing comes right after the heal",
        contract: Contract { consumers: 1, ..PLAIN },
        script: "
            send a b
            commit a
            1 appends b
            ok a@0
            heal
            wait 5
            reset - 0
            unsettled",
        finds: "L1 L2 L5 L8",
    },
    Case {
        name: "a producer does not give a batch up",
        contract: PLAIN,
        script: "
            tries 7 1
            tries 7 2
            wait 100
            tries 7 3
            wait 30
            tries 7 4",
        finds: "L5",
    },
    Case {
        name: "a producer does not pause before it tries again",
        contract: PLAIN,
        script: "
            tries 7 2
            tries 7 3
            tries 7 4
            tries 7 5
            tries 7 6",
        finds: "L11",
    },
    Case {
        name: "a producer pauses no longer each time",
        contract: PLAIN,
        script: "
            tries 7 2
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
        finds: "L11",
    },
    Case {
        name: "a producer gives a batch up in a whole cluster",
        contract: PLAIN,
        script: "
            tries 7 1
            tries 7 2
            wait 100
            gives up 2",
        finds: "L5",
    },
    Case {
        name: "a producer keeps to a leader that is gone",
        contract: PLAIN,
        script: "
            kill 3
            isr 1,2
            1 adopts 1,2
            wait 300
            gives up 0",
        finds: "L5",
    },
    Case {
        name: "no leader after the heal",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            elect - isr 1
            heal
            unsettled",
        finds: "L2",
    },
    Case {
        name: "a record stays uncommitted after the heal",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            heal
            send a
            1 appends a
            wait 5
            reset - 0
            unsettled",
        finds: "L2 L5",
    },
    Case {
        name: "a record was appended just before the end, and nothing else is left to do",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            heal
            send a
            1 appends a
            reset - 0
            unsettled",
        finds: "(L2?) (L5?)",
    },
    Case {
        name: "a load is still behind its schedule",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            heal
            wait 100
            send a
            wait 5
            reset - 0
            unsettled",
        finds: "(L5?)",
    },
    Case {
        name: "a record was appended just before the end, and a replica stays out of sync",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            isr 1,2
            heal
            send a
            1 appends a
            reset - 0
            unsettled",
        finds: "L8",
    },
    Case {
        name: "a replica stays out of sync after the heal",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            isr 1,2
            1 adopts 1,2
            heal
            unsettled",
        finds: "L8",
    },
    Case {
        name: "a consumer does not read the second of its partitions",
        contract: Contract {
            consumers: 1,
            partitions: 2,
            ..PLAIN
        },
        script: "
            meta 1 leader 1
            send a b
            commit a
            ok a@0
            keep 1 b
            unknown b
            heal
            reset - 0
            poll a@0
            unsettled",
        finds: "L8",
    },
    Case {
        name: "a load cannot send to one of two partitions after the heal",
        contract: Contract { partitions: 2, ..PLAIN },
        script: "
            meta 1 leader 1
            heal
            send a b
            fail b
            commit a
            ok a@0",
        finds: "L5",
    },
    Case {
        name: "no send of a producer comes through",
        contract: PLAIN,
        script: "
            send a b c d e
            fail a b c d
            unknown e",
        finds: "failed-sends",
    },
    Case {
        name: "the only send of a producer fails",
        contract: PLAIN,
        script: "
            send a
            fail a",
        finds: "failed-sends",
    },
    Case {
        name: "no send of a producer comes through since the heal",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            send a
            commit a
            ok a@0
            heal
            send b c d e f
            fail b c d e f",
        finds: "failed-sends L5",
    },
    Case {
        name: "a load cannot send after the heal",
        contract: PLAIN,
        script: "
            meta 1 leader 1
            send a
            commit a
            ok a@0
            heal
            send b
            unknown b
            send c
            fail c",
        finds: "L5",
    },
];

#[test]
fn what_does_not_go_on_is_caught() {
    check_cases(BROKEN);
}
