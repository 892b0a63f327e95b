//! A program that takes the steps of a script, such as `setuid 7; append file a; owner file`, and prints what it sees.

use std::os::unix::fs::{MetadataExt, OpenOptionsExt, chown};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::parent_id;
use std::process::{self, Command};
use std::{fs, io, thread};

use rustix::net::sockopt::socket_peercred;
use rustix::process::{getegid, geteuid, getgroups, getuid};

pub fn run(script: &str) {
    for step in script.split("; ") {
        if let Err(error) = run_step(&step.split(' ').collect::<Vec<_>>()) {
            println!("{step}: errno {}", error.raw_os_error().unwrap());
        }
    }
}

fn run_step(words: &[&str]) -> io::Result<()> {
    let number = |text: &str| text.parse::<u32>().unwrap();
    let check = |result| {
        if result == 0 {
            Ok(())
        } else {
            Err(io::Error::last_os_error())
        }
    };
    match *words {
        ["read", path] => println!("{}", fs::read_to_string(path)?),
        ["list", path] => println!("[{}]", crate::disks::machine::listing(path.as_ref())),
        ["age", path] => println!("{} s", fs::metadata(path)?.modified()?.elapsed().unwrap().as_secs()),
        ["owner", path] => println!("{}:{}", fs::metadata(path)?.uid(), rustix::fs::stat(path)?.st_gid),
        ["chown", path, user, group] => chown(path, Some(number(user)), Some(number(group)))?,
        ["lock", path] => rustix::fs::chmod(path, rustix::fs::Mode::empty())?,
        ["id"] => {
            let groups = Vec::from_iter(getgroups()?.into_iter().map(|group| group.as_raw()));
            println!(
                "{}/{}:{} {groups:?}",
                getuid().as_raw(),
                geteuid().as_raw(),
                getegid().as_raw()
            );
        }
        ["setuid", id] => check(unsafe { libc::setuid(number(id)) })?,
        ["seteuid", id] => check(unsafe { libc::seteuid(number(id)) })?,
        ["setgid", id] => check(unsafe { libc::setgid(number(id)) })?,
        ["setgroups", id] => check(unsafe { libc::setgroups(1, &number(id)) })?,
        ["keepcaps"] => check(unsafe { libc::prctl(libc::PR_SET_KEEPCAPS, 1_u64) })?,
        ["chroot", path] => std::os::unix::fs::chroot(path)?,
        ["thread"] => drop(thread::spawn(thread::park)),
        ["child", ref step @ ..] => _ = Command::new("app").args(["--root", &step.join(" ")]).status()?,
        ["is-first"] => println!("{}", process::id() == 1),
        ["parent"] => println!("{}", parent_id()),
        ["kill", pid] => check(unsafe { libc::kill(pid.parse().unwrap(), libc::SIGKILL) })?,
        ["serve", path] => {
            let (stream, _) = UnixListener::bind(path)?.accept()?;
            println!("peer {}", socket_peercred(stream)?.uid.as_raw());
        }
        ["connect", path] => drop(UnixStream::connect(path)?),
        ["shm", path] => {
            _ = fs::File::options()
                .write(true)
                .create_new(true)
                .custom_flags(libc::O_NOFOLLOW)
                .open(path)?
        }
        ["msgget"] => check(unsafe { libc::msgget(libc::IPC_PRIVATE, 0o600) })?,
        ["load"] => (0..500).for_each(|_| drop(fs::metadata("/"))),
        ["wait"] => thread::park(),
        _ => crate::disks::script::make(words)?,
    }
    Ok(())
}
