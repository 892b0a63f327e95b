//! The users of containers. The kernel knows one user, so the supervisor answers these calls. They take no time.

use rustix::io::{Errno, Result};

use super::ids;
use crate::credentials::{Credentials, Kind, given};
use crate::kernel::pointer::Ptr;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

/// What root has in a container that Docker starts.
const ROOT_CAPABILITIES: u32 = 0xa804_25fb;
const MAX_GROUPS: u32 = 65_536;

impl Supervisor {
    /// `None` outside of containers.
    pub(super) fn credentials(&self, call: &Call) -> Option<&Credentials> {
        self.threads.get(&call.caller.thread)?.credentials.as_ref()
    }
}

fn answer(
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
    answer(supervisor, call, |own| Ok(own.ids(kind).real))
}

pub(super) fn effective(supervisor: &mut Supervisor, call: &mut Call, kind: Kind) -> Result<Step> {
    answer(supervisor, call, |own| Ok(own.ids(kind).effective))
}

pub(super) fn each(supervisor: &mut Supervisor, call: &mut Call, kind: Kind, results: [Ptr<u32>; 3]) -> Result<Step> {
    let tracee = call.tracee();
    answer(supervisor, call, |own| {
        let ids = own.ids(kind);
        for (result, id) in results.into_iter().zip([ids.real, ids.effective, ids.saved]) {
            result.write(tracee, &id)?;
        }
        Ok(0)
    })
}

pub(super) fn set(supervisor: &mut Supervisor, call: &mut Call, kind: Kind, id: u32) -> Result<Step> {
    answer(supervisor, call, |own| own.set(kind, id).map(|()| 0))
}

pub(super) fn set_pair(supervisor: &mut Supervisor, call: &mut Call, kind: Kind, ids: [u32; 2]) -> Result<Step> {
    let [real, effective] = ids.map(given);
    answer(supervisor, call, |own| own.set_pair(kind, real, effective).map(|()| 0))
}

pub(super) fn set_each(supervisor: &mut Supervisor, call: &mut Call, kind: Kind, ids: [u32; 3]) -> Result<Step> {
    answer(supervisor, call, |own| own.set_each(kind, ids.map(given)).map(|()| 0))
}

pub(super) fn groups(supervisor: &mut Supervisor, call: &mut Call, room: u32, list: Ptr<u32>) -> Result<Step> {
    let tracee = call.tracee();
    answer(supervisor, call, |own| {
        let count = own.groups.len() as u32;
        match room {
            0 => Ok(count),
            _ if room < count => Err(Errno::INVAL),
            _ => list.write_many(tracee, &own.groups).map(|()| count),
        }
    })
}

pub(super) fn set_groups(supervisor: &mut Supervisor, call: &mut Call, count: u32, list: Ptr<u32>) -> Result<Step> {
    let tracee = call.tracee();
    answer(supervisor, call, |own| {
        if !own.is_privileged() {
            return Err(Errno::PERM);
        }
        if count > MAX_GROUPS {
            return Err(Errno::INVAL);
        }
        own.groups = list.read_many(tracee, count as usize)?;
        own.groups.sort_unstable();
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

/// `capget`. The sets are the effective, the permitted and the inheritable one.
pub(super) fn capabilities(
    supervisor: &mut Supervisor,
    call: &mut Call,
    header: Ptr<i32>,
    sets: Ptr<[u32; 3]>,
) -> Result<Step> {
    let step = ids::capabilities(supervisor, call, header)?;
    let Some(own) = supervisor.credentials(call).map(capabilities_of) else {
        return Ok(step);
    };
    if step == Step::Pass {
        supervisor.make(call, call.args)?;
    }
    sets.write_optional(call.tracee(), &[own, own, 0])
        .map(|()| Step::Return(0))
}

pub(super) fn set_capabilities(supervisor: &mut Supervisor, call: &mut Call, header: Ptr<i32>) -> Result<Step> {
    match answer(supervisor, call, |_| Ok(0))? {
        Step::Pass => ids::capabilities(supervisor, call, header),
        step => Ok(step),
    }
}

/// The trapped options of `prctl` would change capabilities, or take the program out of the supervisor's sight.
pub(super) fn control(supervisor: &mut Supervisor, call: &mut Call, option: i32, value: i32) -> Result<Step> {
    let keeps = match option {
        libc::PR_SET_KEEPCAPS => value != 0,
        libc::PR_SET_SECUREBITS => value & (libc::SECBIT_KEEP_CAPS | libc::SECBIT_NO_SETUID_FIXUP) != 0,
        _ => return Ok(Step::Return(0)),
    };
    answer(supervisor, call, |own| {
        if own.user.effective == 0 {
            own.keeps_privileges = keeps;
        }
        Ok(0)
    })
}

/// `SO_PEERCRED`, by which databases admit local users.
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
pub(super) fn status_field(own: &Credentials, name: &str) -> Option<String> {
    let ids = match name {
        "Uid" => own.user,
        "Gid" => own.group,
        "Groups" => return Some(Vec::from_iter(own.groups.iter().map(u32::to_string)).join(" ")),
        "CapInh" => return Some("0".repeat(16)),
        "CapPrm" | "CapEff" => return Some(format!("{:016x}", capabilities_of(own))),
        "CapBnd" => return Some(format!("{ROOT_CAPABILITIES:016x}")),
        _ => return None,
    };
    Some(format!("{}\t{1}\t{2}\t{1}", ids.real, ids.effective, ids.saved))
}
