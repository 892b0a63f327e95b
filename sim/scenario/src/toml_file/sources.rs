//! A file together with those that it includes.

use core::ops::Range;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::assignment::Assignment;
use super::excerpt::{excerpt, place};
use crate::secrets::in_toml;

/// The texts of a file and of those that it includes, each behind the one that names it.
///
/// They share one run of places, in bytes: those of an included file begin behind the end of the file before it. So a span
/// says which file it is in.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sources {
    files: Vec<Source>,
    /// How many of `files`, at their end, are assignments.
    assignments: usize,
    /// By the place where their names begin.
    attachments: BTreeMap<usize, Attachment>,
}

/// A file of data that one of the texts names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Attachment {
    /// For messages.
    pub path: String,
    /// Its bytes, or why they could not be read.
    pub content: Result<Arc<[u8]>, String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Source {
    path: String,
    /// Where its places begin.
    start: usize,
    /// Its text after `start` bytes of padding, so that the parser's spans need no shifting.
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
        // One long blank line is a single token for the parser.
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

    /// Adds the file whose name begins at this place.
    pub fn attach(&mut self, place: usize, attachment: Attachment) {
        self.attachments.insert(place, attachment);
    }

    /// The file whose name begins at this place.
    pub fn attachment(&self, place: usize) -> Option<&Attachment> {
        self.attachments.get(&place)
    }

    /// All files of data, in the order of their places.
    pub fn attachments(&self) -> impl Iterator<Item = &Attachment> {
        self.attachments.values()
    }

    /// The path of the file itself.
    pub fn path(&self) -> &str {
        &self.files[0].path
    }

    /// The paths of the file and of those that it includes.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.files.iter().map(|file| &*file.path)
    }

    /// What the file itself says.
    pub fn text(&self) -> &str {
        &self.files[0].text
    }

    /// What the last of the files says, everything at its place.
    pub fn last(&self) -> &str {
        &self.files[self.files.len() - 1].text
    }

    /// The text of each file, in which everything stands at its place.
    pub fn texts(&self) -> impl DoubleEndedIterator<Item = &str> + ExactSizeIterator {
        self.files.iter().map(|file| &*file.text)
    }

    /// The lines around a place, for people.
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
        let (line, before) = place(&text[*start..], span.start - start);
        (path, line + 1, before.chars().count() + 1)
    }

    fn file_of(&self, span: &Range<usize>) -> &Source {
        &self.files[self.files.partition_point(|file| file.start <= span.start) - 1]
    }
}
