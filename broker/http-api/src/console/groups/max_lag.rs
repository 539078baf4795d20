//! `GET /api/lag`: the group with the highest lag on each topic.

use std::collections::BTreeMap;

use protocol::Uuid;
use serde_json::{Map, Value, json};
use state::acl::{Operation, Resource};

use super::super::ApiError;
use super::super::kafka_client::ConsoleSession;
use super::lag::Lag;
use super::overview::{GroupEntry, scan};

pub(in super::super) async fn max_lag_by_topic(session: &ConsoleSession) -> Result<Value, ApiError> {
    let mut max_lags = BTreeMap::<Uuid, (Lag, String)>::new();
    let compare = |entry: GroupEntry| {
        for (topic, lag) in entry.lags.into_iter().flatten() {
            let (max_lag, group) = max_lags.entry(topic).or_insert_with(|| (lag, entry.group.group_id.clone()));
            if lag.records > max_lag.records {
                (max_lag.records, *group) = (lag.records, entry.group.group_id.clone());
            }
            // The maximum is exact only if the lag of every group is exact.
            *max_lag = max_lag.exact_if(lag.is_exact);
        }
    };
    let coverage = scan(session, true, compare).await?;
    let image = session.image();
    let to_row = |(topic, (lag, group)): (Uuid, (Lag, String))| {
        let name = &image.topic_by_id(topic)?.name;
        let mut row = json!({ "group": group });
        lag.exact_if(coverage.complete).write_to(&mut row);
        session.authorize_quietly(Operation::Describe, Resource::topic(name)).then(|| (name.to_string(), row))
    };
    let mut response = json!(coverage);
    response["topics"] = max_lags.into_iter().filter_map(to_row).collect::<Map<_, _>>().into();
    Ok(response)
}
