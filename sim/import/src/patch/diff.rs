//! Renders changes as a unified diff whose context shows no secret.

use core::ops::Range;
use std::path::{Path, PathBuf};

use sim_scenario::scenario::Role;
use similar::{Algorithm, DiffTag, capture_diff_slices};

use super::Texts;
use sim_scenario::secrets::detect;

/// The maximum number of context lines on each side of a change.
const CONTEXT: usize = 2;
/// A line that contains one of these words is never shown. This is stricter than [`detect`], since context lines are
/// dispensable.
const SECRET_WORDS: [&str; 8] = [
    "passw",
    "secret",
    "token",
    "credential",
    "jaas",
    "login",
    "user_",
    "private",
];

/// A line may serve as context if its key contains one of these words, or if its value cannot be a secret. Any other
/// key might name a secret.
const HARMLESS: &str = "kafka topic group broker server listener log. replica partition acks serializer offset isolation \
                        compression cleanup process.roles controller zookeeper image restart hostname name kind version \
                        metadata spec labels roles storage type size class ports volumes networks depends_on operator";

/// The changes to a set of files.
#[derive(Default)]
pub struct Patch {
    /// Each file's path, as given to the import, and its hunks.
    files: Vec<(PathBuf, String)>,
    /// Whether a hunk must end without context, because a secret follows. `git apply` then needs `--unidiff-zero`.
    pub lacks_context: bool,
}

/// A range of old lines, and the range of new lines that replaces it.
type Change = (Range<usize>, Range<usize>);

impl Patch {
    pub(super) fn between(before: &Texts, after: &Texts) -> Patch {
        let mut patch = Patch::default();
        for (path, old) in before.iter().filter(|(path, old)| after[*path] != **old) {
            let hunks = patch.hunks(old, &after[path]);
            patch.files.push((path.clone(), hunks));
        }
        patch
    }

    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.files.iter().map(|(path, _)| path.as_path())
    }

    /// The text for `git apply` or `patch -p1`. `name` maps a file's path to its name in the patch.
    pub fn text(&self, name: impl Fn(&Path) -> String) -> String {
        let mut text = String::new();
        for (path, hunks) in &self.files {
            let [old, new] = ["a", "b"].map(|side| quoted(&format!("{side}/{}", name(path))));
            text += &format!("--- {old}\n+++ {new}\n{hunks}");
        }
        text
    }

    fn hunks(&mut self, old: &str, new: &str) -> String {
        let [old, new] = [old, new].map(|text| Vec::from_iter(text.split_inclusive('\n')));
        let mut hunks: Vec<Vec<Change>> = Vec::new();
        for operation in capture_diff_slices(Algorithm::Myers, &old, &new) {
            let (tag, removed, added) = operation.as_tag_tuple();
            if tag == DiffTag::Equal {
                continue;
            }
            let is_near = |hunk: &&mut Vec<Change>| {
                let between = &old[hunk[hunk.len() - 1].0.end..removed.start];
                between.len() <= CONTEXT * 2 && between.iter().all(|line| is_context(line))
            };
            match hunks.last_mut().filter(is_near) {
                Some(hunk) => hunk.push((removed, added)),
                None => hunks.push(vec![(removed, added)]),
            }
        }
        let mut text = String::new();
        for hunk in hunks {
            let (first, last) = (&hunk[0], &hunk[hunk.len() - 1]);
            let leading = context(old[..first.0.start].iter().rev());
            let trailing = context(old[last.0.end..].iter());
            self.lacks_context |= trailing == 0 && last.0.end < old.len();
            let (start, end) = (first.0.start - leading, last.0.end + trailing);
            let [from, to] = [start..end, first.1.start - leading..last.1.end + trailing].map(|lines| {
                // In a hunk header, an empty range starts at the line before it.
                format!("{},{}", lines.start + usize::from(!lines.is_empty()), lines.len())
            });
            text += &format!("@@ -{from} +{to} @@\n");
            let mut shown = start;
            for (removed, added) in &hunk {
                text += &prefixed(' ', &old[shown..removed.start]);
                text += &prefixed('-', &old[removed.clone()]);
                text += &prefixed('+', &new[added.clone()]);
                shown = removed.end;
            }
            text += &prefixed(' ', &old[shown..end]);
        }
        text
    }
}

fn context<'a>(lines: impl Iterator<Item = &'a &'a str>) -> usize {
    lines.take(CONTEXT).take_while(|line| is_context(line)).count()
}

fn is_context(line: &str) -> bool {
    let lowercase = line.to_lowercase();
    let is_harmless = match lowercase.split_once([':', '=']) {
        Some((key, value)) => {
            let value = value.trim().trim_matches(['"', '\'']);
            let is_small_number = value.parse::<i16>().is_ok_and(|number| number < 1000);
            HARMLESS.split(' ').any(|word| key.contains(word))
                || is_small_number
                || matches!(value, "" | "true" | "false" | "{}" | "[]" | "|" | ">")
                || value.starts_with(['&', '*']) && !value.contains(' ')
        }
        // Any other line without a key may be the continuation of a secret.
        None => line.trim().is_empty() || line.trim_start().starts_with('#') || line.contains("--"),
    };
    is_harmless && is_showable(line)
}

/// Whether a line has nothing that looks like a secret, and is valid UTF-8 in its file.
pub(super) fn is_showable(line: &str) -> bool {
    let lowercase = line.to_lowercase();
    let is_encoded = |word: &str| {
        let has = |matches_byte: fn(&u8) -> bool| word.bytes().any(|byte| matches_byte(&byte));
        word.len() >= 32 && has(u8::is_ascii_digit) && has(u8::is_ascii_alphabetic)
    };
    !line.contains('\u{fffd}')
        && !SECRET_WORDS.iter().any(|word| lowercase.contains(word))
        && !line
            .split(|letter: char| !letter.is_ascii_alphanumeric() && !"+/".contains(letter))
            .any(is_encoded)
        && detect::find(&Role::Script, line).is_empty()
}

fn prefixed(prefix: char, lines: &[&str]) -> String {
    let mut text = String::new();
    for line in lines {
        text.push(prefix);
        text += line;
        if !line.ends_with('\n') {
            text += "\n\\ No newline at end of file\n";
        }
    }
    text
}

/// A path as Git writes it in a header.
fn quoted(path: &str) -> String {
    if !path.contains(|letter: char| letter.is_control() || " \"\\".contains(letter)) {
        return path.to_owned();
    }
    let escaped = path.chars().map(|letter| match letter {
        '"' | '\\' => format!("\\{letter}"),
        _ if letter.is_ascii_control() => format!("\\{:03o}", letter as u32),
        _ => letter.to_string(),
    });
    format!("\"{}\"", String::from_iter(escaped))
}
