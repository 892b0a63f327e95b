//! Real Apache Kafka in a trial, for `trial confirm`.
//!
//! An [`Installation`] has the jars, and a [`Cluster`] the files and the command of each node. The gateway runs the
//! nodes and holds the sockets. It translates messages with a [`Codec`], so that faults, simulated clients and checks
//! see the same types as with the model.
//!
//! Kafka reports no facts, so [`Facts`] derives them from the nodes' segment files and responses. It sends no request of
//! its own, and so does not disturb the trial.

mod authorizer;
mod cluster;
#[cfg(target_os = "linux")]
mod facts;
mod installation;
mod protocol;
mod segment_sizes;
mod settings;

pub use cluster::{CLIENT_PORT, Cluster, Layout, Node};
#[cfg(target_os = "linux")]
pub use facts::{Facts, UnsyncedFrom};
pub use installation::{Error, Installation};
pub use protocol::{Codec, Pending, api_of, is_refusal, login};
pub use segment_sizes::raise_segment_sizes;
