//! Derives a program's readiness condition from its service's health check.

use sim_import::compose::{Member, Node, Project, Service};
use sim_scenario::scenario::{Command, ProgramGroup, Ready};

use super::{Program, is_installed};
use crate::group::GroupExt;

/// Sets each program's `ready`. `members` are the programs' services, in the same order.
pub(super) fn set_readiness(programs: &mut [Program], members: &[&Member], project: &Project<'_>) {
    let conditions = Vec::from_iter(members.iter().flat_map(|member| member.service.dependencies()));
    let ports = Vec::from_iter(programs.iter().zip(members).map(|(program, member)| {
        let check = HealthCheck::of(&member.service, project);
        check
            .and_then(|check| check.port(&program.group))
            .or(member.main_port())
    }));
    for ((program, member), port) in programs.iter_mut().zip(members).zip(&ports) {
        let group = &mut program.group;
        if group.is_job() {
            continue;
        }
        let check = HealthCheck::of(&member.service, project);
        let is_awaited = !group.is_server() && conditions.contains(&(&group.name, Some("service_healthy")));
        if group.image.is_some() {
            // MongoDB's replica set is often created by its health check.
            let is_setup = check.as_ref().is_some_and(|check| check.0.contains("rs.initiate"));
            program.needs_health_check = is_awaited && check.is_none();
            if check.is_some() && (is_awaited || is_setup) {
                group.ready = HealthCheck::command(&member.service, project);
            }
        } else if is_awaited {
            let is_port_shared = ports.iter().filter(|other| *other == port).count() > 1;
            match check.and_then(|check| check.on_host(group, is_port_shared)) {
                None => _ = program.left_out.insert("healthcheck".to_owned()),
                Some(Ready::Command(_)) if !is_installed("curl") => {
                    program.left_out.insert("healthcheck, which needs curl".to_owned());
                }
                ready => group.ready = ready,
            }
        }
        if group.ready.is_none() && !group.is_server() {
            group.ready = port.map(Ready::Port);
        }
    }
}

/// The text of a service's health check. It is written for the container, so it can only run in the image.
struct HealthCheck(String);

impl HealthCheck {
    fn of(service: &Service, project: &Project<'_>) -> Option<HealthCheck> {
        let words = Vec::from_iter(
            service
                .get("healthcheck.test")?
                .items()
                .iter()
                .filter_map(|node| project.text(node)),
        );
        let is_disabled = service.get("healthcheck.disable").and_then(Node::text) == Some("true");
        (!is_disabled && words.first()? != "NONE").then(|| HealthCheck(words.join(" ")))
    }

    /// The command that the container runs.
    fn command(service: &Service, project: &Project<'_>) -> Option<Ready> {
        let items = service.get("healthcheck.test")?.items();
        let words = Vec::from_iter(items.iter().map(|node| project.script(node)));
        let in_shell = |line: String| vec!["/bin/sh".to_owned(), "-c".to_owned(), line];
        let argv = match words.split_first()? {
            (line, []) => in_shell(line.clone()),
            (form, rest) if form == "CMD-SHELL" => in_shell(rest.join(" ")),
            (form, rest) if form == "CMD" => rest.to_vec(),
            _ => return None,
        };
        Some(Ready::Command(Command::Argv(argv)))
    }

    /// The port that the check probes, as in a URL, `nc -z localhost 80`, `/dev/tcp/localhost/80` or `-addr=:80`.
    fn port(&self, program: &ProgramGroup) -> Option<u16> {
        if let Some((port, _)) = self.url(program) {
            return Some(port);
        }
        let text = self.0.replace("=:", " localhost ");
        let words = text.split(|letter| !super::is_in_host_name(letter));
        let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
        let mut pairs = words.windows(2).filter(|pair| is_local(pair[0], program));
        pairs.find_map(|pair| pair[1].parse().ok().filter(|port| *port > 0))
    }

    /// An equivalent readiness condition for a program that runs on the host.
    fn on_host(&self, program: &ProgramGroup, is_port_shared: bool) -> Option<Ready> {
        self.probe(program, is_port_shared)
            .or(self.port(program).map(Ready::Port))
    }

    /// A `curl` command for the check's URL. If another program has the same port, it connects by name, since
    /// `localhost` could reach the wrong one.
    fn probe(&self, program: &ProgramGroup, is_port_shared: bool) -> Option<Ready> {
        let (port, path) = self.url(program)?;
        // Give up if the check logs in, since the probe would lack its credentials.
        let logs_in = self
            .0
            .split(' ')
            .any(|word| matches!(word, "-u" | "-H") || word.starts_with("--user") || word.starts_with("--header"));
        if logs_in || path.contains(['?', '$']) {
            return None;
        }
        // Without `-f`, curl accepts any status.
        let has_fail_flag = self
            .0
            .split(' ')
            .any(|word| word.starts_with('-') && word.contains('f'));
        let flags = if self.0.contains("curl") && !has_fail_flag && !self.0.contains("grep") {
            "-sS"
        } else {
            "-fsS"
        };
        let mut argv = Vec::from(["curl", flags, "--noproxy", "*"].map(str::to_owned));
        if is_port_shared {
            argv.extend(["--connect-to".to_owned(), format!("::{}:", program.name)]);
        }
        argv.push(format!("http://localhost:{port}/{path}"));
        Some(Ready::Command(Command::Argv(argv)))
    }

    /// The port and path of the check's URL, if that points at the service itself.
    fn url(&self, program: &ProgramGroup) -> Option<(u16, &str)> {
        let url = self
            .0
            .split_once("http://")?
            .1
            .split([' ', '\n', '"', '\'', '\\', ';', '|', '>', ')'])
            .next()?;
        let (address, path) = url.split_once('/').unwrap_or((url, ""));
        let (host, port) = address.split_once(':').unwrap_or((address, "80"));
        let port = program.variable(port.trim_matches(['$', '{', '}'])).unwrap_or(port);
        is_local(host, program).then_some((port.parse().ok().filter(|port| *port > 0)?, path))
    }
}

fn is_local(host: &str, program: &ProgramGroup) -> bool {
    matches!(host, "localhost" | "127.0.0.1" | "0.0.0.0") || program.is_named(host)
}
