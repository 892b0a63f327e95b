//! `transactions` of producers and workers: how they group their records into transactions.

use core::time::Duration;

use broker_core::config::ProducerConfig;

use crate::toml_file::keys::Section;
use crate::toml_file::section::{Binding, derived, plain, section, value};
use crate::toml_file::writer::text;

section! {
    /// How a transactional program groups its records.
    pub struct Transactions(of_workers: bool) is OF_WORKERS {
        name: "workers.transactions",
        meaning: "how records are grouped into transactions",
        rules: &[],
    }

    size: Option<u32>,
        key("size", Whole(1, 1_000_000), Words("no limit"), "a transaction ends after this many records; a worker finishes its poll first");
    duration: Duration,
        key("duration", PositiveDuration, Value("\"100ms\""),
            "a transaction ends at most this long after its first record");
    abort_rate: f64,
        key("abort_rate", Probability, Value("0"),
            "probability that the program aborts a transaction instead of committing it; a worker then processes its \
             records again");
    id: TransactionalIds => value(
        |value| Some(if value.word()? == "random" { TransactionalIds::Random } else { TransactionalIds::Stable }),
        |id| Some(text(if *id == TransactionalIds::Random { "random" } else { "stable" })),
    ),
        key("id", Word(&["stable", "random"]), Value("\"stable\""),
            "whether a program keeps its `transactional.id` over restarts; with a `random` id, a restarted program \
             does not fence its earlier instance");
    on_fenced: OnFenced => value(
        |value| Some(if value.word()? == "stop" { OnFenced::Stop } else { OnFenced::Reinitialize }),
        |action| Some(text(if *action == OnFenced::Stop { "stop" } else { "reinitialize" })),
    ),
        key("on_fenced", Word(&["reinitialize", "stop"]), Value("\"reinitialize\""),
            "what a program does after a fatal error, such as being fenced: `reinitialize` with a new producer, as \
             Kafka Streams does, or `stop`");
    group_metadata: bool => if of_workers { plain() } else { derived(true) },
        key("group_metadata", Boolean, Value("true"),
            "offsets are sent with the member id and generation, so that the group fences zombies (KIP-447)");
}

/// The `transactions` keys for producers, which lack `group_metadata` because they commit no offsets.
pub(super) const OF_PRODUCERS: Section = Section {
    name: "producers.transactions",
    keys: OF_WORKERS.keys.split_last().expect("the last is `group_metadata`").1,
    ..OF_WORKERS
};

/// Binds the `transactions` key. Transactional programs that omit it get the defaults.
pub(super) fn binding(of_workers: bool, is_transactional: bool) -> Binding<'static, Option<Transactions>> {
    value(
        move |value| Some(Some(Transactions::read(&value.table()?, of_workers))),
        move |given: &Option<Transactions>| Some(given.as_ref()?.write(of_workers).inline()),
    )
    .or(is_transactional.then(Transactions::default))
}

impl Default for Transactions {
    fn default() -> Transactions {
        Transactions {
            size: None,
            duration: Duration::from_millis(100),
            abort_rate: 0.0,
            id: TransactionalIds::Stable,
            on_fenced: OnFenced::Reinitialize,
            group_metadata: true,
        }
    }
}

/// Whether a program keeps its transactional id over restarts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TransactionalIds {
    /// The id is kept, so each start fences the previous instance.
    #[default]
    Stable,
    /// Each start appends a new random suffix to the id.
    Random,
}

/// What a program does after its producer has failed fatally.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum OnFenced {
    /// The program continues with a new producer.
    #[default]
    Reinitialize,
    /// The program exits.
    Stop,
}

/// The config of instance `number`, with that number appended to the transactional id.
pub(super) fn numbered(config: &ProducerConfig, number: u32) -> ProducerConfig {
    ProducerConfig {
        transactional_id: config.transactional_id.as_ref().map(|id| format!("{id}-{number}")),
        ..config.clone()
    }
}
