//! Starts a cluster on the directories of an earlier release, from `tests/released/samples`, and checks that their
//! records stay.

use std::fs;
use std::io::{self, Read};
use std::path::Path;

use client::{ClientError, Cluster, TopicPartition};
use protocol::records::{Codec, batches, decompress};

use super::clients::reader::Fetch;

const ARCHIVE_BYTES_MAX: usize = 1 << 28;
/// The others have an open transaction, or are compacted.
const CHECKED_TOPICS: [&str; 3] = ["grown", "numbered", "segments"];

/// Three data directories, and the listing of what they hold.
#[derive(Clone)]
pub(super) struct Sample {
    pub(super) name: String,
    archive: Vec<u8>,
    listing: String,
}

impl Sample {
    /// Reads from the real machine, so call this before the simulation starts.
    pub(super) fn read_all() -> io::Result<Vec<Sample>> {
        let mut samples = Vec::new();
        for release in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../released/samples"))? {
            let release = release?;
            for name in ["three-nodes-stopped", "three-nodes-killed"] {
                let path = release.path().join(name);
                // The oldest releases had no clusters.
                if let Ok(archive) = fs::read(path.with_extension("tar.zst")) {
                    let name = format!("{}/{name}", release.file_name().display());
                    samples.push(Sample { name, archive, listing: fs::read_to_string(path.with_extension("txt"))? });
                }
            }
        }
        samples.sort_by(|first, second| first.name.cmp(&second.name));
        Ok(samples)
    }

    pub(super) fn unpack(&self, node_id: u8, dir: &Path) -> io::Result<()> {
        let archive = decompress(Codec::Zstd, &self.archive, ARCHIVE_BYTES_MAX).map_err(io::Error::other)?;
        for entry in tar::Archive::new(&archive[..]).entries()? {
            let (mut entry, mut content) = (entry?, Vec::new());
            let Ok(path) = entry.path()?.strip_prefix(format!("data/node-{node_id}")).map(|path| dir.join(path)) else {
                continue;
            };
            entry.read_to_end(&mut content)?;
            if entry.header().entry_type().is_dir() { fs::create_dir_all(path)? } else { fs::write(path, content)? }
        }
        Ok(rustix::fs::syncfs(fs::File::open(dir)?)?)
    }

    pub(super) async fn check(&self, cluster: &Cluster) -> Result<(), ClientError> {
        for (partition, offset, crc) in self.listing.lines().filter_map(parse_batch) {
            check_batch(cluster, &partition, offset, crc, &self.name).await?;
        }
        Ok(())
    }
}

/// Fails the run unless the batch at `offset` has this checksum.
pub(super) async fn check_batch(
    cluster: &Cluster,
    partition: &TopicPartition,
    offset: i64,
    crc: u32,
    origin: &str,
) -> Result<(), ClientError> {
    let leader = cluster.topic(&partition.topic).await?.leader(partition.partition)?;
    let fetch = Fetch { max_bytes: 1, ..Fetch::at(partition, offset) };
    let data = fetch.send(&*cluster.broker(leader).await?).await?;
    let bytes = data.records.map(|records| records.into_bytes()).unwrap_or_default();
    if !batches(&bytes).flatten().take(1).any(|batch| batch.is_crc_valid() && batch.crc() == crc) {
        simos::fail(&format!("{partition} of {origin} lacks its batch at offset {offset}"));
    }
    Ok(())
}

/// Returns the partition, the last offset and the checksum from `batch numbered-0@0002 last=3 … crc=b13a4a15`.
fn parse_batch(line: &str) -> Option<(TopicPartition, i64, u32)> {
    let (topic, index) = line.strip_prefix("batch ")?.split_once('@')?.0.rsplit_once('-')?;
    let field = |name| line.split(' ').find_map(|word| word.strip_prefix(name));
    let (offset, crc) = (field("last=")?.parse().ok()?, u32::from_str_radix(field("crc=")?, 16).ok()?);
    CHECKED_TOPICS.contains(&topic).then_some((TopicPartition::new(topic, index.parse().ok()?), offset, crc))
}
