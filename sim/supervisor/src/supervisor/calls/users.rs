//! User and group ids in containers. The kernel only knows one user, so the supervisor emulates these calls. They take
//! no virtual time.

use rustix::io::{Errno, Result};

use super::ids;
use crate::credentials::{Credentials, Kind, given};
use crate::kernel::pointer::Ptr;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

/// The capabilities that root has in a Docker container by default.
const ROOT_CAPABILITIES: u32 = 0xa804_25fb;
const MAX_GROUPS: u32 = 65_536;

impl Supervisor {
    /// The calling thread's emulated credentials. `None` outside containers.
    pub(super) fn credentials(&self, call: &Call) -> Option<&Credentials> {
        self.threads.get(&call.caller.thread)?.credentials.as_ref()
    }
}

fn respond(
    supervisor: &mut Supervisor,
    call: &mut Call,
    result: impl FnOnce(&mut Credentials) -> Result<u32>,
) -> Result<Step> {
    call.is_local = true;
    match &mut supervisor.thread(call.caller.thread).credentials {
        Some(credentials) => Ok(Step::Return(result(credentials)?.into())),
        None => Ok(Step::Pass),
    }
}

pub(super) fn real(supervisor: &mut Supervisor, call: &mut Call, kind: Kind) -> Result<Step> {
    respond(supervisor, call, |current| Ok(current.ids(kind).real))
}

pub(super) fn effective(supervisor: &mut Supervisor, call: &mut Call, kind: Kind) -> Result<Step> {
    respond(supervisor, call, |current| Ok(current.ids(kind).effective))
}

pub(super) fn each(supervisor: &mut Supervisor, call: &mut Call, kind: Kind, results: [Ptr<u32>; 3]) -> Result<Step> {
    let tracee = call.tracee();
    respond(supervisor, call, |current| {
        let ids = current.ids(kind);
        for (result, id) in results.into_iter().zip([ids.real, ids.effective, ids.saved]) {
            result.write(tracee, &id)?;
        }
        Ok(0)
    })
}

pub(super) fn set(supervisor: &mut Supervisor, call: &mut Call, kind: Kind, id: u32) -> Result<Step> {
    respond(supervisor, call, |current| current.set(kind, id).map(|()| 0))
}

pub(super) fn set_pair(supervisor: &mut Supervisor, call: &mut Call, kind: Kind, ids: [u32; 2]) -> Result<Step> {
    let [real, effective] = ids.map(given);
    respond(supervisor, call, |current| {
        current.set_pair(kind, real, effective).map(|()| 0)
    })
}

pub(super) fn set_each(supervisor: &mut Supervisor, call: &mut Call, kind: Kind, ids: [u32; 3]) -> Result<Step> {
    respond(supervisor, call, |current| {
        current.set_each(kind, ids.map(given)).map(|()| 0)
    })
}

pub(super) fn groups(supervisor: &mut Supervisor, call: &mut Call, capacity: u32, list: Ptr<u32>) -> Result<Step> {
    let tracee = call.tracee();
    respond(supervisor, call, |current| {
        let count = current.groups.len() as u32;
        match capacity {
            0 => Ok(count),
            _ if capacity < count => Err(Errno::INVAL),
            _ => list.write_many(tracee, &current.groups).map(|()| count),
        }
    })
}

pub(super) fn set_groups(supervisor: &mut Supervisor, call: &mut Call, count: u32, list: Ptr<u32>) -> Result<Step> {
    let tracee = call.tracee();
    respond(supervisor, call, |current| {
        if !current.is_privileged() {
            return Err(Errno::PERM);
        }
        if count > MAX_GROUPS {
            return Err(Errno::INVAL);
        }
        current.groups = list.read_many(tracee, count as usize)?;
        current.groups.sort_unstable();
        Ok(0)
    })
}

fn capabilities_of(credentials: &Credentials) -> u32 {
    if credentials.is_privileged() {
        ROOT_CAPABILITIES
    } else {
        0
    }
}

/// `capget`. `sets` holds the effective, permitted and inheritable sets.
pub(super) fn capabilities(
    supervisor: &mut Supervisor,
    call: &mut Call,
    header: Ptr<i32>,
    sets: Ptr<[u32; 3]>,
) -> Result<Step> {
    let step = ids::capabilities(supervisor, call, header)?;
    let Some(current) = supervisor.credentials(call).map(capabilities_of) else {
        return Ok(step);
    };
    if step == Step::Pass {
        supervisor.make(call, call.args)?;
    }
    sets.write_optional(call.tracee(), &[current, current, 0])
        .map(|()| Step::Return(0))
}

pub(super) fn set_capabilities(supervisor: &mut Supervisor, call: &mut Call, header: Ptr<i32>) -> Result<Step> {
    match respond(supervisor, call, |_| Ok(0))? {
        Step::Pass => ids::capabilities(supervisor, call, header),
        step => Ok(step),
    }
}

/// Emulates the trapped `prctl` options, which would change capabilities or let the program escape the supervisor's
/// control.
pub(super) fn control(supervisor: &mut Supervisor, call: &mut Call, option: i32, value: i32) -> Result<Step> {
    let keeps = match option {
        libc::PR_SET_KEEPCAPS => value != 0,
        libc::PR_SET_SECUREBITS => value & (libc::SECBIT_KEEP_CAPS | libc::SECBIT_NO_SETUID_FIXUP) != 0,
        _ => return Ok(Step::Return(0)),
    };
    respond(supervisor, call, |current| {
        if current.user.effective == 0 {
            current.keeps_privileges = keeps;
        }
        Ok(0)
    })
}

/// `SO_PEERCRED`, which databases use to authenticate local users.
pub(super) fn peer(
    supervisor: &mut Supervisor,
    call: &mut Call,
    value: Ptr<[u32; 3]>,
    length: Ptr<u32>,
) -> Result<Step> {
    supervisor.make(call, call.args)?;
    if length.read(call.tracee())? as usize != size_of::<libc::ucred>() {
        return Ok(Step::Made);
    }
    let [pid, ..] = value.read(call.tracee())?;
    let peer = supervisor.thread_with_inner_id(pid as i32);
    let peer = peer.and_then(|thread| supervisor.threads[&thread].credentials.as_ref());
    if let Some(peer) = peer.or(supervisor.credentials(call)) {
        let pid = supervisor.ids.shown(pid as i32) as u32;
        value.write(call.tracee(), &[pid, peer.user.effective, peer.group.effective])?;
    }
    Ok(Step::Made)
}

/// A field of `/proc/self/status`, if it depends on the credentials.
pub(super) fn status_field(current: &Credentials, name: &str) -> Option<String> {
    let ids = match name {
        "Uid" => current.user,
        "Gid" => current.group,
        "Groups" => return Some(Vec::from_iter(current.groups.iter().map(u32::to_string)).join(" ")),
        "CapInh" => return Some("0".repeat(16)),
        "CapPrm" | "CapEff" => return Some(format!("{:016x}", capabilities_of(current))),
        "CapBnd" => return Some(format!("{ROOT_CAPABILITIES:016x}")),
        _ => return None,
    };
    Some(format!("{}\t{1}\t{2}\t{1}", ids.real, ids.effective, ids.saved))
}
