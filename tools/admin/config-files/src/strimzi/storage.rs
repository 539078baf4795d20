//! Converts a pool's storage. The chart gives each pod one volume.

use super::field::Field;
use super::values::{Values, literal, string};

const MIB: f64 = (1 << 20) as f64;
/// The suffixes of Kubernetes quantities, and their sizes in bytes.
const UNITS: [(&str, f64); 11] = [
    ("", 1.0),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("P", 1e15),
    ("Ki", 1024.0),
    ("Mi", MIB),
    ("Gi", MIB * 1024.0),
    ("Ti", MIB * MIB),
    ("Pi", MIB * MIB * 1024.0),
];

pub(super) fn convert(storage: &Field<'_>, values: &mut Values) -> Result<(), String> {
    let volumes = match storage.required("type")?.one_of(&["ephemeral", "persistent-claim", "jbod"])? {
        "jbod" => storage.required("volumes")?.items()?,
        _ => vec![storage.clone()],
    };
    if volumes.is_empty() {
        return Err(storage.error("volumes is empty; add a volume"));
    }
    let mut claims = Vec::new();
    for volume in &volumes {
        // With one volume, its ID does not matter, and the metadata log is on it.
        volume.text_at("id")?;
        volume.text_at("kraftMetadata")?;
        if volume.required("type")?.one_of(&["ephemeral", "persistent-claim"])? == "persistent-claim" {
            claims.push(volume);
        }
    }
    let Some(first) = claims.first() else {
        values.set("persistence.enabled", literal(&false));
        return Ok(());
    };
    let total_bytes = claims.iter().map(|claim| size_bytes(&claim.required("size")?)).sum::<Result<f64, _>>()?;
    let size = match (claims.len(), (total_bytes / MIB).ceil() as u64) {
        (1, _) => first.required("size")?.text()?.to_owned(),
        (_, size_mib) if size_mib % 1024 == 0 => format!("{}Gi", size_mib / 1024),
        (_, size_mib) => format!("{size_mib}Mi"),
    };
    if volumes.len() > 1 {
        let reason = format!("the chart gives each pod one volume, so these become one of {size}");
        storage.required("volumes")?.note(false, &reason);
    }
    values.set("persistence.size", string(&size));
    let class = first.text_at("class")?;
    if let Some(class) = class {
        values.set("persistence.storageClass", string(class));
    }
    if let Some(selector) = first.get("selector")? {
        values.set("persistence.selector.matchLabels", selector.take().clone());
    }
    let mut deletes_claims = true;
    for claim in &claims {
        deletes_claims &= claim.flag_at("deleteClaim")?.unwrap_or(false);
        if let Some(own) = claim.get("class")?
            && Some(own.text()?) != class
        {
            own.note(false, "the class of the first volume applies");
        }
    }
    if deletes_claims {
        values.set("persistentVolumeClaimRetentionPolicy.whenDeleted", string("Delete"));
        values.set("persistentVolumeClaimRetentionPolicy.whenScaled", string("Delete"));
    }
    Ok(())
}

fn size_bytes(size: &Field<'_>) -> Result<f64, String> {
    let text = size.text()?;
    let (number, suffix) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let unit_bytes = UNITS.iter().find(|(unit, _)| *unit == suffix).map(|(_, bytes)| bytes);
    let bytes = number.parse::<f64>().ok().zip(unit_bytes).map(|(number, unit_bytes)| number * unit_bytes);
    let bytes = bytes.or_else(|| Some(crate::numbers::parse_integer(text)? as f64));
    bytes.filter(|bytes| (1.0..1e18).contains(bytes)).ok_or_else(|| size.error("expected a size such as 100Gi"))
}
