//! A classic group as administrators see it.

use bytes::Bytes;

use super::{ClassicGroup, subscription};
use crate::protocol::consumer_protocol::Subscription;
use crate::protocol::{GroupDescription, MemberDescription, MemberDetails};
use crate::trace::GroupState;
use crate::types::{GroupId, MemberId, TopicName};

impl ClassicGroup {
    pub(in crate::group) fn describe(&self, id: &GroupId) -> GroupDescription {
        let is_stable = self.state == GroupState::Stable;
        let members = self.members.iter().map(|(id, member)| {
            let metadata = match is_stable {
                true => subscription(self.protocol.as_ref(), member),
                false => Bytes::new(),
            };
            let assignment = member.assignment.clone();
            MemberDescription {
                id: id.clone(),
                instance: member.instance.clone(),
                client: None,
                state: MemberDetails::Classic { metadata, assignment },
            }
        });
        GroupDescription {
            id: id.clone(),
            state: self.state.name(),
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            assignor: self.protocol.clone().filter(|_| is_stable),
            epochs: None,
            members: members.collect(),
        }
    }

    pub(in crate::group) fn contains(&self, member: &MemberId) -> bool {
        self.members.contains_key(member)
    }

    /// A subscription that cannot be read may name any topic.
    pub(in crate::group) fn subscribes_to(&self, topic: &TopicName) -> bool {
        let mut subscriptions = self.members.values().flat_map(|member| &member.protocols);
        subscriptions
            .any(|(_, bytes)| Subscription::decode(bytes).map_or(true, |decoded| decoded.topics.contains(topic)))
    }
}
