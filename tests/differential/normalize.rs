//! Normalizes values that differ between equivalent brokers: IDs, timestamps, addresses and error message text.

use std::any::Any;

use protocol::messages::describe_quorum::DescribeQuorumResponse;
use protocol::messages::{FetchResponse, ShareFetchResponse};
use protocol::records::batches;
use protocol::wire::Records;

use crate::broker_client::{BrokerClient, Outcome};
use crate::response_tree::{Tree, key_of};

/// Converts a response to a normalized tree.
pub(crate) fn normalize_response<R: std::fmt::Debug + Any>(side: &BrokerClient, outcome: &Outcome<R>) -> Tree {
    match outcome {
        Outcome::Response(response) => {
            let mut tree = Tree::parse(&format!("{response:?}"));
            if let Some(fetched) = (response as &dyn Any).downcast_ref::<FetchResponse>() {
                let mut records = fetched.responses.iter().flat_map(|topic| &topic.partitions).map(|p| &p.records);
                replace_records(&mut tree, &mut records);
            }
            if let Some(fetched) = (response as &dyn Any).downcast_ref::<ShareFetchResponse>() {
                let partitions = fetched.responses.iter().flat_map(|topic| &topic.partitions);
                let records: Vec<_> = partitions.map(|partition| Some(partition.records.clone())).collect();
                replace_records(&mut tree, &mut records.iter());
            }
            let mut generated = Vec::new();
            let is_quorum = (response as &dyn Any).is::<DescribeQuorumResponse>();
            normalize_tree(&mut tree, "", &mut NormalizeContext { side, is_quorum, generated: &mut generated });
            tree
        }
        Outcome::Closed => Tree::atom("closed"),
        Outcome::TimedOut => Tree::atom("no answer"),
        Outcome::NoResponse => Tree::atom("silent"),
        Outcome::Undecodable(error) => Tree::atom(format!("unreadable: {error}")),
    }
}

/// Fields that list a member's partitions or subscribed topics in no defined order. They are sorted before comparison.
const UNORDERED_LISTS: &[&str] = &["partitions", "subscribed_topic_names"];
/// ACL lists, which are unordered and may have several entries for one resource.
const ACL_LISTS: &[&str] = &["acls", "matching_acls"];

struct NormalizeContext<'a> {
    side: &'a BrokerClient,
    /// Whether offsets refer to the metadata log, which differs between the brokers.
    is_quorum: bool,
    /// The broker-generated member IDs that the scenario has not given a name, in order of appearance. Each ID is
    /// replaced by its index here, so that the two brokers' responses are comparable.
    generated: &'a mut Vec<String>,
}

fn normalize_tree(tree: &mut Tree, name: &str, context: &mut NormalizeContext<'_>) {
    match tree {
        Tree::Struct(fields) => {
            for (name, value) in fields {
                normalize_tree(value, name, context);
            }
        }
        Tree::List(items) => {
            for item in items.iter_mut() {
                normalize_tree(item, name, context);
            }
            if ACL_LISTS.contains(&name) {
                items.sort();
            } else if items.first().is_some_and(|item| key_of(item).is_some()) {
                items.sort_by_key(|item| key_of(item).map(|(_, key)| key));
            } else if UNORDERED_LISTS.contains(&name)
                && items.iter().all(|item| matches!(item, Tree::Atom(_) | Tree::Text(_)))
            {
                items.sort_by_key(|item| item.text().to_string());
            }
        }
        Tree::Atom(_) | Tree::Text(_) => normalize_leaf(tree, name, context),
    }
}

fn normalize_leaf(tree: &mut Tree, name: &str, context: &mut NormalizeContext<'_>) {
    let text = tree.text().to_string();
    let mask_by_sign = |text: &str| match text.parse::<i64>() {
        Ok(number) if number > 0 => Tree::atom("<above 0>"),
        Ok(number) if number < -1 => Tree::atom("<below -1>"),
        _ => Tree::atom(text),
    };
    let masked = match name {
        "throttle_time_ms" => Tree::atom("<time>"),
        "host" | "cluster_id" | "log_dir" | "client_host" if !text.is_empty() && text != "None" => Tree::atom("<own>"),
        "port"
        | "total_bytes"
        | "usable_bytes"
        | "log_append_time_ms"
        | "session_id"
        | "last_fetch_timestamp"
        | "last_caught_up_timestamp"
        | "last_timestamp"
        | "transaction_start_time_ms" => mask_by_sign(&text),
        // Mask the metadata log's offsets and epoch. The epoch varies too, because a slow start causes extra elections
        // in Kafka's quorum.
        "high_watermark" | "log_end_offset" | "leader_epoch" if context.is_quorum => mask_by_sign(&text),
        "producer_id" if text != "-1" => Tree::atom("<id>"),
        "error_message" | "batch_index_error_message" | "documentation" if !matches!(&*text, "None" | "NONE" | "") => {
            Tree::atom("<words>")
        }
        "topic_id" => normalize_topic_id(&text, context.side),
        "member_id" | "leader" | "name" | "protocol_data" | "key" => normalize_member_id(tree, &text, context),
        _ => return,
    };
    *tree = masked;
}

fn normalize_topic_id(text: &str, side: &BrokerClient) -> Tree {
    if text == "AAAAAAAAAAAAAAAAAAAAAA" {
        return Tree::atom("<none>");
    }
    match side.topic_name(text) {
        Some(name) => Tree::atom(format!("<id of {name}>")),
        None if *text == side.topic_id("").to_string() => Tree::atom("<unknown id>"),
        None => Tree::atom("<new id>"),
    }
}

/// Whether `text` is a generated member ID: a client or instance ID followed by a UUID.
fn is_generated(text: &str) -> bool {
    let uuid = text.len().checked_sub(36).and_then(|start| text.get(start..)).unwrap_or_default();
    let hyphens: Vec<usize> = uuid.match_indices('-').map(|(index, _)| index).collect();
    hyphens == [8, 13, 18, 23] && uuid.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}

fn normalize_member_id(tree: &Tree, text: &str, context: &mut NormalizeContext<'_>) -> Tree {
    if let Some(alias) = context.side.alias_of(text) {
        return Tree::atom(format!("<{alias}>"));
    }
    if !is_generated(text) {
        return tree.clone();
    }
    let index = context.generated.iter().position(|known| known == text).unwrap_or_else(|| {
        context.generated.push(text.to_string());
        context.generated.len() - 1
    });
    Tree::atom(format!("<new member {index}>"))
}

/// Replaces record data with a description of its batches. A truncated final batch is ignored, as clients do.
fn replace_records(tree: &mut Tree, records: &mut dyn Iterator<Item = &Option<Records>>) {
    match tree {
        Tree::Struct(fields) => {
            for (name, value) in fields {
                if name == "records" {
                    if let Some(records) = records.next().expect("as many records as partitions") {
                        *value = describe_batches(&records.clone().into_bytes());
                    }
                } else {
                    replace_records(value, records);
                }
            }
        }
        Tree::List(items) => items.iter_mut().for_each(|item| replace_records(item, records)),
        _ => {}
    }
}

fn describe_batches(bytes: &[u8]) -> Tree {
    let described = batches(bytes).map_while(Result::ok).map(|batch| {
        let append_time = batch.timestamp_type() == protocol::records::TimestampType::LogAppendTime;
        // Ignore the CRC if it covers a broker timestamp or a producer ID.
        let crc = if append_time || batch.has_producer_id() { 0 } else { batch.crc() };
        Tree::atom(format!(
            "{}..={} epoch {} attributes {:#x} records {} deltas {:?} bytes {} sequence {}/{} crc {crc:08x} valid {}",
            batch.base_offset(),
            batch.last_offset(),
            batch.partition_leader_epoch(),
            batch.attributes(),
            batch.record_count(),
            first_offset_deltas(&batch),
            batch.size_bytes(),
            batch.producer_epoch(),
            batch.base_sequence(),
            batch.is_crc_valid(),
        ))
    });
    Tree::List(described.collect())
}

/// The offset deltas of the first few records that can be read.
fn first_offset_deltas(batch: &protocol::records::Batch<'_>) -> Vec<i64> {
    let Some(Ok(piece)) = batch.record_pieces(1 << 20).next() else { return Vec::new() };
    let records = (&piece).into_iter().map_while(Result::ok);
    records.take(4).map(|record| record.offset - batch.base_offset()).collect()
}
