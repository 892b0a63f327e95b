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

/// Whose configs a request is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Default)]
pub enum ConfigResource {
    /// Those of the request's topic.
    #[default]
    Topic,
    /// Those of one broker, or the cluster default. The request's topic is ignored.
    Broker(Option<NodeId>),
    /// Those of the group whose id the request has in place of a topic.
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

/// Reads the configs of a topic, or of the broker that is asked.
#[derive(Clone, Debug)]
pub struct DescribeConfigsRequest {
    /// Whose configs.
    pub resource: ConfigResource,
    /// The topic.
    pub topic: TopicName,
}

/// The response to a [`DescribeConfigsRequest`].
#[derive(Clone, Debug)]
pub struct DescribeConfigsResponse {
    /// The topic's own configs over those of the broker's file, or UNKNOWN_TOPIC_OR_PARTITION.
    /// For a group, the overrides are those of its configs that are not in `group_config`.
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

/// Changes the configs of a topic or broker (KIP-339).
#[derive(Clone, Debug)]
pub struct IncrementalAlterConfigsRequest {
    /// Whose configs.
    pub resource: ConfigResource,
    /// The topic.
    pub topic: TopicName,
    /// Start from the defaults, as the older AlterConfigs does.
    pub replaces_all: bool,
    /// The changes by key. Either all are applied or none.
    pub changes: Vec<(String, ConfigChange)>,
    /// Only check the request.
    pub validate_only: bool,
}

/// The response to an [`IncrementalAlterConfigsRequest`].
#[derive(Clone, Debug, Hash)]
pub struct IncrementalAlterConfigsResponse {
    /// Success, or why not.
    pub error: ErrorCode,
    /// With INVALID_CONFIG or INVALID_REQUEST: what is wrong.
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

/// The response to an [`ElectLeadersRequest`].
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
        let asked = self.partitions.iter().flatten();
        let partitions = asked.map(|partition| (*partition, error)).collect();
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

/// The response to a [`ListGroupsRequest`].
#[derive(Clone, Debug, Hash)]
pub struct ListGroupsResponse {
    /// Success, or COORDINATOR_LOAD_IN_PROGRESS.
    pub error: ErrorCode,
    /// The groups.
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
    /// The group.
    pub group: GroupId,
}

/// The response to a [`DescribeGroupsRequest`].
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
        Serve::amended(|response: &mut Self::Response, access| GroupDescription::conceal(&mut response.group, access))
    }

    fn error_response(&self, error: ErrorCode) -> DescribeGroupsResponse {
        DescribeGroupsResponse { group: Err(error) }
    }

    fn error_codes(response: &DescribeGroupsResponse) -> Vec<ErrorCode> {
        response.group.as_ref().err().into_iter().copied().collect()
    }
}

/// A group as its coordinator knows it.
#[derive(Clone, Debug, Hash)]
pub struct GroupDescription {
    /// Its id.
    pub id: GroupId,
    /// Kafka's name of its state, such as `Stable`.
    pub state: &'static str,
    /// `consumer` for consumers; empty for a group that only has offsets.
    pub protocol_type: String,
    /// The assignor in use.
    pub assignor: Option<AssignorName>,
    /// Unless it is a classic group: the group epoch and the assignment epoch.
    pub epochs: Option<(GroupEpoch, GroupEpoch)>,
    /// Its members.
    pub members: Vec<MemberDescription>,
}

impl GroupDescription {
    /// The protocol type of share groups.
    pub const SHARE: &str = "share";

    /// Whether it is a share group. The members of a classic group may choose the same protocol type.
    pub fn is_share(&self) -> bool {
        self.epochs.is_some() && self.protocol_type == GroupDescription::SHARE
    }
}

impl GroupDescription {
    /// Replaces a description by an error if it shows a topic that the user may not describe.
    pub(super) fn conceal(description: &mut Result<Box<GroupDescription>, ErrorCode>, access: &mut dyn Access) {
        let members = description.iter().flat_map(|group| &group.members);
        let shown = members
            .flat_map(|member| member.state.partitions())
            .try_for_each(|partition| access.require(Operation::Describe, &partition.topic));
        if let Err(error) = shown {
            *description = Err(error);
        }
    }
}

/// A member of a [`GroupDescription`].
#[derive(Clone, Debug, Hash)]
pub struct MemberDescription {
    /// Its id.
    pub id: MemberId,
    /// Its instance id, if it is static.
    pub instance: Option<GroupInstanceId>,
    /// The `client.id` of its first request to this coordinator.
    pub client: Option<ClientId>,
    /// What it subscribes to and owns.
    pub state: MemberDetails,
}

/// The subscription and assignment of a member, as its group's protocol has them.
#[derive(Clone, Debug, Hash)]
pub enum MemberDetails {
    /// A member of a classic group.
    Classic {
        /// Its subscription, if the group is stable.
        metadata: Bytes,
        /// Its assignment.
        assignment: Bytes,
    },
    /// A member of a group of the consumer protocol.
    Consumer {
        /// Its member epoch.
        epoch: GroupEpoch,
        /// The topics that it names.
        topics: Vec<TopicName>,
        /// The pattern that it subscribes to.
        regex: Option<String>,
        /// What it owns.
        assigned: Vec<TopicPartition>,
        /// What it is to own.
        target: Vec<TopicPartition>,
        /// It still speaks the classic protocol.
        is_classic: bool,
    },
    /// A member of a share group.
    Share {
        /// Its member epoch.
        epoch: GroupEpoch,
        /// Its `client.rack`.
        rack: Option<RackId>,
        /// The topics that it subscribes to.
        topics: Vec<TopicName>,
        /// The partitions that it fetches from.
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
    /// The group.
    pub group: GroupId,
}

/// The response to a [`DeleteGroupsRequest`].
#[derive(Clone, Debug, Hash)]
pub struct DeleteGroupsResponse {
    /// Success, or why not (NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND).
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
    /// The group.
    pub group: GroupId,
    /// The partitions.
    pub partitions: Vec<TopicPartition>,
}

/// The response to an [`OffsetDeleteRequest`].
#[derive(Clone, Debug, Hash)]
pub struct OffsetDeleteResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// For each partition success, or GROUP_SUBSCRIBED_TO_TOPIC.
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
