//! Declares a TOML table and its Rust struct together, so that each key is written down only once.
//!
//! [`section!`] generates the struct, its [`Section`](super::keys::Section) (for `explain` and the JSON Schema), its
//! reader and its writer. By default, a field is read and written according to its Rust type ([`Field`]) and its key's
//! [`Type`]. A field can name another [`Binding`] instead.

use core::time::Duration;

use super::keys::{self, Key, Type};
use super::libraries::{self, CLIENT_KEY, Library};
use super::reader::{Table, Value};
use super::settings::KafkaSettings;
use super::writer::{self, Written};

/// Declares a section and its struct.
///
/// ```text
/// section! {
///     /// A topic.
///     pub struct Topic(cluster: &Cluster) is TOPIC { name: "topics", meaning: "a topic", rules: &[] }
///
///     partitions: u32,
///         key("partitions", Whole(1, 10_000), Value("1"), "how many partitions");
///     replication_factor: u16 => plain().or(cluster.brokers.min(3) as u16),
///         key("replication_factor", Whole(1, 1_000), Words("3, or all brokers"), "how many replicas of each");
/// }
/// ```
///
/// A field has any number of keys, whose help texts become its documentation. Its binding, after `=>`, may use earlier
/// fields and the arguments after the struct's name, which `read` and `write` take. `also` lists keys that other code
/// reads. `writer` renames `write`, for a struct that has a trait method of that name.
macro_rules! section {
    (
        $(#[$doc:meta])*
        pub struct $struct:ident $(($($argument:ident: $of:ty),+))? is $section:ident {
            name: $name:literal, meaning: $meaning:literal, rules: $rules:expr $(, also: $also:expr)? $(, writer: $writer:ident)? $(,)?
        }
        $(
            $(#[$field_doc:meta])*
            $field:ident: $type:ty $(=> $binding:expr)?
            $(, key($key:literal, $takes:expr, $default:expr, $key_meaning:literal $(,)?))*;
        )+
    ) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Debug)]
        pub struct $struct {$(
            $(#[doc = concat!("`", $key, "`: ", $key_meaning, ".\n")])*
            $(#[$field_doc])*
            pub $field: $type,
        )+}

        #[doc = concat!("The keys of [`", stringify!($struct), "`].")]
        pub const $section: $crate::toml_file::keys::Section = {
            use $crate::toml_file::keys::{Default::*, Section, Type::*, key};
            Section {
                name: $name,
                meaning: $meaning,
                rules: $rules,
                keys: &[$($also,)? $($(key($key, $takes, $default, $key_meaning),)*)+],
            }
        };

        impl $struct {
            /// Reads the struct. An invalid value is recorded as a problem in `table` and replaced by a default.
            pub(crate) fn read(table: &$crate::toml_file::reader::Table<'_> $($(, $argument: $of)+)?) -> $struct {
                $(let $field: $type = section!(@binding $($binding)?).read(table, &[$($key),*]);)+
                $struct { $($field),+ }
            }

            /// The result of reading an empty table. The caller must set the fields of required keys.
            pub fn blank($($($argument: $of),+)?) -> $struct {
                let notes = $crate::toml_file::reader::Notes::default();
                let empty = toml::de::DeTable::default();
                Self::read(&$crate::toml_file::reader::Table::top(&notes, &empty, &$section) $($(, $argument)+)?)
            }

            section!(@writer $($writer)? write ($($($argument: $of),+)?) |whole| {
                let mut written = $crate::toml_file::writer::Written::of(&$section);
                let $struct { $($field),+ } = whole.clone();
                $(section!(@binding $($binding)?).write(&$field, &mut written, &[$($key),*]);)+
                written
            });
        }

        impl $crate::toml_file::section::Fields for $struct {
            fn over(self, base: $struct, table: &$crate::toml_file::reader::Table<'_>) -> $struct {
                $struct { $($field: if table.given(&[$($key),*]).is_empty() { base.$field } else { self.$field }),+ }
            }
        }
    };
    (@writer $name:ident $($unused:ident)? ($($argument:ident: $of:ty),*) |$whole:ident| $body:block) => {
        pub fn $name(&self $(, $argument: $of)*) -> $crate::toml_file::writer::Written {
            let $whole = self;
            $body
        }
    };
    (@binding) => { $crate::toml_file::section::plain() };
    (@binding $binding:expr) => { $binding };
}
pub(crate) use section;

/// Implemented by the structs that `section!` generates.
pub trait Fields {
    /// Returns `self`, which was read from `table`, with the fields that the table omits taken from `base`.
    fn over(self, base: Self, table: &Table<'_>) -> Self;
}

/// The names of a field's keys.
type Names = &'static [&'static str];
type Read<'a, T> = Box<dyn FnOnce(&Table<'_>, Names) -> T + 'a>;
type Write<'a, T> = Box<dyn FnOnce(&T, &mut Written, Names) + 'a>;

/// How a field is read from its keys, and written to them.
pub struct Binding<'a, T> {
    read: Read<'a, T>,
    write: Write<'a, T>,
}

impl<'a, T: 'a> Binding<'a, T> {
    fn new(
        read: impl FnOnce(&Table<'_>, Names) -> T + 'a,
        write: impl FnOnce(&T, &mut Written, Names) + 'a,
    ) -> Binding<'a, T> {
        let (read, write) = (Box::new(read), Box::new(write));
        Binding { read, write }
    }

    /// Adds a default that depends on other keys.
    pub fn or(self, default: T) -> Binding<'a, T> {
        let Binding { read, write } = self;
        let read = |table: &Table<'_>, names: Names| match table.given(names).is_empty() {
            true => default,
            false => read(table, names),
        };
        Binding::new(read, write)
    }

    /// Transforms the field after reading and before writing, for a field that holds more than its keys specify.
    pub fn map(self, after_read: impl FnOnce(T) -> T + 'a, before_write: impl FnOnce(&T) -> T + 'a) -> Binding<'a, T> {
        let Binding { read, write } = self;
        Binding::new(
            |table, names| after_read(read(table, names)),
            |field, written, names| write(&before_write(field), written, names),
        )
    }

    /// For a field that changes the defaults of the earlier keys `others`. If `applies` is true for the field,
    /// [`Written::concise`] writes those keys even if they have their usual default values.
    pub(crate) fn keeping(self, others: Names, applies: impl FnOnce(&T) -> bool + 'a) -> Binding<'a, T> {
        let Binding { read, write } = self;
        Binding::new(read, move |field, written, names| {
            if applies(field) {
                others.iter().for_each(|name| written.annotate(name, ""));
            }
            write(field, written, names);
        })
    }

    pub fn read(self, table: &Table<'_>, names: Names) -> T {
        (self.read)(table, names)
    }

    pub fn write(self, field: &T, written: &mut Written, names: Names) {
        (self.write)(field, written, names);
    }
}

/// Binds one key, read and written according to its type.
pub fn plain<'a, T: Field + 'a>() -> Binding<'a, T> {
    Binding::new(
        |table, names| given_or_default(table, names[0], T::read).unwrap_or_default(),
        |field, written, names| written.put_some(names[0], field.write(written.key(names[0]).takes)),
    )
}

/// Binds one key with a custom reader and writer. The key is omitted if `write` returns `None`.
pub fn value<'a, T: Default + 'a>(
    read: impl Fn(&Value<'_>) -> Option<T> + 'a,
    write: impl FnOnce(&T) -> Option<String> + 'a,
) -> Binding<'a, T> {
    Binding::new(
        |table, names| given_or_default(table, names[0], read).unwrap_or_default(),
        |field, written, names| written.put_some(names[0], write(field)),
    )
}

/// Binds a list of strings, which is omitted if empty.
pub(crate) fn strings<'a>() -> Binding<'a, Vec<String>> {
    value(
        |value| value.texts(),
        |items: &Vec<String>| (!items.is_empty()).then(|| writer::texts(items)),
    )
}

/// Binds a boolean, which is omitted if false.
pub(crate) fn flag<'a>() -> Binding<'a, bool> {
    value(bool::read, |is_set| is_set.then(|| true.to_string()))
}

/// Binds keys that depend on each other. `read` and `write` get the whole table.
pub fn together<'a, T: Default + 'a>(
    read: impl FnOnce(&Table<'_>) -> Option<T> + 'a,
    write: impl FnOnce(&T, &mut Written) + 'a,
) -> Binding<'a, T> {
    Binding::new(
        |table, _| read(table).unwrap_or_default(),
        |field, written, _| write(field, written),
    )
}

/// Binds a field that has no key and is computed from other fields.
pub fn derived<'a, T: 'a>(field: T) -> Binding<'a, T> {
    Binding::new(|_, _| field, |_, _, _| ())
}

/// Binds a subtable that takes its defaults if omitted.
pub fn table<'a, T: 'a>(read: impl Fn(&Table<'_>) -> T + 'a, write: impl FnOnce(&T) -> Written + 'a) -> Binding<'a, T> {
    Binding::new(
        move |table, names| table.or_default(names[0], |value| Some(read(&value.table()?))),
        |field, written, _| written.table(write(field)),
    )
}

/// Binds a subtable that is `None` if omitted.
pub fn optional<'a, T: 'a>(
    read: impl FnOnce(&Table<'_>) -> T + 'a,
    write: impl FnOnce(&T) -> Written + 'a,
) -> Binding<'a, Option<T>> {
    Binding::new(
        |table, names| Some(read(&table.get(names[0])?.table()?)),
        |field, written, _| {
            if let Some(field) = field {
                written.table(write(field));
            }
        },
    )
}

/// Binds a list of tables. Invalid tables, for which `read` returns `None`, are skipped.
pub fn tables<'a, T: 'a>(
    read: impl Fn(&Table<'_>) -> Option<T> + 'a,
    write: impl Fn(&T) -> Written + 'a,
) -> Binding<'a, Vec<T>> {
    let read = move |value: &Value<'_>| Some(value.tables().iter().filter_map(&read).collect());
    Binding::new(
        |table, names| given_or_default(table, names[0], read).unwrap_or_default(),
        move |items: &Vec<T>, written, _| items.iter().for_each(|item| written.item(write(item))),
    )
}

/// Binds a table of Kafka settings. It is read on top of `base`, and only the differences from `base` are written. A
/// client's table is read on top of its library's defaults, and written with that library's setting names.
pub fn settings<'a, T: KafkaSettings + 'a>(base: T) -> Binding<'a, T> {
    settings_stating(base, None)
}

/// Like [`settings`], but always writes the setting `stated` (a Java name), even if it has its default value.
pub(crate) fn settings_stating<'a, T: KafkaSettings + 'a>(base: T, stated: Option<&'static str>) -> Binding<'a, T> {
    let unchanged = base.clone();
    let library_of = |config: &T| config.client().map_or(Library::Java, |(_, library)| library);
    let read = move |table: &Table<'_>, names: Names| match table
        .get(names[0])
        .and_then(|value| value.settings(T::KEYS, &base))
    {
        Some((settings, given)) => settings.completed(&given),
        None if library_of(&base) == Library::Java => base,
        None => libraries::with_defaults(&base, library_of(&base)),
    };
    Binding::new(read, move |field: &T, written, names| {
        let library = library_of(field);
        if library != Library::Java {
            let mut settings = vec![(CLIENT_KEY, library.name().into())];
            settings.extend(libraries::differences(field, &unchanged));
            let entries = settings.iter().map(|(name, value)| format!("\"{name}\" = {value}"));
            return written.put(names[0], writer::inline(entries));
        }
        // Also write a setting that has its default value, if omitting it would make the reader derive another one.
        let keys: Vec<String> = writer::changed(field, &unchanged).keys().cloned().collect();
        let mut changed = writer::changed(field, &field.clone().completed(&keys));
        changed.extend(writer::changed(field, &unchanged));
        if let Some(key) = stated {
            changed.extend(libraries::to_native(field, key).map(|(name, value)| (name.to_owned(), value)));
        }
        written.put(names[0], writer::settings(&changed));
    })
}

/// Reads a key's value, or its default. Returns `None` if there is neither, and records a problem if the key is
/// required.
fn given_or_default<T>(table: &Table<'_>, name: &str, read: impl Fn(&Value<'_>) -> Option<T>) -> Option<T> {
    let Key { default, .. } = table.key(name);
    match default {
        keys::Default::Required => read(&table.required(name)?),
        keys::Default::Value(_) => Some(table.or_default(name, |value| read(&value))),
        keys::Default::Words(_) => read(&table.get(name)?),
    }
}

/// A type that can be read from and written to a single key.
pub trait Field: Default {
    /// Returns `None` if the value is invalid, after recording a problem.
    fn read(value: &Value<'_>) -> Option<Self>;

    /// Formats the value as TOML for a key of type `takes`. `None` omits the key.
    fn write(&self, takes: Type) -> Option<String>;
}

impl<T: Field> Field for Option<T> {
    fn read(value: &Value<'_>) -> Option<Self> {
        T::read(value).map(Some)
    }

    fn write(&self, takes: Type) -> Option<String> {
        self.as_ref()?.write(takes)
    }
}

impl Field for String {
    fn read(value: &Value<'_>) -> Option<Self> {
        value.text().map(str::to_owned)
    }

    fn write(&self, _: Type) -> Option<String> {
        Some(writer::text(self))
    }
}

/// One of the strings that the key's [`Type::Word`] allows.
impl Field for &'static str {
    fn read(value: &Value<'_>) -> Option<Self> {
        value.word()
    }

    fn write(&self, _: Type) -> Option<String> {
        Some(writer::text(self))
    }
}

impl Field for bool {
    fn read(value: &Value<'_>) -> Option<Self> {
        value.boolean()
    }

    fn write(&self, _: Type) -> Option<String> {
        Some(self.to_string())
    }
}

impl Field for Duration {
    fn read(value: &Value<'_>) -> Option<Self> {
        value.duration()
    }

    fn write(&self, _: Type) -> Option<String> {
        Some(writer::duration(*self))
    }
}

impl Field for f64 {
    fn read(value: &Value<'_>) -> Option<Self> {
        match value.takes() {
            Type::Nanoseconds => value.nanoseconds(),
            _ => value.number(),
        }
    }

    fn write(&self, takes: Type) -> Option<String> {
        Some(match takes {
            Type::Nanoseconds => writer::text(&format!("{self}ns")),
            _ => writer::float(*self),
        })
    }
}

macro_rules! whole {
    ($($type:ty),+) => {$(
        impl Field for $type {
            fn read(value: &Value<'_>) -> Option<Self> {
                match value.takes() {
                    Type::Bytes(..) | Type::Bandwidth => value.bytes()?.try_into().ok(),
                    _ => value.count(),
                }
            }

            fn write(&self, takes: Type) -> Option<String> {
                Some(match takes {
                    Type::Bandwidth => writer::text(&format!("{self}B/s")),
                    _ => self.to_string(),
                })
            }
        }
    )+};
}
whole!(u16, u32, u64);

#[cfg(test)]
mod tests {
    use toml::de::DeTable;

    use super::*;
    use crate::toml_file::reader::Notes;

    section! {
        /// For these tests.
        pub struct Pump(most: u32) is PUMP { name: "", meaning: "a pump", rules: &[] }

        name: String,
            key("name", String, Required, "its name");
        stages: u32,
            key("stages", Whole(1, 9), Value("2"), "how many stages");
        valves: u32 => plain().or(most.min(stages * 2)),
            key("valves", Whole(0, 99), Words("two a stage"), "how many valves");
        flow: Option<u64>,
            key("flow", Bandwidth, Words("none"), "how much passes");
    }

    /// Reads `text` and writes it back, or returns the error messages.
    fn round_trip(text: &str) -> String {
        let (notes, document) = (Notes::default(), DeTable::parse(text).expect("it is TOML"));
        let pump = Pump::read(&Table::top(&notes, document.get_ref(), &PUMP), 5);
        let problems: Vec<String> = notes.finish().0.into_iter().map(|problem| problem.message).collect();
        match problems.is_empty() {
            true => pump.write(5).inline(),
            false => problems.join("; "),
        }
    }

    #[test]
    fn concise_text_has_a_default_only_with_a_comment() {
        let pump = Pump {
            name: "a".to_owned(),
            ..Pump::blank(5)
        };
        let mut written = pump.write(5);
        assert_eq!(written.concise(), "name = \"a\"\nvalves = 4\n");
        written.omit("valves");
        written.annotate("stages", "assumed");
        assert_eq!(written.concise(), "name = \"a\"\nstages = 2 # assumed\n");
        written.annotate("stages", "two\nlines");
        assert_eq!(written.concise().lines().count(), 2);
    }

    #[test]
    fn one_declaration_gives_keys_reader_and_writer() {
        let names: Vec<&str> = PUMP.keys.iter().map(|key| key.name).collect();
        assert_eq!(names, ["name", "stages", "valves", "flow"]);
        for (text, expected) in [
            ("name = 'a'", r#"{ name = "a", stages = 2, valves = 4 }"#),
            ("name = 'a'\nstages = 3", r#"{ name = "a", stages = 3, valves = 5 }"#),
            (
                "name = 'a'\nvalves = 0\nflow = '1kB/s'",
                r#"{ name = "a", stages = 2, valves = 0, flow = "1000B/s" }"#,
            ),
            ("stages = 10", "`name` is missing; `stages` cannot be 10"),
        ] {
            assert_eq!(round_trip(text), expected, "{text}");
        }
    }
}
