//! The `ottla` binary, which contains the broker and the command-line tools. The `cli` crate parses the arguments.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::ptr::null_mut;

use broker::config::ConfigInput;
use cli::Invocation;

/// jemalloc is the allocator because it returns memory to the OS after a load peak. The C library's allocator,
/// especially musl's, either keeps the memory or needs a lock.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The jemalloc configuration. Two arenas are enough for the broker's threads and waste little memory. Thread caches
/// hold only allocations up to 4 KB: a record batch is allocated by one thread and freed by another, so each thread
/// would otherwise cache dozens of batches per size class. A background thread releases unused pages after one second;
/// by default, jemalloc waits ten seconds and releases pages only while allocating. A small allocation may split a large
/// free range; by default it takes new pages instead, so that alternating sizes hold four times their live memory.
///
/// Settings that save more memory cost CPU. With one arena, threads contend for it and single records cost twice as
/// much. `dirty_decay_ms:0` doubles the cost of producing, and a separate arena for large buffers
/// (`oversize_threshold:16384`) triples it.
// jemalloc reads this symbol as a C string at startup. Exporting it is sound as long as nothing else defines the name
// and the text is NUL-terminated.
#[allow(unsafe_code)]
#[unsafe(export_name = "_rjem_malloc_conf")]
pub static MALLOC_CONF: &[u8; 124] =
    b"narenas:2,tcache_max:4096,background_thread:true,dirty_decay_ms:1000,muzzy_decay_ms:0,\
    lg_extent_max_active_fit:16,thp:never\0";

fn main() -> ExitCode {
    disable_huge_pages();
    broker::abort_on_panic();
    broker::set_allocator_purge(purge_allocator);
    match cli::parse() {
        Invocation::Broker { config, set } => broker::run(ConfigInput::from_process(set, config)),
        Invocation::Healthcheck { address, config, is_json } => {
            let code = broker::healthcheck(address.as_deref(), &ConfigInput::from_process(Vec::new(), config));
            if is_json {
                cli::print_lines(&[&format!("{{\"healthy\": {}}}", code == ExitCode::SUCCESS)]);
            }
            code
        }
        Invocation::Native(tool) => cli::run(tool, broker_settings, broker::config::check_setting),
        Invocation::KafkaTool(call) => cli::run_kafka_tool(&call, broker_settings),
        Invocation::Completion(shell) => cli::print_completion(shell),
        Invocation::CompletionNames(words) => cli::print_completion_names(&words),
        Invocation::KafkaToolNames(names) => cli::print_lines(&names),
    }
}

/// Where transparent huge pages are always on, as on Debian, a thread's stack or an arena takes 2 MiB as soon as it is touched.
/// `thp:never` covers what jemalloc maps before `main`. A kernel that refuses this call only uses more memory.
fn disable_huge_pages() {
    // SAFETY: this call takes no pointers.
    #[allow(unsafe_code)]
    unsafe {
        libc::prctl(libc::PR_SET_THP_DISABLE, 1_u64, 0_u64, 0_u64, 0_u64);
    }
}

/// Returns the unused pages of all arenas to the kernel. 4096 is jemalloc's `MALLCTL_ARENAS_ALL`.
fn purge_allocator() {
    // SAFETY: the name is a C string, and this control neither reads nor writes a value.
    #[allow(unsafe_code)]
    unsafe {
        tikv_jemalloc_sys::mallctl(c"arena.4096.purge".as_ptr(), null_mut(), null_mut(), null_mut(), 0);
    }
}

/// Loads the broker's settings for the tools that need them.
fn broker_settings(file: Option<PathBuf>) -> Result<BTreeMap<String, String>, String> {
    ConfigInput::from_process(Vec::new(), file).settings().map_err(|error| error.to_string())
}
