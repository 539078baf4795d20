//! Combines the images of several architectures into one, as a directory in OCI's layout.

use std::fs::{self, File};
use std::path::Path;

use serde_json::{Value, json};

use crate::image::sha256;

const INDEX_TYPE: &str = "application/vnd.oci.image.index.v1+json";

/// Writes the layout, whose only image is the index of those in `archives`.
pub(super) fn combine(archives: &[&Path], dir: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let mut manifests = Vec::new();
    for archive in archives {
        tar::Archive::new(File::open(archive)?).unpack(dir)?;
        let mut index: Value = serde_json::from_slice(&fs::read(dir.join("index.json"))?)?;
        let mut manifest = index["manifests"][0].take();
        manifest.as_object_mut().ok_or("the archive has no image")?.remove("annotations");
        manifests.push(manifest);
    }
    let index = json!({ "schemaVersion": 2, "mediaType": INDEX_TYPE, "manifests": manifests }).to_string();
    let digest = sha256::hex(index.as_bytes());
    fs::write(dir.join("blobs/sha256").join(&digest), &index)?;
    let entry = json!({ "mediaType": INDEX_TYPE, "digest": format!("sha256:{digest}"), "size": index.len() });
    Ok(fs::write(dir.join("index.json"), json!({ "schemaVersion": 2, "manifests": [entry] }).to_string())?)
}
