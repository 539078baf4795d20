//! Detects other Schema Registries that use the same topic, as during a migration. Two writers could give one id to
//! two schemas, so this registry does not write while another may.

use bytes::Bytes;
use client::ClientError;
use protocol::ErrorCode;
use protocol::messages::DescribeGroupsRequest;
use serde::Deserialize;
use state::cluster::OFFSETS_TOPIC;
use state::group::{GroupRequest, GroupResponse};

use super::{NotNow, SchemaRegistry};
use crate::cluster::Answers;

/// The group in which other registries elect their leader, and its protocol type.
const GROUP: &str = "schema-registry";
const PROTOCOL_TYPE: &str = "sr";

/// The metadata of a member of that group.
#[derive(Deserialize)]
struct Member {
    host: String,
    port: u16,
    #[serde(default)]
    scheme: Option<String>,
    #[serde(default)]
    master_eligibility: bool,
}

impl SchemaRegistry {
    /// Returns the URL of another registry that is eligible to write, if any. Fails, blocking writes, while the group
    /// cannot be described.
    pub(super) async fn other_writer(&self) -> Result<Option<String>, NotNow> {
        if self.cluster.image().topic(OFFSETS_TOPIC).is_none() {
            return Ok(None);
        }
        let described = match self.groups.submit(GROUP, GroupRequest::Describe(vec![GROUP.to_owned()])).await {
            Ok(answer) => match answer.await {
                Ok(GroupResponse::Describe(groups)) => {
                    let of_registries = groups.into_iter().filter(|group| group.protocol_type == PROTOCOL_TYPE);
                    of_registries.flat_map(|group| group.members).map(|member| member.metadata).collect()
                }
                _ => return Err(NotNow),
            },
            Err(ErrorCode::NOT_COORDINATOR) => self.described_elsewhere().await.map_err(|_| NotNow)?,
            Err(_) => return Err(NotNow),
        };
        Ok(described.iter().find_map(writer))
    }

    async fn described_elsewhere(&self) -> Result<Vec<Bytes>, ClientError> {
        let no_broker = |code: ErrorCode| ClientError::NoBroker { reason: code.to_string() };
        let coordinator = self.groups.coordinator_of(GROUP).await.map_err(no_broker)?;
        let connection = self.cluster.peers().shared(&self.cluster.image(), coordinator, Answers::Soon).await?;
        let request = DescribeGroupsRequest { groups: vec![GROUP.to_owned()], ..Default::default() };
        let groups = connection.send(&request).await?.groups;
        let is_answer = |code| [ErrorCode::NONE, ErrorCode::GROUP_ID_NOT_FOUND].contains(&code);
        if let Some(group) = groups.iter().find(|group| !is_answer(group.error_code)) {
            return Err(no_broker(group.error_code));
        }
        let of_registries = groups.into_iter().filter(|group| group.protocol_type == PROTOCOL_TYPE);
        Ok(of_registries.flat_map(|group| group.members).map(|member| member.member_metadata).collect())
    }
}

fn writer(metadata: &Bytes) -> Option<String> {
    if metadata.is_empty() {
        // The group is rebalancing.
        return Some("an unknown address".to_owned());
    }
    let member: Member = serde_json::from_slice(metadata).ok()?;
    let Member { host, port, scheme, master_eligibility } = member;
    master_eligibility.then(|| format!("{}://{host}:{port}", scheme.as_deref().unwrap_or("http")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_those_who_may_write_are_in_the_way() {
        let metadata = |eligible: bool| {
            let text =
                format!(r#"{{"host":"h","port":8081,"master_eligibility":{eligible},"scheme":"https","version":1}}"#);
            writer(&Bytes::from(text))
        };
        assert_eq!((metadata(true).as_deref(), metadata(false)), (Some("https://h:8081"), None));
        assert!(writer(&Bytes::new()).is_some(), "nobody knows yet who will");
        assert_eq!(writer(&Bytes::from_static(b"\0")), None);
    }
}
