//! The data types of access control lists. The enum discriminants are Kafka's codes.

use alloc::string::String;
use core::fmt;

use serde::{Deserialize, Serialize};

/// The name of the one resource of type [`ResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// Stands for every user, every host, or every name in a literal pattern.
pub const WILDCARD: &str = "*";
/// The user that brokers, controllers and the simulator's own clients act as. Always a super user.
pub const INTERNAL_USER: &str = "trial/internal";

macro_rules! coded {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $code:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
        pub enum $name { $($variant = $code),+ }

        impl $name {
            /// All variants, in the order of their codes.
            pub const ALL: &'static [$name] = &[$($name::$variant),+];
            /// The variants' names, in the order of `ALL`.
            pub const NAMES: &'static [&'static str] = &[$(stringify!($variant)),+];

            pub fn from_code(code: i8) -> Option<$name> {
                Self::ALL.iter().copied().find(|variant| *variant as i8 == code)
            }

            pub fn from_name(name: &str) -> Option<$name> {
                Self::ALL.iter().copied().find(|variant| variant.name() == name)
            }

            /// The name that Kafka's tools use.
            pub fn name(self) -> &'static str {
                match self { $($name::$variant => stringify!($variant)),+ }
            }
        }
    };
}

coded! {
    /// The type of resource that an ACL protects.
    ResourceType { Topic = 2, Group = 3, Cluster = 4, TransactionalId = 5, DelegationToken = 6, User = 7 }
}

coded! {
    /// Whether an ACL's name is a resource's full name or a prefix.
    PatternType { Literal = 3, Prefixed = 4 }
}

coded! {
    Operation {
        All = 2, Read = 3, Write = 4, Create = 5, Delete = 6, Alter = 7, Describe = 8, ClusterAction = 9,
        DescribeConfigs = 10, AlterConfigs = 11, IdempotentWrite = 12, CreateTokens = 13, DescribeTokens = 14,
        TwoPhaseCommit = 15,
    }
}

coded! {
    /// Whether an ACL allows its operation or denies it.
    Permission { Deny = 2, Allow = 3 }
}

impl ResourceType {
    /// The operations that apply to this type of resource.
    pub fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            ResourceType::Topic => &[
                Read,
                Write,
                Create,
                Delete,
                Alter,
                Describe,
                DescribeConfigs,
                AlterConfigs,
            ],
            ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            ResourceType::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            ResourceType::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            ResourceType::DelegationToken => &[Describe],
            ResourceType::User => &[CreateTokens, DescribeTokens],
        }
    }
}

impl fmt::Display for ResourceType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ResourceType::Topic => "topic",
            ResourceType::Group => "group",
            ResourceType::Cluster => "cluster",
            ResourceType::TransactionalId => "transactional id",
            ResourceType::DelegationToken => "delegation token",
            ResourceType::User => "user",
        })
    }
}

/// An ACL (Kafka's `AclBinding`). ACLs sort by resource type and name, which lookups rely on.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub struct Acl {
    pub resource_type: ResourceType,
    /// The resource name or prefix.
    pub name: String,
    /// Whether `name` is a full name or a prefix.
    pub pattern_type: PatternType,
    /// The principal that the ACL applies to, such as `User:billing` or `User:*`.
    pub principal: String,
    /// The address that the user connects from, a range of addresses, or `*`.
    pub host: String,
    pub operation: Operation,
    pub permission: Permission,
}

/// Formats as, for example, `allow User:billing to Read topic orders`.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match self.permission {
            Permission::Allow => "allow",
            Permission::Deny => "forbid",
        };
        write!(
            f,
            "{verb} {} to {} {}",
            self.principal,
            self.operation.name(),
            self.resource_type
        )?;
        match self.pattern_type {
            PatternType::Literal => write!(f, " {}", self.name)?,
            PatternType::Prefixed => write!(f, "s with the prefix {}", self.name)?,
        }
        if self.host != WILDCARD {
            write!(f, " from {}", self.host)?;
        }
        Ok(())
    }
}

/// Selects ACLs by their fields. `None` accepts any value, so the default selects all.
#[derive(Clone, PartialEq, Eq, Default, Debug, Hash)]
pub struct AclFilter {
    pub resource_type: Option<ResourceType>,
    pub name: Option<String>,
    pub pattern_type: Option<PatternType>,
    /// Whether to also select wildcard and prefix ACLs that cover `name` (Kafka's pattern type MATCH).
    pub includes_covering: bool,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

/// The filter that selects only this ACL.
impl From<Acl> for AclFilter {
    fn from(acl: Acl) -> AclFilter {
        AclFilter {
            resource_type: Some(acl.resource_type),
            name: Some(acl.name),
            pattern_type: Some(acl.pattern_type),
            includes_covering: false,
            principal: Some(acl.principal),
            host: Some(acl.host),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
        }
    }
}

/// How much a request depends on a permission.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum Need {
    /// Without the permission, the request or a part of it is rejected.
    Required,
    /// The permission would be required, but the user has another one that suffices.
    Covered,
    /// The permission only decides what a listing shows, or would make a narrower permission unnecessary.
    Optional,
}
