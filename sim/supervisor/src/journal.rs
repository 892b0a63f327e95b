//! An ordered record of what the programs did, so that two runs can be compared.

use core::fmt;

use crate::clock::Nanos;
use crate::scheduler::ThreadId;

/// Entries beyond this limit are dropped. An entry takes 32 bytes.
const MAX_ENTRIES: usize = 4 << 20;

/// The system calls of a run, and the data that left its programs.
#[derive(Default)]
pub struct Journal {
    entries: Vec<Entry>,
    programs: Vec<String>,
    /// Indexed by thread id: the index of the thread's program, and the thread's number within that program.
    threads: Vec<(usize, usize)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Entry {
    Call {
        time: Nanos,
        thread: ThreadId,
        name: &'static &'static str,
        size: Option<u32>,
    },
    Data {
        time: Nanos,
        what: &'static &'static str,
        digest: u64,
    },
}

/// The first entry at which two runs differ, described once for each run.
#[derive(Debug)]
pub struct Difference([String; 2]);

impl Journal {
    pub(crate) fn add_program(&mut self, name: &str) {
        self.programs.push(name.to_owned());
    }

    pub(crate) fn add_thread(&mut self, program: usize) -> ThreadId {
        let previous = self.threads.iter().rfind(|(owner, _)| *owner == program);
        self.threads
            .push((program, previous.map_or(1, |(_, number)| number + 1)));
        ThreadId(self.threads.len() as u32 - 1)
    }

    /// A thread's number within its program.
    pub(crate) fn number(&self, thread: ThreadId) -> impl core::fmt::Display {
        self.threads[thread.0 as usize].1
    }

    /// Names a thread for messages, such as `thread 3 of billing/1`.
    pub(crate) fn name(&self, thread: ThreadId) -> String {
        let (program, number) = self.threads[thread.0 as usize];
        format!("thread {number} of {}", self.programs[program])
    }

    pub(crate) fn call(&mut self, time: Nanos, thread: ThreadId, name: &'static &'static str, size: Option<u32>) {
        self.push(Entry::Call {
            time,
            thread,
            name,
            size,
        });
    }

    pub(crate) fn data(&mut self, time: Nanos, what: &'static &'static str, digest: u64) {
        self.push(Entry::Data { time, what, digest });
    }

    fn push(&mut self, entry: Entry) {
        if self.entries.len() < MAX_ENTRIES {
            self.entries.push(entry);
        }
    }

    pub fn first_difference(&self, other: &Journal) -> Option<Difference> {
        let length = self.entries.len().max(other.entries.len());
        let index = (0..length).find(|index| self.entries.get(*index) != other.entries.get(*index))?;
        Some(Difference([self.describe(index), other.describe(index)]))
    }

    fn describe(&self, index: usize) -> String {
        let at = |time: Nanos| format!("at {:.6} s", time as f64 / 1e9);
        match self.entries.get(index).copied() {
            None => "nothing more happened".to_owned(),
            Some(Entry::Call {
                time,
                thread,
                name,
                size,
            }) => {
                let size = size.map_or_else(String::new, |size| format!(" with {size} bytes"));
                format!("{}, {} called {name}{size}", at(time), self.name(thread))
            }
            Some(Entry::Data { time, what, digest }) => {
                let last_call = (0..index).rfind(|index| matches!(self.entries[*index], Entry::Call { .. }));
                let last_call = last_call.map(|index| format!("; before that, {}", self.describe(index)));
                format!(
                    "{}, {what} had the digest {digest:016x}{}",
                    at(time),
                    last_call.unwrap_or_default()
                )
            }
        }
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Difference([first, second]) = self;
        write!(f, "first run:  {first}\nsecond run: {second}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(sizes: &[u32]) -> Journal {
        let mut journal = Journal::default();
        journal.add_program("billing/1");
        let thread = [journal.add_thread(0), journal.add_thread(0)][1];
        for (second, size) in (1..).zip(sizes) {
            journal.call(second * 1_000_000_000, thread, &"write", Some(*size));
        }
        journal
    }

    #[test]
    fn the_first_differing_call_is_named() {
        assert!(run(&[1, 2]).first_difference(&run(&[1, 2])).is_none());
        assert_eq!(
            run(&[1, 2, 3]).first_difference(&run(&[1, 5, 4])).unwrap().to_string(),
            "first run:  at 2.000000 s, thread 2 of billing/1 called write with 2 bytes\n\
             second run: at 2.000000 s, thread 2 of billing/1 called write with 5 bytes"
        );
        let shorter = run(&[1]).first_difference(&run(&[1, 2])).unwrap();
        assert!(shorter.to_string().starts_with("first run:  nothing more happened"));
    }
}
