//! Rules on what is still missing when the trial ends, and says which event each finding waits for.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::{GroupId, NodeId};

use super::outages::{Unavailable, corrupt_leader, held_up_by, replicas};
use super::settling::Settling;
use super::wait::{Fate, On, Wait, last_error};
use crate::Finish;
use crate::deadline::slack;
use crate::history::SimTime;
use crate::model::Partition;
use crate::model::reads::Stream;
use crate::model::witness::{Evidence, Line, Notes, SHOWN, shown};
use crate::rules::SETTLING;
use crate::verdict::{Check, Count, Description, Findings, Ruling, Weakness};

/// A producer that still sends this long after `duration` is behind its schedule: the cluster cannot take its load.
const BEHIND: Duration = slack::RECOVERY.saturating_mul(3);

impl<'a> Settling<'a> {
    /// Reports what is still missing. Returns whether findings about clients, or a weakness of Kafka, explain all of it.
    pub fn judge(self, end: &Finish<'_>, findings: &mut Findings) -> bool {
        let sends = &self.model.sends;
        if !sends.are_healed() {
            return false;
        }
        let mut waits = self.waits();
        waits.retain(|wait| !end.settled || wait.check == Check::L5);
        // The cluster had no time for what began just before the end.
        let is_recent = |wait: &Wait| wait.since.step > 0 && self.now.time.since(wait.since.time) < slack::PROGRESS;
        let timed_out = !end.settled && end.cut_off.is_none();
        // It keeps the trial from settling, and is a finding of its own.
        let has_stuck_producer = timed_out && self.model.has_stuck_producer(self.nodes);
        let stranded: Vec<Wait> = waits
            .extract_if(.., |wait| timed_out && self.is_stranded(wait))
            .collect();
        for wait in stranded
            .iter()
            .filter(|wait| wait.check != Check::L6 && !is_recent(wait))
        {
            self.report(wait, &Weakness::DroppedReplicaEligible.into(), findings);
        }
        let standstill = |wait: &Wait| self.standstill(wait).filter(|_| timed_out);
        let stalled: Vec<Wait> = waits.extract_if(.., |wait| standstill(wait).is_some()).collect();
        for wait in &stalled {
            self.report(wait, &Ruling::any(standstill(wait)), findings);
        }
        let cannot_settle = has_stuck_producer || !stranded.is_empty() || !stalled.is_empty();
        let only_recent = timed_out && !cannot_settle && waits.iter().all(is_recent);
        waits.retain(|wait| only_recent || !timed_out || !is_recent(wait));
        // A producer that cannot reach a partition at all is not merely late.
        let is_load_late = !end.settled
            && !cannot_settle
            && sends.is_behind(BEHIND)
            && sends.unreached(self.nodes).next().is_none()
            && waits
                .iter()
                .all(|wait| matches!(wait.on, On::Send(_) | On::Reader(_) | On::Group(..)));
        // Clients may wait for a transaction until it times out. If it is overdue, that is a finding already.
        let is_transaction_open = waits.iter().any(|wait| wait.check == Check::L6)
            && waits
                .iter()
                .all(|wait| !matches!(wait.on, On::Quorum | On::Node(_) | On::Partition(_)))
            && findings.found(Check::L6) == 0;
        waits.retain(|wait| is_transaction_open || wait.check != Check::L6);
        let unknown = match &end.cut_off {
            None if is_transaction_open => Some("a transaction had not timed out yet: raise `settle`".to_owned()),
            _ if only_recent => Some("it began just before the end: raise `settle`".to_owned()),
            None if timed_out && !waits.is_empty() && waits.iter().all(|wait| self.is_throttled(wait)) => {
                Some("a quota or a replication throttle still held it back: raise that, or `settle`".to_owned())
            }
            _ if is_load_late => {
                Some("producers were still behind their schedule: raise `settle`, or lower `rate`".to_owned())
            }
            limit => limit.as_ref().map(|limit| format!("the trial was cut off: {limit}")),
        };
        let is_explained =
            unknown.is_none() && (cannot_settle || !waits.is_empty()) && self.explain(&mut waits, findings);
        let ruling = unknown.map_or(Ruling::Violation, Ruling::Unknown);
        waits.iter().for_each(|wait| self.report(wait, &ruling, findings));
        is_explained && waits.is_empty()
    }

    /// The ruling on a wait for a client that can never go on, for a known cause.
    fn standstill(self, wait: &Wait) -> Option<Ruling> {
        if let Some(weakness) = self.consumers_held_up_by(wait) {
            return Some(weakness.into());
        }
        let On::Group(id, partition) = &wait.on else {
            return None;
        };
        if let Some(group) = self.model.groups.named(&id.0)
            && group.is_left_to_classic_members(self.model, self.nodes)
            && partition.is_none_or(|partition| group.owners.live(self.nodes, partition).next().is_none())
        {
            return Some(Weakness::ClassicMembersStall.into());
        }
        let share = self.model.shares.find(id, (*partition)?)?;
        Some(share.standstill(self.model, self.nodes)).filter(|ruling| *ruling != Ruling::Violation)
    }

    /// A weakness that holds up a consumer that a wait is for, if all of those consumers are held up.
    fn consumers_held_up_by(self, wait: &Wait) -> Option<Weakness> {
        let Settling { model, nodes, .. } = self;
        match &wait.on {
            On::Reader(index) => {
                let is_held_up = |stream: &Stream| held_up_by(model, stream).is_some();
                let are_all_held_up = self.consumers(&model.partitions[*index], is_held_up).is_none();
                let mut streams = self.streams().filter(|stream| stream.partition == *index);
                streams
                    .find_map(|stream| held_up_by(model, stream))
                    .filter(|_| are_all_held_up)
            }
            On::Group(id, Some(partition)) if wait.check != Check::L7 => {
                let owner = model.groups.named(&id.0)?.owners.owner(nodes, *partition)?;
                held_up_by(model, model.reads.find(owner, model.place_of(*partition)?)?)
            }
            _ => None,
        }
    }

    /// Removes the waits that clients are to blame for, and reports why. Returns false if some client was only slow.
    fn explain(self, waits: &mut Vec<Wait>, findings: &mut Findings) -> bool {
        waits.retain(|wait| !super::transactions::is_blocked(self.model, self.nodes, wait));
        // Whatever is wrong with the cluster comes first.
        if !waits
            .iter()
            .all(|wait| matches!(wait.on, On::Group(..) | On::Reader(_)))
        {
            return false;
        }
        /// A group or a consumer may lag in several partitions, and gets one finding.
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
        enum Client {
            Group(GroupId),
            Consumer(NodeId),
        }
        let (mut fates, mut none_is_slow) = (SortedMap::new(), true);
        let clients: Vec<Option<Client>> = waits
            .iter()
            .map(|wait| {
                let (client, fate) = match &wait.on {
                    On::Group(id, _) if fates.contains_key(&Client::Group(id.clone())) => {
                        return Some(Client::Group(id.clone()));
                    }
                    On::Group(id, _) if self.model.shares.groups.contains_key(id) => (
                        Client::Group(id.clone()),
                        super::share::fate(self.model, id, &wait.text, self.now),
                    ),
                    On::Group(id, _) => {
                        let of_group: Vec<&Wait> = waits
                            .iter()
                            .filter(|wait| matches!(&wait.on, On::Group(of, _) if of == id))
                            .collect();
                        (
                            Client::Group(id.clone()),
                            self.model
                                .groups
                                .fate(id, &of_group, (self.model, self.nodes), self.now),
                        )
                    }
                    On::Reader(index) => self
                        .fate_of_reader(*index, &wait.text)
                        .map(|(node, fate)| (Client::Consumer(node), Some(fate)))?,
                    _ => return None,
                };
                fates.entry(client.clone()).or_insert(fate);
                Some(client)
            })
            .collect();
        for (wait, client) in core::mem::take(waits).into_iter().zip(clients) {
            match client.and_then(|client| fates.get(&client)?.as_ref()) {
                None => waits.push(wait),
                Some(Fate::CatchingUp(rate)) => {
                    none_is_slow = false;
                    let reason = format!("it was still catching up, at {rate:.0} records/s: raise `settle`");
                    self.report(&wait, &Ruling::Unknown(reason), findings);
                }
                Some(Fate::Gone | Fate::Found(_)) => {}
            }
        }
        for fate in fates.into_values().flatten() {
            if let Fate::Found(finding) = fate {
                findings.record_rule(finding.check, &finding.ruling, SETTLING.name);
                findings.add(*finding);
            }
        }
        none_is_slow
    }

    fn report(self, wait: &Wait, ruling: &Ruling, findings: &mut Findings) {
        let allowed = &self.model.contract.allowed_weaknesses;
        ruling.report(findings, allowed, (SETTLING, wait.check), self.now, Count::ONE, |_| {
            self.describe(wait)
        });
    }

    fn describe(self, wait: &Wait) -> Description<'static> {
        let shape = match wait.check {
            Check::L1 => "no single controller after the heal",
            Check::L2 => "a partition did not recover after the heal",
            Check::L5 => "a send did not succeed after the heal",
            Check::L6 => "a transaction did not end after the heal",
            Check::L7 => "a group did not become stable after the heal",
            Check::L9 => "a retry topic was not drained after the heal",
            _ => "a replica or a consumer did not catch up after the heal",
        };
        let waiting = format!("the trial ended waiting for {}", self.awaited(wait));
        let obstacle = self
            .obstacle(wait)
            .map(|obstacle| format!("; {obstacle}"))
            .unwrap_or_default();
        let evidence = format!("{}: {waiting}{obstacle}", wait.text);
        let mut witness = self.causes(wait);
        witness.drain(..witness.len().saturating_sub(SHOWN - 1));
        witness.extend(shown(vec![Line {
            at: self.now,
            text: waiting,
        }]));
        Description {
            shape,
            evidence,
            at: self.now,
            witness,
        }
    }

    /// The event that would end a wait.
    fn awaited(self, wait: &Wait) -> String {
        let Settling { model, nodes, .. } = self;
        let label = |index: &usize| &model.partitions[*index].label;
        match &wait.on {
            On::Quorum => "all voters to agree on one leader".to_owned(),
            On::Node(node) => format!("{} to start", nodes.named(*node)),
            On::Partition(index) if wait.check == Check::L2 => {
                format!("a leader of {} to commit its whole log", label(index))
            }
            On::Partition(index) => format!("every replica of {} to catch up and be in the ISR", label(index)),
            On::Transaction(_) => "its coordinator to complete the transaction".to_owned(),
            On::Reader(index) => format!("a poll that returns the last record of {}", label(index)),
            On::Send(index) => {
                let send = &model.sends.sends[*index];
                format!(
                    "an acknowledgement to {} from {}",
                    model.sends.sender(send, nodes),
                    model.sends.topic(send)
                )
            }
            On::Group(id, _) if model.shares.groups.contains_key(id) => {
                format!("share group {id} to finish its records")
            }
            On::Group(id, Some(partition)) if wait.check != Check::L7 => {
                format!(
                    "group {id} to process and commit the last record of {}",
                    model.label(*partition)
                )
            }
            On::Group(id, _) => {
                format!("a rebalance of group {id} that admits every member and gives each partition one owner")
            }
        }
    }

    /// Whether what is waited for was being held back by a quota or a replication throttle when the trial ended.
    fn is_throttled(self, wait: &Wait) -> bool {
        let (Settling { model, nodes, .. }, now) = (self, self.now.time);
        let (partitions, clients) = self.involved(wait);
        let lately = SimTime(now.0.saturating_sub(slack::PROGRESS.as_nanos() as u64));
        let is_held = |partition: &&Partition| {
            let mut replicas = partition.replicas.iter();
            replicas.any(|replica| model.is_replica_throttled(partition.id, replica.node, now))
        };
        match wait.on {
            On::Partition(_) => partitions.iter().any(is_held),
            _ => clients
                .into_iter()
                .any(|client| nodes.was_throttled(client, lately, now)),
        }
    }

    /// The partitions and the clients that a wait depends on.
    fn involved(self, wait: &Wait) -> (Vec<&'a Partition>, Vec<NodeId>) {
        let Settling { model, nodes, .. } = self;
        match &wait.on {
            On::Quorum | On::Node(_) | On::Transaction(_) => (Vec::new(), Vec::new()),
            On::Partition(index) => (vec![&model.partitions[*index]], Vec::new()),
            On::Reader(index) => {
                let streams = model.reads.streams().iter().filter(|stream| stream.partition == *index);
                (
                    vec![&model.partitions[*index]],
                    streams.map(|stream| stream.node).collect(),
                )
            }
            On::Send(index) => {
                let send = &model.sends.sends[*index];
                (
                    model.partitions_of(&model.sends.topic(send).0).collect(),
                    vec![model.sends.nodes[send.program as usize]],
                )
            }
            On::Group(id, partition) => {
                let log = model.groups.named(&id.0).and_then(|group| group.log(model));
                let partitions = log.into_iter().chain(partition.and_then(|id| model.find(id)));
                (
                    partitions.collect(),
                    model.wire.clients.members(nodes, id).map(|(node, _)| node).collect(),
                )
            }
        }
    }

    /// What keeps that event from happening, if it is known: a partition out of service, or else a client's last error.
    fn obstacle(self, wait: &Wait) -> Option<String> {
        let Settling { model, nodes, .. } = self;
        let (partitions, clients) = self.involved(wait);
        if let On::Group(id, Some(partition)) = &wait.on
            && let Some(group) = model.groups.named(&id.0)
            && group.members.has_static_returned
            && group.owners.owner(nodes, *partition).is_none()
        {
            return Some("a static member that returns gets its old assignment, and causes no rebalance".to_owned());
        }
        let outage = partitions.into_iter().find_map(|partition| {
            if let Some(corrupt) = corrupt_leader(partition, nodes) {
                return Some(corrupt);
            }
            let reason = Unavailable::of(partition, nodes)?.describe(partition);
            Some(format!("{reason} ({})", replicas(model, nodes, partition)))
        });
        let errors = clients
            .into_iter()
            .filter_map(|client| last_error(model, nodes, client));
        let recent = errors.filter(|error| self.now.time.since(error.at.time) < BEHIND);
        outage.or_else(|| Some(recent.max()?.text))
    }

    /// The events that led to a wait.
    fn causes(self, wait: &Wait) -> Vec<String> {
        let Settling { model, nodes, now } = self;
        let of = |notes: &Notes| notes.witness(wait.check, now, &mut Evidence::default(), nodes);
        match &wait.on {
            On::Quorum => of(&model.quorum.notes),
            On::Node(node) => {
                let text = format!("the process of {} ended", nodes.named(*node));
                shown(vec![Line {
                    at: nodes.down_since(*node).unwrap_or(now),
                    text,
                }])
            }
            On::Transaction(id) => shown(model.transactions.ids[id].lines(nodes, now).collect()),
            On::Partition(index) | On::Reader(index) => of(&model.partitions[*index].notes),
            On::Send(index) => {
                let send = &model.sends.sends[*index];
                let (sender, record, topic) = (
                    model.sends.sender(send, nodes),
                    model.sends.record(send),
                    model.sends.topic(send),
                );
                let sent = Line {
                    at: send.invoked,
                    text: format!("{sender} sent {record} to {topic}"),
                };
                let elections = model.partitions_of(&topic.0).filter_map(|partition| {
                    let elected = partition.notes.newest_first().find(|note| note.what.is_election())?;
                    Some(partition.notes.line(elected, nodes))
                });
                shown([sent].into_iter().chain(elections).take(SHOWN - 1).collect())
            }
            On::Group(group, Some(partition)) if model.shares.groups.contains_key(group) => {
                shown(super::share::steps(model, nodes, group, *partition, now).unwrap_or_default())
            }
            On::Group(group, partition) => model.groups.why(model, nodes, (wait.check, now), (group, *partition)),
        }
    }
}
