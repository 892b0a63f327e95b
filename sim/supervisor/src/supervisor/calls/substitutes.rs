//! Substitutes for the files that would reveal the host's state. Programs see an idle container without limits instead.
//! `open`, `stat`, `access` and directory listings all use [`find`], so that they agree.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use rand_core::Rng;

use super::host::{MEMORY, host_name};
use super::users;
use crate::clock::{ClockKind, SECOND};
use crate::kernel::procfs::{self, Status};
use crate::network::dns;
use crate::supervisor::call::Call;
use crate::supervisor::{ProgramId, Supervisor};
use Substitute::{Absent, Fixed, Generated};

/// The folders below which a file can have a substitute.
const FOLDERS: [&str; 4] = ["/proc", "/sys", "/etc", "/tmp"];
const MOUNTS: &str = "\
2 1 0:2 / / rw,relatime - overlay overlay rw
3 2 0:3 / /proc rw,nosuid,nodev,noexec,relatime - proc proc rw
4 2 0:4 / /dev rw,nosuid - tmpfs tmpfs rw
5 4 0:5 / /dev/shm rw,nosuid,nodev,relatime - tmpfs shm rw
6 2 0:6 / /sys ro,nosuid,nodev,noexec,relatime - sysfs sysfs ro
7 6 0:7 / /sys/fs/cgroup ro,nosuid,nodev,noexec,relatime - cgroup2 cgroup rw
";
const SOCKETS_HEADER: &str =
    "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n";

pub(super) enum Substitute {
    Absent,
    Fixed(&'static str),
    Generated(fn(&mut Supervisor, &Call) -> String),
}

/// The substitute for an absolute path, or `None` if the calling thread gets the real file.
pub(super) fn find(supervisor: &Supervisor, call: &Call, path: &Path) -> Option<Substitute> {
    if !FOLDERS.iter().any(|folder| path.starts_with(folder)) {
        return None;
    }
    let path = procfs::without_dots(path);
    let names: Vec<&str> = path.to_str()?.split('/').skip(1).collect();
    Some(match names[..] {
        ["etc", "hosts"] => Generated(hosts),
        ["etc", "resolv.conf"] => Fixed(dns::CONFIGURATION),
        ["etc", "hostname"] | ["proc", "sys", "kernel", "hostname"] => {
            Generated(|supervisor, call| format!("{}\n", host_name(supervisor, call)))
        }
        // Hide this folder, or the JVM would share its performance counters with the host's other JVMs.
        ["tmp", folder, ..] if folder.starts_with("hsperfdata_") => Absent,
        ["sys", "fs", "cgroup", name] => in_cgroup(name),
        ["sys", "fs", "cgroup", _, ..]
        | ["sys", "devices", "system", "cpu", "cpufreq", ..]
        | ["sys", "devices", "system", "cpu", _, "cpufreq", ..] => Absent,
        ["sys", "devices", "system", "cpu", "online" | "possible" | "present"] => Generated(online_cores),
        ["proc", "self" | "thread-self", ref rest @ ..] => in_process(rest, true)?,
        ["proc", first, ref rest @ ..] => match first.parse::<i32>() {
            Ok(id) => in_process(rest, id == pid(supervisor, call))?,
            Err(_) => in_proc(&names[1..])?,
        },
        _ => return None,
    })
}

pub(in crate::supervisor) fn is_hidden(supervisor: &Supervisor, call: &Call, path: &Path) -> bool {
    matches!(find(supervisor, call, path), Some(Absent))
}

fn in_proc(names: &[&str]) -> Option<Substitute> {
    Some(match names {
        ["net", name] => in_net(name),
        ["net", _, ..] | ["pressure", ..] => Absent,
        // This file lists cgroup v1 controllers, of which there are none.
        ["cgroups"] => Fixed("#subsys_name\thierarchy\tnum_cgroups\tenabled\n"),
        ["cpuinfo"] => Generated(processors),
        ["diskstats"] => Fixed(""),
        ["loadavg"] => Fixed("0.00 0.00 0.00 1/1 1\n"),
        ["meminfo"] => Generated(memory),
        ["stat"] => Generated(activity),
        ["uptime"] => {
            Generated(|supervisor, call| format!("{}.00 0.00\n", seconds(supervisor, call, ClockKind::Monotonic)))
        }
        ["vmstat"] => Fixed("pgpgin 0\npgpgout 0\npswpin 0\npswpout 0\npgfault 0\npgmajfault 0\noom_kill 0\n"),
        ["sys", "kernel", "random", "boot_id"] => Fixed("00000000-0000-4000-8000-000000000000\n"),
        ["sys", "kernel", "random", "uuid"] => Generated(uuid),
        ["sys", "net", "ipv6", "bindv6only"] | ["sys", "net", "ipv6", "conf", "all" | "lo", "disable_ipv6"] => {
            Fixed("0\n")
        }
        _ => return None,
    })
}

fn in_process(names: &[&str], is_self: bool) -> Option<Substitute> {
    Some(match names {
        ["net", ..] => in_proc(names)?,
        ["cgroup"] => Fixed("0::/\n"),
        ["cpuset"] => Fixed("/\n"),
        ["mountinfo"] => Generated(mounts),
        _ if !is_self => return None,
        ["io"] => {
            Fixed("rchar: 0\nwchar: 0\nsyscr: 0\nsyscw: 0\nread_bytes: 0\nwrite_bytes: 0\ncancelled_write_bytes: 0\n")
        }
        ["sched"] => Generated(|supervisor, call| format!("program ({}, #threads: 1)\n", pid(supervisor, call))),
        ["schedstat"] => Fixed("0 0 0\n"),
        ["stat"] => Generated(process_activity),
        ["statm"] => Fixed("65536 16384 0 0 0 0 0\n"),
        ["status"] => Generated(status),
        _ => return None,
    })
}

fn in_cgroup(name: &str) -> Substitute {
    Fixed(match name {
        "cgroup.controllers" => "cpuset cpu io memory pids\n",
        "cgroup.type" => "domain\n",
        "cgroup.subtree_control" | "io.max" | "io.stat" => "",
        "cpu.max" => "max 100000\n",
        "cpu.stat" => "usage_usec 0\nuser_usec 0\nsystem_usec 0\nnr_periods 0\nnr_throttled 0\nthrottled_usec 0\n",
        "cpu.weight" => "100\n",
        "cpuset.cpus" | "cpuset.mems" => "\n",
        "cpuset.cpus.effective" => return Generated(online_cores),
        "cpuset.mems.effective" | "memory.low" | "memory.min" | "memory.swap.current" => "0\n",
        "memory.current" | "memory.peak" => "67108864\n",
        "memory.events" => "low 0\nhigh 0\nmax 0\noom 0\noom_kill 0\n",
        "memory.high" | "memory.max" | "memory.swap.max" | "pids.max" => "max\n",
        "memory.stat" => "anon 67108864\nfile 0\nfile_dirty 0\ninactive_file 0\nactive_file 0\nunevictable 0\n",
        "pids.current" => "1\n",
        _ => return Absent,
    })
}

fn in_net(name: &str) -> Substitute {
    Fixed(match name {
        "tcp" => return Generated(|supervisor, call| tcp_sockets(supervisor, call, false)),
        "tcp6" => return Generated(|supervisor, call| tcp_sockets(supervisor, call, true)),
        "udp" | "udp6" | "udplite" | "udplite6" | "raw" | "raw6" => SOCKETS_HEADER,
        "unix" => "Num       RefCount Protocol Flags    Type St Inode Path\n",
        "arp" => "IP address       HW type     Flags       HW address            Mask     Device\n",
        "dev" => {
            "Inter-|   Receive                                                |  Transmit\n \
             face |bytes    packets errs drop fifo frame compressed multicast\
             |bytes    packets errs drop fifo colls carrier compressed\n    \
             lo: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
        }
        "if_inet6" => "00000000000000000000000000000001 01 80 10 80       lo\n",
        "route" => "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n",
        "ipv6_route" => "",
        "netstat" => "TcpExt: ListenOverflows ListenDrops\nTcpExt: 0 0\nIpExt: InOctets OutOctets\nIpExt: 0 0\n",
        "snmp" => "Ip: Forwarding DefaultTTL\nIp: 2 64\nTcp: InSegs OutSegs RetransSegs\nTcp: 0 0 0\n",
        "sockstat" => "sockets: used 0\nTCP: inuse 0 orphan 0 tw 0 alloc 0 mem 0\nUDP: inuse 0 mem 0\n",
        _ => return Absent,
    })
}

/// The table of TCP sockets that processes on the calling program's host have open.
fn tcp_sockets(supervisor: &Supervisor, call: &Call, is_ipv6: bool) -> String {
    let home = |program: ProgramId| supervisor.network.hosts.home(supervisor.programs[program.0].host);
    let processes = supervisor
        .processes
        .values()
        .filter(|process| home(process.program) == home(call.caller.program));
    let inodes = processes.flat_map(|process| procfs::socket_inodes(process.leader));
    SOCKETS_HEADER.to_owned() + &supervisor.network.tcp_table(&inodes.collect(), is_ipv6)
}

fn hosts(supervisor: &mut Supervisor, call: &Call) -> String {
    let real = match supervisor.container(call.caller.program) {
        Some(_) => String::new(),
        None => fs::read_to_string("/etc/hosts").unwrap_or_default(),
    };
    supervisor.network.hosts.hosts_file(&real)
}

fn mounts(supervisor: &mut Supervisor, call: &Call) -> String {
    let mut text = MOUNTS.to_owned();
    if let Some(container) = supervisor.container(call.caller.program) {
        for (id, target) in (8..).zip(container.mount_points()) {
            let mut target = target.to_string_lossy().into_owned();
            for special in ['\\', ' ', '\t', '\n'] {
                target = target.replace(special, &format!("\\{:03o}", u32::from(special)));
            }
            text += &format!("{id} 2 0:{id} / {target} rw,relatime - ext4 volume rw\n");
        }
    }
    text
}

fn processors(supervisor: &mut Supervisor, call: &Call) -> String {
    static IDENTITY: LazyLock<String> = LazyLock::new(processor_identity);
    let cores = cores(supervisor, call);
    for_each_core(cores, |core| {
        format!(
            "processor\t: {core}\nmodel name\t: Trial\ncpu MHz\t\t: 1000.000\nphysical id\t: 0\nsiblings\t: {cores}\n\
             core id\t\t: {core}\ncpu cores\t: {cores}\n{}\n",
            *IDENTITY
        )
    })
}

/// The real processor's model and features, without the non-deterministic features that are hidden from programs.
fn processor_identity() -> String {
    const FIELDS: [&str; 8] = [
        "vendor_id",
        "cpu family",
        "model",
        "flags",
        "Features",
        "CPU implementer",
        "CPU architecture",
        "CPU part",
    ];
    const HIDDEN: [&str; 6] = ["rdrand", "rdseed", "rdpid", "hle", "rtm", "rng"];
    let real = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let mut identity = String::new();
    for (name, value) in real.lines().map_while(|line| line.split_once(':')) {
        if FIELDS.contains(&name.trim_end()) {
            let words = Vec::from_iter(value.split_whitespace().filter(|word| !HIDDEN.contains(word)));
            identity += &format!("{name}: {}\n", words.join(" "));
        }
    }
    identity
}

fn memory(_: &mut Supervisor, _: &Call) -> String {
    let total = MEMORY >> 10;
    let free = total / 2;
    format!(
        "MemTotal: {total} kB\nMemFree: {free} kB\nMemAvailable: {free} kB\nBuffers: 0 kB\nCached: 0 kB\n\
         Active: 0 kB\nInactive: 0 kB\nSwapTotal: 0 kB\nSwapFree: 0 kB\nShmem: 0 kB\n"
    )
}

fn activity(supervisor: &mut Supervisor, call: &Call) -> String {
    let ticks = " 0".repeat(10);
    let uptime = seconds(supervisor, call, ClockKind::Monotonic);
    format!(
        "cpu {ticks}\n{}ctxt 0\nbtime {}\n",
        for_each_core(cores(supervisor, call), |core| format!("cpu{core}{ticks}\n")),
        seconds(supervisor, call, ClockKind::Wall).saturating_sub(uptime)
    )
}

fn process_activity(supervisor: &mut Supervisor, call: &Call) -> String {
    let pid = pid(supervisor, call);
    format!(
        "{pid} (program) R 1 {pid} {pid} 0 -1{} 20 0 1 0 0 268435456 16384{}\n",
        " 0".repeat(9),
        " 0".repeat(28)
    )
}

fn uuid(supervisor: &mut Supervisor, call: &Call) -> String {
    let entropy = &mut supervisor.programs[call.caller.program.0].entropy;
    let digits = format!("{:016x}{:016x}", entropy.next_u64(), entropy.next_u64());
    let parts = [0..8, 8..12, 13..16, 17..20, 20..32].map(|range| &digits[range]);
    format!("{}-{}-4{}-8{}-{}\n", parts[0], parts[1], parts[2], parts[3], parts[4])
}

fn online_cores(supervisor: &mut Supervisor, call: &Call) -> String {
    core_list(cores(supervisor, call)) + "\n"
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

/// `/proc/self/status`, using only the real fields that are the same in every run.
fn status(supervisor: &mut Supervisor, call: &Call) -> String {
    const REAL_FIELDS: &str = "Name Umask Uid Gid Groups Threads SigBlk SigIgn SigCgt CapInh CapPrm CapEff CapBnd";
    let credentials = supervisor.credentials(call);
    let pid = pid(supervisor, call);
    let real = Status::of(call.tracee());
    let real: Vec<String> = REAL_FIELDS
        .split(' ')
        .map(|name| {
            let faked = credentials.and_then(|credentials| users::status_field(credentials, name));
            format!("{name}:\t{}", faked.as_deref().unwrap_or(real.field(name)))
        })
        .collect();
    format!(
        "{}\nState:\tR (running)\nTgid:\t{pid}\nPid:\t{pid}\nTracerPid:\t0\nVmSize:\t262144 kB\nVmHWM:\t65536 kB\n\
         VmRSS:\t65536 kB\nCpus_allowed_list:\t{}\nvoluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n",
        real.join("\n"),
        core_list(cores(supervisor, call))
    )
}

fn cores(supervisor: &Supervisor, call: &Call) -> u32 {
    supervisor.programs[call.caller.program.0].cores
}

fn pid(supervisor: &Supervisor, call: &Call) -> i32 {
    supervisor
        .ids
        .shown(supervisor.processes[&call.caller.process].inner_id)
}

fn seconds(supervisor: &Supervisor, call: &Call, clock: ClockKind) -> u64 {
    supervisor.clocks(call).read(clock, supervisor.now) / SECOND
}
