//! Scripted tests of the replica layer, without the simulator.

mod limits;
mod offsets;
mod removal;
mod scenarios;
mod selector;
mod sessions;
mod timers;
mod transactions;
