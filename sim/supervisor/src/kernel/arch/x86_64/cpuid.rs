//! Emulates `cpuid`, which is made to fault in programs so that they all see the same processor.
//!
//! The kernel writes a model-specific register whenever it switches between a thread in which `cpuid` faults and one in
//! which it does not. A hypervisor intercepts that write, which can cost several times as much as the rest of a ptrace
//! stop. To avoid the write, `cpuid` faults in the supervisor's thread too, where a signal handler executes it.

use core::arch::x86_64::__cpuid_count;
use core::{mem, ptr};
use std::env;
use std::sync::OnceLock;

use libc::{REG_RAX, REG_RBX, REG_RCX, REG_RDX, REG_RIP, c_int, c_void, siginfo_t, ucontext_t};

pub(super) const ARCH_SET_CPUID: u64 = 0x1012;

/// Setting this environment variable disables the signal handler, for debuggers and other tools that handle SIGSEGV.
const OFF_SWITCH: &str = "TRIAL_NO_CPUID_HANDLER";

type Handler = unsafe extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

/// The SIGSEGV handler for all other faults. Usually the standard library's, which reports stack overflows.
static PREVIOUS_HANDLER: OnceLock<Handler> = OnceLock::new();

/// The `cpuid` result (`eax`, `ebx`, `ecx`, `edx`), with the core number and non-deterministic features masked out.
pub(super) fn identify((leaf, subleaf): (u32, u32)) -> [u32; 4] {
    const RDRAND: u32 = 1 << 30;
    const RDSEED_AND_TSX: u32 = 1 << 18 | 1 << 11 | 1 << 4;
    const RDPID: u32 = 1 << 22;
    let [eax, ebx, ecx, edx] = execute(leaf, subleaf);
    match (leaf, subleaf) {
        (1, _) => [eax, ebx & 0x00ff_ffff, ecx & !RDRAND, edx],
        (7, 0) => [eax, ebx & !RDSEED_AND_TSX, ecx & !RDPID, edx],
        (0xb | 0x1f, _) => [eax, ebx, ecx, 0],
        (0x8000_001e, _) => [0, ebx & !0xff, ecx & !0xff, edx],
        _ => [eax, ebx, ecx, edx],
    }
}

/// Makes context switches between the calling thread and its programs cheaper, if the host allows that.
pub fn prepare_tracer_thread() {
    static INSTALLED: OnceLock<Option<usize>> = OnceLock::new();
    // Other code in this process may have replaced the handler since it was installed.
    if *INSTALLED.get_or_init(install_handler) == Some(current_action().sa_sigaction) {
        set_faulting(true);
    }
}

/// Returns the handler's address, or `None` if it is disabled or there is no previous handler to pass other faults to.
fn install_handler() -> Option<usize> {
    if env::var_os(OFF_SWITCH).is_some_and(|value| !value.is_empty()) {
        return None;
    }
    let mut action = current_action();
    let is_function = !matches!(action.sa_sigaction, libc::SIG_DFL | libc::SIG_IGN);
    if !is_function || action.sa_flags & (libc::SA_SIGINFO | libc::SA_RESETHAND) != libc::SA_SIGINFO {
        return None;
    }
    // SAFETY: with `SA_SIGINFO`, the field is a function of this type.
    PREVIOUS_HANDLER.get_or_init(|| unsafe { mem::transmute::<usize, Handler>(action.sa_sigaction) });
    action.sa_sigaction = on_fault as Handler as usize;
    // SAFETY: the handler is async-signal-safe.
    unsafe { libc::sigaction(libc::SIGSEGV, &raw const action, ptr::null_mut()) };
    Some(action.sa_sigaction)
}

fn current_action() -> libc::sigaction {
    // SAFETY: zeros are a valid action, and the call only overwrites it.
    unsafe {
        let mut action = mem::zeroed();
        libc::sigaction(libc::SIGSEGV, ptr::null(), &raw mut action);
        action
    }
}

unsafe extern "C" fn on_fault(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes valid pointers. `SI_KERNEL` means a protection fault, so the instruction has been
    // fetched and is readable. An instruction that starts with 0x0f has a second byte.
    unsafe {
        let registers = &mut (*context.cast::<ucontext_t>()).uc_mcontext.gregs;
        let code = registers[REG_RIP as usize] as *const u8;
        if (*info).si_code == libc::SI_KERNEL && *code == 0x0f && *code.add(1) == 0xa2 {
            set_faulting(false);
            let result = execute(registers[REG_RAX as usize] as u32, registers[REG_RCX as usize] as u32);
            set_faulting(true);
            for (register, value) in [REG_RAX, REG_RBX, REG_RCX, REG_RDX].into_iter().zip(result) {
                registers[register as usize] = value.into();
            }
            registers[REG_RIP as usize] += 2;
        } else if let Some(previous) = PREVIOUS_HANDLER.get() {
            previous(signal, info, context);
        }
    }
}

/// Turns `cpuid` faulting on or off for this thread. Does nothing without processor support.
fn set_faulting(faults: bool) {
    // SAFETY: the call touches no memory.
    unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, u64::from(!faults)) };
}

fn execute(leaf: u32, subleaf: u32) -> [u32; 4] {
    let result = __cpuid_count(leaf, subleaf);
    [result.eax, result.ebx, result.ecx, result.edx]
}

#[cfg(test)]
mod tests {
    use core::hint::black_box;
    use std::process::Command;
    use std::{fs, thread};

    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the setting lasts as long as its thread")]
    fn a_prepared_thread_gets_the_real_responses() {
        const ARCH_GET_CPUID: u64 = 0x1011;
        let results = || [(0, 0), (7, 0), (7, 1)].map(|(leaf, subleaf)| execute(leaf, subleaf));
        let prepared = thread::spawn(move || {
            prepare_tracer_thread();
            let results = results();
            // SAFETY: the call touches no memory.
            let faults = unsafe { libc::syscall(libc::SYS_arch_prctl, ARCH_GET_CPUID) } == 0;
            (results, faults)
        });
        let can_fault = fs::read_to_string("/proc/cpuinfo").unwrap().contains("cpuid_fault");
        assert_eq!(prepared.join().unwrap(), (results(), can_fault));
    }

    #[test]
    fn the_handler_can_be_switched_off() {
        if env::var_os(OFF_SWITCH).is_some() {
            let before = current_action().sa_sigaction;
            prepare_tracer_thread();
            assert_eq!(current_action().sa_sigaction, before);
            return;
        }
        let child = Command::new(env::current_exe().unwrap())
            .arg("the_handler_can_be_switched_off")
            .env(OFF_SWITCH, "1")
            .output()
            .unwrap();
        assert!(String::from_utf8_lossy(&child.stdout).contains("1 passed"), "{child:?}");
    }

    #[test]
    fn a_stack_overflow_is_still_reported() {
        fn recurse(depth: u64) -> u64 {
            depth
                .checked_add(1)
                .map_or(0, |next| black_box(recurse(black_box(next))))
        }
        const IS_CHILD: &str = "TRIAL_TEST_OVERFLOW";
        if env::var_os(IS_CHILD).is_some() {
            rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable).unwrap();
            prepare_tracer_thread();
            recurse(0);
        }
        let mut child = Command::new(env::current_exe().unwrap());
        child.arg("a_stack_overflow_is_still_reported").env(IS_CHILD, "1");
        let errors = String::from_utf8(child.output().unwrap().stderr).unwrap();
        assert!(errors.contains("has overflowed its stack"), "{errors}");
    }
}
