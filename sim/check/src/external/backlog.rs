//! The work that clients have left, as far as the wire shows it. A trial does not settle until it is done.

use core::time::Duration;

use broker_core::config::IsolationLevel;
use broker_core::sorted::SortedMap;
use broker_core::types::{GroupId, NodeId, Offset};
use sim_events::history::At;

use crate::deadline::slack;
use crate::liveness::settling::finds_position;
use crate::model::external::{Claim, PipelineState};
use crate::model::share::ShareGroup;
use crate::model::{Model, Nodes, Partition};
use crate::verdict::Weakness;

/// The minimum time that a service gets to process inputs after its source was read, even if `settle` is used up.
const AFTER_SOURCE: Duration = Duration::from_secs(10);
/// How long a group may take to discover a new partition. Sarama refreshes its metadata every 10 minutes, and compares
/// it with the assignment on another 10-minute timer.
const DISCOVERY: Duration = Duration::from_secs(21 * 60);

/// How long the programs must be inactive before a definite loss ends the wait for them.
pub(crate) const SILENCE: Duration = Duration::from_secs(90);

/// Something that a client has yet to do.
pub(super) struct Task {
    /// The client that has to do the task, if known.
    pub node: Option<NodeId>,
    pub text: String,
}

impl Task {
    fn of(node: NodeId, text: String) -> Task {
        Task { node: Some(node), text }
    }
}

/// Describes everything that the trial must wait for before it ends.
pub(crate) fn waits(model: &Model, nodes: &Nodes, now: At) -> Vec<String> {
    if model.external.is_decided {
        return Vec::new();
    }
    let mut waits: Vec<String> = unconsumed(model, nodes, now)
        .into_iter()
        .map(|task| task.text)
        .collect();
    // Programs may commit or flush only at shutdown, so stop waiting and shut them down once `settle` is used up.
    let has_time = has_time(model, now);
    for pipeline in model.external.pipelines.iter().filter(|_| is_any_working(model, nodes)) {
        let may_follow = match (&pipeline.source, &pipeline.spec.sink) {
            (_, Some(_)) => has_time && is_unread(model, pipeline),
            (Some(Ok(read)), None) => {
                !pipeline.open.is_empty() && (has_time || now.time.since(read.time) < AFTER_SOURCE)
            }
            // An aggregate's first output for a key does not show that the key's later inputs have been processed.
            _ if pipeline.spec.aggregate.is_some() => has_time && is_unread(model, pipeline),
            _ if pipeline.merges() && has_time && is_unread(model, pipeline) => true,
            _ => {
                has_time
                    && !pipeline.open.is_empty()
                    && (pipeline.may_relay(model) || pipeline.undiscovered(model).next().is_some())
            }
        };
        waits
            .extend(may_follow.then(|| format!("the pipeline from {} may write more outputs", pipeline.spec.origin())));
    }
    if has_time {
        waits.extend(
            uncommitted(model, nodes, |node| nodes.is_up(node))
                .into_iter()
                .map(|task| task.text),
        );
    }
    waits
}

/// Whether some of `settle` is left.
pub(crate) fn has_time(model: &Model, now: At) -> bool {
    let healed = model.external.healed;
    !model.external.is_decided
        && healed.is_none_or(|healed| now.time.since(healed.time) + slack::TIMER < model.contract.settle)
}

/// Whether an input partition has records that no program has received. This uses fetch positions and not committed
/// offsets, because a service with a sink may store its offsets in the sink instead of committing them.
fn is_unread(model: &Model, pipeline: &PipelineState) -> bool {
    let mut sharing = pipeline.groups(model);
    sharing.retain(|group| model.shares.groups.contains_key(*group));
    pipeline.input_partitions(model).any(|partition| {
        let cursors = model.external.reads.cursors(partition.id);
        let positions = cursors
            .filter(|(node, _)| model.contract.is_under_test(*node))
            .map(|(_, cursor)| cursor.position)
            .chain(sharing.iter().map(|group| model.done_below(group, partition)));
        !model.is_caught_up(
            partition,
            positions.max().flatten().unwrap_or_default(),
            IsolationLevel::ReadCommitted,
        )
    })
}

fn may_be_unknown(model: &Model, partition: &Partition, now: At) -> bool {
    partition
        .created
        .is_some_and(|created| now.time.since(created) < DISCOVERY)
        && model.is_undiscovered(partition)
}

/// Whether any service is still running. Its dependencies, such as databases, run longer but consume no inputs.
pub(crate) fn is_any_working(model: &Model, nodes: &Nodes) -> bool {
    let real = &model.contract.real_clients;
    real.is_empty() || !model.are_programs_stopping() && real.iter().any(|node| nodes.is_up(*node))
}

/// The tasks that running clients have no reason to delay.
pub(super) fn unconsumed(model: &Model, nodes: &Nodes, now: At) -> Vec<Task> {
    let (external, mut tasks) = (&model.external, Vec::new());
    for (node, group) in external.members.joined.keys().filter(|(node, _)| nodes.is_up(*node)) {
        let mut members = external.members.of(group);
        if !members.any(|(_, member)| member.node == *node && member.synced.is_some()) {
            let text = format!("{} has no assignment in group {group}", nodes.named(*node));
            tasks.push(Task::of(*node, text));
        }
    }
    let (claims, _) = model.active_and_paused_claims();
    tasks.extend(unfetched(model, nodes, &claims));
    if model.contract.has_real_brokers {
        tasks.extend(unread(model, nodes));
    }
    // The members may be simulated workers, which keep going even when no real client runs.
    if !model.are_programs_stopping() {
        tasks.extend(
            model
                .shares
                .groups
                .iter()
                .filter_map(|(id, group)| unfinished(model, nodes, id, group)),
        );
    }
    tasks.extend(
        producing_pipelines(model, nodes)
            .filter_map(|pipeline| first_pending_input(model, nodes, pipeline, &claims, now)),
    );
    tasks
}

/// The pipelines whose outputs are Kafka records, as long as a service is running to produce them.
fn producing_pipelines<'a>(model: &'a Model, nodes: &Nodes) -> impl Iterator<Item = &'a PipelineState> + use<'a> {
    let is_working = is_any_working(model, nodes);
    let pipelines = model.external.pipelines.iter();
    pipelines.filter(move |pipeline| is_working && pipeline.spec.sink.is_none())
}

/// Whether [`waits`] would list an input without an output. Unlike finding the first such input, this need not scan a
/// long backlog.
pub(crate) fn has_pending_input(model: &Model, nodes: &Nodes, now: At) -> bool {
    !model.external.is_decided
        && producing_pipelines(model, nodes).any(|pipeline| {
            let partitions = pipeline.input_partitions(model);
            let ahead = partitions.filter_map(|partition| inputs_ahead(model, pipeline, partition, now));
            ahead.flatten().next().is_some()
        })
}

/// The partitions that members own but have not fetched to the end.
pub(super) fn unfetched(model: &Model, nodes: &Nodes, claims: &[&Claim]) -> Vec<Task> {
    let mut tasks = Vec::new();
    for claim in claims
        .iter()
        .filter(|claim| claim.member.is_some() && claim.released.is_none())
    {
        let cursor = model.external.reads.cursor(claim.node, claim.partition);
        let position = cursor.position.max(claim.committed(model)).unwrap_or_default();
        if let Some(partition) = model.find(claim.partition)
            && !model.is_caught_up(partition, position, cursor.isolation)
            && !claim.is_self_fed(model)
        {
            tasks.push(Task::of(claim.node, lag(&owner(nodes, claim), position, partition)));
        }
    }
    tasks
}

/// The partitions that the scenario's group-less consumers have yet to read to the end. No group assignment shows that
/// they need them.
fn unread<'a>(model: &'a Model, nodes: &'a Nodes) -> impl Iterator<Item = Task> {
    let is_steady = |node| {
        let mut steady = model.contract.steady_consumers.iter();
        steady.any(|consumers| {
            nodes.is_instance_of(node, &consumers.name) && finds_position(consumers.config.auto_offset_reset)
        })
    };
    let cursors = model.external.reads.cursors.iter();
    cursors.filter_map(move |(&(node, partition), cursor)| {
        let partition = model.find(partition).filter(|partition| model.exists(partition))?;
        let position = cursor.position.unwrap_or_default();
        let must_read = nodes.is_up(node) && is_steady(node);
        (must_read && !model.is_caught_up(partition, position, cursor.isolation))
            .then(|| Task::of(node, lag(&nodes.named(node).to_string(), position, partition)))
    })
}

fn lag(reader: &str, position: Offset, partition: &Partition) -> String {
    let end = partition.committed_log.end();
    format!(
        "{reader} is at offset {position} of {}, which ends at offset {end}",
        partition.label
    )
}

/// The first record that a share group has yet to finish in the topics of its members.
fn unfinished(model: &Model, nodes: &Nodes, id: &GroupId, group: &ShareGroup) -> Option<Task> {
    // A service that was restarted or removed from its group is expected back.
    let is_expected = |node| model.contract.is_service(node) && nodes.is_up(node);
    let members = group
        .members
        .values()
        .filter(|member| member.is_live(nodes) || is_expected(member.node));
    let readers: SortedMap<_, _> = members
        .flat_map(|member| member.topics.iter().map(|topic| (topic, member.node)))
        .collect();
    readers.into_iter().find_map(|(topic, node)| {
        model
            .partitions_of(&topic.0)
            .filter(|log| model.exists(log))
            .find_map(|log| {
                let offset = model.first_unfinished(id, log)?;
                let mut text = format!("share group {id} has not finished offset {offset} of {}", log.label);
                if model
                    .shares
                    .find(id, log.id)
                    .is_some_and(|share| share.is_stalled_by_aborts(model, nodes))
                {
                    text += &format!(" (`trial explain {}` says why)", Weakness::AbortedRecordsStall.name());
                }
                Some(Task::of(node, text))
            })
    })
}

/// The outstanding commits of the selected clients. These may be delayed by a commit interval or a retry backoff.
pub(super) fn uncommitted(model: &Model, nodes: &Nodes, is_selected: impl Fn(NodeId) -> bool) -> Vec<Task> {
    let (claims, _) = model.active_and_paused_claims();
    let claims = claims
        .into_iter()
        .filter(|claim| is_selected(claim.node) && claim.is_committing(model));
    let task = |claim: &Claim| {
        let text = format!("{} (last owned by {})", claim.lag(model)?, nodes.named(claim.node));
        Some(Task::of(claim.node, text))
    };
    claims.filter_map(task).collect()
}

/// The partitions with more outstanding inputs (neither in the sink nor committed) than the service usually handles at
/// once. Fetches prove nothing, because a client may keep fetching after its application has got stuck.
pub(super) fn unstored(model: &Model, nodes: &Nodes, pipeline: &PipelineState) -> Vec<Task> {
    let groups = pipeline.groups(model);
    let is_read = matches!(pipeline.sink, Some(Ok(_)));
    let claims = model
        .external
        .claims
        .all()
        .filter(|claim| is_read && groups.contains(&claim.group));
    let tasks = claims.filter_map(|claim| {
        let partition = claim.uncommitted(model)?;
        let committed = claim.committed(model)?;
        let open = pipeline.open.iter().map(|id| &pipeline.by_id[id]);
        let inputs = open
            .filter(|records| records.rows.is_empty())
            .flat_map(|records| &records.inputs);
        let count = inputs
            .filter(|input| input.partition == partition.index && input.offset >= committed)
            .count();
        let usual = model.external.reads.usual_advance(&claim.group, claim.partition)?;
        (count as i64 > 2 * usual).then(|| Task {
            node: Some(claim.node),
            text: format!(
                "{} has neither rows nor a commit for {count} records from offset {committed} of {}",
                owner(nodes, claim),
                partition.label
            ),
        })
    });
    tasks.collect()
}

/// The offsets of a partition's inputs that have no output and that the service has not moved past, in no particular
/// order.
fn inputs_ahead<'a>(
    model: &Model,
    pipeline: &'a PipelineState,
    partition: &'a Partition,
    now: At,
) -> Option<impl Iterator<Item = Offset> + use<'a>> {
    let groups = pipeline.groups(model);
    let offsets = groups.iter().map(|group| model.done_below(group, partition));
    let resets = model.resets_of(&groups, partition.id).map(|reset| reset.skipped.end);
    let position = resets.chain(offsets.min().flatten()).max().unwrap_or_default();
    if model.is_caught_up(partition, position, IsolationLevel::ReadCommitted) || may_be_unknown(model, partition, now) {
        return None;
    }
    let inputs = pipeline.open.iter().flat_map(|id| &pipeline.by_id[id].inputs);
    let ahead = inputs.filter(move |input| input.partition == partition.index && input.offset >= position);
    Some(ahead.map(|input| input.offset))
}

/// The first input that has no output and that the service has not moved past.
fn first_pending_input(
    model: &Model,
    nodes: &Nodes,
    pipeline: &PipelineState,
    claims: &[&Claim],
    now: At,
) -> Option<Task> {
    let groups = pipeline.groups(model);
    pipeline.input_partitions(model).find_map(|partition| {
        let offset = inputs_ahead(model, pipeline, partition, now)?.min()?;
        let claim = claims.iter().find(|claim| {
            let is_of_service =
                groups.contains(&claim.group) || groups.is_empty() && model.contract.is_under_test(claim.node);
            claim.partition == partition.id && is_of_service && !pipeline.is_bystander(model, &claim.group)
        });
        let owner = claim.map_or("the service".to_owned(), |claim| owner(nodes, claim));
        Some(Task {
            node: claim.map(|claim| claim.node),
            text: format!(
                "{owner} has neither an output nor a commit for offset {offset} of {}",
                partition.label
            ),
        })
    })
}

/// Describes a partition's owner: `billing/1 (member rdkafka-1 of group billing)`.
fn owner(nodes: &Nodes, claim: &Claim) -> String {
    let (name, group) = (nodes.named(claim.node), &claim.group);
    match (&claim.member, claim.released) {
        (Some(member), None) => format!("{name} (member {member} of group {group})"),
        (Some(member), Some(at)) => format!("{name} (member {member} of group {group} until {})", at.time),
        (None, _) => format!("{name} (group {group})"),
    }
}
