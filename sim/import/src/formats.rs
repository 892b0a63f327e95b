//! Hands each source to the reader of its format. Those of one format are read together, since they complete each other.

use sim_scenario::toml_file::kafka_keys::Kind;

use super::compose::Application;
use super::message::Message;
use super::properties::Property;
use super::source::{Found, Options, Settings, Source, stem};
use super::variables::Variables;
use super::yaml::Node;
use super::{compose, describe, folders, logged, owner, properties, spring, strimzi, syntax, variables, zookeeper};

/// The most nodes, topics and clients of an import.
const MAX_SETTINGS: usize = 1_000;
/// The largest file of settings.
const MAX_BYTES: usize = 1 << 20;

#[derive(Default)]
struct Sorted<'a> {
    compose: Vec<(&'a Source, Node)>,
    strimzi: Vec<(&'a Source, Node)>,
    outputs: Vec<(&'a Source, String)>,
    spring: Vec<&'a Source>,
    variables: Vec<(&'a Source, Variables)>,
    found: Found,
}

pub fn read(sources: &[Source], options: Options<'_>) -> Result<Found, Vec<Message>> {
    let mut sorted = Sorted::default();
    let sources = folders::select(sources, &mut sorted.found).map_err(|error| vec![error])?;
    let errors = Vec::from_iter(sources.into_iter().filter_map(|source| sorted.add(source).err()));
    if !errors.is_empty() {
        return Err(errors);
    }
    sorted.read(options).map_err(|error| vec![error])
}

/// YAML documents, each with its file.
type Documents<'a> = Vec<(&'a Source, Node)>;

/// The documents of Compose files, and the variables of the `.env` files among them.
pub fn compose_files(sources: &[Source]) -> Result<(Documents<'_>, Variables), Message> {
    let refusal = |source: &Source| {
        Message::new(
            &source.path,
            "with `--exec`, `--from` takes Compose files and their `.env` files",
            "import other settings without `--exec`",
        )
    };
    let mut sorted = Sorted::default();
    for source in folders::select(sources, &mut sorted.found)? {
        let before = sorted.compose.len() + sorted.variables.len();
        sorted.add(source)?;
        if sorted.compose.len() + sorted.variables.len() == before && !source.is_from_folder {
            return Err(refusal(source));
        }
    }
    if let Some(source) = sources.first().filter(|_| sorted.compose.is_empty()) {
        return Err(refusal(source));
    }
    Ok((
        sorted.compose,
        sorted
            .variables
            .into_iter()
            .flat_map(|(_, variables)| variables)
            .collect(),
    ))
}

impl<'a> Sorted<'a> {
    fn add(&mut self, source: &'a Source) -> Result<(), Message> {
        let Source { path, bytes, .. } = source;
        let text = properties::text(path, bytes)?;
        if let Some(output) = describe::output(&text) {
            self.outputs.push((source, output));
            return Ok(());
        }
        if logged::count(&text) > 0 {
            return plain(source, logged::parse(path, &text)?, &mut self.found);
        }
        check_not_failed(source, &text)?;
        if bytes.len() > MAX_BYTES {
            let hint = "only the `--describe` output of Kafka's tools may be larger";
            return Err(Message::new(path, "the file is larger than 1 MiB", hint));
        }
        if let Some(format) = syntax::foreign(path, &text) {
            return Err(syntax::refusal(path, format));
        }
        if syntax::is_yaml(path, &text) {
            return self.add_yaml(source, &syntax::yaml_documents(path, &text)?);
        }
        if syntax::is_variables(path, &text) {
            self.variables.push((source, variables::parse(source)?));
            return Ok(());
        }
        let properties = properties::parse(path, bytes)?;
        if properties
            .iter()
            .any(|it| it.name.starts_with("mp.messaging.") || it.name.starts_with("quarkus."))
        {
            return Err(syntax::refusal(path, "the configuration of Quarkus"));
        }
        if is_spring(source, &properties) {
            self.spring.push(source);
            return Ok(());
        }
        self.found
            .misread
            .extend(properties::encoding_warning(path, bytes, &properties));
        plain(source, properties, &mut self.found)
    }

    fn add_yaml(&mut self, source: &'a Source, documents: &[Node]) -> Result<(), Message> {
        // `kubectl get` prints a list.
        let resources = documents
            .iter()
            .flat_map(|it| it.get("items").map_or(core::slice::from_ref(it), Node::items));
        let resources = Vec::from_iter(resources.cloned());
        let flattened = Vec::from_iter(documents.iter().flat_map(Node::flattened));
        let is_flat = documents.len() == 1
            && documents[0]
                .entries()
                .iter()
                .all(|(_, value)| value.entries().is_empty());
        if resources.iter().any(strimzi::is_resource) {
            self.strimzi.extend(resources.into_iter().map(|it| (source, it)));
        } else if is_spring(source, &flattened) {
            self.spring.push(source);
        } else if documents
            .iter()
            .any(|it| it.get("services").or(it.get("include")).is_some())
        {
            self.compose.extend(documents.iter().map(|it| (source, it.clone())));
        } else if documents.is_empty() || is_flat && flattened.iter().any(is_setting) {
            plain(source, flattened, &mut self.found)?;
        } else {
            return Err(syntax::refusal(&source.path, &syntax::foreign_yaml(&resources)));
        }
        Ok(())
    }

    fn read(mut self, options: Options<'_>) -> Result<Found, Message> {
        for (_, variables) in &mut self.variables {
            *variables = variables::trimmed(std::mem::take(variables));
        }
        let mut found = self.found;
        let given = Variables::from_iter(self.variables.iter().flat_map(|(_, variables)| variables.clone()));
        let mut applications = compose::read(&self.compose, &given, options, &mut found)?;
        let is_alone = self.compose.is_empty() && self.spring.is_empty();
        for (source, variables) in self.variables {
            let settings = Vec::from_iter(variables.values().filter_map(variables::setting));
            let is_spring = variables.keys().any(|name| spring::is_spring(name));
            let is_node = self.compose.is_empty() && variables::starts_node(&settings);
            if is_node || !is_spring && (is_alone || source.kind.is_some()) {
                plain(source, settings, &mut found)?;
            } else if !is_alone {
                found
                    .notes
                    .push(format!("{}: read as the variables of the other files", source.path));
            }
            if is_alone {
                applications.push(Application {
                    title: source.path.clone(),
                    name: stem(&source.path).to_owned(),
                    variables,
                });
            }
        }
        spring::read(&self.spring, applications, &given, options, &mut found)?;
        strimzi::read(&self.strimzi, &mut found)?;
        describe::read(&self.outputs, &mut found)?;
        zookeeper::translate(&mut found);
        if let Some(excess) = found.settings.get(MAX_SETTINGS) {
            let text = format!("there are more than {MAX_SETTINGS} nodes, topics and clients");
            return Err(Message::new(&excess.title, text, "give those of one service"));
        }
        Ok(found)
    }
}

/// Refuses what a failed command leaves in place of its output: nothing, or an error message.
fn check_not_failed(source: &Source, text: &str) -> Result<(), Message> {
    let path = source.path.as_str();
    // People write these, and an empty one stands for the defaults.
    let is_written = source.kind.is_some()
        || syntax::extension(path) == "properties"
        || syntax::is_variables(path, text)
        || stem(path).starts_with("application");
    if is_written {
        return Ok(());
    }
    if syntax::is_blank(text) {
        let hint = "the command that wrote it may have failed, so run it again; if there was nothing to describe, \
                    leave the file out";
        return Err(Message::new(path, "the file is empty", hint));
    }
    // A script in YAML may print anything.
    let has_structure = text.lines().any(|line| {
        ["services:", "kind:", "spring:"]
            .iter()
            .any(|key| line.starts_with(key))
    });
    match describe::failure(path, text) {
        Some(error) if !has_structure => Err(error),
        _ => Ok(()),
    }
}

fn is_setting(property: &Property) -> bool {
    Kind::ALL.iter().any(|kind| kind.has(&property.name))
}

/// A client's own file may configure Spring's serializers, and a profile's file may have only values for placeholders.
fn is_spring(source: &Source, properties: &[Property]) -> bool {
    let is_likely =
        stem(&source.path).starts_with("application-") || properties.iter().any(|it| spring::is_spring(&it.name));
    properties.iter().any(|it| it.name.starts_with("spring.kafka.")) || is_likely && !properties.iter().any(is_setting)
}

/// Takes a file whose settings have one owner.
fn plain(source: &Source, properties: Vec<Property>, found: &mut Found) -> Result<(), Message> {
    let (title, name) = (source.path.clone(), stem(&source.path).to_owned());
    let kinds = match source.kind {
        Some(kind) => vec![kind],
        None => owner::kinds(&title, &name, &properties)?,
    };
    found.settings.push(Settings {
        title,
        name,
        kinds,
        properties,
        ..Settings::default()
    });
    Ok(())
}
