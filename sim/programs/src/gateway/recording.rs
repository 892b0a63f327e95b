//! The recording of a trial with real clients: every arrival, and when the world received it.
//!
//! Format 1 is a line of JSON, the [`Header`], followed by records. A record consists of the number of the
//! `Gateway::next` call that returned the arrival, its time in nanoseconds and its connection (64 bits each), the
//! body's length (32 bits), all little-endian, and the body. With a connection, the body is a request frame. With
//! [`NO_CONNECTION`], it is any other arrival as JSON.
//!
//! The lines that programs printed come last, as frames with the call number [`OUTPUT`]. No trial reaches that number,
//! so older readers ignore them. Each is a JSON array of the program's name and the line.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use sim_events::history::{Printed, SimTime};
use sim_world::world::external::{Arrival, Emission, Gateway, GatewayLocation};

use crate::gateway::connection::MAX_FRAME;

const FORMAT: u32 = 1;
const OUTPUT: u64 = u64::MAX;
const NO_CONNECTION: u64 = u64::MAX;

/// The first line of a recording, with the data that a replay needs besides the scenario.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Header {
    /// The version of Trial that made the recording. Only a version that produces the same digests can replay it.
    pub version: String,
    pub scenario: String,
    pub seed: u64,
    /// The host and ports that the clients connected to.
    pub site: GatewayLocation,
}

/// A gateway that records the arrivals of an inner gateway.
pub struct Recorder<G> {
    inner: G,
    /// The output file, or the first write error, which ends the recording and the trial.
    file: io::Result<BufWriter<File>>,
    calls: u64,
}

impl<G> Recorder<G> {
    pub fn create(path: &Path, header: &Header, inner: G) -> io::Result<Recorder<G>> {
        let mut file = BufWriter::with_capacity(256 << 10, File::create(path)?);
        let mut header = serde_json::to_value(header)?;
        header["format"] = FORMAT.into();
        writeln!(file, "{header}")?;
        Ok(Recorder {
            inner,
            file: Ok(file),
            calls: 0,
        })
    }

    /// Ends the recording, and returns the inner gateway.
    pub fn finish(self) -> io::Result<G> {
        self.file?.flush().map(|()| self.inner)
    }
}

fn write(file: &mut impl Write, call: u64, time: SimTime, arrival: &Arrival) -> io::Result<()> {
    let json;
    let (connection, body) = match arrival {
        Arrival::Frame { connection, frame } => (*connection, &frame[..]),
        other => {
            json = serde_json::to_vec(other)?;
            (NO_CONNECTION, &json[..])
        }
    };
    file.write_all([call, time.0, connection].map(u64::to_le_bytes).as_flattened())?;
    file.write_all(&(body.len() as u32).to_le_bytes())?;
    file.write_all(body)
}

fn write_line(file: &mut impl Write, line: &Printed) -> io::Result<()> {
    let frame = serde_json::to_vec(&[&line.program, &line.text])?.into();
    write(file, OUTPUT, line.time, &Arrival::Frame { connection: 0, frame })
}

impl<G: Gateway> Gateway for Recorder<G> {
    fn next(&mut self, until: SimTime) -> Option<(SimTime, Arrival)> {
        self.calls += 1;
        let (time, arrival) = self.inner.next(until)?;
        if let Ok(file) = &mut self.file
            && let Err(error) = write(file, self.calls, time, &arrival)
        {
            let reason = format!("failed to record the traffic: {error}");
            self.file = Err(error);
            return Some((time, Arrival::Abort(reason)));
        }
        Some((time, arrival))
    }

    fn emit(&mut self, now: SimTime, emission: Emission) {
        self.inner.emit(now, emission);
    }

    fn take_output(&mut self) -> Vec<Printed> {
        let lines = self.inner.take_output();
        if let Ok(file) = &mut self.file
            && let Err(error) = lines.iter().try_for_each(|line| write_line(file, line))
        {
            self.file = Err(error);
        }
        lines
    }
}

/// A gateway that replays the arrivals that a [`Recorder`] stored, without waiting.
pub struct Replayer {
    file: BufReader<File>,
    calls: u64,
    next: Option<(u64, SimTime, Arrival)>,
}

impl Replayer {
    pub fn open(path: &Path) -> io::Result<(Header, Replayer)> {
        let (mut file, mut line) = (BufReader::new(File::open(path)?), Vec::new());
        (&mut file).take(1 << 20).read_until(b'\n', &mut line)?;
        let header: serde_json::Value =
            serde_json::from_slice(&line).map_err(|_| io::Error::other("it is not a recording"))?;
        if header["format"] != FORMAT {
            return Err(io::Error::other(format!(
                "it has format {}, and this version reads {FORMAT}",
                header["format"]
            )));
        }
        let mut replayer = Replayer {
            file,
            calls: 0,
            next: None,
        };
        replayer.advance();
        Ok((serde_json::from_value(header)?, replayer))
    }

    fn advance(&mut self) -> Option<(u64, SimTime, Arrival)> {
        let next = self.read().unwrap_or_else(|error| {
            Some((
                self.calls + 1,
                SimTime(0),
                Arrival::Abort(format!("the recording is damaged: {error}")),
            ))
        });
        std::mem::replace(&mut self.next, next)
    }

    fn read(&mut self) -> io::Result<Option<(u64, SimTime, Arrival)>> {
        if self.file.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let (mut numbers, mut length) = ([[0; 8]; 3], [0; 4]);
        self.file.read_exact(numbers.as_flattened_mut())?;
        self.file.read_exact(&mut length)?;
        let ([call, time, connection], length) = (numbers.map(u64::from_le_bytes), u32::from_le_bytes(length) as usize);
        if length > MAX_FRAME || call <= self.calls {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut body = vec![0; length];
        self.file.read_exact(&mut body)?;
        let arrival = match connection {
            NO_CONNECTION => serde_json::from_slice(&body)?,
            _ => Arrival::Frame {
                connection,
                frame: body.into(),
            },
        };
        Ok(Some((call, SimTime(time), arrival)))
    }
}

impl Gateway for Replayer {
    fn next(&mut self, _until: SimTime) -> Option<(SimTime, Arrival)> {
        self.calls += 1;
        self.next.as_ref().filter(|(call, ..)| *call == self.calls)?;
        self.advance().map(|(_, time, arrival)| (time, arrival))
    }

    fn emit(&mut self, _now: SimTime, _emission: Emission) {}

    fn take_output(&mut self) -> Vec<Printed> {
        let mut lines = Vec::new();
        while let Some((OUTPUT, time, Arrival::Frame { frame, .. })) = self.advance() {
            let line = serde_json::from_slice(&frame).ok();
            lines.extend(line.map(|(program, text)| Printed { time, program, text }));
        }
        lines
    }
}
