//! The files of `scenarios/`, embedded so that an installed `trial` has them.
//!
//! The loader finds them through [`Embedded`] in any executable that links this crate. It does not depend on this
//! crate, so editing a scenario recompiles neither the simulator nor the command.

use sim_scenario::Embedded;

/// The name and text of each scenario, sorted by name.
pub const SHIPPED: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/shipped.rs"));

inventory::submit!(Embedded(SHIPPED));
