//! The admin client: creates a scenario's topics, reconfigures and reassigns them, and deletes them or their records.

use std::collections::VecDeque;
use std::time::Duration;

use broker_core::config::{ConfigChange, QuotaEntity, QuotaKind};
use broker_core::machine::{Channel, Context, Input, Instant, Machine, Now, Outbox, Output, RequestId};
use broker_core::protocol::{
    AlterClientQuotasRequest, ConfigResource, CreateAclsRequest, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteAclsRequest, DeleteRecordsRequest, DeleteTopicsRequest, ErrorCode, ListPartitionReassignmentsRequest,
    MetadataRequest, NewTopic, Request, Response, TopicReference, UnregisterBrokerRequest,
};
use broker_core::random::Random;
use broker_core::sorted::SortedMap;
use broker_core::types::acl::{Acl, AclFilter};
use broker_core::types::{Endpoint, Listener, NodeId, Offset, TopicId, TopicName, TopicPartition};
use sim_scenario::faults::{Procedure, Scope};
use sim_scenario::scenario::{ClientQuota, GroupSettings};

use super::commands::{self, Command, Outcome, Tool};
use super::moves::{self, Cleanup, Move};
use crate::address;

/// How long to wait for a response.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after an attempt that did not create everything.
const BACKOFF: Duration = Duration::from_millis(100);
/// How often to check whether the reassignments have completed.
const VERIFY_INTERVAL: Duration = Duration::from_millis(500);

/// How long to wait for the remaining brokers once the first is unfenced. A fault may keep some of them down.
const STRAGGLER_WAIT: Duration = Duration::from_secs(1);

/// A state machine that sends admin requests to each broker in turn until they succeed.
pub(crate) struct Admin {
    cluster: ClusterState,
    missing: Vec<NewTopic>,
    /// The requests for the scenario's settings, such as quotas, that are not applied yet. They are sent before the
    /// topics are created, and so before the load starts.
    missing_settings: Vec<Request>,
    /// The quotas that result from all operations queued so far.
    quotas: SortedMap<QuotaEntity, SortedMap<QuotaKind, Option<u64>>>,
    /// All requested config changes, oldest first, except those of deleted topics.
    configs: Vec<(ConfigKey, ConfigChange)>,
    /// For each ACL that was ever revoked, the number of faults that currently revoke it.
    revocations: SortedMap<Acl, u32>,
    /// The scenario's topics, with their current partition counts.
    topics: Vec<NewTopic>,
    /// The queued operations, which run one at a time.
    operations: VecDeque<Operation>,
    /// The operator's commands, which run concurrently with the queued operations.
    commands: Vec<Command>,
    /// The cleanup to run once no operation is queued and no reassignment is in progress.
    cleanup: Cleanup,
    /// The topics that are deleted or queued for deletion.
    deleted: Vec<TopicId>,
    brokers: Vec<NodeId>,
    /// The round-robin counter that selects the next broker.
    next_broker: usize,
    in_flight: Option<(RequestId, NodeId)>,
    /// When to send the next request or retry.
    deadline: Option<Instant>,
    random: Random,
    out: Outbox,
}

type ConfigKey = (ConfigResource, TopicName, String);

/// How much of the cluster has started. This matters because a new topic's leaders are spread only over unfenced
/// brokers.
#[derive(Clone, Copy, PartialEq)]
enum ClusterState {
    Empty,
    PartialSince(Instant),
    Ready,
}

/// An admin operation, which is retried until any of its attempts succeeds.
enum Operation {
    /// Increases a topic's partition count to this number.
    Grow(TopicName, u32),
    /// Deletes the records before these offsets. Retried on each broker in turn, until it reaches every partition's
    /// leader.
    DeleteRecords(Vec<(TopicPartition, Option<Offset>)>),
    /// Deletes a topic by id, so that a late attempt cannot hit a recreated topic of the same name.
    Delete(TopicId),
    /// Recreates a deleted topic.
    Create(TopicName),
    /// Changes the configs of a topic or a broker.
    Configure(ConfigResource, TopicName, Vec<(String, ConfigChange)>),
    /// Changes client quotas.
    Quota(AlterClientQuotasRequest),
    /// Any other request, resent until the controller has accepted or rejected it.
    Send(Request),
}

impl Admin {
    /// Creates an admin client that sends its first request when it is first woken.
    pub(crate) fn new(topics: Vec<NewTopic>, bootstrap: Vec<(NodeId, Endpoint)>, random: Random) -> Admin {
        let mut out = Outbox::default();
        for (broker, endpoint) in &bootstrap {
            out.learn(*broker, Listener::Broker, *endpoint);
        }
        Admin {
            cluster: ClusterState::Empty,
            missing: topics.clone(),
            missing_settings: Vec::new(),
            quotas: SortedMap::new(),
            configs: Vec::new(),
            revocations: SortedMap::new(),
            topics,
            operations: VecDeque::new(),
            commands: Vec::new(),
            cleanup: Cleanup::default(),
            deleted: Vec::new(),
            brokers: bootstrap.into_iter().map(|(broker, _)| broker).collect(),
            next_broker: 0,
            in_flight: None,
            deadline: Some(Instant(0)),
            random,
            out,
        }
    }

    /// Also sets these quotas.
    pub(crate) fn with_quotas(mut self, quotas: &[ClientQuota]) -> Admin {
        let request = |quota: &ClientQuota| AlterClientQuotasRequest {
            entity: Box::new(quota.entity()),
            changes: QuotaKind::ALL.map(|kind| (kind, quota.rates().get(kind))).into(),
            validate_only: false,
        };
        self.missing_settings
            .extend(quotas.iter().map(request).map(Request::from));
        self
    }

    /// Also sets these group configs.
    pub(crate) fn with_groups(mut self, groups: &[GroupSettings]) -> Admin {
        for group in groups {
            let request = moves::configure(ConfigResource::Group, group.name.as_str().into(), group.changes());
            self.missing_settings.push(request);
        }
        self
    }

    /// Also creates these ACLs.
    pub(crate) fn with_acls(mut self, acls: &[Acl]) -> Admin {
        if !acls.is_empty() {
            self.missing_settings
                .push(CreateAclsRequest { acls: acls.to_vec() }.into());
        }
        self
    }

    /// Whether all the initial topics and settings exist.
    pub(crate) fn is_done(&self) -> bool {
        self.missing.is_empty() && self.missing_settings.is_empty()
    }

    /// Whether a topic deletion or recreation, an ACL restoration or a command is still pending.
    pub(crate) fn is_restoring(&self) -> bool {
        let mut operations = self.operations.iter();
        !self.commands.is_empty()
            || operations.any(|operation| {
                matches!(
                    operation,
                    Operation::Delete(_) | Operation::Create(_) | Operation::Send(Request::CreateAcls(_))
                )
            })
    }

    /// Starts a command for the fault with this number.
    pub(crate) fn run(&mut self, now: Now, fault: usize, scope: Scope, tool: Box<dyn Tool>) {
        self.commands.push(Command::new(now.monotonic, fault, scope, tool));
    }

    /// Removes a command that has ended. Returns the number of its fault, and its outcome.
    pub(crate) fn take_outcome(&mut self) -> Option<(usize, Outcome)> {
        let index = self.commands.iter().position(|command| command.outcome.is_some())?;
        let command = self.commands.remove(index);
        Some((command.fault, command.outcome?))
    }

    /// Increases a topic's partition count, once all the initial topics exist.
    pub(crate) fn create_partitions(&mut self, now: Now, topic: TopicName, count: u32) {
        if let Some(known) = self.topics.iter_mut().find(|known| known.name == topic) {
            known.partitions = known.partitions.max(count);
        }
        self.enqueue(now, Operation::Grow(topic, count));
    }

    /// Deletes each partition's records before the given offset, or with `None` up to the high watermark.
    pub(crate) fn delete_records(&mut self, now: Now, mut records: Vec<(TopicPartition, Option<Offset>)>) {
        records.retain(|(partition, _)| !self.deleted.contains(&partition.topic));
        self.enqueue(now, Operation::DeleteRecords(records));
    }

    /// Changes settings of a topic.
    pub(crate) fn alter_config(&mut self, now: Now, topic: TopicName, changes: Vec<(String, ConfigChange)>) {
        self.configure(now, ConfigResource::Topic, topic, changes);
    }

    /// Changes dynamic configs of a broker, or the cluster default.
    pub(crate) fn alter_broker_config(
        &mut self,
        now: Now,
        broker: Option<NodeId>,
        changes: Vec<(String, ConfigChange)>,
    ) {
        self.configure(now, ConfigResource::Broker(broker), "".into(), changes);
    }

    fn configure(&mut self, now: Now, resource: ConfigResource, name: TopicName, changes: Vec<(String, ConfigChange)>) {
        for (key, change) in changes.clone() {
            self.configs.push(((resource, name.clone(), key), change));
        }
        self.enqueue(now, Operation::Configure(resource, name, changes));
    }

    /// Resends the latest change of each config that was changed more than once, unless that change is still queued.
    fn restore_configs(&mut self, now: Now) {
        for index in 0..self.configs.len() {
            let (key, change) = self.configs[index].clone();
            let is_in = |changes: &[(ConfigKey, ConfigChange)]| changes.iter().any(|(other, _)| *other == key);
            if is_in(&self.configs[..index]) && !is_in(&self.configs[index + 1..]) {
                let (resource, name, key) = key;
                let changes = vec![(key, change)];
                let is_waiting = self.operations.iter().skip(1).any(|operation| match operation {
                    Operation::Configure(kind, topic, waiting) => {
                        (kind, topic, waiting) == (&resource, &name, &changes)
                    }
                    _ => false,
                });
                if !is_waiting {
                    self.enqueue(now, Operation::Configure(resource, name, changes));
                }
            }
        }
    }

    /// Sets or removes client quotas.
    pub(crate) fn alter_quota(&mut self, now: Now, entity: QuotaEntity, changes: Vec<(QuotaKind, Option<u64>)>) {
        self.quotas
            .entry(entity.clone())
            .or_default()
            .extend(changes.iter().copied());
        let request = AlterClientQuotasRequest {
            entity: Box::new(entity),
            changes,
            validate_only: false,
        };
        self.enqueue(now, Operation::Quota(request));
    }

    /// Counts a fault that revokes these ACLs as begun or ended, and updates them in the cluster.
    pub(crate) fn set_acls_revoked(&mut self, now: Now, acls: Vec<Acl>, begins: bool) {
        for acl in &acls {
            let faults = self.revocations.entry(acl.clone()).or_default();
            *faults = if begins { *faults + 1 } else { *faults - 1 };
        }
        self.update_acls(now, acls);
    }

    /// Deletes each of `acls` that a fault currently revokes, and creates the others.
    fn update_acls(&mut self, now: Now, acls: Vec<Acl>) {
        let (revoked, acls): (Vec<Acl>, Vec<Acl>) = acls.into_iter().partition(|acl| self.revocations[acl] > 0);
        if !revoked.is_empty() {
            let filters = revoked.into_iter().map(AclFilter::from).collect();
            self.send(now, [DeleteAclsRequest { filters }.into()]);
        }
        if !acls.is_empty() {
            self.send(now, [CreateAclsRequest { acls }.into()]);
        }
    }

    pub(crate) fn delete_topic(&mut self, now: Now, topic: TopicId) {
        self.deleted.push(topic);
        self.enqueue(now, Operation::Delete(topic));
    }

    /// Recreates a deleted topic with its original configs.
    pub(crate) fn recreate_topic(&mut self, now: Now, topic: TopicName) {
        self.configs.retain(|((_, name, _), _)| *name != topic);
        self.enqueue(now, Operation::Create(topic));
    }

    /// Adds a broker that has joined the cluster, since all the original brokers may eventually leave.
    pub(crate) fn add_broker(&mut self, broker: NodeId) {
        for (broker, endpoint) in address::bootstrap([broker]) {
            self.out.learn(broker, Listener::Broker, endpoint);
            self.brokers.push(broker);
        }
    }

    /// Unregisters a broker that has left.
    pub(crate) fn unregister(&mut self, now: Now, broker: NodeId) {
        self.brokers.retain(|known| *known != broker);
        self.send(now, [UnregisterBrokerRequest { broker }.into()]);
    }

    /// Starts reassignments, and cleans up once they have all completed.
    pub(crate) fn reassign(&mut self, now: Now, moves: &[Move], procedure: Procedure) {
        let requests = self.cleanup.execute(moves, procedure);
        self.send(now, requests);
    }

    /// Removes the throttles of the reassignments in progress, so that they can complete.
    pub(crate) fn lift_throttles(&mut self, now: Now) {
        let requests = self.cleanup.lift_throttles();
        self.send(now, requests);
    }

    pub(crate) fn cancel_reassignments(&mut self, now: Now, partitions: Vec<TopicPartition>) {
        self.send(now, moves::alter(partitions.into_iter().map(|id| (id, None)).collect()));
    }

    /// Whether an operation that creates or moves partitions is pending.
    pub(crate) fn is_placing_replicas(&self) -> bool {
        let places_replicas = |operation: &Operation| {
            matches!(
                operation,
                Operation::Grow(..) | Operation::Create(_) | Operation::Send(Request::AlterPartitionReassignments(_))
            )
        };
        !self.is_done() || self.operations.iter().any(places_replicas)
    }

    fn send(&mut self, now: Now, requests: impl IntoIterator<Item = Request>) {
        for request in requests {
            self.enqueue(now, Operation::Send(request));
        }
    }

    fn enqueue(&mut self, now: Now, operation: Operation) {
        self.operations.push_back(operation);
        if self.in_flight.is_none() {
            self.send_next(now);
        }
    }

    fn send_next(&mut self, now: Now) {
        let body: Request = match self.operations.front().filter(|_| self.is_done()) {
            Some(Operation::Grow(topic, count)) => Request::from(CreatePartitionsRequest {
                topic: topic.clone(),
                count: *count,
                assignments: Vec::new(),
                validate_only: false,
            }),
            Some(Operation::DeleteRecords(records)) => DeleteRecordsRequest {
                partitions: records.clone(),
                timeout: TIMEOUT / 2,
            }
            .into(),
            Some(Operation::Delete(id)) => DeleteTopicsRequest {
                topics: [TopicReference::Id(*id)].into(),
            }
            .into(),
            Some(Operation::Quota(request)) => request.clone().into(),
            Some(Operation::Configure(resource, topic, changes)) => {
                moves::configure(*resource, topic.clone(), changes.clone())
            }
            Some(Operation::Create(name)) => {
                let named = self.topics.iter().filter(|topic| topic.name == *name);
                // Drop the explicit assignments: the topic may have grown, and its original brokers may have left.
                let unplaced = |topic: &NewTopic| NewTopic {
                    assignments: Vec::new(),
                    ..topic.clone()
                };
                create_topics(named.map(unplaced).collect())
            }
            Some(Operation::Send(request)) => request.clone(),
            None if self.is_done() => ListPartitionReassignmentsRequest { partitions: None }.into(),
            None if self.cluster != ClusterState::Ready => MetadataRequest {
                topics: Some(Vec::new()),
                allow_auto_topic_creation: false,
            }
            .into(),
            None if !self.missing_settings.is_empty() => self.missing_settings[0].clone(),
            None => create_topics(self.missing.clone()),
        };
        let broker = self.brokers[self.next_broker % self.brokers.len()];
        self.next_broker += 1;
        let mut cx = Context::new(now, &mut self.random, &mut self.out);
        self.in_flight = Some((cx.request(Channel::Client, broker, body), broker));
        self.deadline = Some(now.monotonic + TIMEOUT);
    }

    /// Handles the response to the request in flight.
    fn on_response(&mut self, now: Now, response: Response) {
        match response {
            Response::ListPartitionReassignments(body) => {
                // Do not clean up if an operation was queued meanwhile, because it may start another reassignment.
                if body.error.is_ok() && body.partitions.is_empty() && self.operations.is_empty() {
                    self.operations
                        .extend(self.cleanup.finish().into_iter().map(Operation::Send));
                }
                self.pause(now.monotonic);
                if self.operations.is_empty() {
                    self.deadline = Some(now.monotonic + VERIFY_INTERVAL);
                }
            }
            body if self.is_done() && matches!(self.operations.front(), Some(Operation::Send(_))) => {
                let is_undecided =
                    |error: &ErrorCode| matches!(error, ErrorCode::RequestTimedOut | ErrorCode::NotController);
                if !body.errors().iter().any(is_undecided) {
                    self.operations.pop_front();
                }
                self.pause(now.monotonic);
                // A reassignment takes several requests, so send the next one without a back-off.
                if !self.operations.is_empty() && body.errors().is_empty() {
                    self.send_next(now);
                }
            }
            Response::Metadata(body) => self.on_brokers(now, body.brokers.len()),
            body if !self.missing_settings.is_empty() => {
                if !body.errors().into_iter().any(ErrorCode::is_retriable) {
                    self.missing_settings.remove(0);
                }
                self.pause(now.monotonic);
            }
            Response::CreateTopics(body) => {
                let is_queued = self.is_done();
                for (name, error, _) in body.topics {
                    if error.is_ok() || error == ErrorCode::TopicAlreadyExists {
                        self.missing.retain(|topic| topic.name != name);
                        if is_queued {
                            self.operations.pop_front();
                        }
                    }
                }
                self.pause(now.monotonic);
            }
            Response::CreatePartitions(body) => {
                // INVALID_PARTITIONS means that an earlier attempt succeeded, but its response was lost. A deleted
                // topic gets the new partitions when it is recreated.
                let is_deleted = body.error == ErrorCode::UnknownTopicOrPartition;
                if body.error.is_ok() || body.error == ErrorCode::InvalidPartitions || is_deleted {
                    self.operations.pop_front();
                }
                self.pause(now.monotonic);
            }
            Response::DeleteTopics(body) => {
                // UNKNOWN_TOPIC_ID means that an earlier attempt succeeded, but its response was lost.
                let is_done = |error: ErrorCode| error.is_ok() || error == ErrorCode::UnknownTopicId;
                if body.topics.iter().all(|(_, error)| is_done(*error)) {
                    self.operations.pop_front();
                }
                self.pause(now.monotonic);
            }
            Response::DeleteRecords(body) => {
                if let Some(Operation::DeleteRecords(left)) = self.operations.front_mut() {
                    let stays = |result: &Result<Offset, ErrorCode>| result.is_err_and(ErrorCode::is_retriable);
                    let refused: Vec<TopicPartition> = body
                        .partitions
                        .iter()
                        .filter(|(_, result)| stays(result))
                        .map(|(id, _)| *id)
                        .collect();
                    left.retain(|(id, _)| refused.contains(id));
                    if left.is_empty() {
                        self.operations.pop_front();
                    }
                }
                self.pause(now.monotonic);
            }
            Response::IncrementalAlterConfigs(body) => {
                // Retrying on a deleted topic would block the queue, because only a later operation can recreate it.
                if !body.error.is_retriable() || body.error == ErrorCode::UnknownTopicOrPartition {
                    self.operations.pop_front();
                }
                self.pause(now.monotonic);
            }
            Response::AlterClientQuotas(body) => {
                if !body.error.is_retriable() {
                    self.operations.pop_front();
                }
                self.pause(now.monotonic);
            }
            other => self.on_other_response(now, other),
        }
    }

    /// Handles a late response. An abandoned attempt may have succeeded after all, and overwritten the result of a
    /// later operation, so the latest quotas, configs or ACLs are sent again.
    fn on_other_response(&mut self, now: Now, response: Response) {
        match response {
            Response::AlterClientQuotas(body) if body.error.is_ok() => {
                for (entity, rates) in self.quotas.clone() {
                    self.alter_quota(now, entity, rates.into_iter().collect());
                }
            }
            Response::IncrementalAlterConfigs(body) if body.error.is_ok() => self.restore_configs(now),
            Response::DeleteAcls(body) if body.results.iter().flatten().any(|deleted| !deleted.is_empty()) => {
                self.update_acls(now, self.revocations.keys().cloned().collect());
            }
            _ => {}
        }
    }

    /// Updates how much of the cluster has started, given that `count` brokers are unfenced.
    fn on_brokers(&mut self, now: Now, count: usize) {
        self.cluster = match self.cluster {
            _ if count >= self.brokers.len() => ClusterState::Ready,
            ClusterState::Empty if count > 0 => ClusterState::PartialSince(now.monotonic),
            ClusterState::PartialSince(since) if now.monotonic >= since + STRAGGLER_WAIT => ClusterState::Ready,
            unchanged => unchanged,
        };
        match self.cluster {
            ClusterState::Ready => self.send_next(now),
            _ => self.pause(now.monotonic),
        }
    }

    fn pause(&mut self, now: Instant) {
        self.in_flight = None;
        self.deadline = self.has_work().then_some(now + BACKOFF);
    }

    fn has_work(&self) -> bool {
        !self.is_done() || !self.operations.is_empty() || !self.cleanup.is_empty()
    }
}

impl Machine for Admin {
    fn handle(&mut self, clocks: Now, input: Input) {
        let now = clocks.monotonic;
        // Ignore connection timeouts: the request has been retried on another broker by now.
        while self.out.next_timed_out(now).is_some() {}
        for command in &mut self.commands {
            let cx = &mut Context::new(clocks, &mut self.random, &mut self.out);
            match &input {
                Input::Wake => command.on_wake(cx, &self.brokers),
                Input::Response { id, body, .. } => command.on_response(cx, *id, body),
                _ => {}
            }
        }
        match input {
            Input::Wake if self.has_work() && self.deadline.is_some_and(|at| at <= now) => self.send_next(clocks),
            Input::Connected { connection } => {
                self.out.connected(connection);
            }
            Input::Response { id, body, .. } if self.in_flight.is_some_and(|(in_flight, _)| in_flight == id) => {
                self.on_response(clocks, body)
            }
            Input::Response { body, .. } => self.on_other_response(clocks, body),
            Input::Closed { connection, .. } => {
                let lost = self.out.closed(connection);
                if let Some((broker, commands::CHANNEL)) = lost {
                    for command in &mut self.commands {
                        command.on_closed(now, broker);
                    }
                } else if lost.is_some_and(|(peer, _)| self.in_flight.is_some_and(|(_, in_flight)| in_flight == peer)) {
                    self.pause(now);
                }
            }
            _ => {}
        }
    }

    fn poll(&mut self) -> Option<Output> {
        self.out.poll()
    }

    fn deadline(&self) -> Option<Instant> {
        let next_request = self.deadline.filter(|_| self.has_work());
        let commands = self.commands.iter().map(|command| command.deadline);
        commands.chain(next_request).chain(self.out.deadline()).min()
    }
}

fn create_topics(topics: Vec<NewTopic>) -> Request {
    Request::from(CreateTopicsRequest {
        topics,
        validate_only: false,
    })
}

#[cfg(test)]
mod tests;
