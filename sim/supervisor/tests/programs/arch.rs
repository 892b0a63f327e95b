//! The architecture-specific parts of the test programs.

pub use native::*;

#[cfg(target_arch = "x86_64")]
mod native {
    use core::arch::asm;

    pub fn read_counter() -> u64 {
        unsafe { core::arch::x86_64::_rdtsc() }
    }

    pub fn sees_random_instruction() -> bool {
        // `cpuid` can only be trapped on processors that support CPUID faulting.
        let can_hide = unsafe { libc::syscall(libc::SYS_arch_prctl, 0x1011) } == 0;
        can_hide && is_x86_feature_detected!("rdrand")
    }

    pub fn count_down_in_memory(counter: &mut u64) {
        unsafe { asm!("2: dec qword ptr [{}]", "jnz 2b", in(reg) counter) };
    }

    pub fn count_in_float_register(end: f64) {
        unsafe {
            asm!(
                "2: addsd {sum}, {step}", "ucomisd {sum}, {end}", "jb 2b",
                sum = inout(xmm_reg) 0.0 => _, step = in(xmm_reg) 1.0, end = in(xmm_reg) end,
            );
        }
    }
}

#[cfg(target_arch = "aarch64")]
mod native {
    use core::arch::asm;

    /// Before Linux 6.12, the counter cannot be trapped, and the clock stands in for it.
    pub fn read_counter() -> u64 {
        let mut mode = 0_i32;
        if unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) } != 0 {
            return std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as u64;
        }
        let ticks;
        unsafe { asm!("mrs {}, cntvct_el0", out(reg) ticks) };
        ticks
    }

    pub fn sees_random_instruction() -> bool {
        std::arch::is_aarch64_feature_detected!("rand")
    }

    /// Under single-stepping, the exclusive store always fails, so the thread's state repeats.
    pub fn count_down_in_memory(counter: &mut u64) {
        unsafe {
            asm!(
                "2: ldxr x9, [{0}]", "sub x9, x9, 1", "stxr w10, x9, [{0}]", "cbnz w10, 2b", "cbnz x9, 2b",
                in(reg) counter, out("x9") _, out("x10") _,
            );
        }
    }

    pub fn count_in_float_register(end: f64) {
        unsafe {
            asm!(
                "2: fadd {sum:d}, {sum:d}, {step:d}", "fcmp {sum:d}, {end:d}", "b.lt 2b",
                sum = inout(vreg) 0.0 => _, step = in(vreg) 1.0, end = in(vreg) end,
            );
        }
    }
}
