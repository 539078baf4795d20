//! Compares each node's metadata, as clients see it, with that of the other nodes and with the record of acknowledged
//! changes.

use std::collections::BTreeSet;

use protocol::messages::describe_configs::DescribeConfigsResource;
use protocol::messages::{
    DescribeAclsRequest, DescribeConfigsRequest, ListGroupsRequest, MetadataRequest, MetadataResponse,
};
use test_support::supervisor::{Supervisor, request};

use super::metadata_changes::{Ledger, MetadataItem, SETTING, TOPIC_RESOURCE};

const ANY: i8 = 1;
/// The DescribeConfigs `config_source` of a setting that was set on the topic.
const DYNAMIC_TOPIC_CONFIG: i8 = 1;

#[derive(Default)]
struct Image {
    items: BTreeSet<MetadataItem>,
    /// One line for each broker, partition, setting and ACL.
    lines: BTreeSet<String>,
}

pub(crate) async fn metadata(address: &str) -> Result<MetadataResponse, String> {
    request(address, &MetadataRequest { topics: None, ..Default::default() }).await
}

/// Checks that all nodes report the same metadata, and that it includes every acknowledged change.
pub(super) async fn check(nodes: &Supervisor, ledger: &Ledger) -> Result<(), String> {
    let mut images = Vec::new();
    let mut items = BTreeSet::new();
    for address in nodes.client_addresses() {
        images.push(read(&address).await?);
        let groups = request(&address, &ListGroupsRequest::default()).await?.groups;
        items.extend(groups.into_iter().map(|group| MetadataItem::Group(group.group_id)));
    }
    for (id, image) in (1..).zip(&images) {
        let differences: Vec<_> = image.lines.symmetric_difference(&images[0].lines).collect();
        if !differences.is_empty() {
            return Err(format!("the images of nodes 1 and {id} differ in {differences:#?}"));
        }
    }
    items.append(&mut images[0].items);
    let lost: Vec<_> = ledger.present.difference(&items).collect();
    let resurrected: Vec<_> = ledger.absent.intersection(&items).collect();
    match lost.is_empty() && resurrected.is_empty() {
        true => Ok(()),
        false => Err(format!("acknowledged changes are lost: missing {lost:?}, deleted but present {resurrected:?}")),
    }
}

async fn read(address: &str) -> Result<Image, String> {
    let mut image = Image::default();
    let metadata = metadata(address).await?;
    image.lines.insert(format!("cluster {:?}", metadata.cluster_id));
    image.lines.extend(metadata.brokers.iter().map(|broker| format!("{broker:?}")));
    let mut resources = Vec::new();
    for topic in metadata.topics {
        let name = topic.name.unwrap_or_default();
        image.lines.extend(topic.partitions.iter().map(|partition| format!("{name} {} {partition:?}", topic.topic_id)));
        image.items.insert(MetadataItem::Topic(name.clone()));
        let configuration_keys = Some(vec![SETTING.into()]);
        resources.push(DescribeConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: name,
            configuration_keys,
        });
    }
    for topic in request(address, &DescribeConfigsRequest { resources, ..Default::default() }).await?.results {
        for config in topic.configs.iter().filter(|config| config.config_source == DYNAMIC_TOPIC_CONFIG) {
            image.lines.insert(format!("{} {}={:?}", topic.resource_name, config.name, config.value));
            image.items.insert(MetadataItem::Setting(topic.resource_name.clone()));
        }
    }
    let all = DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    for acl in request(address, &all).await?.resources.into_iter().flat_map(|resource| resource.acls) {
        image.lines.insert(format!("{acl:?}"));
        image.items.insert(MetadataItem::Acl(acl.principal));
    }
    Ok(image)
}
