//! The run record of a trial, and everything that draws it.
//!
//! A trial produces one [`record::RunRecord`]: versioned JSON with everything that a report needs, so that a stored run
//! can be redrawn without rerunning it. Everything else here is a pure function of records.
//!
//! | module | contents |
//! | --- | --- |
//! | [`record`] | the schema, its validation, and the file `record.json` |
//! | [`record_counts`] | what happened to the records of each topic and group |
//! | [`capacity`] | the results of a capacity search |
//! | [`checked`] | which outputs of real programs were compared with their inputs |
//! | [`curves`] | throughput and lag of many seeds over time |
//! | [`escape`] | escaping of user text for each output format |
//! | [`details`] | the details behind a verdict: errors with their causes, compression, what was not tested |
//! | [`diagnosis`] | the results of shrinking and `trial why`: the file `diagnosis.json` |
//! | [`faults`] | which of a hunt's derived faults were tried |
//! | [`figures`] | throughput, peak lag and recovery time of each trial |
//! | [`findings`] | the identities of a hunt's findings, and their ranking |
//! | [`run::grid`] | a scenario's figures for each combination of settings |
//! | [`latency`] | mergeable latency distributions |
//! | [`numbers`] | human-readable number formatting |
//! | [`openmetrics`] | the series and figures of trials, for Prometheus |
//! | [`outcome`] | a short summary of what happened to the records |
//! | `plot` | throughput, lag and groups over time, as SVG and PNG (feature `plots`) |
//! | [`requirements`] | the user's requirements, each met, missed or not checked |
//! | [`run`] | reports of a whole run for CI systems: Markdown, annotations, JUnit XML (feature `junit`) |
//! | [`summary`] | the table that the command prints after a run |
//! | [`verdict`] | the one-word verdict of a trial |
//! | [`atomic_file`] | writes files atomically, and never overwrites the user's files |
//!
//! Nothing here reads a clock, the environment or a system font: equal records give equal bytes on every machine.
//! The crate knows neither the simulator nor the broker; `sim` fills the record in.
#![forbid(unsafe_code)]

pub mod atomic_file;
pub mod capacity;
pub mod chart;
pub mod checked;
pub mod curves;
pub mod demands;
pub mod details;
pub mod diagnosis;
pub mod encoding;
pub mod escape;
pub mod faults;
pub mod figures;
pub mod findings;
pub mod html;
pub mod latency;
pub mod numbers;
pub mod openmetrics;
pub mod outcome;
pub mod permissions;
#[cfg(feature = "plots")]
pub mod plot;
pub mod record;
pub mod record_counts;
pub mod requirements;
pub mod run;
pub mod secrets;
pub mod summary;
pub mod table;
pub mod units;
pub mod verdict;
