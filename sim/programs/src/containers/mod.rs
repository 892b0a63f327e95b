//! Programs that run from container images. Every `scenario` passed to this module has its secrets resolved and its
//! folders made absolute.

#[cfg(virtual_time)]
mod first_start;
mod launch;
mod sidecar;
mod store;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use reports::escape::terminal;
use sim_scenario::scenario::{DatabaseKind, ProgramGroup, Query, Role, RowSource, Scenario, Time, VolumeSource};

use crate::gateway::Command;
pub use store::image;

/// Fails if the scenario uses images and this host or kind of time does not support them.
pub fn check_support(scenario: &Scenario, time: Time) -> io::Result<()> {
    let Some(group) = scenario.programs.iter().find(|group| group.image.is_some()) else {
        return Ok(());
    };
    if !cfg!(virtual_time) {
        return Err(crate::docker::refusal());
    }
    if time == Time::Real {
        let hint = "set `time = \"virtual\"` and leave out `--real-time`, or run your containers against `trial serve`";
        return Err(failure(group, format!("an `image` needs virtual time\n  hint: {hint}")));
    }
    #[cfg(virtual_time)]
    {
        static REFUSAL: std::sync::LazyLock<Option<String>> = std::sync::LazyLock::new(|| {
            let mut features = crate::gateway::virtual_time::probe_host().into_iter();
            let (.., result) = features.find(|(name, ..)| *name == "user namespaces")?;
            Some(result.err()?.to_string())
        });
        if let Some(refusal) = &*REFUSAL {
            return Err(failure(group, format!("an `image` needs user namespaces: {refusal}")));
        }
    }
    Ok(())
}

/// Makes the programs that have an image run in containers. A query that belongs to an instance gets that instance's
/// `env` and container.
#[cfg_attr(not(virtual_time), expect(unused_variables, reason = "no first start runs here"))]
pub fn install(scenario: &Scenario, wall_clock: u64, commands: &mut [Option<Command>]) -> io::Result<()> {
    let directory = directory(scenario);
    let (instances, queries) = commands[1..].split_at_mut(scenario.instances().count());
    for ((group, number), command) in scenario.instances().zip(instances.iter_mut().flatten()) {
        let Some(name) = &group.image else { continue };
        let image = image(name, directory)?;
        launch::configure(command, group, &image, directory).map_err(|cause| failure(group, cause))?;
        #[cfg(virtual_time)]
        if group.caches_first_start() {
            let files = first_start::files(command, group, number, directory, wall_clock);
            let container = command.container.as_mut().expect("it has just been configured");
            container.first_start = Some(files.map_err(|cause| failure(group, cause))?);
        }
    }
    let first_instance = |name: &str| {
        let mut all = scenario
            .instances()
            .map(|(group, _)| group)
            .zip(instances.iter().flatten());
        all.find(|(group, _)| group.name == name)
            .expect("a valid query names a program")
    };
    for ((query, _), command) in scenario.queries().zip(queries.iter_mut().flatten()) {
        match (query, &scenario.read_by(query)) {
            (Query::Ready(index), _) => launch::join(command, instances[index].as_ref().expect("it has a command")),
            (_, Some(RowSource::InProgram { program, .. })) => launch::join(command, first_instance(program).1),
            (_, Some(RowSource::Database(requested))) if command.plan.is_some() => {
                let (group, server) = first_instance(&requested.program);
                let kind = group.database.as_ref().map(|database| database.kind);
                if let (Some(DatabaseKind::Postgresql | DatabaseKind::Mysql), Some(server)) = (kind, &server.container)
                {
                    sidecar::enter(command, server)?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// The variables and commands that are built into the images. Unreadable images are skipped, since [`install`] reports
/// them.
pub fn image_texts(scenario: &Scenario) -> Vec<(Role, String)> {
    let mut texts = Vec::new();
    let names = scenario.programs.iter().filter_map(|group| group.image.as_ref());
    for image in names.filter_map(|name| image(name, directory(scenario)).ok()) {
        let config = &image.config;
        let variables = config.env.iter();
        texts.extend(variables.map(|(name, value)| (Role::Variable(name.clone()), value.clone())));
        texts.push((Role::Script, [&config.entrypoint[..], &config.cmd].concat().join(" ")));
    }
    texts
}

/// (program name, image digest) for each program that has an image.
#[cfg(virtual_time)]
pub fn digests(scenario: &Scenario) -> io::Result<Vec<(String, String)>> {
    let mut digests = Vec::new();
    for group in &scenario.programs {
        if let Some(name) = &group.image {
            digests.push((group.name.clone(), image(name, directory(scenario))?.digest.clone()));
        }
    }
    Ok(digests)
}

/// The mounted files that a container may have read at its first start, whose result is cached. Trials do not read
/// these files again, so the programs' fingerprint would otherwise miss them.
#[cfg(virtual_time)]
pub fn init_scripts(scenario: &Scenario) -> impl Iterator<Item = PathBuf> {
    let groups = scenario.programs.iter().filter(|group| group.caches_first_start());
    groups.flat_map(|group| first_start::mounted_files(group, directory(scenario)))
}

/// Resolves variables such as `POSTGRES_PASSWORD_FILE` from their mounted files, as the entrypoints of database images
/// do.
pub fn read_login_files(variables: &mut BTreeMap<String, String>, group: &ProgramGroup, directory: &Path) {
    let read = |path: &str| {
        let mounts = group.volumes.iter().filter_map(|volume| match &volume.source {
            VolumeSource::Bind(source) => Some((source, Path::new(path).strip_prefix(&volume.target).ok()?)),
            _ => None,
        });
        let (source, rest) = mounts.min_by_key(|(_, rest)| rest.iter().count())?;
        fs::read_to_string(directory.join(source).iter().chain(rest).collect::<PathBuf>()).ok()
    };
    for (name, path) in variables.clone() {
        if let Some(name) = name.strip_suffix("_FILE")
            && matches!(
                name.rsplit('_').next(),
                Some("USER" | "USERNAME" | "PASSWORD" | "DB" | "DATABASE")
            )
            && let Some(value) = read(&path)
        {
            variables.insert(name.to_owned(), value.trim_end_matches('\n').to_owned());
        }
    }
}

/// The folder that the paths of images and bind mounts start from.
pub fn directory(scenario: &Scenario) -> &Path {
    Path::new(scenario.directory.as_deref().unwrap_or("."))
}

fn failure(group: &ProgramGroup, cause: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("cannot start the program `{}`: {cause}", terminal(&group.name)))
}
