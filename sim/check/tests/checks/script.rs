//! A small language for writing the history of a trial by hand.
//!
//! Each line produces one or more events. Records are single letters: `a` is the record with uid `a`, and `a!` has the
//! same uid but different content. `a@3` is `a` at offset 3, and `a@?` has no offset. Brokers 1, 2 and 3 are the
//! replicas of partition `orders/0`.
//!
//! ```text
//! elect 1 isr 1,2,3       the controller commits leader 1 with this ISR, in the next leader epoch (`elect -`: nobody)
//! isr 1,2                 the controller commits this ISR, for which its leader asks before if it grows (`unasked`: it
//!                         does not)
//! isr 1 elr 2,3           with eligible leader replicas, also after `elect` (`isr -`: an empty ISR)
//! isr 1,2 replicas 1,4,2 adding 4 removing 2    with other replicas from now on, and in a move; also after `elect`
//! 2 removes               broker 2 deletes its replica
//! delete                  the controller deletes the topic
//! 1 leads                 broker 1 begins to lead that epoch (`hw 4` after it: with this high watermark)
//! 2 follows               broker 2 begins to follow in it
//! 2 wins isr 2,3          `elect 2 isr 2,3` and `2 leads` (`followers 1,3` after it: these then follow)
//! 1 sets 1,2              `isr 1,2` and `1 adopts 1,2`
//! 2,3 copies              each of these brokers does that in turn
//! send a b                a program sends (`a=k`: with key k)
//! 1 appends a b           as leader, one batch (`epoch 2`: in that epoch)
//! 3 writes c              appends as a follower what no leader has
//! 2 copies                appends all that its leader has more; `2 copies 3` that broker 3 has more
//! 2 fetches               the leader learns its log's end; `1 learns 2 5`: broker 1 does, and it is 5 (`in 0`: fetched
//!                         in epoch 0; `as 2`: in registration 2)
//! 1 garbles a             as leader, a batch whose header counts more records
//! forget                  who takes another part next has forgotten its epochs and producers
//! number 7                the next batch's first sequence number is 7
//! identity 101 7 0        the producer on node 101 gets producer id 7 in epoch 0
//! tries 7 2               the producer sends the batch of sequence number 7 for the second time (`gives up 2`: one that
//!                         was sent twice has ended; `takes 3 1`: one that was sent once is stored at offset 3, it believes)
//! fence 3 / unfence 3     the controller does that (`epoch 2`: in this registration; `applied`: all of it is applied)
//! 1 hw 2                  its high watermark moves
//! 2 cuts 1                cuts its log to offset 1 (`by hw`: without an answer; `by start`: begins it there, as its leader
//!                         does; `epoch 2`)
//! 1 flushes               its log is durable (`1 flushes 3`: up to 3; `unsynced 2` after it: its disk has synced only what
//!                         is below 2)
//! 1 revives               recovers with all that it ever cut
//! 1 vanishes              has no file any more, and says nothing
//! 1 invents a             recovers with one batch more than it wrote
//! damage 1 2              a bit changes on the disk of broker 1, in the batch at offset 2
//! fill 1                  broker 1 halts, since its disk is full
//! kill 1 / power 1 / wipe 1 / end 1 / start 1 / 1 recovers / 1 recovers 3    with all batches or those below 3
//! restart power 1 2       `power 1 2` and `start 1 2`; likewise with `kill` and `wipe`
//! 1 answers all 0-1       answers a producer (`0`, `1` or `all`; `isr 1`; `error Name`)
//! 1 serves 0-2            gives a consumer these records
//! 1 overtakes 101         answers a request of node 101 before an earlier one of that connection
//! 1 ignores 101 5         has not answered a request of node 101 after 5 seconds, when that gives up
//! 1 hurries 101 5 30      says after 5 seconds that a request of node 101 has waited for its 30
//! 1 lists 2               answers a consumer that the partition ends there (`first` after it: that it begins there; `now`:
//!                         that new records begin there, `now old`: at an older one)
//! 1 defers                its retention check waits for a flush
//! 1 rolls                 goes on in a new segment
//! 1 deletes 2             lets its log start at offset 2, for the age of what lay before (`by size`, `by request`, `by leader`)
//! 1 cleans 3 0,2          of what lies below offset 3 it leaves the records at 0 and 2 (`until 50`: with that
//!                         horizon for tombstones; `bare`: without the producers of batches that have none left); in a compacted topic `a` and `A` have one key, and `a-` is its tombstone
//! 1 cleaned 3             it has gone over everything below offset 3
//! now                     the next records are new; others are of 1970
//! gone 1 3                retention has deleted the consumer's position 1, and it goes on at 3
//! 1 proposes 1,2 / 1 adopts 1,2 / 1 withdraws               its ISR
//! ok a@0 b@1 / ok acks=1 a@0 / fail a / unknown a           how sends end
//! pause / resume           what the consumer's program wants
//! poll a@0 b@1 / seek 0 / seek end / reset 5 0 / reset - 0  what the consumer gets and where it moves (`reset 5 0 cut`:
//!                         since its log was cut; `reset - 2 stored 0`: to its group's position, behind a record of epoch 0)
//! commit a b              all of this at once: append, copies, fetches, high watermarks of all in the ISR, an answer
//! store a@0 b@1           `send a b`, `commit a b` and `ok a@0 b@1`
//! heal                    the faults are over
//! unsettled / cut off     the trial ends so; otherwise settled
//! left 1                  at the end broker 1 has files of `orders/0`
//! meta 1 appends 3        as the quorum's leader in epoch 3, for which it is elected first if need be (`unelected`: not)
//! meta 1 hw 3 2           the quorum's high watermark moves; all have flushed what they have (`unflushed`: not)
//! meta 2 copies 1 / meta 1 hw 2 / meta 2 cuts 1 / meta 1 flushes / meta 1 recovers 1
//! meta 1 leader 3 / meta 2 follower 3 1 / meta 2 stands 3 / meta 2 asks 3 / meta 2 stores 3 1 / meta 2 votes 3 1 / meta 1 applied 2 77
//! meta 2 forgets 3        restarts in epoch 3 without a vote
//! congested               a network card is full
//! producer 8 1            the next batches are of producer id 8 in epoch 1
//! recreate                the controller creates `orders` again; groups call its partition `n`
//! tick / instantly        the periodic checks run / the next line happens in the same step as the previous one
//! wait 60                 seconds pass
//! ```
//!
//! Group `g` is coordinated by the broker that leads partition 0 of the offsets topic. Its workers are `w1` and `w2`,
//! which are also their member ids.
//!
//! ```text
//! 1 coordinates           broker 1 leads the offsets topic in the next epoch, loads it, and answers (`alone`: no other
//!                         broker has a replica)
//! 1 loads                 leads it and begins to load (`1 loaded`: has loaded; `1 loaded 77`: to another digest)
//! 1 unloads               coordinates no more
//! group Stable 3 2        the coordinator states state, epoch and number of members
//! member w1 3 0,1         it gives w1 partitions 0 and 1 of `orders` in epoch 3 (`releasing 2` after it: once 2 is given up;
//!                         `as i`: its instance id is i; `by 1`: the deposed coordinator on broker 1 does)
//! remove w1 Left          it removes the member (`by 1`: as above)
//! expire 0                it gives up the position in partition 0, as too old (`drop 0`: as one of a deleted topic)
//! w1 owns 0,1             the member takes these (`w1 gives 0`, `w1 loses 0`)
//! w1 fetched 0 5 / w1 fetched 0 -    the coordinator answers it with the position in partition 0
//! w1 at 0 5 / w1 begins 0 5 / w1 thrown 0 7 5       it takes that position, begins at 5 without, is reset from 7
//! w1 joins 0 5            owns, fetched, at: all of it
//! w1 seeks 0 3 / w1 moves 0 5 3         its program goes to 3, and so does its consumer, from 5
//! w1 polls a@0
//! w1 works a@0            begins (`2`: attempt 2); `w1 done a@0` processed, `w1 drops a@0` skipped, `w1 again a@0` fails
//! w1 does a@0             works and done
//! w1 copies x a@0 1       its producer sends x, a copy of what it read at 0, after one attempt (`dead`: a dead letter;
//!                         `of b`: it says that b is its origin; `after 9`: not before the second 9; `other`: another payload)
//! w1 copied x@0           that is committed in `retry`, and it gets the ack (`dead` after it: in `dead`)
//! w1 retried a@0 x        its work ends so (`w1 buried a@0 x`: with a dead letter); `w1 does x@r0`: it works on the copy
//! w1 forwards a@0 x@0     works, copies after one attempt, copied, retried
//! keep 1 c                c is committed in `orders/1` (`keep r c`: in `retry`)
//! w1 stuck 0              its consumer has no position in partition 0 and no way to get one
//! w1 unseated Name        its group has no place for it, with this error
//! w1 asks 0 5             a commit begins (`w1 answered 0 5`: ends well, `w1 answered 0 5 NotCoordinator`: does not)
//! w1 taken 0 5 3          the coordinator takes it from the member in epoch 3; it is committed (`lost`: not yet)
//! w1 fenced 3 0,1         the coordinator does not take a heartbeat in epoch 3 of the member that says that it owns these
//! w1 refused 3 Name       the coordinator does not take a commit of the member in epoch 3, with this error
//! w1 commits 0 5 3        asks, taken, answered
//! member v1 1 0 / v1 …    the same of the worker of group `h`, if the contract has that
//! 1 regains 0             broker 1 recovers the offsets topic with the batches below 0 (`1 regains r 0`: `retry`, and
//!                         leads that again)
//! ```

use core::ops::Range;
use core::time::Duration;

use broker_core::config::{
    AcksSetting, AutoOffsetReset, BrokerConfig, CleanupPolicy, ConsumerConfig, GroupProtocol, KafkaVersion, Limit,
    NEVER, ProducerConfig, Quirks, TopicCompression, TopicConfig,
};
use broker_core::machine::RequestId;
use broker_core::protocol::{ApiKey, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_check::{Checks, Finish, Judged};
use sim_events::history::{At, Entry, Link, Observer, ResponseAnomaly, SimTime, Traffic, What};
use sim_scenario::scenario::{
    Bounds, Cluster, CommitMode, ConsumerGroup, Expectation, Hardware, Keys, Limits, Network, ProducerGroup, Scenario,
    Topic, WorkerGroup, WorkerProgram,
};

use super::interpreter::{Interpreter, ORDERS, node, number};

/// The configuration under which a script is checked.
#[derive(Clone, Copy)]
pub struct Contract {
    pub min_insync_replicas: u32,
    pub unclean: bool,
    pub release: KafkaVersion,
    /// `eligible.leader.replicas.version=1`. Scripts must then name the ELR.
    pub elr: bool,
    /// `flush.messages=1`.
    pub flushes_each: bool,
    /// `flush.ms`.
    pub flush_ms: u64,
    /// `log.cleaner.enable`.
    pub cleaner: bool,
    pub retention_ms: Limit,
    pub retention_bytes: Limit,
    /// `cleanup.policy`.
    pub cleanup: CleanupPolicy,
    /// `min.compaction.lag.ms`.
    pub compaction_lag_ms: u64,
    /// `compression.type`.
    pub compression: TopicCompression,
    pub idempotent: bool,
    pub in_flight: u32,
    pub consumers: u32,
    /// The number of partitions that the scenario declares for `orders`.
    pub partitions: u32,
    pub work: Option<Work>,
    /// Whether a second group `h`, with one worker `v1`, runs the same program alongside group `g`.
    pub has_second_group: bool,
}

/// The configuration of `w1` and `w2`, the workers of group `g` that read `orders`.
#[derive(Clone, Copy)]
pub struct Work {
    pub commit: CommitMode,
    pub program: Program,
    pub protocol: GroupProtocol,
    pub resets: AutoOffsetReset,
}

/// How the workers handle records that fail.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Program {
    Plain,
    /// Retries through the topic `retry`, and dead-letters to `dead` after three attempts.
    Retry {
        copy_first: bool,
    },
    /// Retries in place, and dead-letters to `dead` after three attempts.
    Blocking,
}

pub const PLAIN: Contract = Contract {
    min_insync_replicas: 2,
    unclean: false,
    release: KafkaVersion::V4_1,
    elr: false,
    flushes_each: false,
    flush_ms: NEVER,
    cleaner: true,
    retention_ms: Limit::NONE,
    retention_bytes: Limit::NONE,
    cleanup: CleanupPolicy::Delete,
    compaction_lag_ms: 0,
    compression: TopicCompression::Producer,
    idempotent: true,
    in_flight: 5,
    consumers: 0,
    partitions: 1,
    work: None,
    has_second_group: false,
};

/// Workers that process at least once.
pub const WORK: Work = Work {
    commit: CommitMode::After,
    program: Program::Plain,
    protocol: GroupProtocol::Consumer,
    resets: AutoOffsetReset::Latest,
};

/// The display names of brokers and clients.
pub fn names() -> SortedMap<NodeId, String> {
    let names = [
        (1, "broker 1"),
        (2, "broker 2"),
        (3, "broker 3"),
        (4, "broker 4"),
        (101, "p/1"),
        (201, "c/1"),
        (301, "w/1"),
        (302, "w/2"),
        (311, "w/1 producer"),
        (312, "w/2 producer"),
        (321, "v/1"),
        (331, "v/1 producer"),
    ];
    names
        .into_iter()
        .map(|(node, name)| (NodeId(node), name.to_owned()))
        .collect()
}

/// One input to the checks.
#[derive(Clone, Debug)]
pub enum Step {
    Event(NodeId, Event),
    Line(NodeId, What),
    /// The node has just reported these offsets as durable, but the disk has not synced them.
    NotDurable(NodeId, TopicPartition, Range<Offset>),
    /// The first node mishandles a request from the second.
    Neglected(NodeId, NodeId, ResponseAnomaly),
    /// A network card is full.
    Congested,
    /// This many seconds pass.
    Wait(u64),
    /// The periodic checks run.
    Tick,
    /// The next input happens in the same simulation step as the previous one.
    Simultaneous,
    /// A request is sent on a new connection, read, or responded to.
    Sent(Link, Box<Request>),
    Read(Link),
    Replied(Link, Box<Response>),
}

impl Step {
    /// Parses `overtakes 101`, `ignores 101 5` or `hurries 101 5 30`.
    pub fn neglect(node: NodeId, words: &[&str]) -> Step {
        let seconds = |words: &str| Duration::from_secs(number(words) as u64);
        let how = match words[1..] {
            [waited, timeout] => {
                ResponseAnomaly::TimedOutEarly(ApiKey::DeleteRecords, seconds(waited), seconds(timeout))
            }
            [waited] => ResponseAnomaly::Unanswered(ApiKey::Metadata, seconds(waited)),
            _ => ResponseAnomaly::Overtaken,
        };
        Step::Neglected(node, NodeId(number(words[0]) as u32), how)
    }
}

/// Translates a script into steps.
pub fn steps(script: &str, contract: Contract) -> Vec<Step> {
    let mut interpreter = Interpreter::new(contract);
    for line in script.lines() {
        interpreter.line(line.split('#').next().unwrap_or_default().trim());
    }
    interpreter.steps
}

/// Runs steps through the checks.
pub fn watch(steps: &[Step], contract: Contract) -> Checks {
    feed(Checks::new(&scenario(contract), &names()), steps, contract)
}

fn feed(mut checks: Checks, steps: &[Step], contract: Contract) -> Checks {
    checks.entry(&Entry {
        at: At::default(),
        process: NodeId(101),
        incarnation: 0,
        what: What::ProducerOpened(scenario(contract).producers[0].config.clone().into()),
    });
    feed_steps(checks, steps)
}

/// Feeds the steps to the checks, one per millisecond.
pub fn feed_steps(mut checks: Checks, steps: &[Step]) -> Checks {
    let (mut waited, mut number) = (0, 0);
    for step in steps {
        number += 1;
        let at = At {
            step: number,
            time: SimTime(number * 1_000_000 + waited),
        };
        match step {
            Step::Event(node, event) => checks.event(at, *node, event),
            Step::Line(process, what) => {
                checks.entry(&Entry {
                    at,
                    process: *process,
                    incarnation: 0,
                    what: what.clone(),
                });
            }
            Step::NotDurable(node, partition, offsets) => checks.not_durable(at, *node, *partition, offsets.clone()),
            Step::Neglected(node, client, how) => checks.response_anomaly(at, *node, *client, *how),
            Step::Congested => checks.congested(at),
            Step::Wait(nanos) => waited += nanos,
            Step::Simultaneous => number -= 2,
            Step::Sent(link, request) => {
                checks.traffic(at, *link, Traffic::Opened);
                checks.traffic(at, *link, Traffic::Requested(RequestId(0), request));
            }
            Step::Read(link) => checks.traffic(at, *link, Traffic::Received(RequestId(0))),
            Step::Replied(link, response) => {
                checks.traffic(at, *link, Traffic::Responded(RequestId(0), response));
                checks.traffic(at, *link, Traffic::Returned(RequestId(0), response));
            }
            Step::Tick => checks.tick(at, &[], &[]),
        }
    }
    checks
}

/// Runs a script through all rules.
pub fn judge(script: &str, contract: Contract) -> Judged {
    judge_with(script, contract, |_| true)
}

/// Runs a script through the rules that `keep` selects.
pub fn judge_with(script: &str, contract: Contract, keep: impl Fn(sim_check::RuleInfo) -> bool) -> Judged {
    let checks = Checks::new(&scenario(contract), &names()).with_rules(keep);
    let ends = |how: &str| script.lines().any(|line| line.trim() == how);
    let left = script.lines().filter_map(|line| line.trim().strip_prefix("left "));
    let logs = left.map(|name| (node(name), ORDERS)).collect();
    feed(checks, &steps(script, contract), contract).finish(Finish {
        settled: !ends("unsettled") && !ends("cut off"),
        cut_off: ends("cut off").then(|| "limits.events".to_owned()),
        logs: &logs,
    })
}

/// Summarises the findings in one line: `X` for a violated check, `(X)` for an allowed finding, and `(X?)` for an
/// undecided one.
pub fn found(judged: &Judged) -> String {
    let mut words = Vec::new();
    for check in sim_events::checks::Check::ALL {
        let name = check.id();
        if judged.findings.violations(*check) > 0 {
            words.push(name.to_owned());
        }
        if judged.findings.allowed(*check) > 0 {
            words.push(format!("({name})"));
        }
        if judged.findings.unknown(*check) > 0 {
            words.push(format!("({name}?)"));
        }
    }
    words.join(" ")
}

/// The scenario that corresponds to a contract.
pub fn scenario(contract: Contract) -> Scenario {
    let ms = Duration::from_millis(1);
    let copies = contract.work.is_some_and(|work| work.program != Program::Plain);
    let more: &[&str] = if copies { &["retry", "dead"] } else { &[] };
    let topics = ["orders"].iter().chain(more);
    Scenario {
        accepted: Default::default(),
        self_test: true,
        wall_clock: None,
        name: "check".to_owned(),
        described: Default::default(),
        duration: ms * 60_000,
        wait_for_timers: false,
        settle: ms * 60_000,
        seeds: 0..1,
        cluster: Cluster {
            aliases: Vec::new(),
            registry_aliases: Vec::new(),
            zookeeper_aliases: Vec::new(),
            brokers: 3,
            spare_brokers: 0,
            broker_ids: Vec::new(),
            node_ids: Vec::new(),
            dedicated_controllers: 0,
            combined_controllers: 3,
            config: BrokerConfig {
                offsets_topic_num_partitions: 1,
                offsets_retention_minutes: 1,
                // Producers expire by their records' timestamps, and most scripted records are from 1970.
                producer_id_expiration_ms: 2_000_000_000_000,
                log_flush_scheduler_interval_ms: 1_000,
                log_cleaner_enable: contract.cleaner,
                eligible_leader_replicas_version: contract.elr.into(),
                ..BrokerConfig::of(contract.release)
            },
            hardware: Hardware {
                cpu_per_request: ms,
                cpu_per_byte_ns: 1.0,
                nic_bytes_per_sec: 1,
                disk_bytes_per_sec: 1,
                fsync: ms,
                ..Hardware::default()
            },
            zones: Vec::new(),
            is_rack_aware: true,
            zone_latency: Duration::ZERO,
            network: Network {
                latency_min: ms,
                latency_mean: ms,
            },
        },
        topics: topics.map(|name| topic(name, contract)).collect(),
        producers: vec![ProducerGroup {
            values: Vec::new(),
            other_ids: Vec::new(),
            envelopes: None,
            header_values: Vec::new(),
            name: "p".to_owned(),
            count: 1,
            topics: vec!["orders".to_owned()],
            // Scripted records have timestamps in 1970.
            timestamps: Some(sim_scenario::scenario::Timestamps {
                behind: Duration::from_secs(2_000_000_000),
            }),
            rate: 1.0,
            schedule: Vec::new(),
            record_size: 9,
            compression_ratio: None,
            keys: Keys::None.into(),
            transactions: None,
            config: ProducerConfig {
                acks: AcksSetting::All,
                enable_idempotence: contract.idempotent,
                max_in_flight_requests_per_connection: contract.in_flight,
                ..ProducerConfig::default()
            },
            ..ProducerGroup::blank(&[], contract.release)
        }],
        consumers: vec![
            ConsumerGroup {
                name: "c".to_owned(),
                zone: None,
                count: 1,
                topic: "orders".to_owned(),
                processing: Duration::ZERO,
                start: Duration::ZERO,
                schedule: Vec::new(),
                states_reset: false,
                config: ConsumerConfig {
                    auto_offset_reset: AutoOffsetReset::Earliest,
                    ..ConsumerConfig::default()
                },
            };
            contract.consumers as usize
        ],
        workers: contract
            .work
            .into_iter()
            .flat_map(|work| [("w", "g"), ("v", "h")].map(|(name, group)| workers(work, name, group)))
            .take(1 + usize::from(contract.has_second_group))
            .collect(),
        quirk_set: Quirks::default(),
        expect: Expectation::Pass,
        forbid: Vec::new(),
        allow: Vec::new(),
        counts_at_most: Default::default(),
        counts_at_least: Default::default(),
        at_most: Bounds::new(),
        at_least: Bounds::new(),
        limits: Limits {
            events: 1,
            records: 1,
            sim_time: ms,
            memory: 1,
            busy: None,
            after_violation: None,
        },
        ..Scenario::blank()
    }
}

fn topic(name: &str, contract: Contract) -> Topic {
    Topic {
        name: name.to_owned(),
        replicas: Vec::new(),
        partitions: if name == "orders" { contract.partitions } else { 1 },
        replication_factor: 3,
        config: TopicConfig {
            min_insync_replicas: contract.min_insync_replicas,
            unclean_leader_election_enable: contract.unclean,
            retention_ms: contract.retention_ms,
            retention_bytes: contract.retention_bytes,
            cleanup_policy: contract.cleanup,
            min_compaction_lag_ms: contract.compaction_lag_ms,
            compression_type: contract.compression,
            flush_messages: if contract.flushes_each { 1 } else { NEVER },
            flush_ms: contract.flush_ms,
            ..TopicConfig::default()
        },
    }
}

fn workers(work: Work, name: &str, group: &str) -> WorkerGroup {
    let ms = Duration::from_millis(1);
    let program = match work.program {
        Program::Plain => WorkerProgram::Plain,
        Program::Retry { copy_first } => WorkerProgram::RetryTopic {
            attempts: 3,
            backoff: ms,
            retry_topic: "retry".to_owned(),
            dead_letter_topic: "dead".to_owned(),
            copy_first,
        },
        Program::Blocking => WorkerProgram::BlockingRetry {
            attempts: 3,
            backoff: ms,
            dead_letter_topic: Some("dead".to_owned()),
        },
    };
    WorkerGroup {
        autoscale: None,
        name: name.to_owned(),
        count: 2,
        group: group.to_owned(),
        topics: vec!["orders".to_owned()],
        program,
        commit: work.commit,
        transactions: None,
        processing: ms,
        states_reset: false,
        consumer: ConsumerConfig {
            group_protocol: work.protocol,
            auto_offset_reset: work.resets,
            ..ConsumerConfig::default()
        },
        producer: ProducerConfig::default(),
        ..WorkerGroup::blank(&[], KafkaVersion::V4_1)
    }
}
