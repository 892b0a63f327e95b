//! Mutated frames against a real broker. `TRIAL_FUZZ_INPUTS` sets how many; the seed is fixed.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use broker_core::random::Random;
use codecs::CODECS;

use super::batches::{COMPRESSIONS, with_valid_crc};
use super::requests::batch;
use super::*;

/// The broker is replaced after this many inputs, which by then have deleted or changed most of what the valid frames
/// refer to.
const INPUTS_PER_BROKER: u64 = 500;

/// Lengths and numbers at the ends of their ranges.
const EXTREMES: [&[u8]; 12] = [
    &[0x00],
    &[0x80],
    &[0xff],
    &[0x7f, 0xff],
    &[0xff, 0xff],
    &[0x00, 0x00, 0x00, 0x00],
    &[0x7f, 0xff, 0xff, 0xff],
    &[0x80, 0x00, 0x00, 0x00],
    &[0xff, 0xff, 0xff, 0xff],
    &[0xff, 0xff, 0xff, 0xff, 0x0f],
    &[0x81, 0x80, 0x80, 0x80, 0x80],
    &[0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
];

pub fn inputs() -> u64 {
    std::env::var("TRIAL_FUZZ_INPUTS").map_or(10_000, |count| count.parse().expect("a number"))
}

fn pick<'a, T>(random: &mut Random, all: &'a [T]) -> &'a T {
    &all[random.below(all.len() as u64) as usize]
}

pub fn mutate(random: &mut Random, valid: &[u8]) -> Vec<u8> {
    let mut bytes = valid.to_vec();
    for _ in 0..*pick(random, &[1, 1, 2, 4]) {
        let at = random.below(bytes.len() as u64) as usize;
        let end = bytes.len().min(at + 1 + random.below(24) as usize);
        let extreme = *pick(random, &EXTREMES);
        match random.below(12) {
            0..3 => bytes[at] ^= 1 << random.below(8),
            3 => bytes[at] = random.below(256) as u8,
            4 | 5 => bytes[at] = bytes[at].wrapping_add(*pick(random, &[1, 0xff])),
            6..9 => bytes[at..].iter_mut().zip(extreme).for_each(|(byte, new)| *byte = *new),
            9 => drop(bytes.splice(at..=at, extreme.iter().copied())),
            10 => drop(bytes.splice(at..at, bytes[at..end].to_vec())),
            _ => drop(bytes.drain(at + 1..end)),
        }
    }
    bytes
}

#[test]
fn no_mutated_frame_panics_or_gets_a_huge_response() {
    let inputs = inputs();
    let (mut host, names) = Host::populated();
    let samples: BTreeMap<(i16, i16), _> = every_version()
        .map(|(api, version)| ((api as i16, version), names.sample(api, version)))
        .collect();
    // The CRC check would reject almost any mutated frame before its records are parsed, so batches are also mutated
    // separately.
    let batches = COMPRESSIONS.map(|codec| batch(&[b"a", &[7; 40]]).compressed(codec, CODECS));
    let mut random = Random::new(1, "frames");
    let (mut responded, mut refused, mut largest) = (0, 0, 0);
    for input in 0..inputs {
        if input % INPUTS_PER_BROKER == 0 {
            host = Host::populated().0;
        }
        let &(key, min, max) = pick(&mut random, APIS);
        let version = random.within(min as u64..=max as u64) as i16;
        let request = if random.chance(0.1) {
            let valid = pick(&mut random, &batches).bytes();
            frame(9, &names.produce(9, -1, with_valid_crc(mutate(&mut random, valid))))
        } else if key == ApiKey::DeleteTopics as i16 && input % INPUTS_PER_BROKER < INPUTS_PER_BROKER / 2 {
            // Delete an unknown topic at first, or the test topic would be gone after a few dozen inputs.
            mutate(
                &mut random,
                &Names::unknown().sample(ApiKey::DeleteTopics, version).frame,
            )
            .into()
        } else {
            mutate(&mut random, &samples[&(key, version)].frame).into()
        };
        let outcome = catch_unwind(AssertUnwindSafe(|| host.exchange(request.clone())));
        match outcome.unwrap_or_else(|_| panic!("input {input}: {request:x}")) {
            Outcome::Response(response) => {
                // The largest legitimate response lists 10,000 partitions that an earlier input created.
                assert!(response.len() < 1 << 20, "input {input}: {request:x}");
                largest = largest.max(response.len());
                let mut header = request.clone();
                // Only unsupported versions of ApiVersions get a response but have no sample.
                if let Some(sample) = samples.get(&(header.get_i16(), header.get_i16())) {
                    (sample.decode)(request.slice(2..).get_i16(), response);
                }
                responded += 1;
            }
            Outcome::Refused(why) => {
                assert_ne!(why, Refusal::Unencodable, "input {input}: {request:x}");
                refused += 1;
            }
            Outcome::NoResponse | Outcome::HungUp | Outcome::Waiting => {}
        }
    }
    println!("{inputs} inputs: {responded} answered, {refused} refused; the largest response had {largest} bytes");
    assert!(
        responded >= inputs / 10 && refused >= inputs / 10,
        "the mutations are too harsh or too mild"
    );
}
