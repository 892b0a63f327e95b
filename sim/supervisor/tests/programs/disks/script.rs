//! A program that makes the file calls of a script such as `append log a; fsync log`, in the folder `$STATE`.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt, symlink};
use std::ptr::null_mut;
use std::time::{Duration, Instant};
use std::{env, thread};

use rustix::fs::{
    AtFlags, CWD, FallocateFlags, RenameFlags, copy_file_range, fallocate, linkat, renameat_with, sendfile,
};

/// Prints the steps that fail, and those that take milliseconds. A step that begins with `&` gets its own thread.
pub fn run(script: &str) {
    if env::var_os("SLOW_START").is_some() {
        (0..1_000).for_each(|_| drop(fs::metadata("/")));
    }
    let state = env::var("STATE").unwrap();
    env::set_current_dir(&state).unwrap();
    for step in script.replace("$STATE", &state).leak().split("; ") {
        match step.strip_prefix('&') {
            Some(step) => drop(thread::spawn(move || report(step))),
            None => report(step),
        }
    }
    loop {
        thread::park();
    }
}

fn report(step: &str) {
    let started = Instant::now();
    match make(&step.split(' ').collect::<Vec<_>>()) {
        Err(error) => println!("{step}: errno {}", error.raw_os_error().unwrap()),
        Ok(()) if started.elapsed().as_millis() > 0 => println!("{step}: {} ms", started.elapsed().as_millis()),
        Ok(()) => {}
    }
}

pub fn make(words: &[&str]) -> io::Result<()> {
    let open = |path: &str, flags| {
        File::options()
            .write(true)
            .custom_flags(libc::O_CREAT | flags)
            .open(path)
    };
    let number = |text: &str| text.parse::<u64>().unwrap();
    match *words {
        ["append", path, text] => open(path, libc::O_APPEND)?.write_all(text.as_bytes())?,
        ["append-at-0", path, text] => open(path, libc::O_APPEND)?.write_all_at(text.as_bytes(), 0)?,
        ["dsync", path, text] => open(path, libc::O_APPEND | libc::O_DSYNC)?.write_all(text.as_bytes())?,
        ["rewrite", path, text] => fs::write(path, text)?,
        ["pwrite", path, offset, text] => open(path, 0)?.write_all_at(text.as_bytes(), number(offset))?,
        ["resize", path, size] => open(path, 0)?.set_len(number(size))?,
        ["allocate", path, size] => fallocate(open(path, 0)?, FallocateFlags::empty(), 0, number(size))?,
        ["sendfile", from, to] => _ = sendfile(open(to, 0)?, File::open(from)?, None, 1 << 30)?,
        ["copy", from, to] => _ = copy_file_range(File::open(from)?, None, open(to, 0)?, Some(&mut 1), 1 << 30)?,
        ["splice", path, text] => {
            let (reader, mut writer) = io::pipe()?;
            writer.write_all(text.as_bytes())?;
            let file = open(path, 0)?;
            unsafe { libc::splice(reader.as_raw_fd(), null_mut(), file.as_raw_fd(), null_mut(), 99, 0) };
        }
        [operation @ ("map" | "msync"), path] => {
            let file = File::options().read(true).write(true).open(path)?;
            let access = if operation == "map" {
                libc::PROT_WRITE
            } else {
                libc::PROT_READ
            };
            let address = unsafe { libc::mmap(null_mut(), 1, access, libc::MAP_SHARED, file.as_raw_fd(), 0) };
            if operation == "msync" {
                unsafe { libc::msync(address, 1, libc::MS_SYNC) };
            }
        }
        ["link-unnamed", path, text] => {
            let mut file = File::options().write(true).custom_flags(libc::O_TMPFILE).open(".")?;
            file.write_all(text.as_bytes())?;
            let unnamed = format!("/proc/self/fd/{}", file.as_raw_fd());
            linkat(CWD, unnamed, CWD, path, AtFlags::SYMLINK_FOLLOW)?;
        }
        ["fsync", path] => File::open(path)?.sync_all()?,
        ["sync-range", path] => {
            let file = File::open(path)?;
            unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) };
        }
        ["sync"] => rustix::fs::sync(),
        ["mkdir", path] => fs::create_dir(path)?,
        ["rmdir", path] => fs::remove_dir(path)?,
        ["remove", path] => fs::remove_file(path)?,
        ["rename", from, to] => fs::rename(from, to)?,
        ["exchange", one, other] => renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?,
        ["link", from, to] => fs::hard_link(from, to)?,
        ["symlink", target, path] => symlink(target, path)?,
        ["retry", ref step @ ..] => while make(step).is_err() {},
        ["sleep", millis] => thread::sleep(Duration::from_millis(number(millis))),
        _ => panic!("there is no step {words:?}"),
    }
    Ok(())
}
