//! A client that requests records and never reads them, as when its process hangs and is restarted.

use client::{ClientError, Cluster};
use protocol::frame::encode_request;
use protocol::messages::share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream, lookup_host};

use super::SHARE_GROUP;
use super::reader::{FETCH_VERSION, Fetch};
use crate::cluster::plan::QUEUE;
use crate::cluster::world::World;

/// Less than any response with a record, so none of them leaves the broker.
const RECEIVE_BUFFER_BYTES: u32 = 64;
const SHARE_FETCH_VERSION: i16 = 1;
const MEMBER_ID: &str = "c3RhbGxlZC1tZW1iZXItMQ";

/// Runs until it is cancelled, or meets an error.
pub(in crate::cluster) async fn request_forever(world: &World) -> Result<(), ClientError> {
    let cluster = Cluster::connect(&world.bootstrap(), "test").await?;
    let queue = world.pick(&world.ledger().partitions(QUEUE));
    let Some(partition) = queue.or_else(|| world.pick(&world.ledger().all_partitions())) else { return Ok(()) };
    let topic = cluster.topic(&partition.topic).await?;
    let address = cluster.address(topic.leader(partition.partition)?).unwrap_or_default();
    let frame = if *topic.name == *QUEUE {
        let partitions = vec![FetchPartition { partition_index: partition.partition, ..Default::default() }];
        let request = ShareFetchRequest {
            group_id: Some(SHARE_GROUP.to_owned()),
            member_id: Some(MEMBER_ID.to_owned()),
            max_records: 100,
            batch_size: 100,
            max_bytes: 1 << 20,
            topics: vec![FetchTopic { topic_id: topic.id, partitions }],
            ..Default::default()
        };
        encode_request(&request, SHARE_FETCH_VERSION, 0, None)
    } else {
        let offset = world.ledger().undeleted_offsets(&partition).start;
        encode_request(&Fetch::at(&partition, offset).request(), FETCH_VERSION, 0, None)
    };
    let patience_ms = if world.one_in(4) { 20_000 } else { 200 };
    while let Some(_connection) = send(&address, &frame.concat()).await
        && world.pause(patience_ms).await
    {}
    Ok(())
}

async fn send(address: &str, frame: &[u8]) -> Option<TcpStream> {
    let socket = TcpSocket::new_v4().ok()?;
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES).ok()?;
    let mut stream = socket.connect(lookup_host(address).await.ok()?.next()?).await.ok()?;
    stream.write_all(frame).await.ok().map(|()| stream)
}
