//! Generates arbitrary field values from a seed. The message macros implement [`Fill`] for every struct.

use std::sync::Arc;

use bytes::Bytes;

use crate::field::{Field, Layout};
use crate::wire::Records;
use crate::{ErrorCode, Uuid};

/// The maximum length of a generated array.
const MAX_ITEMS: u64 = 3;

/// A deterministic random source (SplitMix64): a seed yields the same values on every machine.
#[derive(Clone, Debug)]
pub struct Source {
    state: u64,
}

impl Source {
    /// A source that starts at `seed`.
    pub fn new(seed: u64) -> Source {
        Source { state: seed }
    }

    /// The next 64 bits.
    pub fn bits(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number below `end`, which must not be 0.
    pub fn below(&mut self, end: u64) -> u64 {
        self.bits() % end
    }

    /// An integer, often one at the edge of its type or of a variable-length encoding.
    fn integer(&mut self) -> i64 {
        match self.below(8) {
            0 => 0,
            1 => -1,
            2 => i64::MAX >> (8 * self.below(8)),
            3 => i64::MIN >> (8 * self.below(8)),
            4 => 1 << (7 * self.below(9)),
            _ => self.bits() as i64,
        }
    }

    /// Returns random bytes: usually few, sometimes none, and sometimes at least `SHARED_MIN_BYTES`, which the encoder
    /// shares instead of copying.
    fn bytes(&mut self) -> Vec<u8> {
        let length = if self.below(16) == 0 { 1000 + self.below(200) } else { self.below(40) };
        (0..length).map(|_| self.bits() as u8).collect()
    }
}

/// A type whose values can be generated randomly and reduced to what a given protocol version can encode.
pub trait Fill {
    /// Generates a value with every field set, regardless of version.
    fn fill(source: &mut Source) -> Self;

    /// Changes the value to what encoding and decoding it in the given protocol version would yield: fields that the
    /// version lacks get their defaults, and null becomes empty where null is not allowed.
    fn fit(&mut self, _: Layout) {}
}

macro_rules! integers {
    ($($type:ident)*) => {$(
        impl Fill for $type {
            fn fill(source: &mut Source) -> Self {
                source.integer() as $type
            }
        }
    )*};
}

integers! { i8 i16 u16 i32 u32 i64 }

impl Fill for bool {
    fn fill(source: &mut Source) -> Self {
        source.below(2) == 1
    }
}

/// Never generates NaN, which is not equal to itself.
impl Fill for f64 {
    fn fill(source: &mut Source) -> Self {
        source.integer() as f64 / 8.0
    }
}

impl Fill for ErrorCode {
    fn fill(source: &mut Source) -> Self {
        ErrorCode(source.integer() as i16)
    }
}

impl Fill for Uuid {
    fn fill(source: &mut Source) -> Self {
        let mut id = [0; 16];
        id[..8].copy_from_slice(&source.bits().to_be_bytes());
        id[8..].copy_from_slice(&source.bits().to_be_bytes());
        Uuid(id)
    }
}

impl Fill for String {
    fn fill(source: &mut Source) -> Self {
        const LETTERS: [char; 8] = ['a', 'Z', '0', '.', '\0', 'ß', '語', '🦀'];
        let length = if source.below(32) == 0 { 150 } else { source.below(12) };
        (0..length).map(|_| LETTERS[source.below(LETTERS.len() as u64) as usize]).collect()
    }
}

impl Fill for Arc<str> {
    fn fill(source: &mut Source) -> Self {
        String::fill(source).into()
    }
}

impl Fill for Bytes {
    fn fill(source: &mut Source) -> Self {
        source.bytes().into()
    }
}

impl Fill for Records {
    fn fill(source: &mut Source) -> Self {
        Records::from_chunks((0..source.below(3)).map(|_| source.bytes().into()).collect())
    }
}

impl<T: Fill> Fill for Vec<T> {
    fn fill(source: &mut Source) -> Self {
        (0..source.below(MAX_ITEMS + 1)).map(|_| T::fill(source)).collect()
    }

    fn fit(&mut self, layout: Layout) {
        self.iter_mut().for_each(|item| item.fit(Layout { nullable: false, ..layout }));
    }
}

impl<T: Fill + Field + Default> Fill for Option<T> {
    fn fill(source: &mut Source) -> Self {
        (source.below(4) != 0).then(|| T::fill(source))
    }

    fn fit(&mut self, layout: Layout) {
        if self.is_none() && !layout.nullable {
            *self = Some(T::default());
        }
        if let Some(value) = self {
            value.fit(Layout { nullable: false, ..layout });
        }
    }
}
