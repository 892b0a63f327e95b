//! Saves a process's mappings, and the pages that differ from their backing files or from zeros.
//!
//! Pages are copied into the new process rather than mapped from the snapshot. After `MADV_DONTNEED`, a mapped page
//! would revert to the snapshot's bytes, where the program expects zeros or its file's contents.

use core::ops::Range;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use super::folder::{Quota, Renaming, occurrences};
use super::remote::Remote;
use crate::kernel::sys::{self, PrivateBytes};
use crate::kernel::tracee::Tracee;
use crate::kernel::vdso;

/// The flags of `smaps` that `mmap` and `madvise` set.
const MAP_FLAGS: [(&str, i32); 2] = [("gd", libc::MAP_GROWSDOWN), ("nr", libc::MAP_NORESERVE)];
const ADVICE: [(&str, i32); 2] = [("dc", libc::MADV_DONTFORK), ("wf", libc::MADV_WIPEONFORK)];
/// The bytes per character that language runtimes use in their strings.
const CHARACTER_WIDTHS: [usize; 3] = [1, 2, 4];

pub struct Memory {
    mappings: Vec<Mapping>,
    /// The contents of all [`Run`]s.
    bytes: PrivateBytes,
    /// The addresses in a `prctl_mm_map`: those of the code, the heap, the arguments and so on.
    layout: [u64; 11],
}

#[derive(Default)]
struct Mapping {
    addresses: Range<u64>,
    protection: i32,
    flags: i32,
    advice: Vec<i32>,
    is_shared: bool,
    /// A path, or the kernel's name in brackets.
    name: String,
    offset: u64,
    is_dirty: bool,
    runs: Vec<Run>,
}

/// A run of consecutive saved pages.
struct Run {
    address: u64,
    bytes: Range<usize>,
    /// The offsets at which the name of the trial's folder occurs, each with its character width.
    folder_names: Vec<(usize, usize)>,
}

impl Memory {
    pub fn save(remote: &mut Remote<'_>, folder_name: &[u8], quota: &mut Quota) -> io::Result<Memory> {
        let pid = remote.tracee.0;
        let mut mappings = mappings(remote.tracee)?;
        let page_map = File::open(format!("/proc/{pid}/pagemap"))?;
        // Unlike `process_vm_readv`, this file can also read pages that the process itself may not read.
        let memory = File::open(format!("/proc/{pid}/mem"))?;
        if mappings.iter().any(|mapping| mapping.is_shared) {
            return Err(io::Error::other("it has mapped shared memory"));
        }
        let changed: Vec<_> = mappings
            .iter()
            .map(|mapping| mapping.changed_pages(&page_map))
            .collect::<io::Result<_>>()?;
        let size = changed.iter().flatten().map(|pages| pages.end - pages.start).sum();
        quota.take(size)?;
        let mut bytes = PrivateBytes::new(size as usize)?;
        let mut length = 0;
        for (mapping, changed) in mappings.iter_mut().zip(changed) {
            for pages in changed {
                let range = length..length + (pages.end - pages.start) as usize;
                length = range.end;
                let contents = &mut bytes[range.clone()];
                let read = memory.read_exact_at(contents, pages.start);
                // Ignore read errors for a deleted file, since the mapping may extend beyond the file's end.
                if !mapping.is_deleted() {
                    read?;
                }
                let folder_names = CHARACTER_WIDTHS.into_iter().flat_map(|width| {
                    let offsets = occurrences(contents, &widen(folder_name, width));
                    offsets.into_iter().map(move |offset| (offset, width))
                });
                mapping.runs.push(Run {
                    address: pages.start,
                    bytes: range,
                    folder_names: folder_names.collect(),
                });
            }
        }
        Ok(Memory {
            mappings,
            bytes,
            layout: layout(remote)?,
        })
    }

    /// The files that the process maps.
    pub fn files(&self) -> impl Iterator<Item = PathBuf> {
        self.mappings.iter().filter_map(Mapping::file).map(PathBuf::from)
    }

    /// Replaces the memory of a process that has just executed the same file.
    pub fn restore(&self, remote: &mut Remote<'_>, renaming: &Renaming<'_>) -> io::Result<()> {
        for Mapping { addresses, .. } in mappings(remote.tracee)? {
            remote.call(libc::SYS_munmap, &[addresses.start, addresses.end - addresses.start])?;
        }
        for group in self.mappings.chunk_by(|one, next| one.file() == next.file()) {
            let path = group[0].file().map(|path| renaming.path(path.as_ref()));
            let fd = path.map(|path| remote.open(&path, libc::O_RDONLY)).transpose()?;
            for mapping in group {
                self.map(remote, mapping, fd, renaming)?;
            }
            if let Some(fd) = fd {
                remote.call(libc::SYS_close, &[fd])?;
            }
        }
        // The remaining fields of `prctl_mm_map`: no auxiliary vector, and an `exe_fd` of -1 to keep the executable.
        let layout = [&self.layout[..], &[0, u64::MAX << 32]].concat();
        let size = size_of_val(&layout[..]) as u64;
        let arguments = [
            libc::PR_SET_MM as u64,
            libc::PR_SET_MM_MAP as u64,
            remote.put(&layout)?,
            size,
        ];
        remote.call(libc::SYS_prctl, &arguments)?;
        Ok(())
    }

    fn map(
        &self,
        remote: &mut Remote<'_>,
        mapping: &Mapping,
        fd: Option<u64>,
        renaming: &Renaming<'_>,
    ) -> io::Result<()> {
        let start = mapping.addresses.start;
        let length = mapping.addresses.end - start;
        // On ARM64, code reaches the instruction cache only if its page becomes executable after the write.
        let writable = (mapping.protection | libc::PROT_WRITE) & !libc::PROT_EXEC;
        let protection = if mapping.runs.is_empty() {
            mapping.protection
        } else {
            writable
        };
        let backing = if fd.is_some() { 0 } else { libc::MAP_ANONYMOUS };
        let flags = mapping.flags | backing | libc::MAP_PRIVATE | libc::MAP_FIXED_NOREPLACE;
        let arguments = [
            start,
            length,
            protection as u64,
            flags as u64,
            fd.unwrap_or(u64::MAX),
            mapping.offset,
        ];
        remote.call(libc::SYS_mmap, &arguments)?;
        for run in &mapping.runs {
            remote.tracee.write(run.address, &self.bytes[run.bytes.clone()])?;
            for (offset, width) in &run.folder_names {
                remote
                    .tracee
                    .write(run.address + *offset as u64, &widen(renaming.new, *width))?;
            }
        }
        if protection != mapping.protection {
            remote.call(libc::SYS_mprotect, &[start, length, mapping.protection as u64])?;
        }
        for advice in &mapping.advice {
            remote.call(libc::SYS_madvise, &[start, length, *advice as u64])?;
        }
        Ok(())
    }
}

impl Mapping {
    /// Parses the first line of an entry of `smaps`.
    fn parse(line: &str) -> Option<Mapping> {
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let permissions = fields
            .next()?
            .bytes()
            .zip([libc::PROT_READ, libc::PROT_WRITE, libc::PROT_EXEC]);
        Some(Mapping {
            addresses: hex(start)?..hex(end)?,
            protection: permissions
                .filter(|(letter, _)| *letter != b'-')
                .map(|(_, bit)| bit)
                .sum(),
            offset: hex(fields.next()?)?,
            name: fields.nth(2).unwrap_or_default().trim_start().to_owned(),
            ..Mapping::default()
        })
    }

    /// Whether the mapped file was deleted. Java libraries unpack their native code, load it and delete it.
    fn is_deleted(&self) -> bool {
        self.name.ends_with(" (deleted)")
    }

    fn file(&self) -> Option<&str> {
        (self.name.starts_with('/') && !self.is_deleted()).then_some(&self.name)
    }

    fn changed_pages(&self, page_map: &File) -> io::Result<Vec<Range<u64>>> {
        const PRESENT_OR_SWAPPED: u64 = 3 << 62;
        const OF_FILE: u64 = 1 << 61;
        const PAGES_PER_READ: u64 = 8_192;
        let page = sys::page_size();
        let mut runs: Vec<Range<u64>> = Vec::new();
        if self.is_deleted() {
            runs.push(self.addresses.clone());
        } else if self.is_dirty {
            for start in self.addresses.clone().step_by((PAGES_PER_READ * page) as usize) {
                let mut entries = vec![0_u64; PAGES_PER_READ.min((self.addresses.end - start) / page) as usize];
                sys::read_file(page_map, start / page * 8, &mut entries)?;
                let pages = (start..).step_by(page as usize).zip(entries);
                for (address, _) in pages.filter(|(_, entry)| entry & PRESENT_OR_SWAPPED != 0 && entry & OF_FILE == 0) {
                    match runs.last_mut() {
                        Some(run) if run.end == address => run.end += page,
                        _ => runs.push(address..address + page),
                    }
                }
            }
        }
        Ok(runs)
    }
}

/// The process's mappings, except the real and the substitute vDSO, which every process has at the same addresses.
fn mappings(tracee: Tracee) -> io::Result<Vec<Mapping>> {
    let mut mappings: Vec<Mapping> = Vec::new();
    for line in fs::read_to_string(format!("/proc/{}/smaps", tracee.0))?.lines() {
        match (line.split_once(':'), mappings.last_mut()) {
            (Some(("Anonymous" | "Swap", size)), Some(mapping)) => mapping.is_dirty |= size.trim() != "0 kB",
            (Some(("VmFlags", flags)), Some(mapping)) => {
                let if_set = |(name, value)| flags.contains(name).then_some(value);
                mapping.flags = MAP_FLAGS.into_iter().filter_map(if_set).sum();
                mapping.advice = ADVICE.into_iter().filter_map(if_set).collect();
                // `sh` is not set for a shared mapping of a read-only file, so such a mapping is treated as private.
                mapping.is_shared = flags.contains("sh");
            }
            _ => mappings.extend(Mapping::parse(line)),
        }
    }
    mappings.retain(|mapping| !mapping.name.starts_with("[v") && !vdso::ADDRESSES.contains(&mapping.addresses.start));
    Ok(mappings)
}

fn layout(remote: &mut Remote<'_>) -> io::Result<[u64; 11]> {
    /// The field numbers of `stat` in proc(5). The sixth entry is a placeholder for the end of the heap, which `stat`
    /// lacks.
    const FIELDS: [usize; 11] = [26, 27, 45, 46, 47, 47, 28, 48, 49, 50, 51];
    let stat = fs::read_to_string(format!("/proc/{}/stat", remote.tracee.0))?;
    let from_third: Vec<&str> = stat.rsplit(')').take(1).flat_map(str::split_whitespace).collect();
    let mut layout = FIELDS.map(|number| {
        from_third
            .get(number - 3)
            .and_then(|field| field.parse().ok())
            .unwrap_or(0)
    });
    layout[5] = remote.call(libc::SYS_brk, &[0])?;
    Ok(layout)
}

fn widen(ascii: &[u8], width: usize) -> Vec<u8> {
    ascii
        .iter()
        .flat_map(|byte| [*byte, 0, 0, 0].into_iter().take(width))
        .collect()
}
