//! Filters directory listings, to omit Trial's own output and the files that are hidden from programs.
//!
//! Python lists the project's folder to import from it. One more name there shifts its heap, and so changes the trial.

use std::ffi::OsStr;
use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;

use rustix::fs::{AtFlags, statat};
use rustix::io::Result;

use super::substitutes::is_hidden;
use crate::kernel::pointer::Ptr;
use crate::kernel::procfs;
use crate::supervisor::Supervisor;
use crate::supervisor::call::{Call, Step};

/// The file that marks a folder as Trial's output.
const MARKER: &[u8] = b"/.trial-output";
/// The offsets of the fields of `linux_dirent64`.
const LENGTH: usize = 16;
const TYPE: usize = 18;
const NAME: usize = 19;

/// `getdents64`.
pub(super) fn list(supervisor: &mut Supervisor, call: &mut Call, fd: RawFd, buffer: Ptr<u8>) -> Result<Step> {
    call.is_local = true;
    let folder = supervisor.descriptor(call, fd)?;
    loop {
        let length = supervisor.make(call, call.args)? as usize;
        if length == 0 {
            return Ok(Step::Made);
        }
        let listed = buffer.read_many(call.tracee(), length)?;
        let path = procfs::descriptor_path(call.tracee(), fd).unwrap_or_default();
        let shown = entries(&listed).filter(|entry| {
            !is_output(&folder, entry) && !is_hidden(supervisor, call, &path.join(OsStr::from_bytes(name(entry))))
        });
        let mut shown = Vec::from_iter(shown).concat();
        let shown_length = shown.len();
        if shown_length == length {
            return Ok(Step::Made);
        }
        shown.resize(length, 0);
        buffer.write_many(call.tracee(), &shown)?;
        if shown_length > 0 {
            return Ok(Step::Return(shown_length as u64));
        }
        // All entries were hidden. Read more, since an empty result would end the listing.
        supervisor.rewind(call)?;
    }
}

fn entries(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    core::iter::from_fn(move || {
        let length = u16::from_ne_bytes(*bytes.get(LENGTH..)?.first_chunk()?);
        bytes.split_off(..usize::from(length).max(NAME))
    })
}

fn name(entry: &[u8]) -> &[u8] {
    entry[NAME..].split(|byte| *byte == 0).next().unwrap_or_default()
}

fn is_output(folder: &OwnedFd, entry: &[u8]) -> bool {
    let name = name(entry);
    matches!(entry[TYPE], libc::DT_DIR | libc::DT_UNKNOWN)
        && !matches!(name, b"." | b"..")
        && statat(folder, [name, MARKER].concat(), AtFlags::SYMLINK_NOFOLLOW).is_ok()
}
