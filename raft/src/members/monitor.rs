//! Background checks of a running node against its peers.
//!
//! The node polls the configured nodes. That keeps every node informed of every other node's address and log position, and it
//! detects two conditions under which the node must stop: its image differs from the cluster's, or it has been fenced by
//! `ottla cluster recover`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use state::cluster::Image;
use tokio::time::{Instant, sleep};

use super::connections::Target;
use super::inquiry::Round;
use super::lock;
use super::message::{CallError, Reply, Request, Unwelcome};
use super::node::Node;
use crate::config::METADATA_DIR;
use crate::member::Core;
use crate::runtime::blocking;
use crate::types::{is_quorum, node_id};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Shorter, because a restarting controller waits for its observers to connect.
const LEADERLESS_POLL_INTERVAL: Duration = Duration::from_millis(100);
const SAVE_INTERVAL: Duration = Duration::from_millis(250);
/// A node that differs from the controller, with no majority to settle it, stops after this many comparisons in a row.
pub(super) const DISPUTES_MAX: u32 = 5;
/// Hashing a large, changing image uses at most this fraction of a processor.
const HASH_DUTY_DIVISOR: u32 = 20;

/// The last hash of this node's image.
#[derive(Default)]
pub(super) struct ImageHashes(Mutex<Option<Hashed>>);

#[derive(Clone, Copy)]
struct Hashed {
    index: u64,
    hash: u32,
    next_at: Instant,
}

/// The result of comparing images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    /// The controller or a majority has the same image.
    Equal,
    /// No relevant peer was at the same entry.
    Unknown,
    /// The controller's image differs, and no majority says which one is right.
    Disputed,
    /// A majority agrees on another image.
    Outvoted,
}

impl ImageHashes {
    /// The hash of the image after entry `index`, if that is the current image and hashing is not rate-limited.
    pub(super) async fn at(&self, core: &Core, index: u64) -> Option<u32> {
        let (last, image, begun) = (*lock(&self.0), core.published.image(), Instant::now());
        match last {
            Some(last) if last.index == index => return Some(last.hash),
            Some(last) if begun < last.next_at => return None,
            _ if image.applied_index() != index => return None,
            _ => {}
        }
        let (hash, took) = blocking(move || {
            let begun = Instant::now();
            (hash(&image), begun.elapsed())
        })
        .await
        .ok()?;
        *lock(&self.0) = Some(Hashed { index, hash, next_at: Instant::now() + took * HASH_DUTY_DIVISOR });
        Some(hash)
    }
}

fn hash(image: &Image) -> u32 {
    let mut json = Vec::new();
    image.records().fold(0, |hash, record| {
        json.clear();
        // Snapshots use the same serialization, so this cannot fail.
        let _ = serde_json::to_writer(&mut json, &record);
        crc32c::crc32c_append(hash, &json)
    })
}

/// Polls the peers until this node must stop.
pub(super) async fn run(node: &Node, core: &Core) {
    let mut disputes = 0;
    loop {
        let round = node.inquire().await;
        for (_, error) in &round.missing {
            if let CallError::Unwelcome(Unwelcome::Fenced(reason)) = error {
                return node.fail(reason.clone());
            }
        }
        disputes = match compare_images(node, core, &round).await {
            Comparison::Equal => 0,
            Comparison::Unknown => disputes,
            Comparison::Disputed => disputes + 1,
            Comparison::Outvoted => DISPUTES_MAX,
        };
        if disputes >= DISPUTES_MAX {
            return node.fail(diverged());
        }
        let has_controller = node.is_in_office(core) || round.answered.iter().any(|(_, known)| known.leader.is_some());
        sleep(if has_controller { POLL_INTERVAL } else { LEADERLESS_POLL_INTERVAL }).await;
    }
}

/// The error message for a node whose image differs from the cluster's.
pub(super) fn diverged() -> String {
    format!(
        "this node's metadata differs from the cluster's at the same log entry, probably because a node was once restored from \
         an older copy. This node's files are unchanged. To replace its metadata with the cluster's, move {METADATA_DIR} out \
         of its data directory and start it again"
    )
}

/// Compares this node's image with those of the voters that have applied exactly the same entries.
pub(super) async fn compare_images(node: &Node, core: &Core, round: &Round) -> Comparison {
    let index = core.published.image().applied_index();
    let at_index =
        |known: &super::message::Known| known.status.as_ref().is_some_and(|status| status.applied_index == index);
    let peers: Vec<_> = round.answered.iter().filter(|(_, known)| index > 0 && at_index(known)).collect();
    if peers.is_empty() {
        return Comparison::Unknown;
    }
    let Some(own) = node.image_hashes.at(core, index).await else { return Comparison::Unknown };
    let mut hashes = BTreeMap::from([(node.me.node_id, own)]);
    for (peer, _) in peers {
        let request = Request::ImageHash { index };
        let answer =
            node.connections.call(Target::Member(peer.member()), request, node.connections.request_timeout).await;
        if let Ok(Reply::ImageHash(Some(hash))) = answer.map(|answer| answer.reply) {
            hashes.insert(peer.node_id, hash);
        }
    }
    let membership = core.membership();
    let has_majority =
        |hash: &u32| is_quorum(membership.membership().get_joint_config(), |id| hashes.get(&node_id(id)) == Some(hash));
    let of_controller = node.leader().and_then(|(_, controller)| hashes.get(&controller.node_id));
    match (hashes.values().find(|hash| has_majority(hash)), of_controller) {
        (Some(hash), _) if *hash != own => Comparison::Outvoted,
        (None, Some(hash)) if *hash != own => Comparison::Disputed,
        (None, None) => Comparison::Unknown,
        _ => Comparison::Equal,
    }
}

/// Saves the peers' log positions whenever they change. Never returns.
pub(super) async fn keep_positions_saved(node: &Arc<Node>, core: &Core) {
    loop {
        node.save_positions(core).await;
        sleep(SAVE_INTERVAL).await;
    }
}
