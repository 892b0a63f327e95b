//! Reads Spring Boot configuration. `profiles` selects the documents that apply, and `clients` translates them to Kafka
//! settings.

mod arguments;
mod clients;
mod environment;
mod profiles;

use std::path::Path;

use super::compose::Application;
use super::message::Message;
use super::source::{Found, Home, Options, Source, folder, normal, stem};
use super::unread;
use super::variables::Variables;
pub(crate) use clients::{has_new_key, keys_of};
use environment::Environment;
pub(crate) use environment::is_spring;

/// Reads the applications that `files` configure, and those among the `services` of Compose.
pub(crate) fn read(
    files: &[&Source],
    mut services: Vec<Application>,
    given: &Variables,
    options: Options<'_>,
    found: &mut Found,
) -> Result<(), Message> {
    services.iter_mut().for_each(arguments::apply);
    let mut applications: Vec<Vec<&Source>> = Vec::new();
    for file in files {
        let is_together = |other: &Source| {
            folder(&other.path) == folder(&file.path) && profiles::is_standard(other) && profiles::is_standard(file)
        };
        match applications.iter_mut().find(|files| is_together(files[0])) {
            Some(files) => files.push(file),
            None => applications.push(vec![file]),
        }
    }
    let runs = Vec::from_iter(
        services
            .iter()
            .map(|service| application_of(service, &applications, &services)),
    );
    for (service, app) in services.iter().zip(&runs).filter(|(service, _)| service.is_program) {
        // A variable is used if Spring reads it directly, or if a placeholder in the application's files refers to it.
        let is_used = |name: &str| {
            let (placeholder, mut files) = (format!("${{{name}"), app.iter().flat_map(|index| &applications[*index]));
            is_spring(name) || files.any(|file| String::from_utf8_lossy(&file.bytes).contains(&placeholder))
        };
        let variables = service.variables.values();
        let unused = variables.filter(|variable| unread::is_setting(&variable.name) && !is_used(&variable.name));
        unread::report(&Vec::from_iter(unused), found);
    }
    for (index, files) in applications.iter().enumerate() {
        let path = &files[0].path;
        let running = services.iter().zip(&runs).filter(|(_, app)| **app == Some(index));
        let mut running = Vec::from_iter(running.map(|(service, _)| Some(service)));
        let is_shared = running.len() > 1;
        if running.is_empty() {
            running.push(None);
        }
        for service in running {
            let mut variables = given.clone();
            if let Some(service) = service.filter(|service| !service.variables.is_empty()) {
                found
                    .notes
                    .push(format!("{}: its variables override {path}", service.title));
                variables.extend(service.variables.clone());
            }
            let environment = profiles::environment(files, &variables, options, found)?;
            let names = match service {
                Some(service) if is_shared => (service.title.as_str(), service.name.as_str()),
                _ => (path.as_str(), stem(path)),
            };
            let home = Some(Home::SpringFile(path.clone()));
            clients::read(&environment, names, home, files[0].kind, found)?;
        }
    }
    for (service, app) in services.into_iter().zip(runs) {
        if app.is_none() && has_spring_variables(&service) {
            let environment = Environment::of([], &service.variables);
            clients::read(&environment, (&service.title, &service.name), service.home, None, found)?;
        }
    }
    Ok(())
}

fn has_spring_variables(service: &Application) -> bool {
    service.variables.keys().any(|name| is_spring(name))
}

/// The index of the application that a service runs, if the files show it.
fn application_of(service: &Application, applications: &[Vec<&Source>], services: &[Application]) -> Option<usize> {
    let is_built_by = |service: &Application, files: &[&Source]| {
        let context = service.context.as_deref().map(normal);
        context.is_some_and(|context| normal(Path::new(&files[0].path)).starts_with(context))
    };
    // If build contexts are nested, the application belongs to the innermost one.
    let depth = |service: &Application| service.context.as_deref().map(|path| normal(path).components().count());
    let is_own = |files: &[&Source]| {
        is_built_by(service, files)
            && !services
                .iter()
                .any(|other| is_built_by(other, files) && depth(other) > depth(service))
    };
    let app = Vec::from_iter((0..applications.len()).filter(|index| is_own(&applications[*index])));
    match (&app[..], applications) {
        ([index], _) => Some(*index),
        ([], [files]) if !services.iter().any(|other| is_built_by(other, files)) => {
            let is_only = services.iter().filter(|other| has_spring_variables(other)).count() == 1;
            (is_only && has_spring_variables(service)).then_some(0)
        }
        _ => None,
    }
}
