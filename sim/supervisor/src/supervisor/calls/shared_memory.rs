//! Keeps shared memory within the trial on a host without namespaces. With them, the kernel does that.
//!
//! Parallel trials of one seed choose the same keys and names, and a killed server removes nothing.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use libc::key_t;
use rustix::io::{Errno, Result};

use crate::kernel::sys;
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Slot;
use crate::supervisor::call::{Call, Step};

/// The System V segments that programs have created and not removed, by their ids. The kernel has them without a key.
#[derive(Default)]
pub(in crate::supervisor) struct Segments(BTreeMap<i32, Segment>);

struct Segment {
    key: key_t,
    size: usize,
}

impl Drop for Segments {
    fn drop(&mut self) {
        for id in self.0.keys() {
            let _ = sys::remove_segment(*id);
        }
    }
}

pub(super) fn get(
    supervisor: &mut Supervisor,
    call: &mut Call,
    key: Slot<key_t>,
    size: usize,
    flags: i32,
) -> Result<Step> {
    const EXCLUSIVE: i32 = libc::IPC_CREAT | libc::IPC_EXCL;
    call.is_local = true;
    if supervisor.launcher.has_namespaces {
        return Ok(Step::Pass);
    }
    if key.value != libc::IPC_PRIVATE {
        match supervisor
            .segments
            .0
            .iter()
            .find(|(_, segment)| segment.key == key.value)
        {
            Some(_) if flags & EXCLUSIVE == EXCLUSIVE => return Err(Errno::EXIST),
            Some((_, segment)) if size > segment.size => return Err(Errno::INVAL),
            Some((id, _)) => return Ok(Step::Return(*id as u64)),
            None if flags & libc::IPC_CREAT == 0 => return Err(Errno::NOENT),
            None => {}
        }
    }
    let id = supervisor.make(call, key.replace(call.args, libc::IPC_PRIVATE))?;
    supervisor
        .segments
        .0
        .insert(id as i32, Segment { key: key.value, size });
    Ok(Step::Return(id))
}

pub(super) fn control(supervisor: &mut Supervisor, call: &mut Call, id: i32, command: i32) -> Result<Step> {
    call.is_local = true;
    if supervisor.make(call, call.args).is_ok() && command == libc::IPC_RMID {
        supervisor.segments.0.remove(&id);
    }
    Ok(Step::Made)
}

/// The file in the trial's folder that stands for an object of `shm_open`. Named semaphores stay the host's.
pub(super) fn private_path(supervisor: &Supervisor, path: &Path) -> Option<PathBuf> {
    if supervisor.launcher.has_namespaces {
        return None;
    }
    let name = path.to_str()?.strip_prefix("/dev/shm/")?;
    (!name.contains('/') && !name.starts_with("sem.")).then(|| supervisor.folder.join(format!(".shm.{name}")))
}
