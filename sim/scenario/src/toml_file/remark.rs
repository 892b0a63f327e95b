//! What the reader noticed about a setting that it accepted. Remarks are kept among a file's marks, for the notes.

use core::ops::Range;

/// Something to say about an accepted setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Remark {
    /// The setting has no effect in a trial.
    NoEffect,
    /// The setting would have an effect, but is not modelled.
    NotModelled,
    /// Kafka refuses the value in this letter case.
    WrongCase,
    /// librdkafka refuses the value.
    OutOfRange,
    /// librdkafka does not have the setting.
    JavaOnly,
    /// Kafka 4.1 lacks the setting, or this value of it.
    Newer,
    /// A client's library would not behave as its model does with this setting.
    UnlikeModel,
}

/// A setting with a remark.
pub(crate) struct Remarked<'a> {
    pub name: &'a str,
    pub span: Range<usize>,
}

impl Remark {
    /// The path under which this remark is marked for the setting `name` of the table at `table`.
    pub fn path(self, table: &str, name: &str) -> String {
        format!("#{self:?}#{table}#{name}")
    }

    /// The settings that have this remark.
    pub(crate) fn all<'a>(
        self,
        marks: impl IntoIterator<Item = (&'a String, &'a Range<usize>)>,
    ) -> impl Iterator<Item = Remarked<'a>> {
        let prefix = format!("#{self:?}#");
        marks.into_iter().filter_map(move |(path, span)| {
            let (_, name) = path.strip_prefix(&prefix)?.split_once('#')?;
            let span = span.clone();
            Some(Remarked { name, span })
        })
    }
}
