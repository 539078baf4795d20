//! `GET /api/lag`: the group with the highest lag on each topic.

use std::collections::BTreeMap;

use protocol::Uuid;
use serde_json::{Map, Value, json};
use state::acl::{Operation, Resource};

use super::super::Problem;
use super::super::asker::Asker;
use super::lag::Lag;
use super::overview::{Entry, scan};

pub(in super::super) async fn tell(asker: &Asker) -> Result<Value, Problem> {
    let mut slowest = BTreeMap::<Uuid, (Lag, String)>::new();
    let compare = |entry: Entry| {
        for (topic, lag) in entry.lags.into_iter().flatten() {
            let (most, group) = slowest.entry(topic).or_insert_with(|| (lag, entry.group.group_id.clone()));
            if lag.records > most.records {
                (most.records, *group) = (lag.records, entry.group.group_id.clone());
            }
            // The maximum is known only if every group's lag is.
            *most = most.exact_if(lag.is_exact);
        }
    };
    let coverage = scan(asker, true, compare).await?;
    let image = asker.image();
    let told = |(topic, (lag, group)): (Uuid, (Lag, String))| {
        let name = &image.topic_by_id(topic)?.name;
        let mut row = json!({ "group": group });
        lag.exact_if(coverage.complete).write_to(&mut row);
        asker.may_see(Operation::Describe, Resource::topic(name)).then(|| (name.to_string(), row))
    };
    let mut response = json!(coverage);
    response["topics"] = slowest.into_iter().filter_map(told).collect::<Map<_, _>>().into();
    Ok(response)
}
