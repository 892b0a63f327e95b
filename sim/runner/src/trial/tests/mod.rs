//! Tests of the checks and the world that need a whole trial.

mod budget;
mod gauge;
mod live;
