//! What distinguishes one simulated thread or process from another: registers, thread-local storage and statics.

use std::arch::{asm, naked_asm};
use std::ffi::c_void;
use std::mem::MaybeUninit;
use std::ptr::null_mut;

const MAIN_STACK_BYTES: usize = 8 << 20;
/// The registers that `switch_stacks` saves.
const SAVED_REGISTERS: usize = 6;

/// A thread that is not running. Its registers are on its stack.
#[derive(Debug)]
pub(crate) struct Context {
    stack_pointer: usize,
    thread_pointer: usize,
}

impl Context {
    pub(crate) fn current() -> Context {
        let thread_pointer;
        // SAFETY: `check_support` has found the instruction, which only reads a register.
        unsafe { asm!("rdfsbase {}", out(reg) thread_pointer, options(nostack, nomem)) };
        Context { stack_pointer: 0, thread_pointer }
    }

    /// Prepares the child of a `clone` call, which returns 0 at `return_address` on its own stack.
    pub(crate) fn cloned(stack: usize, thread_pointer: usize, return_address: usize) -> Context {
        let mut frame = [0; SAVED_REGISTERS + 3];
        let start = [start_thread as *const () as usize, super::entry::selector_address(), return_address];
        frame[SAVED_REGISTERS..].copy_from_slice(&start);
        let stack_pointer = stack - size_of_val(&frame);
        super::Address(stack_pointer).write(frame);
        Context { stack_pointer, thread_pointer }
    }

    /// Saves the running thread in `from` and continues `to`. Returns when another thread switches back.
    ///
    /// # Safety
    /// Both must be valid, and no reference to the kernel may be alive.
    pub(super) unsafe fn switch(from: *mut Context, to: *const Context) {
        unsafe { switch_stacks(&raw mut (*from).stack_pointer, (*to).stack_pointer, (*to).thread_pointer) }
    }
}

#[unsafe(naked)]
unsafe extern "C" fn switch_stacks(saved: *mut usize, stack_pointer: usize, thread_pointer: usize) {
    naked_asm!(
        "push rbp; push rbx; push r12; push r13; push r14; push r15",
        "mov [rdi], rsp",
        "mov rsp, rsi",
        "wrfsbase rdx",
        "pop r15; pop r14; pop r13; pop r12; pop rbx; pop rbp",
        "ret",
    )
}

/// Leaves the kernel on a new thread: turns trapping on, and returns 0 from `clone`.
#[unsafe(naked)]
unsafe extern "C" fn start_thread() {
    naked_asm!("pop rcx", "mov byte ptr [rcx], 1", "xor eax, eax", "ret")
}

/// Starts a thread without the standard library, whose record of it would belong to the calling process.
pub(crate) fn spawn_thread(main: Box<dyn FnOnce() + Send>) {
    extern "C" fn start(main: *mut c_void) -> *mut c_void {
        // SAFETY: `spawn_thread` passes each box to one thread.
        let main = unsafe { Box::from_raw(main.cast::<Box<dyn FnOnce() + Send>>()) };
        main();
        null_mut()
    }
    let (mut attributes, mut thread) = (MaybeUninit::uninit(), 0);
    // SAFETY: the attributes are initialized before they are used.
    let error = unsafe {
        libc::pthread_attr_init(attributes.as_mut_ptr());
        libc::pthread_attr_setstacksize(attributes.as_mut_ptr(), MAIN_STACK_BYTES);
        libc::pthread_create(&mut thread, attributes.as_ptr(), start, Box::into_raw(Box::new(main)).cast())
    };
    assert_eq!(error, 0, "cannot create a thread");
}

unsafe extern "C" {
    /// The bounds of the executable's writable statics, which the linker defines.
    static mut __data_start: u8;
    static mut _end: u8;
}

/// A copy of the executable's statics. Each process has its own, so processes share only the C library and its heap.
#[derive(Clone, Default)]
pub(crate) struct Statics(Vec<u8>);

impl Statics {
    fn live() -> (*mut u8, usize) {
        let start = &raw mut __data_start;
        (start, (&raw mut _end).addr() - start.addr())
    }

    pub(super) fn current() -> Statics {
        let (start, length) = Statics::live();
        let mut bytes = vec![0; length];
        // SAFETY: the range is mapped, and no other thread runs.
        unsafe { start.copy_to_nonoverlapping(bytes.as_mut_ptr(), length) };
        Statics(bytes)
    }

    /// Makes this copy the live one, and returns the one that was live.
    pub(crate) fn install(mut self) -> Statics {
        const LINE_BYTES: usize = 64;
        let (start, length) = Statics::live();
        // SAFETY: as above. The threads that refer to the old values do not run until those are installed again.
        let (live_lines, live_rest) = unsafe { std::slice::from_raw_parts_mut(start, length) }.as_chunks_mut();
        let (lines, rest) = self.0.as_chunks_mut::<LINE_BYTES>();
        // Most cache lines are the same in every process, and reading them is cheaper than writing them.
        for (live, line) in live_lines.iter_mut().zip(lines) {
            if live != line {
                std::mem::swap(live, line);
            }
        }
        live_rest.swap_with_slice(rest);
        self
    }
}
