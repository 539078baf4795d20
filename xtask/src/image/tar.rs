//! A deterministic POSIX ustar writer.

use std::io;

use ::tar::{Builder, EntryType, Header};

/// The type and content of an entry.
pub(crate) enum EntryKind<'a> {
    Directory,
    File(&'a [u8]),
    /// A symlink target, either absolute or relative to the link's directory.
    Link(&'a str),
}

/// The owner and permissions of an entry.
#[derive(Clone, Copy)]
pub(crate) struct Access {
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
}

/// Builds a tar archive in memory, which is acceptable because the container images are small.
pub(crate) struct TarWriter {
    builder: Builder<Vec<u8>>,
    /// Modification time of all entries, in Unix seconds.
    mtime_s: u64,
}

impl TarWriter {
    pub(crate) fn new(mtime_s: u64) -> TarWriter {
        TarWriter { builder: Builder::new(Vec::new()), mtime_s }
    }

    /// Adds an entry. `path` is relative, without a slash at its end.
    ///
    /// # Errors
    /// The path or the link's target does not fit into a ustar header.
    pub(crate) fn add(&mut self, path: &str, access: Access, kind: &EntryKind<'_>) -> Result<(), String> {
        self.append(path, access, kind).map_err(|error| format!("{path}: {error}"))
    }

    fn append(&mut self, path: &str, access: Access, kind: &EntryKind<'_>) -> io::Result<()> {
        let mut header = Header::new_ustar();
        let (entry_type, path, content): (_, _, &[u8]) = match kind {
            EntryKind::Directory => (EntryType::Directory, format!("{path}/"), b""),
            EntryKind::File(content) => (EntryType::Regular, path.to_owned(), content),
            EntryKind::Link(target) => {
                header.set_link_name_literal(target)?;
                (EntryType::Symlink, path.to_owned(), b"")
            }
        };
        header.set_entry_type(entry_type);
        header.set_path(path)?;
        header.set_mode(access.mode);
        header.set_uid(access.uid.into());
        header.set_gid(access.gid.into());
        header.set_size(content.len() as u64);
        header.set_mtime(self.mtime_s);
        header.set_cksum();
        self.builder.append(&header, content)
    }

    /// Returns the archive, terminated by two zero blocks.
    pub(crate) fn finish(self) -> Vec<u8> {
        self.builder.into_inner().expect("writing to a Vec cannot fail")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    #[test]
    fn system_tar_lists_the_written_entries() {
        let long = format!("{}/{}", "d".repeat(90), "f".repeat(90));
        let mut tar = TarWriter::new(1_000_000_000);
        let access = |mode| Access { mode, uid: 1001, gid: 0 };
        tar.add("data", access(0o775), &EntryKind::Directory).expect("the entry is added");
        tar.add("data/run", access(0o755), &EntryKind::File(b"#!/bin/sh\n")).expect("the entry is added");
        tar.add("data/link", access(0o777), &EntryKind::Link("/data/run")).expect("the entry is added");
        tar.add(&long, access(0o644), &EntryKind::File(&[7; 513])).expect("the entry is added");
        assert!(tar.add(&"x".repeat(101), access(0), &EntryKind::Directory).is_err());
        let mut child = Command::new("tar")
            .args(["-tv", "--numeric-owner", "--utc"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("tar is installed");
        let bytes = tar.finish();
        assert_eq!(bytes.len() % 512, 0);
        std::io::Write::write_all(&mut child.stdin.take().expect("stdin is piped"), &bytes).expect("tar reads stdin");
        let output = child.wait_with_output().expect("tar exits");
        let listed = String::from_utf8_lossy(&output.stdout);
        let lines: Vec<Vec<&str>> = listed.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(lines[0], ["drwxrwxr-x", "1001/0", "0", "2001-09-09", "01:46", "data/"]);
        assert_eq!(lines[1][..3], ["-rwxr-xr-x", "1001/0", "10"]);
        assert_eq!(lines[2][5..], ["data/link", "->", "/data/run"]);
        assert_eq!((lines[3][2], lines[3][5]), ("513", long.as_str()));
        assert!(output.status.success());
    }
}
