//! `GET /api/me`: the authenticated principal and its cluster permissions, so that the console offers only pages that work.

use serde_json::{Value, json};
use state::acl::{Operation, Resource};

use super::kafka_client::ConsoleSession;

pub(super) fn describe(session: &ConsoleSession) -> Value {
    let principal = &session.client().principal;
    let can = |operation| session.authorize_quietly(operation, Resource::CLUSTER);
    json!({
        "principal": principal.to_string(),
        "anonymous": principal.is_anonymous(),
        "version": env!("CARGO_PKG_VERSION"),
        "node_id": session.broker().node_id(),
        "stale": session.is_stale(),
        "can": {
            "describe_cluster": can(Operation::Describe),
            "alter_cluster": can(Operation::Alter),
            "describe_cluster_configs": can(Operation::DescribeConfigs),
            "create_topics": can(Operation::Create),
        },
    })
}
