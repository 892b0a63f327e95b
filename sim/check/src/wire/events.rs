//! The facts, and the lines of the history, by which requests and answers are judged.

use broker_core::protocol::{Acks, ErrorCode};
use broker_core::trace::{BatchCompleted, Event};
use broker_core::types::TopicPartition;

use super::Wire;
use crate::history::{ConsumerFailure, What};
use crate::model::Quorum;
use crate::model::sends::Sends;
use crate::model::{Model, Scene};
use crate::verdict::Check;

impl Wire {
    /// A node states a fact, which the other checks have yet to see.
    #[inline]
    pub fn fact(&mut self, scene: &mut Scene<'_>, (model, quorum): (&Model, &Quorum), sends: &Sends, event: &Event) {
        match event {
            Event::ProduceAnswered(fact) if fact.acks == Acks::None && !fact.error.is_ok() => {
                self.disconnects.refused(scene.node)
            }
            Event::QuorumRoleChanged(fact) => {
                self.voters.role_ends(scene, &model.config, quorum, fact);
                self.heartbeats.turned.insert(scene.node, scene.at.time);
                self.lifecycles.knows(scene, fact.leader);
            }
            Event::Appended(fact) if fact.partition == TopicPartition::CLUSTER_METADATA => {
                self.voters.appended = scene.at.time
            }
            Event::TopicCreated(fact) if fact.topic.to_string().starts_with('-') => scene.finds(
                Check::WrongAnswer,
                "a topic got an id that command lines take for an option",
                || format!("{} has the id {}", fact.name, fact.topic),
            ),
            Event::VoteRecovered(_) => self.voters.booted(scene),
            Event::MetadataApplied(fact) => self.applied.note(scene, fact.end, fact.digest),
            Event::PartitionsAssigned(fact) => self.positions.assigned(scene, &fact.partitions),
            Event::PartitionsRevoked(_) | Event::PartitionsLost(_) => {
                if let Some(consumer) = self.libraries.consumers.get_mut(&scene.node) {
                    consumer.commits.released(scene.at.time);
                    if matches!(event, Event::PartitionsLost(_)) {
                        consumer.lost_membership();
                    }
                }
            }
            Event::PositionReset(fact) => self.positions.reset(scene, model, fact),
            Event::BatchSent(fact) => self.libraries.batch_sent(scene, fact),
            Event::BatchCompleted(fact) if fact.error.is_retriable() => self.batch_failed(scene, model, sends, fact),
            _ => {}
        }
    }

    fn batch_failed(&self, scene: &mut Scene<'_>, model: &Model, sends: &Sends, fact: &BatchCompleted) {
        if model
            .find(fact.partition)
            .is_some_and(|of| of.deleted.is_none() && !of.has_refused_large)
            && let Some((_, oldest)) = sends.oldest_of_each().find(|(node, _)| *node == scene.node)
        {
            self.libraries
                .batch_failed(scene, fact.error, fact.attempts, sends.sends[oldest].invoked.time);
        }
    }

    /// The same of a line of the history.
    #[inline]
    pub fn entry(&mut self, scene: &mut Scene<'_>, model: &Model, sends: &Sends, what: &What) {
        let (node, libraries, positions) = (scene.node, &mut self.libraries, &mut self.positions);
        match what {
            What::ProducerOpened(config) => _ = libraries.producers.insert(node, config.clone()),
            What::SendFailed(failed) => {
                if let (None, ErrorCode::RequestTimedOut, Some(send)) =
                    (failed.partition, failed.error, sends.find(failed.uid))
                {
                    libraries.blocked_in_vain(scene, send.invoked.time);
                }
            }
            What::BufferHeld(bytes) => {
                let name = scene.name();
                scene.setting_not_kept("buffer.memory", || {
                    format!("all sends of {name} have ended, and {bytes} bytes are not free")
                });
            }
            What::ConsumerOpened(config) => {
                libraries.consumer_opened(node, config);
                positions.forget(node);
            }
            What::ConsumerClosed(took) => self.consumer_closed(scene, *took),
            What::ConsumerFailed(ConsumerFailure::LogCut(partition, position)) => {
                positions.check_cut(scene, model, *partition, *position)
            }
            What::Notified(rebalance) => libraries.notified(scene, model, rebalance),
            What::Polled(records) => {
                libraries.polled(scene, records.len());
                positions.polled(scene, model, records);
            }
            What::Sought(sought) => positions.sought(scene, sought.partition, None),
            What::SoughtTo(sought) => positions.sought(scene, sought.partition, Some(sought.spec)),
            What::CommitInvoked(commit) => {
                if let Some(consumer) = libraries.consumers.get_mut(&node) {
                    consumer.commits.invoked(scene.at.time);
                    if consumer.config.enable_auto_commit && !model.contract.has_user_programs {
                        positions.commits(scene, model, &commit.offsets);
                    }
                }
            }
            What::CommitEnded(commit) => {
                if let Some(consumer) = libraries.consumers.get_mut(&node) {
                    consumer.commits.end(scene, &consumer.config, commit.error);
                }
            }
            _ => {}
        }
    }
}
