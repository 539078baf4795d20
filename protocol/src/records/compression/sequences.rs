//! Literal and match copying, shared by the LZ4 and Snappy decoders.
//!
//! The codecs' libraries copy short repeating patterns byte by byte, and records contain many of them. This code takes
//! a third of the time for those, and is equally fast otherwise.

/// The fixed copy size. A constant-length copy needs no function call, and most copies are no longer than this.
const STEP: usize = 16;

/// Above this length, a function call is cheap relative to the copy.
const LONG: usize = 8 * STEP;

/// Slack after the output, into which fixed-size copies may overrun.
pub(super) const AHEAD_BYTES: usize = LONG + STEP;

/// An output slice whose first `at` bytes are already written.
pub(super) struct Sequences<'a> {
    out: &'a mut [u8],
    at: usize,
}

impl<'a> Sequences<'a> {
    /// Continues after the first `at` bytes of `out`.
    pub(super) fn new(out: &'a mut [u8], at: usize) -> Sequences<'a> {
        Sequences { out, at }
    }

    /// Returns the end position of the output.
    pub(super) fn at(&self) -> usize {
        self.at
    }

    /// Copies `length` literal bytes from `input` and advances it. Returns `None` if the input or the output space is
    /// too short.
    #[inline(always)]
    pub(super) fn literals(&mut self, input: &mut &[u8], length: usize) -> Option<()> {
        let (from, to) = (*input, &mut self.out[self.at..]);
        if length <= STEP
            && let Some(from) = from.first_chunk::<STEP>()
            && let Some(to) = to.first_chunk_mut()
        {
            // Later output overwrites the excess bytes.
            *to = *from;
        } else {
            to.get_mut(..length)?.copy_from_slice(from.get(..length)?);
        }
        *input = &from[length..];
        self.at += length;
        Some(())
    }

    /// Copies a match of `length` bytes from `distance` bytes back; source and destination may overlap. Returns `None`
    /// if the distance is invalid or the output space is too short.
    #[inline(always)]
    pub(super) fn repeat(&mut self, distance: usize, length: usize) -> Option<()> {
        let from = self.at.checked_sub(distance)?;
        if distance < STEP || length > LONG || self.out.len() - self.at < AHEAD_BYTES {
            return self.repeat_any(from, length);
        }
        let around = &mut self.out[from..self.at + AHEAD_BYTES];
        for step in (0..length).step_by(STEP) {
            let copied = *around[step..].first_chunk::<STEP>()?;
            *around[distance + step..].first_chunk_mut()? = copied;
        }
        self.at += length;
        Some(())
    }

    #[inline(never)]
    fn repeat_any(&mut self, from: usize, length: usize) -> Option<()> {
        let end = self.at.checked_add(length).filter(|end| *end <= self.out.len() && from < self.at)?;
        if from + 1 == self.at {
            let byte = self.out[from];
            self.out[self.at..end].fill(byte);
            self.at = end;
        }
        while self.at < end {
            // The copied pattern doubles in length with each iteration.
            let count = (self.at - from).min(end - self.at);
            self.out.copy_within(from..from + count, self.at);
            self.at += count;
        }
        Some(())
    }
}
