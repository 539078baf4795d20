//! Checks that all brokers enforce ACLs alike. Any client can choose the broker that allows the most.

use super::Finding;

pub(super) const KEYS: [&str; 2] = ["authorizer.class.name", "allow.everyone.if.no.acl.found"];

/// `brokers` has each broker's ID and its values of [`KEYS`].
pub(super) fn differences(brokers: &[(i32, [Option<&str>; 2])]) -> Vec<Finding> {
    let has_no_acls = |[authorizer, _]: [Option<&str>; 2]| authorizer.is_none_or(str::is_empty);
    let allows_everyone = |[_, allows]: [Option<&str>; 2]| allows.is_some_and(|text| text.eq_ignore_ascii_case("true"));
    let finding = |is_open: &dyn Fn([Option<&str>; 2]) -> bool, key: &str, what: &str| {
        let open: Vec<String> =
            brokers.iter().filter(|(_, values)| is_open(*values)).map(|(id, _)| id.to_string()).collect();
        let message = format!("broker {} {what}, unlike the others", open.join(", "));
        let remedy = format!("give {key} the same value on every broker, and restart those that you change");
        (!open.is_empty() && open.len() < brokers.len()).then(|| Finding::fail("acls", message, remedy))
    };
    let found = [
        finding(&has_no_acls, KEYS[0], "enforces no ACLs"),
        finding(&allows_everyone, KEYS[1], "lets everyone use the resources that have no ACLs"),
    ];
    found.into_iter().flatten().collect()
}
