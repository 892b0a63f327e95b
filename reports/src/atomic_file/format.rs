//! Recognises Trial's files by their content.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// The format of an output file. A command-line flag can name any file, so an existing file is replaced only if it has
/// that flag's format.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    /// Trial chose the file's name, which implies the format.
    Named,
    /// The output of `--junit`.
    Junit,
    /// The output of `--records`.
    Records,
    /// The output of `--openmetrics`.
    Metrics,
    /// The output of `shrink --to`.
    Shrunk,
}

/// A shrunk scenario ends with this table.
const FAILURE: &str = "\n[failure]\n";

impl Format {
    /// Whether a file looks like one that Trial writes in this format.
    pub(super) fn recognises(self, path: &Path) -> bool {
        let mut bytes = Vec::new();
        if path.is_file() {
            // Ignore errors: an unreadable file is simply not recognised.
            let _ = File::open(path).and_then(|file| file.take(2 << 20).read_to_end(&mut bytes));
        }
        let text = String::from_utf8_lossy(&bytes);
        let text = text.trim_start_matches('\u{feff}');
        let head = String::from_iter(text.chars().take(512));
        match self {
            Format::Junit => head.contains(r#"<testsuites name="trial"#),
            Format::Records => head.starts_with("group,topic,record,input,key,producer,"),
            Format::Metrics => head.starts_with("# HELP trial_"),
            Format::Shrunk => text.contains(FAILURE),
            Format::Named => is_named(path, text, &head),
        }
    }
}

fn is_named(path: &Path, text: &str, head: &str) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let json = head.replace(char::is_whitespace, "");
    match (&*name, name.rsplit('.').next().unwrap_or_default()) {
        ("curves.json", _) => json.starts_with(r#"{"schema_version":"#) && json.contains(r#""scenarios":"#),
        ("hunt.json" | "timeline.json" | "diagnosis.json" | "traffic.bin", _) => json.starts_with(r#"{"format":"#),
        ("trace.json", _) => json.starts_with(r#"{"displayTimeUnit":"ms","traceEvents":"#),
        ("sweep.jsonl", _) => json.starts_with(r#"{"key":""#),
        ("series.csv", _) => head.starts_with("seconds,") && head.contains("throughput: "),
        ("unfinished.txt", _) => head.starts_with("The command ended before"),
        ("runbook.md" | "checks.sh", _) => head.contains("Written by `trial drill`."),
        ("cured.toml", _) => text.contains("\nsettle = \""),
        (_, "toml") => text.contains(FAILURE) || text.contains("\n[cluster.hardware]\ncpu_per_request = "),
        (_, "json") => json.contains(r#""schema_version":"#) && json.contains(r#""build":"#),
        (_, "md") => head.starts_with("## trial"),
        (_, "html") => {
            head.contains(r#"content="default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'"#)
        }
        (_, "svg") => text.contains("</title>\n<style>@font-face{font-family:Inter;"),
        // Plots are written in both formats, so recognise a PNG by the SVG beside it.
        (_, "png") => head.contains("PNG") && Format::Named.recognises(&path.with_extension("svg")),
        _ => false,
    }
}
