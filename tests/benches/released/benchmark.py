"""Measures hunts on fixed bugs of released packages. $TRIAL is the binary."""

import argparse
import hashlib
import json
import math
import os
import shutil
import signal
import statistics
import sys
from dataclasses import asdict
from pathlib import Path

from collection import HERE, RELEASES, STAGED, Bug, Release, halves, select
from hunting import Hunt, Result
from staging import locked, stage
from trials import forbid_flag, run, setting, symptoms

from bugs.hunts import Trial
from harness import TRIAL


def digest(*paths: Path) -> str:
    return hashlib.sha256(b"".join(path.read_bytes() for path in paths)).hexdigest()[:12]


def check_scripted(bug: Bug, out: Path) -> bool:
    """Prints only counts, so that it reveals nothing about a held-out bug."""

    def trials(release: Release, name: str, *flags: str) -> list[Trial]:
        scenario = bug.staged(release) / f"{name}.toml"
        return run(scenario, out / f"{release}-{name}", forbid_flag(scenario), *flags)

    is_race = setting(bug.folder / "scripted.toml", "seeds") is not None
    seeds = [] if is_race else ["--seeds=0..2"]
    with locked(out):
        healthy = [trials(release, "scenario", "--seed=0")[0]["as_expected"] for release in RELEASES]
        failed = [bool(symptoms(bug, trial)) for trial in trials("faulty", "scripted", *seeds)]
        passed = [trial["as_expected"] for trial in trials("fixed", "scripted", *seeds)]
    is_ok = all(healthy) and all(passed) and (any(failed) if is_race else all(failed))
    print(
        f"{bug.name:32} {'ok' if is_ok else 'FAILED':6}  faulty fails {sum(failed)}/{len(failed)}, "
        f"fixed passes {sum(passed)}/{len(passed)}, without faults {sum(healthy)}/{len(healthy)} pass",
        flush=True,
    )
    return is_ok


def hunt_once(bug: Bug, seed: int, budget: float, out: Path) -> Result:
    """A stored result counts if it is a find within the budget, or a miss with the same budget."""
    folder = out / bug.name / f"seed-{seed}"
    file = folder / "result.json"
    sources = digest(HERE / "cluster.toml", *bug.sources())
    with locked(folder):
        if file.exists() and (stored := json.loads(file.read_text()))["sources"] == sources:
            result = Result(**stored["result"])
            if stored["budget"] == budget or (result.checks and result.cpu <= budget):
                return result
        shutil.rmtree(folder, ignore_errors=True)
        result = Hunt(bug, seed, folder).run(budget)
        partial = file.with_suffix(".partial")
        partial.write_text(json.dumps({"sources": sources, "budget": budget, "result": asdict(result)}))
        partial.replace(file)
        return result


def hunt_all(bugs: list[Bug], seed: int, budget: float, out: Path) -> bool:
    """Returns whether every hunt ran. One that did not counts as a miss."""
    times = dict.fromkeys((bug.name for bug in bugs), math.inf)
    have_all_run = True
    for bug in bugs:
        try:
            result = hunt_once(bug, seed, budget, out)
        except SystemExit as error:
            print(f"{bug.name:32} error: {error}", flush=True)
            have_all_run = False
            continue
        line = f"{bug.name:32} {'found' if result.checks else 'missed':6} {result.cpu:4.0f} s {result.trials:4} trials"
        if result.checks:
            times[bug.name] = result.cpu
            line += f"  {', '.join(result.checks)}  [{'; '.join(result.faults)}]"
        if result.rejected or result.not_compared:
            line += f"  ({result.rejected} no better when fixed, {result.not_compared} not compared)"
        print(line, flush=True)
    found = sum(map(math.isfinite, times.values()))
    median = statistics.median(times.values())
    shown = f"{median:.0f} s" if math.isfinite(median) else "not reached"
    print(f"found {found} of {len(bugs)} in {budget:g} CPU s each; median {shown}\nfiles: {out}")
    return have_all_run


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="run", description=__doc__)
    verbs = parser.add_subparsers(dest="verb", required=True)
    verbs.add_parser("list", help="print the name and the half of each bug")
    verbs.add_parser("install", help="stage both releases in target/interop/released")
    scripted = verbs.add_parser("scripted", help="check that the scripted fault tells the releases apart")
    hunt = verbs.add_parser("hunt", help="hunt in the faulty release")
    hunt.add_argument("--cpu", type=float, default=600, help="seconds for each bug (default: 600)")
    hunt.add_argument("--seed", type=int, default=0, help="default: 0")
    for verb in (scripted, hunt):
        verb.add_argument("--out", type=Path, default=STAGED / "runs", help="default: target/interop/released/runs")
    for verb in verbs.choices.values():
        verb.add_argument("names", nargs="*", help="bugs, `tuning` or `held-out` (default: all)")
    return parser.parse_args()


def main() -> None:
    args = parse_arguments()
    bugs = select(args.names)
    if args.verb == "list":
        for bug in bugs:
            print(f"{bug.name:32} {halves()[bug.name]}")
        return
    if args.verb != "install" and not os.access(TRIAL, os.X_OK):
        sys.exit(f"{TRIAL} is missing: run `cargo build --release`, or set TRIAL")
    # The services inherit the environment, and must not find the tests' modules.
    os.environ.pop("PYTHONPATH", None)
    for bug in bugs:
        stage(bug)
    if args.verb == "install":
        return
    out = args.out.resolve() / digest(Path(TRIAL))
    if args.verb == "hunt":
        sys.exit(not hunt_all(bugs, args.seed, args.cpu, out))
    results = [check_scripted(bug, out / bug.name / "scripted") for bug in bugs]
    print(f"files: {out}")
    sys.exit(not all(results))


if __name__ == "__main__":
    # Unwinding ends the running hunt, which would otherwise go on for hours.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except KeyboardInterrupt:
        sys.exit("interrupted")
