//! Writes a tar file that is both a docker-archive (`manifest.json`) and an OCI image layout (`index.json`) over the
//! same blobs, so that every container engine can load it.

use super::layer::{GID, UID};
use super::sha256;
use super::tar::{Access, EntryKind, TarWriter};
use libdeflater::{CompressionLvl, Compressor};

const LAYER_TYPE: &str = "application/vnd.oci.image.layer.v1.tar+gzip";
const CONFIG_TYPE: &str = "application/vnd.oci.image.config.v1+json";
const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
/// As in `docker/Dockerfile`, in nanoseconds. Failures do not count for the first hour, because a restore may take that long.
const HEALTHCHECK: &str = "{\"Test\":[\"CMD\",\"/opt/ottla/healthcheck\"],\"Interval\":5000000000,\
                           \"StartPeriod\":3600000000000,\"StartInterval\":500000000,\"Retries\":12}";
/// Testcontainers' modules for Python and Node.js take an image's tag for a version of Confluent Platform, and start this one
/// in KRaft mode.
pub(crate) const TESTCONTAINERS_TAG: &str = "8.0.0";

pub(crate) struct ImageMetadata {
    /// The Go and OCI architecture name: `amd64` or `arm64`.
    pub(crate) architecture: &'static str,
    pub(crate) version: String,
    pub(crate) revision: String,
    /// Bundled third-party programs and their versions.
    pub(crate) packaged: Vec<(&'static str, String)>,
    /// The creation time, in RFC 3339 format.
    pub(crate) created: String,
    pub(crate) mtime_s: u64,
}

/// Builds the archive from an uncompressed layer, tagged `ottla:VERSION`, `ottla:latest` and for Testcontainers.
///
/// # Errors
/// Compression failed, or a path does not fit in a tar header.
pub(crate) fn build(layer: &[u8], metadata: &ImageMetadata) -> Result<Vec<u8>, String> {
    // The config refers to the layer by its uncompressed digest, and the manifests by its compressed digest.
    let config = config(metadata, &sha256::hex(layer));
    let layer = &gzip(layer).map_err(|e| format!("compressing the layer: {e}"))?[..];
    let layer_digest = sha256::hex(layer);
    let config_digest = sha256::hex(config.as_bytes());
    let manifest = format!(
        "{{\"schemaVersion\":2,\"mediaType\":\"{MANIFEST_TYPE}\",\
         \"config\":{{\"mediaType\":\"{CONFIG_TYPE}\",\"digest\":\"sha256:{config_digest}\",\"size\":{}}},\
         \"layers\":[{{\"mediaType\":\"{LAYER_TYPE}\",\"digest\":\"sha256:{layer_digest}\",\"size\":{}}}]}}",
        config.len(),
        layer.len()
    );
    let manifest_digest = sha256::hex(manifest.as_bytes());

    let mut tar = TarWriter::new(metadata.mtime_s);
    let file = Access { mode: 0o644, uid: 0, gid: 0 };
    let directory = Access { mode: 0o755, uid: 0, gid: 0 };
    // Write the format markers first, so that a streaming loader can detect the format.
    tar.add("oci-layout", file, &EntryKind::File(b"{\"imageLayoutVersion\":\"1.0.0\"}"))?;
    tar.add("index.json", file, &EntryKind::File(index(metadata, &manifest_digest, manifest.len()).as_bytes()))?;
    tar.add(
        "manifest.json",
        file,
        &EntryKind::File(docker_manifest(metadata, &config_digest, &layer_digest).as_bytes()),
    )?;
    tar.add("blobs", directory, &EntryKind::Directory)?;
    tar.add("blobs/sha256", directory, &EntryKind::Directory)?;
    for (digest, content) in
        [(&config_digest, config.as_bytes()), (&manifest_digest, manifest.as_bytes()), (&layer_digest, layer)]
    {
        tar.add(&format!("blobs/sha256/{digest}"), file, &EntryKind::File(content))?;
    }
    Ok(tar.finish())
}

/// Compresses the layer with gzip, which every container engine can load; zstd would need Docker 23. The gzip header
/// has no file name and no time, so the bytes are reproducible.
fn gzip(layer: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut compressor = Compressor::new(CompressionLvl::best());
    let mut compressed = vec![0; compressor.gzip_compress_bound(layer.len())];
    let length = compressor.gzip_compress(layer, &mut compressed).map_err(std::io::Error::other)?;
    compressed.truncate(length);
    Ok(compressed)
}

/// The image configuration, in the format shared by Docker and OCI.
fn config(metadata: &ImageMetadata, diff_id: &str) -> String {
    let packaged: String = metadata
        .packaged
        .iter()
        .map(|(program, version)| format!(",\"ottla.{program}.version\":\"{version}\""))
        .collect();
    let ImageMetadata { architecture, version, revision, created, .. } = metadata;
    format!(
        "{{\"architecture\":\"{architecture}\",\"os\":\"linux\",\"created\":\"{created}\",\"config\":{{\
         \"User\":\"{UID}:{GID}\",\
         \"ExposedPorts\":{{\"8080/tcp\":{{}},\"8081/tcp\":{{}},\"9092/tcp\":{{}}}},\
         \"Env\":[\"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/kafka/bin\",\
         \"OTTLA_DEFAULTS=/opt/ottla/server.properties\"],\
         \"Cmd\":[\"/opt/ottla/run\"],\
         \"Healthcheck\":{HEALTHCHECK},\
         \"Volumes\":{{\"/var/lib/kafka/data\":{{}}}},\
         \"WorkingDir\":\"/opt/kafka\",\
         \"StopSignal\":\"SIGTERM\",\
         \"Labels\":{{\
         \"org.opencontainers.image.title\":\"ottla\",\
         \"org.opencontainers.image.description\":\"The Kafka protocol in one small binary\",\
         \"org.opencontainers.image.licenses\":\"Apache-2.0 AND GPL-2.0-only AND GPL-3.0-or-later AND MPL-2.0\",\
         \"org.opencontainers.image.version\":\"{version}\",\
         \"org.opencontainers.image.revision\":\"{revision}\"{packaged}}}}},\
         \"rootfs\":{{\"type\":\"layers\",\"diff_ids\":[\"sha256:{diff_id}\"]}},\
         \"history\":[{{\"created\":\"{created}\",\"created_by\":\"cargo xtask image\"}}]}}"
    )
}

/// Renders the OCI `index.json`. Each entry has two annotations, because containerd reads the image name from a
/// containerd-specific one, and other engines read the tag from the standard OCI one.
fn index(metadata: &ImageMetadata, manifest_digest: &str, manifest_bytes: usize) -> String {
    let entry = |tag: &str| {
        format!(
            "{{\"mediaType\":\"{MANIFEST_TYPE}\",\"digest\":\"sha256:{manifest_digest}\",\"size\":{manifest_bytes},\
             \"annotations\":{{\"io.containerd.image.name\":\"docker.io/library/ottla:{tag}\",\
             \"org.opencontainers.image.ref.name\":\"{tag}\"}},\
             \"platform\":{{\"architecture\":\"{}\",\"os\":\"linux\"}}}}",
            metadata.architecture
        )
    };
    format!("{{\"schemaVersion\":2,\"manifests\":[{}]}}", tags(metadata).map(entry).join(","))
}

fn tags(metadata: &ImageMetadata) -> [&str; 3] {
    [&metadata.version, "latest", TESTCONTAINERS_TAG]
}

fn docker_manifest(metadata: &ImageMetadata, config_digest: &str, layer_digest: &str) -> String {
    let tags = tags(metadata).map(|tag| format!("\"ottla:{tag}\"")).join(",");
    format!(
        "[{{\"Config\":\"blobs/sha256/{config_digest}\",\"RepoTags\":[{tags}],\
         \"Layers\":[\"blobs/sha256/{layer_digest}\"]}}]"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    #[test]
    fn layer_is_compressed_reproducibly_and_referenced_by_both_digests() {
        let metadata = ImageMetadata {
            architecture: "amd64",
            version: "1.2.3".to_owned(),
            revision: String::new(),
            packaged: Vec::new(),
            created: "1970-01-01T00:00:00Z".to_owned(),
            mtime_s: 0,
        };
        let layer = b"the layer ".repeat(100_000);
        let compressed = gzip(&layer).unwrap();
        assert_eq!(compressed[3..8], [0; 5], "the header has no file name or mtime");
        let mut restored = Vec::new();
        flate2::read::GzDecoder::new(&compressed[..]).read_to_end(&mut restored).unwrap();
        assert!(restored == layer);

        let archive = build(&layer, &metadata).unwrap();
        assert!(archive.len() < layer.len() / 10);
        let text = String::from_utf8_lossy(&archive);
        assert!(text.contains(&format!("\"diff_ids\":[\"sha256:{}\"]", sha256::hex(&layer))));
        assert!(text.contains(&format!("\"Layers\":[\"blobs/sha256/{}\"]", sha256::hex(&compressed))));
    }
}
