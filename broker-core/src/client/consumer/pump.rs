//! Sends whatever the consumer may send now.

use alloc::vec::Vec;

use crate::machine::{Channel, Instant, earliest};
use crate::sorted::SortedMap;
use crate::types::NodeId;

use super::Consumer;
use super::assignment::Stage;
use super::offset_fetcher;
use super::pending::{LookupKind, PendingRequest};

impl Consumer {
    pub(super) fn pump(&mut self, now: Instant) {
        (self.wake, self.needs_poll) = (None, false);
        self.pump_group(now);
        if self.network.has_abandoned() {
            self.close_connections(now);
            self.pump_group(now);
        }
        self.expire_read_replicas(now);
        self.send_metadata_request(now);
        self.send_lookups(now);
        self.send_fetches(now);
    }

    fn send_metadata_request(&mut self, now: Instant) {
        if self.metadata.refresh_at().is_none_or(|due| due > now) {
            return;
        }
        let mut cx = context!(self, now);
        if let Some(node) = self.metadata.any_broker(&mut cx, &mut self.network) {
            let request = self.metadata.request();
            let to = (node, Channel::Client);
            self.network
                .request(&mut cx, to, request.into(), PendingRequest::Metadata);
        }
    }

    /// Processes the partitions that have changed or are waiting: updates their fetch sessions, and sends any offset
    /// lookups to their leaders.
    fn send_lookups(&mut self, now: Instant) {
        let mut groups: SortedMap<(NodeId, LookupKind), Vec<usize>> = SortedMap::new();
        for index in self.assigned.unsettled().collect::<Vec<_>>() {
            let partition = self.assigned.at(index);
            // Kafka's consumer refreshes metadata for a missing leader in order to fetch or reset, but not in order to
            // validate.
            let needs_leader = matches!(partition.stage(), Stage::Fetch | Stage::Reset(_));
            let is_unknown = partition
                .id()
                .is_some_and(|id| !self.metadata.knows(id) || needs_leader && self.metadata.is_outdated(id));
            if is_unknown {
                // The metadata does not list this partition yet, or has an older leader epoch than its committed
                // offset.
                self.metadata.request_update();
            }
            let Some(kind) = offset_fetcher::kind(partition.stage()) else {
                let (fetcher, assigned) = (&mut self.fetcher, &mut self.assigned);
                let next = fetcher.update(assigned, index, is_unknown, &self.config, now);
                self.wake = earliest([self.wake, next]);
                continue;
            };
            self.fetcher.stop(&mut self.assigned, index);
            let partition = self.assigned.at(index);
            let Some((node, _)) = partition.leader().filter(|_| partition.wants_request()) else {
                continue;
            };
            let to = (node, Channel::Client);
            let Some(ready_at) = self.network.ready_at(to) else {
                continue;
            };
            let at = ready_at.max(partition.retry_at);
            if at > now {
                self.wake_at(at);
            } else if self.network.ready(&mut context!(self, now), to) {
                groups.entry((node, kind)).or_default().push(index);
            }
        }
        for ((node, kind), indexes) in groups {
            let tokens = self.assigned.begin_request(&indexes);
            let request =
                offset_fetcher::request(&self.assigned, kind, &indexes, &self.config, &self.unread, self.wall);
            let pending = PendingRequest::Partitions { kind, tokens };
            let to = (node, Channel::Client);
            self.network.request(&mut context!(self, now), to, request, pending);
        }
    }

    /// Sends a fetch to each broker that is due for one and ready.
    fn send_fetches(&mut self, now: Instant) {
        for (node, source) in self.fetcher.due(&mut self.assigned) {
            let to = (node, Channel::Client);
            let Some(ready_at) = self.network.ready_at(to) else {
                continue;
            };
            let ready_at = ready_at.max(self.fetches_paused_until);
            if ready_at > now {
                self.wake = earliest([self.wake, Some(ready_at)]);
            } else if self.network.ready(&mut context!(self, now), to) {
                let request = source.fetch(&self.config).into();
                let pending = PendingRequest::Fetch { to: node };
                self.network.request(&mut context!(self, now), to, request, pending);
            }
        }
    }
}
