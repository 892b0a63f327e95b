//! `chown` in containers. Every file really belongs to the supervisor's user, and `stat` shows the owner recorded here.
//!
//! The first write to a file of the image may undo an earlier `chown` of that file.

use rustix::io::{Errno, Result};

use super::file_times::{At, Change, FileId};
use crate::credentials::given;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

pub(super) fn change(
    supervisor: &mut Supervisor,
    call: &mut Call,
    file: At,
    owner: [u32; 2],
    flags: i32,
) -> Result<Step> {
    call.is_local = true;
    let Some(credentials) = supervisor.credentials(call) else {
        return Ok(Step::Pass);
    };
    let At(fd, path) = file;
    let name = call.tracee().read_path(path).unwrap_or_default();
    let is_descriptor = flags & libc::AT_EMPTY_PATH != 0 && name.as_os_str().is_empty();
    let file = if is_descriptor { At::descriptor(fd) } else { file };
    let file = match file.stat(supervisor, call, flags) {
        Ok(file) => file,
        // Report success if the supervisor cannot reach the file. Only the program can follow a link to its output, or
        // enter a folder without permission.
        Err(_) if name.starts_with("/proc") || file.stat(supervisor, call, libc::AT_SYMLINK_NOFOLLOW).is_ok() => {
            return Ok(Step::Return(0));
        }
        Err(Errno::ACCESS) => return Ok(Step::Return(0)),
        Err(error) => return Err(error),
    };
    let [user, group] = owner.map(given);
    let keeps_owner = user.is_none_or(|user| user == credentials.user.effective)
        && group.is_none_or(|group| credentials.is_member(group));
    if !credentials.is_privileged() && !keeps_owner {
        return Err(Errno::PERM);
    }
    supervisor.stamp(call, &file, Change::Attributes);
    supervisor.files.times.set_owner(FileId::of(&file), user, group);
    Ok(Step::Return(0))
}
