//! Jobs: calls from a broker's group coordinators to share coordinators. A job outlives the shard that started it.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use crate::coordinator::Topics;
use crate::machine::{Context, ReplyTo};
use crate::protocol::{
    AlterShareGroupOffsetsResponse, DeleteGroupsResponse, DeleteShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponse, ErrorCode, Response, SharePartitionOffset, ShareState,
};
use crate::share_state::{CallId, CallResult, Operation, Persister};
use crate::sorted::SortedMap;
use crate::types::{GroupId, TopicName, TopicPartition};

/// Operations on the state of one group.
pub(super) struct Job {
    pub group: GroupId,
    operations: Vec<(TopicPartition, Operation)>,
    pub purpose: Purpose,
}

/// Why a job runs, which determines what happens when its operations have completed. Variants that respond carry the
/// results known so far.
pub(super) enum Purpose {
    /// Members have subscribed to partitions without state.
    Subscribe,
    AlterOffsets(ReplyTo, Vec<(TopicPartition, ErrorCode)>),
    DeleteOffsets(ReplyTo, Vec<(TopicName, ErrorCode)>),
    DeleteGroup(ReplyTo),
    /// The first step of describing offsets, which reads the stored state.
    Summarize(ReplyTo, Vec<TopicPartition>),
    /// The second step, which reads the end offsets.
    MeasureLag(ReplyTo, Vec<(TopicPartition, ShareState)>),
}

pub(super) type Outcomes = SortedMap<TopicPartition, Result<CallResult, ErrorCode>>;

impl Job {
    pub fn new(group: &GroupId, operations: Vec<(TopicPartition, Operation)>, purpose: Purpose) -> Job {
        Job {
            group: group.clone(),
            operations,
            purpose,
        }
    }

    pub fn describe(reply_to: ReplyTo, group: &GroupId, partitions: impl IntoIterator<Item = TopicPartition>) -> Job {
        Job::new(
            group,
            Vec::new(),
            Purpose::Summarize(reply_to, partitions.into_iter().collect()),
        )
    }

    /// Responds with `error`, if anybody waits for the job.
    pub fn fail(&self, ctx: &mut Context<'_>, error: ErrorCode) {
        let (reply_to, response): (_, Response) = match self.purpose {
            Purpose::Subscribe => return,
            Purpose::AlterOffsets(to, _) => (
                to,
                AlterShareGroupOffsetsResponse {
                    error,
                    partitions: Vec::new(),
                }
                .into(),
            ),
            Purpose::DeleteOffsets(to, _) => (
                to,
                DeleteShareGroupOffsetsResponse {
                    error,
                    topics: Vec::new(),
                }
                .into(),
            ),
            Purpose::DeleteGroup(to) => (to, DeleteGroupsResponse { error }.into()),
            Purpose::Summarize(to, _) | Purpose::MeasureLag(to, _) => (
                to,
                DescribeShareGroupOffsetsResponse {
                    error,
                    partitions: Vec::new(),
                }
                .into(),
            ),
        };
        ctx.out.respond(reply_to, response);
    }

    fn start(&mut self, persister: &mut Persister, topics: &dyn Topics) -> SortedMap<CallId, TopicPartition> {
        let group = &self.group;
        let mut calls = SortedMap::new();
        match &self.purpose {
            Purpose::Summarize(_, partitions) => {
                for partition in partitions
                    .iter()
                    .filter(|partition| topics.name(partition.topic).is_some())
                {
                    calls.insert(persister.call(group, *partition, Operation::Summarize), *partition);
                }
            }
            Purpose::MeasureLag(_, states) => {
                for (partition, _) in states.iter().filter(|(_, state)| finished_records(state).is_some()) {
                    calls.insert(persister.end_offset(group, *partition), *partition);
                }
            }
            _ => {
                for (partition, operation) in self.operations.drain(..) {
                    calls.insert(persister.call(group, partition, operation), partition);
                }
            }
        }
        calls
    }
}

#[derive(Default)]
pub(super) struct Jobs {
    ready: VecDeque<Job>,
    /// Keyed by the id of the job's first call. The calls of one job have consecutive ids.
    running: BTreeMap<CallId, Running>,
}

struct Running {
    job: Job,
    calls: SortedMap<CallId, TopicPartition>,
    outcomes: Outcomes,
}

impl Jobs {
    pub fn push(&mut self, job: Job) {
        self.ready.push_back(job);
    }

    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Starts the jobs that are ready, and returns the next one whose calls have all ended.
    pub fn next_done(&mut self, persister: &mut Persister, topics: &dyn Topics) -> Option<(Job, Outcomes)> {
        while let Some(mut job) = self.ready.pop_front() {
            let calls = job.start(persister, topics);
            let outcomes = Outcomes::new();
            match calls.first_key_value() {
                Some((&first, _)) => self.running.insert(first, Running { job, calls, outcomes }),
                None => return Some((job, outcomes)),
            };
        }
        while let Some((call, outcome)) = persister.next_for_groups() {
            let (&first, running) = self
                .running
                .range_mut(..=call)
                .next_back()
                .expect("a job made the call");
            let partition = running.calls.remove(&call).expect("a call ends once");
            running.outcomes.insert(partition, outcome);
            if running.calls.is_empty() {
                return self.running.remove(&first).map(|done| (done.job, done.outcomes));
            }
        }
        None
    }
}

/// The stored state of each partition. Kafka treats state that it could not read as absent.
pub(super) fn summaries(partitions: &[TopicPartition], outcomes: &Outcomes) -> Vec<(TopicPartition, ShareState)> {
    let state = |partition| match outcomes.get(partition) {
        Some(Ok(CallResult::State(state))) => state.clone(),
        _ => ShareState::default(),
    };
    partitions
        .iter()
        .map(|partition| (*partition, state(partition)))
        .collect()
}

pub(super) fn with_lag(
    states: &[(TopicPartition, ShareState)],
    end_offsets: &Outcomes,
) -> DescribeShareGroupOffsetsResponse {
    let partitions = states.iter().map(|(partition, state)| {
        let (error, end) = match end_offsets.get(partition) {
            Some(Ok(CallResult::EndOffset(end))) => (ErrorCode::None, Some(end.0)),
            Some(Err(error)) => (*error, None),
            _ => (ErrorCode::None, None),
        };
        SharePartitionOffset {
            partition: *partition,
            error,
            start_offset: state.start_offset,
            leader_epoch: state.leader_epoch,
            lag: end
                .zip(finished_records(state))
                .map(|(end, finished)| end.saturating_sub(finished)),
        }
    });
    DescribeShareGroupOffsetsResponse {
        error: ErrorCode::None,
        partitions: partitions.collect(),
    }
}

/// The number of finished records in a partition: the start offset plus the completed deliveries above it. `None` if
/// either is unknown.
fn finished_records(state: &ShareState) -> Option<i64> {
    Some(state.start_offset?.plus(state.delivery_complete_count?.into()).0)
}
