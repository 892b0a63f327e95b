//! The calls that prepare a process before it executes a program: mounts, its root, its capabilities and filters.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::io::Result;

use super::procfs;
use super::tracee::{Injector, Tracee, Tracer};

/// `CAP_DAC_OVERRIDE`.
const IGNORE_PERMISSIONS: u64 = 1;
const CAPABILITY_VERSION: u64 = 0x2008_0522;

/// Copies arguments into the scratch memory of a process.
pub struct Arguments(pub Tracee, pub u64);

impl Arguments {
    pub fn bytes(&mut self, bytes: &[u8]) -> Result<u64> {
        let Arguments(tracee, address) = *self;
        tracee.write(address, bytes)?;
        self.1 += (bytes.len() as u64).next_multiple_of(8);
        Ok(address)
    }

    pub fn words(&mut self, words: &[u64]) -> Result<u64> {
        self.bytes(&words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<u8>>())
    }

    pub fn string(&mut self, text: impl AsRef<OsStr>) -> Result<u64> {
        self.bytes(&[text.as_ref().as_bytes(), &[0]].concat())
    }

    pub fn strings(&mut self, texts: impl Iterator<Item = impl AsRef<OsStr>>) -> Result<u64> {
        let pointers: Result<Vec<u64>> = texts.map(|text| self.string(text)).chain([Ok(0)]).collect();
        self.words(&pointers?)
    }
}

/// Injects setup calls into the launcher's parent, or into a child of it. All paths are as that process sees them.
pub struct Setup<'a> {
    injector: Injector<'a>,
    arguments: Arguments,
}

impl Setup<'_> {
    pub fn with<T>(
        tracer: &mut Tracer,
        tracee: Tracee,
        scratch: u64,
        work: impl FnOnce(&mut Setup<'_>) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut setup = Setup {
            injector: Injector::new(tracer, tracee)?,
            arguments: Arguments(tracee, scratch),
        };
        let result = work(&mut setup);
        setup.injector.suspend()?;
        result
    }

    pub fn tracee(&self) -> Tracee {
        self.arguments.0
    }

    /// Converts a path of the process, which must have no symbolic links, to one that the supervisor can open.
    pub fn outside(&self, path: &Path) -> PathBuf {
        procfs::from_outside(self.tracee(), path)
    }

    pub fn unshare_mounts(&mut self) -> Result<()> {
        self.call(libc::SYS_unshare, &[libc::CLONE_NEWNS as u64])
    }

    pub fn mount(&mut self, kind: &str, target: &Path, options: &str) -> Result<()> {
        let kind = self.arguments.string(kind)?;
        let target = self.arguments.string(target)?;
        let options = self.arguments.string(options)?;
        self.call(libc::SYS_mount, &[kind, target, kind, 0, options])
    }

    pub fn bind(&mut self, source: &Path, target: &Path, flags: u64) -> Result<()> {
        let source = self.arguments.string(source)?;
        let target = self.arguments.string(target)?;
        self.call(libc::SYS_mount, &[source, target, 0, libc::MS_BIND | flags])
    }

    pub fn make_read_only(&mut self, target: &Path) -> Result<()> {
        let attributes = [libc::MOUNT_ATTR_RDONLY, 0, 0, 0];
        let size = size_of_val(&attributes) as u64;
        let attributes = self.arguments.words(&attributes)?;
        let target = self.arguments.string(target)?;
        self.call(
            libc::SYS_mount_setattr,
            &[libc::AT_FDCWD as u64, target, 0, attributes, size],
        )
    }

    /// Makes a mount the root and the working directory, and detaches all others.
    pub fn pivot(&mut self, root: &Path) -> Result<()> {
        let root = self.arguments.string(root)?;
        let here = self.arguments.string(".")?;
        self.call(libc::SYS_chdir, &[root])?;
        self.call(libc::SYS_pivot_root, &[here, here])?;
        self.call(libc::SYS_umount2, &[here, libc::MNT_DETACH as u64])
    }

    pub fn set_umask(&mut self, mask: u64) -> Result<()> {
        self.call(libc::SYS_umask, &[mask])
    }

    /// Drops all capabilities except `CAP_DAC_OVERRIDE`, which programs keep under any user, since root expects to
    /// bypass file permissions.
    pub fn limit_capabilities(&mut self) -> Result<()> {
        let bits = (libc::SECBIT_NOROOT | libc::SECBIT_NO_SETUID_FIXUP) as u64;
        self.call(libc::SYS_prctl, &[libc::PR_SET_SECUREBITS as u64, bits])?;
        let set = 1_u32 << IGNORE_PERMISSIONS;
        let header = self.arguments.words(&[CAPABILITY_VERSION])?;
        let sets = self
            .arguments
            .bytes([set, set, set, 0, 0, 0].map(u32::to_le_bytes).as_flattened())?;
        self.call(libc::SYS_capset, &[header, sets])?;
        let raise = [
            libc::PR_CAP_AMBIENT as u64,
            libc::PR_CAP_AMBIENT_RAISE as u64,
            IGNORE_PERMISSIONS,
        ];
        self.call(libc::SYS_prctl, &raise)
    }

    pub fn add_filter(&mut self, program: &[u8]) -> Result<()> {
        let instructions = self.arguments.bytes(program)?;
        let program = self.arguments.words(&[program.len() as u64 / 8, instructions])?;
        self.call(libc::SYS_prctl, &[libc::PR_SET_NO_NEW_PRIVS as u64, 1])?;
        let operation = libc::SECCOMP_SET_MODE_FILTER.into();
        self.call(
            libc::SYS_seccomp,
            &[operation, libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW, program],
        )
    }

    fn call(&mut self, number: i64, arguments: &[u64]) -> Result<()> {
        self.injector.call(number, arguments).map(drop)
    }
}
