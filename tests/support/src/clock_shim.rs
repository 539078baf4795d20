//! Shifts the wall clock of a dynamically linked broker, through a preloaded library.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The shift is in a shared mapping of a file, so it can change while the broker runs.
const SOURCE: &str = r"
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile long *shift_seconds;

int clock_gettime(clockid_t clock, struct timespec *now) {
    int result = syscall(SYS_clock_gettime, clock, now);
    if (result != 0 || clock != CLOCK_REALTIME) return result;
    if (!shift_seconds) shift_seconds = mmap(0, sizeof(long), PROT_READ, MAP_SHARED, open(SHIFT_FILE, O_RDONLY), 0);
    now->tv_sec += *shift_seconds;
    return 0;
}
";

/// A wall clock for the processes that have `library` in `LD_PRELOAD`.
pub struct ShiftedClock {
    pub library: PathBuf,
    shift: File,
}

impl ShiftedClock {
    /// Builds the library in `directory`, with the clock `days` ahead.
    pub fn build(directory: &Path, days: i64) -> ShiftedClock {
        let [source, library, shift] = ["clock.c", "clock.so", "clock.shift"].map(|name| directory.join(name));
        fs::write(&source, SOURCE).unwrap();
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", &format!("-DSHIFT_FILE={shift:?}"), "-o"]).args([&library, &source]);
        assert!(compiler.status().unwrap().success());
        let clock = ShiftedClock { library, shift: File::create(shift).unwrap() };
        clock.set_days_ahead(days);
        clock
    }

    pub fn set_days_ahead(&self, days: i64) {
        self.shift.write_all_at(&(days * 24 * 60 * 60).to_ne_bytes(), 0).unwrap();
    }
}
