//! A test's temporary directory, and the output of the commands that run in it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use reports::record::{self, RunRecord};
use serde_json::Value;
use tests::text::AssertText as _;

/// A test's temporary directory, which is the command's working directory. The flag says whether commands draw plots.
pub struct TestDir(pub PathBuf, AtomicBool);

/// A process's exit code, stdout and stderr.
pub struct CommandOutput {
    pub exit: i32,
    pub out: String,
    pub err: String,
}

impl TestDir {
    pub fn new(name: &str) -> TestDir {
        TestDir::at(std::env::temp_dir().join(format!("trial-command-{}-{name}", std::process::id())))
    }

    pub fn at(folder: PathBuf) -> TestDir {
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(folder.join("scenarios")).expect("a temporary folder");
        TestDir(folder, AtomicBool::new(false))
    }

    /// Makes later commands draw plots. By default they get `--no-plots`, because plots cost more than most trials.
    pub fn draw_plots(&self) {
        self.1.store(true, Ordering::Relaxed);
    }

    /// Writes a scenario whose `teaches` line tells the stand-in simulator how its trials end.
    pub fn scenario(&self, name: &str, teaches: &str, more: &str) {
        let text = format!(
            "teaches = \"{teaches}\"\n{more}\n[[topics]]\nname = \"orders\"\npartitions = 2\n\
             [[producers]]\nname = \"app\"\ntopic = \"orders\"\nrate = 10\n[[consumers]]\nname = \"reader\"\ntopic = \"orders\"\n"
        );
        self.write(&format!("scenarios/{name}.toml"), &text);
    }

    pub fn write(&self, path: &str, text: &str) {
        let path = self.0.join(path);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
        fs::write(path, text).expect("a file");
    }

    /// Replaces one of Trial's output files as if another run had written it.
    pub fn forge(&self, path: &str, text: &str) {
        reports::atomic_file::write(&self.0.join(path), text.as_bytes()).expect("Trial wrote the file");
    }

    #[track_caller]
    pub fn text(&self, path: &str) -> String {
        fs::read_to_string(self.0.join(path)).expect(path)
    }

    #[track_caller]
    pub fn json(&self, path: &str) -> Value {
        serde_json::from_str(&self.text(path)).expect(path)
    }

    #[track_caller]
    pub fn record(&self, path: &str) -> RunRecord {
        record::load(&self.0.join(path)).expect(path)
    }

    /// The row of the first scenario in the `summary.json` of `folder`.
    #[track_caller]
    pub fn first_row(&self, folder: &str) -> Value {
        self.json(&format!("{folder}/summary.json"))["scenarios"][0]["row"].take()
    }

    /// The first scenario file in the `findings` folder of a hunt.
    #[track_caller]
    pub fn finding(&self, hunt: &str) -> PathBuf {
        let entries = fs::read_dir(self.0.join(hunt).join("findings")).expect("a folder");
        let paths = entries.map(|entry| entry.expect("an entry").path());
        let files = paths.filter(|path| path.extension().is_some_and(|ending| ending == "toml"));
        files.min().expect("a finding")
    }

    /// Builds the `trial` command with the stand-in simulator. `arguments` is split at whitespace.
    pub fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(std::env::current_exe().expect("this executable"));
        let mut arguments: Vec<&str> = arguments.split_whitespace().collect();
        if let ["run" | "replay" | "shrink" | "why" | "hunt" | "serve" | "report", ..] = arguments[..]
            && !self.1.load(Ordering::Relaxed)
        {
            arguments.insert(1, "--no-plots");
        }
        command.args(arguments).current_dir(&self.0);
        command
            .env("TRIAL_STAND_IN", "1")
            .env_remove("TRIAL_SEED")
            .env_remove("RUST_BACKTRACE")
            .env_remove("NO_COLOR");
        command
    }

    pub fn trial(&self, arguments: &str) -> CommandOutput {
        CommandOutput::by(&mut self.command(arguments))
    }

    /// Runs `trial` with the real simulator.
    pub fn real(&self, arguments: &str) -> CommandOutput {
        CommandOutput::by(self.command(arguments).env("TRIAL_STAND_IN", "real"))
    }

    /// The paths of all files in the directory except the scenarios, with `*` in place of a run's timestamp.
    pub fn files(&self) -> Vec<String> {
        let mut files = Vec::from_iter(tests::files::below(&self.0).filter_map(|path| listed(&self.0, &path)));
        files.retain(|file| !file.starts_with("scenarios/"));
        files.sort();
        files
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        if !thread::panicking() {
            let _ = fs::remove_dir_all(&self.0);
        }
    }
}

impl CommandOutput {
    pub fn by(command: &mut Command) -> CommandOutput {
        CommandOutput::of(command.output().expect("the process starts"))
    }

    pub fn of(output: Output) -> CommandOutput {
        CommandOutput {
            exit: output.status.code().unwrap_or(-1),
            out: String::from_utf8(output.stdout).expect("text"),
            err: String::from_utf8(output.stderr).expect("text"),
        }
    }

    pub fn last_line(&self) -> &str {
        self.out.lines().last().unwrap_or_default()
    }

    /// The last line, which must be a replay command, without its trailing `--digest`.
    #[track_caller]
    pub fn last_command(&self) -> &str {
        without_digest(self.last_line())
    }

    #[track_caller]
    pub fn ended(self, exit: i32) -> CommandOutput {
        assert_eq!(self.exit, exit, "\n--- out\n{}\n--- err\n{}", self.out, self.err);
        self
    }

    /// Asserts that stdout or stderr contains `text`, ignoring line wrapping.
    #[track_caller]
    pub fn prints(&self, text: &str) -> &CommandOutput {
        let both = format!("{}{}", self.out, self.err);
        assert!(unwrapped(&both).contains(text), "no `{text}` in\n{both}");
        self
    }

    /// Asserts that stdout contains `text`, with the same line breaks.
    #[track_caller]
    pub fn prints_out(&self, text: &str) -> &CommandOutput {
        self.out.assert_contains(text);
        self
    }

    /// Asserts that stderr contains `text`, with the same line breaks.
    #[track_caller]
    pub fn prints_err(&self, text: &str) -> &CommandOutput {
        self.err.assert_contains(text);
        self
    }

    /// Stdout with the parts that vary between runs masked: wall times, the build and the time of day.
    pub fn normalized(&self) -> String {
        let lines = self.out.lines().map(|line| {
            let mut words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            for index in 0..words.len() {
                let next = words
                    .get(index + 1)
                    .is_some_and(|next| next == "s" || next.starts_with("s)"));
                let is_number = words[index]
                    .chars()
                    .all(|c| c.is_ascii_digit() || matches!(c, '.' | ','));
                let is_build = words[index].starts_with(concat!(env!("CARGO_PKG_VERSION"), "+"))
                    || words[index].starts_with('(') && words[index].ends_with("×)");
                if (next && is_number) || is_build {
                    words[index] = "#".to_owned();
                }
                if words[index].starts_with("trial-runs/2") {
                    let below = words[index].splitn(3, '/').nth(2).unwrap_or_default().to_owned();
                    words[index] = format!("trial-runs/#/{below}");
                }
            }
            words.join(" ")
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    pub fn first_json(&self) -> Value {
        self.json().remove(0)
    }

    pub fn json(&self) -> Vec<Value> {
        self.out
            .lines()
            .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")))
            .collect()
    }
}

#[track_caller]
pub fn without_digest(command: &str) -> &str {
    let parts = command
        .rsplit_once(" --digest ")
        .filter(|(_, digest)| digest.len() == 16);
    parts.unwrap_or_else(|| panic!("no digest in `{command}`")).0
}

pub fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// How [`TestDir::files`] lists a file or a link, or `None` for Trial's own markers.
fn listed(root: &Path, path: &Path) -> Option<String> {
    let below = path.strip_prefix(root).expect("below").display().to_string();
    match below.splitn(3, '/').collect::<Vec<_>>()[..] {
        _ if path.is_symlink() => Some(format!("{below} ->")),
        _ if path.ends_with(".trial-output") || path.ends_with(".trial-checksums") => None,
        ["trial-runs", time, rest] if time.starts_with('2') => Some(format!("trial-runs/*/{rest}")),
        _ => Some(below),
    }
}

/// JSON lines without the wall time.
pub fn without_wall(lines: &[Value]) -> Vec<Value> {
    let strip = |line: &Value| {
        let mut line = line.clone();
        line.as_object_mut().expect("an object").remove("wall_seconds");
        line
    };
    lines.iter().map(strip).collect()
}
