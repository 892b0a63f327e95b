//! Visits and rewrites the commands and variables of a scenario's programs.

use std::sync::Arc;

use super::request_text::Url;
use super::{Command, Ready, Request, RowSource, Scenario};
use crate::secrets::detect::Role;

impl Scenario {
    /// Every script, argument and variable of the programs and queries, then those of `[command]`, and last the stubs'
    /// responses. The names of secrets in stored files depend on this order.
    pub fn program_texts(&self) -> Vec<(Role, String)> {
        let mut texts = Vec::new();
        let drawn = self.cases.iter().flat_map(|cases| cases.scenarios());
        for mut scenario in drawn.chain([self.clone()]) {
            scenario.visit_texts(&mut |role, text| texts.push((role, text.clone())));
        }
        texts
    }

    /// Rewrites each text of [`Scenario::program_texts`], including in the per-seed scenarios drawn from this one.
    pub fn rewrite_program_texts(&mut self, rewrite: impl Fn(&Role, &str) -> String) {
        if let Some(mut cases) = self.cases.clone() {
            for (role, text) in self.program_texts() {
                let rewritten = rewrite(&role, &text);
                Arc::make_mut(&mut cases).rewrites.insert((role, text), rewritten);
            }
            self.cases = Some(cases);
        }
        self.visit_texts(&mut |role, text| *text = rewrite(&role, text));
    }

    pub(super) fn visit_texts(&mut self, visit: &mut impl FnMut(Role, &mut String)) {
        let mut commands = Vec::new();
        for group in &mut self.programs {
            for (name, value) in &mut group.env {
                visit(Role::Variable(name.clone()), value);
            }
            if let Some(entrypoint) = &mut group.entrypoint {
                visit_arguments(entrypoint, visit);
            }
            match group.database.as_mut().filter(|_| group.image.is_none()) {
                Some(database) => visit_arguments(&mut database.args, visit),
                None => commands.push(&mut group.command),
            }
            if let Some(Ready::Command(command)) = &mut group.ready {
                commands.push(command);
            }
        }
        for request in &mut self.requests {
            visit_request(request, visit);
        }
        for pipeline in &mut self.pipelines {
            for listed in pipeline.source.iter_mut().chain(&mut pipeline.sink) {
                if let RowSource::Command(command) | RowSource::InProgram { command, .. } = listed {
                    commands.push(command);
                }
            }
        }
        commands.extend(self.invariants.iter_mut().map(|invariant| &mut invariant.command));
        commands.extend(self.command.iter_mut().map(|command| &mut command.run));
        for command in commands {
            match command {
                Command::Shell(script) => visit(Role::Script, script),
                Command::Argv(arguments) => visit_arguments(arguments, visit),
            }
        }
        let stubs = self.programs.iter_mut().filter_map(|group| group.stub.as_mut());
        for response in stubs.flat_map(|stub| &mut stub.responses) {
            for (name, value) in &mut response.headers {
                visit(Role::Variable(name.clone()), value);
            }
            visit(Role::Script, &mut response.body);
        }
    }
}

fn visit_arguments(arguments: &mut [String], visit: &mut impl FnMut(Role, &mut String)) {
    let mut previous = String::new();
    for argument in arguments {
        let previous = std::mem::replace(&mut previous, argument.clone());
        // `sh -c`, `bash -lc` and `python -c` are followed by code.
        let is_code = previous.len() <= 4 && previous.starts_with('-') && previous.ends_with('c');
        visit(
            if is_code {
                Role::Script
            } else {
                Role::ArgumentAfter(previous)
            },
            argument,
        );
    }
}

/// Visits a request's texts. The URL and the body count as scripts, since a substituted value could change their
/// syntax.
fn visit_request(request: &mut Request, visit: &mut impl FnMut(Role, &mut String)) {
    let mut visit_from = |start: usize, role: Role, text: &mut String| {
        let mut tail = text.split_off(start);
        visit(role, &mut tail);
        text.push_str(&tail);
    };
    let target_length = Url::parse(&request.url).map_or(0, |url| url.target.len());
    visit_from(request.url.len() - target_length, Role::Script, &mut request.url);
    for (name, value) in &mut request.headers {
        // Visit only the token after a scheme such as `Bearer`, so that it is also redacted where it is logged alone.
        let scheme_end = value.find(' ').filter(|_| name.eq_ignore_ascii_case("authorization"));
        let is_cookie = name.eq_ignore_ascii_case("cookie");
        let role = Role::Variable(if is_cookie { "COOKIE_SECRET" } else { name }.to_owned());
        visit_from(scheme_end.map_or(0, |end| end + 1), role, value);
    }
    if let Some(body) = &mut request.body {
        visit_from(0, Role::Script, body);
    }
}
