//! Attempts in which a deployment scales in or out, replaces its instances, or loses its connections to the cluster.

use core::time::Duration;

use sim_scenario::faults::Target;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::load_balancer::LoadBalancer;
use sim_scenario::faults::partition::Partition;
use sim_scenario::faults::stop::Stop;

use super::{BEYOND_MINUTE, Catalog, LONGEST, NOW, SECOND, bad_link, lasting};
use crate::derived::attempt::{Attempt, Importance};
use crate::derived::kinds::Kind;
use crate::derived::seconds;
use crate::derived::subjects::Subject;

/// The maximum number of instances that a rolling deploy replaces.
const MAX_ROLLED: usize = 4;

impl Catalog<'_> {
    pub(super) fn add_instances(&mut self, subject: &Subject) {
        if subject.uses_kafka() && !subject.is_command() {
            self.add_connection_faults(subject);
        }
        if subject.is_member() || subject.instances.len() > 1 {
            self.add_scaling(subject);
        }
        let stays_single = !subject.is_member() || self.options.single_instance.contains_key(&subject.name);
        if subject.uses_kafka() && !subject.is_command() && subject.instances.len() == 1 && stays_single {
            self.add_replacements(subject);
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
        for (kind, length, drop, delay) in [
            (Kind::ConnectionsReset, seconds(4), 1.0, Duration::ZERO),
            (Kind::FlakyNetwork, seconds(30), 0.15, Duration::ZERO),
            (Kind::SlowNetwork, seconds(20), 0.0, Duration::from_millis(300)),
        ] {
            let link = bad_link(subject.target(), Target::All, drop, delay);
            self.add(Attempt::new(kind, &target, vec![lasting(NOW, length, link)]));
        }
        // Real load balancers time out after minutes. A short timeout is enough, as long as some connection is idle for
        // longer.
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

    /// Adds attempts in which a program's only instance is replaced.
    fn add_replacements(&mut self, subject: &Subject) {
        let target = format!("{}: its only instance", subject.name);
        let stop = lasting(NOW, SECOND, Stop(subject.target()));
        self.add(Attempt::new(Kind::RollingDeploy, &target, vec![stop]).recovering(subject.handover()));
        let kill = lasting(NOW, SECOND, Kill(subject.target()));
        self.add(
            Attempt::new(Kind::InstanceCrashes, &target, vec![kill]).recovering(subject.session + subject.handover()),
        );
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
        let rolled = (0..).zip(others.take(MAX_ROLLED - 1).chain([subject.sibling()]));
        let stops = rolled.map(|(index, instance)| lasting(handover * index, SECOND, Stop(instance)));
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
