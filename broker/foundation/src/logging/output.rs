//! Writes log lines on a thread of its own, because standard error may be a file on a frozen disk, or a pipe that is not
//! being read. The threads that serve clients and probes would otherwise block one by one.
//!
//! A caller still waits for its line while the output responds, so that an exit, an abort or a kill loses no line.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use super::SUPPRESSED_LINES;

/// Well below `broker.session.timeout.ms`.
const WAIT_MAX: Duration = Duration::from_millis(500);
const QUEUED_LINES_MAX: usize = 1000;
const STACK_BYTES: usize = 128 << 10;

/// A line, and a sender that is dropped once the line has been written.
type Line = (Vec<u8>, SyncSender<()>);

pub(super) struct Output {
    lines: SyncSender<Line>,
    is_stalled: Arc<AtomicBool>,
}

impl Output {
    pub(super) fn start(target: impl Write + Send + 'static) -> io::Result<Output> {
        let ((lines, queue), is_stalled) = (sync_channel(QUEUED_LINES_MAX), Arc::new(AtomicBool::new(false)));
        let output = Output { lines, is_stalled: Arc::clone(&is_stalled) };
        let thread = std::thread::Builder::new().name("log-output".into()).stack_size(STACK_BYTES);
        thread.spawn(move || write_lines(&queue, target, &is_stalled))?;
        Ok(output)
    }
}

fn write_lines(queue: &Receiver<Line>, mut target: impl Write, is_stalled: &AtomicBool) {
    while let Ok(first) = queue.recv() {
        for (line, _written) in std::iter::once(first).chain(queue.try_iter()) {
            // There is no other place to report this.
            let _ = target.write_all(&line);
        }
        is_stalled.store(false, Ordering::Release);
    }
}

impl Write for &Output {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let (written, wait) = sync_channel(0);
        if self.lines.try_send((line.to_vec(), written)).is_err() {
            SUPPRESSED_LINES.add(1);
        } else if !self.is_stalled.load(Ordering::Acquire)
            && wait.recv_timeout(WAIT_MAX) == Err(RecvTimeoutError::Timeout)
        {
            self.is_stalled.store(true, Ordering::Release);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn output_that_nobody_reads_blocks_no_caller_and_keeps_the_first_lines_in_order() {
        let (mut reader, writer) = io::pipe().unwrap();
        let output = Output::start(writer).unwrap();
        let line = |number: usize| format!("{number:01023}\n");
        (0..3 * QUEUED_LINES_MAX).for_each(|number| (&output).write_all(line(number).as_bytes()).unwrap());
        assert!(SUPPRESSED_LINES.get() > 0);
        drop(output);
        let mut text = String::new();
        reader.read_to_string(&mut text).unwrap();
        assert!(text.starts_with(&(0..QUEUED_LINES_MAX).map(line).collect::<String>()));
    }
}
