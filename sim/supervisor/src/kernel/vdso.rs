//! The substitute vDSO, through which programs read virtual clocks without a ptrace stop, and its data page.
//!
//! The vDSO is installed through the auxiliary vector, so static executables get it too.

use core::sync::atomic::Ordering::Relaxed;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use rustix::io::Result;

use super::arch::{self, PAGE_ADDRESS, VDSO, VDSO_CODE};
use super::sys::SharedWords;
use super::tracee::{Injector, Tracee, Tracer};
use crate::clock::{CLOCK_READ_COST, Clock, Clocks, EVEN_READS, Nanos, UNEVEN_READ_COSTS};

const IMAGE_ADDRESS: u64 = VDSO.address;
/// The start addresses of the vDSO's two mappings.
pub const ADDRESSES: [u64; 2] = [IMAGE_ADDRESS, PAGE_ADDRESS];
/// Executable memory that no program uses.
pub const SPARE_CODE_ADDRESS: u64 = IMAGE_ADDRESS + 0xf00;
/// The functions of `vdso.s` are this many bytes apart.
const FUNCTION_SIZE: u64 = 64;

/// Word indexes in the data page: the virtual time, the number of clock reads left before the reader yields, and three
/// clocks.
const NOW: usize = 0;
const READS_LEFT: usize = 1;
const CLOCKS: usize = 2;
/// Word indexes in the data page: the position of the next clock read's cost, and the table of those costs.
const NEXT_COST: usize = 11;
const COSTS: usize = 12;
/// The rest of the page is scratch space for system call arguments that the supervisor substitutes.
pub const SCRATCH_ADDRESS: u64 = PAGE_ADDRESS + 384;

/// The data page, which all programs share. Only one of their threads runs at a time.
pub struct Page(SharedWords);

impl Page {
    pub fn create(path: &Path) -> io::Result<Page> {
        let mut file = File::create_new(path)?;
        // Write the zeros out, because on a full file system the first store into a sparse mapping would raise SIGBUS.
        file.write_all(&[0; SharedWords::BYTES])?;
        // World-writable because a program may change its user. The parent folder keeps other users out.
        file.set_permissions(PermissionsExt::from_mode(0o666))?;
        let page = SharedWords::map(&file)?;
        let costs = [CLOCK_READ_COST; EVEN_READS].into_iter().chain(UNEVEN_READ_COSTS);
        for (word, cost) in page.words()[COSTS..].iter().zip(costs) {
            word.store(cost, Relaxed);
        }
        Ok(Page(page))
    }

    pub fn set_clocks(&self, clocks: &Clocks, cpu: Clock) {
        let values = [clocks.monotonic, clocks.wall, cpu].map(|clock| [clock.since, clock.reading, clock.rate]);
        for (word, value) in self.0.words()[CLOCKS..].iter().zip(values.as_flattened()) {
            word.store(*value, Relaxed);
        }
    }

    /// Sets the virtual time, and how much time clock reads may use before the reader yields.
    pub fn set_time(&self, now: Nanos, allowance: Nanos) {
        self.0.words()[NOW].store(now, Relaxed);
        self.0.words()[READS_LEFT].store(allowance / CLOCK_READ_COST, Relaxed);
    }

    /// How much of `allowance` clock reads have used. Each read counts as [`CLOCK_READ_COST`], whatever it actually
    /// cost.
    pub fn used_of(&self, allowance: Nanos) -> Nanos {
        let reads = (allowance / CLOCK_READ_COST).wrapping_sub(self.0.words()[READS_LEFT].load(Relaxed));
        reads.saturating_mul(CLOCK_READ_COST)
    }

    pub fn restart_read_costs(&self) {
        self.0.words()[NEXT_COST].store(0, Relaxed);
    }

    pub fn time(&self) -> Nanos {
        self.0.words()[NOW].load(Relaxed)
    }
}

/// Installs the vDSO in a process that has just returned from `execve`. `random` replaces the kernel's `AT_RANDOM`
/// bytes.
pub fn install(tracer: &mut Tracer, tracee: Tracee, page: &Path, random: [u8; 16]) -> Result<()> {
    let mut injector = Injector::new(tracer, tracee)?;
    let stack = injector.registers().stack_pointer();
    let fixed = libc::MAP_FIXED_NOREPLACE as u64;
    let (writable, executable) = (libc::PROT_READ | libc::PROT_WRITE, libc::PROT_READ | libc::PROT_EXEC);
    let anonymous = fixed | (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    injector.call(
        libc::SYS_mmap,
        &[IMAGE_ADDRESS, 4096, writable as u64, anonymous, u64::MAX, 0],
    )?;

    tracee.write(IMAGE_ADDRESS, page.as_os_str().as_bytes())?;
    let fd = injector.call(
        libc::SYS_openat,
        &[libc::AT_FDCWD as u64, IMAGE_ADDRESS, libc::O_RDWR as u64],
    )?;
    let (size, shared) = (SharedWords::BYTES as u64, fixed | libc::MAP_SHARED as u64);
    injector.call(libc::SYS_mmap, &[PAGE_ADDRESS, size, writable as u64, shared, fd, 0])?;
    injector.call(libc::SYS_close, &[fd])?;

    tracee.write(IMAGE_ADDRESS, &image())?;
    injector.call(libc::SYS_mprotect, &[IMAGE_ADDRESS, 4096, executable as u64])?;
    for (number, arguments) in arch::AFTER_EXECVE {
        let _ = injector.call(*number, arguments);
    }
    injector.finish()?;

    // The stack has the number of arguments, the arguments, the environment and the auxiliary vector.
    let [count] = tracee.read_words(stack)?;
    let mut address = stack + 8 * (count + 2);
    while tracee.read_words(address)? != [0] {
        address += 8;
    }
    for address in (address + 8..).step_by(16) {
        match tracee.read_words(address)? {
            [libc::AT_NULL, _] => break,
            [libc::AT_SYSINFO_EHDR, _] => tracee.write_words(address + 8, &[IMAGE_ADDRESS])?,
            [libc::AT_HWCAP2, features] => tracee.write_words(address + 8, &[features & !arch::HIDDEN_FEATURES])?,
            [libc::AT_RANDOM, bytes] => tracee.write(bytes, &random)?,
            _ => {}
        }
    }
    Ok(())
}

/// Builds a one-page shared object with the minimum that the loaders of glibc, musl and Go accept.
fn image() -> Vec<u8> {
    const PROGRAM_HEADERS: u64 = 0x40;
    const DYNAMIC: u64 = 0x100;
    const HASH: u64 = 0x200;
    const SYMBOLS: u64 = 0x280;
    const SYMBOL_VERSIONS: u64 = 0x380;
    const VERSIONS: u64 = 0x3c0;
    const STRINGS: u64 = 0x400;
    const CODE: u64 = 0x600;
    const SIZE: u64 = 0x1000;

    let mut image = vec![0; SIZE as usize];
    let mut strings = vec![0];
    let mut string = |text: &str| {
        let index = strings.len() as u64;
        strings.extend(text.bytes().chain([0]));
        index
    };
    // Writes fields at an offset, each given as (size in bytes, value).
    let mut put = |offset: u64, fields: &[(usize, u64)]| {
        let bytes = fields
            .iter()
            .flat_map(|(size, value)| value.to_le_bytes().into_iter().take(*size));
        image[offset as usize..]
            .iter_mut()
            .zip(bytes)
            .for_each(|(slot, byte)| *slot = byte);
    };

    // The ELF header: 64-bit, little-endian, a shared object, two program headers and no sections.
    put(
        0,
        &[
            (8, u64::from_le_bytes(*b"\x7fELF\x02\x01\x01\0")),
            (8, 0),
            (2, 3),
            (2, VDSO.machine.into()),
            (4, 1),
            (8, 0),
        ],
    );
    put(
        32,
        &[(8, PROGRAM_HEADERS), (8, 0), (4, 0), (2, 64), (2, 56), (2, 2), (2, 64)],
    );
    let segments = [
        (libc::PT_LOAD, libc::PF_R | libc::PF_X, 0, SIZE),
        (libc::PT_DYNAMIC, libc::PF_R, DYNAMIC, 0x100),
    ];
    for (index, (kind, flags, start, size)) in (0..).zip(segments) {
        let header = PROGRAM_HEADERS + 56 * index;
        put(
            header,
            &[(4, kind.into()), (4, flags.into()), (8, start), (8, start), (8, start)],
        );
        put(header + 32, &[(8, size), (8, size), (8, 8)]);
    }

    // DT_SONAME, DT_HASH, DT_STRTAB, DT_SYMTAB, DT_STRSZ, DT_SYMENT, DT_VERSYM, DT_VERDEF and DT_VERDEFNUM.
    let tags = [14, 4, 5, 6, 10, 11, 0x6fff_fff0, 0x6fff_fffc, 0x6fff_fffd];
    let soname = string("linux-vdso.so.1");
    let values = [
        soname,
        HASH,
        STRINGS,
        SYMBOLS,
        CODE - STRINGS,
        24,
        SYMBOL_VERSIONS,
        VERSIONS,
        2,
    ];
    for (index, (tag, value)) in (0..).zip(tags.into_iter().zip(values)) {
        put(DYNAMIC + 16 * index, &[(8, tag), (8, value)]);
    }
    // Version definitions: first the file's own, then the functions'.
    put(
        VERSIONS,
        &[
            (2, 1),
            (2, 1),
            (2, 1),
            (2, 1),
            (4, 0),
            (4, 20),
            (4, 28),
            (4, soname),
            (4, 0),
        ],
    );
    let version = string(VDSO.version);
    put(
        VERSIONS + 28,
        &[
            (2, 1),
            (2, 0),
            (2, 2),
            (2, 1),
            (4, VDSO.version_hash),
            (4, 20),
            (4, 0),
            (4, version),
        ],
    );

    // The hash table has one bucket, whose chain runs from the last symbol to the first.
    let count = VDSO.functions.len() as u64;
    put(HASH, &[(4, 1), (4, count + 1), (4, count)]);
    for (index, name) in (1..).zip(VDSO.functions) {
        const GLOBAL_FUNCTION: u64 = 0x12;
        let address = CODE + FUNCTION_SIZE * (index - 1);
        let symbol = [
            (4, string(name)),
            (1, GLOBAL_FUNCTION),
            (1, 0),
            (2, 1),
            (8, address),
            (8, FUNCTION_SIZE),
        ];
        put(SYMBOLS + 24 * index, &symbol);
        put(SYMBOL_VERSIONS + 2 * index, &[(2, 2)]);
        put(HASH + 12 + 4 * index, &[(4, index - 1)]);
    }
    image[STRINGS as usize..][..strings.len()].copy_from_slice(&strings);
    image[CODE as usize..][..VDSO_CODE.len()].copy_from_slice(&VDSO_CODE);
    image
}
