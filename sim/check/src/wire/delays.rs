//! `late-response`: a broker responds as soon as it has what the request waits for.
//!
//! Each rule works out from the logs when a response became due, and compares that with when it was sent.

use core::time::Duration;

use broker_core::config::{NEVER, millis};
use broker_core::protocol::{Acks, ApiKey, ErrorCode, IsolationLevel, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, GroupState};
use broker_core::types::{GroupId, MemberId, NodeId, Offset, TopicPartition};

use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::history::{At, Link, SimTime};
use crate::model::nodes::Nodes;
use crate::model::wire::{Asked, Exchange, is_routine};
use crate::model::witness::{Evidence, Notes};
use crate::model::{Model, Partition, Scene};
use crate::rule::{Rule, Tier};
use crate::units::show_seconds;
use crate::verdict::Check;

impl Partition {
    /// When `leader` committed the record at `offset`, if it appended it in the newest epoch. What earlier leaders
    /// committed, it learns only from its followers.
    pub(super) fn committed_by(&self, leader: NodeId, offset: Offset, nodes: &Nodes) -> Option<SimTime> {
        let (replica, leading) = self.led_by(leader, SimTime(u64::MAX), nodes)?;
        let commit = self.ledger.commits.get(self.ledger.count_below(offset))?;
        (offset >= leading.start && replica.epoch == self.newest_epoch()).then_some(commit.at.time)
    }

    /// The offset whose commit lets a consumer fetch the record at `offset`: its own, or that of a marker.
    fn released_by(&self, offset: Offset, isolation: IsolationLevel) -> Option<Offset> {
        let spans = self.ledger.transactions.unstable(offset.next());
        let mut spans = spans.filter(|_| isolation == IsolationLevel::ReadCommitted);
        spans.try_fold(offset, |last, span| Some(last.max(span.end?.offset)))
    }
}

/// Reports a response that is sent at the scene's time and was due since `due`, for this reason.
fn report(scene: &mut Scene<'_>, link: Link, api: ApiKey, due: SimTime, reason: &str) {
    let (client, server, at) = (scene.nodes.named(link.client), scene.nodes.named(link.server), scene.at);
    let shape = format!("a {api:?} response was held longer than its settings justify");
    scene.violation(Check::LateResponse, &shape, &Notes::default(), || {
        let late = show_seconds(at.time.since(due));
        Evidence::from(format!(
            "{server} sent {client} a {api:?} response {late} late: at {due} {reason}"
        ))
        .because(
            at,
            format!("{server} sent the {api:?} response that had been due since {due}"),
        )
    });
}

/// A fetch is answered once its partitions together have `fetch.min.bytes`, and a produce request once its batches are
/// committed, or appended at `acks=1`.
#[derive(Default)]
pub(crate) struct RecordDelays {
    /// Responses that took a while. They are checked at the next tick, since the checks may see a response before the
    /// facts that preceded it.
    slow: Vec<Slow>,
    /// Their batches: the partition, the base offset, and the bytes that count towards the minimum of a fetch.
    batches: Vec<(TopicPartition, Offset, u64)>,
    /// When each broker last got a transaction coordinator's verification for each partition.
    verified: SortedMap<(NodeId, TopicPartition), SimTime>,
}

struct Slow {
    link: Link,
    turn: SimTime,
    sent: At,
    waits_for: WaitsFor,
    batches: core::ops::Range<usize>,
}

#[derive(Clone, Copy)]
enum WaitsFor {
    /// A duplicate of a transaction's batch is recognised only after its verification, whenever the first copy commits.
    Acks { acks: Acks, verified: SimTime },
    Bytes {
        min: u32,
        is_of_consumer: bool,
        isolation: IsolationLevel,
        timed_out: bool,
    },
}

/// A fetch that runs into its timeout this long after it was due has missed its wake-up.
const MISSED_WAKE_UP: Duration = Duration::from_millis(100);

impl Rule for RecordDelays {
    const EVIDENCE: Tier = Tier::Brokers;

    fn control_response_received(&mut self, scene: &mut Scene<'_>, _: &Model, _: &Exchange, response: &Response) {
        if let Response::AddPartitionsToTxn(body) = response {
            for (partition, _) in body.transactions.iter().flat_map(|(_, partitions)| partitions) {
                self.verified.insert((scene.node, *partition), scene.at.time);
            }
        }
    }

    fn response_sent(&mut self, scene: &mut Scene<'_>, _: &Model, exchange: &Exchange, response: &Response) {
        let link = exchange.link;
        if scene.at.time < exchange.turn + MISSED_WAKE_UP {
            return;
        }
        let (waited, first) = (scene.at.time.since(exchange.turn), self.batches.len());
        let waits_for = match (&exchange.asked, response) {
            (Asked::Produce { acks, .. }, Response::Produce(body)) if is_routine(response) => {
                let batches = body
                    .partitions
                    .iter()
                    .filter_map(|of| Some((of.partition, of.base_offset?, 0)));
                self.batches.extend(batches);
                let verifications = body
                    .partitions
                    .iter()
                    .filter_map(|result| self.verified.get(&(link.server, result.partition)));
                WaitsFor::Acks {
                    acks: *acks,
                    verified: verifications.copied().max().unwrap_or_default(),
                }
            }
            (Asked::Fetch(fetch), Response::Fetch(body)) if !fetch.is_of_metadata => {
                let timed_out = waited >= fetch.max_wait;
                if !timed_out && waited <= slack::IO {
                    return;
                }
                for of in &body.partitions {
                    let mut room = u64::from(fetch.partition_bytes);
                    for batch in &of.records {
                        let size = batch.size().min(room);
                        room -= size;
                        self.batches.push((of.partition, batch.base_offset(), size));
                    }
                }
                WaitsFor::Bytes {
                    min: fetch.min_bytes.min(fetch.max_bytes),
                    is_of_consumer: fetch.is_of_consumer,
                    isolation: fetch.isolation,
                    timed_out,
                }
            }
            _ => return,
        };
        let (turn, sent, batches) = (exchange.turn, scene.at, first..self.batches.len());
        if !batches.is_empty() {
            self.slow.push(Slow {
                link,
                turn,
                sent,
                waits_for,
                batches,
            });
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        for slow in self.slow.drain(..) {
            slow.check(
                &mut scene.earlier(slow.sent),
                model,
                &self.batches[slow.batches.clone()],
            );
        }

        self.batches.clear();
    }
}

impl Slow {
    fn check(&self, scene: &mut Scene<'_>, model: &Model, batches: &[(TopicPartition, Offset, u64)]) -> Option<()> {
        let (server, nodes) = (self.link.server, scene.nodes);
        let led = |id| {
            let partition = model.find(id)?;
            Some((partition, partition.led_by(server, self.turn, nodes)?.1))
        };
        let deadline = |excuses, due, budget| Deadline::new(Who::Node(server), excuses, due, budget);
        match self.waits_for {
            WaitsFor::Acks { acks, verified } => {
                let mut due = self.turn.max(verified);
                let mut may_flush = false;
                for &(id, offset, _) in batches {
                    let (partition, _) = led(id)?;
                    may_flush |= partition.promise.may_flush_each || partition.promise.flush_messages < NEVER;
                    if acks == Acks::All {
                        due = due.max(partition.committed_by(server, offset, nodes)?);
                    }
                }
                let deadline = match acks {
                    Acks::All if !may_flush => Deadline::timer(server, due, Duration::ZERO),
                    _ => deadline(Excuses::Io, due, nodes.round_trips),
                };
                if scene.is_overdue(deadline) {
                    let reason = if acks == Acks::All {
                        "its batches were committed"
                    } else {
                        "it read the acks=1 request"
                    };
                    report(scene, self.link, ApiKey::Produce, due, reason);
                }
            }
            WaitsFor::Bytes {
                min,
                is_of_consumer,
                isolation,
                timed_out,
            } => {
                let available = batches.iter().filter_map(|&(id, offset, size)| {
                    let (partition, leading) = led(id)?;
                    match is_of_consumer {
                        true => Some((
                            partition.committed_by(server, partition.released_by(offset, isolation)?, nodes)?,
                            size,
                        )),
                        // A throttle withholds records that are there, and nothing wakes the fetch when it would let them go.
                        false if model.limits.may_have_listed(scene, server, id, self.turn) => None,
                        false => Some((leading.append_at(offset).filter(|_| offset >= leading.start)?, size)),
                    }
                });
                let mut available: Vec<(SimTime, u64)> = available.collect();
                available.sort_unstable();
                let mut bytes = 0;
                let (enough, _) = available.into_iter().find(|(_, size)| {
                    bytes += size;
                    bytes >= u64::from(min)
                })?;
                let (due, now) = (enough.max(self.turn), scene.at.time);
                let was_not_woken = timed_out
                    && is_of_consumer
                    && enough > self.turn
                    && now.since(due) > MISSED_WAKE_UP + nodes.round_trips
                    && scene.is_overdue(Deadline::recovery(
                        Who::Servers,
                        Excuses::Impairment,
                        now.since(self.turn),
                    ));
                if was_not_woken || scene.is_overdue(deadline(Excuses::Io, due, nodes.round_trips)) {
                    let key = if is_of_consumer {
                        "fetch.min.bytes"
                    } else {
                        "replica.fetch.min.bytes"
                    };
                    let reason = format!("the partitions of the fetch had {bytes} bytes together, and {key} is {min}");
                    report(scene, self.link, ApiKey::Fetch, due, &reason);
                }
            }
        }
        Some(())
    }
}

/// A coordinator responds once it has decided and its log is committed up to that decision. It decides on a commit at once,
/// on a join when the last member has joined or left, and on a sync when the leader's has arrived.
#[derive(Default)]
pub(crate) struct CoordinatorDelays(SortedMap<(NodeId, GroupId), Rebalance>);

#[derive(Default)]
struct Rebalance {
    /// The last join, sync, leave or removal.
    changed: SimTime,
    /// The member ids that were handed out and have not joined, and when they expire.
    pending: SortedMap<MemberId, SimTime>,
    /// The same for ids that no response has named, by the client and the time of its request. The coordinator waits for
    /// these too.
    unnamed: SortedMap<(NodeId, SimTime), SimTime>,
    /// The group was not empty before the current rebalance, so that there is no initial delay.
    had_members: bool,
}

impl Rule for CoordinatorDelays {
    const EVIDENCE: Tier = Tier::Brokers;

    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        match event {
            Event::CoordinatorLoaded(_) => {
                let of_node = self.0.iter_mut().filter(|((node, _), _)| *node == scene.node);
                of_node.for_each(|(_, group)| group.had_members = false);
            }
            Event::MemberRemoved(fact) => self.of(scene.node, &fact.group).changed = scene.at.time,
            Event::GroupChanged(fact)
                if matches!(fact.state, GroupState::Stable | GroupState::Empty | GroupState::Dead) =>
            {
                self.of(scene.node, &fact.group).had_members = fact.state == GroupState::Stable;
            }
            _ => {}
        }
    }

    fn control_request_read(&mut self, scene: &mut Scene<'_>, _: &Model, exchange: &Exchange) {
        let (group, member) = match exchange.request() {
            Some(Request::JoinGroup(join)) => (&join.group, join.member.as_ref()),
            Some(Request::SyncGroup(sync)) => (&sync.group, None),
            Some(Request::LeaveGroup(leave)) => (&leave.group, None),
            _ => return,
        };
        let group = self.of(exchange.link.server, group);
        group.changed = scene.at.time;
        if let Some(Request::JoinGroup(join)) = exchange.request()
            && join.member.is_none()
            && join.instance.is_none()
        {
            let expires = scene.at.time + join.session_timeout;
            group.unnamed.insert((exchange.link.client, exchange.sent), expires);
        }
        group
            .unnamed
            .retain(|_, expires| *expires + slack::RECOVERY > scene.at.time);
        group
            .pending
            .retain(|pending, expires| Some(pending) != member && *expires + slack::RECOVERY > scene.at.time);
    }

    fn control_response_sent(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        exchange: &Exchange,
        response: &Response,
    ) {
        let link = exchange.link;
        let Some(request) = exchange.request() else { return };
        let (server, now) = (link.server, scene.at.time);
        let mut budget = Duration::ZERO;
        let (group, decided, reason) = match (request, response) {
            (Request::OffsetCommit(commit), Response::OffsetCommit(body))
                if now > exchange.turn + slack::TIMER && body.partitions.iter().all(|(_, error)| error.is_ok()) =>
            {
                (&commit.group, exchange.turn, "the offsets were committed to its log")
            }
            (Request::JoinGroup(join), Response::JoinGroup(body)) if body.error == ErrorCode::MemberIdRequired => {
                let Rebalance { pending, unnamed, .. } = self.of(server, &join.group);
                unnamed.remove(&(link.client, exchange.sent));
                return pending.extend(body.member.clone().map(|member| (member, now + join.session_timeout)));
            }
            // Only the leader's response lists the members. An absent static member is waited for and never removed.
            (Request::JoinGroup(join), Response::JoinGroup(body))
                if !body.members.is_empty() && body.members.iter().all(|member| member.instance.is_none()) =>
            {
                let group = self.of(server, &join.group);
                // The delay is extended once more after the last member has joined.
                let delay =
                    millis(model.config.group_initial_rebalance_delay_ms) * if group.had_members { 0 } else { 2 };
                // A coordinator that is paused when the delay ends starts the extension when it resumes.
                if scene.is_excused(
                    Who::Node(server),
                    Excuses::Downtime,
                    group.changed,
                    group.changed + delay / 2,
                ) {
                    budget = delay / 2;
                }
                let decided = group
                    .pending
                    .values()
                    .chain(group.unnamed.values())
                    .copied()
                    .fold(group.changed + delay, SimTime::max);
                (
                    &join.group,
                    decided,
                    "all members had joined and no initial delay was left",
                )
            }
            (Request::SyncGroup(sync), Response::SyncGroup(body)) if body.error.is_ok() => (
                &sync.group,
                self.of(server, &sync.group).changed,
                "the leader's assignment was committed",
            ),
            _ => return,
        };
        let decided = decided.max(exchange.turn);
        let Some(due) = committed_since(scene, model, (server, group), decided) else {
            return;
        };
        let deadline = match request {
            Request::OffsetCommit(_) => Deadline::timer(server, due, Duration::ZERO),
            _ => Deadline::new(Who::Servers, Excuses::AnyFault, due, budget),
        };
        if scene.is_overdue(deadline) {
            report(scene, link, exchange.api(), due, reason);
        }
    }
}

impl CoordinatorDelays {
    fn of(&mut self, coordinator: NodeId, group: &GroupId) -> &mut Rebalance {
        self.0.entry((coordinator, group.clone())).or_default()
    }
}

/// Since when all that a coordinator had written to the group's log by the time of a decision has been committed.
fn committed_since(
    scene: &Scene<'_>,
    model: &Model,
    (server, group): (NodeId, &GroupId),
    decided: SimTime,
) -> Option<SimTime> {
    let log = model.groups.named(&group.0)?.log(model)?;
    log.led_by(server, decided, scene.nodes)?;
    let mut appended = decided + millis(model.config.group_coordinator_append_linger_ms) + slack::TIMER;
    // A coordinator that is paused while its batch lingers appends that batch when it resumes.
    if scene.is_excused(Who::Node(server), Excuses::Downtime, decided, appended)
        && let Some(next) = log.leader_appends.iter().find(|append| append.at.time > decided)
    {
        appended = appended.max(next.at.time);
    }
    match log.leader_appends.iter().rfind(|append| append.at.time <= appended) {
        Some(last) => Some(decided.max(log.committed_by(server, last.base, scene.nodes)?)),
        None => Some(decided),
    }
}
