//! The suites that are written as ordinary `#[test]` functions, in one executable.
//!
//! `cargo test -p tests --test library own_program::` runs one of them.

mod aggregates;
mod autoscaling;
mod causes;
mod changing_load;
mod counts;
mod damage;
mod defaults;
mod dependencies;
mod endings;
mod guarded;
mod lag;
mod long_trials;
mod ordinary;
mod own_findings;
mod own_pipeline;
mod own_program;
mod own_reports;
mod own_share_groups;
mod own_transactions;
mod own_trials;
mod past_duration;
mod record_format;
mod records;
mod renaming;
mod repeats;
mod requirements;
mod schema;
mod seeded;
mod services;
mod stored;
mod swarm;
mod timers;
mod tokio;
mod traces;
mod triggers;
mod verify;
mod wire_latency;
