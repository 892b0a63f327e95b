//! A file together with those that it includes.

use core::ops::Range;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::assignment::Assignment;
use super::excerpt::{excerpt, locate};
use crate::secrets::in_toml;

/// The texts of a scenario file and of the files that it includes, each after the file that includes it.
///
/// All texts share one range of byte offsets: an included file starts after the end of the previous file. A span
/// therefore also identifies its file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sources {
    files: Vec<Source>,
    /// The number of entries at the end of `files` that are command-line assignments.
    assignments: usize,
    /// Keyed by the offset at which the scenario names the file.
    attachments: BTreeMap<usize, Attachment>,
}

/// A data file that the scenario refers to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Attachment {
    /// The file's path, for messages.
    pub path: String,
    /// The file's bytes, or why they could not be read.
    pub content: Result<Arc<[u8]>, String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Source {
    path: String,
    /// The offset of the file's first byte.
    start: usize,
    /// The file's text after `start` bytes of padding, so that the parser's spans need no shifting.
    text: Arc<str>,
}

impl Sources {
    /// A file that includes no other. `path` is for messages.
    pub fn one(path: &str, text: &str) -> Sources {
        let mut sources = Sources {
            files: Vec::new(),
            assignments: 0,
            attachments: BTreeMap::new(),
        };
        sources.include(path, text);
        sources
    }

    /// Adds the file that the last one includes.
    pub fn include(&mut self, path: &str, text: &str) {
        let start = self.files.last().map_or(0, |last| last.text.len() + 1);
        // Pad with one long blank line, which is a single token for the parser.
        let padding = start
            .checked_sub(1)
            .map_or(String::new(), |blanks| " ".repeat(blanks) + "\n");
        self.files.push(Source {
            path: path.to_owned(),
            start,
            text: (padding + text).into(),
        });
    }

    /// Adds an assignment, which overrides the files and earlier assignments. No file may be included afterwards.
    pub fn assign(&mut self, assignment: &Assignment) {
        self.include("command line", &assignment.line());
        self.assignments += 1;
    }

    /// How many of the [texts](Self::texts) are files. The rest are assignments.
    pub(crate) fn file_count(&self) -> usize {
        self.files.len() - self.assignments
    }

    /// Adds the data file whose name starts at `offset`.
    pub fn attach(&mut self, offset: usize, attachment: Attachment) {
        self.attachments.insert(offset, attachment);
    }

    /// The data file whose name starts at `offset`.
    pub fn attachment(&self, offset: usize) -> Option<&Attachment> {
        self.attachments.get(&offset)
    }

    /// All data files, in the order in which the scenario names them.
    pub fn attachments(&self) -> impl Iterator<Item = &Attachment> {
        self.attachments.values()
    }

    /// The path of the main file.
    pub fn path(&self) -> &str {
        &self.files[0].path
    }

    /// The paths of the file and of those that it includes.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.files.iter().map(|file| &*file.path)
    }

    /// The text of the main file.
    pub fn text(&self) -> &str {
        &self.files[0].text
    }

    /// The text of the last file, padded to its start offset.
    pub fn last(&self) -> &str {
        &self.files[self.files.len() - 1].text
    }

    /// The text of each file, padded to its start offset.
    pub fn texts(&self) -> impl DoubleEndedIterator<Item = &str> + ExactSizeIterator {
        self.files.iter().map(|file| &*file.text)
    }

    /// Renders the source lines around `span`.
    pub fn excerpt(&self, span: &Range<usize>, fancy: bool) -> String {
        let Source { path, start, text } = self.file_of(span);
        excerpt(path, &text[*start..], &(span.start - start..span.end - start), fancy)
    }

    /// The parts of secrets that lie within a span. A syntax error may quote only a part of one.
    pub(super) fn secrets_in(&self, span: &Range<usize>) -> impl Iterator<Item = &str> {
        let secrets = self.texts().flat_map(|text| in_toml(text, false));
        let overlapping = secrets.filter(|secret| secret.start < span.end && span.start < secret.end);
        overlapping.map(|secret| {
            let text = &self.file_of(&secret).text;
            &text[text.floor_char_boundary(secret.start.max(span.start))
                ..text.ceil_char_boundary(secret.end.min(span.end))]
        })
    }

    /// The path, line and column at which a span begins. Lines and columns count from 1.
    pub fn position(&self, span: &Range<usize>) -> (&str, usize, usize) {
        let Source { path, start, text } = self.file_of(span);
        let (line, before) = locate(&text[*start..], span.start - start);
        (path, line + 1, before.chars().count() + 1)
    }

    fn file_of(&self, span: &Range<usize>) -> &Source {
        &self.files[self.files.partition_point(|file| file.start <= span.start) - 1]
    }
}
