//! Parses the reports of Go's race detector and of ThreadSanitizer from the programs' output.

use sim_events::history::{Printed, SimTime};

/// How many frames of each stack are quoted.
const FRAMES: usize = 8;

pub struct Report {
    pub program: String,
    pub time: SimTime,
    /// The kind of problem, usually `data race`. ThreadSanitizer also reports other kinds.
    kind: String,
    /// The report's first two stacks, which belong to the two accesses.
    stacks: Vec<Stack>,
}

struct Stack {
    /// The heading, such as `Previous write at 0x00c000012345 by goroutine 7:`.
    title: String,
    /// The function and location of each frame, innermost first.
    frames: Vec<String>,
}

pub fn reports(output: &[Printed]) -> Vec<Report> {
    (0..output.len())
        .filter_map(|start| Report::read(&output[start..]))
        .collect()
}

impl Report {
    /// Parses the report that starts at the first line of `output`, if there is one.
    fn read(output: &[Printed]) -> Option<Report> {
        let (first, rest) = output.split_first()?;
        let (margin, kind) = first.race_report()?;
        let same_program = rest.iter().filter(|line| line.program == first.program);
        let lines = same_program
            .take(Printed::RACE_REPORT_LINES)
            .filter_map(|line| line.text.get(margin..));
        let mut stacks: Vec<Stack> = Vec::new();
        for line in lines.take_while(|line| !line.starts_with("=====")) {
            let text = line.trim();
            if text.ends_with(':') {
                stacks.push(Stack {
                    title: text.to_owned(),
                    frames: Vec::new(),
                });
            } else if let Some(stack) = stacks.last_mut().filter(|_| line.starts_with("  ")) {
                stack.add(line);
            }
        }
        stacks.truncate(2);
        Some(Report {
            program: first.program.clone(),
            time: first.time,
            kind: kind.to_owned(),
            stacks,
        })
    }

    pub fn sentence(&self) -> String {
        let accesses = Vec::from_iter(self.stacks.iter().filter_map(Stack::access));
        match &accesses[..] {
            [later, earlier] if self.kind == "data race" => {
                format!("{} has a data race between the {later} and the {earlier}", self.program)
            }
            _ => format!("the race detector of {} reported: {}", self.program, self.kind),
        }
    }

    pub fn quoted(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for stack in &self.stacks {
            lines.push(stack.title.clone());
            lines.extend(stack.frames.iter().take(FRAMES).map(|frame| format!("  {frame}")));
        }
        lines
    }
}

impl Stack {
    /// ThreadSanitizer prints `#0 function file:line (module+offset)`. Go prints `function()`, and then
    /// `file:line +offset` with more indentation.
    fn add(&mut self, line: &str) {
        let text = line.trim();
        if let Some((_, frame)) = text.strip_prefix('#').and_then(|numbered| numbered.split_once(' ')) {
            let source = frame.split_once(" (").filter(|(source, _)| !source.ends_with("<null>"));
            self.frames.push(source.map_or(frame, |(source, _)| source).to_owned());
        } else if let Some(frame) = self.frames.last_mut().filter(|_| line.starts_with("    ")) {
            frame.push(' ');
            frame.push_str(text.split_once(" +0x").map_or(text, |(location, _)| location));
        } else {
            self.frames.push(text.trim_end_matches("()").to_owned());
        }
    }

    /// Describes the access, as in `previous write in main.flush /src/main.go:57`.
    fn access(&self) -> Option<String> {
        const RUNTIMES: [&str; 3] = ["runtime.", "internal/", "std::"];
        let is_user_code = |frame: &&String| {
            !RUNTIMES.iter().any(|runtime| frame.starts_with(runtime)) && !frame.contains("sanitizer")
        };
        let frame = self.frames.iter().find(is_user_code).or(self.frames.first())?;
        let (action, _) = self.title.split_once(" of size ").or(self.title.split_once(" at "))?;
        Some(format!("{} in {frame}", action.to_lowercase()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GO: &str = "==================
WARNING: DATA RACE
Read at 0x00c000128048 by goroutine 21:
  runtime.growslice()
      /go/src/runtime/slice.go:177 +0x0
  main.take()
      /src/main.go:57 +0x104
Previous write at 0x00c000128048 by main goroutine:
  main.add()
      /src/main.go:68 +0x144
Goroutine 21 (running) created at:
  main.main()
      /src/main.go:60 +0x1c4
==================";

    fn read(text: &str, prefix: &str) -> Vec<Report> {
        let printed = |program: &str, text: String| Printed {
            time: SimTime(1),
            program: program.to_owned(),
            text,
        };
        let interleaved = text.lines().flat_map(|line| {
            [
                printed("billing/1", format!("{prefix}{line}")),
                printed("billing/2", "orders:".to_owned()),
            ]
        });
        reports(&Vec::from_iter(interleaved))
    }

    #[test]
    fn a_report_of_go_names_both_accesses_also_behind_a_prefix() {
        for prefix in ["", "worker | "] {
            let [report] = &read(GO, prefix)[..] else {
                panic!("there is one report")
            };
            assert_eq!(
                report.sentence(),
                "billing/1 has a data race between the read in main.take /src/main.go:57 and the previous write in \
                 main.add /src/main.go:68"
            );
            assert_eq!(report.quoted().len(), 5);
        }
    }

    #[test]
    fn a_report_of_thread_sanitizer_names_both_accesses() {
        let text = "WARNING: ThreadSanitizer: data race (pid=3)
  Write of size 4 at 0x555555558064 by thread T1:
    #0 add /src/count.c:4 (count+0x11b0)
  Previous read of size 4 at 0x555555558064 by main thread:
    #0 main <null> (count+0x1218)";
        assert_eq!(
            read(text, "")[0].sentence(),
            "billing/1 has a data race between the write in add /src/count.c:4 and the previous read in main <null> \
             (count+0x1218)"
        );
    }

    #[test]
    fn a_report_that_is_cut_off_counts_and_a_mention_does_not() {
        let cut_off = read("WARNING: DATA RACE", "");
        assert_eq!(
            cut_off[0].sentence(),
            "the race detector of billing/1 reported: data race"
        );
        assert!(read("no `WARNING: DATA RACE` in the log", "").is_empty());
        assert!(read("WARNING: ThreadSanitizer: thread leak (pid=3)", "").is_empty());
        assert!(read("WARNING: ThreadSanitizer: memory layout is incompatible", "").is_empty());
    }
}
