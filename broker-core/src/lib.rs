//! A Kafka-like broker, controller and clients as pure state machines.
//!
//! # The boundary
//! A [`machine::Machine`] takes a [`machine::Input`] with the time on its node's clock, and returns
//! [`machine::Output`]s: requests, responses, disk operations and trace events. It uses no sockets,
//! files, clocks or threads, and its only source of randomness is the [`random::Random`] it was created
//! with. The host controls all I/O and timing, so the same inputs always give the same outputs.
//!
//! # The modules
//! - [`broker`] dispatches inputs to the modules below it.
//! - [`controller`], [`group`] and [`transaction`] keep their state in a log, using [`replicated`].
//! - [`replica`] and [`quorum`] are built on [`log`].
//! - [`client`] has the producer and the consumers.
//! - [`protocol`], [`types`], [`config`], [`disk`] and [`trace`] define the types that all modules share.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod authorizer;
mod backoff;
pub mod broker;
pub mod client;
pub mod config;
pub mod controller;
mod coordinator;
pub mod digest;
pub mod disk;
mod fetch_session;
#[cfg(test)]
mod fixtures;
pub mod group;
mod idle;
pub mod log;
pub mod machine;
pub mod packed_vec;
pub mod protocol;
pub mod quorum;
pub mod random;
mod rate;
pub mod replica;
pub mod replicated;
mod share_leader;
mod share_state;
pub mod sorted;
pub mod topic_pattern;
pub mod trace;
pub mod transaction;
pub mod types;
