//! Real Apache Kafka in a trial, for `trial confirm`.
//!
//! An [`Installation`] has the jars, and a [`Cluster`] the files and the command of each node. The gateway runs the
//! nodes and holds the sockets. It translates messages with a [`Codec`], so that faults, simulated clients and checks
//! see the same types as with the model.
//!
//! Unlike the model, real Kafka reports no trace events, so [`Monitor`] derives them from the nodes' segment files and
//! responses. It sends no requests of its own, and so does not disturb the trial.

mod authorizer;
mod cluster;
mod installation;
#[cfg(target_os = "linux")]
mod monitor;
mod protocol;
mod segment_sizes;
mod settings;

pub use cluster::{CLIENT_PORT, Cluster, Layout, Node};
pub use installation::{Error, Installation};
#[cfg(target_os = "linux")]
pub use monitor::{Monitor, UnsyncedFrom};
pub use protocol::{Codec, Pending, api_of, is_error_response, login};
pub use segment_sizes::raise_segment_sizes;
