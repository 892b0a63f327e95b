//! Attempts in which an operator deletes a service's records or topics, or revokes its ACLs. The service need not
//! process deleted records, but must carry on with new ones.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::types::acl::{Operation, ResourceType};
use sim_events::checks::Check;
use sim_scenario::faults::delete_records::DeleteRecords;
use sim_scenario::faults::delete_topic::DeleteTopic;
use sim_scenario::faults::kill::Kill;
use sim_scenario::faults::revoke_acl::RevokeAcl;
use sim_scenario::faults::stop::Stop;
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::scenario::ProducerGroup;

use super::{BEYOND_DELIVERY, BEYOND_MINUTE, BEYOND_RETRIES, BRIEF, Catalog, NOW, SECOND, lasting, once};
use crate::derived::attempt::{Attempt, Importance};
use crate::derived::kinds::Kind;
use crate::derived::subjects::Subject;
use crate::derived::{acls, seconds};

/// How long programs stay stopped, so that records arrive that they have not seen.
const ABSENCE: Duration = seconds(5);
/// The time after which a stopped program has exited or been killed, and so cannot commit an old offset for the
/// recreated topic.
const SHUTDOWN: Duration = seconds(16);
/// How long the deleted topic is missing. It is recreated before a producer can auto-create it with the brokers'
/// defaults.
const MISSING: Duration = Duration::from_millis(1);

fn has_topic(partitions: &BTreeSet<(String, i32)>, topic: &str) -> bool {
    partitions.iter().any(|(name, _)| name == topic)
}

impl Catalog<'_> {
    pub(super) fn add_operator_faults(&mut self) {
        for topic in &self.scenario.topics {
            self.add_deletions(&topic.name);
        }
        let mut needed = BTreeSet::new();
        for Subject { client, .. } in self.subjects.all.iter().filter(|subject| !subject.is_command()) {
            for (partitions, operation) in [(&client.reads, Operation::Read), (&client.writes, Operation::Write)] {
                needed.extend(
                    partitions
                        .iter()
                        .map(|(topic, _)| (ResourceType::Topic, topic, operation)),
                );
            }
            let groups = client.groups.iter();
            needed.extend(groups.map(|group| (ResourceType::Group, group, Operation::Read)));
        }
        if self.subjects.all.iter().any(Subject::is_command) {
            return self.omit("revoked rights", "the command would lose them too");
        }
        for (resource, name, operation) in needed {
            self.add_revocations(resource, name, operation);
        }
    }

    fn add_deletions(&mut self, topic: &str) {
        let users = Vec::from_iter(
            self.subjects
                .all
                .iter()
                .filter(|subject| has_topic(&subject.partitions, topic)),
        );
        let readers = Vec::from_iter(
            users
                .iter()
                .copied()
                .filter(|user| has_topic(&user.client.reads, topic)),
        );
        if readers.is_empty() {
            return;
        }
        if let Some(reason) = self.reason_to_keep(topic, &users) {
            return self.omit(&format!("the deletion of records in {topic}"), reason);
        }
        let while_stopped = |kind, subjects: &[&Subject], deletion: PlannedFault| {
            let length = deletion.at + BRIEF;
            let instances = subjects.iter().flat_map(|subject| subject.targets());
            let stops = instances.map(|instance| lasting(NOW, length, Stop(instance)));
            let startup = subjects.iter().map(|subject| subject.startup).max();
            let target = format!("{topic} loses its records");
            Attempt::new(kind, &target, stops.chain([deletion]).collect()).waiting(startup.unwrap_or_default() + BRIEF)
        };
        let expiry = DeleteRecords {
            topic: topic.to_owned(),
            before: None,
        };
        self.add(while_stopped(Kind::RetentionOvertakes, &readers, once(ABSENCE, expiry)));
        // Clients must be restarted when a topic is recreated: franz-go refuses the new topic, and others keep their
        // old positions.
        let recreation = lasting(
            SHUTDOWN,
            MISSING,
            DeleteTopic {
                topic: topic.to_owned(),
            },
        );
        let mut attempt = while_stopped(Kind::TopicRecreated, &users, recreation);
        // Restart the load's producers too, or their idempotent sends may be stuck until the delivery timeout.
        for group in self.producers_of(topic) {
            let instances = (1..=group.count).map(|number| Target::Client(format!("{}/{number}", group.name)));
            attempt
                .faults
                .extend(instances.map(|instance| lasting(SHUTDOWN, SECOND, Kill(instance))));
        }
        attempt.settle = BEYOND_DELIVERY;
        self.add(attempt);
    }

    fn producers_of(&self, topic: &str) -> impl Iterator<Item = &ProducerGroup> {
        let groups = self.scenario.producers.iter();
        groups.filter(move |group| group.topics.iter().any(|fed| fed == topic))
    }

    /// The reason not to delete a topic's records, if that could make a correct service fail. Only the checks of a
    /// pipeline that begins or ends at the topic can excuse the deleted records.
    fn reason_to_keep(&self, topic: &str, users: &[&Subject]) -> Option<&'static str> {
        let pipelines = &self.scenario.pipelines;
        let is_written = users.iter().any(|user| has_topic(&user.client.writes, topic));
        let is_fed = self.producers_of(topic).next().is_some();
        let (reading, others): (Vec<_>, Vec<_>) = pipelines.iter().partition(|pipeline| pipeline.input == topic);
        let is_input = !reading.is_empty();
        let may_pass_through = others.iter().any(|other| {
            let follows = reading.iter().any(|pipeline| pipeline.outputs.contains(&other.input));
            !follows && other.outputs.iter().all(|output| output != topic)
        });
        let losses = [Check::MissingOutput, Check::WrongAggregate].map(Check::id);
        let forbids_losses = self.scenario.forbid.iter().any(|id| losses.contains(&id.as_str()));
        if !self.scenario.invariants.is_empty() || self.subjects.command.is_some_and(|command| !command.is_load) {
            Some("an invariant or the command may count on them")
        } else if forbids_losses {
            Some("the scenario forbids even the losses that Kafka allows")
        } else if !(is_input || is_fed && pipelines.is_empty()) {
            Some("it is not the input of a pipeline")
        } else if is_written && may_pass_through {
            Some("another pipeline may pass through it")
        } else {
            None
        }
    }

    fn add_revocations(&mut self, resource: ResourceType, name: &str, operation: Operation) {
        let target = format!("{} on {resource} {name} is denied", operation.name());
        let grants = acls::grants(self.scenario, resource, name, operation);
        if grants.is_empty() {
            return self.omit(&target, "no ACL of `[authorizer]` allows it");
        }
        self.fault_context.acls.extend(grants.iter().cloned());
        // Deny a share consumer's reads only briefly: librdkafka retries without a back-off, which costs much CPU time.
        let has_share_group = self
            .subjects
            .all
            .iter()
            .any(|subject| !subject.client.share_groups.is_empty());
        let lengths: &[_] = if has_share_group && (resource, operation) == (ResourceType::Topic, Operation::Read) {
            &[(BRIEF, Importance::Primary)]
        } else {
            &[
                (BEYOND_RETRIES, Importance::Primary),
                (BEYOND_MINUTE, Importance::Minor),
            ]
        };
        for &(length, importance) in lengths {
            let faults = grants
                .iter()
                .map(|grant| lasting(NOW, length, RevokeAcl(grant.clone())));
            let attempt = Attempt::new(Kind::RightRevoked, &target, faults.collect());
            self.add(attempt.of_length(length).at_most(importance).recovering(BRIEF));
        }
    }
}
