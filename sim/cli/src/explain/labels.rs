//! Explains Trial's subcommands, and those labels in its output that are not a count, check or key.

use clap::CommandFactory;

use crate::args::CommandLine;

/// Each entry is (label, meaning, page of the manual).
const LABELS: &[(&str, &str, &str)] = &[
    (
        "longest outage",
        "The longest time for which a partition of the topic took no writes.",
        "records",
    ),
    (
        "throughput",
        "The records a second that were processed, or else read, while the load ran.",
        "figures",
    ),
    (
        "peak lag",
        "The most records that a group or a consumer was behind, after start-up.",
        "figures",
    ),
    (
        "recovery",
        "The time from the start of a fault until lag and sends were back to normal.",
        "figures",
    ),
    (
        "cannot keep up",
        "Records arrive faster than the group processes them, even without a fault, so its lag grows for as long as the \
         load lasts. It needs more members, more partitions, or less time for a record.",
        "figures",
    ),
    ("publish", "The latency from a record's send until its ack.", "figures"),
    (
        "end to end",
        "The latency from a record's send until a consumer has it.",
        "figures",
    ),
    (
        "busiest",
        "The part of the hardware that was in use for the largest share of the time.",
        "load",
    ),
    (
        "start-up",
        "The time until the cluster and its groups are ready. No peak of lag counts in it.",
        "report",
    ),
    (
        "sim time",
        "The simulated time of all trials of a scenario together.",
        "command",
    ),
    ("trials", "How many seeds of the scenario were run.", "command"),
    (
        "records",
        "The records that were acknowledged in all those trials.",
        "command",
    ),
    ("wall", "The real time that those trials took together.", "command"),
    (
        "produced",
        "The records that were given to `send`, acknowledged or not.",
        "report",
    ),
    (
        "committed",
        "The records that the high watermark has passed. It has nothing to do with offset commits.",
        "report",
    ),
    ("consumed", "The records that `poll` returned.", "report"),
    (
        "offered",
        "The records that the producers' schedules asked for, sent or not.",
        "report",
    ),
    ("met", "A requirement was checked, and held.", "requirements"),
    (
        "not checked",
        "A requirement was neither met nor missed. The command then exits with 2.",
        "requirements",
    ),
    (
        "no effect",
        "A fault was due, but met nothing that it could affect.",
        "faults",
    ),
    ("log end", "The offset that a replica's next record gets.", "picture"),
    (
        "out of sync",
        "A replica is outside its partition's ISR, so its leader does not wait for it.",
        "picture",
    ),
    (
        "fenced",
        "The controller has missed a broker's heartbeats, and lets it lead nothing.",
        "picture",
    ),
    (
        "unavailable",
        "In a drill: the longest time without writes, or the longest extra wait of a record.",
        "drill",
    ),
    (
        "until back",
        "In a drill: it was unavailable until the failed node returned.",
        "drill",
    ),
    (
        "stale leader",
        "In the picture: a replica that still acts as the leader, although the controller has chosen another.",
        "picture",
    ),
    (
        "resent",
        "In the picture: the records that a producer sent again because they got no ack.",
        "picture",
    ),
    (
        "waiting",
        "In the picture: the sends that have no ack yet, once a producer holds more than it sends in a second.",
        "picture",
    ),
    (
        "retries in place",
        "In the picture: how often a worker failed at a record, and tried it again itself.",
        "picture",
    ),
    (
        "gone from disk",
        "In the picture: the records that a replica lost in a crash. Other replicas may still have them.",
        "picture",
    ),
    (
        "outcome",
        "What happened to the records, such as `39 lost`, and when clients recovered.",
        "records",
    ),
    (
        "nothing lost",
        "No acknowledged record is missing from the log.",
        "records",
    ),
    (
        "as expected",
        "The scenario's `expect` asks for this anomaly, so the scenario passes.",
        "command",
    ),
    (
        "recovered in",
        "The time from the start of a fault until lag and sends were back to normal.",
        "figures",
    ),
    (
        "not recovered",
        "Lag or sends were not back to normal when the trial ended.",
        "figures",
    ),
    (
        "request to ack",
        "The latency from a Produce request until its response, as seen on the wire.",
        "figures",
    ),
    (
        "request to fetch",
        "The latency from a Produce request until a fetch returns its records.",
        "figures",
    ),
    (
        "shards",
        "As a requirement: every part of a run that was split with `--shard` is in the merge.",
        "ci",
    ),
    (
        "option",
        "As a requirement: a client option that its library's model ignores. It leaves the run not checked.",
        "libraries",
    ),
    (
        "result",
        "In a table: how the row's failure, weakening or requirement came out.",
        "requirements",
    ),
    ("reason", "Why a requirement was missed or not checked.", "requirements"),
    (
        "failure",
        "In a drill: the standard failure that was tried, such as the crash of a broker.",
        "drill",
    ),
    (
        "who",
        "In a drill: the topics or groups that the row is about.",
        "drill",
    ),
    (
        "present-state",
        "In a drill: the risks of the cluster as it is described, found without a trial.",
        "drill",
    ),
    (
        "slow-broker",
        "In a drill: a broker's disk stalls. No setting cures that.",
        "drill",
    ),
    (
        "weakening",
        "A change that makes one setting less safe. `trial mutate` tests whether a suite notices it.",
        "mutate",
    ),
    (
        "of",
        "In `trial mutate`: the topics or clients whose setting was weakened.",
        "mutate",
    ),
    (
        "why",
        "In `trial mutate`: the scenario that caught the weakening, or the harm that none noticed.",
        "mutate",
    ),
    (
        "figure",
        "A number that sums up a trial, such as its throughput, peak lag or recovery time.",
        "figures",
    ),
    (
        "this run",
        "The figure's value in the run that is compared with the baseline.",
        "baselines",
    ),
    ("change", "How much a figure differs from the baseline.", "baselines"),
    (
        "interval",
        "The confidence interval of a figure's change from the baseline.",
        "baselines",
    ),
    (
        "too few seeds",
        "The seeds vary too much, or are too few, to tell whether a figure has changed.",
        "baselines",
    ),
    (
        "within noise",
        "A figure differs from the baseline by no more than its seeds vary.",
        "baselines",
    ),
    (
        "within tolerance",
        "A figure has changed from the baseline, but by no more than `--tolerance`.",
        "baselines",
    ),
    (
        "better",
        "A figure has improved on the baseline by more than its seeds vary.",
        "baselines",
    ),
    (
        "harder test",
        "A figure is worse than the baseline, but only faults or load were added. The run does not fail.",
        "baselines",
    ),
    (
        "worse",
        "A figure is worse than the baseline, beyond noise and `--tolerance`. The run fails.",
        "baselines",
    ),
    (
        "status",
        "In a hunt: whether a finding is new, is in the known findings, or is known but was not seen.",
        "services",
    ),
    (
        "harm",
        "In a hunt: what a finding did to the service's records.",
        "services",
    ),
    (
        "FAILED",
        "In an outcome: the scenario failed, for the reason after the colon. `trial why` finds the cause.",
        "command",
    ),
    (
        "no verdict",
        "The trial could not be judged: its verdict is `inconclusive`.",
        "command",
    ),
    (
        "no loss seen",
        "No loss was found, but Trial could not account for every record.",
        "records",
    ),
    (
        "sends waited",
        "In an outcome: the longest outage of a topic, which no recovery from a fault covers.",
        "records",
    ),
    ("no records", "No record was acknowledged or processed.", "records"),
    (
        "failed sends",
        "The count `failed`: sends that ended with an error, or with their producer's process.",
        "records",
    ),
    ("recovered within", "The longest recovery time of all seeds.", "figures"),
    (
        "recovery unfinished",
        "Lag or sends were not back to normal when a trial ended.",
        "figures",
    ),
];

pub fn names() -> impl Iterator<Item = &'static str> {
    LABELS.iter().map(|(label, ..)| *label)
}

pub fn named(name: &str) -> Option<String> {
    let plain = |text: &str| text.to_lowercase().replace(['-', '_'], " ");
    let (label, meaning, page) = LABELS.iter().find(|(label, ..)| plain(label) == plain(name))?;
    Some(format!("{label} (label)\n  {meaning}\n  See docs/{page}.md.\n"))
}

pub fn command(name: &str) -> Option<String> {
    let line = CommandLine::command();
    let about = line.find_subcommand(name)?.get_about()?;
    Some(format!(
        "{name} (command)\n  {about}.\n  Its flags: trial help {name}\n"
    ))
}
