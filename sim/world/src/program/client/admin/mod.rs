//! The administrator: creates the topics of a scenario, changes and moves them, and deletes them or their records.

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

/// How long an answer is waited for.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The pause after an attempt that did not create everything.
const BACKOFF: Duration = Duration::from_millis(100);
/// The pause between two checks whether the moves have ended.
const VERIFY_INTERVAL: Duration = Duration::from_millis(500);

/// How long other brokers are waited for once the first is there: a fault may keep some away.
const STRAGGLERS: Duration = Duration::from_secs(1);

/// A machine that asks one broker after the other for what is missing, until all is there.
pub(crate) struct Admin {
    cluster: Cluster,
    missing: Vec<NewTopic>,
    /// The requests for those settings of the scenario that are not made yet, such as quotas. They come before the
    /// topics, and so before the load.
    missing_settings: Vec<Request>,
    /// The quotas as the orders so far have left them.
    quotas: SortedMap<QuotaEntity, SortedMap<QuotaKind, Option<u64>>>,
    /// The config changes that were ordered, oldest first, without those of deleted topics.
    configs: Vec<(ConfigKey, ConfigChange)>,
    /// How many faults revoke each ACL that any has revoked.
    revocations: SortedMap<Acl, u32>,
    /// The topics of the scenario, with as many partitions as they got.
    topics: Vec<NewTopic>,
    /// What else is to be done, one after the other.
    orders: VecDeque<Order>,
    /// These run beside the orders.
    commands: Vec<Command>,
    /// What is done once there are no orders and no moves.
    cleanup: Cleanup,
    /// The topics that it has deleted, or is about to.
    deleted: Vec<TopicId>,
    brokers: Vec<NodeId>,
    /// Which broker is asked next.
    turn: usize,
    asked: Option<(RequestId, NodeId)>,
    /// When to ask (again).
    deadline: Option<Instant>,
    random: Random,
    out: Outbox,
}

type ConfigKey = (ConfigResource, TopicName, String);

/// How far the cluster has started. A topic's leaders are spread over the brokers that are unfenced when it is created.
#[derive(Clone, Copy, PartialEq)]
enum Cluster {
    Empty,
    PartialSince(Instant),
    Ready,
}

/// Something that is asked for until it is done, by whichever attempt.
enum Order {
    /// A topic gets so many partitions.
    Grow(TopicName, u32),
    /// Records go that lie before these offsets; each partition's leader does it, whichever broker that is.
    DeleteRecords(Vec<(TopicPartition, Option<Offset>)>),
    /// By its id, so that a late attempt does not hit the topic that has its name by then.
    Delete(TopicId),
    /// A deleted topic is recreated.
    Create(TopicName),
    /// A topic or a broker gets other settings.
    Configure(ConfigResource, TopicName, Vec<(String, ConfigChange)>),
    /// Clients get other quotas.
    Quota(AlterClientQuotasRequest),
    /// Sent until the controller has decided about it, whichever way.
    Send(Request),
}

impl Admin {
    /// An admin that asks with its first wake.
    pub(crate) fn new(topics: Vec<NewTopic>, bootstrap: Vec<(NodeId, Endpoint)>, random: Random) -> Admin {
        let mut out = Outbox::default();
        for (broker, endpoint) in &bootstrap {
            out.learn(*broker, Listener::Broker, *endpoint);
        }
        Admin {
            cluster: Cluster::Empty,
            missing: topics.clone(),
            missing_settings: Vec::new(),
            quotas: SortedMap::new(),
            configs: Vec::new(),
            revocations: SortedMap::new(),
            topics,
            orders: VecDeque::new(),
            commands: Vec::new(),
            cleanup: Cleanup::default(),
            deleted: Vec::new(),
            brokers: bootstrap.into_iter().map(|(broker, _)| broker).collect(),
            turn: 0,
            asked: None,
            deadline: Some(Instant(0)),
            random,
            out,
        }
    }

    /// The same, which also sets these quotas.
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

    /// Whether every topic and setting is there.
    pub(crate) fn is_done(&self) -> bool {
        self.missing.is_empty() && self.missing_settings.is_empty()
    }

    /// Whether a topic is still to be deleted or recreated, an ACL to be restored, or a command to end.
    pub(crate) fn is_restoring(&self) -> bool {
        let mut orders = self.orders.iter();
        !self.commands.is_empty()
            || orders.any(|order| {
                matches!(
                    order,
                    Order::Delete(_) | Order::Create(_) | Order::Send(Request::CreateAcls(_))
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

    /// Gives a topic more partitions, once all topics are there.
    pub(crate) fn create_partitions(&mut self, now: Now, topic: TopicName, count: u32) {
        if let Some(known) = self.topics.iter_mut().find(|known| known.name == topic) {
            known.partitions = known.partitions.max(count);
        }
        self.take(now, Order::Grow(topic, count));
    }

    /// Deletes the records of each partition before an offset, or all that are committed.
    pub(crate) fn delete_records(&mut self, now: Now, mut records: Vec<(TopicPartition, Option<Offset>)>) {
        records.retain(|(partition, _)| !self.deleted.contains(&partition.topic));
        self.take(now, Order::DeleteRecords(records));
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
        self.take(now, Order::Configure(resource, name, changes));
    }

    /// Repeats the last change of each config that was changed more than once, unless that is still to be sent.
    fn restore_configs(&mut self, now: Now) {
        for index in 0..self.configs.len() {
            let (key, change) = self.configs[index].clone();
            let is_in = |changes: &[(ConfigKey, ConfigChange)]| changes.iter().any(|(other, _)| *other == key);
            if is_in(&self.configs[..index]) && !is_in(&self.configs[index + 1..]) {
                let (resource, name, key) = key;
                let changes = vec![(key, change)];
                let is_waiting = self.orders.iter().skip(1).any(|order| match order {
                    Order::Configure(kind, topic, waiting) => (kind, topic, waiting) == (&resource, &name, &changes),
                    _ => false,
                });
                if !is_waiting {
                    self.take(now, Order::Configure(resource, name, changes));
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
        self.take(now, Order::Quota(request));
    }

    /// One more fault revokes these ACLs, or one less does.
    pub(crate) fn set_acls_revoked(&mut self, now: Now, acls: Vec<Acl>, begins: bool) {
        for acl in &acls {
            let faults = self.revocations.entry(acl.clone()).or_default();
            *faults = if begins { *faults + 1 } else { *faults - 1 };
        }
        self.update_acls(now, acls);
    }

    /// Deletes those of these ACLs that a fault revokes, and creates the others.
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

    /// Deletes a topic.
    pub(crate) fn delete_topic(&mut self, now: Now, topic: TopicId) {
        self.deleted.push(topic);
        self.take(now, Order::Delete(topic));
    }

    /// Recreates a deleted topic, as it was.
    pub(crate) fn make_anew(&mut self, now: Now, topic: TopicName) {
        self.configs.retain(|((_, name, _), _)| *name != topic);
        self.take(now, Order::Create(topic));
    }

    /// A broker has joined. It may be the only one left one day.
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

    /// Starts moves, and cleans up when all have ended.
    pub(crate) fn reassign(&mut self, now: Now, moves: &[Move], procedure: Procedure) {
        let requests = self.cleanup.execute(moves, procedure);
        self.send(now, requests);
    }

    /// Removes the throttles of the moves in progress, so that they can end.
    pub(crate) fn lift_throttles(&mut self, now: Now) {
        let requests = self.cleanup.lift_throttles();
        self.send(now, requests);
    }

    /// Cancels the moves of these partitions.
    pub(crate) fn cancel_reassignments(&mut self, now: Now, partitions: Vec<TopicPartition>) {
        self.send(now, moves::alter(partitions.into_iter().map(|id| (id, None)).collect()));
    }

    /// Whether it is about to create or move a partition.
    pub(crate) fn is_placing_replicas(&self) -> bool {
        let places = |order: &Order| {
            matches!(
                order,
                Order::Grow(..) | Order::Create(_) | Order::Send(Request::AlterPartitionReassignments(_))
            )
        };
        !self.is_done() || self.orders.iter().any(places)
    }

    fn send(&mut self, now: Now, requests: impl IntoIterator<Item = Request>) {
        for request in requests {
            self.take(now, Order::Send(request));
        }
    }

    fn take(&mut self, now: Now, order: Order) {
        self.orders.push_back(order);
        if self.asked.is_none() {
            self.ask(now);
        }
    }

    fn ask(&mut self, now: Now) {
        let body: Request = match self.orders.front().filter(|_| self.is_done()) {
            Some(Order::Grow(topic, count)) => Request::from(CreatePartitionsRequest {
                topic: topic.clone(),
                count: *count,
                assignments: Vec::new(),
                validate_only: false,
            }),
            Some(Order::DeleteRecords(records)) => DeleteRecordsRequest {
                partitions: records.clone(),
                timeout: TIMEOUT / 2,
            }
            .into(),
            Some(Order::Delete(id)) => DeleteTopicsRequest {
                topics: [TopicReference::Id(*id)].into(),
            }
            .into(),
            Some(Order::Quota(request)) => request.clone().into(),
            Some(Order::Configure(resource, topic, changes)) => {
                moves::configure(*resource, topic.clone(), changes.clone())
            }
            Some(Order::Create(name)) => {
                let named = self.topics.iter().filter(|topic| topic.name == *name);
                // The topic may have grown, and its first brokers may have left.
                let unplaced = |topic: &NewTopic| NewTopic {
                    assignments: Vec::new(),
                    ..topic.clone()
                };
                create_topics(named.map(unplaced).collect())
            }
            Some(Order::Send(request)) => request.clone(),
            None if self.is_done() => ListPartitionReassignmentsRequest { partitions: None }.into(),
            None if self.cluster != Cluster::Ready => MetadataRequest {
                topics: Some(Vec::new()),
                allow_auto_topic_creation: false,
            }
            .into(),
            None if !self.missing_settings.is_empty() => self.missing_settings[0].clone(),
            None => create_topics(self.missing.clone()),
        };
        let broker = self.brokers[self.turn % self.brokers.len()];
        self.turn += 1;
        let mut cx = Context::new(now, &mut self.random, &mut self.out);
        self.asked = Some((cx.request(Channel::Client, broker, body), broker));
        self.deadline = Some(now.monotonic + TIMEOUT);
    }

    /// The request that it waits for is answered.
    fn on_answer(&mut self, now: Now, response: Response) {
        match response {
            Response::ListPartitionReassignments(body) => {
                // An order that has come meanwhile may start another move.
                if body.error.is_ok() && body.partitions.is_empty() && self.orders.is_empty() {
                    self.orders.extend(self.cleanup.finish().into_iter().map(Order::Send));
                }
                self.pause(now.monotonic);
                if self.orders.is_empty() {
                    self.deadline = Some(now.monotonic + VERIFY_INTERVAL);
                }
            }
            body if self.is_done() && matches!(self.orders.front(), Some(Order::Send(_))) => {
                let is_undecided =
                    |error: &ErrorCode| matches!(error, ErrorCode::RequestTimedOut | ErrorCode::NotController);
                if !body.errors().iter().any(is_undecided) {
                    self.orders.pop_front();
                }
                self.pause(now.monotonic);
                // A move takes several requests.
                if !self.orders.is_empty() && body.errors().is_empty() {
                    self.ask(now);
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
                let is_order = self.is_done();
                for (name, error, _) in body.topics {
                    if error.is_ok() || error == ErrorCode::TopicAlreadyExists {
                        self.missing.retain(|topic| topic.name != name);
                        if is_order {
                            self.orders.pop_front();
                        }
                    }
                }
                self.pause(now.monotonic);
            }
            Response::CreatePartitions(body) => {
                // INVALID_PARTITIONS: an earlier attempt whose answer was lost has done it.
                // A topic that is deleted gets its partitions when it is recreated.
                let is_deleted = body.error == ErrorCode::UnknownTopicOrPartition;
                if body.error.is_ok() || body.error == ErrorCode::InvalidPartitions || is_deleted {
                    self.orders.pop_front();
                }
                self.pause(now.monotonic);
            }
            Response::DeleteTopics(body) => {
                // UNKNOWN_TOPIC_ID: an earlier attempt whose answer was lost has done it.
                let is_done = |error: ErrorCode| error.is_ok() || error == ErrorCode::UnknownTopicId;
                if body.topics.iter().all(|(_, error)| is_done(*error)) {
                    self.orders.pop_front();
                }
                self.pause(now.monotonic);
            }
            Response::DeleteRecords(body) => {
                if let Some(Order::DeleteRecords(left)) = self.orders.front_mut() {
                    let stays = |result: &Result<Offset, ErrorCode>| result.is_err_and(ErrorCode::is_retriable);
                    let refused: Vec<TopicPartition> = body
                        .partitions
                        .iter()
                        .filter(|(_, result)| stays(result))
                        .map(|(id, _)| *id)
                        .collect();
                    left.retain(|(id, _)| refused.contains(id));
                    if left.is_empty() {
                        self.orders.pop_front();
                    }
                }
                self.pause(now.monotonic);
            }
            Response::IncrementalAlterConfigs(body) => {
                // A deleted topic is only recreated by a later order.
                if !body.error.is_retriable() || body.error == ErrorCode::UnknownTopicOrPartition {
                    self.orders.pop_front();
                }
                self.pause(now.monotonic);
            }
            Response::AlterClientQuotas(body) => {
                if !body.error.is_retriable() {
                    self.orders.pop_front();
                }
                self.pause(now.monotonic);
            }
            other => self.on_other_response(now, other),
        }
    }

    /// An attempt that was given up may have succeeded after all, and overwritten a later order.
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

    /// `count` is the number of unfenced brokers.
    fn on_brokers(&mut self, now: Now, count: usize) {
        self.cluster = match self.cluster {
            _ if count >= self.brokers.len() => Cluster::Ready,
            Cluster::Empty if count > 0 => Cluster::PartialSince(now.monotonic),
            Cluster::PartialSince(since) if now.monotonic >= since + STRAGGLERS => Cluster::Ready,
            unchanged => unchanged,
        };
        match self.cluster {
            Cluster::Ready => self.ask(now),
            _ => self.pause(now.monotonic),
        }
    }

    fn pause(&mut self, now: Instant) {
        self.asked = None;
        self.deadline = self.has_work().then_some(now + BACKOFF);
    }

    fn has_work(&self) -> bool {
        !self.is_done() || !self.orders.is_empty() || !self.cleanup.is_empty()
    }
}

impl Machine for Admin {
    fn handle(&mut self, clocks: Now, input: Input) {
        let now = clocks.monotonic;
        // Another broker has been asked meanwhile.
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
            Input::Wake if self.has_work() && self.deadline.is_some_and(|at| at <= now) => self.ask(clocks),
            Input::Connected { connection } => {
                self.out.connected(connection);
            }
            Input::Response { id, body, .. } if self.asked.is_some_and(|(asked, _)| asked == id) => {
                self.on_answer(clocks, body)
            }
            Input::Response { body, .. } => self.on_other_response(clocks, body),
            Input::Closed { connection, .. } => {
                let lost = self.out.closed(connection);
                if let Some((broker, commands::CHANNEL)) = lost {
                    for command in &mut self.commands {
                        command.on_closed(now, broker);
                    }
                } else if lost.is_some_and(|(peer, _)| self.asked.is_some_and(|(_, asked)| asked == peer)) {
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
        let own = self.deadline.filter(|_| self.has_work());
        let commands = self.commands.iter().map(|command| command.deadline);
        commands.chain(own).chain(self.out.deadline()).min()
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
