//! L8 for share groups: workers finish every record of their topics once the faults have ended.

use broker_core::sorted::SortedSet;
use broker_core::types::{GroupId, Offset, TopicPartition};
use sim_events::history::At;

use super::flow::Flow;
use super::wait::{LagCause, Wait, WaitTarget};
use crate::deadline::slack;
use crate::model::clients::BUSY;
use crate::model::share::offsets;
use crate::model::witness::Line;
use crate::model::{Model, Nodes};
use crate::verdict::Check;

pub(super) fn waits(model: &Model, nodes: &Nodes, waits: &mut Vec<Wait>) {
    let all = &model.groups.workers;
    let staying = all
        .all
        .iter()
        .filter(|workers| model.is_share(workers) && all.stays(workers));
    let read: SortedSet<(&str, &str)> = staying
        .flat_map(|workers| workers.subscription().map(|topic| (&*workers.group, topic)))
        .collect();
    for (group, topic) in read {
        let id = GroupId::from(group);
        for log in model.partitions_of(topic).filter(|log| model.exists(log)) {
            if let Some(offset) = model.first_unfinished(&id, log) {
                let text = format!("share group {id} has not finished offset {offset} of {}", log.label);
                waits.push(Wait::new(Check::L8, WaitTarget::Group(id.clone(), Some(log.id)), text));
            }
        }
    }
    // Also wait for busy workers, because a program may accept (acknowledge) a record before it processes it.
    for (id, group) in &model.shares.groups {
        let mut busy = group
            .work
            .iter()
            .filter(|(node, work)| work.since.is_some() && nodes.is_up(**node));
        if let Some((node, _)) = busy.find(|(node, _)| all.of(**node).is_some_and(|workers| workers.is_share())) {
            let text = format!("{} is still processing a record", nodes.named(*node));
            waits.push(Wait::new(Check::L8, WaitTarget::Group(id.clone(), None), text));
        }
    }
}

/// Witness lines for the first record that a group has not finished.
pub(super) fn steps(
    model: &Model,
    nodes: &Nodes,
    id: &GroupId,
    partition: TopicPartition,
    now: At,
) -> Option<Vec<Line>> {
    let share = model.shares.find(id, partition)?;
    let offset = model.first_unfinished(id, share.log(model))?;
    Some(share.record(offset)?.lines(nodes, offset, now))
}

/// Why a share group lags, if the cluster is not to blame.
pub(super) fn lag_cause(model: &Model, id: &GroupId, waits_for: &str, now: At) -> Option<LagCause> {
    let group = model.shares.groups.get(id)?;
    if model
        .groups
        .workers
        .members_of(id)
        .all(|(node, _)| group.refused.contains(&node))
    {
        return Some(LagCause::Gone);
    }
    let healed = model.external.healed?;
    let is_working = group.work.values().any(|work| work.since.is_some());
    if !is_working && now.time.since(group.progress?.time) > model.share_settings(id).lock + slack::PROGRESS {
        return None;
    }
    let finished = group.partitions.values().flat_map(|share| {
        let all = offsets(Offset::ZERO, share.log(model).committed_log.end());
        all.filter_map(|offset| share.record(offset)?.ending)
            .filter(|(at, _)| *at > healed)
    });
    let seconds = now.time.since(healed.time).as_secs_f64().max(1e-3);
    let rate = finished.count() as f64 / seconds;
    let flow = Flow::to(group.partitions.values().map(|share| share.log(model)));
    let is_busy = group.work.values().any(|work| {
        let current = work.since.map(|since| now.time.since(since.max(healed.time)));
        (work.busy + current.unwrap_or_default()).as_secs_f64() >= BUSY * seconds
    });
    Some(if is_busy && flow.rate() > rate {
        LagCause::Found(Box::new(flow.overload(&id.0, rate, waits_for, now)))
    } else {
        LagCause::CatchingUp(rate)
    })
}
