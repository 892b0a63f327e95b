//! An image's run configuration.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The settings from an image's Dockerfile instructions.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Config {
    pub entrypoint: Vec<String>,
    pub cmd: Vec<String>,
    pub env: Vec<(String, String)>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    /// The paths of `VOLUME`.
    pub volumes: Vec<String>,
    /// The TCP ports of `EXPOSE`.
    pub ports: Vec<u16>,
    /// The executable and the arguments of `HEALTHCHECK`.
    pub health_check: Option<Vec<String>>,
    /// The signal number of `STOPSIGNAL`.
    pub stop_signal: i32,
}

impl Config {
    /// The image's `PATH`, or Docker's default.
    pub fn search_path(&self) -> &str {
        let given = self.env.iter().rfind(|(name, _)| name == "PATH");
        given.map_or(
            "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            |(_, value)| value,
        )
    }

    /// Parses an image's `config` object. Builders write an unset field as `null`, as an empty value, or not at all.
    pub(crate) fn read(config: &Value) -> Config {
        let text = |key: &str| config[key].as_str().filter(|text| !text.is_empty()).map(str::to_owned);
        let keys = |key: &str| config[key].as_object().into_iter().flat_map(|object| object.keys());
        let variables = texts(&config["Env"]);
        let variables = variables.iter().filter_map(|variable| variable.split_once('='));
        let ports = keys("ExposedPorts").filter_map(|port| port.trim_end_matches("/tcp").parse().ok());
        let health_check = match &texts(&config["Healthcheck"]["Test"])[..] {
            [kind, line] if kind == "CMD-SHELL" => Some(vec!["/bin/sh".to_owned(), "-c".to_owned(), line.clone()]),
            [kind, argv @ ..] if kind == "CMD" && !argv.is_empty() => Some(argv.to_vec()),
            _ => None,
        };
        Config {
            entrypoint: texts(&config["Entrypoint"]),
            cmd: texts(&config["Cmd"]),
            env: variables
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            user: text("User"),
            working_dir: text("WorkingDir"),
            volumes: keys("Volumes").cloned().collect(),
            ports: ports.collect(),
            health_check,
            stop_signal: signal(&text("StopSignal").unwrap_or_default()),
        }
    }
}

fn texts(list: &Value) -> Vec<String> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(|item| item.as_str().map(str::to_owned)).collect()
}

/// The Linux number of a signal, given by name or number. Unknown names map to SIGTERM.
fn signal(name: &str) -> i32 {
    match name.to_uppercase().trim_start_matches("SIG") {
        "HUP" => 1,
        "INT" => 2,
        "QUIT" => 3,
        "KILL" => 9,
        "USR1" => 10,
        "USR2" => 12,
        "WINCH" => 28,
        other => other.parse().unwrap_or(15),
    }
}
