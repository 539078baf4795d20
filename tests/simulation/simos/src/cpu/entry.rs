//! Enters and leaves the simulated kernel. Linux's *syscall user dispatch* turns each system call into a SIGSYS while a
//! selector byte is set, and the byte is clear while the simulated kernel runs.

use std::arch::asm;
use std::ffi::{c_int, c_void};
use std::ptr::null_mut;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicPtr, AtomicU8, Ordering, compiler_fence};

use super::{Context, Statics, zeroed};
use crate::kernel::Kernel;
use crate::syscalls::Call;

const PR_SET_SYSCALL_USER_DISPATCH: c_int = 59;
const HWCAP2_FSGSBASE: u64 = 2;
/// The length of the C library's code that returns from a signal handler. Its call must not be trapped.
const SIGNAL_RETURN_BYTES: usize = 16;

/// These are the only statics that the kernel uses. Each has the same value in every process when threads switch.
static KERNEL: AtomicPtr<Kernel> = AtomicPtr::new(null_mut());
static SELECTOR: AtomicU8 = AtomicU8::new(0);

/// The statics before `main`. Later, some point to memory that processes must not share.
static PRISTINE: OnceLock<Statics> = OnceLock::new();

#[used]
#[unsafe(link_section = ".init_array")]
static SAVE_PRISTINE: extern "C" fn() = {
    extern "C" fn save() {
        // rustix asks the real kernel once, and keeps the answer in a static.
        rustix::param::page_size();
        let _ = PRISTINE.set(Statics::current());
    }
    save
};

/// Checks that this machine can run a simulation.
///
/// # Errors
/// What it lacks.
pub fn check_support() -> Result<(), &'static str> {
    // SAFETY: neither call has a pointer, and the second turns off what is not on.
    match unsafe { (libc::getauxval(libc::AT_HWCAP2), libc::prctl(PR_SET_SYSCALL_USER_DISPATCH, 0, 0, 0, 0)) } {
        (features, _) if features & HWCAP2_FSGSBASE == 0 => Err("a processor with FSGSBASE"),
        (_, 0) => Ok(()),
        _ => Err("Linux 5.11 or later"),
    }
}

/// Makes `kernel` serve all further system calls. The process must have one thread.
pub(crate) fn start(kernel: Kernel) {
    let kernel = Box::into_raw(Box::new(kernel));
    assert!(KERNEL.swap(kernel, Ordering::Relaxed).is_null(), "a process can run only one simulation");
    // A new process has the pristine statics, except that it knows the kernel.
    let own = PRISTINE.get().cloned().expect("the loader runs constructors").install();
    KERNEL.store(kernel, Ordering::SeqCst);
    let initial = own.install();
    let mut action: libc::sigaction = zeroed();
    action.sa_sigaction = on_trap as *const () as usize;
    // A thread may be switched out inside the handler, so the signal must stay unblocked.
    action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER;
    // SAFETY: the pointers are valid, and the selector is a static.
    let result = unsafe {
        // Further arenas would only waste memory, because threads never run at the same time.
        libc::mallopt(libc::M_ARENA_MAX, 1);
        libc::sigaction(libc::SIGSYS, &action, null_mut());
        libc::sigaction(libc::SIGSYS, null_mut(), &mut action);
        let signal_return = action.sa_restorer.map_or(0, |restorer| restorer as usize);
        libc::prctl(PR_SET_SYSCALL_USER_DISPATCH, 1, signal_return, SIGNAL_RETURN_BYTES, SELECTOR.as_ptr())
    };
    assert_eq!(result, 0, "cannot trap system calls");
    with_kernel(|kernel| kernel.initial_statics = initial);
}

/// Returns the calling thread to the real machine. No other thread runs again.
pub(crate) fn stop() {
    set_trapping(false);
}

pub(super) fn selector_address() -> usize {
    SELECTOR.as_ptr().addr()
}

pub(super) fn is_trapping() -> bool {
    SELECTOR.load(Ordering::Relaxed) == 1
}

fn set_trapping(is_on: bool) {
    compiler_fence(Ordering::SeqCst);
    SELECTOR.store(is_on.into(), Ordering::Relaxed);
    compiler_fence(Ordering::SeqCst);
}

/// Runs `action` as the kernel. It must not call this function again.
pub(crate) fn with_kernel<T>(action: impl FnOnce(&mut Kernel) -> T) -> T {
    set_trapping(false);
    // SAFETY: there is one real thread, and the kernel neither traps nor switches threads while it holds the reference.
    let kernel = unsafe { KERNEL.load(Ordering::Relaxed).as_mut() };
    let result = action(kernel.expect("no simulation is running"));
    set_trapping(true);
    result
}

/// Serves a system call. Other threads run while it waits.
pub(super) fn simulate(mut call: Call) -> isize {
    loop {
        if let Some(result) = with_kernel(|kernel| kernel.execute(&mut call)) {
            return result;
        }
        if let Some((from, to)) = with_kernel(Kernel::schedule) {
            set_trapping(false);
            // SAFETY: the kernel has just returned both contexts, and has not moved them since.
            unsafe { Context::switch(from, to) };
        }
    }
}

extern "C" fn on_trap(_signal: c_int, _info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: Linux passes the interrupted thread's registers to a handler with `SA_SIGINFO`.
    let registers = unsafe { &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs };
    let read = |register: c_int| registers[register as usize] as usize;
    let arguments = [libc::REG_RDI, libc::REG_RSI, libc::REG_RDX, libc::REG_R10, libc::REG_R8, libc::REG_R9].map(read);
    let mut call = Call::new(read(libc::REG_RAX) as i64, arguments);
    call.return_address = read(libc::REG_RIP);
    registers[libc::REG_RAX as usize] = simulate(call) as i64;
}

/// Makes a system call on the real machine. Returns its result or the negated error number.
pub(crate) fn real_syscall(number: i64, arguments: [usize; 6]) -> isize {
    let ([a, b, c, d, e, f], result);
    [a, b, c, d, e, f] = arguments;
    // SAFETY: the kernel passes on only the calls that a program made, and calls on its own memory.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number as isize => result,
            in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, in("r8") e, in("r9") f,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    result
}
