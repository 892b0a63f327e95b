//! The settings that a Compose service starts its Kafka node with.
//!
//! The settings come in three layers, later ones overriding earlier ones: a mounted file or the image's defaults, the
//! variables that the image reads, and `--override` in the command.

mod command;
mod image;
mod volumes;

use std::path::Path;

use sim_scenario::toml_file::kafka_keys::Kind;

use crate::compose::{Member, Mount, Project, Service};
use crate::message::Message;
use crate::properties::{self, Property};
use crate::security::jaas;
use crate::source::{ConfiguredBy, Found, Home, Settings, Source};
use crate::variables::{self, Variables};
use command::Command;
use image::{Image, SAMPLE};

const GIVE_FILE: &str = "if the broker uses these settings, give them with `--from`, as a properties file";

/// The first layer of a node's settings.
enum Base {
    Mounted(Source),
    Defaults(Vec<(&'static str, &'static str)>),
    Unknown,
}

pub struct Container<'a> {
    title: &'a str,
    service: &'a Service,
    image: Image,
    command: Command,
    mounts: Vec<Mount<'a>>,
    variables: &'a Variables,
    project: &'a Project<'a>,
}

impl<'a> Container<'a> {
    pub fn new(member: &'a Member, variables: &'a Variables, project: &'a Project<'a>) -> Container<'a> {
        let command = Command::of(member);
        let image = match Image::of(&member.repository, variables) {
            Image::Unknown => Image::Unknown,
            _ if command.config_file.is_some() => Image::Plain,
            image => image,
        };
        Container {
            title: &member.title,
            service: &member.service,
            image,
            command,
            mounts: Mount::all(&member.service, project),
            variables,
            project,
        }
    }

    pub fn settings(&self, found: &mut Found) -> Result<Settings, Message> {
        if self.command.edits_file {
            found.leave_out(self.title, "the settings that its command writes to a file", GIVE_FILE);
        }
        let base = self.base(found);
        // Bitnami's script ignores the variables once it finds a mounted file.
        let image = match (self.image, &base) {
            (Image::Bitnami, Base::Mounted(_)) => Image::Plain,
            (image, _) => image,
        };
        let home = match (&base, image.prefix()) {
            (Base::Mounted(file), _) => Home::File(file.path.clone()),
            (_, Some(prefix)) => Home::Service(self.service.home(), prefix),
            (_, None) => Home::Command,
        };
        let (mut properties, configured_by) = match base {
            Base::Mounted(file) => {
                let properties = properties::parse(&file.path, &file.bytes)?;
                found
                    .misread
                    .extend(properties::encoding_warning(&file.path, &file.bytes, &properties));
                found
                    .notes
                    .push(format!("{}: read the mounted {}", self.title, file.path));
                (properties, ConfiguredBy::File)
            }
            Base::Defaults(defaults) => {
                let origin = format!("{}, the default of its image", self.title);
                let implied = |(name, value)| Property::implied(origin.clone(), name, value);
                let configured_by = image.prefix().map_or(ConfiguredBy::Command, ConfiguredBy::Variables);
                (defaults.into_iter().map(implied).collect(), configured_by)
            }
            Base::Unknown => (Vec::new(), ConfiguredBy::Unknown),
        };
        properties::overlay(&mut properties, &self.of_variables(image, found));
        properties::overlay(&mut properties, &self.command.overrides);
        found.users.extend(image.users(self.variables));
        found.users.extend(self.users_in_jaas_file().unwrap_or_default());
        let mut settings = Settings {
            title: self.title.to_owned(),
            kinds: vec![Kind::Broker],
            properties,
            configured_by,
            home: Some(home),
            ..Settings::default()
        };
        settings.storage.medium = self.medium(&settings);
        Ok(settings)
    }

    fn base(&self, found: &mut Found) -> Base {
        let started = self.command.config_file.as_deref();
        let paths = started.map_or(self.image.config_files().to_vec(), |path| vec![path]);
        for path in paths {
            let Some((mount, rest)) = self
                .mounts
                .iter()
                .find_map(|mount| Some((mount, mount.relative_path(path)?)))
            else {
                continue;
            };
            if let Some(file) = mount.open(path, self.project) {
                return Base::Mounted(file);
            }
            // A mount further up the path usually holds the broker's data, so warn only about the file itself or its
            // folder.
            let depth = rest.components().count();
            if depth <= 1 {
                let what = "the broker's file in this mount, which is missing or cannot be read";
                found.leave_out(&mount.node.location(), what, GIVE_FILE);
            }
            // The images' scripts fall back on their defaults if a mounted folder lacks the file.
            if depth == 0 || started.is_some() {
                return Base::Unknown;
            }
        }
        for mount in self
            .mounts
            .iter()
            .filter(|mount| mount.target.ends_with("server.properties"))
        {
            let what = "this mounted file, since the image looks for one elsewhere or writes its own";
            found.leave_out(&mount.node.location(), what, GIVE_FILE);
        }
        if self.image == Image::Unknown {
            let note = "its image is not known, so what it does not set has Kafka's built-in default";
            found.notes.push(format!("{}: {note}", self.title));
            return Base::Unknown;
        }
        if self.command.may_replace_defaults {
            return Base::Unknown;
        }
        match started.map(sample) {
            None => Base::Defaults(self.image.defaults(self.variables)),
            Some(Some(defaults)) => Base::Defaults(defaults),
            Some(None) => {
                found.leave_out(
                    self.title,
                    "the file that its command starts the broker with",
                    GIVE_FILE,
                );
                Base::Unknown
            }
        }
    }

    /// The settings that `image` derives from the variables. Warns about broker settings in variables that the image
    /// ignores.
    fn of_variables(&self, image: Image, found: &mut Found) -> Vec<Property> {
        let is_lost = |setting: Property| {
            Kind::Broker.has(&setting.name) && self.command.overrides.iter().all(|other| other.name != setting.name)
        };
        // Bitnami's script copies an alias over the `KAFKA_CFG_` variable, so the aliases come last.
        let mut ordered = Vec::from_iter(self.variables.values());
        ordered.sort_by_key(|variable| !variable.name.starts_with(variables::BITNAMI_PREFIX));
        let mut settings = Vec::new();
        for variable in ordered {
            if let Some(setting) = image.setting(variable) {
                settings.push(setting);
            } else if variables::setting(variable).is_some_and(is_lost) {
                let why = match image.prefix() {
                    Some(prefix) => format!("this image ignores it, and takes settings from `{prefix}NAME`"),
                    None => "this broker takes settings only from its file and from `--override`".to_owned(),
                };
                found.leave_out_harmless(&variable.location(), &format!("`{}`", variable.name), &why);
            }
        }
        settings
    }

    /// The users in the mounted JAAS file that `KAFKA_OPTS` names.
    fn users_in_jaas_file(&self) -> Option<Vec<String>> {
        let (_, rest) = self
            .variables
            .get("KAFKA_OPTS")?
            .value
            .split_once("java.security.auth.login.config=")?;
        let path = rest.split([' ', '\n', '"', '\'']).next()?;
        let file = self.mounts.iter().find_map(|mount| mount.open(path, self.project))?;
        Some(jaas::accepted_users(&properties::text(&file.path, &file.bytes).ok()?))
    }
}

/// The settings of the file at `path`, if it is one of the samples in Kafka's distribution.
fn sample(path: &str) -> Option<Vec<(&'static str, &'static str)>> {
    let (folder, name) = path.rsplit_once('/')?;
    let folder = folder.trim_end_matches("/kraft").trim_start_matches("./");
    if !matches!(folder, "config" | "/etc/kafka") && !Path::new(folder).ends_with("kafka/config") {
        return None;
    }
    match name {
        "server.properties" => Some(SAMPLE.to_vec()),
        "broker.properties" => Some([SAMPLE, &[("process.roles", "broker")]].concat()),
        "controller.properties" => Some(vec![("process.roles", "controller")]),
        _ => None,
    }
}
