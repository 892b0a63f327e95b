//! Tests the rules of share groups on full trials whose events are altered on their way to the checks.

use std::sync::Arc;

use broker_core::protocol::{AcknowledgeType, ErrorCode, RecordState, Request, Response};
use broker_core::trace::{
    Branch, Event, RecordCause, RecordsChanged, SharePartitionChange, ShareRecordKind, ShareStateWritten,
};
use broker_core::types::Offset;
use sim_events::checks::{Check, Findings, Ruling};
use sim_events::history::{ShareStep, What};

use super::altered::{Altered, findings};
use super::clauses::wire;

/// Records are accepted, released, exhausted and dead-lettered. One member holds records past their lock duration, and
/// is killed.
pub(super) const QUEUE: &str = r#"duration = "12s"
    settle = "10s"
    topics = [
        { name = "jobs", replication_factor = 1 },
        { name = "results", replication_factor = 1 },
        { name = "dlq.jobs", replication_factor = 1, config = { "errors.deadletterqueue.group.enable" = true } },
    ]
    groups = [{ name = "crew", config = { "share.auto.offset.reset" = "earliest", "errors.deadletterqueue.topic.name" = "dlq.jobs" } }]
    producers = [{ name = "web", topic = "jobs", rate = 8, stop = "7s", keys = { distribution = "uniform", count = 2 } }]
    workers = [
        { name = "crew", topics = ["jobs"], share = {}, poison = 0.15, failure = 0.1, program = "transform", output_topic = "results" },
        { name = "slow", group = "crew", topics = ["jobs"], share = {}, processing = "1500ms", consumer = { "share.acquire.mode" = "record_limit", "max.poll.records" = 1 } },
    ]
    faults = [{ at = "4500ms", when = "responses(ShareFetch, slow/1) >= 1", delay = "100ms", kill = "client slow/1" }]
    pipelines = []
    [cluster]
    version = "4.4"
    brokers = 1
    [cluster.config]
    "offsets.topic.num.partitions" = 1
    "offsets.topic.replication.factor" = 1
    "transaction.state.log.num.partitions" = 1
    "transaction.state.log.replication.factor" = 1
    "transaction.state.log.min.isr" = 1
    "share.coordinator.state.topic.num.partitions" = 1
    "share.coordinator.state.topic.replication.factor" = 1
    "share.coordinator.state.topic.min.isr" = 1
    "share.coordinator.state.topic.prune.interval.ms" = 1002
    "share.coordinator.snapshot.update.records.per.snapshot" = 11
    "group.share.min.heartbeat.interval.ms" = 500
    "group.share.heartbeat.interval.ms" = 503
    "group.share.min.session.timeout.ms" = 2000
    "group.share.session.timeout.ms" = 2004
    "group.share.min.record.lock.duration.ms" = 1000
    "group.share.record.lock.duration.ms" = 1001
    "group.share.delivery.count.limit" = 3"#;

/// A harmless event that replaces an event to be hidden from the checks.
const PLACEHOLDER: Event = Event::Branch(Branch::DeletionPutOff);

pub(super) fn change(event: &mut Event) -> Option<&mut SharePartitionChange> {
    let Event::SharePartitionChanged(payload) = event else {
        return None;
    };
    Some(&mut payload.change)
}

fn records(event: &mut Event, cause: RecordCause) -> Option<&mut RecordsChanged> {
    let SharePartitionChange::Records(records) = change(event)? else {
        return None;
    };
    (records.cause == cause).then_some(records)
}

fn hide(event: &mut Event, cause: RecordCause) {
    if records(event, cause).is_some() {
        *event = PLACEHOLDER;
    }
}

fn alter_write(event: &mut Event, kind: ShareRecordKind, alter: fn(&mut ShareStateWritten)) {
    if let Event::ShareStateWritten(write) = event
        && write.kind == kind
    {
        alter(write);
    }
}

pub(super) fn step(what: &mut What) -> Option<&mut ShareStep> {
    let What::Share(event) = what else { return None };
    Some(&mut event.step)
}

pub(super) fn accept_all(request: &mut Request) {
    if let Request::ShareAcknowledge(request) = request {
        let batches = request.partitions.iter_mut().flat_map(|(_, batches)| batches);
        batches.for_each(|batch| batch.types = vec![AcknowledgeType::Accept]);
    }
}

/// Each alteration with the violations that it must cause: a check, and text from the finding's category.
pub(super) const BROKEN: &[(Altered, &[(Check, &str)])] = &[
    (
        Altered::Responses(|response| {
            if let Response::ShareFetch(response) = response {
                let ranges = response.partitions.iter_mut().flat_map(|result| &mut result.acquired);
                ranges.for_each(|range| range.first_offset = Offset::ZERO);
            }
        }),
        &[
            (Check::FinishedRedelivered, "delivered again"),
            (Check::WrongResponse, "came with other records"),
        ],
    ),
    (
        Altered::Events(|event| hide(event, RecordCause::Released)),
        &[
            (Check::OverlappingHolders, "while it was locked"),
            (Check::WrongResponse, "had no effect"),
            (Check::WrongShareState, "no leader gave it"),
        ],
    ),
    (
        Altered::Events(|event| hide(event, RecordCause::Accepted)),
        &[(Check::WrongStartOffset, "not finished")],
    ),
    (
        Altered::Requests(accept_all),
        &[
            (Check::FinishedRedelivered, "delivered again"),
            (Check::WrongRecordState, "had not asked for"),
            (Check::WrongRecordState, "had not made"),
        ],
    ),
    (
        Altered::Events(|event| {
            if let Some(records) = records(event, RecordCause::Released) {
                records.cause = RecordCause::LockExpired;
            }
        }),
        &[(Check::WrongLock, "ended early")],
    ),
    (
        Altered::Events(|event| {
            if let Some(records) = records(event, RecordCause::Released) {
                records.delivery_count -= 1;
            }
        }),
        &[(Check::WrongRecordState, "count the acquisitions")],
    ),
    (
        Altered::Events(|event| {
            if let Some(SharePartitionChange::StartMoved { .. }) = change(event) {
                *event = PLACEHOLDER;
            }
            hide(event, RecordCause::Accepted);
        }),
        &[(Check::WrongStartOffset, "ahead of every leader")],
    ),
    (
        Altered::Events(|event| {
            if let Some(SharePartitionChange::Loaded {
                start_offset,
                state_epoch,
                ..
            }) = change(event)
            {
                *start_offset = Offset(1);
                state_epoch.0 += 1;
            }
        }),
        &[
            (Check::WrongStartOffset, "does not begin where"),
            (Check::WrongShareState, "than it had read"),
        ],
    ),
    (
        Altered::Events(|event| alter_write(event, ShareRecordKind::Update, |write| write.state.batches.clear())),
        &[
            (Check::WrongShareState, "does not have it"),
            (Check::WrongShareState, "before it was stored"),
            (Check::WrongStartOffset, "before its acknowledgement"),
        ],
    ),
    (
        Altered::Events(|event| {
            alter_write(event, ShareRecordKind::Snapshot, |write| {
                write.state.start_offset = Some(Offset::ZERO)
            })
        }),
        &[
            (Check::WrongStartOffset, "decreased"),
            (Check::WrongShareState, "a snapshot lacks"),
        ],
    ),
    (
        Altered::Events(|event| {
            alter_write(event, ShareRecordKind::Snapshot, |write| {
                write.kind = ShareRecordKind::Update
            })
        }),
        &[(Check::C1, "latest snapshot"), (Check::SettingNotKept, "per.snapshot")],
    ),
    (
        Altered::Events(|event| {
            if let Some(records) = records(event, RecordCause::Released)
                && records.state == RecordState::Archiving
            {
                records.cause = RecordCause::DeadLettered;
                records.state = RecordState::Archived;
            }
        }),
        &[
            (Check::MissingDeadLetter, "without its dead letter"),
            (Check::Provenance, "no rejected or exhausted"),
            (Check::WrongRecordState, "does not permit"),
        ],
    ),
    (
        Altered::Events(|event| {
            if let Event::ShareMemberChanged(payload) = event {
                payload.topics.clear();
            }
        }),
        &[(Check::G7, "does not subscribe")],
    ),
    (
        Altered::Responses(|response| {
            if let Response::ShareFetch(response) = response {
                response.partitions.iter_mut().for_each(|result| result.records.clear());
            }
        }),
        &[(Check::WrongResponse, "lacks a record")],
    ),
    (
        Altered::Responses(|response| {
            if let Response::ShareAcknowledge(response) = response {
                response.error = ErrorCode::ShareSessionNotFound;
            }
        }),
        &[
            (Check::WrongResponse, "lost without a cause"),
            (Check::WrongShareState, "no leader had confirmed"),
        ],
    ),
    (
        Altered::Responses(|response| {
            if let Response::ReadShareGroupState(response) = response
                && let Ok(state) = &mut response.partitions[0].1
            {
                state.start_offset = Some(Offset(3));
            }
        }),
        &[(Check::WrongShareState, "a read returned another state")],
    ),
    (
        Altered::Events(|event| {
            if let Some(SharePartitionChange::Records(_) | SharePartitionChange::StartMoved { .. }) = change(event) {
                *event = PLACEHOLDER;
            }
        }),
        &[(Check::WrongResponse, "not acquired for it")],
    ),
    (
        Altered::Entries(|what| match step(what) {
            Some(ShareStep::Polled(records)) => records.retain(|delivered| delivered.record.offset.0 % 2 == 0),
            Some(ShareStep::Opened(config)) => Arc::make_mut(config).max_poll_records += 1,
            Some(ended @ ShareStep::ProcessEnded(_)) => *ended = ShareStep::Closed,
            _ => {}
        }),
        &[
            (Check::PollSkip, "dropped records"),
            (Check::SettingNotKept, "max.poll.records"),
            (Check::SkippedProcessing, "never processed"),
        ],
    ),
    (
        Altered::Scenario("limit\" = 3", "limit\" = 2"),
        &[(Check::WrongRecordState, "do not call for")],
    ),
    (
        Altered::Scenario("1001", "1500"),
        &[(Check::SettingNotKept, "lock.duration")],
    ),
    (
        Altered::Scenario("503", "600"),
        &[(Check::SettingNotKept, "heartbeat.interval")],
    ),
    (Altered::Scenario("2004", "9000"), &[(Check::G6, "a live member")]),
    (
        Altered::Scenario(
            r#""crew", topics = ["jobs"], share = {}, processing"#,
            r#""crew", topics = ["results"], share = {}, processing"#,
        ),
        &[(Check::L8, "did not catch up")],
    ),
];

fn violations(findings: &Findings) -> impl Iterator<Item = String> {
    let violations = findings
        .kept()
        .iter()
        .filter(|finding| finding.ruling == Ruling::Violation);
    violations.map(|finding| format!("{}: {}", finding.signature(), finding.evidence))
}

fn has_violation(findings: &Findings, check: Check, token: &str) -> bool {
    violations(findings).any(|text| text.starts_with(check.id()) && text.contains(token))
}

#[test]
fn the_trial_as_it_was_only_exhausts_and_repeats_records() {
    let findings = findings(QUEUE, Altered::Nothing);
    assert!(findings.is_clean(), "{findings:#?}");
    assert_eq!(findings.found(Check::MissingDeadLetter), 0);
    let mut exhausted = findings
        .kept()
        .iter()
        .filter(|finding| finding.check == Check::DeliveriesExhausted);
    assert!(exhausted.any(|finding| finding.evidence.contains("its 3 deliveries; 3 ended with a release")));
}

#[test]
fn each_alteration_is_found_by_its_checks() {
    let mut missed: Vec<(Check, &str)> = Vec::new();
    for (altered, expected) in BROKEN {
        let findings = findings(QUEUE, *altered);
        missed.extend(
            expected
                .iter()
                .filter(|(check, text)| !has_violation(&findings, *check, text)),
        );
    }
    assert_eq!(missed, []);
}

#[test]
fn read_committed_hides_open_and_aborted_transactions() {
    let transactional =
        r#"config = { "transactional.id" = "web" }, transactions = { size = 4, abort_rate = 0.5 }, stop"#;
    let text = QUEUE.replace("stop", transactional);
    let as_read_committed = Altered::Events(|event| {
        if let Event::GroupOverridesChanged(payload) = event {
            payload
                .overrides
                .push(("share.isolation.level".into(), "read_committed".into()));
        }
    });
    let misread = findings(&text, as_read_committed);
    assert!(misread.violations(Check::EarlyRead) > 0 && misread.violations(Check::AbortedRead) > 0);
    let text = text.replace(
        r#""earliest","#,
        r#""earliest", "share.isolation.level" = "read_committed","#,
    );
    assert!(findings(&text, Altered::Nothing).is_clean());
}

/// The group archives aborted records and markers. Then the log is lost, and other records take their offsets.
const REUSED: &str = r#"duration = "22s"
    warm_start = true
    cluster = { brokers = 3, version = "4.4" }
    topics = [
        { name = "jobs", replication_factor = 1 },
        { name = "dlq.jobs", config = { "errors.deadletterqueue.group.enable" = true } },
    ]
    producers = [
        { name = "early", topic = "jobs", rate = 8, stop = "12s", config = { "transactional.id" = "early" }, transactions = { size = 4, abort_rate = 0.5 } },
        { name = "late", topic = "jobs", rate = 20, start = "16s" },
    ]
    workers = [{ name = "crew", topics = ["jobs"], share = {}, poison = 0 }]
    faults = [{ at = "14s", for = "1s", wipe = "leader of jobs/0" }]
    [[groups]]
    name = "crew"
    config = { "share.auto.offset.reset" = "earliest", "share.isolation.level" = "read_committed", "errors.deadletterqueue.topic.name" = "dlq.jobs" }
"#;

#[test]
fn an_archived_offset_is_judged_by_the_record_that_it_held_then() {
    let findings = findings(REUSED, Altered::Nothing);
    assert!(findings.found(Check::InconsistentOffset) > 0, "{findings:#?}");
    let found = [Check::MissingDeadLetter, Check::DeliveriesExhausted].map(|check| findings.found(check));
    assert_eq!(found, [0, 0], "{findings:#?}");
}

#[test]
fn a_later_loss_of_the_log_excuses_no_missing_dead_letter() {
    // The brokers write no dead letters, but the checks see a config that requires them.
    let text = REUSED
        .replace("poison = 0", "poison = 0.3")
        .replace(r#"name" = "dlq.jobs""#, r#"name" = """#);
    let with_topic = Altered::Events(|event| {
        if let Event::GroupOverridesChanged(payload) = event {
            payload
                .overrides
                .retain(|(key, _)| key != "errors.deadletterqueue.topic.name");
            payload
                .overrides
                .push(("errors.deadletterqueue.topic.name".into(), "dlq.jobs".into()));
        }
    });
    let findings = findings(&text, with_topic);
    let first = |check| {
        findings
            .kept()
            .iter()
            .filter(|one| one.check == check)
            .min_by_key(|one| one.at)
            .unwrap()
    };
    let missing = first(Check::MissingDeadLetter);
    assert!(
        missing.ruling == Ruling::Violation && missing.at < first(Check::LostWrite).at,
        "{missing:#?}"
    );
}

/// A scenario with only the members that write outputs, judged from the wire as a pipeline.
fn pipeline() -> String {
    let lines = QUEUE.lines().filter(|line| !line.contains("slow"));
    lines
        .collect::<Vec<_>>()
        .join("\n")
        .replace("count = 2", "count = 1000000")
        .replace(
            "pipelines = []",
            r#"pipelines = [{ input = "jobs", outputs = ["results"], match = "key" }]"#,
        )
}

#[test]
fn a_finished_input_needs_an_output_or_a_dead_letter() {
    let judged = wire::judged(&pipeline());
    assert_eq!(Vec::from_iter(violations(&judged.findings)), [""; 0]);
    assert_eq!(judged.undecided, None);
    for (old, new, cause) in [
        (
            r#"name" = "dlq.jobs""#,
            r#"name" = """#,
            "3 ended with a release. Share group crew has no dead-letter topic",
        ),
        (
            "enable\" = true",
            "enable\" = false",
            "No dead letter for it reached dlq.jobs",
        ),
        (
            "share = {}",
            r#"share = { on_failure = "accept" }"#,
            "it was accepted. crew/1 last received it",
        ),
    ] {
        let findings = wire::findings(&pipeline().replace(old, new));
        assert!(has_violation(&findings, Check::MissingOutput, cause), "{findings:#?}");
    }
}

#[test]
fn a_worker_owes_an_output_for_an_accepted_input() {
    let unwritten = Altered::Events(|event| {
        // The logs seem to end early, so the later outputs are not stored.
        if matches!(event, Event::Appended(payload) if payload.batch.producer_id().0 >= 0 && payload.batch.base_offset() > Offset(20))
        {
            *event = PLACEHOLDER;
        }
    });
    assert!(has_violation(
        &findings(QUEUE, unwritten),
        Check::MissingOutput,
        "an input of group crew"
    ));
}

#[test]
fn a_group_that_receives_nothing_is_no_pass() {
    let text = pipeline()
        .replace("earliest", "latest")
        .replace("poison", "start = \"8s\", poison");
    let undecided = wire::judged(&text).undecided.expect("nothing was tested");
    assert!(
        undecided.contains("share group crew received nothing") && undecided.contains("starts at the end"),
        "{undecided}"
    );
}

#[test]
fn the_state_log_is_pruned_in_a_calm_period() {
    let unpruned = Altered::Events(|event| {
        if let Event::LogStartRaised(_) = event {
            *event = PLACEHOLDER;
        }
    });
    super::omissions::assert_found(&QUEUE.replace("12s", "16s"), &[(unpruned, "not pruned")]);
}
