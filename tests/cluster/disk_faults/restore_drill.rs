//! A restore drill: a copy of one node's directory runs on other addresses while the original is alive.

use std::path::Path;
use std::time::{Duration, Instant};

use test_support::supervisor::Supervisor;

use super::files;
use super::plan::VoterList;
use crate::workload::{BUSY_TOPIC, SETTINGS, metadata_changes, metadata_image};

/// How long the cloned node runs. It is longer than the broker session timeout, because only after that timeout could a
/// clone take the original node's place.
const DRILL_DURATION: Duration = Duration::from_secs(4);
const DRILL_TOPIC: &str = "made-in-the-drill";

/// Runs the clone and changes topics on it. The original cluster must be unaffected, whether the clone serves or
/// fails to start.
pub(super) async fn run_clone(production: &mut Supervisor, id: i32, backup: &Path, voters: VoterList) {
    let original = production.node(id);
    let mut drill = Supervisor::new(3, &original.program, &SETTINGS);
    let clone = drill.node(id);
    match voters {
        VoterList::OnlyItself => {
            clone.settings.push(format!("controller.quorum.voters={id}@{}", clone.controller_address()))
        }
        VoterList::ThreeNewAddresses => {}
        VoterList::Production => clone.settings = original.settings.clone(),
    }
    files::copy(backup, &clone.data_dir);
    clone.start();
    let (address, host) = (clone.client_address(), clone.host.clone());
    let operator = tokio::spawn(async move {
        loop {
            let _ = metadata_changes::create_topic(&address, DRILL_TOPIC).await;
            let _ = metadata_changes::delete_topic(&address, BUSY_TOPIC).await;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    });
    let started = Instant::now();
    while started.elapsed() < DRILL_DURATION {
        drill.run_for(Duration::from_millis(200)).await;
        assert_untouched(production, &host).await;
    }
    operator.abort();
    drill.node(id).kill();
    assert_untouched(production, &host).await;
}

async fn assert_untouched(production: &mut Supervisor, clone_host: &str) {
    for address in production.client_addresses() {
        let metadata =
            production.wait_until("production responds", async |_| metadata_image::metadata(&address).await).await;
        let has_topic = |name| metadata.topics.iter().any(|topic| topic.name.as_deref() == Some(name));
        assert!(metadata.brokers.iter().all(|broker| broker.host != clone_host), "the clone has joined production");
        assert!(has_topic(BUSY_TOPIC) && !has_topic(DRILL_TOPIC), "a change on the clone has reached production");
    }
}
