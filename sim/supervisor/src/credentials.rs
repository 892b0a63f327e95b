//! The user and group ids that a thread in a container appears to have. The rules are those of credentials(7).
//!
//! An unprivileged user namespace maps only one id, so the thread's real ids cannot change, and changes are emulated.

use rustix::io::{Errno, Result};

use crate::root::User;

#[derive(Clone)]
pub struct Credentials {
    pub user: Ids,
    pub group: Ids,
    pub groups: Vec<u32>,
    /// Whether root has asked to keep its capabilities after switching user, as `setpriv` does.
    pub keeps_privileges: bool,
}

#[derive(Clone, Copy)]
pub struct Ids {
    pub real: u32,
    pub effective: u32,
    pub saved: u32,
}

#[derive(Clone, Copy)]
pub enum Kind {
    User,
    Group,
}

/// Decodes an id argument of a system call, where -1 means "leave unchanged".
pub fn given(id: u32) -> Option<u32> {
    (id != u32::MAX).then_some(id)
}

impl Credentials {
    pub fn of(user: &User) -> Credentials {
        let all = |id| Ids {
            real: id,
            effective: id,
            saved: id,
        };
        Credentials {
            user: all(user.uid),
            group: all(user.gid),
            groups: user.groups.clone(),
            keeps_privileges: false,
        }
    }

    pub fn is_privileged(&self) -> bool {
        self.user.effective == 0 || self.keeps_privileges
    }

    pub fn is_member(&self, group: u32) -> bool {
        self.group.effective == group || self.groups.contains(&group)
    }

    pub fn ids(&self, kind: Kind) -> Ids {
        match kind {
            Kind::User => self.user,
            Kind::Group => self.group,
        }
    }

    /// `setuid` and `setgid`.
    pub fn set(&mut self, kind: Kind, id: u32) -> Result<()> {
        let id = given(id).ok_or(Errno::INVAL)?;
        let others = self.is_privileged().then_some(id);
        self.set_each(kind, [others, Some(id), others])
    }

    /// `setreuid` and `setregid`.
    pub fn set_pair(&mut self, kind: Kind, real: Option<u32>, effective: Option<u32>) -> Result<()> {
        let old = self.ids(kind);
        let is_saved = real.is_some() || effective.is_some_and(|id| id != old.real);
        self.set_each(
            kind,
            [real, effective, is_saved.then_some(effective.unwrap_or(old.effective))],
        )
    }

    /// `setresuid` and `setresgid`.
    pub fn set_each(&mut self, kind: Kind, requested: [Option<u32>; 3]) -> Result<()> {
        let old = self.ids(kind);
        let is_current = |id| [old.real, old.effective, old.saved].contains(&id);
        if !self.is_privileged() && !requested.into_iter().flatten().all(is_current) {
            return Err(Errno::PERM);
        }
        let [real, effective, saved] = requested;
        let new = Ids {
            real: real.unwrap_or(old.real),
            effective: effective.unwrap_or(old.effective),
            saved: saved.unwrap_or(old.saved),
        };
        match kind {
            Kind::User => self.user = new,
            Kind::Group => self.group = new,
        }
        Ok(())
    }

    /// Applies the effects of `execve`.
    pub fn execute(&mut self) {
        self.user.saved = self.user.effective;
        self.group.saved = self.group.effective;
        self.keeps_privileges = false;
    }
}
