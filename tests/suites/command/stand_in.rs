//! A stand-in for the simulator, which lets a test decide the outcome of each trial.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use reports::latency::Latencies;
use reports::record::{GroupTotals, LagSeries, Measured, RunRecord, SCHEMA_VERSION, Throughput, Totals};
use sim::trial::{Judgement, Outcome, Verdict, Wanted, Word};
use sim_events::checks::{Check, Finding, Findings, Ruling};
use sim_events::history::{At, SimTime};
use sim_runner::observers::metrics::{Length, Series, Times};
use sim_runner::observers::reached::Reached;
use sim_runner::trial::outcome::{IdleFault, Warning};
use sim_scenario::scenario::Scenario;

/// Builds the outcome that the scenario's `teaches` line specifies. A word `WHAT/N` there applies to the seeds that are
/// multiples of `N`.
pub fn run(scenario: &Scenario, seed: u64, options: Wanted<'_>) -> Outcome {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let calls = CALLS.fetch_add(1, Ordering::SeqCst);
    let mut findings = Findings::default();
    let mut digest = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 0x5bd1;
    let mut verdict = Verdict::Pass;
    let mut idle = 0;
    let mut is_silent = false;
    for word in scenario.teaches.split_whitespace() {
        let (what, every) = word.split_once('/').unwrap_or((word, "1"));
        if !seed.is_multiple_of(every.parse().expect("a number")) {
            continue;
        }
        match what {
            "loses" => add_finding(
                &mut findings,
                Check::LostWrite,
                Ruling::Violation,
                "the only copy died",
                seed,
            ),
            "doubles" => add_finding(&mut findings, Check::Duplicate, Ruling::Violation, "", seed),
            "may-lose" => {
                let clause = "acks=1 promises the leader's log alone".to_owned();
                add_finding(
                    &mut findings,
                    Check::LostWrite,
                    Ruling::Allowed(clause),
                    "the only copy died",
                    seed,
                );
            }
            "buggy" if scenario.quirk_set.ack_before_isr => {
                add_finding(
                    &mut findings,
                    Check::LostWrite,
                    Ruling::Violation,
                    "answered too early",
                    seed,
                );
            }
            "endless" => {
                verdict = Verdict::Inconclusive {
                    reason: "the limit of 5 events".to_owned(),
                }
            }
            "defective" => {
                let reason = format!("{}: R8", sim_check::MODEL_DEFECT);
                verdict = Verdict::Inconclusive { reason };
            }
            "lasts" => {
                let gauge = options.gauge.expect("a run watches its trials");
                while gauge.reason().is_none() {
                    thread::sleep(Duration::from_millis(1));
                }
                let reason = gauge.reason().unwrap_or_default().to_owned();
                verdict = Verdict::Inconclusive { reason };
            }
            "hangs" => loop {
                thread::sleep(Duration::from_millis(1));
            },
            "panics" => panic!("seed {seed} broke it"),
            "slow" => thread::sleep(Duration::from_millis(4)),
            "idle" => idle = scenario.faults.len(),
            "idle-one" => idle = 1,
            "silent" => is_silent = true,
            "differs-by-process" => digest ^= u64::from(std::process::id()),
            "differs-by-call" => digest ^= calls,
            _ => {}
        }
    }
    if let Some(worst) = findings.worst() {
        verdict = Verdict::Violation {
            signature: worst.signature(),
        };
    }
    if options.trace {
        for (step, node, message) in [
            (1_u64, "broker 1", "wake"),
            (2, "broker 2", "Appended { partition: orders/0 }"),
            (3, "broker 1", "Appended { partition: orders/0 }"),
            (4, "broker 1", "Appended { partition: orders/1 }"),
            (5, "client app/1", "sends"),
        ] {
            tracing::debug!(target: "trial", step, time = "0.1s", node, message);
        }
        tracing::debug!("a library speaks of itself");
    }
    let measured = |measure| series(seed).measured(measure, LENGTH);
    let measures: Vec<Measured> = scenario.measures.iter().map(measured).collect();
    let judgement = Judgement::of(scenario, &findings, &verdict, &measures);
    let idle_fault = |number| {
        let name = format!("fault {number}");
        Warning::IdleFault(IdleFault {
            planned: name.clone(),
            name,
            is_reached: true,
        })
    };
    Outcome {
        seed,
        record: options
            .record
            .then(|| record(scenario, seed, judgement.word, &measures, digest)),
        timeline: None,
        programs: None,
        fired: Vec::new(),
        observation: None,
        identities: Default::default(),
        judgement,
        verdict,
        findings,
        plan: scenario.faults.clone(),
        untested: if is_silent {
            vec!["no send was promised anything, and nobody got a record".to_owned()]
        } else {
            Vec::new()
        },
        warnings: (1..=idle)
            .map(idle_fault)
            .chain(is_silent.then_some(Warning::NoContract))
            .collect(),
        idle_faults: (1..=idle).map(|fault| format!("fault {fault}")).collect(),
        digest,
        events: 1_000 + seed % 7,
        sim_seconds: 60.5,
        records_acked: 100,
        records_failed: 2,
        records_unknown: 1,
        records_consumed: 99,
        groups: GroupTotals::default(),
        measures,
        latencies: Latencies::new(),
        reached: Reached::default(),
        details: Default::default(),
    }
}

/// The length of every stand-in trial: two seconds.
const LENGTH: Length = Length {
    duration: Duration::from_secs(2),
    end: SimTime(2_000_000_000),
    is_cut_off: false,
};

/// Series in which the consumer's lag is ten times the seed.
fn series(seed: u64) -> Series {
    let lag = LagSeries {
        consumer: "reader".to_owned(),
        partition: "orders/0".to_owned(),
        records: vec![0, seed * 10],
    };
    Series {
        pending: Vec::new(),
        strides: Default::default(),
        offset_lags: Default::default(),
        conditions: Default::default(),
        bucket_seconds: 1.0,
        healed_at: None,
        faults: Vec::new(),
        throughput: Throughput {
            produced: vec![0.0; 2],
            ..Throughput::default()
        },
        lag: vec![lag],
        groups: Vec::new(),
        storage: Vec::new(),
        stable: Vec::new(),
        operations: Default::default(),
        latencies: Vec::new(),
        times: Times::default(),
        counts: Default::default(),
    }
}

fn add_finding(findings: &mut Findings, check: Check, classification: Ruling, category: &str, seed: u64) {
    let at = At {
        step: 17,
        time: SimTime(1_500_000_000),
    };
    let evidence = format!("uid {seed} is gone");
    findings.add(Finding {
        check,
        ruling: classification,
        clause: None,
        shape: category.to_owned(),
        evidence,
        at,
        witness: vec!["broker 1 died".to_owned()],
    });
}

fn record(scenario: &Scenario, seed: u64, verdict: Word, measures: &[Measured], digest: u64) -> RunRecord {
    RunRecord {
        schema_version: SCHEMA_VERSION,
        build: "0.0.0".to_owned(),
        scenario: scenario.name.clone(),
        teaches: scenario.teaches.clone(),
        seed,
        verdict,
        signature: None,
        title: None,
        evidence: String::new(),
        digest: format!("{digest:016x}"),
        sim_seconds: 2.0,
        events: 1,
        totals: Totals::default(),
        findings: Vec::new(),
        measures: measures.to_vec(),
        untested: Vec::new(),
        details: Default::default(),
        faults: Vec::new(),
        bucket_seconds: 1.0,
        healed_at: None,
        throughput: Throughput {
            produced: vec![1.0, 2.0],
            committed: vec![1.0, 2.0],
            consumed: vec![1.0, 2.0],
        },
        lag: Vec::new(),
        groups: Vec::new(),
        storage: Vec::new(),
        stable: Vec::new(),
        operations: Default::default(),
        disk_size: None,
        latencies: Vec::new(),
        usage: Vec::new(),
    }
}
