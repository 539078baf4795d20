//! Checks that the binary makes Linux's own calls only in `storage/platform/`. The build for macOS would notice too, but runs rarely.

use super::rust_source::RustSource;

const EXEMPT: [&str; 5] = ["storage/platform/", "xtask/", "benches/", "tests/", "src/"];
const LINUX_ONLY: [&str; 17] = [
    "\"/proc",
    "target_os",
    "fadvise(",
    "fallocate(",
    "fcntl_lock(",
    "fdatasync(",
    "preadv2(",
    "sendfile(",
    "statfs(",
    "statx(",
    "syncfs(",
    "sysinfo(",
    "timerfd_",
    "Errno::UCLEAN",
    "OFlags::DIRECT",
    "set_tcp_congestion(",
    "set_tcp_notsent_lowat(",
];

pub(crate) fn check_source(file: &str, source: &RustSource<'_>, violations: &mut Vec<String>) {
    if !file.contains("/src/") || EXEMPT.iter().any(|dir| file.starts_with(dir)) {
        return;
    }
    for (number, line) in source.code_lines() {
        for word in LINUX_ONLY.iter().filter(|word| line.contains(**word)) {
            violations.push(format!("{file}:{number}: {word} works only on Linux; use the crate platform"));
        }
    }
}
