//! Decides which one-off jobs can run on the host instead of in their container.
//!
//! A command that was written for a container may install packages or delete folders. Only calls of network clients are
//! therefore accepted, such as the `curl` that registers a connector. This guards against accidents, and is not a
//! sandbox.

use std::path::Path;

use sim_check::programs::names::is_listed;
use sim_import::compose::{Member, Mount, Project, file_name};
use sim_scenario::scenario::Command;

use super::environment::{escape, is_always_set};
use super::{is_in_host_name, is_installed};

const TOOLS: &str = "cat curl grep jq mariadb mongosh mysql nc pg_isready psql redis-cli seq sleep";
const BUILT_IN: &str = ": [ [[ } break done echo exit fi printf set test true";
/// The options that write a file, as (tools, short option letters, long option names).
const OUTPUT_OPTIONS: [(&str, &str, &str); 4] = [
    (
        "curl",
        "cDKoO",
        "alt-svc config cookie-jar dump-header etag-save hsts libcurl output remote-name stderr trace",
    ),
    ("psql", "Lo", "log-file output"),
    ("nc", "o", "hex-dump output"),
    ("mariadb mysql redis-cli", "", "functions-rdb rdb tee"),
];
/// Short options that take an attached value: in `-XPOST`, the letters after `X` are not options.
const LETTERS_WITH_VALUE: [char; 6] = ['d', 'h', 'H', 'u', 'U', 'X'];
const SHELLS: &str = "sh bash";

/// The job's command, with mounted paths replaced by their host paths. `None` if the job needs its container.
pub(super) fn on_host(member: &Member, project: &Project<'_>) -> Option<Command> {
    let mut argv = member.argv.clone();
    let mut commands = member.commands.clone();
    // The `curl` image has `curl` as its entry point, so the command only has the arguments.
    if member.product() == "curl" && argv.first()?.starts_with('-') {
        argv.insert(0, "curl".to_owned());
        commands = vec![argv.clone()];
    }
    // Run scripts through `bash`, since a mounted script need not be executable.
    if Path::new(argv.first()?)
        .extension()
        .is_some_and(|extension| extension == "sh")
    {
        argv.insert(0, "bash".to_owned());
    }
    let is_shell = is_listed(file_name(&argv[0]), SHELLS);
    if member.is_built()
        || member.service.get("working_dir").is_some()
        || !is_installed(&argv[0])
        || !commands.iter().all(|command| is_harmless(command))
    {
        return None;
    }
    // Give up if a mounted script mentions other container paths, since only those on the command line can be replaced.
    let stated = Vec::from_iter(argv.iter().flat_map(|word| parts(word)).filter_map(path_in));
    let mut used = commands
        .iter()
        .flatten()
        .flat_map(|word| parts(word))
        .filter_map(path_in);
    if !used.all(|path| stated.contains(&path)) {
        return None;
    }
    let mounts = Mount::all(&member.service, project);
    let relocate = |part: &str| {
        let Some(path) = path_in(part) else {
            return Some(part.to_owned());
        };
        let (mount, rest) = mounts
            .iter()
            .find_map(|mount| Some((mount, mount.relative_path(path)?)))?;
        let mut source = mount.source(project)?;
        source.extend(rest);
        let source = source.to_str().filter(|source| source.chars().all(is_in_path))?;
        Some(part.replacen(path, source, 1))
    };
    for word in &mut argv[1..] {
        *word = parts(word).map(relocate).collect::<Option<String>>()?;
        if !is_shell {
            *word = escape(word, |name| is_always_set(name) || member.variables.contains_key(name));
        }
    }
    Some(Command::Argv(argv))
}

/// Whether a simple command and its command substitutions only call known tools and write no file.
fn is_harmless(command: &[String]) -> bool {
    let line = command.join(" ").replace("$((", "").replace("> ", ">");
    let mut targets = line.split('>').skip(1);
    let writes =
        targets.any(|target| !target.starts_with('&') && !target.starts_with("/dev/null")) || has_output_option(&line);
    let is_known = |text: &str| {
        let tool = text
            .split([' ', ')'])
            .find(|word| !is_listed(word, " until while !") && !word.contains('='));
        tool.is_none_or(|tool| is_listed(tool, BUILT_IN) || is_listed(tool, TOOLS) && is_installed(tool))
    };
    let chains = line
        .split_once("$(")
        .is_some_and(|(_, rest)| rest.contains([';', '|', '\n']) || rest.contains("&&"));
    !writes && !chains && !line.contains('`') && line.split("$(").all(is_known)
}

fn has_output_option(line: &str) -> bool {
    let words = Vec::from_iter(line.split([' ', '(', ')', '=']));
    let Some((_, letters, names)) = OUTPUT_OPTIONS
        .iter()
        .find(|(tools, ..)| words.iter().any(|word| is_listed(word, tools)))
    else {
        return false;
    };
    let takes_value =
        |letter: &char| LETTERS_WITH_VALUE.contains(letter) && (*letter != 'X' || words.contains(&"curl"));
    for (index, word) in words.iter().enumerate() {
        let is_output = if let Some(option) = word.strip_prefix("--") {
            names.split(' ').any(|name| option.starts_with(name))
        } else if let Some(options) = word.strip_prefix('-') {
            options
                .chars()
                .take_while(|letter| !takes_value(letter))
                .any(|letter| letters.contains(letter))
        } else {
            false
        };
        if is_output && words.get(index + 1) != Some(&"/dev/null") {
            return true;
        }
    }
    false
}

fn is_in_path(letter: char) -> bool {
    is_in_host_name(letter) || letter == '/'
}

/// Splits a text wherever a path may start.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive([' ', '\n', '@', '<', '=', '"', '\''])
}

/// The absolute container path that `part` starts with, if any.
fn path_in(part: &str) -> Option<&str> {
    let path = part.split(|letter| !is_in_path(letter)).next()?;
    (path.starts_with('/') && path != "/dev/null").then_some(path)
}

#[cfg(test)]
mod tests {
    use super::has_output_option;

    #[test]
    fn options_that_write_a_file_are_found_in_any_spelling() {
        for line in [
            "curl -sSo notes.txt a",
            "curl -LO a",
            "curl -c jar a",
            "curl --trace-ascii=b a",
            "A=$(curl -D b a)",
            "psql -Xo b",
        ] {
            assert!(has_output_option(line), "{line}");
        }
        for line in [
            "curl -so /dev/null a",
            "curl -sL -XPOST -d@config.json a",
            "psql -Upostgres -c SELECT",
            "grep -o a",
        ] {
            assert!(!has_output_option(line), "{line}");
        }
    }
}
