//! Loads Compose files for `sim-init`.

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
    /// What they say about brokers and topics.
    pub kafka: Kafka,
    /// The notes and warnings so far.
    pub found: Found,
}

impl<'a> Stack<'a> {
    /// `programs` names the services that the user has a command for. There must be a source.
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
