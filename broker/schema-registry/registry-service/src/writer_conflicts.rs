//! Detects other Schema Registries that use the same topic, as during a migration. Two writers could give one id to
//! two schemas, so this registry does not write while another may.

use bytes::Bytes;
use client::ClientError;
use cluster::LatencyClass;
use coordinators::group::{GroupRequest, GroupResponse};
use protocol::ErrorCode;
use protocol::messages::DescribeGroupsRequest;
use serde::Deserialize;
use state::cluster::OFFSETS_TOPIC;

use super::{RetryLater, SchemaRegistry};

/// The id and the protocol type of the Kafka group in which other registries elect their leader.
const GROUP: &str = "schema-registry";
const PROTOCOL_TYPE: &str = "sr";

/// The metadata of a member of the registries' leader election group.
#[derive(Deserialize)]
struct RegistryMember {
    host: String,
    port: u16,
    #[serde(default)]
    scheme: Option<String>,
    #[serde(default)]
    master_eligibility: bool,
}

impl SchemaRegistry {
    /// Returns the URL of another registry that is eligible to write, if any. Fails if the group in which registries
    /// elect their leader cannot be described; this registry then postpones its writes.
    pub(super) async fn other_writer(&self) -> Result<Option<String>, RetryLater> {
        if self.cluster.image().topic(OFFSETS_TOPIC).is_none() {
            return Ok(None);
        }
        let described = match self.groups.submit(GROUP, GroupRequest::Describe(vec![GROUP.to_owned()])).await {
            Ok(pending) => match pending.await {
                Ok(GroupResponse::Describe(groups)) => {
                    let registry_groups = groups.into_iter().filter(|group| group.protocol_type == PROTOCOL_TYPE);
                    registry_groups.flat_map(|group| group.members).map(|member| member.metadata).collect()
                }
                _ => return Err(RetryLater),
            },
            Err(ErrorCode::NOT_COORDINATOR) => self.describe_remote_group().await.map_err(|_| RetryLater)?,
            Err(_) => return Err(RetryLater),
        };
        Ok(described.iter().find_map(writer_url))
    }

    async fn describe_remote_group(&self) -> Result<Vec<Bytes>, ClientError> {
        let no_broker = |code: ErrorCode| ClientError::NoBroker { reason: code.to_string() };
        let coordinator = self.groups.coordinator_broker(GROUP).await.map_err(no_broker)?;
        let connection =
            self.cluster.peers().shared(&self.cluster.image(), coordinator, LatencyClass::Immediate).await?;
        let request = DescribeGroupsRequest { groups: vec![GROUP.to_owned()], ..Default::default() };
        let groups = connection.send(&request).await?.groups;
        let is_conclusive = |code| [ErrorCode::NONE, ErrorCode::GROUP_ID_NOT_FOUND].contains(&code);
        if let Some(group) = groups.iter().find(|group| !is_conclusive(group.error_code)) {
            return Err(no_broker(group.error_code));
        }
        let registry_groups = groups.into_iter().filter(|group| group.protocol_type == PROTOCOL_TYPE);
        Ok(registry_groups.flat_map(|group| group.members).map(|member| member.member_metadata).collect())
    }
}

fn writer_url(metadata: &Bytes) -> Option<String> {
    if metadata.is_empty() {
        // A member's metadata is empty while the group is rebalancing, so assume that the member may write.
        return Some("an unknown address".to_owned());
    }
    let member: RegistryMember = serde_json::from_slice(metadata).ok()?;
    let RegistryMember { host, port, scheme, master_eligibility } = member;
    master_eligibility.then(|| format!("{}://{host}:{port}", scheme.as_deref().unwrap_or("http")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_leader_eligible_registries_block_writes() {
        let metadata = |eligible: bool| {
            let text =
                format!(r#"{{"host":"h","port":8081,"master_eligibility":{eligible},"scheme":"https","version":1}}"#);
            writer_url(&Bytes::from(text))
        };
        assert_eq!((metadata(true).as_deref(), metadata(false)), (Some("https://h:8081"), None));
        assert!(writer_url(&Bytes::new()).is_some(), "the writer is not known yet");
        assert_eq!(writer_url(&Bytes::from_static(b"\0")), None);
    }
}
