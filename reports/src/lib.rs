//! The run record of a trial, and everything that draws it.
//!
//! A trial leaves one [`record::RunRecord`] behind: versioned JSON that holds all a report needs, so that a stored
//! run can be drawn again without being run again. Everything else here is a pure function of records.
//!
//! | module | what it makes |
//! | --- | --- |
//! | [`record`] | the schema, its checks, and the file `record.json` |
//! | [`account`] | what happened to the records of each topic and group |
//! | [`capacity`] | what a search for the capacity of a design finds |
//! | [`checked`] | which outputs of real programs were compared |
//! | [`curves`] | throughput and lag of many seeds over time |
//! | [`escape`] | users' text, made safe for each output format |
//! | [`details`] | what explains a verdict: errors with their causes, compression, what was not tested |
//! | [`diagnosis`] | what shrinking and `trial why` found: the file `diagnosis.json` |
//! | [`faults`] | which of a hunt's derived faults were tried |
//! | [`figures`] | throughput, peak lag and recovery time of each trial |
//! | [`findings`] | the identities of a hunt's findings, and their ranking |
//! | [`run::grid`] | a scenario's figures for each combination of settings |
//! | [`latency`] | how long records take: distributions that add up |
//! | [`numbers`] | numbers as people read them |
//! | [`openmetrics`] | the series and figures of trials, for Prometheus |
//! | [`outcome`] | what happened to the records, in a few words |
//! | `plot` | throughput, lag and groups over time, as SVG and PNG (feature `plots`) |
//! | [`requirements`] | what the user asked for, as met, missed or not checked |
//! | [`run`] | a whole run for pages of CI systems: Markdown, annotations, JUnit XML (feature `junit`) |
//! | [`summary`] | the table that the command prints after a run |
//! | [`verdict`] | the word for how a trial came out |
//! | [`whole`] | writes files whole, and never over those of the user |
//!
//! Nothing here reads a clock, the environment or a system font: equal records give equal bytes on every machine.
//! The crate knows neither the simulator nor the broker; `sim` fills the record in.
#![forbid(unsafe_code)]

pub mod account;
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
pub mod requirements;
pub mod run;
pub mod secrets;
pub mod summary;
pub mod table;
pub mod units;
pub mod verdict;
pub mod whole;
