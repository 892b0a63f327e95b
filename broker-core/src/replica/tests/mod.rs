//! Replicas without a world, driven by scripts.

mod limits;
mod offsets;
mod removal;
mod selector;
mod sessions;
mod stories;
mod timers;
mod transactions;
