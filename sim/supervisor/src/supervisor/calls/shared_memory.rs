//! Keeps shared memory private to the trial on a host without namespaces. With namespaces, the kernel does that.
//!
//! This is needed because parallel trials of one seed choose the same keys and names, and a killed server does not
//! clean up. Containers share `/dev/shm`, so their names are kept apart too.

use std::collections::BTreeMap;
use std::path::Path;

use libc::key_t;
use rustix::io::{Errno, Result};

use crate::kernel::sys;
use crate::supervisor::Supervisor;
use crate::supervisor::arguments::Slot;
use crate::supervisor::call::{Call, Step};

/// The System V segments that programs have created and not removed, by id. In the kernel they are created with
/// `IPC_PRIVATE` instead of their key.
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

/// The private file name in the trial's folder that replaces a `shm_open` path. Named semaphores are not renamed.
pub(super) fn private_name(supervisor: &Supervisor, call: &Call, path: &Path) -> Option<String> {
    let name = path.to_str()?.strip_prefix("/dev/shm/")?;
    if name.contains('/') || name.starts_with("sem.") {
        return None;
    }
    match supervisor.programs[call.caller.program.0].container {
        Some(container) => (!supervisor.folder.join(name).exists()).then(|| format!(".shm.{container}.{name}")),
        None => (!supervisor.launcher.has_namespaces).then(|| format!(".shm.{name}")),
    }
}
