//! ACL resource types, operations, pattern types and permissions, with their Kafka protocol codes (KIP-11, KIP-290).

use serde::{Deserialize, Serialize};

macro_rules! numbered {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $id:literal, $text:literal;)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum $name { $($(#[$variant_doc])* $variant,)* }

        impl $name {
            /// All variants, by ascending code.
            pub const ALL: &[$name] = &[$($name::$variant,)*];

            /// The Kafka protocol code.
            pub const fn id(self) -> i8 {
                match self { $($name::$variant => $id,)* }
            }

            /// The name used in logs and tools.
            pub const fn name(self) -> &'static str {
                match self { $($name::$variant => $text,)* }
            }

            /// Returns the variant with this code, or `None` for unknown codes and filter-only codes such as `ANY`.
            pub fn from_id(id: i8) -> Option<$name> {
                $name::ALL.iter().copied().find(|known| known.id() == id)
            }
        }
    };
}

numbered! {
    /// The type of a resource that ACLs protect.
    ResourceType {
        /// A topic, identified by name.
        Topic = 2, "Topic";
        /// A consumer group, identified by group ID.
        Group = 3, "Group";
        /// The cluster, always named [`CLUSTER_NAME`].
        Cluster = 4, "Cluster";
        /// A transactional id.
        TransactionalId = 5, "TransactionalId";
        /// A delegation token, identified by token ID.
        DelegationToken = 6, "DelegationToken";
        /// A user, written as a principal: `User:alice`.
        User = 7, "User";
    }
}

numbered! {
    /// How an ACL's resource name is matched against a resource.
    PatternType {
        /// The names are equal, or the ACL's name is `*`.
        Literal = 3, "LITERAL";
        /// The resource name starts with the ACL's name.
        Prefixed = 4, "PREFIXED";
    }
}

numbered! {
    /// An operation on a resource. Its code is also its bit position in authorized-operations fields (KIP-430).
    Operation {
        /// Every operation.
        All = 2, "ALL";
        /// Read records or join a group.
        Read = 3, "READ";
        /// Produce records.
        Write = 4, "WRITE";
        /// Create a topic.
        Create = 5, "CREATE";
        /// Delete a resource, its records or its offsets.
        Delete = 6, "DELETE";
        /// Modify a resource.
        Alter = 7, "ALTER";
        /// Read a resource's metadata.
        Describe = 8, "DESCRIBE";
        /// Inter-broker operations.
        ClusterAction = 9, "CLUSTER_ACTION";
        /// Read a resource's configuration.
        DescribeConfigs = 10, "DESCRIBE_CONFIGS";
        /// Change a resource's configuration.
        AlterConfigs = 11, "ALTER_CONFIGS";
        /// Produce with a producer ID, to any topic.
        IdempotentWrite = 12, "IDEMPOTENT_WRITE";
        /// Create delegation tokens for a user.
        CreateTokens = 13, "CREATE_TOKENS";
        /// List a user's delegation tokens.
        DescribeTokens = 14, "DESCRIBE_TOKENS";
    }
}

impl Operation {
    /// This operation's bit in an operation bit set.
    pub const fn bit(self) -> u16 {
        1 << self.id()
    }
}

numbered! {
    /// Whether an ACL allows or denies. Deny takes precedence.
    Permission {
        /// Denies the operation.
        Deny = 2, "DENY";
        /// Allows the operation.
        Allow = 3, "ALLOW";
    }
}

/// The only valid name of the cluster resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// In an ACL, matches any resource name or any host.
pub const WILDCARD: &str = "*";
/// In an ACL, matches any principal.
pub const WILDCARD_PRINCIPAL: &str = "User:*";

/// The target of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resource<'a> {
    /// The resource type.
    pub kind: ResourceType,
    /// The resource name.
    pub name: &'a str,
}

impl<'a> Resource<'a> {
    /// The cluster resource.
    pub const CLUSTER: Resource<'static> = Resource { kind: ResourceType::Cluster, name: CLUSTER_NAME };

    /// A topic.
    pub const fn topic(name: &'a str) -> Resource<'a> {
        Resource { kind: ResourceType::Topic, name }
    }

    /// A group.
    pub const fn group(name: &'a str) -> Resource<'a> {
        Resource { kind: ResourceType::Group, name }
    }

    /// A transactional id.
    pub const fn transactional_id(name: &'a str) -> Resource<'a> {
        Resource { kind: ResourceType::TransactionalId, name }
    }

    /// The resource for a user. `name` is a principal such as `User:alice`.
    pub const fn user(name: &'a str) -> Resource<'a> {
        Resource { kind: ResourceType::User, name }
    }

    /// A delegation token, identified by token ID.
    pub const fn token(name: &'a str) -> Resource<'a> {
        Resource { kind: ResourceType::DelegationToken, name }
    }
}
