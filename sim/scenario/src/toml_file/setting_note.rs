//! Notes about settings that the reader accepted. They are stored in the file's span map under special paths, and later
//! shown to the user.

use core::ops::Range;

/// A caveat about an accepted setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SettingNote {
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
    /// With this setting, the real client library would behave differently from Trial's model of it.
    UnlikeModel,
}

/// A setting that has a note.
pub(crate) struct NotedSetting<'a> {
    pub name: &'a str,
    pub span: Range<usize>,
}

impl SettingNote {
    /// The key in the span map that records this note for the setting `name` in the table at `table`.
    pub fn path(self, table: &str, name: &str) -> String {
        format!("#{self:?}#{table}#{name}")
    }

    /// The settings that have this note.
    pub(crate) fn all<'a>(
        self,
        spans: impl IntoIterator<Item = (&'a String, &'a Range<usize>)>,
    ) -> impl Iterator<Item = NotedSetting<'a>> {
        let prefix = format!("#{self:?}#");
        spans.into_iter().filter_map(move |(path, span)| {
            let (_, name) = path.strip_prefix(&prefix)?.split_once('#')?;
            let span = span.clone();
            Some(NotedSetting { name, span })
        })
    }
}
