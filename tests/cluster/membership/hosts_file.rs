//! Gives a node its own `/etc/hosts`, so that a test can play a DNS server that is late or inconsistent.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use test_support::skips::{Missing, skip};
use test_support::supervisor::Node;

pub(super) struct HostsFile(PathBuf);

impl HostsFile {
    /// Makes `node` run in a mount namespace. Returns `None` if that is not permitted.
    pub(super) fn install(node: &mut Node) -> Option<HostsFile> {
        let works = |flags: &&str| Command::new("unshare").args([flags, "true"]).status().is_ok_and(|s| s.success());
        let Some(flags) = ["-m", "-rm"].into_iter().find(works) else {
            skip(Missing::Permission, "unshare cannot be used");
            return None;
        };
        let [hosts, text, script] = ["hosts", "txt", "sh"].map(|extension| node.data_dir.with_extension(extension));
        let command = format!("mount --bind {} /etc/hosts && exec {} \"$@\"", hosts.display(), node.program.display());
        fs::write(&text, format!("#!/bin/sh\nexec unshare {flags} sh -c '{command}' - \"$@\"\n")).unwrap();
        // Another process writes the script. If this one did, a concurrent fork could keep it open, and so unexecutable.
        assert!(Command::new("install").args([&text, &script]).status().unwrap().success());
        node.program = script;
        let hosts = HostsFile(hosts);
        hosts.publish(&[]);
        Some(hosts)
    }

    /// Replaces the pairs of IP address and name.
    pub(super) fn publish(&self, entries: &[(&str, &str)]) {
        let lines: String = entries.iter().map(|(ip, name)| format!("{ip} {name}\n")).collect();
        fs::write(&self.0, format!("127.0.0.1 localhost\n{lines}")).unwrap();
    }
}
