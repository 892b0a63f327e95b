//! Decides which library a client runs, from its file, its `CLIENT-ID` and `--client`.

use broker_core::config::Library;
use sim_scenario::toml_file::interpret::{Meaning, interpret};
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::definitions::KAFKA;
use sim_scenario::toml_file::libraries::{self, CLIENT_KEY, names};

use crate::message::Message;
use crate::properties::Property;
use crate::source::Settings;

/// The library of a producer or a consumer.
#[derive(Debug, Default)]
pub(crate) struct Choice {
    /// `None` if nothing identifies the library, in which case the Java client is assumed.
    pub known: Option<Library>,
    /// Warnings about conflicting evidence that was overruled.
    pub warnings: Vec<Message>,
}

/// Chooses the library. In order of precedence: the one that the file states, the running cluster's client ids,
/// `--client`, and the names of the file's settings.
pub(crate) fn choose(settings: &Settings, flag: Option<Library>) -> Result<Choice, Message> {
    let named = settings.text(CLIENT_KEY).and_then(Library::named).or(settings.client);
    let suggested = suggested(settings);
    let shown = settings
        .shown_client
        .map(|shown| flag.filter(|flag| refines(*flag, shown)).unwrap_or(shown));
    let Some(chosen) = named.or(shown).or(flag).or(suggested) else {
        return ambiguity(settings).map_or(Ok(Choice::default()), Err);
    };
    let name = &settings.name;
    let source = match (named, shown) {
        (Some(_), _) => "its file",
        (None, Some(_)) => "its CLIENT-ID",
        (None, None) => "`--client`",
    };
    let contradicts = |other: &Library| *other != chosen && !refines(chosen, *other);
    let mut warnings = Vec::new();
    let mut warn = |text: String, hint: String| warnings.push(Message::new(&settings.title, text, hint));
    if let Some(flag) = flag.filter(contradicts) {
        warn(
            format!("`--client {flag}` does not apply to {name}, since {source} says `{chosen}`"),
            format!("if that is wrong, change its `\"{CLIENT_KEY}\"` in the scenario"),
        );
    }
    if let Some(shown) = settings.shown_client.filter(contradicts) {
        warn(
            format!("{name} is read as `{chosen}`, as its file says, but its CLIENT-ID says `{shown}`"),
            "check that this file is the one that the group runs with".to_owned(),
        );
    }
    // Some libraries share setting names, so a different suggestion is not always a contradiction.
    let is_ruled_out =
        has_foreign_names(settings, chosen) || of_client_id(settings).is_some() || suggested == Some(Library::Java);
    if let Some(suggested) = suggested
        .filter(contradicts)
        .filter(|_| named.is_none() && is_ruled_out)
    {
        warn(
            format!("{name} is read as `{chosen}`, as {source} says, but its settings suggest `{suggested}`"),
            format!("if they are right, add `{CLIENT_KEY}={suggested}` to the file"),
        );
    }
    Ok(Choice {
        known: Some(chosen),
        warnings,
    })
}

/// The error for settings that fit several libraries. Python's libraries share their setting names, but differ in their
/// defaults.
fn ambiguity(settings: &Settings) -> Option<Message> {
    let fitting = Library::ALL
        .iter()
        .filter(|library| !has_foreign_names(settings, **library));
    let fitting = Vec::from_iter(fitting.copied());
    let first = fitting
        .first()
        .filter(|first| !matches!(first, Library::Java | Library::Librdkafka))?;
    let all = Vec::from_iter(fitting.iter().map(|library| library.name())).join(" or ");
    Some(Message::new(
        &settings.title,
        format!("these could be the settings of {all}, whose defaults differ"),
        format!("say which, with `--client {first}` or a line `{CLIENT_KEY}={first}` in the file"),
    ))
}

/// Whether `library` is a variant of `general` that looks the same from outside.
pub(crate) fn refines(library: Library, general: Library) -> bool {
    general == Library::Java && matches!(library, Library::Java2 | Library::Spring)
}

/// The library suggested by a file's `client.id` or its setting names. The id takes precedence, since only it can tell
/// versions apart.
pub(crate) fn suggested(settings: &Settings) -> Option<Library> {
    let texts = settings
        .properties
        .iter()
        .map(|property| (&*property.name, &*property.value));
    let by_id = of_client_id(settings).filter(|library| !has_foreign_names(settings, *library));
    let is_only_javas = |name: &str| {
        let kinds = [Kind::Producer, Kind::Consumer];
        kinds.iter().any(|kind| KAFKA.get(*kind, name).is_some())
            && kinds.iter().all(|kind| names::owners(*kind, name).is_empty())
    };
    let is_java = settings.properties.iter().any(|property| is_only_javas(&property.name));
    by_id
        .or_else(|| libraries::detect(texts))
        .or(is_java.then_some(Library::Java))
}

/// The last property that sets the Java setting `java_key`, under any library's name for it.
pub(crate) fn stated<'a>(settings: &'a Settings, kind: Kind, java_key: &str) -> Option<&'a Property> {
    let sets_it = |property: &&Property| {
        let is_library_name = |library: &Library| libraries::name_of(kind, *library, java_key) == Some(&*property.name);
        property.name == java_key || Library::ALL.iter().any(is_library_name)
    };
    settings.properties.iter().rfind(sets_it)
}

/// The library's name as a possessive, such as `the Java client's` or `sarama's`.
pub(crate) fn possessive(library: Library) -> String {
    match library {
        Library::Java => "the Java client's".to_owned(),
        _ => format!("{}'s", libraries::title(library)),
    }
}

/// The library that the file's `client.id` suggests. Java-style ids such as `consumer-1` are ignored, since people
/// choose them for any library.
fn of_client_id(settings: &Settings) -> Option<Library> {
    let id = settings
        .kinds
        .iter()
        .find_map(|kind| stated(settings, *kind, "client.id"))?;
    libraries::of_client_id(&id.value).filter(|library| *library != Library::Java)
}

fn has_foreign_names(settings: &Settings, library: Library) -> bool {
    settings.properties.iter().any(|Property { name, value, .. }| {
        let mut kinds = settings.kinds.iter().filter(|kind| kind.has(name)).peekable();
        kinds.peek().is_some()
            && kinds.all(|kind| matches!(interpret(*kind, library, name, value), Meaning::OtherLibrary))
    })
}
