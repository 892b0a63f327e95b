//! What happens to a share group when its group coordinator or its share coordinator loses its log.

use broker_core::protocol::{ErrorCode, Response};
use broker_core::trace::{Event, ShareRecordKind};
use broker_core::types::GroupEpoch;
use sim_events::checks::{Check, Clause};
use sim_events::history::{ShareStep, What};

use super::{History, Kind, Pair};
use crate::altered::{Altered, findings};

/// One member leaves, the group's only replica of the offsets topic is wiped, and another member joins.
const GROUP_LOST: &str = r#"duration = "18s"
    settle = "15s"
    topics = [{ name = "jobs" }, { name = "idle" }]
    producers = [{ name = "web", topic = "jobs", rate = 2 }]
    workers = [
        { name = "crew", topics = ["jobs"], share = {}, start = "2s", stop = "8s" },
        { name = "relief", group = "crew", topics = ["jobs"], share = {}, start = "15s" },
    ]
    groups = [{ name = "crew", config = { "share.auto.offset.reset" = "earliest" } }]
    faults = [{ at = "10s", for = "1s", wipe = "leader of __consumer_offsets/0" }]
    [cluster]
    version = "4.4"
    [cluster.config]
    "group.share.min.record.lock.duration.ms" = 1000
    "group.share.record.lock.duration.ms" = 1000
    "broker.session.timeout.ms" = 3000
    "offsets.topic.num.partitions" = 1
    "offsets.topic.replication.factor" = 1
    "share.coordinator.state.topic.num.partitions" = 1
    "group.share.min.heartbeat.interval.ms" = 500
    "group.share.heartbeat.interval.ms" = 500"#;

/// Like `GROUP_LOST`, but the share state topic is wiped instead of the offsets topic.
fn state_lost() -> String {
    GROUP_LOST
        .replace("offsets.topic.replication", "share.coordinator.state.topic.replication")
        .replace("__consumer_offsets", "__share_group_state")
}

pub(super) fn pairs() -> Vec<Pair> {
    let trial = |text: &str| History::new(Kind::Trial(Altered::Nothing), text);
    let not_initialized_again = Altered::Events(|event| {
        if let Event::ShareStateWritten(write) = event
            && write.kind == ShareRecordKind::Initialized
            && write.at.1.0 > 0
        {
            write.kind = ShareRecordKind::Snapshot;
        }
    });
    let member_stays = GROUP_LOST
        .replace(r#", stop = "8s""#, "")
        .replace(r#"start = "15s""#, r#"start = "2s""#);
    let group_is_full = Altered::Entries(|what| {
        if let What::Share(event) = what
            && let ShareStep::Failed(error) = &mut event.step
        {
            *error = ErrorCode::GroupMaxSizeReached;
        }
    });
    // An earlier member raises the state epoch above the epoch of a new group.
    let early = r#"workers = [{ name = "early", group = "crew", topics = ["idle"], share = {}, stop = "8s" },"#;
    let fenced = GROUP_LOST
        .replace("workers = [", early)
        .replace(r#"start = "2s""#, r#"start = "4s""#);
    let in_a_later_epoch = Altered::Events(|event| {
        if let Event::ShareMemberChanged(payload) = event {
            payload.epoch = GroupEpoch(100);
        }
    });
    let of_another_group = Altered::Events(|event| {
        if let Event::ShareStateWritten(write) = event {
            write.group = "others".into();
        }
    });
    let cases = [
        (GROUP_LOST, Check::FinishedRedelivered, not_initialized_again),
        (&member_stays, Check::DeadWorker, group_is_full),
        (&fenced, Check::L8, in_a_later_epoch),
        (&state_lost(), Check::L8, of_another_group),
    ];
    cases
        .map(|(text, check, near_miss)| {
            trial(text)
                .allows(Clause::AfterLoss, check)
                .unless_under(Kind::Trial(near_miss))
        })
        .into()
}

#[test]
fn missing_state_explains_errors_that_are_unexpected_otherwise() {
    let found = findings(&state_lost(), Altered::Nothing);
    assert!(found.is_clean(), "{found:#?}");
    let refused = Altered::Responses(|response| match response {
        Response::WriteShareGroupState(body) => body.partitions[0].1 = ErrorCode::InvalidRequest,
        Response::ShareAcknowledge(body) => body.error = ErrorCode::UnknownServerError,
        _ => {}
    });
    let found = findings(&GROUP_LOST.replace("faults =", "# faults ="), refused);
    for error in ["INVALID_REQUEST", "UNKNOWN_SERVER_ERROR"] {
        assert!(
            format!("{found:?}").contains(&format!("rejected with {error}")),
            "{found:#?}"
        );
    }
}
