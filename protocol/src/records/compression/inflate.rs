//! One-shot inflation with libdeflate, for output that fits in memory.
//!
//! libdeflate takes a fifth to a half of the time of streaming decoders. It is called directly because none of its
//! safe bindings exposes the number of input bytes consumed.

use std::cell::Cell;
use std::ptr::NonNull;

use libdeflate_sys::{
    libdeflate_alloc_decompressor, libdeflate_decompressor, libdeflate_deflate_decompress_ex,
    libdeflate_free_decompressor, libdeflate_result_LIBDEFLATE_SUCCESS,
};

thread_local! {
    // Each thread reuses its inflater, because an inflater takes 11 KiB and creating it costs as much as decoding a
    // small batch.
    static INFLATER: Cell<Option<Inflater>> = const { Cell::new(None) };
}

/// The number of bytes consumed and produced.
pub(super) struct InflateCounts {
    pub(super) read: usize,
    pub(super) written: usize,
}

/// Decodes the deflate stream at the start of `data` into `out`. Returns `None` if the stream is invalid or `out` is
/// too small.
pub(super) fn inflate(data: &[u8], out: &mut [u8]) -> Option<InflateCounts> {
    let mut inflater = INFLATER.try_with(Cell::take).ok().flatten().or_else(Inflater::new)?;
    let inflated = inflater.inflate(data, out);
    // Cache the inflater for the next call. This fails harmlessly if the thread is exiting.
    let _ = INFLATER.try_with(|cached| cached.set(Some(inflater)));
    inflated
}

/// An exclusively owned libdeflate decompressor.
struct Inflater(NonNull<libdeflate_decompressor>);

impl Inflater {
    /// Returns `None` if the allocation fails.
    #[allow(unsafe_code, reason = "a C library")]
    fn new() -> Option<Inflater> {
        // SAFETY: the function has no preconditions and returns null on failure.
        NonNull::new(unsafe { libdeflate_alloc_decompressor() }).map(Inflater)
    }

    #[allow(unsafe_code, reason = "a C library")]
    fn inflate(&mut self, data: &[u8], out: &mut [u8]) -> Option<InflateCounts> {
        let (mut read, mut written) = (0, 0);
        // SAFETY: the decompressor is valid for the lifetime of `self` and is borrowed exclusively. Both slices are
        // passed with their lengths, and the library retains neither.
        let result = unsafe {
            libdeflate_deflate_decompress_ex(
                self.0.as_ptr(),
                data.as_ptr().cast(),
                data.len(),
                out.as_mut_ptr().cast(),
                out.len(),
                &mut read,
                &mut written,
            )
        };
        (result == libdeflate_result_LIBDEFLATE_SUCCESS).then_some(InflateCounts { read, written })
    }
}

impl Drop for Inflater {
    #[allow(unsafe_code, reason = "a C library")]
    fn drop(&mut self) {
        // SAFETY: the library allocated the pointer, and it is freed only once.
        unsafe { libdeflate_free_decompressor(self.0.as_ptr()) }
    }
}
