//! A deployment scales in and out, replaces its instances, and loses its connections to the cluster.

use sim_scenario::faults::Target;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::load_balancer::LoadBalancer;
use sim_scenario::faults::partition::Partition;
use sim_scenario::faults::stop::Stop;

use super::{BEYOND_MINUTE, Catalog, LONGEST, NOW, SECOND, lasting};
use crate::search::derived::attempt::{Attempt, Importance};
use crate::search::derived::kinds::Kind;
use crate::search::derived::seconds;
use crate::search::derived::subjects::Subject;

/// How many instances a rolling deploy replaces.
const MOST_ROLLED: usize = 4;

impl Catalog<'_> {
    pub(super) fn add_instances(&mut self, subject: &Subject) {
        if subject.uses_kafka() && !subject.is_command() {
            self.add_connection_faults(subject);
        }
        if subject.is_member() || subject.instances.len() > 1 {
            self.add_scaling(subject);
        }
    }

    fn add_connection_faults(&mut self, subject: &Subject) {
        let target = format!("{}: its connections", subject.name);
        for (length, importance) in [(LONGEST, Importance::Primary), (BEYOND_MINUTE, Importance::Secondary)] {
            let cut = lasting(NOW, length, Partition(vec![vec![subject.target()], vec![Target::All]]));
            self.add(
                Attempt::new(Kind::ClusterUnreachable, &target, vec![cut])
                    .of_length(length)
                    .at_most(importance),
            );
        }
        // The timeouts of real load balancers are minutes. What counts is that some connection is idle for longer.
        let balancer = LoadBalancer {
            clients: subject.target(),
            idle_timeout: seconds(4),
        };
        self.add(Attempt::new(
            Kind::IdleConnections,
            &target,
            vec![lasting(NOW, seconds(20), balancer)],
        ));
    }

    fn add_scaling(&mut self, subject: &Subject) {
        let handover = subject.handover();
        let target = format!("{}: its instances", subject.name);
        let attempt = |kind, faults| {
            Attempt::new(kind, &target, faults)
                .doubling(&subject.name)
                .recovering(handover)
        };
        let leave = |at| lasting(at, handover, Stop(subject.sibling()));

        let crash = lasting(NOW, subject.session + handover, Kill(subject.sibling()));
        self.add(attempt(Kind::InstanceCrashes, vec![crash]));
        let others = subject.targets().filter(|target| *target != subject.sibling());
        let rolled = (0..).zip(others.take(MOST_ROLLED - 1).chain([subject.sibling()]));
        let stops = rolled.map(|(turn, instance)| lasting(handover * turn, SECOND, Stop(instance)));
        self.add(attempt(Kind::RollingDeploy, stops.collect()));
        if !subject.is_member() {
            return;
        }
        // The instance that stays gets the other's partitions, gives them up, and gets them again.
        self.add(attempt(Kind::PartitionReturns, vec![leave(NOW), leave(handover * 2)]));
        if let Some(surge) = self.surge(subject, handover) {
            let rebalance = attempt(Kind::RebalanceInBatch, vec![leave(NOW)]);
            self.add(rebalance.with_burst(surge).waiting(surge.length));
        }
    }
}
