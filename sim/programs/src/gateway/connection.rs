//! A client's connection to a broker port, split into Kafka frames.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes, BytesMut};
use sim_world::world::external::Arrival;
use socket2::Socket;

use crate::gateway::channel::Channel;

/// Kafka's `socket.request.max.bytes`.
pub(crate) const MAX_FRAME: usize = 100 << 20;
/// A frame has to be complete this long after its first byte.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for a connection that has sent nothing. The broker closes idle connections, but only learns of one from
/// its first frame.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(600);
/// Reading from a connection pauses at this many requests in flight, or at `MAX_UNSENT` bytes of unsent responses.
const MAX_IN_FLIGHT: usize = 16;
const MAX_UNSENT: usize = 4 << 20;

pub(crate) struct Connection {
    stream: Socket,
    pub client: usize,
    channel: Channel,
    /// The reason for a failed login, until it is reported.
    pub warning: Option<String>,
    inbox: BytesMut,
    /// The sizes of the unfinished requests, oldest first.
    in_flight: VecDeque<usize>,
    outbox: VecDeque<Bytes>,
    unsent: usize,
    /// When the connection is closed, unless a frame is complete by then.
    deadline: Option<Instant>,
    /// Whether the world has closed the connection. It then only lives until its responses are written.
    pub is_closing: bool,
}

/// The end of a connection, with a reason if the client was at fault.
pub(crate) struct Ended(pub Option<String>);

impl Connection {
    pub fn new(stream: Socket, client: usize, channel: Channel, now: Instant) -> Connection {
        Connection {
            stream,
            client,
            channel,
            warning: None,
            inbox: BytesMut::new(),
            in_flight: VecDeque::new(),
            outbox: VecDeque::new(),
            unsent: 0,
            deadline: Some(now + FIRST_FRAME_TIMEOUT),
            is_closing: false,
        }
    }

    /// The number of bytes that this connection has buffered.
    pub fn buffered(&self) -> usize {
        self.inbox.len() + self.in_flight.iter().sum::<usize>() + self.unsent
    }

    /// Whether the client may have sent requests that have not been read, even if the socket signals nothing new.
    pub fn has_backlog(&self) -> bool {
        !self.inbox.is_empty() || self.in_flight.len() >= MAX_IN_FLIGHT || self.unsent >= MAX_UNSENT
    }

    pub fn is_overdue(&self, now: Instant) -> bool {
        self.deadline.is_some_and(|deadline| deadline < now)
    }

    pub fn is_flushed(&self) -> bool {
        self.outbox.is_empty()
    }

    /// Reads the available frames, up to about `budget` bytes. Returns whether more may be waiting.
    pub fn read(
        &mut self,
        scratch: &mut [u8],
        mut budget: usize,
        now: Instant,
        arrivals: &mut Vec<Arrival>,
    ) -> Result<bool, Ended> {
        loop {
            if let Some((result, warning)) = self.channel.take_result() {
                arrivals.push(result);
                self.warning = warning;
            }
            if self.is_muted() {
                // Suspend the frame timeout, since the delay is now the gateway's and not the client's.
                self.deadline.take_if(|_| !self.is_closing);
                return Ok(false);
            }
            if let Some(frame) = self.next_frame()? {
                self.in_flight.push_back(frame.len());
                self.deadline = None;
                arrivals.push(self.channel.admit(frame, now).map_err(|why| Ended(Some(why)))?);
                continue;
            }
            if !self.inbox.is_empty() {
                let deadline = now + FRAME_TIMEOUT;
                self.deadline = Some(self.deadline.map_or(deadline, |set| set.min(deadline)));
            }
            if budget == 0 {
                return Ok(true);
            }
            match self.stream.read(scratch) {
                Ok(0) => return Err(Ended(None)),
                Ok(count) => {
                    if let Some(reply) = self.channel.receive(&scratch[..count], &mut self.inbox) {
                        self.enqueue(reply);
                        self.write();
                    }
                    budget = budget.saturating_sub(count);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(_) => return Err(Ended(None)),
            }
        }
    }

    fn is_muted(&self) -> bool {
        let is_exclusive = self.inbox.get(4..).is_some_and(|next| self.channel.is_exclusive(next));
        let max_in_flight = if is_exclusive { 1 } else { MAX_IN_FLIGHT };
        self.is_closing
            || self.channel.has_failed()
            || self.in_flight.len() >= max_in_flight
            || self.unsent >= MAX_UNSENT
    }

    fn next_frame(&mut self) -> Result<Option<Bytes>, Ended> {
        let Some(size) = self.inbox.first_chunk().copied().map(i32::from_be_bytes) else {
            return Ok(None);
        };
        let limit = self.channel.frame_limit().unwrap_or(MAX_FRAME);
        let size = usize::try_from(size)
            .ok()
            .filter(|size| *size <= limit)
            .ok_or_else(|| {
                Ended(Some(format!(
                    "a frame claims {size} bytes, and the limit is {limit}; check the client's `security.protocol`"
                )))
            })?;
        if self.inbox.len() < 4 + size {
            return Ok(None);
        }
        self.inbox.advance(4);
        let frame = self.inbox.split_to(size).freeze();
        if self.inbox.is_empty() {
            // An idle connection should not keep the buffer of its largest frame.
            self.inbox = BytesMut::new();
        }
        Ok(Some(frame))
    }

    /// Completes the oldest request, and queues its response if it has one.
    pub fn finish(&mut self, response: Option<Bytes>) {
        self.in_flight.pop_front();
        if let Some(response) = response {
            let sealed = self.channel.seal(response);
            self.enqueue(sealed);
        }
    }

    /// Responds to the waiting login frame, which has now reached its broker. `wall_ms` is that broker's wall clock.
    pub fn respond_to_login(&mut self, wall_ms: i64) {
        let response = self.channel.reply(wall_ms);
        self.finish(response);
    }

    fn enqueue(&mut self, bytes: Bytes) {
        if !bytes.is_empty() {
            self.unsent += bytes.len();
            self.outbox.push_back(bytes);
        }
    }

    pub fn close(&mut self, now: Instant) {
        if let Some(last) = self.channel.close() {
            self.enqueue(last);
        }
        self.is_closing = true;
        self.deadline = Some(now + FRAME_TIMEOUT);
    }

    /// Writes as much as the socket accepts. If the client is gone, the responses are dropped but the connection stays,
    /// since the client's requests must still be read.
    pub fn write(&mut self) {
        while !self.outbox.is_empty() {
            let slices: Vec<IoSlice<'_>> = self.outbox.iter().map(|frame| IoSlice::new(frame)).collect();
            let mut written = match self
                .stream
                .write_vectored(&slices)
                .map_err(|error: io::Error| error.kind())
            {
                Ok(written) => written,
                Err(ErrorKind::WouldBlock) => return,
                Err(ErrorKind::Interrupted) => 0,
                Err(_) => self.unsent,
            };
            self.unsent -= written;
            while let Some(frame) = self.outbox.front_mut().filter(|_| written > 0) {
                let count = written.min(frame.len());
                frame.advance(count);
                written -= count;
                if frame.is_empty() {
                    self.outbox.pop_front();
                }
            }
        }
    }
}
