//! Responses that are assembled from parts that complete separately.

use crate::machine::{Context, ReplyTo};
use crate::protocol::Response;
use crate::sorted::SortedMap;

/// Identifies a response that is being assembled.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct ResponseId(u64);

/// Responses that are sent once all their parts are filled in.
pub(crate) struct PartialResponses<R> {
    begun: u64,
    open: SortedMap<ResponseId, Partial<R>>,
}

struct Partial<R> {
    reply_to: ReplyTo,
    response: R,
    missing: usize,
}

impl<R: Into<Response>> PartialResponses<R> {
    pub fn new() -> PartialResponses<R> {
        PartialResponses {
            begun: 0,
            open: SortedMap::new(),
        }
    }

    /// Holds `response` back until [`PartialResponses::fill`] has been called `parts` times.
    pub fn begin(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, response: R, parts: usize) -> ResponseId {
        self.begun += 1;
        let id = ResponseId(self.begun);
        let partial = Partial {
            reply_to,
            response,
            missing: parts + 1,
        };
        self.open.insert(id, partial);
        // Fill the extra part counted above, so that a response with no parts is sent at once.
        self.fill(ctx, id, |_| {});
        id
    }

    /// Fills in one part, and sends the response if it was the last.
    pub fn fill(&mut self, ctx: &mut Context<'_>, id: ResponseId, part: impl FnOnce(&mut R)) {
        let partial = self.open.get_mut(&id).expect("each part is filled in once");
        part(&mut partial.response);
        partial.missing -= 1;
        if partial.missing == 0
            && let Some(complete) = self.open.remove(&id)
        {
            ctx.out.respond(complete.reply_to, complete.response.into());
        }
    }
}
