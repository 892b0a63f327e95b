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

/// Kafka has no settings for these three.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_ATTEMPTS: u32 = 5;
const BACKOFF: Backoff = Backoff::of_millis(1_000, 30_000);

/// Names a call. Later calls have higher ids.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct CallId(u64);

/// What a successful call returns.
pub(crate) enum Found {
    Nothing,
    State(ShareState),
    EndOffset(Offset),
}

/// Takes calls about one share partition each, finds their coordinators, and sends them in batches.
///
/// [`Persister::drive`] sends what was called. Every call ends exactly once, at a response or a lost connection, and its
/// caller then polls the outcome. A call that is retried may be overtaken by later ones.
pub(crate) struct Persister {
    broker: NodeId,
    next_id: CallId,
    /// Calls that have no destination yet.
    unrouted: Vec<Call>,
    /// Calls that wait for the request in flight to their destination. Invariant: no queue is empty.
    queues: SortedMap<NodeId, VecDeque<Call>>,
    sender: Sender<Vec<Call>>,
    retries: BTreeMap<(Instant, CallId), Call>,
    for_leader: VecDeque<(CallId, Result<Found, ErrorCode>)>,
    for_groups: VecDeque<(CallId, Result<Found, ErrorCode>)>,
}

struct Call {
    id: CallId,
    group: GroupId,
    partition: TopicPartition,
    /// The request for this partition alone.
    request: Request,
    /// A FindCoordinator is sent in place of the request.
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

    /// Asks the partition's leader for its high watermark, from which a group's lag follows.
    pub fn end_offset(&mut self, group: &GroupId, partition: TopicPartition) -> CallId {
        let request = ListOffsetsRequest {
            isolation: IsolationLevel::ReadUncommitted,
            partitions: [(partition, None, OffsetSpec::Latest)].into(),
        };
        self.begin(group, partition, request.into())
    }

    /// The next outcome of a read or a write. A write returns the default state.
    pub fn next_for_leader(&mut self) -> Option<(CallId, Result<ShareState, ErrorCode>)> {
        let (id, outcome) = self.for_leader.pop_front()?;
        Some((id, outcome.map(Found::into_state)))
    }

    /// The next outcome of any other call.
    pub fn next_for_groups(&mut self) -> Option<(CallId, Result<Found, ErrorCode>)> {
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

    /// Sends what can be sent.
    pub fn drive(&mut self, ctx: &mut Context<'_>, image: &ClusterImage) {
        while let Some(due) = self.retries.first_entry().filter(|retry| retry.key().0 <= ctx.now) {
            self.unrouted.push(due.remove());
        }
        for mut call in self.unrouted.drain(..) {
            let known = if matches!(call.request, Request::ListOffsets(_)) {
                // Without a leader, this broker's own response has the error.
                Some(leader(image, call.partition).unwrap_or(self.broker))
            } else {
                coordinator(image, &call.lookup())
            };
            // A FindCoordinator also has the state topic created.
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

    fn end_attempt(&mut self, ctx: &mut Context<'_>, mut call: Call, outcome: Result<Found, ErrorCode>) {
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

impl Found {
    /// The state that was read, or else the default.
    pub fn into_state(self) -> ShareState {
        match self {
            Found::State(state) => state,
            Found::Nothing | Found::EndOffset(_) => ShareState::default(),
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

/// Takes the first call of a queue, and all others of its API and group.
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

/// Adds the partitions of `other` to `request`, if both are of the same API of the share coordinator.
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

/// The outcome of the call that had this index in its request.
fn outcome_in(response: &Response, index: usize) -> Option<Result<Found, ErrorCode>> {
    let checked = |error: ErrorCode| if error.is_ok() { Ok(Found::Nothing) } else { Err(error) };
    Some(match response {
        Response::FindCoordinator(body) if !body.error.is_ok() => Err(body.error),
        Response::InitializeShareGroupState(body) => checked(body.partitions.get(index)?.1),
        Response::WriteShareGroupState(body) => checked(body.partitions.get(index)?.1),
        Response::DeleteShareGroupState(body) => checked(body.partitions.get(index)?.1),
        Response::ReadShareGroupState(body) => body.partitions.get(index)?.1.clone().map(Found::State),
        Response::ReadShareGroupStateSummary(body) => body.partitions.get(index)?.1.clone().map(Found::State),
        Response::ListOffsets(body) => {
            let listed = body.partitions.get(index)?;
            checked(listed.error).map(|nothing| listed.offset.map_or(nothing, Found::EndOffset))
        }
        _ => return None,
    })
}
