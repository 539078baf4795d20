//! A directory of files to be packaged. Their modes do not depend on the umask.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

pub(super) struct StagingDir {
    root: PathBuf,
}

impl StagingDir {
    pub(super) fn new(root: PathBuf) -> StagingDir {
        StagingDir { root }
    }

    pub(super) fn write(&self, path: &str, content: impl AsRef<[u8]>, mode: u32) -> Result<(), String> {
        self.create(path, |path| {
            fs::write(path, content)?;
            fs::set_permissions(path, Permissions::from_mode(mode))
        })
    }

    pub(super) fn link(&self, path: &str, target: &str) -> Result<(), String> {
        self.create(path, |path| symlink(target, path))
    }

    fn create(&self, path: &str, create: impl FnOnce(&Path) -> io::Result<()>) -> Result<(), String> {
        let path = self.root.join(path);
        let mut parents = path.ancestors().skip(1).take_while(|parent| parent.starts_with(&self.root));
        parents
            .try_for_each(|parent| {
                fs::create_dir_all(parent)?;
                fs::set_permissions(parent, Permissions::from_mode(0o755))
            })
            .and_then(|()| create(&path))
            .map_err(|error| format!("{}: {error}", path.display()))
    }
}
