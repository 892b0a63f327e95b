//! What a world can do for faults.

use core::time::Duration;

use broker_core::config::{ByteRates, ConfigChange, QuotaEntity, QuotaKind};
use broker_core::disk::DiskError;
use broker_core::protocol::{ApiKey, Response};
use broker_core::types::NodeId;
use broker_core::types::acl::Acl;

use super::{Assignment, Member, NewOffset, Procedure, Scope, Target};

/// The place of a node in the world.
pub type Node = usize;

/// What a world can do, and what it can say, for the fault that acts on it.
pub trait Primitives {
    // ---- what there is

    /// The nodes that a target means now; none if nobody knows.
    fn resolve(&self, target: &Target) -> Vec<Node>;
    /// The id of a node.
    fn id(&self, node: Node) -> NodeId;
    /// How many brokers and controllers there are; they are the first nodes.
    fn servers(&self) -> usize;
    /// Whether a node's process is there, be it running or paused.
    fn is_alive(&self, node: Node) -> bool;
    /// Whether a node has power.
    fn has_power(&self, node: Node) -> bool;
    /// Whether a node's process is that of a program.
    fn has_program(&self, node: Node) -> bool;
    /// Whether all servers run, no fault keeps one down, and every ISR is complete.
    fn is_in_sync(&self) -> bool;

    // ---- processes

    /// Ends a process that is alive.
    fn kill(&mut self, node: Node);
    /// Cuts the power of a node, whether its process is alive or not.
    fn cut_power(&mut self, node: Node);
    /// Starts a process.
    fn start(&mut self, node: Node);
    /// Asks a process to shut down gracefully.
    fn ask_to_stop(&mut self, node: Node);
    /// One more fault keeps the process down, or will once it has ended.
    fn keep_down(&mut self, node: Node);
    /// One fault less does: without any, the process starts.
    fn end_keep_down(&mut self, node: Node);
    /// One more fault pauses the process. Returns which run of it.
    fn pause(&mut self, node: Node) -> u32;
    /// One fault less does, if that run is still alive.
    fn resume(&mut self, node: Node, run: u32);

    // ---- hardware

    /// Whether the metadata quorum can do without what a node has on its disk.
    fn is_dispensable(&self, node: Node) -> bool;
    /// Ends a node's process, if there is one, and gives the node an empty disk.
    fn replace_disk(&mut self, node: Node);
    /// Damages a batch in every partition's log on the disk. Whether there is any.
    fn damage_disk(&mut self, node: Node) -> bool;
    /// The disk takes `factor` times as long.
    fn slow_disk(&mut self, node: Node, factor: f64);
    /// It does no more.
    fn end_slow_disk(&mut self, node: Node, factor: f64);
    /// One more fault keeps the disk from answering.
    fn block_disk(&mut self, node: Node);
    /// One fault less does: without any, it answers everything.
    fn end_block_disk(&mut self, node: Node);
    /// One more fault makes a broker's appends wait.
    fn stall_appends(&mut self, _node: Node) {}
    /// One fault less does: without any, they go on.
    fn end_stall_appends(&mut self, _node: Node) {}
    /// Whether an append or another operation has had to wait since the stall began.
    fn has_stalled(&self, _node: Node) -> bool {
        false
    }
    /// What is asked of the disk fails, as far as this error has to do with it.
    fn fail_disk(&mut self, node: Node, error: DiskError);
    /// It does no more.
    fn end_fail_disk(&mut self, node: Node, error: DiskError);
    /// Lays one more cut on the link from one node to the other.
    fn cut(&mut self, from: Node, to: Node);
    /// Takes one away.
    fn mend(&mut self, from: Node, to: Node);
    /// How many cuts lie on the link.
    fn cuts(&self, from: Node, to: Node) -> u32;
    /// How many messages have met a fault on the link. `None` if the link is known to be in use while its ends run.
    fn affected_messages(&self, _from: Node, _to: Node) -> Option<u64> {
        None
    }
    /// Messages on the link suffer this, until [`Primitives::relieve`].
    fn trouble(&mut self, from: Node, to: Node, trouble: Trouble);
    /// They do no more.
    fn relieve(&mut self, from: Node, to: Node);

    // ---- clocks

    /// The wall clock jumps by so many nanoseconds, forward or back. All nodes of a program have the clocks of the first of
    /// them, and those of the others do nothing by themselves.
    fn jump_wall_clock(&mut self, node: Node, nanos: i64);
    /// The clocks gain so many parts per million more than they did.
    fn drift_clocks(&mut self, node: Node, drift: Drift);

    // ---- messages

    /// Has every message pass this, until [`Primitives::end_filters`].
    fn filter(&mut self, filter: Box<dyn Filter>);
    /// Ends the filters of this fault: what they hold is sent.
    fn end_filters(&mut self);

    /// The connections that these nodes open pass a load balancer, which forgets those that are idle for longer than this.
    fn add_load_balancer(&mut self, _clients: Vec<Node>, _idle_timeout: Duration) {}
    /// Removes the load balancer of this fault. The connections that it has forgotten are reset.
    fn remove_load_balancer(&mut self) {}

    // ---- programs and what they call

    /// The work of a node's program takes `factor` times as long.
    fn slow_program(&mut self, node: Node, factor: f64);
    /// It does no more.
    fn end_slow_program(&mut self, node: Node, factor: f64);
    /// One more fault stalls the threads of a node's real process, in this run and later ones, or one less does.
    fn set_stalls(&mut self, _node: Node, _longest: Duration, _begins: bool) {}
    /// A program is paused, and all else in its process goes on. Returns which run of the process.
    fn hold_program(&mut self, node: Node) -> u32;
    /// It goes on, if that run is still alive.
    fn release_program(&mut self, node: Node, run: u32);
    /// Closes a service. Returns how many calls it has refused so far; none if there is no such service.
    fn close_service(&mut self, name: &str) -> Option<u64>;
    /// Opens it again.
    fn open_service(&mut self, name: &str);
    /// How many calls a service has refused because of faults.
    fn refused(&self, service: &str) -> u64;
    /// Has a topic given more partitions.
    fn create_partitions(&mut self, topic: &str, partitions: u32);
    /// Has the records of a topic deleted that lie before an offset, or all that are committed. Whether there is one of this
    /// name.
    fn delete_records(&mut self, topic: &str, before: Option<u32>) -> bool;
    /// Has a topic deleted. Whether there is one of this name.
    fn delete_topic(&mut self, topic: &str) -> bool;
    /// Has a deleted topic recreated, with the partitions and settings that it had.
    fn make_topic_anew(&mut self, topic: &str);
    /// Has settings of a topic changed. Returns false if there is no such topic, or no administrator to do it.
    fn alter_config(&mut self, _topic: &str, _changes: Vec<(String, ConfigChange)>) -> bool {
        false
    }
    /// Has dynamic configs of a broker changed, or the cluster default. Returns false if there is no administrator.
    fn alter_broker_config(&mut self, _broker: Option<NodeId>, _changes: Vec<(String, ConfigChange)>) -> bool {
        false
    }
    /// Has client quotas set, or removed with `None`. Returns false if there is no administrator.
    fn alter_quota(&mut self, _entity: QuotaEntity, _changes: Vec<(QuotaKind, Option<u64>)>) -> bool {
        false
    }
    /// The quotas that the scenario gives an entity from the start.
    fn declared_quota(&self, _entity: &QuotaEntity) -> ByteRates {
        ByteRates::default()
    }

    // ---- brokers that join and leave, and partitions that move

    /// The brokers that have joined and have not been removed.
    fn members(&self) -> Vec<Member> {
        Vec::new()
    }
    /// The replicas that each partition has, or will have after its move.
    fn assignments(&self) -> Vec<Assignment> {
        Vec::new()
    }
    /// Whether the broker with this number has no replica, and can be spared for the topics that are still to be created.
    fn is_drained(&self, _broker: u32) -> bool {
        false
    }
    /// Starts a spare broker. Returns false if there is none.
    fn add_broker(&mut self) -> bool {
        false
    }
    /// Shuts a broker down for good, and has it unregistered. Returns false if it is no member.
    fn remove_broker(&mut self, _broker: u32) -> bool {
        false
    }
    /// Has partitions moved to these replicas. Returns false if none of them exists.
    fn reassign(&mut self, _targets: Vec<Assignment>, _procedure: Procedure) -> bool {
        false
    }
    /// Has the moves of a topic cancelled, or all. Returns false if there are none.
    fn cancel_reassignments(&mut self, _topic: Option<&str>) -> bool {
        false
    }

    // ---- commands of an operator, which the cluster may refuse

    /// Starts to reset the offsets of a group.
    fn reset_offsets(&mut self, _group: &str, _scope: Scope, _to: NewOffset) {}
    /// Asks for preferred or unclean elections.
    fn elect_leaders(&mut self, _scope: Scope, _is_unclean: bool) {}

    // ---- ACLs

    /// One more fault revokes these ACLs, or one less does.
    fn set_acls_revoked(&mut self, _acls: Vec<Acl>, _begins: bool) {}
    /// How often the authorizer has refused this user, or with `*` any.
    fn refused_requests(&self, _user: &str) -> u64 {
        0
    }

    // ---- credentials

    /// One more fault revokes a user's credentials. Returns false if the trial has no real clients.
    fn revoke(&mut self, _user: &str) -> bool {
        false
    }
    /// One fault less does.
    fn end_revoke(&mut self, _user: &str) {}
    /// How many logins of a user have failed because of such faults.
    fn refused_logins(&self, _user: &str) -> u64 {
        0
    }

    /// The nodes that a target means now and whose process is alive.
    fn alive(&self, target: &Target) -> Vec<Node> {
        let mut nodes = self.resolve(target);
        nodes.retain(|node| self.is_alive(*node));
        nodes
    }

    /// Every pair of two different nodes that the targets mean.
    fn pairs(&self, from: &Target, to: &Target) -> Vec<(Node, Node)> {
        let to = self.resolve(to);
        let from = self.resolve(from).into_iter();
        from.flat_map(|from| to.iter().map(move |to| (from, *to)))
            .filter(|(from, to)| from != to)
            .collect()
    }
}

/// What the messages of a link suffer.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Trouble {
    /// Probability that a message is lost.
    pub drop: f64,
    /// Added latency in nanoseconds.
    pub delay: u64,
}

/// What clocks gain, in parts per million.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Drift {
    /// The wall clock, which says what time it is.
    pub wall: i64,
    /// The monotonic clock, by which timeouts go.
    pub monotonic: i64,
}

/// Looks at messages that are about to be sent.
pub trait Filter {
    /// What becomes of a message.
    fn pass(&mut self, message: &mut Passing<'_>) -> Fate;

    /// What becomes of bytes between two programs.
    fn pass_bytes(&mut self, _bytes: &PassingBytes<'_>) -> Fate {
        Fate::Sent
    }

    /// Whether a request that it holds is released when another follows on its connection.
    fn yields(&self) -> bool {
        false
    }

    /// The status with which the HTTP request that begins with these bytes is answered, instead of by its server.
    fn rejects(&self, _bytes: &PassingBytes<'_>) -> Option<u16> {
        None
    }
}

/// Bytes that one program is about to send to another, or the end of their stream. No fault holds them yet.
#[derive(Default)]
pub struct PassingBytes<'a> {
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
    /// Whether they go from the server to the client.
    pub is_response: bool,
    /// Whether a request or a reply begins with them.
    pub is_first: bool,
    /// The label of their exchange.
    pub label: Option<&'a str>,
}

/// A message that is about to be sent.
pub struct Passing<'a> {
    /// The sender.
    pub from: Node,
    /// The receiver.
    pub to: Node,
    /// Whether it is held anyway, behind another message.
    pub is_held: bool,
    /// Its API.
    pub api: ApiKey,
    /// The response, if it is no request.
    pub response: Option<&'a mut Response>,
}

/// What becomes of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate {
    /// It is sent.
    Sent,
    /// It is sent otherwise than it was.
    Changed,
    /// It never arrives, and nor does anything behind it on its connection, which is reset when the fault ends.
    Lost,
    /// It waits until the fault ends, and so does all behind it on its connection.
    Held,
}
