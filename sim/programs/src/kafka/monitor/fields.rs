//! Reads the fields of Kafka's internal records, for which `kafka-protocol` has no types. `None` means malformed.

use std::collections::BTreeMap;

use broker_core::protocol::varint::take_unsigned;
use broker_core::types::{NodeId, TopicId};
use bytes::Buf;

#[derive(Clone, Copy)]
pub(super) struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    pub fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    pub fn i8(&mut self) -> Option<i8> {
        self.0.try_get_i8().ok()
    }

    pub fn i16(&mut self) -> Option<i16> {
        self.0.try_get_i16().ok()
    }

    pub fn i32(&mut self) -> Option<i32> {
        self.0.try_get_i32().ok()
    }

    pub fn i64(&mut self) -> Option<i64> {
        self.0.try_get_i64().ok()
    }

    pub fn topic_id(&mut self) -> Option<TopicId> {
        self.0.try_get_u128().ok().map(TopicId)
    }

    /// Reads a node id. Also `None` for -1, which means no node.
    pub fn node(&mut self) -> Option<NodeId> {
        self.i32()?.try_into().ok().map(NodeId)
    }

    pub fn varint(&mut self) -> Option<usize> {
        take_unsigned(&mut self.0, 5)?.try_into().ok()
    }

    pub fn string(&mut self) -> Option<&'a str> {
        let length = self.i16()?.try_into().ok()?;
        str::from_utf8(self.take(length)?).ok()
    }

    /// Reads a compact string. Also `None` for a null string.
    pub fn compact_string(&mut self) -> Option<&'a str> {
        let length = self.varint()?.checked_sub(1)?;
        str::from_utf8(self.take(length)?).ok()
    }

    pub fn nodes(&mut self) -> Option<Vec<NodeId>> {
        (1..self.varint()?).map(|_| self.node()).collect()
    }

    pub fn tagged(&mut self) -> Option<BTreeMap<usize, Fields<'a>>> {
        let fields = (0..self.varint()?).map(|_| {
            let tag = self.varint()?;
            let size = self.varint()?;
            Some((tag, Fields(self.take(size)?)))
        });
        fields.collect()
    }
}
