//! Parses human-readable sizes such as `64MiB`.

use config_files::{PlainUnits, parse_size_bytes};

/// The minimum memory limit: one large request and one fetch must fit.
pub(crate) const MIN_MEMORY_BYTES: u64 = 16 << 20;

/// Parses a size such as `67108864`, `64MiB`, `64m` or `1 GiB` into bytes. All units are binary, however they are
/// spelled.
pub(crate) fn parse_size(text: &str) -> Option<u64> {
    parse_size_bytes(text, PlainUnits::Binary).ok()??.try_into().ok()
}

/// Validates a memory limit.
pub(crate) fn check_memory_size(text: &str) -> Result<(), String> {
    match parse_size(text) {
        None => Err("Not a size: use bytes, or a number with KiB, MiB or GiB".into()),
        Some(bytes) if bytes < MIN_MEMORY_BYTES => Err("Value must be at least 16MiB".into()),
        Some(_) => Ok(()),
    }
}

/// A size in bytes or as a percentage of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeShare {
    Bytes(u64),
    /// A percentage of the volume, from 1 to 100.
    Percent(u8),
}

impl VolumeShare {
    /// Parses a value such as `10GiB` or `80%`. Zero is invalid.
    pub fn parse(text: &str) -> Option<VolumeShare> {
        match text.trim().strip_suffix('%') {
            Some(percent) => {
                let percent = percent.trim_end().parse().ok()?;
                (1..=100).contains(&percent).then_some(VolumeShare::Percent(percent))
            }
            None => parse_size(text).filter(|bytes| *bytes > 0).map(VolumeShare::Bytes),
        }
    }

    /// Returns the size in bytes on a volume of `volume_bytes`.
    pub fn to_bytes(self, volume_bytes: u64) -> u64 {
        match self {
            VolumeShare::Bytes(bytes) => bytes,
            VolumeShare::Percent(percent) => {
                let share = u128::from(volume_bytes) * u128::from(percent) / 100;
                u64::try_from(share).unwrap_or(u64::MAX)
            }
        }
    }
}

/// Validates a `VolumeShare` value.
pub(crate) fn check_volume_share(text: &str) -> Result<(), String> {
    let message = "Not a size: use bytes, a number with KiB, MiB or GiB, or a percentage of the volume from 1% to 100%";
    VolumeShare::parse(text).map(|_| ()).ok_or_else(|| message.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_binary() {
        for (text, bytes) in [("67108864", 64 << 20), ("64MiB", 64 << 20), (" 64 m ", 64 << 20), ("1G", 1 << 30)] {
            assert_eq!(parse_size(text), Some(bytes), "{text}");
        }
        for text in ["", "MiB", "-1", "1.5", "1P", "99999999999999999999", "18446744073709551615k"] {
            assert_eq!(parse_size(text), None, "{text}");
        }
        assert!(check_memory_size("1MiB").is_err());
        assert!(check_memory_size("16MiB").is_ok());
    }
    #[test]
    fn volume_share_parses_bytes_or_percent() {
        let bytes = |text, volume_bytes| VolumeShare::parse(text).map(|share| share.to_bytes(volume_bytes));
        for (text, expected) in
            [("80%", 800), (" 7 % ", 70), ("100%", 1_000), ("1%", 10), ("5000", 5_000), ("1k", 1_024)]
        {
            assert_eq!(bytes(text, 1_000), Some(expected), "{text}");
        }
        assert_eq!(bytes("100%", u64::MAX), Some(u64::MAX));
        for text in ["", "%", "0%", "101%", "256%", "-1%", "12.5%", "0", "-1", "80 percent"] {
            assert_eq!(bytes(text, 1_000), None, "{text}");
            assert!(check_volume_share(text).is_err(), "{text}");
        }
    }
}
