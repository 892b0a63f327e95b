//! Warnings about faults that change nothing, and about outages that the replication settings cannot survive.

use core::time::Duration;

use broker_core::config::AcksSetting;
use reports::units::show_duration;

use super::Lint;
use super::libraries::LibrarySetting;
use crate::faults::pause::Pause;
use crate::faults::stop::Stop;
use crate::faults::stop_in_sync::StopInSync;
use crate::faults::{FaultTiming, PlannedFault, Target, Victims};

impl<'a> Lint<'a> {
    pub(super) fn faults(&mut self) {
        let scenario = self.scenario;
        let fault_context = scenario.surroundings(&[]);
        for (index, planned) in scenario.faults.iter().enumerate() {
            let path = format!("faults.{index}");
            if let Some(reason) = planned.fault.never_fires(&fault_context) {
                let message = format!("the fault can never fire: {reason}");
                self.add(&path, message, "change it, or remove it");
            } else if let Some(down) = self.down_throughout(planned) {
                let message = format!("the fault has no effect: {down} is already down");
                self.add(&path, message, "choose another target or another time");
            } else {
                for target in taken_down(planned) {
                    self.offsets_outage(target);
                    self.write_outage(&path, planned, target);
                }
            }
            if planned.until.is_some_and(|until| until > scenario.duration) {
                let message = "the scenario's `duration` cuts this fault short";
                self.add(&format!("{path}.for"), message, "remove `for`, or raise `duration`");
            }
            if let Some((message, hint)) = planned.fault.why_no_duration().filter(|_| planned.until.is_some()) {
                self.add(&format!("{path}.for"), message, hint);
            }
        }
    }

    /// The target of `planned`, if another fault keeps it down for the whole duration of `planned`.
    fn down_throughout(&self, planned: &'a PlannedFault) -> Option<&'a Target> {
        let needed = planned.fault.needs()?;
        let is_scheduled = |planned: &PlannedFault| planned.timing == FaultTiming::default();
        let end = |planned: &PlannedFault| planned.until.unwrap_or(self.scenario.duration);
        let over = match planned.fault.why_no_duration() {
            Some(_) => planned.at,
            None => end(planned),
        };
        let keeps_down = |other: &PlannedFault| {
            is_scheduled(other)
                && other.fault.keeps_down() == Some(needed)
                && other.at < planned.at
                && end(other) >= over
        };
        let is_fixed = is_scheduled(planned) && matches!(needed, Target::Broker(_) | Target::Client(_));
        (is_fixed && self.scenario.faults.iter().any(keeps_down)).then_some(needed)
    }

    /// Warns if `__consumer_offsets` has one replica, since no other broker can then take over as coordinator.
    fn offsets_outage(&mut self, target: &Target) {
        let cluster = &self.scenario.cluster;
        let is_single = cluster.config.offsets_topic_replication_factor == 1 && cluster.brokers > 1;
        if !is_single || !self.scenario.has_groups() || self.expects_anything() {
            return;
        }
        let groups = match target {
            Target::CoordinatorOf(group) => format!("`{group}` has"),
            Target::All | Target::Client(_) | Target::ControllerNode(_) => return,
            Target::Controller | Target::StandbyController if cluster.dedicated_controllers > 0 => return,
            _ => "any group that it coordinates has".to_owned(),
        };
        let message = format!(
            "`__consumer_offsets` has one replica: while {target} is down, {groups} no coordinator and can neither commit \
             nor rebalance (COORDINATOR_NOT_AVAILABLE)"
        );
        let hint = format!("set `offsets.topic.replication.factor` to {}", cluster.brokers.min(3));
        self.add("cluster.config.offsets.topic.replication.factor", message, hint);
    }

    /// Warns if an outage makes a topic that needs all of its replicas reject writes for longer than producers retry.
    fn write_outage(&mut self, path: &str, planned: &PlannedFault, target: &Target) {
        let scenario = self.scenario;
        if planned.timing != FaultTiming::default() || self.expects_failed_sends() {
            return;
        }
        let until = planned.until.map_or(scenario.duration, |it| it.min(scenario.duration));
        for topic in &scenario.topics {
            let replicas = u32::from(topic.replication_factor);
            let has_replica = match target {
                Target::LeaderOf(name, _) | Target::FollowerOf(name, _) if *name == topic.name => true,
                Target::Broker(_)
                | Target::AnyBroker(_)
                | Target::LeaderOf(..)
                | Target::CoordinatorOf(_)
                | Target::TransactionCoordinatorOf(_) => replicas == scenario.cluster.brokers,
                _ => false,
            };
            if !has_replica || topic.config.min_insync_replicas < replicas {
                continue;
            }
            for group in scenario.writers(topic) {
                let timeout = Duration::from_millis(group.config.delivery_timeout_ms);
                let first_send = planned.at.max(group.start);
                let is_blocked = replicas == 1 || group.config.acks == AcksSetting::All;
                if !is_blocked
                    || first_send >= group.end(scenario.duration)
                    || until.saturating_sub(first_send) <= timeout
                {
                    continue;
                }
                let (cause, hint) = match replicas {
                    1 => ("has one replica", "use 3 replicas on at least 3 brokers"),
                    _ => (
                        "needs all replicas in sync",
                        "keep `min.insync.replicas` below `replication_factor`",
                    ),
                };
                let setting = LibrarySetting::of_producer(&group.config, "delivery.timeout.ms");
                let message = format!(
                    "`{}` {cause}, and {target} is down for longer than {} ({}): sends of `{}` to its \
                     partitions there fail",
                    topic.name,
                    setting.quoted(),
                    show_duration(timeout),
                    group.name
                );
                let raise = setting.native_key().map(|name| format!(", or raise `{name}`"));
                self.add(path, message, format!("{hint}{}", raise.unwrap_or_default()));
            }
        }
    }

    pub(super) fn nemesis(&mut self) {
        let scenario = self.scenario;
        let Some(nemesis) = &scenario.nemesis else { return };
        if nemesis.weights.can_affect(Victims::Workers) && scenario.workers.is_empty() && scenario.programs.is_empty() {
            self.add(
                "nemesis.weights",
                "the scenario has no workers for these faults",
                "add `[[workers]]`, or remove their weights",
            );
        }
        if nemesis.recoverable && nemesis.max_concurrent > 1 {
            self.add(
                "nemesis.max_concurrent",
                "`max_concurrent` has no effect: with `recoverable`, faults do not overlap",
                "remove `max_concurrent`, or `recoverable`",
            );
        }
        if nemesis.interval > nemesis.stop.saturating_sub(nemesis.start) {
            let message = format!(
                "the mean time between faults, {}, is longer than the nemesis runs",
                show_duration(nemesis.interval)
            );
            let hint = "lower `interval`, or raise the scenario's `duration`";
            self.add("nemesis.interval", message, hint);
        }
        let outages = ["kill", "kill_coordinator", "stop", "power_loss", "wipe", "pause"];
        if outages.iter().any(|name| scenario.may_draw(name)) {
            self.offsets_outage(&Target::AnyBroker(0));
        }
    }
}

/// The processes that do not run while a fault lasts.
fn taken_down(planned: &PlannedFault) -> &[Target] {
    let fault = &planned.fault;
    let target = fault
        .keeps_down()
        .or(fault.of_kind::<Stop>().map(|stop| &stop.0))
        .or(fault.of_kind::<StopInSync>().map(|stop| &stop.0))
        .or(fault.of_kind::<Pause>().map(|pause| &pause.0));
    target.map_or(&[], Target::each)
}
