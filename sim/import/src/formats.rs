//! Passes each source to the reader for its format. Sources of the same format are read together, since they complement
//! each other.

use std::cell::RefCell;
use std::mem::take;
use std::path::Path;

use sim_scenario::toml_file::kafka_keys::Kind;

use super::compose::Application;
use super::message::Message;
use super::properties::Property;
use super::source::{ConfiguredBy, Found, Home, Options, Settings, Source, stem};
use super::variables::Variables;
use super::yaml::Node;
use super::{
    compose, describe, folders, keda, logged, owner, properties, spring, strimzi, syntax, terraform, unread, variables,
    zookeeper,
};

/// The maximum number of nodes, topics and clients in an import.
const MAX_SETTINGS: usize = 1_000;
/// The maximum size of a settings file.
const MAX_BYTES: usize = 1 << 20;

#[derive(Default)]
struct Sorted<'a> {
    compose: Vec<(&'a Source, Node)>,
    strimzi: Vec<(&'a Source, Node)>,
    /// All resources from files that contain a KEDA resource, a Strimzi resource or a workload.
    kubernetes: Vec<Node>,
    /// The files that contain only workloads and related resources. Each must be referred to by a `ScaledObject`.
    workloads: Vec<(&'a Source, Vec<Node>)>,
    outputs: Vec<(&'a Source, String)>,
    spring: Vec<&'a Source>,
    variables: Vec<(&'a Source, Variables)>,
    found: Found,
}

pub fn read(sources: &[Source], options: Options<'_>) -> Result<Found, Vec<Message>> {
    let selection = folders::select(sources).map_err(|error| vec![error])?;
    let opened = RefCell::new(Vec::new());
    let read = &|path: &Path| {
        opened.borrow_mut().push(path.to_owned());
        (options.read)(path)
    };
    let mut sorted = Sorted::default();
    let errors = Vec::from_iter(selection.read.iter().filter_map(|source| sorted.add(source).err()));
    if !errors.is_empty() {
        return Err(errors);
    }
    let mut found = sorted.read(Options { read, ..options }).map_err(|error| vec![error])?;
    selection.name_unread(&opened.take(), &mut found);
    Ok(found)
}

/// Reads the settings as written in the files, without translating any.
pub fn read_editable(sources: &[Source], options: Options<'_>) -> Result<Vec<Settings>, Message> {
    let mut sorted = Sorted::default();
    for source in sources {
        sorted.add(source)?;
    }
    Ok(sorted.read_files(options)?.settings)
}

/// YAML documents, each with its file.
type Documents<'a> = Vec<(&'a Source, Node)>;

/// The documents of the Compose files in `sources`, and the variables of the `.env` files.
pub fn compose_files(sources: &[Source]) -> Result<(Documents<'_>, Variables), Message> {
    let refusal = |source: &Source| {
        Message::new(
            &source.path,
            "with `--exec`, `--from` takes Compose files and their `.env` files",
            "import other settings without `--exec`",
        )
    };
    let mut sorted = Sorted::default();
    for source in folders::select(sources)?.read {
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
            return plain(source, logged::parse(path, &text)?, None, &mut self.found);
        }
        self.found.editable.push(source.argument());
        check_not_failed(source, &text)?;
        if bytes.len() > MAX_BYTES {
            let hint = "only the `--describe` output of Kafka's tools may be larger";
            return Err(Message::new(path, "the file is larger than 1 MiB", hint));
        }
        if let Some(format) = syntax::foreign(path, &text) {
            let mut refusal = syntax::refusal(path, format);
            refusal.hint = terraform::advice(source).unwrap_or(refusal.hint);
            return Err(refusal);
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
        plain(source, properties, Some(Home::File(path.clone())), &mut self.found)
    }

    fn add_yaml(&mut self, source: &'a Source, documents: &[Node]) -> Result<(), Message> {
        let resources = syntax::resources(documents);
        let flattened = Vec::from_iter(documents.iter().flat_map(Node::flattened));
        let is_flat = documents.len() == 1
            && documents[0]
                .entries()
                .iter()
                .all(|(_, value)| value.entries().is_empty());
        let is_read = resources
            .iter()
            .any(|it| strimzi::is_resource(it) || keda::is_resource(it));
        if is_read || resources.iter().any(keda::may_be_related) {
            self.workloads.extend((!is_read).then(|| (source, resources.clone())));
            self.kubernetes.extend(resources.iter().cloned());
            let others = resources.into_iter().filter(|it| !keda::is_resource(it));
            self.strimzi.extend(others.map(|it| (source, it)));
        } else if is_spring(source, &flattened) {
            self.spring.push(source);
        } else if documents
            .iter()
            .any(|it| it.get("services").or(it.get("include")).is_some() || is_compose_base(it))
        {
            self.compose.extend(documents.iter().map(|it| (source, it.clone())));
        } else if documents.is_empty() || is_flat && flattened.iter().any(is_setting) {
            plain(
                source,
                flattened,
                Some(Home::File(source.path.clone())),
                &mut self.found,
            )?;
        } else {
            return Err(syntax::refusal(&source.path, &syntax::foreign_yaml(&resources)));
        }
        Ok(())
    }

    fn read(mut self, options: Options<'_>) -> Result<Found, Message> {
        let outputs = take(&mut self.outputs);
        let resources = take(&mut self.kubernetes);
        let objects = Vec::from_iter(resources.iter().filter(|it| keda::is_resource(it)));
        let is_scaled = |resource: &Node| objects.iter().any(|object| keda::is_related(object, resource));
        if let Some((source, unread)) = self.workloads.iter().find(|(_, all)| !all.iter().any(is_scaled)) {
            let mut refusal = syntax::refusal(&source.path, &syntax::foreign_yaml(unread));
            refusal.hint = format!(
                "a workload is read only with the ScaledObject that scales it; {}",
                refusal.hint
            );
            return Err(refusal);
        }
        // Drop the resources that KEDA's reader uses, since the Strimzi reader reports every other resource as skipped
        // or left out.
        self.strimzi
            .retain(|(_, it)| strimzi::is_resource(it) || !is_scaled(it) || unread::is_in_resource(it));
        let mut found = self.read_files(options)?;
        found.shows_brokers = found.settings.iter().any(|node| {
            node.kinds == [Kind::Broker] && node.home.is_some() && node.configured_by != ConfiguredBy::Unknown
        });
        describe::read(&outputs, &mut found)?;
        keda::read(&resources, &mut found)?;
        zookeeper::translate(&mut found);
        if let Some(excess) = found.settings.get(MAX_SETTINGS) {
            let text = format!("there are more than {MAX_SETTINGS} nodes, topics and clients");
            return Err(Message::new(&excess.title, text, "give those of one service"));
        }
        Ok(found)
    }

    /// Reads all sources except the output of Kafka's tools.
    fn read_files(mut self, options: Options<'_>) -> Result<Found, Message> {
        for (_, variables) in &mut self.variables {
            *variables = variables::trimmed(take(variables));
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
                plain(source, settings, Some(Home::Variables(source.path.clone())), &mut found)?;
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
                    context: None,
                    arguments: Vec::new(),
                    home: None,
                    is_program: false,
                });
            }
        }
        spring::read(&self.spring, applications, &given, options, &mut found)?;
        strimzi::read(&self.strimzi, &mut found)?;
        Ok(found)
    }
}

/// Rejects what a failed command leaves instead of its output: an empty file or an error message.
fn check_not_failed(source: &Source, text: &str) -> Result<(), Message> {
    let path = source.path.as_str();
    // These files are written by hand, and an empty one means the defaults.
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
    // A script embedded in YAML may contain text that looks like an error message.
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

/// Whether this is a Compose file that only defines things for other files to share, such as networks and volumes.
fn is_compose_base(document: &Node) -> bool {
    let is_shared = |key: &str| matches!(key, "networks" | "volumes" | "configs" | "secrets");
    let keys = || document.entries().iter().map(|(key, _)| key.as_str());
    keys().any(is_shared)
        && keys().all(|key| is_shared(key) || matches!(key, "version" | "name") || key.starts_with("x-"))
}

fn is_setting(property: &Property) -> bool {
    Kind::ALL.iter().any(|kind| kind.has(&property.name))
}

/// Whether a properties file is Spring's. A plain client's file may also configure Spring's serializers, and a Spring
/// profile's file may have only values for placeholders.
fn is_spring(source: &Source, properties: &[Property]) -> bool {
    let is_likely =
        stem(&source.path).starts_with("application-") || properties.iter().any(|it| spring::is_spring(&it.name));
    properties.iter().any(|it| it.name.starts_with("spring.kafka.")) || is_likely && !properties.iter().any(is_setting)
}

/// Adds a plain file, whose settings all belong to one node, topic or client.
fn plain(source: &Source, properties: Vec<Property>, home: Option<Home>, found: &mut Found) -> Result<(), Message> {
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
        home,
        ..Settings::default()
    });
    Ok(())
}
