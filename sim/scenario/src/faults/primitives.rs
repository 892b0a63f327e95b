//! The interface through which faults act on the simulated world.

use core::time::Duration;

use broker_core::config::{ByteRates, ConfigChange, QuotaEntity, QuotaKind};
use broker_core::disk::DiskError;
use broker_core::protocol::{ApiKey, Response};
use broker_core::types::NodeId;
use broker_core::types::acl::Acl;

use super::{Assignment, Member, NewOffset, Procedure, Scope, Target};

/// The index of a node in the world.
pub type Node = usize;

/// The operations and queries that the world offers to the fault that is acting on it.
pub trait Primitives {
    // ---- queries

    /// The nodes that a target currently denotes. Empty if that is unknown.
    fn resolve(&self, target: &Target) -> Vec<Node>;
    fn id(&self, node: Node) -> NodeId;
    /// The number of brokers and controllers. They have the lowest node indexes.
    fn servers(&self) -> usize;
    /// Whether a node's process exists, running or paused.
    fn is_alive(&self, node: Node) -> bool;
    fn has_power(&self, node: Node) -> bool;
    /// Whether a node runs a program.
    fn has_program(&self, node: Node) -> bool;
    /// Whether all servers run, no fault keeps one down, and every ISR is complete.
    fn is_in_sync(&self) -> bool;

    // ---- processes

    /// Kills a live process.
    fn kill(&mut self, node: Node);
    /// Cuts the power of a node, whether its process is alive or not.
    fn cut_power(&mut self, node: Node);
    fn start(&mut self, node: Node);
    /// Asks a process to shut down gracefully.
    fn request_stop(&mut self, node: Node);
    /// Keeps the process down, now or once it has exited. Calls nest: each needs its own `end_keep_down`.
    fn keep_down(&mut self, node: Node);
    /// Releases one `keep_down`. The process restarts when none is left.
    fn end_keep_down(&mut self, node: Node);
    /// Pauses the process, and returns the number of its current run. Calls nest: each needs its own `resume`.
    fn pause(&mut self, node: Node) -> u32;
    /// Releases one `pause`, if that run of the process is still alive.
    fn resume(&mut self, node: Node, run: u32);

    // ---- hardware

    /// Whether the metadata quorum can survive the loss of a node's disk.
    fn is_dispensable(&self, node: Node) -> bool;
    /// Kills a node's process, if it is alive, and gives the node an empty disk.
    fn replace_disk(&mut self, node: Node);
    /// Corrupts one batch in every partition log on the disk. Returns false if there was nothing to corrupt.
    fn damage_disk(&mut self, node: Node) -> bool;
    /// Makes disk operations take `factor` times as long.
    fn slow_disk(&mut self, node: Node, factor: f64);
    /// Undoes `slow_disk`.
    fn end_slow_disk(&mut self, node: Node, factor: f64);
    /// Stops the disk from completing operations. Calls nest: each needs its own `end_block_disk`.
    fn block_disk(&mut self, node: Node);
    /// Releases one `block_disk`. The waiting operations complete when none is left.
    fn end_block_disk(&mut self, node: Node);
    /// Makes a broker's appends wait. Calls nest: each needs its own `end_stall_appends`.
    fn stall_appends(&mut self, _node: Node) {}
    /// Releases one `stall_appends`. The appends continue when none is left.
    fn end_stall_appends(&mut self, _node: Node) {}
    /// Whether an append or another operation has had to wait since the stall began.
    fn has_stalled(&self, _node: Node) -> bool {
        false
    }
    /// Makes the disk operations to which `error` applies fail with it.
    fn fail_disk(&mut self, node: Node, error: DiskError);
    /// Undoes `fail_disk`.
    fn end_fail_disk(&mut self, node: Node, error: DiskError);
    /// Cuts the directed link from `from` to `to`. Calls nest: each needs its own `mend`.
    fn cut(&mut self, from: Node, to: Node);
    /// Removes one cut from the link.
    fn mend(&mut self, from: Node, to: Node);
    /// The number of cuts on the link.
    fn cuts(&self, from: Node, to: Node) -> u32;
    /// The number of messages on the link that faults have affected. `None` if the link is always in use while both
    /// ends run.
    fn affected_messages(&self, _from: Node, _to: Node) -> Option<u64> {
        None
    }
    /// Degrades the link until [`Primitives::restore_link`] is called.
    fn degrade(&mut self, from: Node, to: Node, degrade: Degradation);
    /// Undoes `degrade`.
    fn restore_link(&mut self, from: Node, to: Node);

    // ---- clocks

    /// Steps the wall clock by `nanos`, which may be negative. All nodes of a program share the clocks of its first
    /// node, so a call for any of its other nodes has no effect.
    fn jump_wall_clock(&mut self, node: Node, nanos: i64);
    /// Adds `drift` to the current drift of the node's clocks.
    fn drift_clocks(&mut self, node: Node, drift: Drift);

    // ---- messages

    /// Passes every message through `filter` until [`Primitives::end_filters`] is called.
    fn filter(&mut self, filter: Box<dyn Filter>);
    /// Removes this fault's filters, and sends the messages that they hold.
    fn end_filters(&mut self);

    /// Routes the connections that `clients` open through a load balancer, which forgets connections idle for longer
    /// than `idle_timeout`.
    fn add_load_balancer(&mut self, _clients: Vec<Node>, _idle_timeout: Duration) {}
    /// Removes the load balancer of this fault. The connections that it has forgotten are reset.
    fn remove_load_balancer(&mut self) {}

    // ---- programs and what they call

    /// Makes the work of a node's program take `factor` times as long.
    fn slow_program(&mut self, node: Node, factor: f64);
    /// Undoes `slow_program`.
    fn end_slow_program(&mut self, node: Node, factor: f64);
    /// Starts (`begins`) or ends one fault's stalling of the threads of a node's real process. Stalls also apply after
    /// a restart.
    fn set_stalls(&mut self, _node: Node, _longest: Duration, _begins: bool) {}
    /// Pauses a program while the rest of its process keeps running. Returns the number of the process's current run.
    fn hold_program(&mut self, node: Node) -> u32;
    /// Undoes `hold_program`, if that run of the process is still alive.
    fn release_program(&mut self, node: Node, run: u32);
    /// Makes a service refuse calls. Returns how many calls it has refused so far, or `None` if there is no such
    /// service.
    fn close_service(&mut self, name: &str) -> Option<u64>;
    /// Undoes `close_service`.
    fn open_service(&mut self, name: &str);
    /// How many calls a service has refused because of faults.
    fn refused(&self, service: &str) -> u64;
    /// Raises a topic's partition count to `partitions`.
    fn create_partitions(&mut self, topic: &str, partitions: u32);
    /// Deletes a topic's records before the offset `before`, or all committed records. Returns false if there is no
    /// such topic.
    fn delete_records(&mut self, topic: &str, before: Option<u32>) -> bool;
    /// Deletes a topic. Returns false if there is no such topic.
    fn delete_topic(&mut self, topic: &str) -> bool;
    /// Recreates a deleted topic with its former partition count and config.
    fn recreate_topic(&mut self, topic: &str);
    /// Changes a topic's config. Returns false if there is no such topic or no admin client.
    fn alter_config(&mut self, _topic: &str, _changes: Vec<(String, ConfigChange)>) -> bool {
        false
    }
    /// Changes a broker's dynamic configs or, with `None`, the cluster-wide defaults. Returns false if there is no
    /// admin client.
    fn alter_broker_config(&mut self, _broker: Option<NodeId>, _changes: Vec<(String, ConfigChange)>) -> bool {
        false
    }
    /// Sets client quotas, or removes those that are `None`. Returns false if there is no admin client.
    fn alter_quota(&mut self, _entity: QuotaEntity, _changes: Vec<(QuotaKind, Option<u64>)>) -> bool {
        false
    }
    /// The initial quotas that the scenario declares for an entity.
    fn declared_quota(&self, _entity: &QuotaEntity) -> ByteRates {
        ByteRates::default()
    }

    // ---- cluster membership and reassignments

    /// The brokers that have joined and have not been removed.
    fn members(&self) -> Vec<Member> {
        Vec::new()
    }
    /// The replicas of each partition, or its target replicas if it is being reassigned.
    fn assignments(&self) -> Vec<Assignment> {
        Vec::new()
    }
    /// Whether the broker with this id has no replicas, and is not needed for topics that have yet to be created.
    fn is_drained(&self, _broker: u32) -> bool {
        false
    }
    /// Starts a spare broker. Returns false if there is none.
    fn add_broker(&mut self) -> bool {
        false
    }
    /// Shuts a broker down permanently and unregisters it. Returns false if it is not a member.
    fn remove_broker(&mut self, _broker: u32) -> bool {
        false
    }
    /// Reassigns partitions to these replicas. Returns false if none of the partitions exists.
    fn reassign(&mut self, _targets: Vec<Assignment>, _procedure: Procedure) -> bool {
        false
    }
    /// Cancels the reassignments of a topic, or of all topics. Returns false if there are none.
    fn cancel_reassignments(&mut self, _topic: Option<&str>) -> bool {
        false
    }

    // ---- admin commands, which the cluster may reject

    /// Starts resetting a group's offsets.
    fn reset_offsets(&mut self, _group: &str, _scope: Scope, _to: NewOffset) {}
    /// Requests preferred or unclean leader elections.
    fn elect_leaders(&mut self, _scope: Scope, _is_unclean: bool) {}

    // ---- ACLs

    /// Starts (`begins`) or ends one fault's revocation of these ACLs.
    fn set_acls_revoked(&mut self, _acls: Vec<Acl>, _begins: bool) {}
    /// The number of requests that the authorizer has denied to this user, or to all users for `*`.
    fn refused_requests(&self, _user: &str) -> u64 {
        0
    }

    // ---- credentials

    /// Revokes a user's credentials until a matching `end_revoke`. Returns false if the trial has no real clients.
    fn revoke(&mut self, _user: &str) -> bool {
        false
    }
    /// Releases one `revoke`.
    fn end_revoke(&mut self, _user: &str) {}
    /// The number of a user's logins that failed because of `revoke`.
    fn refused_logins(&self, _user: &str) -> u64 {
        0
    }

    /// The nodes that a target currently denotes and whose process is alive.
    fn alive(&self, target: &Target) -> Vec<Node> {
        let mut nodes = self.resolve(target);
        nodes.retain(|node| self.is_alive(*node));
        nodes
    }

    /// All (from, to) pairs of distinct nodes that the two targets denote.
    fn pairs(&self, from: &Target, to: &Target) -> Vec<(Node, Node)> {
        let to = self.resolve(to);
        let from = self.resolve(from).into_iter();
        from.flat_map(|from| to.iter().map(move |to| (from, *to)))
            .filter(|(from, to)| from != to)
            .collect()
    }
}

/// The loss and delay on a degraded link.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Degradation {
    /// Probability that a message is lost.
    pub drop: f64,
    /// Added latency in nanoseconds.
    pub delay: u64,
}

/// Clock drift, in parts per million.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Drift {
    /// The drift of the wall clock, which is used for timestamps.
    pub wall: i64,
    /// The drift of the monotonic clock, which is used for timeouts.
    pub monotonic: i64,
}

/// Intercepts messages that are about to be sent.
pub trait Filter {
    /// Decides what happens to a Kafka message.
    fn pass(&mut self, message: &mut PassingMessage<'_>) -> Disposition;

    /// Decides what happens to bytes between two programs.
    fn pass_bytes(&mut self, _bytes: &PassingBytes<'_>) -> Disposition {
        Disposition::Sent
    }

    /// Whether a held request is released when another request follows on its connection.
    fn yields(&self) -> bool {
        false
    }

    /// If these bytes begin an HTTP request that should be rejected before it reaches the server, the status to respond
    /// with.
    fn rejects(&self, _bytes: &PassingBytes<'_>) -> Option<u16> {
        None
    }
}

/// Bytes that one program is about to send to another, or the end of the stream. They are not yet held by any fault.
#[derive(Default)]
pub struct PassingBytes<'a> {
    pub from: Node,
    pub to: Node,
    /// Whether the bytes go from the server to the client.
    pub is_response: bool,
    /// Whether the bytes begin a request or a reply.
    pub is_first: bool,
    /// The label of the exchange that the bytes belong to.
    pub label: Option<&'a str>,
}

/// A message that is about to be sent.
pub struct PassingMessage<'a> {
    pub from: Node,
    pub to: Node,
    /// Whether the message is already held behind another message.
    pub is_held: bool,
    pub api: ApiKey,
    /// The response, or `None` if the message is a request.
    pub response: Option<&'a mut Response>,
}

/// A filter's decision about a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Disposition {
    /// The message is sent unchanged.
    Sent,
    /// The message is sent after being modified.
    Changed,
    /// The message and all later ones on its connection are lost. The connection is reset when the fault ends.
    Lost,
    /// The message and all later ones on its connection wait until the fault ends.
    Held,
}
