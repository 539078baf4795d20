//! The Python wheel: the sources in `packages/python`, and the binary.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest, Sha256};
use zip::write::SimpleFileOptions;

use super::{Binary, VERSION, read};
use crate::paths;

const BINARY_PATH: &str = "ottla/bin/ottla";
const MODULE_FILES: [&str; 5] = ["__init__.py", "__main__.py", "cluster.py", "py.typed", "pytest_plugin.py"];

pub(super) fn build(binary: &Binary, out: &Path) -> Result<PathBuf, String> {
    let (source, info) = (paths::root().join("packages/python"), format!("ottla-{VERSION}.dist-info"));
    // The binary is static, so it runs with either C library.
    let platforms = ["manylinux_2_17", "musllinux_1_1"].map(|libc| format!("{libc}_{}", binary.target.name()));
    let tags: String = platforms.iter().map(|platform| format!("Tag: py3-none-{platform}\n")).collect();
    let metadata = String::from_utf8_lossy(&read(&source.join("METADATA"))?).replace("@VERSION@", VERSION);
    let mut files = vec![(BINARY_PATH.to_owned(), read(&binary.path)?)];
    for name in MODULE_FILES {
        files.push((format!("ottla/{name}"), read(&source.join("ottla").join(name))?));
    }
    files.extend([
        (format!("{info}/METADATA"), metadata.into_bytes()),
        (
            format!("{info}/WHEEL"),
            format!("Wheel-Version: 1.0\nGenerator: xtask\nRoot-Is-Purelib: false\n{tags}").into_bytes(),
        ),
        (format!("{info}/entry_points.txt"), read(&source.join("entry_points.txt"))?),
        (format!("{info}/licenses/LICENSE"), read(&paths::root().join("LICENSE"))?),
    ]);
    let record_line = |(name, bytes): &(String, Vec<u8>)| {
        format!("{name},sha256={},{}\n", URL_SAFE_NO_PAD.encode(Sha256::digest(bytes)), bytes.len())
    };
    let record = files.iter().map(record_line).collect::<String>() + &format!("{info}/RECORD,,\n");
    files.push((format!("{info}/RECORD"), record.into_bytes()));
    let path = out.join(format!("ottla-{VERSION}-py3-none-{}.whl", platforms.join(".")));
    write_zip(&path, &files).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(path)
}

fn write_zip(path: &Path, files: &[(String, Vec<u8>)]) -> zip::result::ZipResult<File> {
    let mut zip = zip::ZipWriter::new(File::create(path)?);
    for (name, bytes) in files {
        zip.start_file(
            name,
            SimpleFileOptions::default().unix_permissions(if name == BINARY_PATH { 0o755 } else { 0o644 }),
        )?;
        zip.write_all(bytes)?;
    }
    zip.finish()
}
