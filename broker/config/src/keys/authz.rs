//! Config keys for authorization and delegation tokens, with Kafka's names.

use super::key::ConfigType::{Boolean, Long, Password, String};
use super::key::{Check, ConfigKey as Key};

/// Kafka's authorizer class since 3.0, followed by its predecessors, which enforced the same ACLs.
const AUTHORIZERS: &[&str] = &[
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];

/// The keys, sorted by name.
pub(crate) static AUTHZ_KEYS: &[Key] = &[
    Key::broker(
        "allow.everyone.if.no.acl.found",
        Boolean,
        "false",
        "Whether all users may access a resource that has no ACLs. Once a resource has an ACL, only the principals \
         that its ACLs allow may access it.",
    ),
    Key::broker(
        "authorizer.class.name",
        String,
        "",
        "Set to `org.apache.kafka.metadata.authorizer.StandardAuthorizer` to enable ACLs. Setting `ottla.users` \
         enables them automatically, unless this setting is explicitly empty.",
    )
    .check(Check::Text(check_authorizer_class, "")),
    Key::broker(
        "delegation.token.expiry.check.interval.ms",
        Long,
        "3600000",
        "The interval between scans for expired delegation tokens, in milliseconds.",
    )
    .at_least(1),
    Key::broker(
        "delegation.token.expiry.time.ms",
        Long,
        "86400000",
        "How long a delegation token is valid before it must be renewed, in milliseconds.",
    )
    .at_least(1),
    Key::broker(
        "delegation.token.max.lifetime.ms",
        Long,
        "604800000",
        "The maximum lifetime of a delegation token, after which it cannot be renewed, in milliseconds.",
    )
    .at_least(1),
    Key::unset(
        "delegation.token.secret.key",
        Password,
        "The secret used to generate and verify delegation tokens. It must be the same on every node. If it is not \
         set, delegation tokens are disabled.",
    ),
    Key::broker(
        "security.inter.broker.protocol",
        String,
        "PLAINTEXT",
        "If `inter.broker.listener.name` is not set, brokers communicate over the listener named after this security \
         protocol.",
    )
    .check(Check::OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"])),
    Key::unset(
        "super.users",
        String,
        "A semicolon-separated list of principals, such as `User:alice`, that may perform any operation regardless of \
         ACLs.",
    ),
];

fn check_authorizer_class(class: &str) -> Result<(), std::string::String> {
    if class.is_empty() || AUTHORIZERS.contains(&class) {
        return Ok(());
    }
    Err(format!(
        "Java classes cannot be loaded; use {}, which is built in and enforces ACLs as Kafka does",
        AUTHORIZERS[0]
    ))
}
