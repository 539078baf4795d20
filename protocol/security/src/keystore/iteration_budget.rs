//! Limits the total password hash iterations spent on reading one key store. The iteration counts come from the file,
//! which could otherwise demand any amount of CPU time.

use std::num::NonZeroU32;

use super::KeystoreError;

/// The total number of password hash iterations allowed per key store; that many take a few seconds. Stores written by
/// current tools use ten thousand per key derivation.
const MAX_ITERATIONS: u64 = 10_000_000;

/// The remaining hash iterations for one store.
#[derive(Debug)]
pub(crate) struct IterationBudget(u64);

impl Default for IterationBudget {
    fn default() -> IterationBudget {
        IterationBudget(MAX_ITERATIONS)
    }
}

impl IterationBudget {
    pub(super) fn spend(&mut self, iterations: u64) -> Result<NonZeroU32, KeystoreError> {
        let count = u32::try_from(iterations).ok().and_then(NonZeroU32::new);
        match (count, self.0.checked_sub(iterations)) {
            (Some(count), Some(rest)) => {
                self.0 = rest;
                Ok(count)
            }
            _ => Err(KeystoreError::unsupported(format!(
                "requires {iterations} password hash iterations, which exceeds the limit"
            ))),
        }
    }
}
