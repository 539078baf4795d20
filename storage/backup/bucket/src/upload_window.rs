//! Adapts the number of concurrent uploads to the link. On a slow one, more uploads only make each of them take longer, and
//! an interruption then wastes all of them.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;

const INITIAL_UPLOADS: usize = 2;
const UPLOADS_MAX: usize = 32;

pub(crate) struct UploadWindow {
    /// The window shrinks after an upload that takes longer, and grows after one that takes less than half.
    target: Duration,
    size: AtomicUsize,
    permits: Semaphore,
}

impl UploadWindow {
    pub(crate) fn new(target: Duration) -> UploadWindow {
        UploadWindow { target, size: AtomicUsize::new(INITIAL_UPLOADS), permits: Semaphore::new(INITIAL_UPLOADS) }
    }

    /// Runs `upload` once it fits into the window.
    pub(crate) async fn run<T, E>(&self, upload: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let permit = self.permits.acquire().await.expect("the semaphore is never closed");
        let started = Instant::now();
        let result = upload.await;
        let resize = |change: isize| {
            let resized = |size: usize| size.checked_add_signed(change).filter(|size| (1..=UPLOADS_MAX).contains(size));
            self.size.try_update(Ordering::Relaxed, Ordering::Relaxed, resized).is_ok()
        };
        if started.elapsed() > self.target && resize(-1) {
            permit.forget();
        } else if started.elapsed() < self.target / 2 && result.is_ok() && resize(1) {
            self.permits.add_permits(1);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn window_grows_with_quick_uploads_and_shrinks_to_one_with_slow_ones() {
        let mut window = UploadWindow::new(Duration::from_secs(3600));
        for (target, expected) in [(window.target, UPLOADS_MAX), (Duration::ZERO, 1)] {
            window.target = target;
            for _ in 0..2 * UPLOADS_MAX {
                let upload = async {
                    tokio::task::yield_now().await;
                    Ok::<(), ()>(())
                };
                window.run(upload).await.unwrap();
            }
            assert_eq!(window.permits.available_permits(), expected);
        }
    }
}
