//! Who may lead and be in sync: R5, R7 and R8, judged by the committed metadata and the logs themselves, not by what a
//! leader takes for true.

use broker_core::trace::{BrokerChanged, IsrChanged, IsrProposed, PartitionChanged};
use broker_core::types::{NodeId, PartitionEpoch};

use crate::model::mirror::count_below;
use crate::model::replica_set::ReplicaSet;
use crate::model::witness::Notes;
use crate::model::{ControllerState, Model, Partition, Proposal, Registration, Scene};
use crate::verdict::Check;

impl Model {
    /// The controller registered, fenced or unfenced a broker. R9.
    pub fn broker_changed(&mut self, scene: &mut Scene<'_>, fact: &BrokerChanged) {
        let (broker, epoch) = (fact.broker, fact.broker_epoch);
        let before = self.brokers.get(&broker).copied();
        let registration = Registration {
            epoch,
            since: before
                .filter(|before| before.epoch == epoch)
                .map_or(scene.at, |before| before.since),
            fenced: fact.fenced,
            changed: scene.at,
        };
        self.brokers.insert(broker, registration);
        self.newly_changed.push(broker);
        if fact.fenced && before.is_some_and(|before| !before.fenced && before.epoch == epoch) {
            self.check_fenced(scene, broker);
        }
        let Some(before) = before.filter(|before| before.epoch > epoch) else {
            return;
        };
        let before = before.epoch;
        self.brokers.insert(
            broker,
            Registration {
                epoch: before,
                ..registration
            },
        );
        scene.violation(Check::R9, "a broker epoch decreased", &Notes::default(), || {
            format!("broker {broker} was given broker epoch {epoch} after {before}")
        });
    }

    /// The controller committed a partition's state. R7, R8.
    pub fn partition_changed(&mut self, scene: &mut Scene<'_>, fact: &PartitionChanged) {
        let place = self.place(fact.partition);

        let partition = &mut self.partitions[place];
        let before = partition.state.clone();
        partition.state_changed(scene, fact);
        let wanted = usize::from(self.config.offsets_topic_replication_factor);
        if before.is_none() && partition.is_internal && fact.replicas.len() < wanted {
            let (label, count) = (&partition.label, fact.replicas.len());
            let shape = "the offsets topic was created with too few replicas";
            scene.violation(Check::R8, shape, &partition.notes, || {
                format!("{label} has {count} replicas, and offsets.topic.replication.factor asks for {wanted}")
            });
        }

        partition.check_state(scene, before.as_ref(), fact, |node| {
            self.brokers.get(&node).is_some_and(|broker| broker.fenced)
        });
        if let Some(before) = before.filter(|before| before.leader_epoch == fact.leader_epoch) {
            partition.check_expansion(scene, &before, |node| self.brokers.get(&node).copied());
        }
    }

    /// A node has applied all that was decided at once: who was fenced by it leads nothing, and is in sync only where
    /// nobody else is (R8); who was unfenced leads what has waited for it (L2).
    pub fn metadata_applied(&mut self, scene: &mut Scene<'_>) {
        for broker in core::mem::take(&mut self.newly_changed) {
            let is_fenced = self.brokers[&broker].fenced;
            for partition in self.partitions.iter().filter(|partition| partition.deleted.is_none()) {
                match is_fenced {
                    true => partition.check_without(scene, broker),
                    false => partition.check_with(scene, broker),
                }
            }
        }
    }
}

impl Partition {
    /// R8: a committed state in itself, and its leader after the state before.
    fn check_state(
        &self,
        scene: &mut Scene<'_>,
        before: Option<&ControllerState>,
        fact: &PartitionChanged,
        is_fenced: impl Fn(NodeId) -> bool,
    ) {
        let Some(state) = &self.state else { return };
        let joined = state
            .isr
            .without(before.map_or_else(Default::default, |before| before.isr));
        let fenced = |slot: usize| is_fenced(self.replicas[slot].node);
        let elected = state
            .leader
            .filter(|leader| before.is_some_and(|before| before.leader != Some(*leader)));
        let from_outside = elected.filter(|leader| before.is_some_and(|before| !before.isr.contains(*leader)));
        let shape = if state.isr.len() as usize != fact.isr.len() || state.isr.len() == 0 {
            "an ISR is empty, or names a replica twice"
        } else if state.isr.without(state.replicas).len() > 0 {
            "an in-sync replica is not a replica of the partition"
        } else if state.leader.is_some_and(|leader| !state.isr.contains(leader)) {
            "the leader is not in sync"
        } else if from_outside.is_some() && !self.promise.unclean_election && !self.is_bereft {
            "a leader was elected from outside the ISR"
        } else if from_outside.is_some() && before.is_some_and(|before| before.isr.len() > 1) && !self.is_bereft {
            "a leader was elected from outside the ISR although another was in sync"
        } else if elected.is_some_and(fenced) {
            "a fenced broker was elected"
        } else if joined.iter().any(fenced) && !self.is_bereft {
            "a fenced broker joined an ISR"
        } else {
            return;
        };
        scene.violation(Check::R8, shape, &self.notes, || {
            let leader = state
                .leader
                .map_or("none".to_owned(), |leader| self.replicas[leader].node.to_string());
            let isr = before.map_or("nothing".to_owned(), |before| self.names(before.isr));
            format!(
                "metadata offset {} gave {} leader {leader} and in-sync replicas {} of {}; in sync before: {isr}",
                fact.offset,
                self.label,
                self.names(state.isr),
                self.names(state.replicas)
            )
        });
    }

    /// L2: a broker that has just been unfenced.
    fn check_with(&self, scene: &mut Scene<'_>, broker: NodeId) {
        let Some(state) = self
            .state
            .as_ref()
            .filter(|state| state.leader.is_none() && state.since.step < scene.at.step)
        else {
            return;
        };
        let eligible = if self.promise.unclean_election {
            state.replicas
        } else {
            state.isr
        };
        if eligible.iter().any(|slot| self.replicas[slot].node == broker) {
            scene.violation(
                Check::L2,
                "a partition has no leader although one could lead",
                &self.notes,
                || format!("broker {broker} was unfenced, and not elected to lead {}", self.label),
            );
        }
    }

    /// R8: a fenced broker.
    fn check_without(&self, scene: &mut Scene<'_>, broker: NodeId) {
        let Some(state) = &self.state else { return };
        let Some(slot) = self.replicas.iter().position(|replica| replica.node == broker) else {
            return;
        };
        let shape = if state.leader == Some(slot) {
            "a fenced broker still leads"
        } else if state.isr.contains(slot) && state.isr.len() > 1 {
            "a fenced broker is still in sync beside others"
        } else {
            return;
        };
        scene.violation(Check::R8, shape, &self.notes, || {
            format!(
                "broker {broker} was fenced, and {} has in-sync replicas {} with it",
                self.label,
                self.names(state.isr)
            )
        });
    }

    /// R7: an ISR grew within a leader epoch. Its leader asked for that on the state before, and the new members are the
    /// brokers that the leader knows, with all that is committed.
    fn check_expansion(
        &self,
        scene: &mut Scene<'_>,
        before: &ControllerState,
        registration: impl Fn(NodeId) -> Option<Registration>,
    ) {
        let Some(state) = &self.state else { return };
        let joined = state.isr.without(before.isr);
        let leader = state.leader.map(|leader| &self.replicas[leader]);
        let leader = leader.filter(|leader| joined.len() > 0 && leader.epoch == state.leader_epoch);
        // A leader that has started again since it asked does not know of that any more.
        let Some(leading) = leader.and_then(|leader| leader.leading.as_ref()) else {
            return;
        };
        let asked = leading
            .proposal
            .filter(|proposal| proposal.partition_epoch == before.partition_epoch && proposal.isr == state.isr);
        let is_other_run = |slot: &usize| {
            let known = leading.fetched_by(*slot).and_then(|fetched| fetched.broker_epoch);
            registration(self.replicas[*slot].node).is_some_and(|registered| {
                known != Some(registered.epoch) || asked.is_some_and(|asked| asked.at < registered.since)
            })
        };
        let lacks = |slot: &usize| {
            let lost = self.losses.iter().rev().find(|loss| loss.slot == *slot);
            let lost_before = lost.is_some_and(|loss| asked.is_some_and(|asked| loss.at < asked.at));
            lost_before && !self.holds_all(*slot) && self.is_live(*slot, scene.nodes)
        };
        let (shape, which) = if asked.is_none() {
            ("an ISR grew without a proposal based on its previous state", joined)
        } else if let Some(slot) = joined.iter().find(is_other_run) {
            (
                "a broker joined an ISR on the progress of an earlier registration",
                one(slot),
            )
        } else if let Some(slot) = joined.iter().find(lacks) {
            ("a replica joined an ISR without records that it had lost", one(slot))
        } else {
            return;
        };
        scene.violation(Check::R7, shape, &self.notes, || {
            format!(
                "{} joined the in-sync replicas {} of {}",
                self.names(which),
                self.names(before.isr),
                self.label
            )
        });
    }

    /// A leader asked for another ISR. R7: who is to join it has the leader's log as far as it is committed, and up to
    /// where the epoch begins.
    pub fn isr_proposed(&mut self, scene: &mut Scene<'_>, fact: &IsrProposed) {
        let slot = self.speaker(scene);
        let (isr, maximal) = (self.set(&fact.isr), self.set(&fact.maximal_isr));
        let newest = self.newest_epoch();
        self.check_dropped(scene, slot, isr);
        let replica = &mut self.replicas[slot];
        let Some(leading) = &mut replica.leading else { return };
        if leading
            .proposal
            .is_some_and(|open| open.partition_epoch == fact.partition_epoch && open.isr != isr)
        {
            let (name, shape) = (
                scene.name(),
                "a leader asked for an ISR while another may still be committed",
            );
            scene.violation(Check::R5, shape, &self.notes, || {
                format!(
                    "{name} made two proposals for {} on state {}",
                    self.label, fact.partition_epoch
                )
            });
        }
        leading.maximal_isr = maximal;
        leading.pace.undecided = 0;
        leading.proposal = Some(Proposal {
            at: scene.at,
            partition_epoch: fact.partition_epoch,
            isr,
        });
        let joined = isr.without(leading.isr);
        // What followers of a deposed leader have is not its business any more.
        if joined.len() == 0 || replica.epoch < newest {
            return;
        }
        let (replica, leading) = (&self.replicas[slot], self.replicas[slot].leading.as_ref());
        let needed = leading.map_or(replica.high_watermark, |leading| {
            leading.start.max(replica.high_watermark)
        });
        let count = count_below(replica.mirror.batches(), needed);
        let lacks = |member: &usize| {
            let follower = &self.replicas[*member];
            let fetched = leading.and_then(|leading| leading.fetched_by(*member));
            // It may have lost records since its fetch.
            let is_same_run = self.is_live(*member, scene.nodes) && follower.mirror.lost.is_none();
            fetched.is_none_or(|fetched| fetched.end < needed)
                || is_same_run && !follower.mirror.shares(replica.mirror.batches(), count)
        };
        if let Some(member) = joined.iter().find(lacks) {
            scene.violation(Check::R7, "a leader proposed to add a replica before it had caught up", &self.notes, || {
                let name = |slot: usize| scene.nodes.named(self.replicas[slot].node);
                let end = self.replicas[member].mirror.end();
                format!(
                    "{} asked to add {} to the in-sync replicas of {}: it ends at {end}, and needs all below {needed}",
                    name(slot),
                    name(member),
                    self.label
                )
            });
        }
    }

    /// A leader took over a committed ISR.
    pub fn isr_changed(&mut self, scene: &mut Scene<'_>, fact: &IsrChanged) {
        let slot = self.speaker(scene);
        self.check_known(scene, slot, fact.partition_epoch, &fact.isr);
        self.isr_settled(scene, Some(&fact.isr));
    }

    /// R5, R9: the ISR on which a leader acts is the one that the controller committed, and none older than the last.
    pub fn check_known(&mut self, scene: &mut Scene<'_>, slot: usize, epoch: PartitionEpoch, isr: &[NodeId]) {
        let isr = self.set(isr);
        let before = core::mem::replace(&mut self.replicas[slot].partition_epoch, epoch);
        let node = scene.nodes.named(self.replicas[slot].node);
        if epoch < before {
            scene.violation(Check::R9, "a leader went back to an older state", &self.notes, || {
                format!("{node} led {} by state {epoch} after state {before}", self.label)
            });
        }
        let committed = self.isrs.get(&epoch).copied();
        if committed != Some(isr) {
            scene.violation(
                Check::R5,
                "a leader acts on an ISR that was not committed",
                &self.notes,
                || {
                    let committed = committed.map_or("none".to_owned(), |committed| self.names(committed));
                    format!(
                        "{node} leads {} by state {epoch} with in-sync replicas {}; committed were {committed}",
                        self.label,
                        self.names(isr)
                    )
                },
            );
        }
    }
}

fn one(slot: usize) -> ReplicaSet {
    let mut set = ReplicaSet::default();
    set.insert(slot);
    set
}
