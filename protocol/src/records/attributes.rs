//! The 16 attribute bits of a batch: bits 0 to 2 name the codec, the next four are flags, the rest is unused.

/// The compression codec of a batch. The discriminants are the wire values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Codec {
    /// Uncompressed.
    #[default]
    None = 0,
    /// Gzip: one stream, or several concatenated streams ("members" in RFC 1952).
    Gzip = 1,
    /// Snappy, either a raw block or the framing of the Java library.
    Snappy = 2,
    /// The LZ4 frame format.
    Lz4 = 3,
    /// Zstandard frames (KIP-110).
    Zstd = 4,
}

impl Codec {
    /// Every codec, in the order of its number.
    pub const ALL: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

    /// The name that `compression.type` uses.
    pub fn name(self) -> &'static str {
        match self {
            Codec::None => "none",
            Codec::Gzip => "gzip",
            Codec::Snappy => "snappy",
            Codec::Lz4 => "lz4",
            Codec::Zstd => "zstd",
        }
    }

    /// Returns the codec with this name. The topic-only values `uncompressed` and `producer` are not codecs.
    pub fn from_name(name: &str) -> Option<Codec> {
        Codec::ALL.into_iter().find(|codec| codec.name() == name)
    }

    /// Returns the codec with this ID, if Kafka defines one.
    pub fn from_id(id: u8) -> Option<Codec> {
        Codec::ALL.get(usize::from(id)).copied()
    }

    /// The number in the lowest three attribute bits.
    pub fn id(self) -> u8 {
        self as u8
    }
}

/// The source of a batch's timestamps (KIP-32).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum TimestampType {
    /// The producer sets each record's timestamp.
    #[default]
    CreateTime,
    /// The broker sets one timestamp for the whole batch when it appends the batch.
    LogAppendTime,
}

pub(super) const CODEC_MASK: i16 = 0x07;
pub(super) const LOG_APPEND_TIME: i16 = 1 << 3;
pub(super) const TRANSACTIONAL: i16 = 1 << 4;
pub(super) const CONTROL: i16 = 1 << 5;
pub(super) const DELETE_HORIZON: i16 = 1 << 6;
