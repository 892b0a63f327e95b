//! Tests of the quorum without the simulator: a faulty network and disks, invariants checked after every step, scripted
//! scenarios, and random sweeps.

mod cluster;
mod disk;
mod responses;
mod rules;
mod scenarios;
mod sweep;
mod timers;
