//! The commands with which Trial asks about a scenario's programs: readiness probes, sources, sinks and invariants.

use super::listed::BUILT_IN;
use super::{Command, DatabaseQuery, Listed, ProgramGroup, Ready, Scenario, Selection, Time};

/// What a command is run for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Query {
    /// Whether the instance with this index in [`Scenario::instances`] is ready.
    Ready(usize),
    /// What the service of the pipeline with this index has accepted.
    Source(usize),
    /// What it has stored.
    Sink(usize),
    /// Whether the invariant with this index holds.
    Invariant(usize),
    /// Everything in the built-in database with this index in [`Scenario::instances`].
    Store(usize),
}

impl Scenario {
    /// Each instance of the programs, with its number in its group.
    pub fn instances(&self) -> impl Iterator<Item = (&ProgramGroup, u32)> {
        let groups = self.programs.iter();
        groups.flat_map(|group| (1..=group.count).map(move |number| (group, number)))
    }

    /// The source or the sink that a query reads.
    pub fn listed_by(&self, query: Query) -> Option<&Listed> {
        match query {
            Query::Source(pipeline) => self.pipelines[pipeline].source.as_ref(),
            Query::Sink(pipeline) => self.pipelines[pipeline].sink.as_ref(),
            Query::Ready(_) | Query::Invariant(_) | Query::Store(_) => None,
        }
    }

    /// The same, or the whole database that it lists.
    pub fn read_by(&self, query: Query) -> Option<Listed> {
        let Query::Store(instance) = query else {
            return self.listed_by(query).cloned();
        };
        Some(Listed::Database(DatabaseQuery {
            program: self.instances().nth(instance)?.0.name.clone(),
            name: None,
            selection: Selection::Everything,
            field: None,
        }))
    }

    /// Every query with its command.
    pub fn queries(&self) -> impl Iterator<Item = (Query, &Command)> {
        let probes = self
            .instances()
            .enumerate()
            .filter_map(|(index, (group, _))| match &group.ready {
                Some(Ready::Command(command)) => Some((Query::Ready(index), command)),
                _ => None,
            });
        let listings = self.pipelines.iter().enumerate().flat_map(|(index, pipeline)| {
            let ends = [
                (Query::Source(index), &pipeline.source),
                (Query::Sink(index), &pipeline.sink),
            ];
            ends.into_iter()
                .filter_map(|(query, listed)| Some((query, listed.as_ref()?.command()?)))
        });
        let invariants = self.invariants.iter().enumerate();
        let has_stores = self.time == Some(Time::Virtual) && !self.pipelines.is_empty();
        let stores = self
            .instances()
            .enumerate()
            .filter(move |(_, (group, number))| has_stores && group.database.is_some() && *number == 1);
        probes
            .chain(listings)
            .chain(invariants.map(|(index, invariant)| (Query::Invariant(index), &invariant.command)))
            .chain(stores.map(|(index, _)| (Query::Store(index), &BUILT_IN)))
    }
}
