//! The marker file with which a node that has no controller list remembers that it is a cluster member.

use std::io;
use std::path::Path;

use config::member_address;
use raft::{JOINED_FILE, MemberAddress};
use storage::{OsDisk, file_io};

/// The key under which the file holds the address of the node's controller listener.
const ADDRESS_KEY: &str = "controller.address=";

/// Returns the stored address of this node's controller listener, if any. Blocks on I/O.
pub(super) fn stored_address(data_dir: &Path) -> io::Result<Option<String>> {
    let content = file_io::read_file(&OsDisk, &data_dir.join(JOINED_FILE))?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&content).lines().find_map(|line| line.strip_prefix(ADDRESS_KEY)).map(str::to_owned))
}

/// Durably writes the file. `address` serves as the controller list if the node starts without one. Blocks on I/O.
pub(super) fn write(data_dir: &Path, address: Option<(String, u16)>) -> io::Result<()> {
    let mut content = "This node has joined other nodes, so it starts as a cluster member.\n".to_owned();
    if let Some(address) = address.map(|(host, port)| member_address(&MemberAddress { node_id: None, host, port })) {
        if stored_address(data_dir)?.as_ref() == Some(&address) {
            return Ok(());
        }
        content += &format!("{ADDRESS_KEY}{address}\n");
    }
    file_io::write_file(&OsDisk, &data_dir.join(JOINED_FILE), content.as_bytes())
}
