//! Encodes and decodes the versioned keys and values that all record types consist of.

use bytes::Bytes;
use protocol::internal::{self, Versioned};

/// The error for a `__consumer_offsets` record that this release of Ottla cannot decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownRecord;

pub(super) fn read<V: Versioned>(bytes: &[u8]) -> Result<V, UnknownRecord> {
    internal::decode(Bytes::copy_from_slice(bytes)).map_err(|_| UnknownRecord)
}

/// Encodes a record of a share group or streams group, whose key and value each have only one version.
pub(super) fn encode<K: Versioned, V: Versioned>(key: &K, value: Option<V>) -> (Bytes, Option<Bytes>) {
    (internal::encode(key, *K::VERSIONS.start()), value.map(|value| internal::encode(&value, *V::VERSIONS.start())))
}

pub(super) fn read_value<V: Versioned, T>(
    value: Option<&[u8]>,
    convert: impl Fn(V) -> T,
) -> Result<Option<T>, UnknownRecord> {
    Ok(value.map(read).transpose()?.map(convert))
}
