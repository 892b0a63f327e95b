//! Histories of a system that keeps its guarantees: no check may report anything.

use super::script::{Contract, PLAIN};
use super::{case, check_cases, check_waits, plain};

#[test]
fn good_histories_pass() {
    check_cases(&[
        plain(
            "a quiet day",
            "send a b c
             commit a b
             ok a@0 b@1
             1 serves 0-2
             poll a@0 b@1
             commit c
             ok c@2
             poll c@2",
            "",
        ),
        plain(
            "a follower's fetch waits in a full network card",
            "send a
             wait 20
             1 appends a
             wait 1
             congested
             2,3 copies
             2,3 fetches
             1 hw 1
             ok a@0",
            "",
        ),
        plain(
            "a batch is given up in time, and the next epoch gives its number again",
            "kill 3
             tries 7 2
             tries 7 3
             wait 119
             gives up 3
             wait 60
             tries 7 4",
            "",
        ),
        plain(
            "a batch is given up while an in-sync replica is gone",
            "kill 3
             wait 300
             gives up 0",
            "",
        ),
        plain(
            "a producer hears of the second attempt what the first one did",
            "send a
             commit a
             1 answers all 0-0
             takes 0 2",
            "",
        ),
        plain(
            "a consumer goes to the end, as its program wants",
            "send a b c
             commit a b
             ok a@0 b@1
             poll a@0
             seek end
             1 lists 2
             reset 1 2
             commit c
             ok c@2
             poll c@2",
            "",
        ),
        plain(
            "one of many sends comes through",
            "send a b c d e f
             fail a b c d e
             commit f
             ok f@0",
            "",
        ),
        plain(
            "a topic is deleted with its records, and nothing more is expected of it",
            "send a b c
             commit a
             ok a@0
             1 appends b
             delete
             kill 1
             fail b c
             heal",
            "",
        ),
        plain(
            "a leader has not heard yet that its topic is deleted",
            "send a
             1 appends a
             2,3 copies
             delete
             2,3 fetches
             1 hw 1
             1 answers all 0-0
             ok a@0",
            "",
        ),
        plain(
            "some sends fail",
            "send a b c
             fail a b
             commit c
             ok c@0",
            "",
        ),
        plain(
            "a leader is killed and a follower cuts what was never committed",
            "send a b c
             commit a
             ok a@0
             1 appends b
             kill 1
             2 wins isr 2,3 followers 3
             3 fetches
             commit c
             ok c@1
             start 1
             1 recovers
             1 follows
             1 cuts 1
             1 copies
             1 fetches
             1 hw 2
             2 proposes 1,2,3
             2 sets 1,2,3
             unknown b
             poll a@0 c@1",
            "",
        ),
        plain(
            "an unknown send appears later",
            "send a b
             unknown a
             commit b
             ok b@0
             poll b@0",
            "",
        ),
        plain(
            "a new leader's high watermark lags behind what is committed",
            "send a b
             commit a
             ok a@0
             1 appends b
             2,3 copies
             2,3 fetches
             1 hw 2
             1 answers all 1-1
             ok b@1
             kill 1
             2 wins isr 2,3 followers 3
             poll a@0
             3 fetches
             2,3 hw 2
             poll b@1",
            "",
        ),
        plain(
            "a follower's high watermark falls with its log",
            "send a b
             commit a
             1 appends b
             kill 2
             1 sets 1,3
             3 copies
             3 fetches
             1 hw 2
             1 answers all 1-1
             ok a@0 b@1
             start 2
             2 recovers
             2 follows
             2 copies
             2 fetches
             2 hw 2",
            "",
        ),
        plain(
            "an in-sync replica that lost power catches up before anybody needs it",
            "send a b
             commit a
             commit b
             ok a@0 b@1
             restart power 2
             2 recovers 1
             2 follows
             2 copies
             2 fetches
             2 hw 2",
            "",
        ),
        plain(
            "a power loss keeps what was flushed and brings back what was cut",
            "send a b c
             commit a
             1 appends b
             kill 1
             2 wins isr 2,3 followers 3
             3 fetches
             start 1
             1 recovers
             1 flushes
             1 follows
             ok a@0
             unknown b",
            "",
        ),
        plain(
            "a consumer starts late, seeks, and is reset",
            "send a b c d
             commit a b
             commit c d
             ok a@0 b@1 c@2 d@3
             reset - 1
             poll b@1 c@2
             seek 0
             poll a@0 b@1
             reset 2 1
             poll b@1 c@2 d@3",
            "",
        ),
        plain(
            "a deposed leader commits what its followers had fetched before they left it",
            "send a b
             commit a
             ok a@0
             1 appends b
             2,3 copies
             2 wins isr 1,2,3
             1 learns 2 2
             1 learns 3 2
             1 hw 2
             1 answers all 1-1
             ok b@1
             3,1 follows
             3,1 fetches
             2 hw 2
             poll a@0 b@1",
            "",
        ),
        plain(
            "a restarted broker lives through old epochs again",
            "send a b
             commit a
             ok a@0
             kill 1
             2 wins isr 2,3 followers 3
             commit b
             ok b@1
             start 1
             1 recovers
             1 leads epoch 0
             1 follows
             1 copies
             1 fetches
             1 hw 2",
            "",
        ),
        plain(
            "a proposed ISR counts until the leader gives it up",
            "send a b c
             commit a
             ok a@0
             kill 3
             1 sets 1,2
             commit b
             ok b@1
             start 3
             3 recovers
             3 follows
             3 copies
             3 fetches
             1 proposes 1,2,3
             1 withdraws
             commit c
             ok c@2",
            "",
        ),
        plain(
            "a power loss brings back what was cut and not yet flushed",
            "send a b c
             commit a
             1 appends b
             kill 1
             2 wins isr 2,3 followers 3
             3 fetches
             start 1
             1 recovers
             1 follows
             1 cuts 1
             restart power 1
             1 revives
             1 follows
             1 cuts 1
             commit c
             1 copies
             1 fetches
             1 hw 2
             ok a@0 c@1
             unknown b",
            "",
        ),
        plain(
            "a consumer is killed and restarts",
            "store a@0 b@1
             reset - 0
             poll a@0 b@1
             restart kill 201
             reset - 0
             poll a@0 b@1",
            "",
        ),
        plain(
            "a log that nobody ever wrote to leaves no file",
            "restart kill 3
             3 follows
             store a@0",
            "",
        ),
        plain(
            "votes and leaders of the quorum",
            "meta 1 stores 1 1
             meta 1 votes 1 1
             meta 2 stores 1 1
             meta 2 votes 1 1
             meta 1 leader 1
             meta 2 follower 1 1
             meta 3 follower 1 1
             meta 1 appends 1
             meta 1 appends 1
             meta 2 copies 1
             meta 1 flushes
             meta 2 flushes
             meta 1 hw 1 2
             meta 1 applied 2 77
             meta 1 appends 1
             meta 3 copies 1
             meta 3 applied 2 77
             power 1
             meta 3 stores 2 3
             meta 2 stores 2 3
             meta 3 leader 2
             meta 3 appends 2
             start 1
             meta 1 recovers 2
             meta 1 copies 3
             meta 2 copies 3
             meta 3 hw 2 4
             meta 1 follower 2 3
             meta 1 applied 4 88
             meta 2 applied 4 88",
            "",
        ),
        plain(
            "a voter cuts what was never committed",
            "meta 1 leader 1
             meta 1 appends 1
             meta 2 copies 1
             meta 1 hw 1 1
             meta 1 appends 1
             meta 2 leader 2
             meta 2 appends 2
             meta 1 follower 2 2
             meta 1 cuts 1
             meta 1 copies 2
             meta 2 hw 2 2",
            "",
        ),
        case(
            "a consumer need not read a partition that was added",
            Contract { consumers: 1, ..PLAIN },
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
            "",
        ),
        case(
            "the healed cluster drains",
            Contract { consumers: 1, ..PLAIN },
            "meta 1 leader 1
             store a@0
             heal
             store b@1
             reset - 0
             poll a@0 b@1
             unsettled",
            "",
        ),
    ]);
}

#[test]
fn the_cluster_has_settled_when_nothing_is_waited_for() {
    let contract = Contract { consumers: 1, ..PLAIN };
    // Each row has the next script line, and what the checks are still waiting for after it.
    let rows = [
        (
            "elect 1 isr 1,2",
            "no node leads the metadata quorum; orders/0 has no active leader; 0 of 1 consumers have read orders/0 up to 0",
        ),
        (
            "meta 1 leader 1",
            "orders/0 has no active leader; 0 of 1 consumers have read orders/0 up to 0",
        ),
        (
            "1 leads",
            "broker 3 is not in the ISR of orders/0; 0 of 1 consumers have read orders/0 up to 0",
        ),
        ("reset - 0", "broker 3 is not in the ISR of orders/0"),
        ("isr 1,2,3", ""),
        ("send a", "1 sends have not completed"),
        (
            "1 appends a",
            "the high watermark of orders/0 is 0 of 1; 1 sends have not completed",
        ),
        (
            "2 copies\n2 fetches\n3 copies\n3 fetches\n1 hw 1",
            "1 sends have not completed; 0 of 1 consumers have read orders/0 up to 1",
        ),
        ("ok a@0", "0 of 1 consumers have read orders/0 up to 1"),
        ("poll a@0", ""),
        ("send b\nfail b", ""),
        ("heal", ""),
        (
            "send c\nfail c",
            "p/1 cannot send: uid 99, sent to orders after the faults ended, failed with MESSAGE_TOO_LARGE (the record or \
             batch exceeds max.request.size, buffer.memory or max.message.bytes)",
        ),
        ("send d\nok d@1", ""),
        (
            "kill 2",
            "broker 2 is not running; broker 2 has not opened its replica of orders/0",
        ),
        ("start 2", "broker 2 has not opened its replica of orders/0"),
        ("2 recovers 0", "broker 2 lacks committed records of orders/0"),
        ("2 copies 1", ""),
        ("kill 201\nstart 201", "0 of 1 consumers have read orders/0 up to 1"),
        ("reset - 1", ""),
    ];
    check_waits("", contract, &rows);
}
