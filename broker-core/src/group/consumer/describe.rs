//! A group of the consumer protocol as administrators see it.

use super::{ConsumerGroup, Member};
use crate::config::{Difference, KafkaVersion};
use crate::protocol::{GroupDescription, MemberDescription, MemberDetails};
use crate::types::{GroupId, MemberId, TopicName};

impl ConsumerGroup {
    pub(in crate::group) fn describe(&self, id: &GroupId, version: KafkaVersion) -> GroupDescription {
        let assigned = |member: &Member| {
            let mut partitions = member.current.assigned.clone();
            if version.has(Difference::RevokingDescribed) {
                partitions.extend(&member.current.revoking);
                partitions.sort();
            }
            partitions
        };
        let members = self.members.iter().map(|(id, member)| MemberDescription {
            id: id.clone(),
            instance: member.metadata.instance.clone(),
            client: None,
            state: MemberDetails::Consumer {
                epoch: member.current.epoch,
                topics: member.metadata.subscribed_topics.clone(),
                regex: member.metadata.subscribed_topic_regex.clone(),
                assigned: assigned(member),
                target: self.targets.get(id).cloned().unwrap_or_default(),
                is_classic: member.metadata.classic.is_some(),
            },
        });
        GroupDescription {
            id: id.clone(),
            state: self.state().name(),
            protocol_type: "consumer".into(),
            assignor: Some(self.assignor()),
            epochs: Some((self.epoch, self.target_epoch)),
            members: members.collect(),
        }
    }

    pub(in crate::group) fn contains(&self, member: &MemberId) -> bool {
        self.members.contains_key(member)
    }

    pub(in crate::group) fn subscribes_to(&self, topic: &TopicName) -> bool {
        self.members.values().any(|member| self.is_subscribed(member, topic))
    }
}
