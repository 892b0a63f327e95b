//! Finds and reads scenario files, from the disk or from the binary.

pub mod files;
mod include;
pub mod known;
mod samples;
mod schemas;
pub mod shipped;
mod source_file;
#[cfg(test)]
mod tests;
