//! The commands that Trial runs to inspect a scenario's programs: readiness probes, sources, sinks and invariants.

use super::row_source::BUILT_IN;
use super::{Command, DatabaseQuery, ProgramGroup, Ready, RowSource, Scenario, Selection, Time};

/// The purpose of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Query {
    /// Checks whether the instance at this index in [`Scenario::instances`] is ready.
    Ready(usize),
    /// Lists the inputs that the pipeline at this index has accepted.
    Source(usize),
    /// Lists the results that the pipeline at this index has stored.
    Sink(usize),
    /// Checks whether the invariant at this index holds.
    Invariant(usize),
    /// Lists all rows of the built-in database that is the instance at this index in [`Scenario::instances`].
    Store(usize),
}

impl Scenario {
    /// Each instance of the programs, with its number in its group.
    pub fn instances(&self) -> impl Iterator<Item = (&ProgramGroup, u32)> {
        let groups = self.programs.iter();
        groups.flat_map(|group| (1..=group.count).map(move |number| (group, number)))
    }

    /// The source or the sink that a query reads.
    pub fn listed_by(&self, query: Query) -> Option<&RowSource> {
        match query {
            Query::Source(pipeline) => self.pipelines[pipeline].source.as_ref(),
            Query::Sink(pipeline) => self.pipelines[pipeline].sink.as_ref(),
            Query::Ready(_) | Query::Invariant(_) | Query::Store(_) => None,
        }
    }

    /// Like [`Scenario::listed_by`], but also covers a query that lists a whole database.
    pub fn read_by(&self, query: Query) -> Option<RowSource> {
        let Query::Store(instance) = query else {
            return self.listed_by(query).cloned();
        };
        Some(RowSource::Database(DatabaseQuery {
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
