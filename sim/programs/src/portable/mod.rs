//! Keeps this machine's paths and the user's secrets out of scenarios with real programs.
//!
//! [`detach`] removes paths and secrets when a file is loaded, and [`attach`] restores them in a copy just before
//! programs start. Any finding, corpus or report written in between is safe to upload and runs on other machines.

mod origin;
mod secrets;

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use reports::escape::{printable, terminal};
use sim_runner::load::files::{self, Loaded};
use sim_scenario::scenario::write::to_toml;
use sim_scenario::scenario::{MainCommand, Ready, Role, Scenario};
use sim_scenario::secrets::detect;

use crate::gateway::expand;
pub use origin::relative;
pub use secrets::{Values, inherited as inherited_secrets};

/// The machine-specific folder and secrets that [`detach`] removed from the scenarios of one source file (`origin`).
#[derive(Clone)]
struct Local {
    folder: PathBuf,
    secrets: Values,
}

/// The detached values, keyed by origin. They are stored outside the scenarios because hunts and shrinking pass
/// scenarios around as text.
fn locals() -> MutexGuard<'static, BTreeMap<String, Local>> {
    static LOCALS: Mutex<BTreeMap<String, Local>> = Mutex::new(BTreeMap::new());
    LOCALS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn warn(warning: &str) {
    let _ = writeln!(io::stderr(), "warning: {}", terminal(warning));
}

/// Sets a scenario's `origin`, makes its folders relative to the origin, and replaces its secrets with placeholders.
/// `command`, if given, overrides the scenario's command.
pub fn detach(loaded: &mut Loaded, command: Option<MainCommand>) -> io::Result<()> {
    let scenario = &mut loaded.scenario;
    let has_own_programs = !scenario.program_texts().is_empty();
    if !has_own_programs && command.is_none() {
        return Ok(());
    }
    let current = env::current_dir()?;
    let parent = loaded.path.parent().and_then(|folder| folder.canonicalize().ok());
    let mut file = parent
        .unwrap_or_else(|| current.clone())
        .join(loaded.path.file_name().unwrap_or_default());
    let mut secrets = Values::default();
    let (mut name, folder) = if let Some(name) = scenario.origin.clone() {
        let folder = open_origin(&name, &file, &current, scenario, &mut secrets)?;
        (name, folder)
    } else {
        if !has_own_programs && origin::repository(&current).is_some_and(|root| !file.starts_with(root)) {
            // The scenario file lies outside the current repository, but the command belongs to it. So treat the file
            // as if it were in the current folder.
            file = current.join(file.file_name().unwrap_or_default());
        }
        let name = origin::of(&file, &current).to_string_lossy().into_owned();
        (name, file.parent().unwrap_or(&current).to_owned())
    };

    secrets.collect(&scenario.program_texts());
    scenario.command = command.or(scenario.command.take());
    let texts = scenario.program_texts();
    fill_placeholders(&texts, &mut secrets)?;
    collect_inherited(scenario, &texts, &mut secrets);
    secrets.collect(&texts);
    secrets.check_size(&texts)?;
    scenario.rewrite_program_texts(|role, text| match role {
        // Leave paths in scripts alone, because a substituted path might need shell quoting.
        Role::Script => secrets.conceal(role, text),
        _ => origin::detach(&secrets.conceal(role, text), &folder),
    });
    let project = origin::repository(&folder).unwrap_or(&folder);
    for directory in directories(scenario).flatten() {
        let path = Path::new(directory);
        if (path.starts_with(project) || path == current)
            && let Some(path) = relative(&folder, path)
        {
            *directory = path.to_str().filter(|path| !path.is_empty()).unwrap_or(".").to_owned();
        }
    }

    let mut locals = locals();
    if locals.get(&name).is_some_and(|known| known.folder != folder) {
        // Another clone's scenario with the same origin is already loaded, so use the absolute path to tell them apart.
        name = folder
            .join(Path::new(&name).file_name().unwrap_or_default())
            .to_string_lossy()
            .into_owned();
    }
    let local = locals.entry(name.clone()).or_insert(Local {
        folder,
        secrets: Values::default(),
    });
    local.secrets.0.extend(secrets.0);
    drop(locals);
    scenario.origin = Some(name);
    check_expansions(&attach(scenario))
}

/// Fails if a program's `${NAME}` references cannot be expanded, which would keep it from starting.
fn check_expansions(attached: &Scenario) -> io::Result<()> {
    for group in &attached.programs {
        let refusal = |cause| io::Error::other(format!("in the program `{}`, {cause}", printable(&group.name)));
        let variables = expand::variables(&[], &group.env).map_err(refusal)?;
        let probe = match &group.ready {
            Some(Ready::Command(probe)) => Some(probe),
            _ => None,
        };
        for command in [&group.command].into_iter().chain(probe) {
            let argv = Vec::from_iter(command.argv().into_iter().map(OsString::from));
            expand::arguments(&argv, &variables).map_err(refusal)?;
        }
    }
    Ok(())
}

/// Returns the folder of a scenario's origin, and collects the secrets that are written in that file.
fn open_origin(
    name: &str,
    file: &Path,
    current: &Path,
    scenario: &Scenario,
    secrets: &mut Values,
) -> io::Result<PathBuf> {
    if let Some(found) = origin::find(Path::new(name), file, current) {
        if let Ok(original) = files::load_for_real_clients(&found, scenario.time) {
            secrets.collect(&original.scenario.program_texts());
        }
        return found.parent().unwrap_or(current).canonicalize();
    }
    let folder = origin::find_folder(Path::new(name), file, current).ok_or_else(|| {
        io::Error::other(format!(
            "cannot find `{}`, the `origin` that this file's programs are relative to\n  hint: run this in a clone of \
             the project, or set `origin` to the path that the scenario has there now",
            printable(name)
        ))
    })?;
    warn(&format!(
        "the origin `{name}` was not found; looking for the programs in {}",
        folder.display()
    ));
    folder.canonicalize()
}

/// Finds values for the placeholders that the origin does not define: the environment variable of the same name, or
/// else a dummy value.
fn fill_placeholders(texts: &[(Role, String)], secrets: &mut Values) -> io::Result<()> {
    let defined = secrets.clone();
    for (role, text) in texts {
        for name in secrets::placeholders(text)
            .into_iter()
            .filter(|name| !defined.0.contains_key(*name))
        {
            let value = secrets.0.entry(name.to_owned()).or_insert_with(|| {
                env::var(name).unwrap_or_else(|_| {
                    warn(&format!(
                        "the secret {name} is not in this file, so the programs get a stand-in; \
                         set ${name} if they need it"
                    ));
                    format!("stand-in-for-{name}")
                })
            });
            let is_plain = |character: char| character.is_alphanumeric() || "-_.,:/+=@%".contains(character);
            if *role == Role::Script && !value.chars().all(is_plain) {
                return Err(io::Error::other(format!(
                    "${0} has characters that a shell would take for code\n  hint: write `\"${0}\"` in place of \
                     `${{secret:{0}}}` in the file",
                    printable(name)
                )));
            }
        }
    }
    Ok(())
}

/// Adds secrets from the environment that a shell has expanded into a command, named after their variables.
fn collect_inherited(scenario: &Scenario, texts: &[(Role, String)], secrets: &mut Values) {
    for (name, value) in secrets::inherited() {
        // Skip the passwords of `[security]` users: a scenario that contains one is rejected instead.
        let is_candidate = !detect::is_ordinary_word(&value) && !is_password_variable(scenario, &name);
        if is_candidate && texts.iter().any(|(_, text)| text.contains(&value)) {
            let is_entire_value = env::var(&name).is_ok_and(|whole| whole == value);
            secrets.add(
                &if is_entire_value {
                    name
                } else {
                    format!("{name}_SECRET")
                },
                &value,
            );
        }
    }
}

/// Whether a variable is the `password_env` of a user.
pub fn is_password_variable(scenario: &Scenario, name: &str) -> bool {
    let mut users = scenario.security.iter().flat_map(|security| &security.users);
    users.any(|user| user.password_env.as_deref() == Some(name))
}

fn directories(scenario: &mut Scenario) -> impl Iterator<Item = &mut Option<String>> {
    let command = scenario.command.as_mut().map(|command| &mut command.directory);
    [&mut scenario.directory].into_iter().chain(command)
}

/// Returns a copy of the scenario with absolute folders and real secrets, for starting its programs. The copy must not
/// be written anywhere.
pub fn attach(scenario: &Scenario) -> Scenario {
    let mut attached = scenario.clone();
    attached.cases = None;
    if let Some(Local { folder, secrets }) = local(scenario) {
        attached.rewrite_program_texts(|role, text| match role {
            Role::Script => secrets.reveal(text),
            _ => secrets.reveal(&origin::attach(text, &folder)),
        });
        for directory in directories(&mut attached) {
            let path = folder.join(directory.as_deref().unwrap_or("."));
            *directory = Some(path.canonicalize().unwrap_or(path).to_string_lossy().into_owned());
        }
    }
    attached
}

fn local(scenario: &Scenario) -> Option<Local> {
    locals().get(scenario.origin.as_ref()?).cloned()
}

/// The values to redact from the output of a scenario's programs, and of a command with these arguments.
pub fn secret_values(scenario: &Scenario, arguments: &[OsString]) -> Vec<String> {
    let arguments: Vec<String> = arguments
        .iter()
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    let mut values: Vec<String> = secrets::inherited().into_iter().map(|(_, value)| value).collect();
    values.extend(
        local(scenario)
            .into_iter()
            .flat_map(|local| local.secrets.0.into_values()),
    );
    let attached = attach(scenario);
    // A server may log a single cookie rather than the whole header, so redact each cookie's value.
    let headers = attached.requests.iter().flat_map(|request| &request.headers);
    for (_, header) in headers.filter(|(name, _)| name.eq_ignore_ascii_case("cookie")) {
        let header = detect::referenced(header)
            .and_then(|name| env::var(name).ok())
            .unwrap_or(header.clone());
        for (_, value) in header.split(';').filter_map(|cookie| cookie.split_once('=')) {
            let value = detect::referenced(value).map_or(Some(value.to_owned()), |name| env::var(name).ok());
            values.extend(value.filter(|value| !detect::is_ordinary_word(value)));
        }
    }
    let mut texts = attached.program_texts();
    texts.extend(crate::containers::image_texts(&attached));
    let pairs = arguments.windows(2);
    texts.extend(pairs.map(|pair| (Role::ArgumentAfter(pair[0].clone()), pair[1].clone())));
    for (role, text) in texts {
        for secret in detect::find(&role, &text) {
            let value = &text[secret.range];
            values.extend(detect::referenced(value).map_or(Some(value.to_owned()), |name| env::var(name).ok()));
            // Also redact the default value in `${NAME:-VALUE}`.
            values.extend(
                detect::find(&Role::Script, value)
                    .into_iter()
                    .map(|inner| value[inner.range].to_owned()),
            );
        }
    }
    // Ignore JSON literals such as `"token": null,`, whose match includes the trailing punctuation.
    values.retain(|value| !matches!(value.trim_end_matches([',', '}', ']']), "null" | "true" | "false"));
    // A password that is also the name of a topic or a user is public, and hiding it would garble the logs.
    let public = to_toml(scenario).replace("${secret:", " ");
    let is_public = |value: &str| {
        public
            .split(|character: char| !character.is_alphanumeric())
            .any(|word| word == value)
    };
    values.retain(|value| !detect::is_ordinary_word(value) || !is_public(value));
    values
}
