"""Hunts in the services of scenarios/programs/bugs, and prints the CPU time up to the first violation."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

from harness import INSTALLED, ROOT, TRIAL, eventually

COLLECTION = ROOT / "scenarios/programs/bugs"
SCRIPTED = sorted(path.stem for path in COLLECTION.glob("*-scripted.toml"))
BUGS = sorted(path.stem for path in COLLECTION.glob("*-*.toml") if path.stem not in SCRIPTED)
SERVICES = sorted({bug.partition("-")[0] for bug in BUGS})
OUT = INSTALLED / "bugs"


def cpu_seconds(pid: int) -> float:
    """The time of a process and of the children that it has reaped, which a hunt does after each trial."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def hunt(path: Path, name: str, budget: float, flags: list[str]) -> set[str]:
    """Hunts until the first violation or the end of the budget, and returns the signatures of the failures."""
    command = [TRIAL, "hunt", str(path), "--exec", "--for", "10h", "--jobs", "1", "--no-plots", "--json"]
    results, log = OUT / f"{name}.jsonl", OUT / f"{name}.log"
    shutil.rmtree(OUT / name, ignore_errors=True)
    with results.open("w") as stdout, log.open("w") as stderr:
        process = subprocess.Popen([*command, "--out", str(OUT / name), *flags], stdout=stdout, stderr=stderr)
    used = 0.0
    try:
        while used < budget and '"verdict":"violation"' not in results.read_text():
            time.sleep(0.2)
            if process.poll() is not None:
                sys.exit(log.read_text())
            used = cpu_seconds(process.pid)
        if '"verdict":"violation"' in results.read_text():
            eventually(lambda: any((OUT / name).glob("findings/**/*.toml")))
    finally:
        process.kill()
        process.wait()
    trials = [json.loads(line) for line in results.read_text().split("\n")[:-1]]
    failures = {trial["signature"] for trial in trials if not trial["as_expected"]}
    print(f"{name:40} {used:4.0f} s {len(trials):4} trials  {'; '.join(sorted(failures)) or 'nothing'}", flush=True)
    return failures


def with_nemesis(bug: str) -> Path:
    """Commands are relative to their file, so this one is written to a copy of the folders."""
    copy = shutil.copytree(COLLECTION.parent, OUT / "copy/scenarios/programs", dirs_exist_ok=True)
    if not (link := OUT / "copy/target").exists():
        link.symlink_to(ROOT / "target")
    path = Path(copy) / f"bugs/{bug}-nemesis.toml"
    path.write_text(f'include = "{bug}.toml"\nduration = "40s"\nsettle = "96s"\n[nemesis]\n')
    return path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measurement", choices=["derived", "nemesis", "correct"])
    parser.add_argument("names", nargs="*", help="bugs, services, or the paths of other scenarios (default: all)")
    parser.add_argument("--cpu", type=float, help="seconds for each (default: 120, and 300 for `correct`)")
    parser.add_argument("--seed", default="0")
    args = parser.parse_args()
    OUT.mkdir(parents=True, exist_ok=True)
    is_correct = args.measurement == "correct"
    found = []
    for name in args.names:
        if name not in BUGS + SERVICES and (args.measurement == "nemesis" or not Path(name).is_file()):
            parser.error(f"{name} is not one of {', '.join(BUGS + SERVICES)}")
    for name in args.names or (SERVICES if is_correct else BUGS):
        path, flags = COLLECTION / f"{name}.toml", ["--seed", args.seed]
        title = name
        if name not in BUGS + SERVICES:
            path = Path(name).resolve()
            title = f"{path.parent.name}-{path.stem}"
        elif args.measurement == "nemesis":
            path = with_nemesis(name)
        elif name in ("forwarder", "forwarder-tombstone"):
            flags.append("--odd-inputs=tombstones")
        found.append(hunt(path, f"{title}.{args.measurement}", args.cpu or (300 if is_correct else 120), flags))
    sys.exit(is_correct and any(found))


if __name__ == "__main__":
    main()
