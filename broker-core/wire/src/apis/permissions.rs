//! Authorization checks for the parts of a response that do not come from the core, such as results for nonexistent
//! topics.

use broker_core::config::Difference;
use broker_core::protocol::ErrorCode;
use broker_core::types::acl::{CLUSTER_NAME, Operation, ResourceType};

use crate::plan::Context;

impl Context<'_> {
    /// The authorization error, if the session's user lacks this permission.
    pub(super) fn denial(&self, operation: Operation, resource_type: ResourceType, name: &str) -> Option<ErrorCode> {
        let authorizer = self.catalog.authorizer.as_ref()?;
        let is_allowed = authorizer.allows(&self.catalog.acls, self.user, operation, (resource_type, name));
        (!is_allowed).then(|| ErrorCode::denial_of(resource_type))
    }

    pub(super) fn topic_denial(&self, operation: Operation, topic: &str) -> Option<ErrorCode> {
        self.denial(operation, ResourceType::Topic, topic)
    }

    pub(super) fn cluster_denial(&self, operation: Operation) -> Option<ErrorCode> {
        self.denial(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    pub(super) fn transaction_denial(&self, transactional_id: &str) -> Option<ErrorCode> {
        self.denial(Operation::Write, ResourceType::TransactionalId, transactional_id)
    }

    pub(super) fn commit_denial(&self, group: &str, topic: &str) -> Option<ErrorCode> {
        let of_group = self.denial(Operation::Read, ResourceType::Group, group);
        of_group.or_else(|| self.topic_denial(Operation::Read, topic))
    }

    /// The user's authorized operations on a resource as a bit field, or Kafka's value for "omitted" if they were not
    /// requested (KIP-430).
    pub(super) fn operations(&self, resource_type: ResourceType, name: &str, is_requested: bool) -> i32 {
        if !is_requested {
            return i32::MIN;
        }
        let is_allowed = |operation: &Operation| self.denial(*operation, resource_type, name).is_none();
        let has_configs = resource_type != ResourceType::Group || self.config.version.has(Difference::ConsumerProtocol);
        let exists = |operation: &Operation| {
            has_configs || !matches!(operation, Operation::DescribeConfigs | Operation::AlterConfigs)
        };
        let allowed = resource_type
            .operations()
            .iter()
            .copied()
            .filter(exists)
            .filter(is_allowed);
        allowed
            .filter(|_| is_allowed(&Operation::Describe))
            .map(|operation| 1 << operation as i32)
            .sum()
    }
}
