//! Loads Compose files for `sim-discover`.

use std::collections::BTreeMap;

use crate::compose::{Kafka, Member, Project, load};
use crate::formats;
use crate::message::Message;
use crate::placeholders::Syntax;
use crate::source::{Found, Options, Source};

/// Compose files, loaded so that their services can run. Secrets are replaced, and unset variables are empty.
pub struct Stack<'a> {
    /// Resolves placeholders and paths.
    pub project: Project<'a>,
    /// The services that Compose would start.
    pub members: Vec<Member>,
    /// The brokers and topics that the services define.
    pub kafka: Kafka,
    /// The notes and warnings so far.
    pub found: Found,
}

impl<'a> Stack<'a> {
    /// Loads the Compose files. `programs` names the services for which the user has given a command. `sources` must
    /// not be empty.
    pub fn load(
        sources: &[Source],
        options: Options<'a>,
        shell: BTreeMap<String, String>,
        programs: &[&str],
    ) -> Result<Stack<'a>, Message> {
        let (files, given) = formats::compose_files(sources)?;
        let mut project = Project::new(Syntax::ComposeWithStandIns, shell, options);
        let mut found = Found::default();
        let members = load(&files, &given, programs, &mut project, &mut found)?;
        let kafka = Kafka::of(&files[0].0.path, &members, &mut found);
        Ok(Stack {
            project,
            members,
            kafka,
            found,
        })
    }
}
