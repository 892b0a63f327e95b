//! Finds an exported function in a shared library.

use core::ffi::CStr;
use core::ops::Range;
use std::fs::File;

use libc::{Elf64_Ehdr, Elf64_Shdr, Elf64_Sym};

use super::sys::{self, Plain};

const SHT_DYNSYM: u32 = 11;
/// The size limit for an ELF table. It is enough for every library that Trial searches.
const MAX_TABLE_BYTES: usize = 16 << 20;

/// The range of file offsets that holds the function's code.
pub fn find_function(library: &File, name: &CStr) -> Option<Range<u64>> {
    let header: Elf64_Ehdr = read(library, 0, size_of::<Elf64_Ehdr>())?.pop()?;
    let sections: Vec<Elf64_Shdr> = read(
        library,
        header.e_shoff,
        usize::from(header.e_shnum) * size_of::<Elf64_Shdr>(),
    )?;
    let table = sections.iter().find(|section| section.sh_type == SHT_DYNSYM)?;
    let strings = sections.get(table.sh_link as usize)?;
    let names: Vec<u8> = read(library, strings.sh_offset, strings.sh_size as usize)?;
    let symbols: Vec<Elf64_Sym> = read(library, table.sh_offset, table.sh_size as usize)?;
    let symbol = symbols.iter().find(|symbol| {
        let rest = names.get(symbol.st_name as usize..).unwrap_or_default();
        rest.starts_with(name.to_bytes_with_nul())
    })?;
    let code = sections.get(usize::from(symbol.st_shndx))?;
    let start = symbol.st_value.checked_sub(code.sh_addr)?.checked_add(code.sh_offset)?;
    Some(start..start.checked_add(symbol.st_size)?)
}

fn read<T: Plain>(file: &File, offset: u64, bytes: usize) -> Option<Vec<T>> {
    let mut values = vec![T::zeroed(); bytes.min(MAX_TABLE_BYTES) / size_of::<T>()];
    (sys::read_file(file, offset, &mut values) == Ok(bytes)).then_some(values)
}
