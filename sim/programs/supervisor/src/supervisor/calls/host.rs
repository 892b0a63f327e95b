//! The machine that programs see: their cores, 8 GiB of memory, no load, and random numbers from the seed.

use std::path::Path;

use rand_core::Rng;
use rustix::io::{Errno, Result};

use super::users;
use crate::clock::{ClockKind, SECOND};
use crate::credentials::Credentials;
use crate::kernel::pointer::Ptr;
use crate::kernel::procfs::Status;
use crate::kernel::sys::Plain;
use crate::network::dns;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

const MEMORY: u64 = 8 << 30;
/// A longer read of random bytes is cut short, as the kernel may do too.
const MAX_RANDOM: usize = 32 << 20;

/// These tell the state of the host, and programs cope without them. The JVM shares its counters through the last.
const HIDDEN: [&str; 7] = [
    "/sys/fs/cgroup",
    "/proc/cgroups",
    "/proc/pressure",
    "/proc/vmstat",
    "/proc/diskstats",
    "/proc/net/",
    "/tmp/hsperfdata_",
];

pub(in crate::supervisor) fn is_hidden(path: &str) -> bool {
    let is_frequency = path.starts_with("/sys/devices/system/cpu/cpu") && path.contains("/cpufreq");
    is_frequency || HIDDEN.iter().any(|hidden| path.starts_with(hidden))
}

/// The contents that stand in for a file: `Some(None)` if it does not exist, and `None` if the real file is used.
pub(super) fn substitute(supervisor: &mut Supervisor, call: &Call, path: &Path) -> Option<Option<String>> {
    let path = path.to_str()?;
    if is_hidden(path) {
        return Some(None);
    }
    if let Some(contents) = network_file(supervisor, call, path) {
        return Some(Some(contents));
    }
    let cores = supervisor.programs[call.caller.program.0].cores;
    if matches!(
        path.strip_prefix("/sys/devices/system/cpu/"),
        Some("online" | "possible" | "present")
    ) {
        return Some(Some(core_list(cores) + "\n"));
    }
    let (name, clocks) = (path.strip_prefix("/proc/")?, supervisor.clocks(call));
    let [uptime, wall] =
        [ClockKind::Monotonic, ClockKind::Wall].map(|clock| clocks.read(clock, supervisor.now) / SECOND);
    let pid = supervisor
        .ids
        .shown(supervisor.processes[&call.caller.process].inner_id);
    let kibibytes = MEMORY >> 10;
    let own = ["self/", "thread-self/", &format!("{pid}/")]
        .iter()
        .find_map(|prefix| name.strip_prefix(prefix));
    Some(Some(match (name, own) {
        (_, Some("cgroup" | "mountinfo" | "io" | "schedstat" | "sched")) => return Some(None),
        (_, Some("stat")) => format!(
            "{pid} (program) R 1 {pid} {pid} 0 -1{} 20 0 1 0 0 268435456 16384{}\n",
            " 0".repeat(9),
            " 0".repeat(28)
        ),
        (_, Some("statm")) => "65536 16384 0 0 0 0 0\n".to_owned(),
        (_, Some("status")) => status(call, supervisor.credentials(call), pid, cores),
        ("cpuinfo", _) => for_each_core(cores, |core| {
            format!("processor\t: {core}\nmodel name\t: Trial\ncpu MHz\t\t: 1000.000\ncpu cores\t: {cores}\n\n")
        }),
        ("loadavg", _) => "0.00 0.00 0.00 1/1 1\n".to_owned(),
        ("uptime", _) => format!("{uptime}.00 0.00\n"),
        ("stat", _) => format!(
            "cpu {}\n{}ctxt 0\nbtime {}\n",
            " 0".repeat(10),
            for_each_core(cores, |core| format!("cpu{core}{}\n", " 0".repeat(10))),
            wall.saturating_sub(uptime)
        ),
        ("meminfo", _) => format!(
            "MemTotal: {kibibytes} kB\nMemFree: {0} kB\nMemAvailable: {0} kB\nBuffers: 0 kB\nCached: 0 kB\n\
             SwapTotal: 0 kB\nSwapFree: 0 kB\n",
            kibibytes / 2
        ),
        ("sys/kernel/random/boot_id", _) => "00000000-0000-4000-8000-000000000000\n".to_owned(),
        ("sys/kernel/random/uuid", _) => {
            let entropy = &mut supervisor.programs[call.caller.program.0].entropy;
            let digits = format!("{:016x}{:016x}", entropy.next_u64(), entropy.next_u64());
            let parts = [0..8, 8..12, 13..16, 17..20, 20..32].map(|range| &digits[range]);
            format!("{}-{}-4{}-8{}-{}\n", parts[0], parts[1], parts[2], parts[3], parts[4])
        }
        _ => return None,
    }))
}

fn core_list(cores: u32) -> String {
    if cores == 1 {
        "0".to_owned()
    } else {
        format!("0-{}", cores - 1)
    }
}

fn for_each_core(cores: u32, lines: impl Fn(u32) -> String) -> String {
    (0..cores).map(lines).collect()
}

/// `/proc/self/status`, with those of the real fields that are the same in every run.
fn status(call: &Call, credentials: Option<&Credentials>, pid: i32, cores: u32) -> String {
    const REAL_FIELDS: &str = "Name Umask Uid Gid Groups Threads SigBlk SigIgn SigCgt CapInh CapPrm CapEff CapBnd";
    let real = Status::of(call.tracee());
    let real: Vec<String> = REAL_FIELDS
        .split(' ')
        .map(|name| {
            let faked = credentials.and_then(|own| users::status_field(own, name));
            format!("{name}:\t{}", faked.as_deref().unwrap_or(real.field(name)))
        })
        .collect();
    format!(
        "{}\nState:\tR (running)\nTgid:\t{pid}\nPid:\t{pid}\nTracerPid:\t0\nVmSize:\t262144 kB\nVmHWM:\t65536 kB\n\
         VmRSS:\t65536 kB\nCpus_allowed_list:\t{}\nvoluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n",
        real.join("\n"),
        core_list(cores)
    )
}

pub(super) fn fill(supervisor: &mut Supervisor, call: &Call, address: u64, length: usize) -> Result<Step> {
    let mut bytes = vec![0; length.min(MAX_RANDOM)];
    supervisor.programs[call.caller.program.0]
        .entropy
        .fill_bytes(&mut bytes);
    call.tracee().write(address, &bytes)?;
    Ok(Step::Return(bytes.len() as u64))
}

fn host_name<'a>(supervisor: &'a Supervisor, call: &Call) -> &'a str {
    supervisor.host_name(supervisor.programs[call.caller.program.0].host)
}

pub(super) fn uname(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<libc::utsname>) -> Result<Step> {
    supervisor.make(call, call.args)?;
    let mut names = result.read(call.tracee())?;
    names.nodename.fill(0);
    let [room @ .., _terminator] = &mut names.nodename;
    for (slot, byte) in room.iter_mut().zip(host_name(supervisor, call).bytes()) {
        *slot = byte as libc::c_char;
    }
    result.write(call.tracee(), &names).map(|()| Step::Return(0))
}

fn network_file(supervisor: &Supervisor, call: &Call, path: &str) -> Option<String> {
    match path {
        "/etc/hosts" if supervisor.container(call.caller.program).is_some() => {
            Some(supervisor.network.hosts.hosts_file(""))
        }
        "/etc/hosts" => Some(
            supervisor
                .network
                .hosts
                .hosts_file(&std::fs::read_to_string(path).unwrap_or_default()),
        ),
        "/etc/resolv.conf" => Some(dns::CONFIGURATION.to_owned()),
        "/etc/hostname" | "/proc/sys/kernel/hostname" => Some(format!("{}\n", host_name(supervisor, call))),
        _ => None,
    }
}

pub(super) fn sysinfo(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<libc::sysinfo>) -> Result<Step> {
    let mut info = libc::sysinfo::zeroed();
    info.uptime = (supervisor.clocks(call).read(ClockKind::Monotonic, supervisor.now) / SECOND) as _;
    info.totalram = MEMORY;
    info.freeram = MEMORY / 2;
    info.procs = 1;
    info.mem_unit = 1;
    result.write(call.tracee(), &info).map(|()| Step::Return(0))
}

/// Computing takes no time, so all usage is zero.
pub(super) fn usage(_: &mut Supervisor, call: &mut Call, result: Ptr<libc::rusage>) -> Result<Step> {
    result.write(call.tracee(), &Plain::zeroed()).map(|()| Step::Return(0))
}

pub(super) fn times(supervisor: &mut Supervisor, call: &mut Call, result: Ptr<libc::tms>) -> Result<Step> {
    result.write_optional(call.tracee(), &Plain::zeroed())?;
    let uptime = supervisor.clocks(call).read(ClockKind::Monotonic, supervisor.now);
    Ok(Step::Return(uptime / (SECOND / 100)))
}

pub(super) fn affinity(supervisor: &mut Supervisor, call: &mut Call, size: u32, cores: Ptr<u64>) -> Result<Step> {
    if size < 8 {
        return Err(Errno::INVAL);
    }
    let mask = u64::MAX >> (u64::BITS - supervisor.programs[call.caller.program.0].cores);
    cores.write(call.tracee(), &mask).map(|()| Step::Return(8))
}

pub(super) fn current_cpu(_: &mut Supervisor, call: &mut Call, core: Ptr<u32>, node: Ptr<u32>) -> Result<Step> {
    core.write_optional(call.tracee(), &0)?;
    node.write_optional(call.tracee(), &0)?;
    Ok(Step::Return(0))
}
