//! Loads Compose files as `docker compose config` does: with their override file, `include`, `extends`, profiles,
//! placeholders and env files.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::Service;
use crate::message::Message;
use crate::placeholders::{Substitutes, Syntax, UNRESOLVED, resolve_noting};
use crate::properties::{self, Property};
use crate::source::{Found, Options, Source, count, folder, stem};
use crate::variables::{self, Variables};
use crate::yaml::{self, Node};

/// How deep `extends` and `include` may nest.
const MAX_DEPTH: usize = 8;
/// The maximum number of references to other files that are followed.
const MAX_OPENED: usize = 256;
/// The names of override files, in the order in which Compose looks for them.
pub const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];
/// The index in `Project::scopes` for the files that the user gave.
const MAIN: usize = 0;

pub type Services = BTreeMap<String, Service>;

/// The base folder for a file's relative paths, and the variables for its placeholders.
struct Scope {
    folder: PathBuf,
    variables: Rc<Variables>,
}

pub struct Project<'a> {
    /// Indexed by [`Node::scope`].
    scopes: Vec<Scope>,
    /// The entries of the top-level `configs`.
    pub configs: BTreeMap<String, Node>,
    pub secrets: BTreeMap<String, Node>,
    pub volumes: BTreeMap<String, Node>,
    /// The top-level `name`.
    name: Option<Node>,
    /// The shell's variables, which override those of files.
    shell: BTreeMap<String, String>,
    /// The shell variables that placeholders have actually used.
    pub from_shell: RefCell<BTreeMap<String, String>>,
    pub substitutes: RefCell<Substitutes>,
    pub(super) syntax: Syntax,
    pub(super) options: Options<'a>,
    opened: usize,
}

impl<'a> Project<'a> {
    pub(crate) fn new(syntax: Syntax, shell: BTreeMap<String, String>, options: Options<'a>) -> Project<'a> {
        Project {
            scopes: Vec::new(),
            configs: BTreeMap::new(),
            secrets: BTreeMap::new(),
            volumes: BTreeMap::new(),
            name: None,
            shell,
            from_shell: RefCell::default(),
            substitutes: RefCell::default(),
            syntax,
            options,
            opened: 0,
        }
    }

    /// Merges `files`, later ones overriding earlier ones, and returns the active services. `given` overrides the first
    /// file's `.env`.
    pub(super) fn load(
        &mut self,
        files: &[(&Source, Node)],
        given: &Variables,
        found: &mut Found,
    ) -> Result<Services, Message> {
        let first = &files[0].0.path;
        let mut variables = Variables::new();
        if let Some(file) = self.options.beside(first, ".env")? {
            variables = self.env_file(&file, given)?;
            found
                .notes
                .push(format!("{}: read for the placeholders of {first}", file.path));
        }
        variables.extend(given.clone());
        if self.lookup("COMPOSE_FILE", &variables).is_some() && files.len() == 1 {
            found.leave_out(first, "`COMPOSE_FILE`", "give each of its files with `--from`");
        }
        self.add_scope(folder(first), variables.into());

        let mut documents = Vec::from_iter(files.iter().map(|(_, document)| document.clone()));
        if let Some(file) = self.override_file(first)? {
            if files.iter().all(|(source, _)| source.path == *first) {
                found.notes.push(format!("{}: merged into {first}", file.path));
                documents.extend(parse(&file, MAIN)?);
            } else if files.iter().all(|(source, _)| stem(&source.path) != stem(&file.path)) {
                let why = "Compose skips it too if it is given several files; to merge it, add it with `--from`";
                found.leave_out(&file.path, "this file", why);
            }
        }
        let mut services = self.merge(&documents, 0, found)?;
        services.retain(|name, service| {
            let is_active = self.is_active(service);
            if !is_active {
                let title = service.title(name);
                found
                    .notes
                    .push(format!("{title}: skipped; `--active-profile` selects its profile"));
            }
            is_active
        });
        Ok(services)
    }

    /// Finds the override file. Compose only looks for one next to a file that has a default name.
    fn override_file(&self, first: &str) -> Result<Option<Source>, Message> {
        if !matches!(stem(first), "compose" | "docker-compose") {
            return Ok(None);
        }
        OVERRIDES
            .iter()
            .find_map(|name| self.options.beside(first, name).transpose())
            .transpose()
    }

    fn add_scope(&mut self, folder: &Path, variables: Rc<Variables>) -> usize {
        let folder = folder.to_owned();
        self.scopes.push(Scope { folder, variables });
        self.scopes.len() - 1
    }

    fn merge(&mut self, documents: &[Node], depth: usize, found: &mut Found) -> Result<Services, Message> {
        let mut services = Services::new();
        for document in documents {
            let entries = |key| document.get(key).map_or(&[][..], Node::entries);
            for entry in document.get("include").map_or(&[][..], Node::items) {
                let included = self.included(entry, depth, found)?;
                for (name, service) in self.merge(&included, depth + 1, found)? {
                    services.entry(name).or_default().0.extend(service.0);
                }
            }
            self.configs.extend(entries("configs").iter().cloned());
            self.secrets.extend(entries("secrets").iter().cloned());
            self.volumes.extend(entries("volumes").iter().cloned());
            if let Some(name) = document.get("name").filter(|_| depth == 0) {
                self.name = Some(name.clone());
            }
            for (name, node) in entries("services") {
                if node.replaces {
                    services.remove(name);
                }
                if !node.is_null() {
                    let layers = self.layers(document, node, 0)?;
                    services.entry(name.clone()).or_default().0.extend(layers);
                }
            }
        }
        Ok(services)
    }

    /// Loads the documents of an `include` entry. They get their own base folder and their own defaults for
    /// placeholders.
    fn included(&mut self, entry: &Node, depth: usize, found: &mut Found) -> Result<Vec<Node>, Message> {
        if depth == MAX_DEPTH {
            let text = format!("`include` leads through more than {MAX_DEPTH} files");
            return Err(Message::new(
                entry.location(),
                text,
                "check whether a file includes itself",
            ));
        }
        let files = self.open_all(entry.get("path").unwrap_or(entry), found)?;
        let Some(first) = files.first() else {
            return Ok(Vec::new());
        };
        let directory = entry.get("project_directory").and_then(|node| self.path(node));
        let directory = directory.unwrap_or_else(|| folder(&first.path).to_owned());
        let env_files = match entry.get("env_file") {
            Some(names) => self.open_all(names, found)?,
            None => Vec::from_iter(self.options.open(&directory.join(".env"))?),
        };
        let outer = &self.scopes[entry.scope].variables;
        let mut variables = Variables::clone(outer);
        for file in env_files {
            variables.extend(self.env_file(&file, &variables)?);
            variables.extend(Variables::clone(outer));
        }
        let scope = self.add_scope(&directory, variables.into());
        let documents: Result<Vec<_>, _> = files.iter().map(|file| parse(file, scope)).collect();
        Ok(documents?.concat())
    }

    /// The definitions that `service` extends, base first, followed by `service` itself.
    fn layers(&mut self, file: &Node, service: &Node, depth: usize) -> Result<Vec<Node>, Message> {
        let Some(extends) = service.get("extends") else {
            return Ok(vec![service.clone()]);
        };
        let broken = || {
            let text = format!("`extends` names no service, or leads through more than {MAX_DEPTH}");
            Message::new(extends.location(), text, "check its `file` and `service`")
        };
        let file = match extends.get("file") {
            None => file.clone(),
            Some(name) => {
                let source = self.open(name)?.ok_or_else(broken)?;
                let scope = self.add_scope(folder(&source.path), Rc::clone(&self.scopes[name.scope].variables));
                parse(&source, scope)?.pop().ok_or_else(broken)?
            }
        };
        let name = self.text(extends.get("service").unwrap_or(extends));
        let mut services = file.get("services").into_iter().flat_map(Node::entries);
        let (_, base) = services
            .find(|(other, _)| Some(other) == name.as_ref() && depth < MAX_DEPTH)
            .ok_or_else(broken)?;
        let mut layers = self.layers(&file, base, depth + 1)?;
        layers.push(service.clone());
        Ok(layers)
    }

    fn is_active(&self, service: &Service) -> bool {
        let profiles = self.texts(service, "profiles");
        let mut active = BTreeSet::from_iter(self.options.profiles.iter().map(String::as_str));
        if active.is_empty() {
            let listed = self.lookup("COMPOSE_PROFILES", &self.scopes[MAIN].variables);
            active.extend(listed.unwrap_or_default().split(',').map(str::trim));
        }
        profiles.is_empty() || active.contains("*") || profiles.iter().any(|name| active.contains(name.as_str()))
    }

    /// The project name, which prefixes the names of the images that Compose builds.
    pub fn name(&self) -> String {
        let Scope { folder, variables } = &self.scopes[MAIN];
        let of_folder = || {
            let folder = match folder.file_name() {
                Some(_) => folder.clone(),
                None => folder.join(".").canonicalize().ok()?,
            };
            Some(folder.file_name()?.to_string_lossy().into_owned())
        };
        let given = self
            .lookup("COMPOSE_PROJECT_NAME", variables)
            .filter(|name| !name.is_empty());
        let stated = given.map(str::to_owned).or_else(|| self.text(self.name.as_ref()?));
        let mut name = stated.or_else(of_folder).unwrap_or_default().to_lowercase();
        name.retain(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
        name.trim_start_matches(['-', '_']).to_owned()
    }

    pub fn replicas(&self, service: &Service) -> Result<u32, Message> {
        match service.get("deploy.replicas").or(service.get("scale")) {
            Some(node) => count(&node.location(), "replicas", &self.text(node).unwrap_or_default()),
            None => Ok(1),
        }
    }

    fn lookup<'v>(&'v self, name: &str, variables: &'v Variables) -> Option<&'v str> {
        let Some(value) = self.shell.get(name) else {
            return Some(&variables.get(name)?.value);
        };
        self.from_shell.borrow_mut().insert(name.to_owned(), value.clone());
        Some(value)
    }

    /// Replaces the placeholders of a text that is part of `node`.
    pub fn interpolate(&self, node: &Node, text: &str) -> String {
        let lookup = |name: &str| self.lookup(name, &self.scopes[node.scope].variables);
        resolve_noting(self.syntax, text, &lookup, &mut self.substitutes.borrow_mut())
    }

    /// A scalar with its placeholders replaced.
    pub fn text(&self, node: &Node) -> Option<String> {
        Some(self.interpolate(node, node.text()?))
    }

    /// The scalar items of the service's list `key`, merged across its definitions.
    pub fn texts(&self, service: &Service, key: &str) -> Vec<String> {
        service
            .items(key)
            .into_iter()
            .filter_map(|node| self.text(node))
            .collect()
    }

    /// A service's image without its tag. The tag and the registry are often placeholders without a value.
    pub(super) fn repository(&self, service: &Service) -> Option<String> {
        let node = service.get("image")?;
        let image = node.text()?;
        let untagged = image.split(":$").next().unwrap_or_default();
        let after_registry = untagged.split_once('}').map_or("", |(_, rest)| rest);
        let candidates = [image, untagged, after_registry].map(|text| self.interpolate(node, text));
        let is_usable = |text: &String| text != UNRESOLVED && !text.is_empty() && !text.starts_with([':', '@']);
        let image = candidates
            .into_iter()
            .find(is_usable)
            .unwrap_or_else(|| UNRESOLVED.to_owned());
        Some(split_image(&image).0.to_owned())
    }

    /// The file or folder that a scalar names.
    pub fn path(&self, node: &Node) -> Option<PathBuf> {
        self.locate(node, node.text()?)
    }

    /// Resolves the path `name`, which occurs in `node`. `None` if it is empty or has an unresolved placeholder.
    ///
    /// Paths are relative to the first file. The user may also give the files of several projects, so a path that does
    /// not exist there is tried relative to the file that contains it.
    pub fn locate(&self, node: &Node, name: &str) -> Option<PathBuf> {
        let name = self.interpolate(node, &name.replace("${PWD}", ".").replace("$PWD", "."));
        if name.is_empty() || name == UNRESOLVED {
            return None;
        }
        let relative = name.strip_prefix("./").filter(|rest| !rest.is_empty()).unwrap_or(&name);
        let path = self.scopes[node.scope].folder.join(relative);
        let beside = folder(node.path()).join(relative);
        let is_missing =
            |path: &Path| (self.options.read)(path).is_err_and(|error| error.kind() == ErrorKind::NotFound);
        let is_beside = node.scope == MAIN && path != beside && is_missing(&path) && !is_missing(&beside);
        Some(if is_beside { beside } else { path })
    }

    fn open(&mut self, name: &Node) -> Result<Option<Source>, Message> {
        self.opened += 1;
        if self.opened > MAX_OPENED {
            let text = format!("the services name more than {MAX_OPENED} files");
            return Err(Message::new(
                name.location(),
                text,
                "give the output of `docker compose config`",
            ));
        }
        self.path(name).map_or(Ok(None), |path| self.options.open(&path))
    }

    fn open_all(&mut self, names: &Node, found: &mut Found) -> Result<Vec<Source>, Message> {
        let mut files = Vec::new();
        for name in names.items() {
            match self.open(name)? {
                Some(file) => files.push(file),
                None => found.leave_out(
                    &name.location(),
                    "this part of `include`, which is not a file on this machine",
                    "correct the path, or give the output of `docker compose config`",
                ),
            }
        }
        Ok(files)
    }

    fn env_file(&self, file: &Source, outer: &Variables) -> Result<Variables, Message> {
        variables::parse_with(file, &|text, earlier| {
            let lookup = |name: &str| self.lookup(name, outer).or_else(|| self.lookup(name, earlier));
            resolve_noting(self.syntax, text, &lookup, &mut self.substitutes.borrow_mut())
        })
    }

    pub(super) fn environment(&mut self, service: &Service, found: &mut Found) -> Result<Variables, Message> {
        let inline = self.inline_variables(service);
        let mut all = Variables::new();
        for entry in service.items("env_file") {
            match self.open(entry.get("path").unwrap_or(entry))? {
                Some(file) if entry.text_at("format") == Some("raw") => all.extend(variables::parse_raw(&file)?),
                Some(file) => {
                    let mut outer = all.clone();
                    outer.extend(
                        inline
                            .iter()
                            .filter_map(|(name, set)| Some((name.clone(), set.clone()?))),
                    );
                    outer.extend(Variables::clone(&self.scopes[entry.scope].variables));
                    all.extend(self.env_file(&file, &outer)?);
                }
                None if entry.text_at("required") == Some("false") => {}
                None => found.leave_out(&entry.location(), "this `env_file`", "it does not exist"),
            }
        }
        for (name, variable) in inline {
            match variable {
                Some(variable) => all.insert(name, variable),
                None => all.remove(&name),
            };
        }
        Ok(all)
    }

    /// The entries of `environment`. `None` unsets a variable.
    fn inline_variables(&self, service: &Service) -> BTreeMap<String, Option<Property>> {
        let mut variables = BTreeMap::new();
        for environment in service.all("environment") {
            let listed = environment.items().iter().filter_map(|node| {
                let mut parts = node.text()?.splitn(2, '=');
                Some((
                    node,
                    self.interpolate(node, parts.next()?),
                    parts.next().map(str::to_owned),
                ))
            });
            let mapped = environment
                .entries()
                .iter()
                .map(|(name, node)| (node, name.clone(), node.canonical_text()));
            for (node, name, value) in listed.chain(mapped) {
                let value = match value {
                    Some(value) => Some(self.interpolate(node, &value)),
                    None if node.replaces => {
                        variables.remove(&name);
                        continue;
                    }
                    // A name without a value passes the outer variable through.
                    None => Some(self.interpolate(node, &format!("${{{name}}}"))).filter(|value| {
                        !value.is_empty() || self.lookup(&name, &self.scopes[node.scope].variables).is_some()
                    }),
                };
                let variable = value.map(|value| Property {
                    value,
                    ..node.property(&name)
                });
                variables.insert(name, variable);
            }
        }
        variables
    }
}

fn parse(file: &Source, scope: usize) -> Result<Vec<Node>, Message> {
    yaml::parse_in_scope(&file.path, &properties::text(&file.path, &file.bytes)?, scope)
}

/// The repository of an image, and its tag, which may be empty.
pub fn split_image(image: &str) -> (&str, &str) {
    let image = image.split('@').next().unwrap_or_default();
    image
        .rsplit_once(':')
        .filter(|(_, tag)| !tag.contains('/'))
        .unwrap_or((image, ""))
}
