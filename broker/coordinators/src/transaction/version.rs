//! The levels of the `transaction.version` feature.

/// A level of the feature `transaction.version` (KIP-890).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionVersion(pub i16);

impl TransactionVersion {
    /// The original protocol, used by clients below Produce v12.
    pub const V0: TransactionVersion = TransactionVersion(0);
    /// Like V0, but log records support tagged fields.
    pub const V1: TransactionVersion = TransactionVersion(1);
    /// Every commit or abort bumps the producer epoch, so that delayed writes cannot enter the next transaction.
    pub const V2: TransactionVersion = TransactionVersion(2);

    /// Whether every commit or abort bumps the producer epoch.
    pub fn bumps_epoch(self) -> bool {
        self >= TransactionVersion::V2
    }

    /// The version of TransactionLogValue to be written.
    pub fn log_value_version(self) -> i16 {
        i16::from(self >= TransactionVersion::V1)
    }
}
