//! A broker's client of the share coordinators (Kafka's `PersisterStateManager`).

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use super::operation::Operation;
use crate::backoff::Backoff;
use crate::config::IsolationLevel;
use crate::controller::image::ClusterImage;
use crate::coordinator::{Sender, partition_for};
use crate::machine::{Channel, Context, Instant, RequestId, earliest};
use crate::protocol::{
    ErrorCode, FindCoordinatorRequest, ListOffsetsRequest, OffsetSpec, Request, Response, ShareState,
};
use crate::sorted::SortedMap;
use crate::types::{GroupId, LeaderEpoch, NodeId, Offset, TopicName, TopicPartition};

/// The timeout, attempt limit and backoff are fixed, as in Kafka.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_ATTEMPTS: u32 = 5;
const BACKOFF: Backoff = Backoff::from_millis(1_000, 30_000);

/// Identifies a call. Later calls have higher ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct CallId(u64);

/// The result of a successful call.
pub(crate) enum CallResult {
    Nothing,
    State(ShareState),
    EndOffset(Offset),
}

/// Accepts calls for one share partition each, finds their coordinators, and sends them in batches.
///
/// [`Persister::drive`] sends the queued calls. Every call ends exactly once, on a response or a lost connection, and
/// the caller then polls for the outcome. Later calls may overtake a call that is retried.
pub(crate) struct Persister {
    broker: NodeId,
    next_id: CallId,
    /// Calls that have no destination yet.
    unrouted: Vec<Call>,
    /// The calls that wait until their destination has no request in flight. Invariant: no queue is empty.
    queues: SortedMap<NodeId, VecDeque<Call>>,
    sender: Sender<Vec<Call>>,
    retries: BTreeMap<(Instant, CallId), Call>,
    for_leader: VecDeque<(CallId, Result<CallResult, ErrorCode>)>,
    for_groups: VecDeque<(CallId, Result<CallResult, ErrorCode>)>,
}

struct Call {
    id: CallId,
    group: GroupId,
    partition: TopicPartition,
    /// The request, containing only this partition.
    request: Request,
    /// Whether this attempt sends FindCoordinator instead of `request`.
    is_looking_up: bool,
    failed_lookups: u32,
    failed_requests: u32,
}

impl Persister {
    pub fn new(broker: NodeId) -> Persister {
        Persister {
            broker,
            next_id: CallId(0),
            unrouted: Vec::new(),
            queues: SortedMap::new(),
            sender: Sender::new(Channel::ShareState, REQUEST_TIMEOUT),
            retries: BTreeMap::new(),
            for_leader: VecDeque::new(),
            for_groups: VecDeque::new(),
        }
    }

    pub fn read(&mut self, group: &GroupId, partition: TopicPartition, leader_epoch: LeaderEpoch) -> CallId {
        self.call(group, partition, Operation::Read(leader_epoch))
    }

    pub fn write(&mut self, group: &GroupId, partition: TopicPartition, change: ShareState) -> CallId {
        self.call(group, partition, Operation::Write(change))
    }

    pub fn call(&mut self, group: &GroupId, partition: TopicPartition, operation: Operation) -> CallId {
        self.begin(group, partition, operation.into_request(group.clone(), partition))
    }

    /// Requests the partition's high watermark from its leader, to compute a group's lag.
    pub fn end_offset(&mut self, group: &GroupId, partition: TopicPartition) -> CallId {
        let request = ListOffsetsRequest {
            isolation: IsolationLevel::ReadUncommitted,
            partitions: [(partition, None, OffsetSpec::Latest)].into(),
        };
        self.begin(group, partition, request.into())
    }

    /// The next outcome of a read or a write, for the share partition leader. A write returns the default state.
    pub fn next_for_leader(&mut self) -> Option<(CallId, Result<ShareState, ErrorCode>)> {
        let (id, outcome) = self.for_leader.pop_front()?;
        Some((id, outcome.map(CallResult::into_state)))
    }

    /// The next outcome of a call other than a read or a write, for the group coordinator.
    pub fn next_for_groups(&mut self) -> Option<(CallId, Result<CallResult, ErrorCode>)> {
        self.for_groups.pop_front()
    }

    fn begin(&mut self, group: &GroupId, partition: TopicPartition, request: Request) -> CallId {
        let id = self.next_id;
        self.next_id.0 += 1;
        self.unrouted.push(Call {
            id,
            group: group.clone(),
            partition,
            request,
            is_looking_up: false,
            failed_lookups: 0,
            failed_requests: 0,
        });
        id
    }

    /// Routes the new calls and due retries, and sends a batch to each destination with no request in flight.
    pub fn drive(&mut self, ctx: &mut Context<'_>, image: &ClusterImage) {
        while let Some(due) = self.retries.first_entry().filter(|retry| retry.key().0 <= ctx.now) {
            self.unrouted.push(due.remove());
        }
        for mut call in self.unrouted.drain(..) {
            let known = if matches!(call.request, Request::ListOffsets(_)) {
                // If the partition has no leader, ask this broker, which responds with the appropriate error.
                Some(leader(image, call.partition).unwrap_or(self.broker))
            } else {
                coordinator(image, &call.lookup())
            };
            // FindCoordinator also triggers the creation of the state topic.
            call.is_looking_up = known.is_none();
            let destination = known.or_else(|| random_broker(ctx, image)).unwrap_or(self.broker);
            self.queues.entry(destination).or_default().push_back(call);
        }
        self.queues.retain(|destination, queue| {
            if self.sender.is_free(*destination) {
                let (request, calls) = next_batch(queue);
                self.sender.send(ctx, *destination, request, calls);
            }
            !queue.is_empty()
        });
    }

    pub fn on_response(&mut self, ctx: &mut Context<'_>, from: NodeId, id: RequestId, response: &Response) {
        let calls = self.sender.on_response(from, id).unwrap_or_default();
        for (index, mut call) in calls.into_iter().enumerate() {
            if let Response::FindCoordinator(body) = response
                && let Some((coordinator, _)) = body.coordinator
            {
                call.is_looking_up = false;
                call.failed_lookups = 0;
                self.queues.entry(coordinator).or_default().push_back(call);
            } else {
                let outcome = outcome_in(response, index).unwrap_or(Err(ErrorCode::UnknownServerError));
                self.end_attempt(ctx, call, outcome);
            }
        }
    }

    pub fn on_disconnected(&mut self, ctx: &mut Context<'_>, peer: NodeId) {
        for call in self.sender.on_disconnected(peer).unwrap_or_default() {
            self.end_attempt(ctx, call, Err(ErrorCode::NetworkException));
        }
    }

    pub fn on_wake(&self, ctx: &mut Context<'_>) {
        self.sender.on_wake(ctx);
    }

    pub fn deadline(&self) -> Option<Instant> {
        earliest([self.sender.deadline(), self.retries.keys().next().map(|(at, _)| *at)])
    }

    fn end_attempt(&mut self, ctx: &mut Context<'_>, mut call: Call, outcome: Result<CallResult, ErrorCode>) {
        if outcome.as_ref().is_err_and(|error| is_retried(*error)) {
            let failures = if call.is_looking_up {
                &mut call.failed_lookups
            } else {
                &mut call.failed_requests
            };
            *failures += 1;
            if *failures < MAX_ATTEMPTS {
                let at = ctx.now + BACKOFF.after(*failures, ctx.rng);
                self.retries.insert((at, call.id), call);
                return;
            }
        }
        let outcomes = match call.request {
            Request::ReadShareGroupState(_) | Request::WriteShareGroupState(_) => &mut self.for_leader,
            _ => &mut self.for_groups,
        };
        outcomes.push_back((call.id, outcome));
    }
}

impl CallResult {
    /// The state that was read, or the default state if the call read none.
    pub fn into_state(self) -> ShareState {
        match self {
            CallResult::State(state) => state,
            CallResult::Nothing | CallResult::EndOffset(_) => ShareState::default(),
        }
    }
}

impl Call {
    fn lookup(&self) -> FindCoordinatorRequest {
        FindCoordinatorRequest::of_share_partition(&self.group, self.partition)
    }
}

fn is_retried(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::NotCoordinator
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::NetworkException
    )
}

fn leader(image: &ClusterImage, partition: TopicPartition) -> Option<NodeId> {
    image.partition(partition)?.leader
}

fn coordinator(image: &ClusterImage, lookup: &FindCoordinatorRequest) -> Option<NodeId> {
    let topic = *image.topic_ids.get(&TopicName::from(TopicName::SHARE_GROUP_STATE))?;
    let count = image.topics.get(&topic)?.partitions.len() as u32;
    let partition = (count > 0).then(|| partition_for(&lookup.group.0, count))?;
    leader(image, TopicPartition { topic, partition })
}

fn random_broker(ctx: &mut Context<'_>, image: &ClusterImage) -> Option<NodeId> {
    let mut live = image.brokers.iter().filter(|(_, broker)| !broker.fenced);
    let index = ctx.rng.below(live.clone().count().max(1) as u64);
    live.nth(index as usize).map(|(id, _)| *id)
}

/// Builds the next request from the first call in a queue, and all other calls with the same API and group.
fn next_batch(queue: &mut VecDeque<Call>) -> (Request, Vec<Call>) {
    let first = queue.pop_front().expect("no queue is empty");
    if first.is_looking_up {
        return (first.lookup().into(), [first].into());
    }
    let mut request = first.request.clone();
    let mut calls = Vec::from([first]);
    for call in core::mem::take(queue) {
        if !call.is_looking_up && call.group == calls[0].group && extend(&mut request, &call.request) {
            calls.push(call);
        } else {
            queue.push_back(call);
        }
    }
    (request, calls)
}

/// Adds the partitions of `other` to `request`. Returns false unless both are of the same share coordinator API.
fn extend(request: &mut Request, other: &Request) -> bool {
    macro_rules! extend {
        ($($api:ident),*) => {
            match (request, other) {
                $((Request::$api(body), Request::$api(other)) => body.partitions.extend_from_slice(&other.partitions),)*
                _ => return false,
            }
        };
    }
    extend!(
        InitializeShareGroupState,
        ReadShareGroupState,
        WriteShareGroupState,
        DeleteShareGroupState,
        ReadShareGroupStateSummary
    );
    true
}

/// The outcome of the call at position `index` in the request that `response` belongs to.
fn outcome_in(response: &Response, index: usize) -> Option<Result<CallResult, ErrorCode>> {
    let checked = |error: ErrorCode| {
        if error.is_ok() {
            Ok(CallResult::Nothing)
        } else {
            Err(error)
        }
    };
    Some(match response {
        Response::FindCoordinator(body) if !body.error.is_ok() => Err(body.error),
        Response::InitializeShareGroupState(body) => checked(body.partitions.get(index)?.1),
        Response::WriteShareGroupState(body) => checked(body.partitions.get(index)?.1),
        Response::DeleteShareGroupState(body) => checked(body.partitions.get(index)?.1),
        Response::ReadShareGroupState(body) => body.partitions.get(index)?.1.clone().map(CallResult::State),
        Response::ReadShareGroupStateSummary(body) => body.partitions.get(index)?.1.clone().map(CallResult::State),
        Response::ListOffsets(body) => {
            let listed = body.partitions.get(index)?;
            checked(listed.error).map(|nothing| listed.offset.map_or(nothing, CallResult::EndOffset))
        }
        _ => return None,
    })
}
