//! Parses the version in a URL path.

use crate::error::Error;

/// `latest`, or a number from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VersionId {
    Latest,
    Number(u32),
}

impl VersionId {
    pub(crate) fn parse(text: &str) -> Result<VersionId, Error> {
        if text.trim().eq_ignore_ascii_case("latest") {
            return Ok(VersionId::Latest);
        }
        match text.trim().parse::<i32>() {
            Ok(-1) => Ok(VersionId::Latest),
            Ok(number) if number > 0 => Ok(VersionId::Number(number.cast_unsigned())),
            Ok(number) => Err(Error::invalid_version(&number.to_string())),
            Err(_) => Err(Error::invalid_version(text)),
        }
    }

    /// The number used in error messages: -1 for the latest.
    pub(crate) fn number(self) -> i32 {
        match self {
            VersionId::Latest => -1,
            VersionId::Number(number) => number.cast_signed(),
        }
    }
}
