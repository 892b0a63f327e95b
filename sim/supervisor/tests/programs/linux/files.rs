//! The files in `/proc` and `/sys`.

use std::fs::{self, File};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::{env, process};

use rustix::fs::{Access, access, lstat};

fn read(path: &str) -> String {
    fs::read_to_string(path).unwrap()
}

#[track_caller]
fn assert_exists(path: &Path, exists: bool) {
    let results = [
        File::open(path).is_ok(),
        path.exists(),
        lstat(path).is_ok(),
        access(path, Access::READ_OK).is_ok(),
    ];
    assert_eq!(results, [exists; 4], "{}", path.display());
}

pub fn all_calls_agree_on_which_files_exist() {
    for (path, exists) in [
        ("/proc/self/cgroup", true),
        ("/proc/self/io", true),
        (&format!("/proc/{}/mountinfo", process::id()), true),
        ("/proc/net/if_inet6", true),
        ("/proc/vmstat", true),
        ("/sys/fs/cgroup//memory.max", true),
        ("/sys/fs/cgroup///memory.pressure", false),
        ("/sys/fs/cgroup/memory/memory.limit_in_bytes", false),
        ("/proc/self/net/netlink", false),
        ("/proc/sys/../pressure/cpu", false),
    ] {
        assert_exists(path.as_ref(), exists);
    }
    for folder in ["/sys/fs/cgroup", "/proc/net"] {
        env::set_current_dir(folder).unwrap();
        for entry in fs::read_dir(".").unwrap() {
            assert_exists(&entry.unwrap().path(), true);
        }
    }
    assert_exists("tcp".as_ref(), true);
    assert_exists("netlink".as_ref(), false);
}

pub fn the_machine_is_a_container_without_limits() {
    assert_eq!(read("/proc/self/cgroup"), "0::/\n");
    assert_eq!(read("/proc/1/cgroup"), "0::/\n");
    assert!(read("/proc/self/mountinfo").contains(" - cgroup2 "));
    assert_eq!(read("/sys/fs/cgroup/cpu.max"), "max 100000\n");
    assert_eq!(read("/sys/fs/cgroup/cpuset.cpus.effective"), "0\n");

    let processors = read("/proc/cpuinfo");
    let has = |flag| processors.split_whitespace().any(|word| word == flag);
    assert!(has("sse2") || has("asimd"), "{processors}");
    assert!(!has("rdrand") && !has("rng"), "{processors}");
}

pub fn open_sockets_are_listed() {
    let rows = |path| {
        let addresses_and_state = |row: &str| Vec::from_iter(row.split_whitespace())[1..4].join(" ");
        Vec::from_iter(read(path).lines().skip(1).map(addresses_and_state))
    };
    let listener = TcpListener::bind("127.0.0.1:80").unwrap();
    let _ipv6 = TcpListener::bind("[::1]:81").unwrap();
    let client = TcpStream::connect("127.0.0.1:80").unwrap();
    assert_eq!(
        rows("/proc/net/tcp"),
        ["0100007F:0050 00000000:0000 0A", "0100007F:8000 0100007F:0050 01"]
    );
    assert_eq!(
        rows("/proc/net/tcp6"),
        [format!("{:032}:0051 {:032}:0000 0A", 1_000_000, 0)]
    );
    drop((listener, client));
    assert_eq!(rows("/proc/net/tcp"), [""; 0]);
}

pub fn free_disk_space_is_fixed() {
    let folder = std::fs::File::open(".").unwrap();
    for space in [rustix::fs::statvfs(".").unwrap(), rustix::fs::fstatvfs(folder).unwrap()] {
        assert_eq!(space.f_blocks * space.f_frsize, 100 << 30);
        assert_eq!(space.f_bavail * space.f_frsize, 50 << 30);
    }
    assert_eq!(rustix::fs::statvfs("/proc").unwrap().f_blocks, 0);
    assert_eq!(rustix::fs::statvfs("missing").err(), Some(rustix::io::Errno::NOENT));
}
