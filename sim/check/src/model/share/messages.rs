//! A common view of ShareFetch and ShareAcknowledge, which both carry acknowledgements.

use broker_core::protocol::{AcknowledgementBatch, ErrorCode, Request, Response, ShareSessionEpoch};
use broker_core::types::{GroupId, MemberId, Offset, TopicPartition};
use sim_events::history::{Link, SimTime};

/// A request about a share group, with its response.
#[derive(Clone, Copy)]
pub(crate) struct ShareExchange<'a> {
    pub link: Link,
    pub sent: SimTime,
    pub request: &'a Request,
    pub response: &'a Response,
}

impl<'a> ShareExchange<'a> {
    pub fn new(link: Link, sent: SimTime, request: &'a Request, response: &'a Response) -> ShareExchange<'a> {
        ShareExchange {
            link,
            sent,
            request,
            response,
        }
    }
}

/// A request within a share session.
#[derive(Clone, Copy)]
pub(crate) struct SessionRequest<'a> {
    pub group: &'a GroupId,
    pub member: &'a MemberId,
    pub epoch: ShareSessionEpoch,
    pub partitions: &'a [(TopicPartition, Vec<AcknowledgementBatch>)],
}

impl SessionRequest<'_> {
    pub fn of(request: &Request) -> Option<SessionRequest<'_>> {
        let (group, member, epoch, partitions) = match request {
            Request::ShareFetch(body) => (&body.group, &body.member, body.session_epoch, &body.partitions),
            Request::ShareAcknowledge(body) => (&body.group, &body.member, body.session_epoch, &body.partitions),
            _ => return None,
        };
        Some(SessionRequest {
            group,
            member,
            epoch,
            partitions,
        })
    }

    pub fn has_acknowledgements(&self) -> bool {
        self.partitions.iter().any(|(_, batches)| !batches.is_empty())
    }
}

/// Whether the share group rules inspect this request.
#[inline]
pub(crate) fn is_share_request(request: &Request) -> bool {
    matches!(
        request,
        Request::ShareFetch(_)
            | Request::ShareAcknowledge(_)
            | Request::ShareGroupHeartbeat(_)
            | Request::AlterShareGroupOffsets(_)
            | Request::ReadShareGroupState(_)
            | Request::WriteShareGroupState(_)
    )
}

/// The error code that a response gives for a partition's acknowledgements.
pub(crate) fn acknowledge_result(response: &Response, partition: TopicPartition) -> Option<ErrorCode> {
    match response {
        Response::ShareFetch(body) if body.error.is_ok() => Some(
            body.partitions
                .iter()
                .find(|result| result.partition == partition)?
                .acknowledge_error,
        ),
        Response::ShareAcknowledge(body) if body.error.is_ok() => Some(
            body.partitions
                .iter()
                .find(|result| result.partition == partition)?
                .error,
        ),
        _ => None,
    }
}

/// The offsets from `first` to `last`, inclusive.
pub(crate) fn offsets(first: Offset, last: Offset) -> impl Iterator<Item = Offset> + Clone {
    (first.0.max(0)..=last.0).map(Offset)
}
