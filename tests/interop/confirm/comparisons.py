"""`known` confirms known failures and their cures. `drawn` runs random swarm trials on Kafka and on the model.
`accepted` counts the draws that could run on Kafka, without running it.
"""

import argparse
import json
import os
import random
import re
import shutil
import subprocess
import sys
import tomllib
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any

from harness import HERE, INSTALLED, ROOT, TRIAL

OUT = INSTALLED / "confirm"
SCENARIOS = ROOT / "scenarios"
VERSIONS = ["4.1.2", "4.4.0"]
MAX_SKIPPED = 200
DISK_FAULT = re.compile(r"power loss|(slow|stuck|full|broken) disk")
SETTINGS = {
    "acks": (SCENARIOS / "tour/02-crash-acks-1.toml", SCENARIOS / "tour/01-crash-acks-all.toml"),
    "idempotence": (SCENARIOS / "tour/09-retries-duplicate.toml", SCENARIOS / "tour/10-retries-idempotent.toml"),
    "elr": (SCENARIOS / "regressions/empty-replica-elected-from-elr.toml", HERE / "confirm/without-elr.toml"),
}
BUGS = [
    "ledger-plain-insert",
    "transactions-no-rewind",
    "sales-separate-marker",
    "pool-mark-each",
    "intake-ok-before-ack",
]


@dataclass(frozen=True)
class Run:
    trials: list[dict[str, Any]]
    code: int
    log: str
    cpu: float


def trial(folder: Path, *arguments: str | Path) -> Run:
    shutil.rmtree(folder, ignore_errors=True)
    before = os.times()
    done = subprocess.run([TRIAL, *arguments, "--json", "--no-plots", "--out", folder], capture_output=True, text=True)
    after = os.times()
    cpu = after.children_user + after.children_system - before.children_user - before.children_system
    return Run([json.loads(line) for line in done.stdout.splitlines()], done.returncode, done.stderr, cpu)


def confirm(folder: Path, scenario: Path, version: str, *flags: str) -> Run:
    return trial(folder, "confirm", scenario, "--kafka", INSTALLED / f"kafka-{version}", "--jobs=1", *flags)


def last_trial(run: Run) -> dict[str, Any]:
    if not run.trials:
        sys.exit(run.log)
    return run.trials[-1]


def checks(result: dict[str, Any]) -> list[str]:
    return sorted({finding["check"] for finding in result.get("findings", [])})


def outcome(result: dict[str, Any]) -> tuple[str, list[str], bool, bool]:
    """Counts depend on timing, so only whether records flowed is compared."""
    return result["verdict"], checks(result), result["records_acked"] > 0, result["records_consumed"] > 0


def shrunk_finding(bug: str) -> tuple[Path, Path]:
    """Hunts a bug on the model. Returns the finding, and a copy that runs the correct service."""
    folder = OUT / bug / "hunt"
    run = trial(
        folder,
        "hunt",
        SCENARIOS / f"programs/bugs/{bug}.toml",
        "--exec",
        "--for=20m",
        "--seed=0",
        "--jobs=1",
        "--fail-fast",
    )
    print(f"{bug}: found and shrunk in {run.cpu:.0f} CPU s", flush=True)
    (finding,) = folder.glob("findings/**/*.toml")
    text, count = re.subn(r' --bug [a-z-]+|,\s*"--bug",\s*"[a-z-]+"', "", finding.read_text())
    assert count == 1, finding
    correct = finding.with_name("correct.toml")
    correct.write_text(text)
    return finding, correct


def confirm_known(name: str, versions: list[str]) -> bool:
    """The cure runs with the first seed that shows the failure."""
    faulty, safe = SETTINGS.get(name) or shrunk_finding(name)
    flags = [] if name in SETTINGS else ["--exec"]
    is_as_expected = True
    for version in versions:
        failure = confirm(OUT / name / version, faulty, version, "--fail-fast", *flags)
        shown = last_trial(failure)
        cure = confirm(OUT / name / f"{version}-safe", safe, version, f"--seed={shown['seed']}", *flags)
        print(
            f"{name} on {version}: {'confirmed' if shown['confirmed'] else 'NOT SEEN'} in seed {shown['seed']} "
            f"({failure.cpu:.0f} CPU s) {checks(shown)}; the cure exits with {cure.code} {checks(last_trial(cure))}",
            flush=True,
        )
        if not shown["confirmed"] or cure.code != 0:
            print(cure.log if shown["confirmed"] else failure.log, flush=True)
            is_as_expected = False
    return is_as_expected


def draws(seed: int, pattern: str) -> Iterator[tuple[Path, int]]:
    generator = random.Random(seed)
    swarms = sorted(SCENARIOS.glob(f"swarm/{pattern}.toml"))
    if not swarms:
        sys.exit(f"no file in scenarios/swarm matches {pattern}.toml")
    while True:
        yield generator.choice(swarms), generator.randrange(1_000_000)


def obstacles(swarm: Path, seed: int) -> list[str]:
    """`confirm` names them before it looks for Kafka, which it does not find in this folder."""
    run = trial(OUT / "probe", "confirm", swarm, f"--seed={seed}", "--kafka", HERE / "confirm")
    if "has no libs" in run.log:
        return []
    return re.findall(r"^ +- (.*)", run.log, re.MULTILINE) or sys.exit(run.log)


def count_accepted(count: int, seed: int, pattern: str) -> None:
    found = [obstacles(*draw) for draw in islice(draws(seed, pattern), count)]
    for obstacle, times in Counter(obstacle for of_draw in found for obstacle in of_draw).most_common():
        print(f"{times:4} {obstacle}")
    print(f"confirm accepts {found.count([])} of {count} draws")


def preview(swarm: Path, seed: int) -> tuple[str, bool]:
    """Runs a draw on the model. Returns the release that it follows, and whether a disk fault took effect."""
    folder = OUT / "probe"
    last_trial(trial(folder, "replay", swarm, f"--seed={seed}"))
    (case,) = folder.glob("**/scenario.toml")
    version = tomllib.loads(case.read_text())["cluster"].get("version")
    release = next((release for release in VERSIONS if release.startswith(f"{version}.")), VERSIONS[0])
    faults = json.loads(case.with_name("record.json").read_text())["faults"]
    return release, any(DISK_FAULT.search(fault["name"]) for fault in faults)


def compare(swarm: Path, seed: int, version: str) -> bool | None:
    """Returns whether the outcomes agree, or None if the trial cannot run on Kafka."""
    folder = OUT / "drawn" / f"{swarm.stem}-{seed}"
    run = confirm(folder / "kafka", swarm, version, f"--seed={seed}")
    if "cannot run on real Kafka" in run.log or "share groups need Kafka" in run.log:
        return None
    kafka = last_trial(run)
    # The kept file has the drawn faults, and makes the model's trial be judged from the wire too.
    (case,) = folder.glob("kafka/**/scenario.toml")
    model = last_trial(trial(folder / "model", "run", case, f"--seeds={seed}..{seed + 1}"))
    agrees = outcome(kafka) == outcome(model)
    print(f"{swarm.stem}, seed {seed} ({run.cpu:.0f} CPU s): {'agrees' if agrees else 'DIFFERS'}")
    for side, result in [(version, kafka), ("model", model)]:
        print(
            f"  {side}: {result['verdict']}, {result['faults_fired']} faults, {result['records_acked']} acknowledged, "
            f"{result['records_consumed']} consumed, {result['sim_seconds']:.0f} s {checks(result)}",
            flush=True,
        )
    return agrees


def compare_drawn(count: int, seed: int, version: str | None, pattern: str, needs_disk_fault: bool) -> bool:
    cases = draws(seed, pattern)
    results: list[bool | None] = []
    while len(results) - results.count(None) < count:
        if results[-MAX_SKIPPED:].count(None) == MAX_SKIPPED:
            sys.exit(f"{MAX_SKIPPED} draws in a row were skipped; choose other swarms")
        draw = next(cases)
        release, has_disk_fault = preview(*draw)
        results.append(compare(*draw, version or release) if has_disk_fault or not needs_disk_fault else None)
    print(f"{results.count(True)} of {count} agree; {results.count(None)} other draws were skipped")
    return False not in results


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    known = commands.add_parser("known")
    known.add_argument("names", nargs="*", help=f"{', '.join(SETTINGS)}, or bugs of scenarios/programs/bugs")
    known.add_argument("--kafka", choices=VERSIONS, help="default: both")
    drawn = commands.add_parser("drawn")
    drawn.add_argument("--kafka", choices=VERSIONS, help="default: the release that each draw follows")
    drawn.add_argument("--disk-faults", action="store_true", help="only draws in which a disk fault hits the model")
    for command in [drawn, commands.add_parser("accepted")]:
        command.add_argument("--count", type=int, default=30)
        command.add_argument("--seed", type=int, default=0)
        command.add_argument("--swarms", default="short-*", help="a pattern for their names (default: %(default)s)")
    args = parser.parse_args()
    if args.command == "accepted":
        count_accepted(args.count, args.seed, args.swarms)
        return
    if args.command == "drawn":
        sys.exit(not compare_drawn(args.count, args.seed, args.kafka, args.swarms, args.disk_faults))
    versions = [args.kafka] if args.kafka else VERSIONS
    results = [confirm_known(name, versions) for name in args.names or [*SETTINGS, *BUGS]]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
