//! Requests that only administrators send: configs, elections, and the groups that a broker coordinates.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use bytes::Bytes;

use super::access::{Access, Authorized, Cluster, Serve};
use super::declaration::{Api, Route};
use crate::config::{BrokerConfigs, ConfigChange, GroupConfig, TopicSettings};
use crate::protocol::ErrorCode;
use crate::types::acl::Operation;
use crate::types::{
    AssignorName, ClientId, GroupEpoch, GroupId, GroupInstanceId, MemberId, NodeId, RackId, TopicName, TopicPartition,
};

/// The resource whose configs a request reads or changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Default)]
pub enum ConfigResource {
    /// The topic named in the request.
    #[default]
    Topic,
    /// One broker, or the cluster default (`None`). The request's `topic` is ignored.
    Broker(Option<NodeId>),
    /// A group, whose id is in the request's `topic` field.
    Group,
}

impl ConfigResource {
    fn authorize<R>(self, access: &mut dyn Access, operation: Operation, name: &TopicName) -> Authorized<R> {
        match self {
            ConfigResource::Topic => access.serve_if(operation, name),
            ConfigResource::Broker(_) => access.serve_if(operation, &Cluster),
            ConfigResource::Group => access.serve_if(operation, &GroupId(name.0.clone())),
        }
    }
}

/// Reads the configs of a topic, of a group, or of the broker that receives the request.
#[derive(Clone, Debug)]
pub struct DescribeConfigsRequest {
    pub resource: ConfigResource,
    /// The topic name, or the group id for [`ConfigResource::Group`].
    pub topic: TopicName,
}

#[derive(Clone, Debug)]
pub struct DescribeConfigsResponse {
    /// The topic's configs on top of the broker's static defaults, or UNKNOWN_TOPIC_OR_PARTITION. For a group, the
    /// overrides hold the configs that `group_config` does not cover.
    pub settings: Result<Box<TopicSettings>, ErrorCode>,
    /// The dynamic configs of the broker, and the cluster default.
    pub broker_configs: BrokerConfigs,
    /// The configs of the group, if the request is about one.
    pub group_config: GroupConfig,
}

impl Api for DescribeConfigsRequest {
    type Response = DescribeConfigsResponse;
    const KEY: i16 = 32;
    const VERSIONS: RangeInclusive<i16> = 1..=4;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        self.resource.authorize(access, Operation::DescribeConfigs, &self.topic)
    }

    fn error_response(&self, error: ErrorCode) -> DescribeConfigsResponse {
        DescribeConfigsResponse {
            settings: Err(error),
            broker_configs: BrokerConfigs::default(),
            group_config: GroupConfig::default(),
        }
    }

    fn error_codes(response: &DescribeConfigsResponse) -> Vec<ErrorCode> {
        response.settings.as_ref().err().into_iter().copied().collect()
    }
}

/// Changes the configs of a topic, broker or group (KIP-339).
#[derive(Clone, Debug)]
pub struct IncrementalAlterConfigsRequest {
    pub resource: ConfigResource,
    /// The topic name, or the group id for [`ConfigResource::Group`].
    pub topic: TopicName,
    /// Start from the defaults, as the older AlterConfigs does.
    pub replaces_all: bool,
    /// The changes by key. Either all are applied or none.
    pub changes: Vec<(String, ConfigChange)>,
    /// Only check the request.
    pub validate_only: bool,
}

#[derive(Clone, Debug, Hash)]
pub struct IncrementalAlterConfigsResponse {
    pub error: ErrorCode,
    /// The error message, for INVALID_CONFIG or INVALID_REQUEST.
    pub message: Option<String>,
}

impl Api for IncrementalAlterConfigsRequest {
    type Response = IncrementalAlterConfigsResponse;
    const KEY: i16 = 44;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        self.resource.authorize(access, Operation::AlterConfigs, &self.topic)
    }

    fn error_response(&self, error: ErrorCode) -> IncrementalAlterConfigsResponse {
        IncrementalAlterConfigsResponse { error, message: None }
    }

    fn error_codes(response: &IncrementalAlterConfigsResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Elects leaders (KIP-183, KIP-460).
#[derive(Clone, Debug, Hash)]
pub struct ElectLeadersRequest {
    /// Elect any live replica of a partition without a leader, rather than the preferred replica.
    pub is_unclean: bool,
    /// The partitions; `None` for all that need an election.
    pub partitions: Option<Vec<TopicPartition>>,
}

#[derive(Clone, Debug, Hash)]
pub struct ElectLeadersResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// The result of each election.
    pub partitions: Vec<(TopicPartition, ErrorCode)>,
}

impl Api for ElectLeadersRequest {
    type Response = ElectLeadersResponse;
    const KEY: i16 = 43;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Alter, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> ElectLeadersResponse {
        let requested = self.partitions.iter().flatten();
        let partitions = requested.map(|partition| (*partition, error)).collect();
        ElectLeadersResponse { error, partitions }
    }

    fn error_codes(response: &ElectLeadersResponse) -> Vec<ErrorCode> {
        response
            .partitions
            .iter()
            .map(|result| result.1)
            .chain([response.error])
            .collect()
    }
}

/// Lists the groups that the broker coordinates.
#[derive(Clone, Debug, Hash)]
pub struct ListGroupsRequest;

#[derive(Clone, Debug, Hash)]
pub struct ListGroupsResponse {
    /// Success, or COORDINATOR_LOAD_IN_PROGRESS.
    pub error: ErrorCode,
    pub groups: Vec<GroupDescription>,
}

impl Api for ListGroupsRequest {
    type Response = ListGroupsResponse;
    const KEY: i16 = 16;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        if access.has(Operation::Describe, &Cluster) {
            return Ok(Serve::All);
        }
        Serve::amended(|response: &mut ListGroupsResponse, access| {
            response
                .groups
                .retain(|group| access.has(Operation::Describe, &group.id));
        })
    }

    fn error_response(&self, error: ErrorCode) -> ListGroupsResponse {
        ListGroupsResponse {
            error,
            groups: Vec::new(),
        }
    }

    fn error_codes(response: &ListGroupsResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Describes a group of either protocol.
#[derive(Clone, Debug, Hash)]
pub struct DescribeGroupsRequest {
    pub group: GroupId,
}

#[derive(Clone, Debug, Hash)]
pub struct DescribeGroupsResponse {
    /// The group, or GROUP_ID_NOT_FOUND or an error of its coordinator.
    pub group: Result<Box<GroupDescription>, ErrorCode>,
}

impl Api for DescribeGroupsRequest {
    type Response = DescribeGroupsResponse;
    const KEY: i16 = 15;
    const VERSIONS: RangeInclusive<i16> = 0..=6;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Describe, &self.group)?;
        Serve::amended(|response: &mut Self::Response, access| GroupDescription::redact(&mut response.group, access))
    }

    fn error_response(&self, error: ErrorCode) -> DescribeGroupsResponse {
        DescribeGroupsResponse { group: Err(error) }
    }

    fn error_codes(response: &DescribeGroupsResponse) -> Vec<ErrorCode> {
        response.group.as_ref().err().into_iter().copied().collect()
    }
}

#[derive(Clone, Debug, Hash)]
pub struct GroupDescription {
    pub id: GroupId,
    /// Kafka's name for the group's state, such as `Stable`.
    pub state: &'static str,
    /// `consumer` for consumers; empty for a group that only has offsets.
    pub protocol_type: String,
    /// The assignor in use.
    pub assignor: Option<AssignorName>,
    /// The group epoch and the assignment epoch. `None` for a classic group.
    pub epochs: Option<(GroupEpoch, GroupEpoch)>,
    pub members: Vec<MemberDescription>,
}

impl GroupDescription {
    /// The protocol type of share groups.
    pub const SHARE: &str = "share";

    /// Whether this is a share group. The protocol type alone is not enough, since members of a classic group may
    /// choose any.
    pub fn is_share(&self) -> bool {
        self.epochs.is_some() && self.protocol_type == GroupDescription::SHARE
    }
}

impl GroupDescription {
    /// Replaces a description with an error if it contains a topic that the user may not describe.
    pub(super) fn redact(description: &mut Result<Box<GroupDescription>, ErrorCode>, access: &mut dyn Access) {
        let members = description.iter().flat_map(|group| &group.members);
        let shown = members
            .flat_map(|member| member.state.partitions())
            .try_for_each(|partition| access.require(Operation::Describe, &partition.topic));
        if let Err(error) = shown {
            *description = Err(error);
        }
    }
}

#[derive(Clone, Debug, Hash)]
pub struct MemberDescription {
    pub id: MemberId,
    /// Set for a static member.
    pub instance: Option<GroupInstanceId>,
    /// The `client.id` of the member's first request to this coordinator.
    pub client: Option<ClientId>,
    pub state: MemberDetails,
}

/// A member's subscription and assignment, in the form of its group's protocol.
#[derive(Clone, Debug, Hash)]
pub enum MemberDetails {
    Classic {
        /// The member's subscription. Empty unless the group is stable.
        metadata: Bytes,
        assignment: Bytes,
    },
    /// A member of a group of the consumer protocol.
    Consumer {
        epoch: GroupEpoch,
        /// The topics that the member subscribes to by name.
        topics: Vec<TopicName>,
        /// The member's subscription pattern.
        regex: Option<String>,
        /// The member's current assignment.
        assigned: Vec<TopicPartition>,
        /// The member's target assignment.
        target: Vec<TopicPartition>,
        /// The member still uses the classic protocol.
        is_classic: bool,
    },
    Share {
        epoch: GroupEpoch,
        /// The member's `client.rack`.
        rack: Option<RackId>,
        /// The subscribed topics.
        topics: Vec<TopicName>,
        assigned: Vec<TopicPartition>,
    },
}

impl MemberDetails {
    /// The partitions that the coordinator has assigned to the member, or is about to.
    fn partitions(&self) -> Vec<TopicPartition> {
        match self {
            MemberDetails::Classic { .. } => Vec::new(),
            MemberDetails::Consumer { assigned, target, .. } => [&assigned[..], target].concat(),
            MemberDetails::Share { assigned, .. } => assigned.clone(),
        }
    }
}

/// Deletes an empty group and its offsets (KIP-229).
#[derive(Clone, Debug, Hash)]
pub struct DeleteGroupsRequest {
    pub group: GroupId,
}

#[derive(Clone, Debug, Hash)]
pub struct DeleteGroupsResponse {
    /// The result, such as NON_EMPTY_GROUP or GROUP_ID_NOT_FOUND.
    pub error: ErrorCode,
}

impl Api for DeleteGroupsRequest {
    type Response = DeleteGroupsResponse;
    const KEY: i16 = 42;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Delete, &self.group)
    }

    fn error_response(&self, error: ErrorCode) -> DeleteGroupsResponse {
        DeleteGroupsResponse { error }
    }

    fn error_codes(response: &DeleteGroupsResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Deletes committed offsets (KIP-496).
#[derive(Clone, Debug, Hash)]
pub struct OffsetDeleteRequest {
    pub group: GroupId,
    pub partitions: Vec<TopicPartition>,
}

#[derive(Clone, Debug, Hash)]
pub struct OffsetDeleteResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// The result for each partition, such as GROUP_SUBSCRIBED_TO_TOPIC.
    pub partitions: Vec<(TopicPartition, ErrorCode)>,
}

impl Api for OffsetDeleteRequest {
    type Response = OffsetDeleteResponse;
    const KEY: i16 = 47;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Delete, &self.group)?;
        let denied = self.partitions.extract_if(.., |partition| {
            access.require(Operation::Read, &partition.topic).is_err()
        });
        let refusals: Vec<_> = denied
            .map(|partition| (partition, ErrorCode::TopicAuthorizationFailed))
            .collect();
        Serve::amended(|response: &mut OffsetDeleteResponse, _| response.partitions.extend(refusals))
    }

    fn error_response(&self, error: ErrorCode) -> OffsetDeleteResponse {
        OffsetDeleteResponse {
            error,
            partitions: Vec::new(),
        }
    }

    fn error_codes(response: &OffsetDeleteResponse) -> Vec<ErrorCode> {
        response
            .partitions
            .iter()
            .map(|result| result.1)
            .chain([response.error])
            .collect()
    }
}
