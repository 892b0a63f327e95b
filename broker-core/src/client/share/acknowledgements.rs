//! The acknowledgements of one partition, and their form in a request.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use crate::protocol::{AcknowledgeType, AcknowledgementBatch};
use crate::sorted::sort_by_key;
use crate::types::Offset;

#[derive(Default)]
pub(super) struct Acknowledgements {
    /// The application's acknowledgements.
    pub records: BTreeMap<Offset, AcknowledgeType>,
    /// The acknowledgements that the consumer makes itself, for gaps and corrupt batches.
    pub skipped: Vec<AcknowledgementBatch>,
}

pub(super) fn batch(first_offset: Offset, last_offset: Offset, kind: AcknowledgeType) -> AcknowledgementBatch {
    AcknowledgementBatch {
        first_offset,
        last_offset,
        types: vec![kind],
    }
}

impl Acknowledgements {
    pub fn merge(&mut self, later: Acknowledgements) {
        self.records.extend(later.records);
        self.skipped.extend(later.skipped);
    }

    pub fn offsets(&self) -> Vec<(Offset, AcknowledgeType)> {
        self.records.iter().map(|(offset, kind)| (*offset, *kind)).collect()
    }

    pub fn has_renewal(&self) -> bool {
        self.records.values().any(|kind| *kind == AcknowledgeType::Renew)
    }

    /// The acknowledgements as batches in ascending offset order, each with a single type.
    pub fn batches(&self) -> Vec<AcknowledgementBatch> {
        let mut parts = self.skipped.clone();
        parts.extend(self.records.iter().map(|(offset, kind)| batch(*offset, *offset, *kind)));
        sort_by_key(&mut parts, |part| part.first_offset);
        let mut batches: Vec<AcknowledgementBatch> = Vec::new();
        for mut part in parts {
            let Some(last) = batches.last_mut() else {
                batches.push(part);
                continue;
            };
            // Parts overlap if a gap was acquired again after its lock had expired.
            if part.last_offset <= last.last_offset {
                continue;
            }
            part.first_offset = part.first_offset.max(last.last_offset.next());
            if part.first_offset == last.last_offset.next() && part.types == last.types {
                last.last_offset = part.last_offset;
            } else {
                batches.push(part);
            }
        }
        batches
    }
}
